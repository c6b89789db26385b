//! Plays one schedule until it counts, and keeps account of what has been seen and what has been left out.

use std::collections::{BTreeMap, BTreeSet};

use leasehold_world::counted;

use super::trial::Trial;
use crate::campaign::Campaign;
use crate::campaign::runner::{Player, Progress};
use crate::campaign::tally::interrupted;
use crate::log::{Admission, Entry, Events, HoldEnd, Log, Until};
use crate::oracles::void::Void;
use crate::play::Play;
use crate::profile::Profile;
use crate::verdict::{Coverage, Outcome, Refusal, Verdict};
use crate::{Disturbance, Hazard, Plan, Schedule};

/// What has happened, and what the user can do about it.
pub(super) type Remark = (String, &'static str);

const RESTLESS: (&str, &str) = (
    "a copy never came to rest during a hold",
    "in the test, turn off threads that are always busy",
);

/// Further holds are left out, and the result says so. Each run of a service takes all of `--for`.
const MOST_HOLDS: usize = 200;
const MOST_HOLDS_OF_SERVICE: usize = 40;

pub(super) struct Search<'a, P: Player> {
    campaign: &'a Campaign<'a, P>,
    pub(super) profile: Profile,
    /// The hazards that were seen, also only once.
    pub(super) seen: BTreeMap<Hazard, Outcome>,
    pub(super) coverage: Coverage,
    /// The schedules that were left out. With any, the checks are "not checked".
    pub(super) left_out: Vec<Remark>,
    /// What else makes them so.
    pub(super) gaps: Vec<Remark>,
    /// Why a check that is clean has not simply passed. One without a hazard concerns each.
    pub(super) doubts: Vec<(Option<Hazard>, Remark)>,
    /// The locks that have turned a copy away.
    pub(super) contended: BTreeSet<usize>,
    /// Whether a late start has rescued a hold, so that the next ones begin with it.
    starts_late: bool,
    /// Whether a hold has been too long for the program.
    pub(super) has_shortened: bool,
    /// Whether each would be, so that none is tried.
    is_restless: bool,
    /// For each baseline, the runs that it comes from.
    pub(super) solo_runs: [Vec<Vec<Entry>>; 2],
    /// The kinds of requests that an idle server has sent in a long time, once that was asked.
    pub(super) rare_idle: Option<BTreeSet<String>>,
}

impl<'a, P: Player> Search<'a, P> {
    pub(super) fn new(campaign: &'a Campaign<'a, P>, profile: Profile) -> Self {
        let disturbed = Disturbance::ALL.iter().map(|disturbance| (*disturbance, 0)).collect();
        Search {
            campaign,
            profile,
            seen: BTreeMap::new(),
            coverage: Coverage { disturbed, ..Coverage::default() },
            left_out: Vec::new(),
            gaps: Vec::new(),
            doubts: Vec::new(),
            contended: BTreeSet::new(),
            starts_late: false,
            has_shortened: false,
            is_restless: false,
            solo_runs: Default::default(),
            rare_idle: None,
        }
    }

    pub(super) fn show(&self, progress: Progress<'_>) {
        self.campaign.runner.player.show(progress);
    }

    pub(super) fn reduces(&self) -> bool {
        !self.campaign.options.plays_all_holds
    }

    pub(super) fn most_holds(&self) -> usize {
        if self.profile.is_service() { MOST_HOLDS_OF_SERVICE } else { MOST_HOLDS }
    }

    /// For one that comes after so many.
    pub(super) fn leave_out(&mut self, schedule: &Schedule) {
        let reason = format!("there are more than {} holds ({schedule})", self.most_holds());
        self.left_out.push((reason, "test a smaller part of the program"));
    }

    fn is_found(&self, hazard: Hazard) -> bool {
        self.seen.get(&hazard).is_some_and(|outcome| outcome.verdict == Verdict::Found)
    }

    /// After a deadlock, each further schedule might take all of the patience.
    pub(super) fn is_over(&self) -> bool {
        self.campaign.runner.is_stopped()
            || self.is_found(Hazard::LockOrderDeadlock)
            || self.profile.harness.hazards().into_iter().all(|hazard| self.is_found(hazard))
    }

