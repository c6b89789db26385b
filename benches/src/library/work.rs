//! The workloads of a client process.
#![allow(clippy::print_stdout, reason = "a client reports its measurements on standard output")]

use std::io::{BufRead, Write, stdin, stdout};
use std::time::Duration;

use strum::{IntoStaticStr, VariantArray};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

use super::cores::pin;
use super::implementations::{ByHand, Implementation, Leasehold, LockClient, Raw, Rslock};
use super::turn_stats::{Turn, TurnStats, now};

#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Work {
    /// One task repeatedly acquires and releases an uncontended key.
    Cycles,
    /// One task repeatedly acquires an uncontended key. Other tasks release it, so that only the
    /// acquisition is measured.
    Acquisitions,
    /// Several tasks, each with its own key, repeatedly acquire and release.
    OwnKeys,
    /// Several tasks compete for one key. Each acquires it, holds it for a millisecond, releases
    /// it, and pauses for a millisecond.
    OneKey,
    /// Many leases are held and renewed.
    Leases,
}

impl Work {
    /// The name on the command line of a client.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// The tokio runtime of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantArray)]
pub enum Threads {
    /// The current-thread runtime.
    #[strum(serialize = "current-thread")]
    One,
    /// The multi-thread runtime with two worker threads.
    #[strum(serialize = "multi-thread")]
    Many,
}

impl Threads {
    /// The name of the runtime in the table and on the command line of a client.
    pub fn name(self) -> &'static str {
        self.into()
    }

    fn runtime(self) -> Runtime {
        let mut builder = match self {
            Threads::One => Builder::new_current_thread(),
            Threads::Many => Builder::new_multi_thread(),
        };
        builder.worker_threads(2).enable_all().build().expect("a runtime")
    }
}

/// The description of a client and its work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    pub work: Work,
    pub implementation: Implementation,
    pub threads: Threads,
    /// The core to which the client is pinned.
    pub core: usize,
    /// The number of tasks or leases.
    pub count: usize,
    /// The key, or the prefix of all keys.
    pub key: String,
    pub urls: Vec<String>,
}

impl Task {
    /// The command-line arguments for the client process.
    pub fn to_args(&self) -> Vec<String> {
        let Task { work, implementation, threads, core, count, key, urls } = self;
        let mut args = vec![work.name().to_owned(), implementation.name().to_owned()];
        args.extend([threads.name().to_owned(), core.to_string(), count.to_string(), key.clone()]);
        args.extend_from_slice(urls);
        args
    }

    /// Parses the command-line arguments of a client process.
    ///
    /// # Panics
    /// If the arguments are invalid.
    pub fn from_args(args: &[String]) -> Task {
        let [work, implementation, threads, core, count, key, urls @ ..] = args else {
            panic!("too few arguments: {args:?}")
        };
        let work = Work::VARIANTS.iter().copied().find(|known| known.name() == work);
        let threads = Threads::VARIANTS.iter().copied().find(|known| known.name() == threads);
        Task {
            work: work.expect("a known workload"),
            implementation: implementation.parse().expect("a known implementation"),
            threads: threads.expect("a known runtime"),
            core: core.parse().expect("a core number"),
            count: count.parse().expect("a count"),
            key: key.clone(),
            urls: urls.to_vec(),
        }
    }

