//! In the learned file of a job with two mistakes, the remedy of one never hides the other.
//!
//! The *signs* of a mistake are what the file of a job with only that mistake has beyond that of a correct job: other
//! values, and errors in `found`. Its remedy takes those out of the file.

use std::collections::BTreeSet;

use leasehold_compare::{Basis, Learned};
use leasehold_model::description::Library;
use leasehold_test_size::{share, sized};
use strum::VariantArray;

use super::experiments::{correct, learned};
use super::job::Job;
use super::mistakes::Mistake;
use super::seeds::needs_majority;
use crate::campaign::parallel::in_parallel;

/// In a job with both mistakes, the first does not exist: it replaces the same command or reaction as the second, or
/// needs the clean-up that the second leaves out.
const EXCLUSIVE: [[Mistake; 2]; 4] = [
    [Mistake::OnlyEvalsha, Mistake::Recreates],
    [Mistake::ReusesToken, Mistake::Spins],
    [Mistake::WorksAnyway, Mistake::NoCleanup],
    [Mistake::WorksAnyway, Mistake::Spins],
];

#[derive(Debug)]
struct Signs {
    /// The fields that were observed with another value.
    observed: BTreeSet<&'static str>,
    /// All fields with another value, or that the user must now confirm.
    changed: BTreeSet<&'static str>,
    errors: BTreeSet<&'static str>,
}

/// `None` if `init` writes no file, which then hides nothing.
fn signs(mistakes: &[Mistake], servers: usize, usual: &Learned) -> Option<Signs> {
    let job =
        Job { mistake: Some(mistakes[0]), second_mistake: mistakes.get(1).copied(), ..correct() };
    let Learned { fields, errors, .. } = learned(job, servers, Library::Custom).ok()?;
    let changed = fields.iter().filter(|own| {
        let mut alike =
            usual.fields.iter().filter(|it| (it.field, &it.value) == (own.field, &own.value));
        !alike.any(|it| it.basis == own.basis || own.basis == Basis::Observed)
    });
    Some(Signs {
        observed: changed
            .clone()
            .filter(|it| it.basis == Basis::Observed)
            .map(|it| it.field)
            .collect(),
        changed: changed.map(|it| it.field).collect(),
        errors,
    })
}

/// What is left of a mistake after the remedy of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Left {
    /// One remedy ends both mistakes.
    NothingToShow,
    /// A field shows it. If no field can, an error in `found` does.
    Shown,
    /// No field shows it, but `found` still has its error.
    OnlyInFound,
    /// The other mistake has kept every run from showing it. `found` then asks for a passing `test` after the fix.
    NotSeenYet,
    Hidden,
}

fn left_of(kept: &Signs, remedied: &Signs, both: &Signs) -> Left {
    let fields = &kept.observed - &remedied.observed;
    let errors = &kept.errors - &remedied.errors;
    let has_error = !errors.is_disjoint(&both.errors);
    if errors.is_empty() && fields.is_empty() {
        Left::NothingToShow
    } else if !fields.is_disjoint(&both.changed) || fields.is_empty() && has_error {
        Left::Shown
    } else if has_error {
        Left::OnlyInFound
    } else if both.errors.is_empty() {
        Left::Hidden
    } else {
        Left::NotSeenYet
    }
}

/// Tries both remedies for each pair of `mistakes` whose job runs on so many servers.
fn remedies(mistakes: &[Mistake], servers: usize) -> Vec<Left> {
    let usual = learned(correct(), servers, Library::Custom).unwrap();
    let singles = in_parallel(mistakes, 2, |it| Some((*it, signs(&[*it], servers, &usual)?)));
    let singles = Vec::from_iter(
        singles
            .into_iter()
            .flatten()
            .filter(|(_, it)| !it.errors.is_empty() || !it.observed.is_empty()),
    );
    let pairs = singles
        .iter()
        .enumerate()
        .flat_map(|(at, one)| singles[..at].iter().map(move |other| [one, other]));
    let pairs = Vec::from_iter(
        pairs.filter(|pair| pair.iter().any(|it| needs_majority(it.0)) == (servers > 1)),
    );
    let pairs = share(pairs.clone()).unwrap_or(pairs);
    let results = in_parallel(&pairs, 2, |[one, other]| {
        let both = signs(&[one.0, other.0], servers, &usual)?;
        Some([(one, other), (other, one)].map(|(kept, remedied)| {
            let is_absent = EXCLUSIVE.contains(&[kept.0, remedied.0]);
            let left =
                if is_absent { Left::NothingToShow } else { left_of(&kept.1, &remedied.1, &both) };
            println!("{left:?}: {:?} after the remedy of {:?}", kept.0, remedied.0);
            left
        }))
    });
    results.into_iter().flatten().flatten().collect()
}

#[test]
#[ignore = "slow"]
fn no_remedy_hides_another_mistake() {
    let mistakes = sized(&[Mistake::SeparateTtl, Mistake::ReusesToken][..], Mistake::VARIANTS);
    let servers = sized(&[1][..], &[1, 3]);
    let all = Vec::from_iter(servers.iter().flat_map(|servers| remedies(mistakes, *servers)));
    let count = |wanted| all.iter().filter(|left| **left == wanted).count();
    assert_eq!(count(Left::Hidden), 0);
    // A file that had nothing but `found` would hide nothing either.
    assert!(count(Left::Shown) >= 2);
    assert!(count(Left::Shown) > 5 * (count(Left::OnlyInFound) + count(Left::NotSeenYet)));
}
