//! Lets real clients of the library compete for locks on all nodes together.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use leasehold::{Client, ConnectError, Guard};
use leasehold_protocol::{Answer, Command};
use leasehold_test_servers::now;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::expiry::shortest_life;
use super::session::{HOLDER, Session};
use super::{Check, Group, Options, Problem, TTL, in_parallel, unless_stopped};

const CLIENTS: usize = 4;

/// How often all clients ask for a lock at the same time.
const RACES: usize = 25;

/// The pause between two looks at something that is awaited.
const POLL: Duration = Duration::from_millis(20);

#[derive(Clone, Copy)]
enum Case {
    Handover,
    Race,
    Takeover,
}

const CASES: [(&str, Case); 3] = [
    ("a renewed lock is taken until its release", Case::Handover),
    ("a race has one winner at most", Case::Race),
    ("the lock of a dead holder is free after its TTL", Case::Takeover),
];

/// What is never checked, and why.
const LEFT_OUT: [(&str, &str); 2] = [
    ("fencing tokens", "their counter is a permanent key outside the prefix"),
    ("restart guard and failovers", "needs control of the servers"),
];

async fn connect(options: &Options) -> Result<Client, ConnectError> {
    let builder = options.builder.clone().ttl(TTL).max_ttl(TTL).release_within(options.timeout);
    // The keys are new, so no earlier restart can have lost them.
    builder.restart_guard(false).connect().await
}

/// Checks that the library accepts the nodes.
pub(super) async fn check_nodes(options: &Options) -> Result<(), ConnectError> {
    // It holds no lock, so a failed shutdown leaves nothing behind.
    let _ = connect(options).await?.shutdown().await;
    Ok(())
}

/// Runs all cases; in a cluster, on the first shard.
pub(super) async fn check(
    options: &Options,
    node_count: usize,
    sessions: &mut [Session],
    stop: &AtomicBool,
) -> Vec<Check> {
    let (sessions, other_shards) = sessions.split_at_mut(node_count);
    let mut results = Vec::new();
    for (name, case) in CASES {
        let mut clients = Vec::new();
        let result = tokio::select! {
            biased;
            stopped = until_stopped(stop) => stopped,
            result = run(case, options, sessions, &mut clients) => result,
        };
        for client in clients {
            // The sessions remove what this cannot release.
            let _ = client.shutdown().await;
        }
        results.push((name, result));
    }
    results.extend(LEFT_OUT.map(|(name, why)| (name, Err(Problem::skipped(why)))));
    if !other_shards.is_empty() {
        let why = "the clients compete for keys of the first shard";
        results.push(("contention on other shards", Err(Problem::skipped(why))));
    }
    let check = |(name, result)| Check::new(Group::Contention, name, None, result);
    results.into_iter().filter_map(check).collect()
}

async fn until_stopped(stop: &AtomicBool) -> Result<(), Problem> {
    loop {
        unless_stopped(stop)?;
        sleep(POLL).await;
    }
}

async fn run(
    case: Case,
    options: &Options,
    sessions: &mut [Session],
    clients: &mut Vec<Client>,
) -> Result<(), Problem> {
    if let Some(session) = sessions.iter().find(|session| session.has_failed()) {
        return Err(Problem::Undecided(format!("the connection to {} has failed", session.name)));
    }
    for _ in 0..CLIENTS {
        clients.push(connect(options).await.map_err(|it| Problem::Undecided(it.to_string()))?);
    }
    // The key is the same on all nodes.
    let mut key = String::new();
    for session in &mut *sessions {
        key = session.key(&format!("lock-{}", case as u8));
    }
    let contest = Contest { clients, key, patience: options.timeout + Duration::from_secs(2) };
    match case {
        Case::Handover => contest.handover().await,
        Case::Race => contest.race().await,
        Case::Takeover => contest.takeover(sessions).await,
    }
}

fn failed(why: impl ToString) -> Problem {
    Problem::Failed(why.to_string())
}

struct Contest<'a> {
    clients: &'a [Client],
    key: String,
    /// How long it may take to get a free lock.
    patience: Duration,
}

impl Contest<'_> {
    async fn acquire(&self, client: usize) -> Result<Guard, Problem> {
        self.clients[client].acquire_within(&self.key, self.patience).await.map_err(failed)
    }

    async fn handover(&self) -> Result<(), Problem> {
        let guard = self.acquire(0).await?;
        guard.extend().await.map_err(failed)?;
        let started = now();
        loop {
            match self.clients[1].try_acquire(&self.key).await {
                Ok(_) => return Err(failed("2 clients held the lock at the same time")),
                Err(error) if error.is_taken() => break,
                Err(error) if started.elapsed() > self.patience => return Err(failed(error)),
                // The client may not be connected to every node yet.
                Err(_) => sleep(POLL).await,
            }
        }
        guard.release().await.map_err(failed)?;
        self.acquire(1).await?.release().await.map(drop).map_err(failed)
    }

    async fn race(&self) -> Result<(), Problem> {
        for _ in 0..RACES {
            let mut attempts = JoinSet::new();
            for client in self.clients {
                let lock = client.lock(&self.key);
                attempts.spawn(async move { lock.try_acquire().await });
            }
            let mut winners: Vec<Guard> = attempts.join_all().await.into_iter().flatten().collect();
            if let count @ 2.. = winners.len() {
                return Err(failed(format!("{count} clients held the lock at the same time")));
            }
            // If the clients have split the votes, they must leave the lock free.
            let winner = match winners.pop() {
                Some(winner) => winner,
                None => self.acquire(0).await?,
            };
            winner.release().await.map_err(failed)?;
        }
        Ok(())
    }

    async fn takeover(&self, sessions: &mut [Session]) -> Result<(), Problem> {
        let ttl = Duration::from_millis(500);
        let started = now();
        // A real client would release its keys.
        let keys = std::slice::from_ref(&self.key);
        for set in in_parallel(sessions, |session| session.run(HOLDER, Command::Set, keys, ttl)) {
            set?.require(Answer::Done)?;
        }
        let guard = self.acquire(0).await?;
        let age = started.elapsed();
        if age < shortest_life(ttl) {
            return Err(failed(format!("a lock for {ttl:?} was granted again after {age:.0?}")));
        }
        guard.release().await.map(drop).map_err(failed)
    }
}