    /// Runs the client. Each line of standard input starts a turn and is its length in
    /// milliseconds. The measurements of each turn are printed.
    pub fn run(&self) {
        pin(self.core);
        let runtime = self.threads.runtime();
        match self.implementation {
            Implementation::Leasehold => {
                self.run_many(&runtime, runtime.block_on(Leasehold::connect(&self.urls)));
            }
            Implementation::Rslock => self.run_many(&runtime, Rslock::new(&self.urls)),
            Implementation::GoRedsync | Implementation::Rueidislock => {
                panic!("{} has a program of its own", self.implementation.name())
            }
            Implementation::ByHand | Implementation::ByHandWithTimeout => {
                let has_timeout = self.implementation == Implementation::ByHandWithTimeout;
                let timeout = has_timeout.then_some(NODE_TIMEOUT);
                self.run_one(&runtime, runtime.block_on(ByHand::connect(&self.urls, timeout)));
            }
            Implementation::Raw => match self.work {
                Work::OwnKeys => self.run_batches(Raw::connect(&self.urls)),
                Work::Cycles | Work::Acquisitions | Work::OneKey | Work::Leases => {
                    self.run_one(&runtime, Raw::connect(&self.urls));
                }
            },
        }
    }

    /// Runs the workload with an implementation that several tasks can share.
    fn run_many<L: LockClient + Clone>(&self, runtime: &Runtime, mut locks: L) {
        match self.work {
            Work::Cycles => return self.run_one(runtime, locks),
            Work::Acquisitions | Work::OwnKeys | Work::OneKey | Work::Leases => {}
        }
        // Some implementations connect on first use. That is not measured.
        let held = runtime.block_on(locks.acquire(&self.key));
        runtime.block_on(locks.release(held));
        take_turns(|length| {
            let (task, locks) = (self.clone(), locks.clone());
            let turn = async move {
                match task.work {
                    Work::Acquisitions => task.acquisitions(locks, length).await,
                    Work::OwnKeys | Work::OneKey => task.tasks(locks, length).await,
                    Work::Cycles | Work::Leases => task.leases(locks, length).await,
                }
            };
            runtime.block_on(runtime.spawn(turn)).expect("the turn does not panic")
        });
    }

    /// Runs cycles with an implementation that only one task can use.
    fn run_one<L: LockClient>(&self, runtime: &Runtime, locks: L) {
        let mut idle = Some(locks);
        take_turns(|length| {
            let mut locks = idle.take().expect("the previous turn has returned it");
            let key = self.key.clone();
            let turn = async move {
                // Refills the CPU caches, which the other clients have used in between.
                for _ in 0..WARM_UP {
                    cycle(&mut locks, &key).await;
                }
                let (turn, mut durations) = (Turn::begin(), Vec::new());
                while !turn.is_over(length) {
                    let started = now();
                    cycle(&mut locks, &key).await;
                    durations.push(started.elapsed());
                }
                (turn.end(durations), locks)
            };
            let (stats, locks) =
                runtime.block_on(runtime.spawn(turn)).expect("the turn does not panic");
            idle = Some(locks);
            stats
        });
    }

    /// Does the work of [`Work::OwnKeys`], with the commands of all keys in one batch.
    fn run_batches(&self, mut locks: Raw) {
        let keys: Vec<String> = (0..self.count).map(|at| self.key_of(at)).collect();
        take_turns(|length| {
            let (turn, mut durations) = (Turn::begin(), Vec::new());
            while !turn.is_over(length) {
                let started = now();
                locks.batch(&keys);
                durations.extend(vec![started.elapsed(); keys.len()]);
            }
            turn.end(durations)
        });
    }

    fn key_of(&self, at: usize) -> String {
        format!("{}:{at}", self.key)
    }

    async fn acquisitions<L: LockClient + Clone>(
        &self,
        mut locks: L,
        length: Duration,
    ) -> TurnStats {
        let (turn, mut durations, mut releases) = (Turn::begin(), Vec::new(), JoinSet::new());
        for at in 0.. {
            if turn.is_over(length) {
                break;
            }
            let started = now();
            let held = locks.acquire(&self.key_of(at)).await;
            durations.push(started.elapsed());
            let mut locks = locks.clone();
            releases.spawn(async move { locks.release(held).await });
            tokio::time::sleep(MILLISECOND).await;
            while releases.try_join_next().is_some() {}
        }
        let stats = turn.end(durations);
        releases.join_all().await;
        stats
    }

