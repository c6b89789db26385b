//! Descriptions of locks: their verdicts, their ticks and their errors.

use std::collections::BTreeSet;

use leasehold_model::description::{Description, Library, Severity, template};
use leasehold_model::{Control, Unseen, search_case};
use leasehold_world::{Faults, Property, Scope, Settings};
use proptest::prelude::*;
use strum::VariantArray;

const CONTROL: Control<'_> = Control { threads: 1, progress: &|_| true, cross_check_up_to: 0 };
const LOCK: &str = "library = 'go-redsync'\nttl = '8s'\nrenew_every = '2s'\n";
const GO: &str = "library = 'go-redsync'\nttl = '8s'\nrenew_every = '2s'\noptions.tries = 1\n";
const WAIT: &str = "lifecycle.stop = ['cancel', 'join', 'release']\n";

/// The names of the violated properties with this severity. Unless the text says otherwise, the work ends in time.
fn violated(text: &str, severity: Severity) -> Vec<&'static str> {
    let description: Description =
        format!("properties.allow = ['assumed_end_of_the_work']\n{text}").parse().unwrap();
    let mut all = BTreeSet::new();
    let is_error = |property: &Property| description.policy.severity(*property) == Severity::Error;
    // Those that only confirm take most of the time; reports/library_verdicts.md has them.
    for search in description.searches().into_iter().filter(|search| !search.only_confirms) {
        let search =
            if all.iter().any(is_error) { search.after_failure().unwrap() } else { search };
        let report = search_case(&Scope::new(search.settings).unwrap(), &CONTROL).unwrap();
        let unseen = Unseen { renewal: !description.scope.renews(), ..Unseen::default() };
        assert_eq!(report.unseen, unseen, "{text}");
        all.extend(report.seen_broken.into_iter().map(Property::for_real_clients));
    }
    all.retain(|property| description.policy.severity(*property) == severity);
    all.into_iter().map(Property::name).collect()
}

fn errors(text: &str) -> String {
    let mut errors = violated(text, Severity::Error);
    if errors.contains(&"works_after_expiry") {
        errors.retain(|name| !["holder_in_between", "starts_after_expiry"].contains(name));
    }
    errors.join(", ")
}

#[test]
#[ignore = "slow"]
fn the_search_tells_lifecycles_that_work_from_those_that_do_not() {
    let guarded = "take_mutex check_flag extend drop_mutex";
    for (renewer, stop, expected) in [
        ("extend", "cancel release", "renewal_after_own_release"),
        ("extend", "cancel join release", ""),
        ("extend", "cancel release join", "renewal_after_own_release"),
        ("extend", "cancel sleep release", "renewal_after_own_release"),
        ("extend", "release", "renewal_after_own_release"),
        ("extend", "join cancel release", "stop_deadlocks"),
        ("sleep extend", "cancel join release", ""),
        ("sleep check_flag extend", "cancel release", "renewal_after_own_release"),
        (guarded, "take_mutex cancel release drop_mutex", ""),
        (guarded, "cancel take_mutex release drop_mutex", ""),
        (guarded, "take_mutex release drop_mutex cancel", "renewal_after_own_release"),
        (guarded, "take_mutex cancel join release drop_mutex", "stop_deadlocks"),
        (
            "check_flag take_mutex extend drop_mutex",
            "take_mutex cancel release drop_mutex",
            "renewal_after_own_release",
        ),
    ] {
        let [renewer, stop] = [renewer, stop].map(|steps| steps.split(' ').collect::<Vec<_>>());
        let text = format!("{GO}[lifecycle]\nrenewer = {renewer:?}\nstop = {stop:?}");
        assert_eq!(errors(&text), expected, "{text}");
    }
}

#[test]
fn a_sleep_longer_than_every_timeout_is_no_fix() {
    let text =
        format!("{GO}nodes = 1\n[lifecycle]\nstop = ['cancel', 'sleep', 'release']\nsleep = '1m'");
    assert_eq!(errors(&text), "renewal_after_own_release");
}

#[test]
fn a_renewal_during_the_wait_does_not_count_as_after_the_stop() {
    let fixed = format!("{GO}{WAIT}");
    assert_eq!(violated(&fixed, Severity::Harmless), ["release_overtakes_renewal", "key_left"]);
    assert_eq!(
        violated(&fixed, Severity::Warning),
        ["acquired_after_own_release", "false_lock_taken"]
    );
}

