//! `check` passes nothing that `sim` fails, for generated descriptions.
//!
//! A file can deny any failure, and allow all others. So each property that a seed violates must be
//! violated in a search, whatever its severity and whatever else is found. Only progress is exempt.

mod generate;
mod guarantees;
mod walks;

use std::collections::BTreeSet;
use std::ops::Range;

use leasehold_model::bfs::{Until, search};
use leasehold_model::description::Description;
use leasehold_model::guarantees::{guaranteed, guaranteed_by_servers};
use leasehold_model::{Control, Outcome, Reduction, WorldModel, search_case};
use leasehold_sim::DescribedLock;
use leasehold_test_size::seeds;
use leasehold_world::{Property, PropertySet, Scope, with_size};

use generate::{generate, nearly_correct};

/// The number of descriptions in the small size.
const SAMPLE: u64 = 117;

/// As many as `sim` runs by default.
const SEEDS: Range<u64> = 0..1_000;

/// The properties whose violation leaves a key without a TTL, or a renewer that nobody stops.
const BLOCK_FOR_EVER: PropertySet = PropertySet::of(&[
    Property::Residue,
    Property::StopEnds,
    Property::RenewerEnds,
    Property::NoAbandonedRenewer,
]);

/// What `sim` finds, and what it refuses to pass because the clocks exceed the margin.
fn violated_in_sim(description: &Description) -> BTreeSet<Property> {
    let scope = Scope::new(description.with_faults()).unwrap();
    let lock = DescribedLock { scope, skew: description.skew };
    let stats = lock.campaign(SEEDS, 1, &|_| true).stats;
    let violated: PropertySet = stats.broken.iter().map(|(property, _)| property).collect();
    let settings = lock.scope.settings();
    assert_eq!(Vec::from_iter(violated.and(guaranteed(&lock.scope))), [], "{settings:?}");
    if description.skew.is_none() {
        assert_eq!(
            Vec::from_iter(violated.and(guaranteed_by_servers(&lock.scope))),
            [],
            "{settings:?}"
        );
    }
    assert_eq!(lock.unseen_progress(&stats), [""; 0], "{settings:?}");
    let is_blocked_without_reason =
        violated.contains(Property::Recovery) && violated.and(BLOCK_FOR_EVER).is_empty();
    assert!(!is_blocked_without_reason, "{settings:?}");
    let violated = violated.without(PropertySet::PROGRESS);
    violated.chain(description.violated_by_clocks().iter().copied()).collect()
}

fn scopes(description: &Description) -> Vec<Scope> {
    description.searches().into_iter().map(|it| Scope::new(it.settings).unwrap()).collect()
}

/// Those of `wanted` that no search violates. Most show early, so all searches begin with few states.
fn missed_by_check(description: &Description, mut wanted: BTreeSet<Property>) -> Vec<Property> {
    let mut unfinished = scopes(description);
    for most_states in [3_000, 30_000, 300_000, 3_000_000, 30_000_000] {
        let progress = |states| states < most_states;
        let control = Control { threads: 1, progress: &progress, cross_check_up_to: 0 };
        unfinished.retain(|scope| {
            if !PropertySet::of_scope(scope).any(|it| wanted.contains(&it.for_real_clients())) {
                return false;
            }
            let report = search_case(scope, &control).unwrap();
            wanted
                .retain(|it| report.seen_broken.iter().all(|seen| seen.for_real_clients() != *it));
            report.truncated
        });
    }
    Vec::from_iter(wanted)
}

/// Compares the two commands for each description, and returns how many had a violation in `sim`.
#[track_caller]
fn assert_agreement(texts: impl IntoIterator<Item = String>) -> usize {
    agreed_violations(texts).iter().filter(|violated| !violated.is_empty()).count()
}

/// What `sim` violates in each description. Panics if `check` misses any of that.
#[track_caller]
fn agreed_violations(texts: impl IntoIterator<Item = String>) -> Vec<BTreeSet<Property>> {
    let mut disagreements = Vec::new();
    let mut all = Vec::new();
    for text in texts {
        let description: Description = text.parse().unwrap();
        let violated = violated_in_sim(&description);
        all.push(violated.clone());
        let missed = missed_by_check(&description, violated);
        if !missed.is_empty() {
            disagreements.push(format!("only sim violates {missed:?} in\n{text}"));
        }
    }
    assert!(disagreements.is_empty(), "{}", disagreements.join("\n"));
    all
}

