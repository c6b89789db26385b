//! One run of a schedule, and what the search needs to know about it.

use crate::analysis::Run;
use crate::analysis::footprint::{Footprint, Sent, sent};
use crate::analysis::interleaving::Interleaving;
use crate::campaign::tally::Tally;
use crate::log::{HoldEnd, Log, Micros};
use crate::oracles::judgement::judge;
use crate::oracles::once::printed_twice;
use crate::oracles::verify;
use crate::oracles::void::Void;
use crate::play::Play;
use crate::{Disturbance, Hazard, Schedule};

pub(super) struct Trial {
    pub(super) schedule: Schedule,
    pub(super) log: Log,
    pub(super) void: Option<Void>,
    /// Its findings, and the runs that have repeated it.
    pub(super) tally: Tally,
    /// What each of the user's checks that has failed says, even if that is no finding.
    pub(super) failures: Vec<(Hazard, String)>,
    /// See [`HoldPoint::is_regular`](super::points::HoldPoint::is_regular).
    pub(super) is_regular: bool,
    pub(super) hold_end: Option<HoldEnd>,
    /// How long the hold has lasted.
    pub(super) hold: Micros,
    /// See [`Interleaving`] for these seven.
    pub(super) disturbance: Option<Disturbance>,
    pub(super) has_follower_acted: bool,
    pub(super) have_met: bool,
    pub(super) has_overtaken_itself: bool,
    pub(super) has_waiter_given_up: bool,
    pub(super) holds_owner: bool,
    pub(super) is_leader_as_usual: bool,
    /// Whether a denied follower has done anything of its locked section, or has broken the lock.
    pub(super) may_have_gone_on: bool,
    /// What the command has used, and that of `--other`.
    pub(super) used: [Footprint; 2],
    /// If the followers were only denied during the hold: what was sent meanwhile.
    pub(super) until_denied: Option<Footprint>,
}

impl Trial {
    pub(super) fn new(play: &Play, schedule: Schedule, log: Log) -> Trial {
        let run = Run::new(play, &log);
        let turns = Interleaving::new(&run);
        let judgement = judge(play, &log);
        let is_unknown = judgement.findings.is_empty() && !judgement.reservations.is_empty();
        let void = judgement.void.or(is_unknown.then_some(Void::NoMatch));
        let mut tally = Tally::default();
        tally.add(&play.plan, judgement);
        let may_have_gone_on =
            turns.after_denials().any(|(done, section)| !done.common(section).is_empty())
                || turns.has_ignored_denial()
                || turns.has_broken_lock();
        let failures = [
            (Hazard::VerifyFailed, verify::failure(&log)),
            (Hazard::RanTwice, printed_twice(&play.profile.harness, &log.entries)),
        ];
        let sent = sent(&log.entries);
        let hold = turns.hold().filter(|_| turns.were_only_denied() && !may_have_gone_on);
        let until_denied = hold.map(|(from, until)| {
            sent.iter().filter(|it| (from..until).contains(&it.at)).map(|it| &it.call).collect()
        });
        Trial {
            used: used(&turns, &sent),
            until_denied,
            void,
            tally,
            failures: failures
                .into_iter()
                .filter_map(|(hazard, text)| Some((hazard, text?)))
                .collect(),
            is_regular: false,
            has_waiter_given_up: turns.has_waiter_given_up(),
            have_met: turns.have_met(),
            has_overtaken_itself: turns.has_overtaken_itself(),
            hold_end: turns.hold_end.map(|(_, why)| why),
            hold: turns.hold().map_or(0, |(from, until)| until - from),
            disturbance: turns.disturbed.map(|(_, disturbance)| disturbance),
            has_follower_acted: turns.has_follower_acted(),
            holds_owner: turns.holds_owner(),
            is_leader_as_usual: turns.is_leader_as_usual(),
            may_have_gone_on,
            schedule,
            log,
        }
    }
}

/// A request that may be of any copy counts for both commands, unless only one sends its like when it runs alone.
fn used(turns: &Interleaving<'_>, sent: &[Sent]) -> [Footprint; 2] {
    let is_usual = |command: usize, sent: &Sent| {
        turns.run.profile.baselines[command].counts.contains_key(&sent.call.kind())
    };
    [0, 1].map(|command| {
        let own = sent.iter().filter(|sent| match turns.actor(sent.entry) {
            Some(copy) => usize::from(copy == 1) == command,
            None => is_usual(command, sent) || !is_usual(1 - command, sent),
        });
        own.map(|sent| &sent.call).collect()
    })
}
