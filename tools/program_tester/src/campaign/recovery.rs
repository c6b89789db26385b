//! The scenarios whose faults end, to see whether the work goes on afterwards.

use leasehold_history::Severity;

use super::Campaign;
use super::choice::{Choice, choose, first};
use super::scenarios::{Planner, at_attempt};
use crate::analysis::recovery::may_cost_ttl;
use crate::guesses::thresholds::OUTPUT_LAG;
use crate::log::{Event, Events, Log, Micros};
use crate::oracles::judgement::{Judgement, judge};
use crate::oracles::recovery::must_go_on;
use crate::oracles::requirements::Aim;
use crate::profile::play::Play;
use crate::results::{Outcome, Verdict};
use crate::{Fault, Hazard, Role, Step};

impl Planner<'_> {
    /// Plays the faults that end and are not in the table: a pause, a blackout, and a single late attempt. A service with
    /// a single job only gets the last, which may leave its renewer running.
    pub(super) fn demand_recovery(&mut self) {
        let lock = self.lock;
        let at_work =
            choose(lock, |lease| lease.steps > 0 && lease.first_step < lease.length, |_| true);
        let must_go_on = must_go_on(self.profile, lock);
        if !must_go_on {
            self.without_fault(Hazard::NeverRecovers);
        } else if let Some(choice) = at_work {
            for fault in [Fault::Pause, Fault::Blackout] {
                self.add_recovery(&[Hazard::NeverRecovers], choice, Step::first(fault, Role::Work));
            }
        }
        let mut hazards = Vec::from_iter(must_go_on.then_some(Hazard::NeverRecovers));
        // A watchdog may have stayed hidden because all jobs are short.
        let may_renew = lock.is_renewed() || !lock.outlasts_renewal() && !lock.was_stalled;
        hazards.extend(
            (may_renew && self.program.expires_in_time().is_ok())
                .then_some(Hazard::RenewerNeverStops),
        );
        let later = self.later_leases().into_iter().map(|(skip, _)| Choice { skip, ..first(lock) });
        for choice in Vec::from_iter([first(lock)].into_iter().chain(later)) {
            self.add_recovery(&hazards, choice, at_attempt(Fault::Overdue));
        }
    }

    /// Adds a scenario with one fault that only asks whether the work goes on.
    pub(super) fn add_recovery(&mut self, hazards: &[Hazard], choice: Choice, step: Step) {
        self.add(
            hazards.iter().map(|hazard| self.aim_at_recovery(*hazard, step)).collect(),
            choice,
            &[step],
        );
    }

    /// No run can show a recovery if the program might have to wait for a key that does not expire in time.
    pub(super) fn aim_at_recovery(&self, hazard: Hazard, step: Step) -> (Hazard, Aim) {
        match self.program.expires_in_time() {
            // With the user's checks in place of steps, the hazard shares the reason of all others that need a TTL.
            Err(obstacle) if may_cost_ttl(&step) => {
                (hazard, Err(Outcome { is_out_of_reach: !self.profile.ignores_work, ..obstacle }))
            }
            Ok(_) | Err(_) => (hazard, self.program.aim(hazard).or_else(Ok)),
        }
    }
}

/// Turns an inconclusive outcome of such a scenario into "not checked", unless an error was seen. What would pass as a
/// warning must not give exit code 3, or fail `--require all`. A warning that was seen once stays in view as a doubt.
pub(super) fn without_failing_the_test(outcome: Outcome) -> Outcome {
    let severity = outcome.finding.as_ref().map(|finding| finding.severity);
    match outcome.verdict {
        Verdict::Inconclusive if severity != Some(Severity::Error) => {
            Outcome { is_in_doubt: severity.is_some(), ..Outcome::out_of_reach(outcome.reason) }
        }
        Verdict::NotChecked => Outcome { is_out_of_reach: true, ..outcome },
        Verdict::Found | Verdict::Inconclusive | Verdict::Clean | Verdict::NotApplicable => outcome,
    }
}

impl Campaign<'_> {
    /// Completes the judgement of a run with an overdue attempt. A watchdog only starts if the grant comes after its
    /// caller has given up, but before its client has. No message shows the first of these moments. So if the run has
    /// missed that time, a further run delivers the attempt earlier.
    pub(super) fn with_earlier_grant(
        &self,
        play: &Play,
        log: &Log,
        mut judgement: Judgement,
    ) -> Judgement {
        let hazard = Hazard::RenewerNeverStops;
        let is_open = play.plan.has_late_attempt()
            && play.wanted.contains(&hazard)
            && judgement.findings.iter().all(|(found, _)| *found != hazard);
        if let Some(delay) = earlier_delay(play, log).filter(|_| is_open) {
            let mut earlier = Play { wanted: vec![hazard], ..play.clone() };
            earlier.profile.delay = Some(delay);
            let again = judge(&earlier, &self.runner.run(Some(&earlier)));
            judgement.void = judgement.void.or(again.void);
            judgement.findings.extend(again.findings);
        }
        judgement
    }
}

/// A delay that ends just before the program moved on from its overdue attempt, by hanging up, exiting or trying again.
/// If the program had printed something new before that, such as its timeout, the delay ends just after that line.
/// `None` if it has not moved on.
fn earlier_delay(play: &Play, log: &Log) -> Option<Micros> {
    let (ran, late) = log.requests().find(|(_, request)| request.fault == Some(Fault::Overdue))?;
    let meanwhile = log.between(late.arrived, ran);
    let moves_on = |event: &Event| match event.request() {
        Some(request) if request.fault.is_some() => request.is_abandoned,
        Some(request) => (request.node, &request.key) == (late.node, &late.key),
        None => matches!(event, Event::Exited(_)),
    };
    let latest = meanwhile.iter().find(|entry| moves_on(&entry.event))?.at - 3 * OUTPUT_LAG;
    let complaint = meanwhile
        .iter()
        .find(|entry| entry.event.line().is_some_and(|line| !play.profile.is_usual(line)));
    let end = complaint.map_or(latest, |line| latest.min(line.at + OUTPUT_LAG));
    (end > late.arrived).then_some(end - late.arrived)
}
