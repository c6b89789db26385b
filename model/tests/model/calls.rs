//! The table `calls` of a description, and fields that contradict each other.

use leasehold_model::description::{Description, Library};
use strum::VariantArray;

const HOME_MADE: &str = "library = 'custom'\nttl = '8s'\noptions = { token = 'unique', \
    acquire = 'set_nx_px', renewal = 'compare', release = 'compare', cancel = 'waits' }\n";

#[test]
fn a_home_made_lock_can_have_the_calls_of_every_library() {
    for &library in Library::VARIANTS {
        let fields = match library {
            Library::Leasehold | Library::Custom => continue,
            Library::GoRedsync => {
                "acquire_waits_for = 'all', retries = 'acquire', cleanup = 'each_try', late_reply = 'rejected',"
            }
            Library::NodeRedlock => {
                "connection = 'single', on_disconnect = 'either', renewal_waits_for = 'majority', \
                 retries = 'both', cleanup = 'last_try', tied_vote = 'hangs',"
            }
            Library::Rslock => {
                "connection = 'single', on_disconnect = 'fail', acquire_waits_for = 'all', retries = 'both', \
                 cleanup = 'each_try', late_reply = 'rejected', renewal_releases = 'on_failure', \
                 work_during_renewal = 'waits',"
            }
            Library::RedisPy | Library::BsmRedislock => "",
            Library::Redisson => "reports_loss = 'never',",
        };
        let named = format!("library = '{}'\nttl = '8s'\ntimeouts.command = '1s'", library.name());
        let named: Description = named.parse().unwrap();
        let calls = &named.scope.tasks().calls;
        let error = calls.error.as_deref().unwrap_or("lock already taken");
        let own: Description = format!(
            "{HOME_MADE}nodes = {}\ntimeouts.command = '1s'\nlifecycle.work_ends = 'on_failure'\n\
             calls = {{ {fields} error = {error:?} }}",
            named.scope.config.nodes()
        )
        .parse()
        .unwrap();
        assert_eq!(&own.scope.tasks().calls, calls, "{library:?}");
        assert_eq!(own.scope.ordered(), named.scope.ordered(), "{library:?}");
        assert_eq!(own.connection_faults, named.connection_faults, "{library:?}");
        assert_eq!(Library::of(&own.scope), Some(Library::Custom));
    }
}

#[test]
fn a_warning_says_which_of_two_fields_was_used() {
    let warnings = |fields: &str| {
        let lock: Description =
            format!("library = 'go-redsync'\nttl = '8s'\n{fields}").parse().unwrap();
        let cautions = lock.cautions().into_iter().filter(|it| it.id() == "contradicting_fields");
        cautions.map(|it| (it.line, it.text)).collect::<Vec<_>>()
    };
    for (loser, winner) in [
        ("lifecycle.on_failure = 'continue'", "lifecycle.work_ends = \"on_failure\""),
        ("lifecycle.on_failure = 'quit'", "lifecycle.work_ends = \"on_failure\""),
        ("lifecycle.on_failure = 'stop'", "lifecycle.work_ends = \"never\""),
        ("lifecycle.on_failure = 'stop'", "calls.reports_loss = 'never'"),
        ("lifecycle.work_ends = 'on_failure'", "calls.reports_loss = 'never'"),
        ("lifecycle.work_ends = 'on_failure'", "renew_every = \"never\""),
        ("lifecycle.on_error = 'stop'", "lifecycle.work_ends = \"never\""),
        ("calls.retries = 'both'", "options.tries = 1"),
        ("options.tries = 3", "calls.retries = \"none\""),
        ("calls.renewal_waits_for = 'all'", "options.fail_fast = true"),
    ] {
        let [(3, text)] = &warnings(&format!("{loser}\n{winner}"))[..] else { panic!("{loser}") };
        let used = winner.trim_start_matches("lifecycle.");
        assert!(text.starts_with(&format!("{loser} contradicts {used}, which was used")), "{text}");
        assert_eq!([warnings(loser), warnings(winner)].concat(), []);
    }
}

#[test]
fn calls_that_cannot_be_checked_are_refused_with_a_remedy() {
    for (library, field, remedy) in [
        ("leasehold", "calls.connection = 'pool'", "remove this table"),
        ("custom", "connection = 'pool'", "below the line [calls]"),
        ("custom", "calls.connection = 'many'", "one of: pool, single"),
        ("custom", "calls.on_cancel = 'releases'", "add \"cancelled_acquisition\""),
        ("custom", "lifecycle.max_backoff = '1s'", "set backoff"),
        ("custom", "lifecycle = { backoff = '2s', max_backoff = '1s' }", "at most max_backoff"),
        (
            "custom",
            "lifecycle = { backoff = '1s', on_failure = 'stop' }",
            "on_error = \"continue\"",
        ),
        ("custom", "lifecycle.renewer = ['check_deadline', 'extend']", "at_expiry"),
        ("custom", "lifecycle.renewer = ['sleep', 'wait', 'extend']", "the first step"),
        ("custom", "found = ['a typo']", "leasehold explain"),
        ("custom", "not_observed = ['nodes']", "remove it"),
        ("custom", "calls.work_during_renewal = 'waits'", "work_ends = \"on_failure\""),
        ("custom", r#"calls.error = "two\nlines""#, "one line"),
    ] {
        let error = format!("library = '{library}'\nttl = '8s'\n{field}")
            .parse::<Description>()
            .unwrap_err();
        assert!(error.line == 3 && error.problem.contains(remedy), "{error}");
    }
}
