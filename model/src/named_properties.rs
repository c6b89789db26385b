//! The [properties](Property) of the world in stateright's form: `always` and `sometimes`, each with a name.
//!
//! A condition in stateright is a plain `fn`, which cannot capture its property. So each property
//! gets functions of its own, with its index in [`Property::VARIANTS`] as a constant parameter. They are
//! compiled only for the models that call [`named_properties`], which the [fast search](crate::dfs)
//! does not.

use std::borrow::Borrow;

use leasehold_world::{ClientSet, Property, PropertySet, covered};
use stateright::Model;
use strum::VariantArray;

use crate::model::{TickWorld, WorldModel};

/// The properties that apply to the scope of `model`, which is a [`WorldModel`] or wraps one.
///
/// Each is an `always` under its [name](Property::name). They are followed by a `sometimes` for each
/// [situation](Property::situation) that a search must reach for its pass to mean something.
pub fn named_properties<M, const N: usize, const C: usize>(
    model: &M,
) -> Vec<stateright::Property<M>>
where
    M: Model<State: Borrow<TickWorld<N, C>>> + Borrow<WorldModel<N, C>>,
{
    // There is an index for each bit of a `PropertySet`, so a new property needs no change here.
    // `if const` keeps the functions of the spare indices from being compiled.
    macro_rules! conditions {
        ($($index:literal)+) => {{
            const { assert!(Property::VARIANTS.len() <= [$($index),+].len(), "add more indices") };
            [$(if const { $index < Property::VARIANTS.len() } {
                Some(Conditions {
                    holds: holds::<$index, M, N, C>,
                    is_reached: is_reached::<$index, M, N, C>,
                })
            } else {
                None
            }),+]
        }};
    }
    let conditions = conditions!(
         0  1  2  3  4  5  6  7  8  9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31
        32 33 34 35 36 37 38 39 40 41 42 43 44 45 46 47 48 49 50 51 52 53 54 55 56 57 58 59 60 61 62 63
    );

    let scope = &model.borrow().scope;
    let mut always = Vec::new();
    let mut sometimes = Vec::new();
    for (property, conditions) in Property::VARIANTS.iter().copied().zip(&conditions) {
        if let Some(Conditions { holds, is_reached }) = *conditions
            && property.applies(scope)
        {
            always.push(stateright::Property::always(property.name(), holds));
            if let Some(situation) = property.situation() {
                sometimes.push(stateright::Property::sometimes(situation, is_reached));
            }
        }
    }
    always.append(&mut sometimes);
    always
}

/// The functions of one property.
struct Conditions<M: Model> {
    holds: fn(&M, &M::State) -> bool,
    is_reached: fn(&M, &M::State) -> bool,
}

/// Whether the property at `INDEX` holds in `state`.
fn holds<const INDEX: usize, M, const N: usize, const C: usize>(model: &M, state: &M::State) -> bool
where
    M: Model<State: Borrow<TickWorld<N, C>>> + Borrow<WorldModel<N, C>>,
{
    Property::VARIANTS[INDEX].holds(state.borrow(), &model.borrow().scope)
}

/// Whether `state` shows the situation of the property at `INDEX`.
fn is_reached<const INDEX: usize, M, const N: usize, const C: usize>(
    model: &M,
    state: &M::State,
) -> bool
where
    M: Model<State: Borrow<TickWorld<N, C>>> + Borrow<WorldModel<N, C>>,
{
    let wanted = PropertySet::of(&[Property::VARIANTS[INDEX]]);
    !covered(wanted, ClientSet::ALL, state.borrow(), &model.borrow().scope).is_empty()
}