    /// Runs it once, with as many copies as the user's checks expect.
    pub(super) fn log_of(&self, schedule: Schedule) -> (Play, Log) {
        let schedule = Schedule { copies: self.profile.harness.copies(), ..schedule };
        let wanted = self.profile.harness.hazards();
        let play = Play { wanted, ..Play::new(&self.profile, 0, Plan::scheduled(schedule)) };
        let log = self.campaign.runner.run(Some(&play));
        (play, log)
    }

    /// The same, and judges it.
    pub(super) fn run(&mut self, schedule: Schedule) -> Trial {
        let schedule = Schedule { copies: self.profile.harness.copies(), ..schedule };
        let (play, log) = self.log_of(schedule.clone());
        let denials = log.requests().filter(|(_, request)| request.is_denied());
        self.contended.extend(denials.filter_map(|(_, request)| Some(request.part?.0)));
        Trial::new(&play, schedule, log)
    }

    /// The two ways to let the followers in, the more promising first.
    pub(super) fn ways(&self, schedule: &Schedule) -> [Schedule; 2] {
        let ways = match schedule.admission {
            Admission::Gated if !self.starts_late => [Admission::Gated, Admission::Late],
            Admission::Gated | Admission::Late => [Admission::Late, Admission::Gated],
            Admission::Serial | Admission::Lockstep | Admission::Free => [schedule.admission; 2],
        };
        ways.map(|admission| Schedule { admission, ..schedule.clone() })
    }

    /// Plays it until it counts. If the hold is too long for a lease or a timeout, or a copy never comes to rest, a
    /// shorter one is better than none.
    pub(super) fn play(&mut self, schedule: &Schedule) -> Trial {
        let is_long = schedule.awaits_all();
        let short = schedule.with(|rule| rule.until = Until::OthersWait);
        let mut trial =
            self.play_both_ways(if is_long && self.is_restless { &short } else { schedule });
        let is_restless =
            trial.void == Some(Void::Unfinished) && trial.hold_end == Some(HoldEnd::TimeUp);
        if let Some(void) = trial.void.filter(|_| is_long && !self.is_restless)
            && (is_restless || matches!(void, Void::Lease | Void::Timeout))
            && trial.tally.seen.is_empty()
        {
            trial = self.play_both_ways(&short);
            self.is_restless = is_restless && trial.void.is_none();
            self.has_shortened = true;
            let (cause, hint) = if is_restless { RESTLESS } else { (void.reason(), void.hint()) };
            self.doubts
                .push((None, (format!("{cause}, so a shorter hold was tried ({schedule})"), hint)));
        }
        if trial.void.is_none() {
            self.coverage.played += 1;
            self.coverage.servers.extend(schedule.call().map(|id| id.server.clone()));
        }
        trial
    }

    fn play_both_ways(&mut self, schedule: &Schedule) -> Trial {
        let [first, second] = self.ways(schedule);
        let differ = first != second;
        let trial = self.play_once(first);
        let has_taken_long = trial.void == Some(Void::Unfinished)
            || schedule.outlasts_waiters() && trial.hold_end == Some(HoldEnd::TimeUp);
        if trial.void.is_none() || has_taken_long || !trial.tally.seen.is_empty() {
            return trial;
        }
        let trial = self.play_once(second);
        if differ && trial.void.is_none() {
            self.starts_late = trial.schedule.admission == Admission::Late;
        }
        trial
    }

    /// A failed check that is no finding is never forgotten.
    pub(super) fn play_once(&mut self, schedule: Schedule) -> Trial {
        let mut trial = self.run(schedule);
        if trial.tally.seen.keys().any(|hazard| !self.is_found(*hazard))
            && self.is_due_to_delay(&trial)
        {
            trial.tally.seen.clear();
            trial.void = Some(Void::Timeout);
        }
        for (hazard, said) in
            trial.failures.iter().filter(|(it, _)| !trial.tally.seen.contains_key(it))
        {
            let (cause, hint) = trial.void.map_or(
                (
                    "a waiter had given up",
                    "if it may, let the check accept that; $LEASEHOLD_EXITS has the exit codes",
                ),
                |void| (void.reason(), void.hint()),
            );
            let reason =
                format!("the check failed in a run in which {cause} ({}): {said}", trial.schedule);
            self.doubts.push((Some(*hazard), (reason, hint)));
        }
        trial
    }

