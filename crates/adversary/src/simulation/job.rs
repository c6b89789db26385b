//! A program with a home-made lock, a renewer and steps of work. It is correct, apart from one chosen [`Mistake`].

use std::cell::Cell;
use std::rc::Rc;

use leasehold_protocol::round::quorum;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

use super::caller::Caller;
use super::link::{CONSTANT_TOKEN, Command, Failure, Reply, Verb, ask};
use super::world::World;
use crate::Hazard;
use crate::log::{MS, Micros, SECOND, Token};

/// The pause between two tries to acquire.
const RETRY: Micros = 100 * MS;
/// A job gives up on the lock after this time.
const LONGEST_WAIT: Micros = 20 * SECOND;
/// After this time, a job with a mistake that needs a denial makes it.
const IMPATIENCE: Micros = 500 * MS;

macro_rules! mistakes {
    ($($(#[$doc:meta])* $mistake:ident => $hazard:ident,)*) => {
        /// What is wrong with a job.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Mistake {
            $($(#[$doc])* $mistake,)*
        }

        impl Mistake {
            pub(super) const ALL: &[Mistake] = &[$(Mistake::$mistake,)*];

            /// The hazard under which `test` claims to find the mistake.
            pub(super) fn hazard(self) -> Hazard {
                match self { $(Mistake::$mistake => Hazard::$hazard,)* }
            }
        }
    };
}

mistakes! {
    /// The work never looks at the lease.
    NeverChecks => WorksAfterPause,
    /// The work looks at the lease before every fourth step.
    ChecksBatches => WorksAfterPause,
    /// The work stops at a refused renewal, but has no deadline.
    NoDeadline => WorksAfterExpiry,
    /// The work has a deadline, but goes on after a refused renewal, and even moves the deadline.
    IgnoresRefusal => WorksAfterRefusedRenewal,
    /// The renewer ends at its first error, and the work goes on.
    RenewerQuits => RenewerDies,
    /// The release does not wait for the renewer.
    Unjoined => RenewalAfterOwnRelease,
    PlainDel => DeletedByAnothersRelease,
    GetThenDel => DeletedByAnothersRelease,
    ConstantToken => DeletedByAnothersRelease,
    /// All tries have one token, so the clean-up of one can delete the key of the next.
    ReusesToken => DeletedByLateCleanup,
    BlindExpire => RenewsAnothersLock,
    Recreates => RenewalRecreatesKey,
    OnlyEvalsha => NeedsScriptCache,
    /// `SETNX` and `PEXPIRE` are two requests.
    SeparateTtl => NoTtl,
    NoCleanup => BlockedByOwnKey,
    CountsFromReply => StartsAfterExpiry,
    Spins => RetriesWithoutPause,
    /// After some denials, the job works without the lock.
    WorksAnyway => WorksAfterDenial,
    /// A failed connection counts as a grant.
    TrustsErrors => FailsOpen,
    /// One server of three is enough.
    OneSuffices => WorksAfterDenial,
    NeedsAll => NeedsAllNodes,
    NoTimeout => WaitsForAllNodes,
    ReleasesFirst => TwoHolders,
    /// After some denials, the job overwrites the holder's key.
    BreaksLock => TwoHolders,
    RandomKey => KeyPerInstance,
    /// The job fails unless its release is confirmed.
    Raises => ReleaseFailsJob,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Job {
    /// How the job is called. Seeds leave that at its default.
    pub(super) caller: Caller,
    pub(super) mistake: Option<Mistake>,
    /// Only `pairs` gives a job two mistakes.
    pub(super) second_mistake: Option<Mistake>,
    pub(super) ttl: Micros,
    pub(super) steps: usize,
    /// The time that each step takes.
    pub(super) pace: Micros,
    /// For the reply to each request.
    pub(super) timeout: Micros,
    /// Whether a renewer renews after each quarter of the TTL.
    pub(super) renews: bool,
    /// How long the renewer's thread takes to set its first timer.
    pub(super) renewer_start: Micros,
    /// Whether the end of the work closes the connection of a renewal that is under way.
    pub(super) cancels_renewal: bool,
    /// Whether the renewer prints a line after each renewal.
    pub(super) logs_renewals: bool,
    /// Whether the steps print nothing.
    pub(super) is_silent: bool,
    pub(super) tries_once: bool,
    /// Whether any failed renewal ends the work, and not only a refused one.
    pub(super) stops_at_error: bool,
    /// Whether the storage ends the work once a later holder has written. The work then needs no check of its own.
    pub(super) is_fenced: bool,
}

/// One copy of a job, as each of its threads sees it.
#[derive(Clone)]
pub(super) struct Worker {
    pub(super) world: Rc<World>,
    pub(super) id: usize,
    pub(super) job: Job,
    key: String,
    token: Token,
    valid_until: Rc<Cell<Micros>>,
    is_refused: Rc<Cell<bool>>,
}

impl Worker {
    pub(super) async fn main(world: Rc<World>, id: usize, job: Job) {
        let has_own_key = [job.mistake, job.second_mistake].contains(&Some(Mistake::RandomKey));
        let order =
            if has_own_key { 1_000 * (world.number + 1) + world.new_token() as usize } else { 42 };
        let key = format!("lock:order:{order}");
        let mut worker = Worker {
            world,
            id,
            job,
            key,
            token: 0,
            valid_until: Rc::default(),
            is_refused: Rc::default(),
        };
        worker.sleep(10 * MS + worker.world.machine.start_up()).await;
        let is_done = job.caller.run(&mut worker).await;
        worker.world.exit_after_output(id, i32::from(!is_done));
    }

    fn has(&self, mistake: Mistake) -> bool {
        [self.job.mistake, self.job.second_mistake].contains(&Some(mistake))
    }

    /// The first of these mistakes that the job has. They are about the same line of its code.
    fn one_of(&self, mistakes: &[Mistake]) -> Option<Mistake> {
        mistakes.iter().copied().find(|mistake| self.has(*mistake))
    }

    pub(super) async fn sleep(&self, time: Micros) {
        self.world.sleep(time + self.world.machine.jitter()).await;
        self.world.await_core(self.id).await;
    }

    async fn ask(&self, node: usize, verb: Verb) -> Reply {
        let command = Command { verb, key: self.key.clone(), token: self.token, ttl: self.job.ttl };
        ask(Rc::clone(&self.world), self.id, node, command, self.job.timeout).await
    }

    /// Sends commands to all servers at once, each only if the one before was agreed to. Returns whether a majority
    /// has agreed; `None` if errors leave that open.
    pub(super) async fn vote(&self, verbs: &'static [Verb]) -> Option<bool> {
        let nodes = self.world.nodes;
        let ask_one = |node| {
            let worker = self.clone();
            self.world.spawn_thread(self.id, async move {
                let mut reply = Ok(true);
                for verb in verbs {
                    if reply == Ok(true) {
                        reply = worker.ask(node, *verb).await;
                    }
                }
                reply
            })
        };
        let (mut agreed, mut denied) = (0, 0);
        for asked in Vec::from_iter((0..nodes).map(ask_one)) {
            let reply = asked.await.unwrap();
            let is_trusted = reply == Err(Failure::Lost) && self.has(Mistake::TrustsErrors);
            agreed += usize::from(reply == Ok(true) || is_trusted);
            denied += usize::from(reply == Ok(false));
        }
        let needed = match self.one_of(&[Mistake::OneSuffices, Mistake::NeedsAll]) {
            Some(Mistake::OneSuffices) => 1,
            Some(Mistake::NeedsAll) => nodes,
            Some(_) | None => usize::from(quorum(nodes as u8)),
        };
        (agreed >= needed || denied > nodes - needed).then_some(agreed >= needed)
    }

    pub(super) async fn acquire(&mut self) -> bool {
        self.is_refused.set(false);
        let first_try = self.world.now();
        let first_token = self.world.new_token();
        loop {
            let sent = self.world.now();
            let is_impatient = sent > first_try + IMPATIENCE;
            self.token = match self.one_of(&[Mistake::ConstantToken, Mistake::ReusesToken]) {
                Some(Mistake::ConstantToken) => CONSTANT_TOKEN,
                Some(Mistake::ReusesToken) => first_token,
                Some(_) | None => self.world.new_token(),
            };
            let verbs: &[Verb] = match self.one_of(&[Mistake::SeparateTtl, Mistake::BreaksLock]) {
                Some(Mistake::SeparateTtl) => &[Verb::SetNx, Verb::Pexpire],
                Some(Mistake::BreaksLock) if is_impatient => &[Verb::Seize],
                Some(_) | None => &[Verb::SetNxPx],
            };
            let is_granted = self.vote(verbs).await == Some(true);
            let start = if self.has(Mistake::CountsFromReply) { self.world.now() } else { sent };
            self.valid_until.set(start + self.job.ttl);
            if is_granted && self.is_valid() || is_impatient && self.has(Mistake::WorksAnyway) {
                return true;
            }
            // A clean-up between two tries would be a pause.
            if !self.has(Mistake::NoCleanup) && !self.has(Mistake::Spins) {
                self.vote(&[Verb::Release]).await;
            }
            if self.job.tries_once || self.world.now() > first_try + LONGEST_WAIT {
                return false;
            }
            if !self.has(Mistake::Spins) {
                self.sleep(RETRY).await;
            }
        }
    }

    pub(super) fn has_lost_lease(&self) -> bool {
        !self.is_valid() || self.is_refused.get()
    }

    fn is_valid(&self) -> bool {
        self.world.now() < self.valid_until.get()
    }

    pub(super) async fn work_and_release(&self) -> bool {
        if self.has(Mistake::ReleasesFirst) {
            self.release().await;
        }
        let stop = Rc::new(Notify::new());
        let renewer: Option<JoinHandle<()>> = self
            .job
            .renews
            .then(|| self.world.spawn_thread(self.id, self.clone().renew(Rc::clone(&stop))));
        for step in (0..self.job.steps).take_while(|step| self.may_work(*step)) {
            if !self.job.is_silent {
                self.world.print(self.id, format!("charging order {step}"));
            }
            self.sleep(self.job.pace).await;
        }
        stop.notify_one();
        if self.job.cancels_renewal {
            self.world.end_other_threads(self.id);
        } else if let Some(renewer) = renewer.filter(|_| !self.has(Mistake::Unjoined)) {
            match self.job.caller.join_timeout {
                Some(time) => tokio::select! {
                    biased;
                    ended = renewer => ended.unwrap(),
                    () = self.sleep(time) => {}
                },
                None => renewer.await.unwrap(),
            }
        }
        let is_released = self.has(Mistake::ReleasesFirst)
            || self.job.caller.releases_in_renewer && self.is_refused.get();
        is_released
            || self.job.caller.keeps_key
            || self.release().await
            || !self.has(Mistake::Raises)
    }

    fn may_work(&self, step: usize) -> bool {
        if self.job.is_fenced {
            let mut storage = self.world.data.borrow_mut();
            let fence = storage.entry("fence".to_owned()).or_default();
            *fence = (*fence).max(self.token as usize);
            return *fence == self.token as usize;
        }
        match self.one_of(&[
            Mistake::NeverChecks,
            Mistake::ChecksBatches,
            Mistake::NoDeadline,
            Mistake::RenewerQuits,
        ]) {
            Some(Mistake::NeverChecks) => true,
            Some(Mistake::ChecksBatches) if !step.is_multiple_of(4) => true,
            Some(Mistake::NoDeadline | Mistake::RenewerQuits) => !self.is_refused.get(),
            Some(_) | None => self.is_valid() && !self.is_refused.get(),
        }
    }

    pub(super) async fn release(&self) -> bool {
        let verbs: &[Verb] = match self.one_of(&[Mistake::PlainDel, Mistake::GetThenDel]) {
            Some(Mistake::PlainDel) => &[Verb::Del],
            Some(Mistake::GetThenDel) => &[Verb::Get, Verb::Del],
            Some(_) | None => &[Verb::Release],
        };
        self.vote(verbs).await == Some(true)
    }

    pub(super) async fn renew(self, stop: Rc<Notify>) {
        let verbs: &[Verb] =
            match self.one_of(&[Mistake::BlindExpire, Mistake::Recreates, Mistake::OnlyEvalsha]) {
                Some(Mistake::BlindExpire) => &[Verb::Pexpire],
                Some(Mistake::Recreates) => &[Verb::RenewOrCreate],
                Some(Mistake::OnlyEvalsha) => &[Verb::RenewByDigest],
                Some(_) | None => &[Verb::Renew],
            };
        self.sleep(self.job.renewer_start).await;
        let mut sent = self.world.now();
        loop {
            tokio::select! {
                biased;
                () = stop.notified() => return,
                () = self.sleep(sent + self.job.ttl / 4 - self.world.now()) => {}
            }
            sent = self.world.now();
            let mut vote = self.vote(verbs).await;
            if vote.is_none() && self.job.caller.retries_renewal {
                self.sleep(MS).await;
                vote = self.vote(verbs).await;
            }
            match vote {
                Some(has_agreed) if has_agreed || self.has(Mistake::IgnoresRefusal) => {
                    self.valid_until.set(sent + self.job.ttl);
                    if self.job.logs_renewals {
                        self.world.print(self.id, "still billing".to_owned());
                    }
                }
                None if self.has(Mistake::RenewerQuits) => return,
                None if !self.job.stops_at_error => {}
                Some(_) | None => {
                    self.world.print(self.id, "the lock is already taken".to_owned());
                    if self.job.caller.releases_in_renewer {
                        self.release().await;
                    }
                    return self.is_refused.set(true);
                }
            }
        }
    }
}