#[test]
fn a_limit_of_the_library_does_not_hide_the_same_harm_by_the_lifecycle() {
    let lock = format!("{GO}options.set_nx_on_extend = true\n");
    // If a rival takes the key after the release, "lock already taken" is true, and no stray message.
    assert_eq!(errors(&format!("{lock}nodes = 1")), "no_revival");
    assert_eq!(errors(&format!("{lock}{WAIT}")), "");
    assert_eq!(
        errors(&format!("{lock}{WAIT}properties.deny = ['renewal_recreates_key']")),
        "renewal_recreates_key"
    );
}

#[test]
#[ignore = "slow"]
fn options_and_faults_change_the_verdict() {
    let two_holders = TWO_HOLDERS;
    for (field, expected) in [
        (
            "lifecycle.on_failure = 'quit'\nlifecycle.work_ends = 'never'",
            "renewer_dies, works_after_expiry",
        ),
        ("lifecycle.on_failure = 'quit'\nlifecycle.work_ends = 'at_expiry'", ""),
        ("lifecycle.on_failure = 'stop'", ""),
        ("faults = ['amnesia']", two_holders),
        ("faults = ['failover']", two_holders),
        ("faults = ['crash']", ""),
        ("properties.deny = ['stop_without_timeout']", ""),
        (
            "properties.deny = ['stop_without_timeout']\ntimeouts.command = 'never'",
            "stop_without_timeout",
        ),
    ] {
        assert_eq!(errors(&format!("{GO}nodes = 1\n{WAIT}{field}")), expected, "{field}");
    }
    for fault in ["amnesia", "failover"] {
        let ours = format!("library = 'leasehold'\nttl = '8s'\nnodes = 1\nfaults = ['{fault}']\n");
        assert_eq!(errors(&ours), "", "{fault}");
        assert_eq!(errors(&format!("{ours}options.restart_guard = false")), two_holders, "{fault}");
    }
}

const TWO_HOLDERS: &str = "two_holders, held_without_majority";

#[test]
fn only_work_that_ends_at_expiry_has_one_holder() {
    for lock in [
        format!("{GO}nodes = 1\n{WAIT}lifecycle.on_failure = 'stop'\n"),
        format!("library = 'redis-py'\nttl = '8s'\n{WAIT}"),
        "library = 'redis-py'\nttl = '20ms'\nrenew_every = 'never'\n".to_owned(),
        "library = 'node-redlock'\nnodes = 1\nttl = '8s'\nrenew_every = 'never'\n".to_owned(),
    ] {
        for (ends, expected) in [
            ("at_expiry", ""),
            ("on_failure", "works_after_expiry"),
            ("never", "works_after_expiry"),
        ] {
            assert_eq!(
                errors(&format!("{lock}lifecycle.work_ends = '{ends}'")),
                expected,
                "{lock}{ends}"
            );
        }
        assert!(lock.parse::<Description>().unwrap().assumption().is_some(), "{lock}");
    }
    // Leasehold's only failure is the loss, which it reports in time.
    for (ends, expected) in [("at_expiry", ""), ("on_failure", ""), ("never", "works_after_expiry")]
    {
        let text =
            format!("library = 'leasehold'\nnodes = 1\nttl = '8s'\nlifecycle.work_ends = '{ends}'");
        assert_eq!(errors(&text), expected, "{ends}");
    }
}

#[test]
fn a_function_that_runs_the_work_decides_when_it_ends() {
    for (library, expected) in [("node-redlock", "works_after_expiry"), ("rslock", "")] {
        let text = format!("library = '{library}'\nnodes = 1\nttl = '8s'\noptions.tries = 1\n");
        assert_eq!(errors(&text), expected);
        assert_eq!(text.parse::<Description>().unwrap().assumption(), None);
        let error =
            format!("{text}lifecycle.work_ends = 'at_expiry'").parse::<Description>().unwrap_err();
        assert!(error.problem.contains("runs the work and decides"), "{error}");
    }
    let paused = "library = 'rslock'\nnodes = 1\nttl = '8s'\noptions.tries = 1\nfaults = ['pause']";
    assert_eq!(errors(paused), "works_after_expiry");
    let error =
        format!("library = 'redisson'\nttl = '8s'\n{WAIT}").parse::<Description>().unwrap_err();
    assert!(error.problem.contains("only the watchdog can renew"), "{error}");
}

