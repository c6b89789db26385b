//! The servers and processes of one simulated run.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinHandle, LocalSet, spawn_local};
use tokio::time::Instant;

use super::Program;
use super::job::{Job, Worker};
use super::machine::{Machine, Side};
use super::rest::Rest;
use super::script::Thread;
use super::truth::{Fact, Holder, Truth};
use crate::Order;
use crate::log::{End, Event, Key, Log, Micros, NEVER, Standstill, Stored, Token, Verified};
use crate::runtime::{ANALYSIS_INTERVAL, TICK, note_stall};
use crate::scheduler::{Action, Control, Exit, RunState, Scheduler};

/// The variable of `--via`.
pub(super) const DATABASE: &str = "DB";

/// The values in Redis and in the database.
pub(crate) type Data = BTreeMap<String, usize>;

#[derive(Default)]
pub(super) struct Process {
    pub(super) threads: Vec<AbortHandle>,
    pub(super) is_stopped: bool,
    pub(super) exit_code: Option<i32>,
    /// The task that reads its latest line. Each waits for the one before.
    reader: Option<JoinHandle<()>>,
}

pub(super) struct World {
    pub(super) order: Order,
    /// Counted from 0 in each test.
    pub(super) number: usize,
    pub(super) ttl: Micros,
    pub(super) releases_on_error: bool,
    scripts: [&'static str; 2],
    job: Option<Job>,
    pub(super) machine: Machine,
    pub(super) nodes: usize,
    began: Instant,
    pub(super) run: RefCell<RunState>,
    scheduler: RefCell<Box<dyn Scheduler>>,
    pub(super) truth: RefCell<Truth>,
    /// By the IDs of the copies.
    pub(super) processes: RefCell<Vec<Process>>,
    /// By server and key. An expired key stays until the next request for it.
    locks: RefCell<BTreeMap<(usize, Key), Stored>>,
    pub(super) nodes_without_scripts: RefCell<BTreeSet<usize>>,
    /// The tokens that the proxy of each copy has seen in a key.
    pub(super) seen_tokens: RefCell<BTreeSet<(usize, Token)>>,
    pub(super) data: RefCell<Data>,
    /// The processes or instances whose variable is set.
    pub(super) variables: RefCell<BTreeSet<usize>>,
    pub(super) empty_lists: RefCell<BTreeSet<Key>>,
    /// The connections that wait in `BLPOP`, each after its copy.
    pub(super) blocked: RefCell<BTreeSet<(usize, u32)>>,
    /// The copy that has each row lock, port or thread of a web server, by its name and its instance.
    pub(super) owners: RefCell<BTreeMap<(&'static str, usize), usize>>,
    connections: Cell<u32>,
    tokens: Cell<Token>,
    /// Some process has got SIGCONT.
    continued: Notify,
}

impl World {
    #[expect(clippy::disallowed_methods, reason = "the clock is paused")]
    pub(super) fn play(
        program: &Program,
        order: &Order,
        scheduler: Box<dyn Scheduler>,
        number: usize,
    ) -> (Log, Truth) {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build().unwrap();
        LocalSet::new().block_on(&runtime, async {
            let locks = order.play.as_ref().map(|play| play.profile.locks.clone());
            let world = Rc::new(World {
                order: order.clone(),
                number,
                ttl: program.ttl,
                releases_on_error: program.releases_on_error,
                scripts: program.scripts,
                job: program.job,
                machine: Machine::new(program.load, number, order.copies()),
                nodes: program.options.servers,
                began: Instant::now(),
                run: RefCell::new(RunState::new(order.copies(), locks.unwrap_or_default())),
                scheduler: RefCell::new(scheduler),
                truth: RefCell::default(),
                processes: RefCell::new((0..order.copies()).map(|_| Process::default()).collect()),
                locks: RefCell::default(),
                nodes_without_scripts: RefCell::default(),
                seen_tokens: RefCell::default(),
                data: RefCell::default(),
                variables: RefCell::default(),
                empty_lists: RefCell::default(),
                blocked: RefCell::default(),
                owners: RefCell::default(),
                connections: Cell::new(0),
                tokens: Cell::new(1),
                continued: Notify::new(),
            });
            world.update(|scheduler, run| scheduler.start(run));
            (0..order.copies()).filter(|id| !order.defers(*id)).for_each(|id| world.start(id));
            if let Some(item) = program.heartbeat {
                spawn_local(Thread::new(&world, 0).beat(item));
            }
            world.tick().await;
            (world.finish(program), world.truth.take())
        })
    }

    async fn tick(self: &Rc<Self>) {
        let mut next_analysis = 0;
        let mut rest = Rest::default();
        while self.run.borrow().log.end == End::Running {
            let due = self.now() + TICK;
            self.sleep(TICK).await;
            self.await_end_of_stall(Side::Tester).await;
            let may_analyse = self.now() >= next_analysis;
            if may_analyse {
                next_analysis = self.now() + ANALYSIS_INTERVAL;
            }
            self.update(|scheduler, run| {
                note_stall(run, due);
                let timeout = (run.now() > self.order.timeout).then_some(End::TimedOut);
                timeout
                    .or_else(|| rest.tick(scheduler, run, may_analyse))
                    .inspect(|end| run.end(*end));
            });
        }
        if self.job.is_some() && self.run.borrow().log.end.has_command_ended() {
            // Requests that have reached the proxy still run.
            self.sleep(3 * TICK).await;
            self.update(|_, _| ());
        }
    }

    fn finish(&self, program: &Program) -> Log {
        let mut log = self.run.borrow().log.clone();
        log.has_expired_keys = self.locks.borrow().values().any(|key| key.expires < log.until);
        if self.order.logs_calls() && log.end == End::CutOff {
            let keys = self.locks.borrow();
            let expiries =
                keys.values().map(|key| key.expires).filter(|at| (log.until..NEVER).contains(at));
            log.standstill = Some(Standstill {
                blocked: self.blocked.borrow().iter().copied().collect(),
                subscribers: Vec::new(),
                shortest_ttl: expiries.min().map(|at| at - log.until),
            });
        }
        if self.order.play.is_none() {
            let keys = log.entries.iter().filter_map(|entry| entry.event.request());
            log.sure_locks =
                keys.filter(|it| it.after.is_some()).map(|it| it.key.clone()).collect();
        }
        if self.order.is_checked() && self.order.harness.has_verify && log.end == End::Decided {
            let exits =
                Vec::from_iter(self.processes.borrow().iter().filter_map(|it| it.exit_code));
            let data = self.data.borrow();
            let code = i32::from(!(program.verify)(&data, &exits));
            log.verified = Some(Verified { code, output: vec![format!("{data:?}")] });
        }
        log
    }

    pub(super) fn now(&self) -> Micros {
        self.began.elapsed().as_micros() as Micros
    }

    pub(super) async fn sleep(&self, time: Micros) {
        tokio::time::sleep(Duration::from_micros(time.max(0) as u64)).await;
    }

    pub(super) async fn await_end_of_stall(&self, side: Side) {
        while let Some(until) = self.machine.stalled_until(side, self.now()) {
            self.sleep(until - self.now()).await;
        }
    }

    /// Waits while a signal or a stall keeps the copy with this ID from running.
    pub(super) async fn await_core(&self, id: usize) {
        loop {
            self.await_end_of_stall(Side::Program).await;
            if !self.processes.borrow()[id].is_stopped {
                return;
            }
            self.continued.notified().await;
        }
    }

    /// The number of a new connection to the first server. Those to the others follow it.
    pub(super) fn connect(&self) -> u32 {
        self.connections.replace(self.connections.get() + crate::MAX_NODES as u32)
    }

    /// Each token is greater than the earlier ones, so it also serves as a fencing token.
    pub(super) fn new_token(&self) -> Token {
        self.tokens.replace(self.tokens.get() + 1)
    }

    /// Removes a key from a server, and returns it unless it has expired.
    pub(super) fn take_key(&self, node: usize, key: &str) -> Option<Stored> {
        let stored = self.locks.borrow_mut().remove(&(node, key.to_owned()));
        stored.filter(|stored| stored.expires > self.now())
    }

    pub(super) fn put_key(&self, node: usize, key: &str, stored: Option<Stored>) {
        self.locks.borrow_mut().extend(stored.map(|stored| ((node, key.to_owned()), stored)));
    }

    pub(super) fn note(&self, fact: Fact) {
        self.truth.borrow_mut().facts.insert(fact);
    }

    /// A job does a step of work, for which it needs this key.
    pub(super) fn note_step(&self, holder: Holder, key: &str) {
        let (truth, keys, now) = (&mut *self.truth.borrow_mut(), self.locks.borrow(), self.now());
        truth.steps.entry(holder).or_default().push(now);
        let own = keys.iter().filter(|((node, name), stored)| {
            name == key && stored.expires > now && truth.owners.get(node) == Some(&holder)
        });
        if 2 * own.count() <= self.nodes || truth.intruders.contains(&holder) {
            truth.facts.insert(Fact::WorkWithoutKey);
        }
    }

    /// Starts a thread that ends with its process.
    pub(super) fn spawn_thread<T: 'static>(
        &self,
        id: usize,
        thread: impl Future<Output = T> + 'static,
    ) -> JoinHandle<T> {
        let thread = spawn_local(thread);
        let threads = &mut self.processes.borrow_mut()[id].threads;
        threads.retain(|thread| !thread.is_finished());
        threads.push(thread.abort_handle());
        thread
    }

    /// Ends all threads of a copy but the first, which closes their connections.
    pub(super) fn end_other_threads(&self, id: usize) {
        self.processes.borrow()[id].threads[1..].iter().for_each(AbortHandle::abort);
    }

    /// A copy prints a line. It gets its time in the log only when it is read.
    pub(super) fn print(self: &Rc<Self>, id: usize, line: String) {
        let (world, due) = (Rc::clone(self), self.now() + self.machine.output_lag());
        let reader = &mut self.processes.borrow_mut()[id].reader;
        let earlier = reader.take();
        *reader = Some(spawn_local(async move {
            if let Some(earlier) = earlier {
                earlier.await.unwrap();
            }
            if world.now() < due {
                world.sleep(due - world.now()).await;
            }
            world.await_end_of_stall(Side::Tester).await;
            world.record(id, Event::Line(line));
        }));
    }

    /// The main thread of a copy returns. That is noticed once its output is read.
    pub(super) fn exit_after_output(self: &Rc<Self>, id: usize, code: i32) {
        let (world, process) = (Rc::clone(self), &mut self.processes.borrow_mut()[id]);
        process.threads.iter().for_each(AbortHandle::abort);
        let reader = process.reader.take();
        spawn_local(async move {
            if let Some(reader) = reader {
                reader.await.unwrap();
            }
            world.await_end_of_stall(Side::Tester).await;
            world.exit(id, Some(code));
        });
    }

    /// Brings the run to the present, changes it, and carries out the actions that follow.
    pub(super) fn update<T>(
        self: &Rc<Self>,
        change: impl FnOnce(&mut dyn Scheduler, &mut RunState) -> T,
    ) -> T {
        let (result, actions) = {
            let run = &mut *self.run.borrow_mut();
            run.log.until = self.now();
            (change(&mut **self.scheduler.borrow_mut(), run), std::mem::take(&mut run.actions))
        };
        actions.into_iter().for_each(|action| self.carry_out(action));
        result
    }

    fn carry_out(self: &Rc<Self>, action: Action) {
        match action {
            Action::Control { id, control } => match control {
                Control::Stop => self.processes.borrow_mut()[id].is_stopped = true,
                Control::Continue => {
                    self.processes.borrow_mut()[id].is_stopped = false;
                    self.continued.notify_waiters();
                }
                Control::Kill => self.exit(id, None),
                Control::Crash => {
                    self.processes.borrow()[id].threads.iter().for_each(AbortHandle::abort);
                    self.owners.borrow_mut().retain(|_, owner| *owner != id);
                    self.exit(id, None);
                }
                // A job has no handler for the signal.
                Control::Term => self.exit(id, self.job.is_none().then_some(0)),
                Control::Restart => {
                    self.update(|_, run| run.copies[id].is_down = false);
                    self.start(id);
                }
                Control::Started | Control::End => {}
            },
            Action::RemoveKey(key) => self.locks.borrow_mut().retain(|(_, name), _| *name != key),
            Action::Wake(at) => {
                let world = Rc::clone(self);
                spawn_local(async move {
                    world.sleep(at - world.now()).await;
                    world.await_end_of_stall(Side::Tester).await;
                    world.update(|scheduler, run| scheduler.wake(run));
                });
            }
            // Each request looks at the outages of its copy when it connects.
            Action::Outage { .. } => {}
            // No script takes a job from a queue.
            Action::Suspension { .. } => {}
        }
    }

    /// Adds an entry for the copy with this ID, and returns its index.
    pub(super) fn record(self: &Rc<Self>, id: usize, event: Event) -> usize {
        self.update(|scheduler, run| {
            let entry = run.record(run.number_of(id), event);
            scheduler.logged(entry, run);
            entry
        })
    }

    fn start(self: &Rc<Self>, id: usize) {
        let thread = match self.job {
            Some(job) => spawn_local(Worker::main(Rc::clone(self), id, job)),
            None => spawn_local(Thread::new(self, id).main(self.scripts[usize::from(id == 1)])),
        };
        self.processes.borrow_mut()[id] =
            Process { threads: vec![thread.abort_handle()], ..Process::default() };
    }

    /// The threads of a web server outlive its client.
    pub(super) fn exit(self: &Rc<Self>, id: usize, code: Option<i32>) {
        {
            let process = &mut self.processes.borrow_mut()[id];
            if process.exit_code.is_some() {
                return;
            }
            process.exit_code = Some(code.unwrap_or(137));
            if !self.order.harness.has_instances() {
                process.threads.iter().for_each(AbortHandle::abort);
                self.owners.borrow_mut().retain(|_, owner| *owner != id);
            }
        }
        self.update(|_, run| {
            let copy = run.number_of(id);
            run.copies[copy].exit = Some(Exit { at: run.now(), code, has_left_processes: false });
        });
        self.record(id, Event::Exited(code));
    }
}
