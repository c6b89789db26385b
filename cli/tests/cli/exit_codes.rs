//! Exit code 0 means that the lock was checked, and that nothing was found.

use leasehold_history::{Cause, LockFailure};
use leasehold_model::description::{Description, Library, Severity, template};
use leasehold_world::Property;
use strum::VariantArray;

use crate::own_lock::Folder;

/// These cost only time. None shows two workers at once, work without a lease, a lost update or a key that stays for
/// good.
const MAY_BE_WARNINGS: &[LockFailure] = {
    use LockFailure::*;
    &[
        AcquiredAfterOwnRelease,
        // `diagnose` cannot tell whether the key has a TTL, and does not pass.
        BlockedByOlderKey,
        BlockedByOwnKey,
        Contention,
        CrashBlocksLock,
        FailsAfterWaiting,
        FalseLockTaken,
        KeyLeft,
        LongHold,
        NeverRecovers,
        NeverReleased,
        NoWinner,
        RecoversLate,
        ReleaseFailsJob,
        ReleaseRefused,
        RenewalRecreatesKey,
        RenewedByWaiters,
        RenewerNeverStops,
        RetriesWithoutPause,
        StopWithoutTimeout,
        UnbalancedReentry,
        WaitsForAllNodes,
        WriteRefused,
    ]
};

#[test]
fn whatever_breaks_exclusion_is_an_error_in_every_command() {
    let mut warnings = Vec::new();
    let is_mild = |severity| severity != leasehold_history::Severity::Error;
    warnings
        .extend(Cause::VARIANTS.iter().filter(|it| is_mild(it.severity())).map(|it| it.failure()));
    #[cfg(feature = "servers")]
    for &failure in LockFailure::VARIANTS {
        let hazard = failure.id().parse::<leasehold_program_tester::Hazard>();
        warnings.extend(hazard.is_ok_and(|it| is_mild(it.severity())).then_some(failure));
    }
    for &library in Library::VARIANTS {
        let policy = template(library).parse::<Description>().unwrap().policy;
        let limits =
            Property::VARIANTS.iter().filter(|it| policy.severity(**it) == Severity::Warning);
        warnings.extend(limits.map(|it| it.for_real_clients().failure()));
    }
    warnings.retain(|failure| !MAY_BE_WARNINGS.contains(failure));
    assert_eq!(warnings, []);
}

const JOINED: &str =
    "library = 'redis-py'\nttl = '8s'\nlifecycle.stop = ['cancel', 'join', 'release']\n";

/// Runs `check` and `sim`, which must agree.
#[track_caller]
fn expect_of_both(fields: &str, code: i32, text: &str) {
    let folder = Folder::with("lock.toml", format!("{JOINED}{fields}"));
    for command in ["check lock.toml", "sim lock.toml --seeds 0..300"] {
        folder.expect(command, code, text);
    }
}

#[test]
fn a_gap_gives_3_and_the_name_that_it_prints_accepts_it() {
    let in_time = "lifecycle.work_ends = 'at_expiry'\n";
    for (gap, name) in [
        ("assumed = ['ttl']", "assumed_values"),
        ("found = ['works_after_pause']", "found_in_the_program"),
        ("options.tries = 2\ncalls.retries = 'none'", "contradicting_fields"),
    ] {
        let allow = format!("allow = [\"{name}\"]");
        expect_of_both(&format!("{in_time}{gap}"), 3, &allow);
        expect_of_both(&format!("{in_time}{gap}\nproperties.{allow}"), 0, "passes");
    }
    expect_of_both(&format!("{in_time}found = ['needs_all_nodes']"), 1, "needs_all_nodes");
}

#[test]
fn work_without_a_stated_end_goes_on() {
    for fields in ["", "lifecycle.on_failure = 'stop'", "properties.allow = ['works_after_pause']"]
    {
        expect_of_both(fields, 1, "set lifecycle.work_ends");
    }
    expect_of_both("properties.allow = ['assumed_end_of_the_work']", 0, "passes");
}

#[test]
fn a_client_is_paused_unless_the_file_accepts_what_that_causes() {
    let using = "library = 'rslock'\nnodes = 1\nttl = '8s'\noptions.tries = 1\n";
    Folder::with("lock.toml", using).expect("check lock.toml", 1, "works_after_pause");
    let accepted = format!("{using}properties.allow = ['works_after_pause', 'holder_in_between']");
    Folder::with("lock.toml", accepted).expect("check lock.toml", 0, "Faults not checked: pause");
}

/// A step is the second, the client, and the words of a command. Client 0 is a script.
fn log(steps: &[(u32, u8, &str)]) -> Folder {
    let line = |(second, client, command): &(u32, u8, &str)| {
        let words = command.replace(' ', "\" \"");
        let sender = if *client == 0 { "lua".to_owned() } else { format!("10.0.0.{client}:5000") };
        format!("{}.000000 [0 {sender}] \"{words}\"\n", 1_800_000_000 + second)
    };
    Folder::with("redis.log", String::from_iter(steps.iter().map(line)))
}

#[test]
fn a_log_passes_only_if_it_shows_a_lease_and_hides_nothing() {
    log(&[(0, 1, "GET page")]).expect("diagnose redis.log", 3, "no lease was seen");

    let acquire = (0, 1, "SET lock:a a1b2c3d4e5f60718 NX PX 9000");
    let release = [
        (2, 1, "EVAL script 1 lock:a a1b2c3d4e5f60718"),
        (2, 0, "GET lock:a"),
        (2, 0, "DEL lock:a"),
        (3, 2, "PING"),
    ];
    log(&[&[acquire], &release[..]].concat()).expect(
        "diagnose redis.log",
        0,
        "no lock failure found",
    );

    for (hiding, name) in [
        ([&[acquire, (1, 2, "INCR lock:a")], &release[..]].concat(), "unclassified"),
        (vec![acquire, (2, 1, "DEL lock:a")], "no_trace"),
    ] {
        let command = "diagnose redis.log --key lock:a";
        log(&hiding).expect(command, 3, &format!("--allow {name}"));
        log(&hiding).expect(&format!("{command} --allow {name}"), 0, "");
    }

    let denials = (1..60).map(|second| (second, 2, "SETNX lock:a ffeeddccbbaa9988"));
    let stuck =
        Vec::from_iter([(0, 1, "SETNX lock:a a1b2c3d4e5f60718")].into_iter().chain(denials));
    log(&stuck).expect("diagnose redis.log", 1, "no_ttl");
}