    async fn tasks<L: LockClient + Clone>(&self, locks: L, length: Duration) -> TurnStats {
        let (turn, started, mut tasks) = (Turn::begin(), now(), JoinSet::new());
        for at in 0..self.count {
            let (mut locks, own) = (locks.clone(), self.work == Work::OwnKeys);
            let key = if own { self.key_of(at) } else { self.key.clone() };
            tasks.spawn(async move {
                let mut durations = Vec::new();
                while started.elapsed() < length {
                    let requested = now();
                    let held = locks.acquire(&key).await;
                    if own {
                        locks.release(held).await;
                        durations.push(requested.elapsed());
                        continue;
                    }
                    durations.push(requested.elapsed());
                    tokio::time::sleep(MILLISECOND).await;
                    locks.release(held).await;
                    tokio::time::sleep(MILLISECOND).await;
                }
                durations
            });
        }
        let durations = tasks.join_all().await;
        let counts = || durations.iter().map(Vec::len);
        let (least, most) = (counts().min().unwrap_or(0), counts().max().unwrap_or(0));
        let share = least as f64 / most as f64;
        TurnStats { share, ..turn.end(durations.concat()) }
    }

    /// Acquires all leases and prints the measurements of that. Then holds them for `length` and
    /// measures the CPU time of the renewals; the memory is measured from the start. The number of
    /// renewals is counted at the servers.
    async fn leases<L: LockClient + Clone>(&self, locks: L, length: Duration) -> TurnStats {
        let (whole, mut tasks) = (Turn::begin(), JoinSet::new());
        for task in 0..ACQUIRING_TASKS {
            let (mut locks, this) = (locks.clone(), self.clone());
            tasks.spawn(async move {
                let mut all = Vec::new();
                for at in (task..this.count).step_by(ACQUIRING_TASKS) {
                    all.push(locks.acquire(&this.key_of(at)).await);
                }
                all
            });
        }
        let held = tasks.join_all().await;
        println!("{}", whole.end(Vec::new()));
        let turn = Turn::begin();
        tokio::time::sleep(length).await;
        let stats = turn.end(vec![Duration::ZERO; self.count]);
        let rss_growth = whole.end(Vec::new()).rss_growth;
        let mut lost = 0.0;
        for held in held.iter().flatten() {
            lost += f64::from(u8::from(!L::is_held(held)));
        }
        TurnStats { rss_growth, lost, ..stats }
    }
}

/// The number of cycles at the start of a turn that are not measured.
const WARM_UP: usize = 20;

/// The number of tasks that acquire the leases of [`Work::Leases`].
const ACQUIRING_TASKS: usize = 64;

/// That of the library by default.
const NODE_TIMEOUT: Duration = Duration::from_millis(500);

const MILLISECOND: Duration = Duration::from_millis(1);

async fn cycle<L: LockClient>(locks: &mut L, key: &str) {
    let held = locks.acquire(key).await;
    locks.release(held).await;
}

/// Reads the lengths of turns from standard input, runs each turn and prints its measurements.
fn take_turns(mut turn: impl FnMut(Duration) -> TurnStats) {
    println!("ready");
    for line in stdin().lock().lines() {
        let length = line.expect("a line").trim().parse().expect("milliseconds");
        println!("{}", turn(Duration::from_millis(length)));
        stdout().flush().expect("the bench is running");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_can_be_passed_as_arguments() {
        let implementations = [Implementation::Raw, Implementation::ByHand, Implementation::Rslock];
        for (work, implementation) in Work::VARIANTS.iter().copied().zip(implementations) {
            let (key, urls) = ("k".to_owned(), vec!["redis://127.0.0.1:1".to_owned(); 3]);
            let threads = Threads::Many;
            let task = Task { work, implementation, threads, core: 1, count: 64, key, urls };
            assert_eq!(Task::from_args(&task.to_args()), task);
        }
    }
}
