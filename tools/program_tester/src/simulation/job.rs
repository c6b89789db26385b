//! A program with a home-made lock, a renewer and steps of work. It follows a table of
//! [decisions](super::decisions), which is correct unless it has a [`Mistake`] or is a [`Mutant`].

use std::cell::Cell;
use std::future::pending;
use std::rc::Rc;
use std::sync::LazyLock;

use leasehold_protocol::round::quorum;
use tokio::sync::Notify;

use super::caller::Caller;
use super::decisions::{
    Call, Check, Decision, ERRORS, Mutant, Order, Place, Quorum, REFUSALS, Reaction, Start, Tokens,
    Vote, table,
};
use super::link::{Answer, CONSTANT_TOKEN, Command, Verb, ask};
use super::mistakes::Mistake;
use super::truth::{Fact, Holder};
use super::world::World;
use crate::log::{MS, Micros, SECOND, Token};

/// The pause between two tries to acquire.
const RETRY: Micros = 100 * MS;
/// A job gives up on the lock after this time.
const LONGEST_WAIT: Micros = 20 * SECOND;
/// After this time, a job with a mistake that needs a denial makes it.
const IMPATIENCE: Micros = 500 * MS;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Job {
    /// How the job is called. Seeds leave that at its default.
    pub(super) caller: Caller,
    pub(super) mistake: Option<Mistake>,
    /// Only `pairs` gives a job two mistakes.
    pub(super) second_mistake: Option<Mistake>,
    pub(super) mutant: Option<Mutant>,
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

impl Job {
    /// The job's table without its mutant. Of several values for an entry, the first counts.
    fn decisions(&self) -> Vec<Decision> {
        static CORRECT: LazyLock<Vec<Decision>> =
            LazyLock::new(|| table().iter().map(|values| values[0]).collect());
        let mut mistakes = [self.mistake, self.second_mistake];
        mistakes.sort_unstable();
        let stop =
            if self.caller.releases_in_renewer { Reaction::Releases } else { Reaction::Stops };
        let fatal = REFUSALS.into_iter().chain(ERRORS.into_iter().filter(|_| self.stops_at_error));
        let stops = fatal.map(|answer| Decision::After(Call::Renew, answer, stop));
        mistakes
            .into_iter()
            .flatten()
            .flat_map(Mistake::decisions)
            .chain(stops)
            .chain(CORRECT.iter().copied())
            .collect()
    }

    fn has(&self, mistake: Mistake) -> bool {
        [self.mistake, self.second_mistake].contains(&Some(mistake))
    }
}

/// The value that an entry of a worker's table has now, as in `look_up!(self, Needs(call))`.
macro_rules! look_up {
    ($worker:expr, $entry:ident($($key:expr),*)) => {
        $worker.decisions().find_map(|decision| {
            let Decision::$entry(.., value) = decision else { return None };
            (decision == Decision::$entry($($key,)* value)).then_some(value)
        }).unwrap()
    };
}

/// One copy of a job, as each of its threads sees it.
#[derive(Clone)]
pub(super) struct Worker {
    pub(super) world: Rc<World>,
    pub(super) id: usize,
    pub(super) job: Job,
    key: String,
    token: Token,
    holder: Holder,
    shared: Rc<Shared>,
}

/// What the threads of a copy share.
#[derive(Default)]
struct Shared {
    decisions: Vec<Decision>,
    finished_jobs: Cell<usize>,
    phase: Cell<usize>,
    /// How many renewals of the present lease have begun.
    renewals: Cell<usize>,
    valid_until: Cell<Micros>,
    is_refused: Cell<bool>,
    is_released: Cell<bool>,
    is_renewer_dead: Cell<bool>,
}

impl Worker {
    pub(super) async fn main(world: Rc<World>, id: usize, job: Job) {
        let order = if job.has(Mistake::RandomKey) {
            1_000 * (world.number + 1) + world.new_token() as usize
        } else {
            42
        };
        let key = format!("lock:order:{order}");
        let shared = Rc::new(Shared { decisions: job.decisions(), ..Shared::default() });
        let mut worker = Worker { world, id, job, key, token: 0, holder: (id, 0), shared };
        worker.sleep(10 * MS + worker.world.machine.start_up()).await;
        let is_done = job.caller.run(&mut worker).await;
        worker.world.exit_after_output(id, i32::from(!is_done));
    }

    fn decisions(&self) -> impl Iterator<Item = Decision> {
        let mutant = self.job.mutant.filter(|mutant| match mutant.place {
            Place::Everywhere => true,
            Place::Phase(phase) => self.shared.phase.get() == phase,
            Place::LateRenewal => self.shared.renewals.get() > 1,
            Place::LaterLease => self.shared.finished_jobs.get() > 0,
        });
        mutant.map(|it| it.decision).into_iter().chain(self.shared.decisions.iter().copied())
    }

    pub(super) async fn sleep(&self, time: Micros) {
        self.world.sleep(time + self.world.machine.jitter()).await;
        self.world.await_core(self.id).await;
    }

    async fn ask(&self, node: usize, verb: Verb) -> Answer {
        let Worker { token, holder, job, .. } = *self;
        let command = Command { verb, key: self.key.clone(), token, holder, ttl: job.ttl };
        ask(Rc::clone(&self.world), self.id, node, command, &job).await
    }

    /// Sends commands to all servers at once, each only if the one before was agreed to.
    pub(super) async fn ask_all(&self, verbs: &'static [Verb]) -> Vec<Answer> {
        let ask_one = |node| {
            let worker = self.clone();
            self.world.spawn_thread(self.id, async move {
                let mut answer = Answer::Agreed;
                for verb in verbs {
                    if answer == Answer::Agreed {
                        answer = worker.ask(node, *verb).await;
                    }
                }
                answer
            })
        };
        let mut answers = Vec::new();
        for asked in Vec::from_iter((0..self.world.nodes).map(ask_one)) {
            answers.push(asked.await.unwrap());
        }
        answers
    }

    async fn call(&self, call: Call) -> Answer {
        self.count(call, &self.ask_all(look_up!(self, Sends(call))).await)
    }

    /// The answer to a whole call. It is a refusal only if no error could have changed that.
    fn count(&self, call: Call, answers: &[Answer]) -> Answer {
        let vote = |answer| {
            if answer == Answer::Agreed { Vote::For } else { look_up!(self, Counts(call, answer)) }
        };
        let majority = |servers: usize| usize::from(quorum(servers as u8));
        let voters = answers.iter().filter(|it| vote(**it) != Vote::Abstains).count();
        let (counted, needed) = match look_up!(self, Needs(call)) {
            Quorum::Majority => (answers, majority(voters)),
            Quorum::One => (answers, 1),
            Quorum::Server(node) => (&answers[node..=node], 1),
            Quorum::MajorityOr(node) if answers[node] == Answer::Agreed => (answers, 1),
            Quorum::MajorityOr(_) => (answers, majority(voters)),
            Quorum::All => (answers, answers.len()),
        };
        let failures = counted.iter().copied().filter(|it| vote(*it) != Vote::For);
        let (refusals, errors): (Vec<Answer>, _) = failures.partition(|it| REFUSALS.contains(it));
        let spare = counted.len() - needed;
        if refusals.len() + errors.len() <= spare {
            return Answer::Agreed;
        }
        if answers.iter().filter(|it| **it == Answer::Agreed).count() >= majority(answers.len()) {
            self.world.note(Fact::MajorityIgnored);
        }
        if refusals.len() > spare { refusals[0] } else { errors[0] }
    }

    /// Sends the requests with which the job reacts to a failed call, and returns that reaction for the rest.
    async fn react(&self, call: Call, answer: Answer) -> Reaction {
        let reaction = look_up!(self, After(call, answer));
        if reaction == Reaction::Releases {
            self.ask_all(&[Verb::Release]).await;
        } else if reaction == Reaction::Deletes {
            self.ask_all(&[Verb::Del]).await;
        } else if reaction == Reaction::Hangs {
            self.world.note(Fact::Stuck);
            pending::<()>().await;
        }
        reaction
    }

    fn set_deadline(&self, call: Call, sent: Micros) {
        let start = match look_up!(self, LeaseFrom(call)) {
            Start::Request => sent,
            Start::Reply => self.world.now(),
            Start::OldDeadline => self.shared.valid_until.get(),
        };
        self.shared.valid_until.set(start + self.job.ttl);
    }

    pub(super) async fn acquire(&mut self) -> bool {
        self.shared.is_refused.set(false);
        self.shared.is_released.set(false);
        self.shared.renewals.set(0);
        let first_try = self.world.now();
        let first_token = self.world.new_token();
        loop {
            let sent = self.world.now();
            let is_impatient = sent > first_try + IMPATIENCE;
            let fresh_token = self.world.new_token();
            self.holder = (self.id, fresh_token);
            let tokens = look_up!(self, Token());
            self.token = match tokens {
                Tokens::Constant => CONSTANT_TOKEN,
                Tokens::PerCall => first_token,
                Tokens::PerTry => fresh_token,
            };
            let answer = if is_impatient && self.job.has(Mistake::BreaksLock) {
                self.count(Call::Acquire, &self.ask_all(&[Verb::Seize]).await)
            } else {
                self.call(Call::Acquire).await
            };
            self.set_deadline(Call::Acquire, sent);
            if answer == Answer::Agreed && self.is_valid() {
                return true;
            }
            let failure = if answer == Answer::Agreed { Answer::TimedOut } else { answer };
            let reaction = self.react(Call::Acquire, failure).await;
            if reaction == Reaction::Trusts || reaction == Reaction::TrustsLater && is_impatient {
                return true;
            }
            if self.job.tries_once || self.world.now() > first_try + LONGEST_WAIT {
                return false;
            }
            if !self.job.has(Mistake::Spins) {
                self.sleep(RETRY).await;
            }
        }
    }

    pub(super) fn has_lost_lease(&self) -> bool {
        !self.is_valid() || self.shared.is_refused.get()
    }

    fn is_valid(&self) -> bool {
        self.world.now() < self.shared.valid_until.get()
    }

    pub(super) async fn work_and_release(&self) -> bool {
        let order = look_up!(self, Stops());
        if order == Order::ReleaseWork {
            self.release().await;
        }
        let stop = Rc::new(Notify::new());
        let renewer = self
            .job
            .renews
            .then(|| self.world.spawn_thread(self.id, self.clone().renew(Rc::clone(&stop))));
        self.work().await;
        stop.notify_one();
        if self.job.cancels_renewal {
            self.world.end_other_threads(self.id);
        } else if let Some(renewer) = renewer.filter(|_| order != Order::WorkRelease) {
            match self.job.caller.join_timeout {
                Some(time) => tokio::select! {
                    biased;
                    ended = renewer => ended.unwrap(),
                    () = self.sleep(time) => {}
                },
                None => renewer.await.unwrap(),
            }
        }
        let is_released = order == Order::ReleaseWork || self.shared.is_released.get();
        let is_done = is_released || self.job.caller.keeps_key || self.release().await;
        self.shared.finished_jobs.set(self.shared.finished_jobs.get() + 1);
        is_done
    }

    async fn work(&self) {
        let phases = self.job.mutant.map_or(1, |mutant| mutant.phases());
        for step in 0..self.job.steps {
            let phase = step * phases / self.job.steps;
            self.shared.phase.set(phase);
            if !self.may_work(step) {
                return;
            }
            self.world.note_step(self.holder, &self.key);
            if !self.job.is_silent {
                self.world.print(
                    self.id,
                    format!("{} {step}", ["charging order", "shipping parcel"][phase]),
                );
            }
            self.sleep(self.job.pace).await;
        }
    }

    fn may_work(&self, step: usize) -> bool {
        if self.job.is_fenced {
            let mut storage = self.world.data.borrow_mut();
            let fence = storage.entry("fence".to_owned()).or_default();
            *fence = (*fence).max(self.token as usize);
            return *fence == self.token as usize;
        }
        match look_up!(self, Checks()) {
            Check::Nothing => true,
            Check::EveryFourthStep => !step.is_multiple_of(4) || !self.has_lost_lease(),
            Check::Refusal => !self.shared.is_refused.get(),
            Check::Deadline => self.is_valid(),
            Check::DeadlineAndRefusal => !self.has_lost_lease(),
        }
    }

    /// Returns whether the job still counts as done.
    pub(super) async fn release(&self) -> bool {
        let answer = self.call(Call::Release).await;
        let fails =
            answer != Answer::Agreed && self.react(Call::Release, answer).await == Reaction::Stops;
        if fails {
            self.world.note(Fact::FailedRelease);
        }
        !fails
    }

    pub(super) async fn renew(self, stop: Rc<Notify>) {
        if self.shared.is_renewer_dead.get() {
            return self.world.note(Fact::Stuck);
        }
        self.sleep(self.job.renewer_start).await;
        // A mutant has so long a timeout that it survives a silent server only if it counts from the start of its lease.
        let began = self.shared.valid_until.get() - self.job.ttl;
        let mut sent = if self.job.mutant.is_some() { began } else { self.world.now() };
        loop {
            tokio::select! {
                biased;
                () = stop.notified() => return,
                () = self.sleep(sent + self.job.ttl / 4 - self.world.now()) => {}
            }
            sent = self.world.now();
            self.shared.renewals.set(self.shared.renewals.get() + 1);
            let mut answer = self.call(Call::Renew).await;
            if ERRORS.contains(&answer) && self.job.caller.retries_renewal {
                self.sleep(MS).await;
                answer = self.call(Call::Renew).await;
            }
            let reaction = if answer == Answer::Agreed {
                Reaction::Trusts
            } else {
                self.react(Call::Renew, answer).await
            };
            match reaction {
                Reaction::Trusts | Reaction::TrustsLater => {
                    self.set_deadline(Call::Renew, sent);
                    if self.job.logs_renewals {
                        self.world.print(self.id, "still billing".to_owned());
                    }
                }
                Reaction::GoesOn => {}
                Reaction::Quits | Reaction::Hangs => return,
                Reaction::Stops
                | Reaction::Releases
                | Reaction::Deletes
                | Reaction::QuitsForGood => {
                    self.world.print(self.id, "the lock is already taken".to_owned());
                    self.shared
                        .is_released
                        .set(matches!(reaction, Reaction::Releases | Reaction::Deletes));
                    self.shared.is_renewer_dead.set(reaction == Reaction::QuitsForGood);
                    return self.shared.is_refused.set(true);
                }
            }
        }
    }
}
