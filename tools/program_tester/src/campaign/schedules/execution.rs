//! One run of a schedule, and what the search needs to know about it.

use crate::analysis::Run;
use crate::analysis::branches::{BranchRequest, branch_requests};
use crate::analysis::footprint::{Footprint, SentRequest, sent_requests};
use crate::analysis::hang::standing;
use crate::analysis::interleaving::Interleaving;
use crate::campaign::tally::Tally;
use crate::log::quoting::shortened;
use crate::log::{HoldEnd, Log, Micros, Scheduling};
use crate::oracles::judgement::judge;
use crate::oracles::once::printed_twice;
use crate::oracles::verify;
use crate::oracles::void::Void;
use crate::profile::play::Play;
use crate::{Disturbance, Hazard, Schedule};

pub(super) struct Execution {
    pub(super) schedule: Schedule,
    pub(super) log: Log,
    /// Why the run does not count, if it does not.
    pub(super) void: Option<Void>,
    /// If a copy has not ended: its last request, who has the key that matters most, and who waits for it.
    pub(super) hang: Vec<String>,
    /// The findings of this run, and of the runs that have repeated it.
    pub(super) tally: Tally,
    /// The message of each of the user's checks that has failed, even if that is no finding.
    pub(super) failures: Vec<(Hazard, String)>,
    /// See [`HoldPoint::is_in_every_run`](super::points::HoldPoint::is_in_every_run).
    pub(super) is_in_every_run: bool,
    pub(super) hold_end: Option<HoldEnd>,
    pub(super) hold_length: Micros,
    /// The time from the first denial in the hold to the last.
    pub(super) time_denied: Micros,
    /// Whether any of its holds has ended as [`HoldEnd::Stuck`].
    pub(super) was_stuck: bool,
    /// [`Interleaving`] explains this field and the next eight.
    pub(super) disturbance: Option<Disturbance>,
    pub(super) has_follower_acted: bool,
    pub(super) was_follower_at_work: bool,
    pub(super) have_copies_overlapped: bool,
    pub(super) has_leader_run_ahead: bool,
    pub(super) has_waiter_given_up: bool,
    pub(super) is_waiter_still_trying: bool,
    pub(super) is_held_under_lease: bool,
    pub(super) is_leader_as_usual: bool,
    /// Whether a denied follower has done any part of its critical section, has used its data, or has broken the lock.
    pub(super) may_have_ignored_denial: bool,
    /// What was used during the hold. `None` if a denied follower may also have done work that sends no request.
    pub(super) footprint_of_waiters: Option<Footprint>,
    /// What the main command has used, and what the command of `--other` has.
    pub(super) footprints: [Footprint; 2],
    /// If the leader's lease kept the followers out for the whole hold: what was used during the hold.
    pub(super) footprint_while_denied: Option<Footprint>,
    /// The requests that need holds of their own.
    pub(super) branch_requests: Vec<BranchRequest>,
}

impl Execution {
    /// Judges a run, and keeps the facts that the search needs after it has dropped the entries of the log. A run
    /// without a finding does not count if an oracle cannot decide, as when nothing has matched `--once`.
    pub(super) fn new(play: &Play, schedule: Schedule, log: Log) -> Execution {
        let run = Run::new(play, &log);
        let interleaving = Interleaving::new(&run);
        let judgement = judge(play, &log);
        let is_unknown = judgement.findings.is_empty() && !judgement.caveats.is_empty();
        let void = judgement.void.or(is_unknown.then_some(Void::NoMatch));
        let mut tally = Tally::default();
        tally.add(&play.plan, judgement);
        let may_have_ignored_denial =
            interleaving.after_denials().any(|(done, section)| done.overlaps(section))
                || interleaving.has_broken_lock();
        let failures = [
            verify::failure(&log).map(|text| (Hazard::VerifyFailed, text)),
            printed_twice(&play.profile.harness, &log.entries).map(|text| (Hazard::RanTwice, text)),
        ];
        let sent = sent_requests(&log.entries);
        let were_kept_out = interleaving.were_only_denied() && !may_have_ignored_denial;
        let may_do_anything = interleaving.has_broken_lock()
            || interleaving.after_denials().any(|(done, section)| {
                done.shows(section) || !done.common(section).lines.is_empty()
            });
        let during_hold: Option<Footprint> = interleaving.hold().map(|(from, until)| {
            sent.iter().filter(|it| (from..until).contains(&it.at)).map(|it| &it.call).collect()
        });
        let denials = interleaving.denials_in_hold();
        Execution {
            time_denied: denials
                .first()
                .zip(denials.last())
                .map_or(0, |(first, last)| last - first),
            footprints: footprints(&interleaving, &sent),
            footprint_of_waiters: during_hold.clone().filter(|_| !may_do_anything),
            footprint_while_denied: during_hold.filter(|_| were_kept_out),
            branch_requests: branch_requests(&interleaving, &sent),
            hang: if void == Some(Void::Unfinished) { hang(&interleaving) } else { Vec::new() },
            void,
            tally,
            failures: failures.into_iter().flatten().collect(),
            is_in_every_run: false,
            has_waiter_given_up: interleaving.has_waiter_given_up(),
            is_waiter_still_trying: interleaving.is_waiter_still_trying(),
            have_copies_overlapped: interleaving.have_copies_overlapped(),
            has_leader_run_ahead: interleaving.has_leader_run_ahead(),
            hold_end: interleaving.hold_end.map(|(_, why)| why),
            hold_length: interleaving.hold().map_or(0, |(from, until)| until - from),
            was_stuck: log.entries.iter().any(|entry| {
                matches!(entry.event.scheduling(), Some(Scheduling::HoldEnded(HoldEnd::Stuck)))
            }),
            disturbance: interleaving.disturbed.map(|(_, disturbance)| disturbance),
            has_follower_acted: interleaving.has_follower_acted(),
            was_follower_at_work: interleaving.was_follower_at_work(),
            is_held_under_lease: interleaving.is_held_under_lease(),
            is_leader_as_usual: interleaving.is_leader_as_usual(),
            may_have_ignored_denial,
            schedule,
            log,
        }
    }

    pub(super) fn has_finding(&self) -> bool {
        !self.tally.seen.is_empty()
    }
}

fn hang(interleaving: &Interleaving<'_>) -> Vec<String> {
    let Run { copies, log, .. } = interleaving.run;
    let left = (0..copies.len()).filter(|copy| interleaving.exit(*copy).is_none());
    let last_requests = left.filter_map(|copy| {
        let last = interleaving.entries_of(copy).filter_map(|entry| entry.event.call()).last()?;
        Some(format!("copy {} last sent {}", copy + 1, shortened(&last.label)))
    });
    last_requests.chain(standing(copies, log.until).into_iter().take(1)).collect()
}

/// What the main command has used in a run, and what the command of `--other`, which is copy 1, has. A web server's
/// request cannot always be traced to a copy. It then counts for both commands, so that no conflict is missed, unless
/// only one of them sends that kind of request when it runs alone.
fn footprints(interleaving: &Interleaving<'_>, sent: &[SentRequest]) -> [Footprint; 2] {
    let is_usual = |command: usize, sent: &SentRequest| {
        interleaving.run.profile.baselines[command].counts.contains_key(&sent.call.kind())
    };
    [0, 1].map(|command| {
        let own = sent.iter().filter(|sent| match interleaving.copy_of(sent.entry) {
            Some(copy) => usize::from(copy == 1) == command,
            None => is_usual(command, sent) || !is_usual(1 - command, sent),
        });
        own.map(|sent| &sent.call).collect()
    })
}
