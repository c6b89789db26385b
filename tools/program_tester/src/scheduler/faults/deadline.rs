//! How long faults last, and when a run has had its time. A job also ends by itself, and a service never does.

use super::goal::{has_recovered, is_decided};
use super::requests::Pending;
use super::{Faults, PAST_EXPIRY};
use crate::analysis::ledger::Ledger;
use crate::analysis::recovery::has_had_time_to_recover;
use crate::guesses::thresholds::{ASSUMED_TTL, GRACE, PACES_AT_WORK};
use crate::log::{End, MS, Micros, SECOND};
use crate::profile::play::Play;
use crate::scheduler::RunState;
use crate::scheduler::limits::COST_OF_WATCH;
use crate::{Fault, Hazard, Role, Step};

/// How long a late request waits for the next try. Clients time out after up to five seconds.
pub(super) const LATE: Micros = 7 * SECOND;
/// How long a program gets to recover from a failed try.
const RECOVERY: Micros = 8 * SECOND;
/// Time for a service to install its signal handler, and to get to its work.
const SETTLING: Micros = 500 * MS;
/// An exit may be noticed this long after the command has last worked.
const LAST_OUTPUT: Micros = 20 * MS;
/// If a run goes on to record its traffic: how long the other copies get to notice what the first has done last.
const AFTERMATH: Micros = SECOND;

impl Faults {
    /// How a run with one copy ends now, or `None` if it goes on. It ends when the command has exited and nothing works
    /// any more, when the faults have had their time, or as soon as the log answers what the run is played for. Reading
    /// the whole log holds up all messages, so that is done only if `may_analyse`. A service whose plan needs a release
    /// gets its SIGTERM here.
    pub(super) fn end_alone(&self, run: &mut RunState, may_analyse: bool) -> Option<End> {
        if run.copies[0].shutdown.is_none() && self.awaits_shutdown(run) {
            run.shut_down(0);
        }
        let has_had_all_faults = self.copies[0].cursor.upcoming(&self.play).is_none();
        let is_time_up = if self.play.tests_recovery() && has_had_all_faults {
            // A cell must first have had its time to show other hazards.
            if self.play.is_cell && !self.is_time_up(run) {
                false
            } else if self.play.is_cell && may_analyse && has_recovered(&self.play, &run.log) {
                return Some(End::Decided);
            } else {
                may_analyse && has_had_time_to_recover(&self.play, &run.log)
            }
        } else {
            self.is_time_up(run)
        };
        if let Some(exit) = run.copies[0].exit
            && (is_time_up || run.is_past(self.end_of_leftover_work(exit.at)))
        {
            return Some(End::Exited(exit.code));
        }
        if is_time_up {
            return Some(End::CutOff);
        }
        let has_had_fault = self.copies[0].cursor.latest.is_some();
        (may_analyse && has_had_fault && is_decided(&self.play, &run.log)).then_some(End::Decided)
    }

    /// Whether a single copy has had all its time to react to the faults. Stalls of the machine since the latest fault
    /// do not count, or a program that could not run would seem to have done nothing wrong.
    fn is_time_up(&self, run: &RunState) -> bool {
        let state = &run.copies[0];
        let latest_fault = self.copies[0].cursor.latest.map_or(0, |(_, at)| at);
        let is_past = |end: Micros| run.has_had(end - latest_fault, latest_fault);
        let cost = run.now() - run.skipped - self.play.profile.lead;
        let is_affordable = !self.play.profile.has_virtual_time || cost < COST_OF_WATCH;
        let is_watched = self.copies[0].cursor.latest.is_some() && is_affordable;
        let watch = self.play.long_watch().filter(|_| is_watched);
        let beyond_patience = watch.map_or(0, |time| time - self.play.profile.patience);
        is_past(self.deadline(state.connected) + beyond_patience)
            || self.deadline_after_long_lease(&state.ledger).is_some_and(is_past)
    }

    /// Until when a run goes on after its command has exited. A process that the command has left behind may still
    /// work without the lock, so we wait until its next step is overdue. A web server or a worker gets the time of a
    /// whole undisturbed run instead.
    fn end_of_leftover_work(&self, exit: Micros) -> Micros {
        let profile = &self.play.profile;
        let longest_silence = if profile.harness.has_instances() {
            profile.duration
        } else {
            PACES_AT_WORK * profile.work.pace
        };
        self.copies[0].last_work.max(exit - LAST_OUTPUT) + longest_silence
    }