#[test]
#[ignore = "slow"]
fn further_tries_do_harm_only_if_a_clean_up_can_overtake_them() {
    let careful = format!("nodes = 1\n{WAIT}lifecycle.work_ends = 'at_expiry'\n");
    for (lock, expected) in [
        (format!("{LOCK}{careful}"), TWO_HOLDERS),
        (format!("{LOCK}{careful}options.tries = 2"), TWO_HOLDERS),
        // The clean-up is awaited, but sent twice.
        (format!("{LOCK}{careful}timeouts.command = 'never'"), TWO_HOLDERS),
        (format!("{LOCK}{careful}options.tries = 1"), ""),
        (format!("library = 'node-redlock'\nttl = '8s'\n{careful}"), ""),
        (
            "library = 'rslock'\nnodes = 1\nttl = '8s'".to_owned(),
            "two_holders, held_without_majority, holder_in_between",
        ),
    ] {
        assert_eq!(errors(&lock), expected, "{lock}");
    }
    // On one connection that does not fail, the clean-up stays ahead of the next try.
    let using: Description = "library = 'rslock'\nnodes = 1\nttl = '8s'".parse().unwrap();
    let mut settings = using.searches().into_iter().nth_back(2).unwrap().settings;
    settings.faults.resets = 0;
    let report = search_case(&Scope::new(settings).unwrap(), &CONTROL).unwrap();
    assert!(!report.seen_broken.contains(&Property::ValidityBacked));
}

#[test]
fn late_grants_and_tied_votes_are_found_where_the_library_has_them() {
    for (library, is_accepted) in
        [("redis-py", true), ("bsm-redislock", true), ("node-redlock", true), ("go-redsync", false)]
    {
        let text = format!(
            "library = '{library}'\nnodes = 1\nttl = '8s'\nrenew_every = 'never'\ntimeouts.command = 'never'\n\
             lifecycle.work_ends = 'never'"
        );
        assert_eq!(
            violated(&text, Severity::Error).contains(&"starts_after_expiry"),
            is_accepted,
            "{library}"
        );
    }
    for (library, nodes, expected) in [
        ("node-redlock", 2, "hangs_on_tied_vote"),
        ("node-redlock", 3, ""),
        ("node-redlock", 4, "hangs_on_tied_vote"),
        ("rslock", 2, ""),
    ] {
        let text = format!(
            "library = '{library}'\nnodes = {nodes}\nttl = '8s'\nrenew_every = 'never'\noptions.tries = 1"
        );
        assert_eq!(errors(&text), expected, "{library} {nodes}");
    }
}

#[test]
fn a_home_made_lock_passes_only_if_it_names_every_safe_choice() {
    let safe = ["token = 'unique'", "acquire = 'set_nx_px'", "release = 'compare'"];
    let lock = "library = 'custom'\nttl = '8s'\nrenew_every = 'never'\n[options]\n";
    assert_eq!(errors(&format!("{lock}{}", safe.join("\n"))), "");
    let foreign = "two_holders, held_without_majority, changed_anothers_lock";
    for (index, expected) in [foreign, "key_outlives_ttl", foreign].into_iter().enumerate() {
        let mut options = safe;
        options[index] = "";
        assert_eq!(errors(&format!("{lock}{}", options.join("\n"))), expected, "{options:?}");
    }
    let read_first = format!("{lock}{}\n{}\nrelease = 'get_then_del'", safe[0], safe[1]);
    assert_eq!(errors(&read_first), foreign);
}

#[test]
fn a_renewal_without_time_for_its_reply_gets_a_warning() {
    for (interval, warns) in [("2s", false), ("7s", false), ("7500ms", true), ("7900ms", true)] {
        let text = format!("library = 'go-redsync'\nttl = '8s'\nrenew_every = '{interval}'");
        let cautions = text.parse::<Description>().unwrap().cautions();
        assert_eq!(
            cautions.iter().any(|caution| caution.text.contains("leasehold advise")),
            warns,
            "{interval}"
        );
    }
}

#[test]
fn the_checker_has_the_faults_of_the_simulator() {
    for &library in Library::VARIANTS {
        let description: Description = template(library).parse().unwrap();
        let simulated = description.with_faults().faults;
        // Without a pool, the simulator ends a connection on which a message was lost.
        assert_eq!(simulated.resets > 0, description.scope.ordered(), "{library:?}");
        let searched = Vec::from_iter(description.searches().iter().map(|it| it.settings.faults));
        // A pause has a search of its own.
        assert!(searched.contains(&Faults { pauses: 0, ..simulated }), "{library:?}");
        assert!(
            searched.iter().any(|faults| faults.pauses == simulated.pauses && faults.pauses > 0)
        );
    }
}

