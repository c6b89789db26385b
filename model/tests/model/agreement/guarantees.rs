//! The arguments by which `check` leaves out a search, or its part after the stop, hold in the whole search.

use leasehold_model::description::{Description, Search};
use leasehold_model::guarantees::{guaranteed, guaranteed_by_servers};
use leasehold_model::{Control, Reduction, search_case};
use leasehold_test_size::{seeds, sized};
use leasehold_world::{Property, PropertySet, Scope};

use super::{exact, generate};

const LOCK: &str = "library = 'go-redsync'\nttl = '8s'\nrenew_every = '2s'\n";

/// Runs a whole search, and compares it with the guarantees and with its part up to the stop. Returns the violated
/// properties of the holder, unless the search has too many states.
#[track_caller]
fn compare(search: Search, most_states: usize) -> Option<PropertySet> {
    let control = Control { threads: 2, progress: &|it| it < most_states, cross_check_up_to: 0 };
    let violated = |search: &Search| {
        let scope = Scope::new(search.settings.clone()).unwrap();
        let report = search_case(&scope, &control).unwrap();
        let violated = PropertySet::of(&report.seen_broken);
        let argued = guaranteed(&scope).or(guaranteed_by_servers(&scope));
        assert_eq!(Vec::from_iter(argued.and(violated)), [], "{search:?}");
        (!report.truncated).then_some(violated.and(Search::OF_HOLDER))
    };
    let whole = violated(&search)?;
    let narrowed = search.narrowed_to(Search::OF_HOLDER).unwrap();
    assert_eq!(violated(&narrowed)?, whole, "{narrowed:?}");
    Some(whole)
}

/// Every list that has some of `steps`, each at most once.
fn lists(steps: &[&'static str]) -> Vec<Vec<&'static str>> {
    let mut all = vec![Vec::new()];
    for first in steps {
        let others: Vec<_> = steps.iter().copied().filter(|step| step != first).collect();
        all.extend(lists(&others).into_iter().map(|rest| [vec![*first], rest].concat()));
    }
    all
}

#[test]
#[ignore = "slow"]
fn they_hold_for_every_order_of_steps() {
    let parse = |fields: &str| format!("{LOCK}options.tries = 1\n{fields}").parse::<Description>();
    let valid = |field: &str, steps| {
        let lines = lists(steps).into_iter().map(|list| format!("lifecycle.{field} = {list:?}\n"));
        lines.filter(|line| parse(line).is_ok()).collect::<Vec<_>>()
    };
    let stops = valid("stop", &["cancel", "join", "take_mutex", "drop_mutex", "release"]);
    let mut quiet_without_join = 0;
    for renewer in valid("renewer", &["check_flag", "take_mutex", "drop_mutex", "extend"]) {
        for stop in &stops {
            let mut settings =
                parse(&format!("{renewer}{stop}")).unwrap().searches().remove(0).settings;
            settings.roles.truncate(1);
            settings.roles[0].renewals = 1;
            let scope = Scope::new(settings).unwrap();
            let violated = exact::<1, 1>(&scope, Reduction::Names).unwrap();
            assert_eq!(Vec::from_iter(guaranteed(&scope).and(violated)), [], "{renewer}{stop}");
            let is_quiet = guaranteed(&scope).contains(Property::NoStrayMessage);
            quiet_without_join += usize::from(is_quiet && !stop.contains("join"));
        }
    }
    assert!(quiet_without_join > 0);
}

#[test]
#[ignore = "takes minutes"]
fn they_hold_in_the_full_search_of_the_join_nightly() {
    let text = format!(
        "{LOCK}lifecycle = {{ stop = ['cancel', 'join', 'release'], work_ends = 'never' }}"
    );
    for mut search in text.parse::<Description>().unwrap().searches() {
        assert!(
            guaranteed(&Scope::new(search.settings.clone()).unwrap())
                .contains(Property::NoStrayMessage)
        );
        // Two tries on three nodes take most of an hour, or more. That search is cut short, and repeated on two.
        if search.name().ends_with("3 nodes, each renews once, 2 tries") {
            compare(search.clone(), 10_000_000);
            search.settings.nodes = 2;
        }
        assert!(compare(search, usize::MAX).is_some());
    }
}

#[test]
#[ignore = "slow"]
fn they_hold_on_several_nodes_in_generated_descriptions() {
    let (seeds, most_states) = (seeds(30, 200), sized(10_000, 300_000));
    let wanted = sized(2, seeds.clone().count() * 15 / 100);
    let all = seeds.flat_map(|seed| generate(seed).parse::<Description>().unwrap().searches());
    let complete = all.filter(|it| it.settings.nodes > 1).filter_map(|it| compare(it, most_states));
    let failing = complete.filter(|violated| !violated.is_empty()).count();
    assert!(failing > wanted, "only {failing} complete searches violate a property of the holder");
}
