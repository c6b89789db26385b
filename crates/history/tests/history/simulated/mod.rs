//! Findings on the logs of simulated runs, compared with what has really happened. For a larger run and its
//! figures, set `HISTORY_SEEDS` and pass `--nocapture`. `HISTORY_SEED` runs one seed and prints its logs.

mod node;
mod run;
mod texts;

use std::collections::BTreeMap;
use std::ops::Range;

use leasehold_history::Cause::*;
use leasehold_history::{Incident, Meaning, Options, Severity};

use node::{Style, TTL};
use run::{Lease, Run};

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|value| value.parse().unwrap())
}

fn seeds() -> Range<u64> {
    variable("HISTORY_SEED").map_or(0..variable("HISTORY_SEEDS").unwrap_or(250), |it| it..it + 1)
}

fn texts(run: &Run) -> Vec<String> {
    let text = |node: &node::Node| node.log.iter().flat_map(|(_, line)| [line, "\n"]).collect();
    run.nodes.iter().map(text).collect()
}

/// The logs of a run with faults.
pub(crate) fn logs(seed: u64) -> Vec<String> {
    texts(&Run::simulate(seed, true))
}

#[allow(clippy::print_stdout, reason = "shows the logs of a single seed")]
fn incidents(run: &Run) -> Vec<Incident> {
    let logs = texts(run);
    if variable("HISTORY_SEED").is_some() {
        for (number, node) in run.nodes.iter().enumerate() {
            node.log.iter().for_each(|(at, line)| println!("{at} node{number} {line}"));
        }
    }
    let report = crate::read(&logs, Options { leases: usize::MAX, ..Options::default() });
    let mut incidents: Vec<_> = report.leases.into_iter().flat_map(|it| it.incidents).collect();
    // Leases that no log shows as stored are not listed.
    let examples = report.findings.into_iter().flat_map(|it| it.examples);
    let unlisted: Vec<_> =
        examples.filter(|it| incidents.iter().all(|other| other.token != it.token)).collect();
    incidents.extend(unlisted);
    incidents
}

fn is_true(run: &Run, lease: &Lease, incident: &Incident) -> bool {
    let is_lost_to = |cause| lease.is_lost && lease.removals.contains(&cause);
    let is_taken = || {
        let mut own = incident.evidence.iter().filter(|it| it.meaning != Meaning::TakenByAnother);
        let back = own.next_back().unwrap().mark;
        let absence =
            lease.majorities[0]..=run.nodes[usize::from(back.node)].log[back.line as usize - 1].0;
        let others = run.leases.iter().filter(|it| it.token != lease.token);
        others.flat_map(|it| &it.majorities).any(|at| absence.contains(at))
    };
    let is_vacant = || {
        let denial =
            incident.evidence.iter().find(|it| it.meaning == Meaning::Denied).unwrap().mark;
        let at = run.nodes[usize::from(denial.node)].log[denial.line as usize - 1].0;
        let so_far = |times: &[i64]| times.partition_point(|time| *time <= at);
        let mut open =
            run.leases.iter().filter(|it| it.first_release.is_none_or(|release| at < release));
        open.all(|it| so_far(&it.majorities) == so_far(&it.ends))
    };
    match incident.cause {
        TakenAfterExpiry => is_lost_to(ExpiredNobodyHolds) && is_taken(),
        ExpiredNobodyHolds => is_lost_to(ExpiredNobodyHolds) && !is_taken(),
        DeletedByThirdParty | Overwritten | Flushed | RestartedEmpty => is_lost_to(incident.cause),
        GoneEarly => lease.is_lost && lease.removals.iter().any(|it| *it != ExpiredNobodyHolds),
        RenewalAfterOwnRelease => lease.has_late_renewal,
        LongHold => lease.last_renewal - lease.start > 3 * TTL,
        NeverReleased => lease.is_lost && !lease.has_noticed,
        Contention => lease.majorities.is_empty(),
        NoWinner | KeyLeft => is_vacant(),
        NeverRecovers => lease.is_lost,
        DeletedByAnothersRelease
        | DeletedByLateCleanup
        | FreedByInnerRelease
        | RenewsAnothersLock
        | TwoPrimaries
        | Evicted
        | ReleasedByFailedRenewal
        | ClockJumped
        | ServerStalled
        | ExpiresDespiteRenewals
        | NoTtl
        | RenewedByWaiters
        | UnbalancedReentry
        | KeyHoldsData
        | BlockedByOlderKey
        | BlockedByOwnKey
        | ReleaseRefused
        | WriteRefused
        | CrashBlocksLock
        | AcquiredAfterOwnRelease => false,
    }
}