    /// How a run with several copies ends now, or `None` if it goes on. Until all copies have reached the lock, it ends
    /// only if one has exited for good or takes too long to start. Afterwards it ends as soon as the log shows what the
    /// run is played for, which is looked at only if `may_analyse`, or when its time is up.
    pub(super) fn end_together(&mut self, run: &mut RunState, may_analyse: bool) -> Option<End> {
        let Some(admitted) = self.admitted else {
            if !self.gather(run) {
                return Some(End::Decided);
            }
            let all_connected =
                run.copies.iter().try_fold(0, |last, copy| Some(copy.connected?.max(last)));
            return run.is_past(time_to_begin(&self.play, all_connected)).then_some(End::CutOff);
        };
        self.restart_waiters(run);
        if may_analyse && is_decided(&self.play, &run.log) {
            return Some(End::Decided);
        }
        run.has_had(time_for_copies(&self.play), admitted).then_some(End::CutOff)
    }

    /// Puts off the end of a run with several copies if its traffic is recorded, so that the recording also shows how a
    /// late holder comes back. The run goes on until just after the first copy has released or exited, and at most for
    /// one more job. `reason` is how it would end now otherwise; the first such reason is returned in the end.
    pub(super) fn after_overtime(&self, reason: Option<End>, run: &mut RunState) -> Option<End> {
        let plan = &self.play.plan;
        // A partition never ends, and `Linger` only lets two copies meet.
        let may_come_back = !plan.has(Fault::Partition) && !plan.has(Fault::Linger);
        if !self.keeps_traffic || self.is_alone() || !may_come_back {
            return reason;
        }
        let now = run.now();
        run.overtime = run.overtime.or(reason.map(|end| (now, end)));
        let (since, end) = run.overtime?;
        let first = &run.copies[0];
        let lease = first.ledger.leases_of(self.play.lock).nth(plan.skip);
        let done = lease.and_then(|lease| lease.let_go).or(first.exit.map(|exit| exit.at));
        let latest = since + self.play.target().longest(|lease| lease.length);
        run.is_past(done.unwrap_or(latest).min(latest) + AFTERMATH).then_some(end)
    }

    /// Whether a service must get SIGTERM now. A leader releases its lock only when it shuts down, so a plan that needs
    /// a release has to ask for one: while a renewal is held that the release is to overtake, or when the next fault is
    /// at the release. In that case the service first gets time to install its signal handler.
    fn awaits_shutdown(&self, run: &RunState) -> bool {
        let lock = self.play.target();
        if !lock.is_released_at_shutdown() {
            return false;
        }
        let copy = &self.copies[0];
        let lease = run.copies[0].ledger.leases_of(self.play.lock).next();
        let time_to_settle = lock.longest(|lease| lease.first_step) + SETTLING;
        let has_settled = lease.is_some_and(|lease| run.is_past(lease.from + time_to_settle));
        let next = copy.cursor.upcoming(&self.play).map(|(_, step)| step.role);
        // A read that has not come in the time of an undisturbed run belongs to the release.
        let has_had_usual_time =
            lease.is_some_and(|it| run.is_past(it.from + lock.longest(|usual| usual.length)));
        let is_release_next =
            next == Some(Role::Release) || next == Some(Role::Check) && has_had_usual_time;
        // After an earlier fault, the service may release by itself when its lease is lost.
        let has_reacted =
            copy.cursor.latest.is_none_or(|(_, at)| run.is_past(at + ttl_to_wait_for(&self.play)));
        copy.pending.values().any(Pending::is_held_renewal)
            || is_release_next && has_settled && has_reacted
    }

    /// An earlier deadline for a run whose last fault has ended the renewals of a long lease. The usual
    /// [`deadline`](Self::deadline) waits for a whole TTL after the fault, but the lease counts from the renewal before
    /// it. With a TTL of 30 s that is renewed every 10 s, late work shows about 10 s sooner.
    fn deadline_after_long_lease(&self, ledger: &Ledger) -> Option<Micros> {
        let play = &self.play;
        let cursor = &self.copies[0].cursor;
        let (index, fault_began) = cursor.latest.filter(|_| cursor.upcoming(play).is_none())?;
        let step = play.plan.steps[index];
        let lease = ledger.latest(cursor.target.as_ref()?)?;
        let lasts_for_good = matches!(step.fault, Fault::Steal | Fault::Partition | Fault::Outage);
        let ends_renewals = lasts_for_good && step.role == Role::Renew && !step.is_at_one_node();
        let end = || lease.until.max(fault_began) + play.profile.work.time_to_notice() + 2 * SECOND;
        (ends_renewals && lease.ttl? > RECOVERY && !lease.is_released).then(end)
    }

