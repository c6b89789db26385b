//! On random walks, reducing a state before a step does not change the reduced result.
//!
//! A walk reaches deep states of searches that are far too large to repeat without their reductions.

use std::collections::BTreeSet;

use leasehold_model::model::TickWorld;
use leasehold_model::{Reduction, WorldModel};
use leasehold_protocol::Ticks;
use leasehold_test_size::seeds;
use leasehold_world::{PropertySet, Scope, Step, with_size};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::{generate, nearly_correct, scopes};

const WALKS_PER_SEARCH: usize = 6;
/// Unreduced clocks overflow after 127 ticks.
const STEPS_PER_WALK: usize = 40;

struct Walker<const N: usize, const C: usize> {
    names: WorldModel<N, C>,
    order: WorldModel<N, C>,
}

impl<const N: usize, const C: usize> Walker<N, C> {
    fn new(scope: &Scope) -> Self {
        Walker {
            names: WorldModel::new(scope.clone(), Reduction::Names),
            order: WorldModel::new(scope.clone(), Reduction::Order),
        }
    }

    fn steps(&self, world: &TickWorld<N, C>) -> Vec<Step<Ticks, N, C>> {
        let mut steps = Vec::new();
        world.enabled(&self.names.scope, &mut steps);
        steps
    }

    fn violated(&self, world: &TickWorld<N, C>) -> PropertySet {
        self.names.properties().filter(|it| !it.holds(world, &self.names.scope)).collect()
    }

    /// A reduction that takes no step must keep the violations of a state, and its reduced successors.
    fn is_kept(&self, world: &TickWorld<N, C>, forget: impl Fn(&mut TickWorld<N, C>)) -> bool {
        let reduced = |world: &TickWorld<N, C>| {
            let mut copy = *world;
            forget(&mut copy);
            self.names.canonicalize(&mut copy);
            copy
        };
        let successors = |world: &TickWorld<N, C>| {
            BTreeSet::from_iter(
                self.steps(world).into_iter().map(|step| reduced(&self.names.step(world, step))),
            )
        };
        let smaller = reduced(world);
        self.violated(world) == self.violated(&smaller) && successors(world) == successors(&smaller)
    }

    /// What a state and its successors violate.
    fn violated_soon(&self, world: &TickWorld<N, C>) -> PropertySet {
        let successors = self.steps(world).into_iter().map(|step| self.names.step(world, step));
        successors.fold(self.violated(world), |all, next| all.or(self.violated(&next)))
    }

    /// Invisible steps can leave other replies that nobody reads, so their states differ. But they must hide no
    /// violation.
    fn hidden_by_invisible_steps(&self, world: &TickWorld<N, C>) -> PropertySet {
        let mut early = *world;
        self.order.canonicalize(&mut early);
        self.violated_soon(world).without(self.violated_soon(&early))
    }

    fn walk(&self, rng: &mut ChaCha8Rng) -> Result<(), String> {
        let scope = &self.names.scope;
        let mut world = TickWorld::<N, C>::new(scope);
        let mut path = String::new();
        for _ in 0..STEPS_PER_WALK {
            if !self.is_kept(&world, |_| {}) {
                return Err(format!("the canonical state differs after {path}"));
            }
            if scope.is_custom() && !self.is_kept(&world, |it| it.forget_what_is_over(scope)) {
                return Err(format!("too much is forgotten after {path}"));
            }
            if let Some(property) = self.hidden_by_invisible_steps(&world).next() {
                return Err(format!("invisible steps hide {property:?} after {path}"));
            }
            let steps = self.steps(&world);
            let mut draw = || steps[rng.next_u32() as usize % steps.len()];
            // With equal chances, most walks would stop or fail before their first renewal.
            let is_rare = |step: &Step<Ticks, N, C>| {
                matches!(
                    step,
                    Step::Stop(_)
                        | Step::Reset { .. }
                        | Step::Crash { .. }
                        | Step::MeetRival { .. }
                )
            };
            let step = [draw(), draw()].into_iter().find(|it| !is_rare(it)).unwrap_or_else(draw);
            world.apply(scope, step);
            path += &format!("{step}; ");
        }
        Ok(())
    }
}

#[test]
#[ignore = "slow"]
fn reductions_commute_with_steps() {
    let mut failures = Vec::new();
    for seed in seeds(super::SAMPLE, 1_000) {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let [careful, _] = nearly_correct(seed);
        for text in [generate(seed), careful] {
            let walked = scopes(&text.parse().unwrap()).iter().try_for_each(|scope| {
                with_size!(
                    scope,
                    [1 1, 2 1, 3 1, 1 2],
                    |N, C| (0..WALKS_PER_SEARCH).try_for_each(|_| Walker::<N, C>::new(scope).walk(rng)),
                    Ok(())
                )
            });
            failures.extend(walked.err().map(|error| format!("{error}\n{text}")));
        }
    }
    assert!(failures.is_empty(), "{} files:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn a_reduction_that_forgets_too_much_is_noticed() {
    let scopes = scopes(&"library = 'redis-py'\nttl = '8s'".parse().unwrap());
    let walker = Walker::<1, 2>::new(&scopes[0]);
    let world = TickWorld::new(&scopes[0]);
    assert!(walker.is_kept(&world, |_| {}));
    assert!(!walker.is_kept(&world, |it| it.clients[0].starts_left = 0));
}