#[test]
#[ignore = "slow"]
fn check_finds_what_sim_finds() {
    let seeds = seeds(SAMPLE, 1_200);
    assert!(assert_agreement(seeds.clone().map(generate)) > seeds.count() / 2);
}

/// Within its margin, `check` finds all that `sim` does. Just beyond it, `check` shows a key that ends too early.
#[test]
#[ignore = "slow"]
fn margins_hold_in_nearly_correct_descriptions() {
    let (within, beyond): (Vec<_>, Vec<_>) =
        seeds(32, 1_000).map(|seed| nearly_correct(seed).into()).unzip();
    let has_majority =
        |violated: &&BTreeSet<Property>| !violated.contains(&Property::ValidityBacked);
    let safe = agreed_violations(within).iter().filter(has_majority).count();
    assert!(2 * safe > beyond.len(), "only {safe} keep their majority within the margin");
    for text in beyond {
        let wanted = BTreeSet::from([Property::ValidityBacked]);
        assert_eq!(missed_by_check(&text.parse().unwrap(), wanted), [], "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn check_finds_what_ticks_could_hide() {
    let texts = [
        // The lease ends several ticks before its key.
        "library = 'leasehold'\nnodes = 1\noptions.max_hold = '5s'\nclocks.jump = '7s'",
        // The TTL is the shortest duration, and so a single tick.
        "library = 'redis-py'\nrenew_every = 'never'\nclocks.jump = '7s'",
        // The timeout lies between the end of the lease and that of the key.
        "library = 'redis-py'\nrenew_every = 'never'\nclocks.margin = '4s'\ntimeouts.acquire = '7s'",
        // A client that waits for all four nodes has more than a bare majority, unless one fails or denies it.
        "library = 'go-redsync'\nnodes = 4\nrenew_every = 'never'\ntimeouts.command = 'never'\n\
         options.tries = 1\nclocks.jump = '7s'",
        // Without a resend, only the jump lets another client in before a renewal's late reply.
        "library = 'redis-py'\nrenew_every = '4s'\nclocks.jump = '5s'\ncalls.on_disconnect = 'fail'",
        // Only two tries together outlast the lease.
        "library = 'node-redlock'\nnodes = 1\nlifecycle = 'detached'\nrenew_every = '7500ms'\n\
         timeouts.acquire = '7s'",
    ];
    assert_eq!(assert_agreement(texts.map(|text| format!("ttl = '8s'\n{text}"))), texts.len());
}

#[test]
#[ignore = "slow"]
fn a_run_with_more_messages_than_the_model_holds_does_not_fail_the_lock() {
    let text = "library = 'rslock'\nttl = '700ms'\nnodes = 5\nrenew_every = '665ms'\n\
                faults = ['crash', 'amnesia']\n\
                lifecycle = { renewer = ['sleep', 'check_flag', 'extend'], on_failure = 'quit' }";
    assert!(!violated_in_sim(&text.parse().unwrap()).contains(&Property::RoomForMessages));
}

/// The violated properties of an exact search, unless it has too many states.
fn exact<const N: usize, const C: usize>(scope: &Scope, by: Reduction) -> Option<PropertySet> {
    let control = Control { threads: 1, progress: &|it| it < 100_000, cross_check_up_to: 0 };
    let model = WorldModel::<N, C>::new(scope.clone(), by);
    let found = search(&model, &Until::Exhausted, &control);
    (found.outcome == Outcome::Exhausted).then(|| found.broken().collect())
}

/// Compares the search that `check` runs with exact ones, with and without the reduction by order.
#[test]
#[ignore = "slow"]
fn reductions_keep_the_verdicts_of_the_searches_of_check() {
    let seeds = seeds(6, 300);
    let control = Control { threads: 1, progress: &|_| true, cross_check_up_to: usize::MAX };
    let mut compared = 0;
    for text in seeds.clone().map(generate) {
        for scope in scopes(&text.parse().unwrap()) {
            let unreduced = with_size!(
                scope,
                [1 1, 2 1, 3 1, 1 2],
                |N, C| exact::<N, C>(&scope, Reduction::Names),
                None
            );
            let Some(unreduced) = unreduced else { continue };
            let reduced = search_case(&scope, &control).unwrap().seen_broken;
            assert_eq!(reduced, Vec::from_iter(unreduced), "{text}{:?}", scope.settings());
            compared += 1;
        }
    }
    assert!(compared > seeds.count(), "only {compared} searches were small enough");
}
