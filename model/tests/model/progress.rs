//! After its faults, a described lock must work again.

use leasehold_model::description::Description;
use leasehold_sim::{DescribedLock, shrink_keeping_durations};
use leasehold_world::{Property, PropertySet, Scope, replay};

const JOIN: &str = "lifecycle.stop = ['cancel', 'join', 'release']\n";

/// The violated properties of the calm phase. Each must have a shrunk trace that still shows it.
#[track_caller]
fn violated(library: &str, fields: &str) -> Vec<Property> {
    let description: Description =
        format!("library = '{library}'\nttl = '8s'\n{fields}").parse().unwrap();
    let lock = DescribedLock { scope: Scope::new(description.with_faults()).unwrap(), skew: None };
    let stats = lock.campaign(0..60, 1, &|_| true).stats;
    assert_eq!(lock.unseen_progress(&stats), [""; 0]);
    let mut violated = Vec::new();
    for (property, count) in
        stats.broken.iter().filter(|(it, _)| PropertySet::PROGRESS.contains(*it))
    {
        let whole = lock.record_breaking(count.first_seed, property).unwrap();
        let short = shrink_keeping_durations(&whole, &mut |it| it.attempts < 300).unwrap().trace;
        assert!(replay(&short).unwrap().broken.contains(&(short.steps.len(), property)));
        violated.push(property);
    }
    violated
}

#[test]
fn correct_locks_recover_from_every_fault() {
    let faults = "faults = ['pause', 'reset', 'crash', 'amnesia', 'cancelled_acquisition']\n";
    assert_eq!(violated("leasehold", faults), []);
    assert_eq!(violated("node-redlock", faults), []);
    assert_eq!(violated("redis-py", &format!("{faults}{JOIN}")), []);
    // This stop goes on only when its release has returned, if only with an error.
    let release_first = "lifecycle.stop = ['release', 'cancel']\noptions.acquire = 'set_nx_px'\n\
                         calls.on_cancel = 'releases'";
    assert_eq!(violated("custom", &format!("{faults}{release_first}")), []);
}

#[test]
fn a_key_that_stays_for_ever_blocks_the_lock() {
    let blocked = [Property::Recovery];
    assert_eq!(violated("custom", "options.acquire = 'setnx_then_expire'"), blocked);
    assert_eq!(violated("redisson", "faults = ['cancelled_acquisition']"), blocked);
    assert_eq!(violated("redis-py", "lifecycle.stop = ['join', 'cancel', 'release']"), blocked);
}

#[test]
fn a_renewer_that_nobody_cancels_outlives_its_work() {
    assert_eq!(violated("redis-py", "lifecycle.stop = ['release']"), [Property::RenewerEnds]);
    assert_eq!(violated("redis-py", "lifecycle = { stop = ['release'], on_failure = 'quit' }"), []);
}

#[test]
fn a_slow_stop_recovers_late_but_is_not_blocked() {
    let slow = "lifecycle = { stop = ['sleep', 'cancel', 'join', 'release'], sleep = '40s' }";
    assert_eq!(violated("redis-py", slow), [Property::TimelyRecovery]);
}

#[test]
fn a_silent_server_defeats_calls_that_wait_long_for_it() {
    let with = |field: &str| violated("go-redsync", &format!("{JOIN}{field}"));
    for wrong in ["", "timeouts.acquire = '200ms'", "timeouts.command = 'never'"] {
        assert_eq!(with(wrong), [Property::MajoritySuffices], "{wrong}");
    }
    for fix in ["timeouts.command = '200ms'", "options.fail_fast = true"] {
        assert_eq!(with(fix), [], "{fix}");
    }
}

#[test]
fn a_calm_phase_that_is_cut_off_does_not_pass() {
    let text =
        "library = 'redis-py'\nttl = '8s'\nrenew_every = '1ms'\nlifecycle.stop = ['release']";
    let scope = Scope::new(text.parse::<Description>().unwrap().with_faults()).unwrap();
    let lock = DescribedLock { scope, skew: None };
    let unseen = lock.unseen_progress(&lock.campaign(0..12, 1, &|_| true).stats);
    assert!(unseen.concat().contains("raise renew_every"), "{unseen:?}");
}
