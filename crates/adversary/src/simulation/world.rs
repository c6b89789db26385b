//! The servers and processes of one simulated run.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tokio::task::{AbortHandle, LocalSet, spawn_local};
use tokio::time::Instant;

use super::Program;
use super::script::Thread;
use crate::Order;
use crate::log::{End, Event, Key, Log, MS, Micros, Stored, Verified};
use crate::scheduler::{Action, Control, Exit, RunState, Scheduler};

/// The variable of `--via`.
pub(super) const DATABASE: &str = "DB";
const TICK: Micros = 20 * MS;
/// The ticks between two in which the log may be analysed.
const ANALYSIS: Micros = 5;

/// The values in Redis and in the database.
pub(crate) type Data = BTreeMap<String, usize>;

#[derive(Default)]
pub(super) struct Process {
    pub(super) threads: Vec<AbortHandle>,
    pub(super) is_stopped: bool,
    pub(super) exit_code: Option<i32>,
}

pub(super) struct World {
    pub(super) order: Order,
    /// Counted from 0 in each test.
    pub(super) number: usize,
    pub(super) ttl: Micros,
    pub(super) releases_on_error: bool,
    scripts: [&'static str; 2],
    began: Instant,
    pub(super) run: RefCell<RunState>,
    scheduler: RefCell<Box<dyn Scheduler>>,
    /// By the IDs of the copies.
    pub(super) processes: RefCell<Vec<Process>>,
    pub(super) locks: RefCell<BTreeMap<Key, Stored>>,
    pub(super) data: RefCell<Data>,
    /// The copy that has each row lock, port or thread of a web server.
    pub(super) owners: RefCell<BTreeMap<&'static str, usize>>,
    pub(super) connections: Cell<u32>,
}

impl World {
    #[expect(clippy::disallowed_methods, reason = "the clock is paused")]
    pub(super) fn play(program: &Program, order: &Order, number: usize) -> Log {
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
                began: Instant::now(),
                run: RefCell::new(RunState::new(order.copies(), locks.unwrap_or_default())),
                scheduler: RefCell::new(order.scheduler()),
                processes: RefCell::new((0..order.copies()).map(|_| Process::default()).collect()),
                locks: RefCell::default(),
                data: RefCell::default(),
                owners: RefCell::default(),
                connections: Cell::new(0),
            });
            world.update(|scheduler, run| scheduler.start(run));
            (0..order.copies()).filter(|id| !order.defers(*id)).for_each(|id| world.start(id));
            if let Some(item) = program.heartbeat {
                spawn_local(Thread::new(&world, 0).beat(item));
            }
            world.tick().await;
            world.finish(program)
        })
    }

    async fn tick(self: &Rc<Self>) {
        while self.run.borrow().log.end == End::Running {
            self.sleep(TICK).await;
            self.update(|scheduler, run| {
                let may_analyse = run.now() / TICK % ANALYSIS == 1;
                let timeout = (run.now() > self.order.timeout).then_some(End::TimedOut);
                timeout.or_else(|| scheduler.tick(run, may_analyse)).inspect(|end| run.end(*end));
            });
        }
    }

    fn finish(&self, program: &Program) -> Log {
        let mut log = self.run.borrow().log.clone();
        log.has_expired_keys = self.locks.borrow().values().any(|key| key.expires < log.until);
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
                Control::Continue => self.processes.borrow_mut()[id].is_stopped = false,
                Control::Kill => self.exit(id, None),
                Control::Term => self.exit(id, Some(0)),
                Control::Restart => self.start(id),
                Control::Started | Control::End => {}
            },
            Action::RemoveKey(key) => drop(self.locks.borrow_mut().remove(&key)),
            Action::Wake(at) => {
                let world = Rc::clone(self);
                spawn_local(async move {
                    world.sleep(at - world.now()).await;
                    world.update(|scheduler, run| scheduler.wake(run));
                });
            }
            Action::Outage { .. } => panic!("no schedule has an outage"),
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
        let thread = spawn_local(Thread::new(self, id).main(self.scripts[usize::from(id == 1)]));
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
            if !self.order.harness.has_server {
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