fn describe(seed: u64, run: &Run, what: impl std::fmt::Debug, token: &[u8]) -> String {
    let logs = if run.is_complete { "complete" } else { "cut" };
    format!(
        "seed {seed}, {:?}, {} {logs} logs: {what:?} {}",
        run.style,
        run.nodes.len(),
        token.escape_ascii()
    )
}

#[test]
#[ignore = "slow"]
fn runs_without_faults_have_no_findings() {
    let mut wrong = Vec::new();
    for seed in seeds() {
        let run = Run::simulate(seed, false);
        assert!(run.leases.iter().any(|it| !it.majorities.is_empty()), "seed {seed}");
        let alarms = incidents(&run).into_iter().filter(|it| it.cause.severity() != Severity::Note);
        wrong.extend(alarms.map(|it| describe(seed, &run, it.cause, it.token.reveal())));
    }
    assert!(wrong.is_empty(), "{} false alarms: {wrong:#?}", wrong.len());
}

#[test]
#[ignore = "slow"]
fn no_seen_finding_is_wrong_and_few_losses_are_missed() {
    let mut wrong = Vec::new();
    let mut seen = BTreeMap::<_, u32>::new();
    // Right and wrong.
    let mut inferred = BTreeMap::<_, [u32; 2]>::new();
    // Found and missed, in logs that show all outcomes and in others.
    let mut losses = [[0; 2]; 2];
    for seed in seeds() {
        let run = Run::simulate(seed, true);
        let incidents = incidents(&run);
        for lease in &run.leases {
            let token = lease.token.as_bytes();
            let mut own = incidents.iter().filter(|it| it.token.reveal() == token);
            for incident in own.clone() {
                let is_wrong = !is_true(&run, lease, incident);
                if incident.is_seen {
                    *seen.entry(incident.cause).or_default() += 1;
                    wrong.extend(is_wrong.then(|| describe(seed, &run, incident.cause, token)));
                } else {
                    let is_sound = !lease.is_lost && !lease.has_late_renewal;
                    if is_sound && incident.cause.severity() == Severity::Error {
                        println!("false alarm: {}", describe(seed, &run, incident.cause, token));
                    }
                    inferred.entry(incident.cause).or_default()[usize::from(is_wrong)] += 1;
                }
            }
            if lease.is_lost_in_use && lease.has_noticed {
                let is_missed = !own.any(|it| it.cause.severity() == Severity::Error);
                let may_be_hidden = !run.is_complete || run.style == Style::NoScripts;
                losses[usize::from(may_be_hidden)][usize::from(is_missed)] += 1;
                if is_missed && !may_be_hidden {
                    println!("missed: {}", describe(seed, &run, &lease.removals, token));
                }
            }
        }
    }
    println!("seen: {seen:?}\ninferred [right, wrong]: {inferred:?}");
    println!(
        "losses [found, missed]: {:?}; in cut logs or without scripts: {:?}",
        losses[0], losses[1]
    );
    assert!(wrong.is_empty(), "{} wrong findings: {wrong:#?}", wrong.len());
    let provable = [
        TakenAfterExpiry,
        DeletedByThirdParty,
        Overwritten,
        Flushed,
        ExpiredNobodyHolds,
        RenewalAfterOwnRelease,
        LongHold,
    ];
    assert_eq!(seen.into_keys().collect::<Vec<_>>(), provable);
    let [found, missed] = losses[0];
    assert!(found > 30 * missed, "{missed} losses were missed, and {found} found");
}