#[test]
fn a_timeout_longer_than_the_ttl_still_ends_a_renewal() {
    let description: Description = format!("{GO}nodes = 1\n{WAIT}").parse().unwrap();
    let settings =
        Settings { renewal_timeout: Some(9), ..description.searches().remove(0).settings };
    let report = search_case(&Scope::new(settings).unwrap(), &CONTROL).unwrap();
    // Only a renewal that has timed out can run after this release.
    assert!(report.seen_broken.contains(&Property::OrderAtNode));
}

#[test]
fn every_template_is_valid_with_and_without_its_optional_fields() {
    for &library in Library::VARIANTS {
        let text = template(library);
        assert_eq!(text.parse::<Description>().unwrap().library, library);
        let is_field = |line: &&str| line.contains(" = ") || line.starts_with('[');
        let lines =
            text.lines().map(|line| line.strip_prefix("# ").filter(is_field).unwrap_or(line));
        let all: Description = lines.collect::<Vec<_>>().join("\n").parse().unwrap();
        assert_eq!(all.faults.len(), 1);
    }
}

#[test]
fn an_error_names_the_line_the_field_and_a_remedy() {
    for (line, expected) in [
        ("version = 2", "version: 2 is unknown to this program; write 1"),
        ("nodes = 0", "nodes: 0 is not a number of servers"),
        ("nodes = 'redis://:secret@a'", "nodes: the value is not"),
        ("node = 3", "node: unknown field; use version, library, nodes"),
        ("renew_every = 2000", "renew_every: 2000 has no unit; write"),
        ("renew_every = 2s", "renew_every: "),
        ("renew_every = '-2s'", "renew_every: '-2s' is not a positive duration"),
        ("renew_every = '2d'", "renew_every: '2d' is out of range; choose 1ms to 24h"),
        ("renew_every = '9s'", "renew_every: '9s' is not shorter than a lease, which lasts 7.92s"),
        (
            "options.repair = true",
            "options.repair: unknown field; only other libraries have it; use tries",
        ),
        ("work_ends = 'never'", "work_ends: unknown field; move it below the line [lifecycle]"),
        ("options.token = 'unique'", "options.token: unknown field; only other libraries have it"),
        (
            "lifecycle.allow = ['acquired_after_own_release']",
            "lifecycle.allow: unknown field; move it below the line [properties]",
        ),
        (
            "deny = ['acquired_after_own_release']",
            "deny: unknown field; move it below the line [properties]",
        ),
        ("options.nodes = 3", "options.nodes: unknown field; move it above the first [table]"),
        (
            "properties.allow = ['restarted_empty']",
            "properties.allow: 'restarted_empty' is only a cause",
        ),
        ("options.tries = 0", "options.tries: 0 is not a number from 1 on"),
        (
            "lifecycle.work_ends = 'soon'",
            "lifecycle.work_ends: 'soon' is not possible here; use one of: at_expiry",
        ),
        ("lifecycle.stop = ['cancel', 'unlock']", "lifecycle.stop: 'unlock' is not possible here"),
        ("lifecycle.stop = []", "lifecycle.stop: \"release\" occurs 0 times"),
        (
            "lifecycle.renewer = ['take_mutex', 'extend']",
            "lifecycle.renewer: the mutex is unbalanced",
        ),
        ("lifecycle.sleep = '1s'", "lifecycle.sleep: has no effect"),
        (
            "properties.allow = ['contract_broken']",
            "properties.allow: 'contract_broken' is not possible",
        ),
    ] {
        let text = format!("library = 'go-redsync'\nttl = '8s'\n{line}");
        let error = text.parse::<Description>().unwrap_err().to_string();
        assert!(error.starts_with(&format!("line 3: {expected}")), "{error}");
    }
    assert!("".parse::<Description>().unwrap_err().problem.starts_with("library: is missing"));
}

#[test]
fn ordinary_spellings_and_all_names_of_a_failure_mean_the_same() {
    let read = |[library, ttl, never, name]: [&str; 4]| {
        let text = format!(
            "library = '{library}'\nttl = '{ttl}'\nrenew_every = '{never}'\n\
             timeouts.command = '{never}'\nproperties.deny = ['{name}']"
        );
        let description: Description = text.parse().unwrap();
        (description.library, description.with_faults(), description.policy.denied)
    };
    let usual = read(["go-redsync", "90s", "never", "acquired_after_own_release"]);
    assert_eq!(read(["redsync", "90S", "Never", "acquired_after_own_release"]), usual);
    assert_eq!(read(["Go_Redsync", "PT1M30S", " NEVER", "[No-Orphan]"]), usual);
}