    /// A timeout need not show on the wire. If the same hold upsets the leader and fails the check although no other
    /// copy runs meanwhile, then it has shown no race. Unless the leader has not waited for that message at all.
    /// The timeout of a waiter shows in that it gives up.
    fn is_due_to_delay(&mut self, trial: &Trial) -> bool {
        if trial.schedule.awaits_all()
            && trial.has_waiter_given_up
            && trial.tally.seen.keys().eq([&Hazard::VerifyFailed])
        {
            return true;
        }
        let [rule] = &trial.schedule.rules[..] else { return false };
        if !matches!(rule.until, Until::AllWait | Until::OthersWait) || trial.is_leader_as_usual {
            return false;
        }
        let held = trial.schedule.with(|rule| {
            (rule.until, rule.disturbance) = (Until::Elapsed(trial.hold), None);
        });
        let alone = self.run(Schedule { admission: Admission::Serial, keys: Vec::new(), ..held });
        let fails = !alone.failures.is_empty() || alone.void == Some(Void::Unfinished);
        let is_own_race = alone.void.is_none() && alone.has_overtaken_itself;
        fails && !alone.is_leader_as_usual && !is_own_race
    }

    /// See [`Campaign::confirm`].
    pub(super) fn confirm(&mut self, trial: &mut Trial, rounds: usize) {
        let is_open = |hazard| !self.is_found(hazard);
        self.campaign.confirm(&self.profile, &mut trial.tally, rounds, is_open);
        for (hazard, outcome) in trial.tally.findings() {
            if !self.is_found(hazard) {
                if let (Verdict::Found, Some(finding)) = (outcome.verdict, &outcome.finding) {
                    self.campaign.announce(hazard, finding);
                }
                self.seen.insert(hazard, outcome);
            }
        }
    }

    /// Accounts for a task of the phase, and repeats it once if it has a finding. It then has no entries.
    pub(super) fn settle(&mut self, mut trial: Trial) -> Trial {
        self.account_for(&trial);
        self.confirm(&mut trial, 2);
        self.show(Progress::Done);
        trial.log.entries = Vec::new();
        trial
    }

    /// Notes it as left out if it is void.
    pub(super) fn account_for(&mut self, trial: &Trial) {
        match trial.void {
            Some(Void::NotReached | Void::FollowerFailed) if !trial.is_regular => {
                self.coverage.unreached += 1
            }
            // Once an earlier hold has let it run, it may just have found the work done.
            Some(Void::FollowerFailed) if !self.coverage.servers.is_empty() => {
                self.coverage.unreached += 1
            }
            Some(void) => {
                let said = trial.failures.iter().map(|(_, said)| format!("; in that run, {said}"));
                let said: String = said.collect();
                self.left_out
                    .push((format!("{} ({}){said}", void.reason(), trial.schedule), void.hint()));
            }
            None => {}
        }
    }

    /// Whether a check would be clean if the search ended now.
    pub(super) fn is_clean(&self, hazard: Hazard) -> bool {
        self.outcome(hazard).is_ok_and(|outcome| outcome.verdict == Verdict::Clean)
    }

    pub(super) fn outcome(&self, hazard: Hazard) -> Result<Outcome, Refusal> {
        if let Some(outcome) = self.seen.get(&hazard) {
            return Ok(outcome.clone());
        } else if self.campaign.runner.is_stopped() {
            return Ok(interrupted());
        } else if self.coverage.servers.is_empty() && self.seen.is_empty() {
            let none = ("no hold was reached".to_owned(), Void::NotReached.hint());
            let (reason, hint) = self.left_out.first().cloned().unwrap_or(none);
            return Err(Refusal::NoSchedule(reason, hint));
        }
        let mut doubts = self.doubts.iter().filter(|(of, _)| of.is_none_or(|of| of == hazard));
        Ok(match (self.gaps.first(), &self.left_out[..], doubts.next()) {
            (Some((reason, hint)), ..) => Outcome::not_checked(reason, hint),
            (None, all @ [(first, hint), ..], _) => {
                let count = counted(all.len(), "schedule");
                Outcome::not_checked(format!("{count} left out, the first because {first}"), hint)
            }
            (None, [], Some((_, (reason, hint)))) => {
                Outcome { verdict: Verdict::Clean, ..Outcome::doubt(reason, hint) }
            }
            (None, [], None) => Outcome::clean(),
        })
    }
}
