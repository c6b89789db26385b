//! Cases in which a command runs after the release of its lease and leaves a key. A late `SET`
//! leaves an orphan, a late renewal a zombie.

use std::time::Duration;

use leasehold::AcquireError;
use leasehold_test_servers::{Program, TestServerError, block_on};
use leasehold_world::{Property, Trace, counted};

use super::{KEY, Outcome, builder, calls, servers};
use crate::replay::Replayer;

macro_rules! counterexample {
    ($name:literal) => {
        include_str!(concat!("../../counterexamples/", $name, ".trace"))
    };
}

/// A trace of a client with Leasehold, with its commands in the worst possible order.
macro_rules! own_trace {
    ($name:literal) => {
        include_str!(concat!("traces/", $name, ".trace"))
    };
}

pub(super) const LATE_SET: [&str; 2] = [
    counterexample!("faults-joined-touch-pooled-release-does-not-wait-acquired_after_own_release"),
    counterexample!("hazards-detached-touch-pooled-acquired_after_own_release"),
];
pub(super) const LATE_SET_WITH_LEASEHOLD: [&str; 2] =
    [own_trace!("late-set-pooled"), own_trace!("late-set-fifo")];
pub(super) const RESET: [&str; 1] =
    [counterexample!("faults-joined-touch-fifo-reset-without-KILL-acquired_after_own_release")];
pub(super) const RESET_WITH_LEASEHOLD: [&str; 1] = [own_trace!("late-set-reset")];
pub(super) const RENEWAL: [&str; 3] = [
    counterexample!("hazards-detached-touch_or_set-fifo-renewal_recreates_key"),
    counterexample!("hazards-double_check-touch_or_set-fifo-renewal_recreates_key"),
    counterexample!("hazards-sleep-touch_or_set-pooled-renewal_recreates_key"),
];
pub(super) const RENEWAL_WITH_LEASEHOLD: [&str; 3] = [
    own_trace!("renewal-at-stop-fifo"),
    own_trace!("renewal-at-stop-pooled"),
    own_trace!("renewal-at-reset"),
];

/// Replays traces and looks for orphans and zombies. The servers must not deviate from a trace.
pub(super) fn replay(program: Program, traces: &[&str]) -> Result<Outcome, TestServerError> {
    let mut replayer = Replayer::start(program)?;
    let mut left = 0;
    for text in traces {
        let trace: Trace =
            text.parse().map_err(|error| TestServerError::Setup(format!("{error}")))?;
        let replayed = replayer.replay(&trace)?;
        if let Some(difference) = replayed.difference {
            return Err(TestServerError::Setup(difference.to_string()));
        }
        let is_leftover = |(_, property): &(usize, &str)| {
            [Property::NoOrphan, Property::NoZombie]
                .iter()
                .any(|leftover| leftover.name() == *property)
        };
        let stored = replayed.steps.last().map_or("-", |step| &step.stored);
        match (replayed.violations.iter().any(is_leftover), stored) {
            (true, _) => left += 1,
            (false, "-") => {}
            (false, stored) => return Err(TestServerError::Setup(format!("{stored} is left"))),
        }
    }
    let runs = counted(traces.len(), "run");
    let evidence = match left {
        0 => format!("no key is left in {runs}"),
        left => format!("a key is left in {left} of {runs}"),
    };
    Ok(Outcome { happened: left > 0, evidence, measured: String::new() })
}

/// The library stops waiting for a paused server, and sends the release on the same connection as
/// the `SET`. Then the server resumes and runs both.
pub(super) fn paused_server(program: Program) -> Result<Outcome, TestServerError> {
    let servers = servers(program, 1)?;
    let server = &servers[0];
    block_on(async {
        let wait = Duration::from_millis(100);
        let client = builder(&servers).ttl(Duration::from_secs(20)).node_timeout(wait);
        let client = client.restart_guard(false).connect().await?;
        server.pause()?;
        let denied = client.try_acquire(KEY).await;
        server.resume()?;
        if !matches!(denied, Err(AcquireError::Unavailable { .. })) {
            return Err(TestServerError::Setup("the acquisition was not denied".to_owned()));
        }
        // The client's task sends the release when it is next scheduled.
        let mut waited = Duration::ZERO;
        while calls(server, "eval")? == 0 && waited < leasehold_test_servers::TIMEOUT {
            tokio::time::sleep(Duration::from_millis(5)).await;
            waited += Duration::from_millis(5);
        }
        let (sets, releases) = (calls(server, "set")?, calls(server, "eval")?);
        if sets != 1 || releases == 0 {
            return Err(TestServerError::Setup(format!("{sets} SETs and {releases} releases ran")));
        }
        let left: Option<String> = server.query(&["GET", KEY])?;
        let stored = if left.is_some() { "a key is left" } else { "no key is left" };
        let evidence = format!("the SET runs late; {stored}");
        Ok(Outcome { happened: left.is_some(), evidence, measured: String::new() })
    })
}
