//! The scenarios whose faults end, to see whether the work goes on afterwards.

use leasehold_history::Severity;

use super::Campaign;
use super::choice::{Choice, choose, first};
use super::runner::Player;
use super::scenarios::{Planner, Scenario, at_attempt};
use crate::analysis::recovery::may_cost_ttl;
use crate::guesses::thresholds::OUTPUT_LAG;
use crate::log::{Event, Events, Log, Micros};
use crate::oracles::judgement::{Judgement, judge};
use crate::oracles::recovery::must_go_on;
use crate::profile::play::Play;
use crate::results::{Outcome, Verdict};
use crate::{Fault, Hazard, Plan, Role, Step};

impl Planner<'_> {
    /// Plays each kind of fault once: a denial, an error, an outage, a timeout, a lost key, a pause and a failed
    /// release. A service with a single job only gets those that may leave its renewer running.
    pub(super) fn demand_recovery(&mut self) {
        let lock = self.lock;
        let at_renewal = choose(lock, |lease| lease.renewals > 0, |_| true);
        let at_work =
            choose(lock, |lease| lease.steps > 0 && lease.first_step < lease.length, |_| true);
        let at_release = choose(lock, |lease| lease.is_released, |_| true);
        let mut faults = vec![(at_renewal, Fault::Amnesia, Role::Renew)];
        let must_go_on = must_go_on(self.profile, lock);
        if must_go_on {
            faults.extend(
                [Fault::Busy, Fault::Refusal, Fault::ShortOutage]
                    .map(|fault| (Some(first(lock)), fault, Role::Acquire)),
            );
            // An error of the work's own request may skip the stop of the renewer. That shows only if the lease
            // survives, which it does not in a blackout.
            let needs_outage = at_work.is_none() || !self.profile.data_nodes.is_empty();
            faults.extend([
                (at_work, Fault::Pause, Role::Work),
                (at_work, Fault::Blackout, Role::Work),
                (at_renewal.filter(|_| needs_outage), Fault::ShortOutage, Role::Renew),
                (at_release, Fault::Refusal, Role::Release),
            ]);
        } else {
            self.without_fault(Hazard::NeverRecovers);
        }
        for (choice, fault, role) in faults {
            if let Some(choice) = choice {
                self.add_recovery(&[Hazard::NeverRecovers], choice, Step::first(fault, role));
            }
        }
        let mut hazards = Vec::from_iter(must_go_on.then_some(Hazard::NeverRecovers));
        // A watchdog may have stayed hidden because all jobs are short.
        let may_renew = lock.is_renewed() || !lock.outlasts_renewal() && !lock.was_stalled;
        hazards.extend(
            (may_renew && self.program.expires_in_time().is_ok())
                .then_some(Hazard::RenewerNeverStops),
        );
        self.add_recovery(&hazards, first(lock), at_attempt(Fault::Overdue));
    }

    /// Adds a scenario with one fault, unless the program might then wait for a key that does not expire in time.
    fn add_recovery(&mut self, hazards: &[Hazard], choice: Choice, step: Step) {
        if let (true, Err(obstacle)) = (may_cost_ttl(&step), self.program.expires_in_time()) {
            // With the user's checks in place of steps, the hazard shares the reason of all others that need a TTL.
            let obstacle = Outcome { is_out_of_reach: !self.profile.ignores_work, ..obstacle };
            self.agenda.outcomes.extend(hazards.iter().map(|hazard| (*hazard, obstacle.clone())));
        } else if !hazards.is_empty() {
            let aims = hazards
                .iter()
                .map(|&hazard| (hazard, self.program.aim(hazard).unwrap_or_else(|unseen| unseen)));
            let plan = Plan::alone(choice.skip, &[step]);
            self.agenda
                .scenarios
                .push(Scenario { aims: aims.collect(), ..Scenario::optional(self.index, plan) });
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

impl<P: Player> Campaign<'_, P> {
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
        let is_open = play.wanted.contains(&hazard)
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
