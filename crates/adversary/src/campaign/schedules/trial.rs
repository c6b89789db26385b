//! One run of a schedule, and what the search needs to know about it.

use crate::analysis::Run;
use crate::analysis::interleaving::Interleaving;
use crate::log::{Event, Events, Log, Micros, Release, Scheduling};
use crate::oracles::judgement::judge;
use crate::oracles::void::{Void, void};
use crate::play::Play;
use crate::verdict::Finding;
use crate::{Hazard, Schedule};

pub(super) struct Trial {
    pub(super) schedule: Schedule,
    pub(super) log: Log,
    pub(super) void: Option<Void>,
    pub(super) findings: Vec<(Hazard, Finding)>,
    /// Why the hold has ended.
    pub(super) release: Option<Release>,
    /// How long it has lasted.
    pub(super) hold: Micros,
    /// See [`Interleaving`] for these three.
    pub(super) has_follower_acted: bool,
    pub(super) holds_owner: bool,
    pub(super) is_leader_as_usual: bool,
    /// Whether a denied follower has done anything of its locked section.
    pub(super) may_have_gone_on: bool,
}

impl Trial {
    pub(super) fn new(play: &Play, schedule: Schedule, log: Log) -> Trial {
        let run = Run::new(play, &log);
        let turns = Interleaving::new(&run, &schedule);
        let judgement = judge(play, &log);
        let is_unknown = judgement.findings.is_empty() && !judgement.reservations.is_empty();
        Trial {
            void: void(&turns).or(is_unknown.then_some(Void::NoMatch)),
            findings: judgement.findings,
            release: turns.released.map(|(_, why)| why),
            hold: turns.hold().map_or(0, |(from, until)| until - from),
            has_follower_acted: turns.has_follower_acted(),
            holds_owner: turns.holds_owner(),
            is_leader_as_usual: turns.is_leader_as_usual(),
            may_have_gone_on: turns
                .after_denial()
                .is_some_and(|(done, section)| !done.common(section).is_empty()),
            schedule,
            log,
        }
    }

    pub(super) fn shows(&self, hazard: Hazard) -> bool {
        self.findings.iter().any(|(found, _)| *found == hazard)
    }

    pub(super) fn has_lost_key(&self) -> bool {
        self.log
            .time_of(|event| matches!(event, Event::Scheduled(Scheduling::KeyLost(_))))
            .is_some()
    }

    pub(super) fn has_failed_verify(&self) -> bool {
        self.log.verified.as_ref().is_some_and(|verified| verified.code != 0)
    }
}