    /// When a run with one copy is cut off, because its latest fault has shown all that it can, or because the first
    /// has not happened in time. If the plan has a further fault, the program gets the time of another job to reach it,
    /// except for a fault at a clean-up, which belongs to the try that has just failed.
    fn deadline(&self, connected: Option<Micros>) -> Micros {
        let play = &self.play;
        let copy = &self.copies[0];
        let Some((index, fault_began)) = copy.cursor.latest else {
            return time_to_begin(play, connected);
        };
        let effect = time_to_show_effect(play, play.plan.steps[index], copy.has_raced);
        let next = play.plan.steps.get(index + 1).filter(|next| next.role != Role::Cleanup);
        let job = play.target().longest(|lease| lease.length);
        fault_began + effect + next.map_or(0, |_| job + SECOND)
    }
}

/// How long after a fault a mistake of the program may still show. By default that is a TTL, so that the lease is over,
/// and the time to notice work without it. `has_raced` says whether a release has overtaken a held renewal.
fn time_to_show_effect(play: &Play, step: Step, has_raced: bool) -> Micros {
    let profile = &play.profile;
    let lock = play.target();
    let ttl = ttl_to_wait_for(play);
    let notice = profile.work.time_to_notice() + lock.longest(|lease| lease.first_step);
    let after_expiry = ttl + notice + SECOND;
    match (step.fault, step.role) {
        // These faults are over by then, and only what happens during them or at their end is of interest.
        (Fault::Delay, _) => delay(play),
        (_, Role::Work) if step.number.is_none() => profile.duration + after_expiry,
        (Fault::Stall | Fault::ShortStall, _) => ttl + PAST_EXPIRY,
        (Fault::Late, _) => longest_lateness(play) + SECOND,
        (Fault::Overdue, _) => profile.patience + notice + SECOND,
        (Fault::Hold, _) => time_after_held_renewal(play, step, has_raced),
        (Fault::LongHold, _) => {
            if has_raced {
                profile.patience + time_after_held_renewal(play, step, true)
            } else {
                profile.patience + notice + SECOND
            }
        }
        // A lost reply to the release is judged by the exit code, and a service has none for each job.
        (Fault::ReplyLoss, Role::Release) if !profile.is_service() => profile.duration + RECOVERY,
        // Here the request itself shows whether it deletes a rival's key.
        (Fault::Steal, Role::Release | Role::Cleanup) => 2 * SECOND,
        // Work beside a release shows at once, and so does what the program sends when the release has failed.
        (_, Role::Release | Role::Cleanup) if step.fault != Fault::Scripts => {
            after_expiry.min(notice + RECOVERY)
        }
        // A majority is left, so the program gets several TTLs to show that it can still do a job.
        (Fault::Down | Fault::Partition, _) if step.is_at_one_node() => {
            (3 * ttl + SECOND).clamp(RECOVERY, 60 * SECOND)
        }
        (Fault::Steal, Role::Acquire) if is_known_to_keep_waiting(play, step) => {
            time_to_give_up(play).min(notice + SECOND)
        }
        (Fault::Down | Fault::Outage | Fault::Steal | Fault::Partition, Role::Acquire) => {
            time_to_give_up(play)
        }
        (Fault::Refusal, Role::Acquire) if step.number.is_none() => time_to_give_up(play),
        (Fault::Outage, Role::Start) => lock.lead + time_to_give_up(play),
        // Here the request itself shows whether it creates a lost key.
        (Fault::Amnesia, _) if play.wanted == [Hazard::RenewalRecreatesKey] => {
            after_expiry.min(RECOVERY)
        }
        // The time to try again after a failed try does not depend on the TTL.
        (Fault::Busy | Fault::Reset | Fault::Refusal | Fault::ShortOutage, Role::Acquire)
            if ttl > RECOVERY || profile.ignores_work =>
        {
            RECOVERY
        }
        _ => after_expiry,
    }
}

/// How long a run waits for a lease to expire. It does not wait at all if the user's checks take the place of steps of
/// work, since no late work would show.
fn ttl_to_wait_for(play: &Play) -> Micros {
    if play.profile.ignores_work { 0 } else { play.target().ttl.unwrap_or(ASSUMED_TTL) }
}

