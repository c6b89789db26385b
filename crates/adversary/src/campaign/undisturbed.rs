//! The runs from which a program is learned, and why they may not suffice.

use std::collections::BTreeSet;
use std::panic::resume_unwind;

use super::Campaign;
use super::runner::{Play, Player, Progress, in_parallel};
use super::scenarios::provocation;
use super::tally::ROUNDS;
use crate::judge::evidence::escaped_pause;
use crate::judge::{Symptom, judge};
use crate::learn::{Hints, add_renewals, background, learn, with_roles};
use crate::profile::Company;
use crate::trace::{End, Trace};
use crate::verdict::{Refusal, Results};
use crate::{Fault, Plan, Profile, Role, Step};

const OUTPUT_LINES: usize = 10;

impl<P: Player> Campaign<'_, P> {
    /// Puts the profile or a refusal into `results`. Returns the undisturbed runs, and whether faults can be played.
    pub(super) fn learn(&self, results: &mut Results) -> (Vec<Trace>, bool) {
        self.runner.player.show(Progress::Phase("undisturbed runs", 2));
        let traces = self.undisturbed(results);
        results.profile = learn(&traces, self.hints(), &BTreeSet::new());
        results.refusal = refusal(&traces, &results.profile);
        if matches!(results.refusal, Some(Refusal::NoLock | Refusal::NoRequest))
            && let Some(profile) = self.meet_blindly(&traces)
        {
            (results.profile, results.refusal) = (profile, None);
            return (traces, true);
        }
        let is_ready = results.refusal.is_none() && !self.runner.is_stopped();
        if is_ready {
            self.runner.use_all_cores();
            results.profile = self.refine(std::mem::take(&mut results.profile), &traces);
        } else if let Some(failed) =
            traces.iter().find(|trace| !has_succeeded(trace)).or(traces.last())
        {
            results.output =
                failed.lines().rev().take(OUTPUT_LINES).map(|(_, line)| line.to_owned()).collect();
            results.output.reverse();
        }
        (traces, is_ready && !self.runner.is_stopped())
    }

    /// Two runs, at the same time if they can be.
    fn undisturbed(&self, results: &mut Results) -> Vec<Trace> {
        let run = || {
            let trace = self.runner.run(None);
            self.runner.player.show(Progress::Done);
            trace
        };
        let has_lock = |trace: &Trace| {
            !learn(std::slice::from_ref(trace), self.hints(), &BTreeSet::new()).locks.is_empty()
        };
        let mut traces = Vec::new();
        if !self.runner.is_serial() {
            traces = in_parallel(&[(); 2], 2, |()| run());
            // Which thread gets which run is chance.
            traces.sort_by_key(|trace| trace.until);
            let is_hopeless =
                |trace: &Trace| trace.end == End::TimedOut || trace.expects().is_some();
            let are_alike =
                traces.iter().all(has_succeeded) && has_lock(&traces[0]) == has_lock(&traces[1]);
            if are_alike
                || traces.iter().all(|trace| !has_succeeded(trace) && self.has_overrun(trace))
                || traces.iter().all(|trace| !has_succeeded(trace) && is_hopeless(trace))
            {
                return traces;
            }
            traces.retain(|trace| has_succeeded(trace) && has_lock(trace));
            self.runner.take_turns();
            results.runs_collide = true;
        }
        while traces.len() < 2
            && traces.iter().all(|trace| has_succeeded(trace) || self.has_overrun(trace))
        {
            traces.push(run());
        }
        results.runs_collide &= traces.iter().all(has_succeeded);
        traces
    }

    /// Whether a lease has expired before its holder came back. If the command then fails, that is a finding.
    fn has_overrun(&self, trace: &Trace) -> bool {
        let profile = learn(std::slice::from_ref(trace), self.hints(), &BTreeSet::new());
        let signs = judge(&profile, &with_roles(&profile, trace)).signs;
        signs.iter().any(|sign| matches!(sign.symptom, Symptom::Lost { .. }))
    }

    /// Short runs that tell locks from cache entries and work from background activity, and let two copies meet.
    fn refine(&self, mut profile: Profile, traces: &[Trace]) -> Profile {
        let more_locks = self.locks_among(&profile.skipped_keys, traces);
        let hints = Hints { more_locks: &more_locks, ..self.hints() };
        if !more_locks.is_empty() {
            profile = learn(traces, hints, &BTreeSet::new());
        }
        let with_work =
            profile.locks.iter().position(|lock| lock.has_work() || profile.work.trails);
        let delayed = with_work.filter(|_| profile.work.regex.is_none()).map(|lock| {
            Play::new(&profile, lock, Plan::alone(0, &[Step::first(Fault::Delay, Role::Acquire)]))
        });
        let (mut background, meetings) = std::thread::scope(|scope| {
            let meetings = scope.spawn(|| self.meet(&profile, traces));
            let background = delayed.map(|play| background(&self.runner.run(Some(&play))));
            (
                background.unwrap_or_default(),
                meetings.join().unwrap_or_else(|panic| resume_unwind(panic)),
            )
        });
        let of_waiters = meetings.iter().flat_map(|meeting| &meeting.waiter.background);
        let waiters_output: BTreeSet<String> =
            of_waiters.filter(|kind| !background.contains(*kind)).cloned().collect();
        background.extend(waiters_output.clone());
        let has_copies = meetings.iter().any(|meeting| meeting.company == Company::Excluded);
        if !background.is_empty() || profile.work.trails && !has_copies {
            profile = learn(traces, Hints { has_copies, ..hints }, &background);
        }
        meetings.into_iter().for_each(|meeting| meeting.tell(&mut profile));
        self.with_hidden_renewals(Profile { waiters_output, ..profile })
    }

    /// Stalls the program, to find the renewals that short work hides.
    fn with_hidden_renewals(&self, mut profile: Profile) -> Profile {
        let chosen = profile.locks.iter().enumerate().filter(|(_, lock)| lock.is_chosen);
        let plans = chosen
            .filter_map(|(index, lock)| Some((index, provocation(lock, self.longest_ttl())?)));
        let plays: Vec<Play> = plans.map(|(lock, plan)| Play::new(&profile, lock, plan)).collect();
        if !plays.is_empty() {
            self.runner
                .player
                .show(Progress::Phase("stalls, to see whether the lock is renewed", plays.len()));
        }
        let stalled = in_parallel(&plays, self.options.jobs, |play| {
            let mut runs = (0..ROUNDS).map(|_| self.runner.run(Some(play)));
            let tolerated = play.profile.locks[play.lock].tolerated_stall();
            let trace = runs.find(|run| {
                run.fired(0).is_some_and(|(at, _)| !run.has_stalled(tolerated, at, run.until))
            });
            let trace = trace.filter(|trace| escaped_pause(trace).is_none());
            self.runner.player.show(Progress::Done);
            trace
        });
        for (play, trace) in plays.iter().zip(stalled) {
            let lock = &mut profile.locks[play.lock];
            lock.was_stalled = trace.is_some();
            if let Some(trace) = trace {
                add_renewals(lock, play.lock, &trace);
                profile.scripts.extend(trace.scripts);
            }
        }
        profile
    }
}

fn has_succeeded(trace: &Trace) -> bool {
    trace.end == End::Exited(Some(0))
}

fn refusal(traces: &[Trace], profile: &Profile) -> Option<Refusal> {
    let failed = traces.iter().find(|trace| !has_succeeded(trace));
    let has_leases = profile.locks.iter().any(|lock| lock.is_chosen && lock.lease_count() > 0);
    if failed.is_none() && has_leases {
        return None;
    }
    // Some clients only ask whether the server is a cluster, and then use it as it is.
    let has_requests = traces.iter().any(|trace| trace.requests().next().is_some());
    let expected = traces.iter().find_map(Trace::expects).filter(|_| !has_requests);
    Some(match (expected, failed) {
        (Some(deployment), _) => Refusal::Expects(deployment),
        (None, Some(failed)) => Refusal::Failed(failed.end),
        (None, None) if !has_requests => Refusal::NoRequest,
        (None, None) if profile.locks.iter().all(|lock| lock.lease_count() == 0) => Refusal::NoLock,
        (None, None) => Refusal::NoChosenLock,
    })
}
