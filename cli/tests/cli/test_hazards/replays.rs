//! Each mistake of the home-made lock shows on real servers when its plan is replayed, and the
//! correct lock survives the same plan. That a campaign finds these plans is tested on the simulated jobs of
//! `tools/program_tester`.

use super::{Tested, without_waits};

#[track_caller]
fn assert_plan_shows(mistake: &str, hazard: &str, nodes: usize, faults: &[&str]) {
    let plan = tempfile::NamedTempFile::new().unwrap();
    let text = format!(
        "version = 2\nhazard = '{hazard}'\nnodes = {nodes}\nlock = 'orders:*'\nfaults = {faults:?}"
    );
    std::fs::write(&plan, text).unwrap();
    let options = without_waits(&["--replay", plan.path().to_str().unwrap()]);
    for (arguments, verdict) in [(mistake, "found"), ("", "clean")] {
        let tested = Tested::new(&options, arguments);
        let result = tested.hazard(hazard);
        assert_eq!(result["verdict"], verdict, "{arguments:?}: {result:#}");
    }
}

/// Defines a test for each hazard, from a mistake that has it, the number of servers and the faults.
macro_rules! replays {
    ($($hazard:ident: $mistake:literal, $nodes:literal, $faults:expr;)*) => {
        $(#[test]
        #[ignore = "slow"]
        fn $hazard() {
            assert_plan_shows($mistake, stringify!($hazard), $nodes, &$faults);
        })*
    };
}

replays! {
    no_ttl: "setnx", 1, ["kill acquire#1"];
    works_after_denial: "works_anyway", 1, ["steal acquire#1"];
    retries_without_pause: "setnx spins", 1, ["steal acquire#1"];
    fails_open: "one_suffices", 3, ["down acquire#1 n0 n1"];
    needs_all_nodes: "needs_all", 3, ["down acquire#1 n0"];
    waits_for_all_nodes: "no_timeout", 3, ["partition acquire#1 n0"];
    blocked_by_own_key: "no_cleanup", 1, ["reply_loss acquire#1"];
    deleted_by_late_cleanup: "reuses_token", 1, ["busy acquire#1", "late cleanup#1"];
    deleted_by_anothers_release: "plain_del", 1, ["steal release#1"];
    renews_anothers_lock: "blind_expire", 1, ["steal renew#1"];
    renewal_recreates_key: "recreates", 1, ["amnesia renew#1"];
    starts_after_expiry: "no_timeout counts_from_reply", 1, ["reply_delay acquire#1"];
    works_after_expiry: "no_timeout counts_from_reply", 1, ["slow_reply acquire#1", "partition renew#1"];
    release_fails_job: "raises", 1, ["reply_loss release#1"];
}