/// How long a run goes on once a renewal is held so that the release can overtake it. The job must get to its release.
/// If that has overtaken the renewal (`has_raced`), the program also gets time to complain. A command is then run to
/// its end, because a test runner may print the complaint only there.
fn time_after_held_renewal(play: &Play, step: Step, has_raced: bool) -> Micros {
    let job = play.target().longest(|lease| lease.length);
    let is_service = play.profile.is_service();
    let is_each_renewal_held = step.number.is_none();
    if is_service && play.target().is_kept() {
        // A leader has no job to finish, and only needs to shut down.
        RECOVERY
    } else if is_service && has_raced {
        job + 2 * SECOND
    } else if has_raced {
        2 * play.profile.duration + ttl_to_wait_for(play) + 2 * SECOND
    } else if is_each_renewal_held {
        2 * job + 2 * SECOND
    } else {
        job + ttl_to_wait_for(play) + 2 * SECOND
    }
}

/// How long a program that cannot get its lock is watched. It may retry for all of `--patience`, and only then begin to
/// work without the lock. If no steps of work are looked for, giving up can only show that the program leaves another
/// key locked, so we do not wait for one that holds a single key.
fn time_to_give_up(play: &Play) -> Micros {
    let lock = play.target();
    let can_show_nothing = play.profile.ignores_work && !lock.is_concurrent;
    let patience = if can_show_nothing { 0 } else { play.profile.patience };
    patience + lock.longest(|lease| lease.first_step) + GRACE
}

/// Whether a schedule has already waited all of `--patience` for a copy that is denied like this: at its only attempt,
/// and by all servers.
fn is_known_to_keep_waiting(play: &Play, step: Step) -> bool {
    let lock = play.target();
    lock.outwaits_patience
        && lock.lease_count() == 1
        && lock.nodes.iter().all(|node| step.is_at(*node))
}

/// How long several copies run at most once all have reached the lock: for the job of the first, for another to take
/// over, and for an overlap of their work to show. A leader's job never ends, so it counts as `--for`, or as the time
/// to its first renewal if that is longer.
fn time_for_copies(play: &Play) -> Micros {
    let lock = play.target();
    let job = match play.profile.service_time() {
        Some(time) if lock.is_kept() => time.max(lock.interval.unwrap_or(0)),
        Some(_) | None => play.profile.duration - play.profile.lead,
    };
    job + takeover(play) + SECOND + 2 * play.profile.work.time_to_notice()
}

/// By when a run must have come to its first fault, or its copies to the lock. The limit is generous, because beside
/// many other runs a JVM starts many times slower than it did alone. But a service never exits, so its run lasts until
/// the limit if no fault comes. Once it has `connected`, it therefore gets little more than an undisturbed run's time.
fn time_to_begin(play: &Play, connected: Option<Micros>) -> Micros {
    let profile = &play.profile;
    match (profile.service_time(), connected) {
        (Some(_), Some(at)) => at + profile.duration + 2 * profile.lead + 5 * SECOND,
        _ => 2 * profile.duration + 10 * profile.lead + 30 * SECOND,
    }
}

/// How long [`Fault::Late`] holds a request at most, while it waits for the program's next try to succeed. If several
/// workers want the key, the others may get it first, so the wait may take a whole run longer.
pub(super) fn longest_lateness(play: &Play) -> Micros {
    LATE + if play.target().contenders > 1 { play.profile.duration } else { 0 }
}

/// How long [`Fault::Delay`] holds the requests on locks. What the program prints meanwhile needs no lock and is no
/// work, so the delay must be long enough for a step to show: two and a half times the usual time between two, but from
/// 300 ms to 3 s. A run that looks for a timeout has its own time.
pub(super) fn delay(play: &Play) -> Micros {
    let work = &play.profile.work;
    // The heartbeat of a service is slower than its work, so there we go by the slowest kind of line.
    let gap = if play.profile.is_service() { work.pace } else { work.gap };
    play.profile.delay.unwrap_or((gap * 5 / 2).clamp(300 * MS, 3 * SECOND))
}

/// How long another copy may take to begin its work once the first no longer renews. The key must expire, and a copy
/// that has given up must be started again. A TTL beyond `--patience`, as that of a key which is never released, is
/// waited for only if the plan cuts the holder off, since nothing but the expiry frees the lock then.
pub(super) fn takeover(play: &Play) -> Micros {
    let lock = play.target();
    let start = 2 * play.profile.lead + lock.longest(|lease| lease.first_step);
    let patience = play.profile.patience;
    let needs_expiry = play.plan.steps.iter().any(|step| step.copy == 0 && step.fault.cuts_off());
    let ttl = lock.ttl.filter(|ttl| needs_expiry || *ttl < patience);
    ttl.map_or(patience, |ttl| ttl + 2 * SECOND) + start
}