#[test]
fn a_former_name_stands_for_only_its_own_property() {
    let denied = |name: &str| {
        let text = format!("library = 'go-redsync'\nttl = '8s'\nproperties.deny = ['{name}']");
        text.parse::<Description>().unwrap().policy.denied
    };
    assert_eq!(denied("no stray message"), [Property::NoStrayMessage]);
    assert_eq!(denied("revival"), [Property::NoRevival]);
    assert_eq!(
        denied("renewal_after_own_release"),
        [Property::NoStrayMessage, Property::NoRevival]
    );
}

proptest! {
    #[test]
    fn ticks_keep_the_order_of_durations(ttl in 100..20_000_i64, percent in 1..95_i64, timeout in 1..30_000_i64, other in 1..30_000_i64, is_ours: bool) {
        let renew_every = ttl * percent / 100;
        let other = if is_ours { other + renew_every } else { other };
        let rest = if is_ours {
            format!("library = 'leasehold'\nfaults = ['crash']\noptions.max_hold = '{other}ms'")
        } else {
            format!("library = 'go-redsync'\ntimeouts.acquire = '{other}ms'")
        };
        let durations = format!("ttl = '{ttl}ms'\nrenew_every = '{renew_every}ms'");
        let text = format!("{durations}\ntimeouts.command = '{timeout}ms'\n{rest}");
        let description: Description = text.parse().unwrap();
        let ticks = description.searches().remove(0).settings;
        // A lease in ticks ends with its key.
        let lease = description.scope.config.validity();
        let rank = |ms: i64| if (lease..ttl * 1_000).contains(&(ms * 1_000)) { ttl } else { ms };
        prop_assert!(Scope::new(ticks.clone()).is_ok());
        let timeout_ticks = ticks.renewal_timeout.unwrap_or(ticks.node_timeout);
        let pairs = [
            (ttl, ticks.ttl),
            (renew_every, ticks.renew_every),
            (timeout, timeout_ticks),
            (other, ticks.max_hold.unwrap_or(ticks.node_timeout)),
        ];
        for (a, b) in pairs.iter().flat_map(|a| pairs.map(|b| (a, b))) {
            prop_assert_eq!(rank(a.0).cmp(&rank(b.0)), a.1.cmp(&b.1));
        }
        let fits = (renew_every + timeout) * 1_000 < lease;
        prop_assert_eq!(fits, ticks.renew_every + timeout_ticks < ticks.ttl);
    }

    #[test]
    fn no_edit_makes_the_parser_panic(at in 0..1_200_usize, cut in 0..9_usize, new in ".{0,4}") {
        let mut text = template(Library::GoRedsync);
        text.replace_range(at..at + cut, &new);
        if let Err(error) = text.parse::<Description>() {
            prop_assert!(error.line <= text.lines().count() + 1);
        }
    }
}

#[test]
fn a_syntax_error_gets_the_remedy_for_its_own_cause() {
    for (lines, remedy) in [
        ("ttl = '9s'", "has this field or table already"),
        ("options.tries = 1\n[options]", "without the table's name"),
        (
            "[options]\noptions.tries = 1",
            "write tries without \"options.\", below the line [options]",
        ),
        ("[options]\nlifecycle.work_ends = 'never'", "below the line [lifecycle]"),
        ("ttl.seconds = 2", "already has a value"),
        ("[options", "end the line with ]"),
        ("[[options]", "end the line with ]]"),
        ("faults = ['pause'", "end the list with ]"),
        ("options = { tries = 1", "end the value with }"),
        ("faults = ['pause' 'crash']", "put a comma"),
        ("calls.error = \"\\d\"", "single quotes"),
        ("options.fail_fast = True", "in lower case"),
        ("nodes = 03", "remove the zeros"),
        ("nodes: 3", "write name = value"),
        ("nodes =", "write a value"),
        ("renew_every = '2s';", "one field in each line"),
        ("renew_every = \"2s", "end the text with \""),
        ("renew_every = '2s", "end the text with '"),
        ("renew_every = 2s", "in straight quotes"),
        ("renew_every = “2s”", "curly quotes"),
    ] {
        let text = format!("library = 'go-redsync'\nttl = '8s'\n{lines}\n");
        let error = text.parse::<Description>().unwrap_err().to_string();
        assert!(error.contains(remedy), "{lines}: {error}");
    }
}
