//! The lock's own calls: acquire, renew and release, as `[options]` and `[calls]` describe them.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use leasehold::testing::Process;
use tokio::time::{Instant, sleep, timeout_at};

use crate::client::Habits;
use crate::connection::Connections;
use crate::observation::{Effect, LeaseId, Purpose, Reply, journaled};
use crate::parse::{
    Acquire, Cleanup, LateReply, Release, Renewal, RenewalReleases, Retries, TiedVote, Token,
    WaitsFor,
};
use crate::run::{Flag, Run, now};

// Each script returns its `Effect`. Those that stand for a plain command run only that command.
const SET_NX_PX: &str =
    "return redis.call('set', key, token, 'NX', 'PX', ttl) and 'stored' or 'foreign'";
const SETNX: &str = "return redis.call('setnx', key, token) == 1 and 'stored' or 'foreign'";
const PEXPIRE: &str = "return redis.call('pexpire', key, ttl) == 1 and 'extended' or 'missing'";
const DEL: &str = "return redis.call('del', key) == 1 and 'deleted' or 'missing'";
const GET: &str = "return redis.call('get', key) == token and 'own' or 'foreign'";
const RENEW_OWN: &str = "local value = redis.call('get', key)
    if value == token then redis.call('pexpire', key, ttl) return 'extended' end
    return value and 'foreign' or 'missing'";
const RENEW_OR_SET: &str = "local value = redis.call('get', key)
    if value == token then redis.call('pexpire', key, ttl) return 'extended' end
    return redis.call('set', key, token, 'NX', 'PX', ttl) and 'stored' or 'foreign'";
const DELETE_OWN: &str = "local value = redis.call('get', key)
    if value == token then redis.call('del', key) return 'deleted' end
    return value and 'foreign' or 'missing'";

/// The lock library of one client.
pub(crate) struct Library {
    pub(crate) run: Arc<Run>,
    pub(crate) process: Process,
    pub(crate) habits: Habits,
    pub(crate) connections: Connections,
}

/// A lock object. Its `lease` is also its token, unless that is constant.
#[derive(Clone)]
pub(crate) struct Lock {
    pub(crate) library: Arc<Library>,
    pub(crate) lease: LeaseId,
    /// For each node, whether a renewal still waits for it.
    renewing: Arc<[Flag]>,
}

pub(crate) enum Renewed {
    /// The lease counts from this time.
    Since(Instant),
    /// These replies say that the key is gone or somebody else's.
    Refused(Vec<Reply>),
    Error,
}

#[derive(Default)]
struct Votes {
    yes: usize,
    no: Vec<Reply>,
    errors: usize,
}

impl Lock {
    fn new(library: &Arc<Library>) -> Lock {
        let renewing = (0..library.run.description.nodes).map(|_| Flag::default()).collect();
        Lock { library: Arc::clone(library), lease: library.run.observer.new_lease(), renewing }
    }

    /// One call to acquire, which uses up some of `tries_left`. Returns from when the lease counts.
    pub(crate) async fn acquire(
        library: &Arc<Library>,
        tries_left: &mut u64,
    ) -> Option<(Lock, Instant)> {
        let (it, habits) = (&library.run.description, &library.habits);
        let shares_token = matches!(it.calls.retries, Retries::Acquire | Retries::Both);
        let tries = match it.options.acquire {
            // The manual leaves its further tries out, so each one is a call of its own.
            Acquire::SetnxThenExpire => 1,
            Acquire::SetNxPx if shares_token => it.options.tries.unwrap_or(habits.tries),
            Acquire::SetNxPx => it.options.tries.unwrap_or(1),
        };
        let (mut lock, began) = (Lock::new(library), now());
        for later_tries in (0..tries.min(*tries_left)).rev() {
            *tries_left -= 1;
            let sent = now();
            let votes = lock.vote(Purpose::Acquire, it.calls.acquire_waits_for).await;
            if it.is_majority(votes.yes) && !lock.is_rejected_as_late(sent) {
                return Some((lock, if habits.counts_from_first_try { began } else { sent }));
            }
            let is_last = later_tries == 0;
            if it.calls.cleanup == Cleanup::EachTry
                || it.calls.cleanup == Cleanup::LastTry && is_last
            {
                lock.vote(Purpose::Cleanup, WaitsFor::All).await;
            }
            if !is_last {
                sleep(habits.retry_pause).await;
                lock = if shares_token { lock } else { Lock::new(library) };
            }
        }
        None
    }

    pub(crate) async fn renew(&self) -> Renewed {
        let (it, habits) = (&self.library.run.description, &self.library.habits);
        let retries = matches!(it.calls.retries, Retries::Renewal | Retries::Both);
        let mut tries_left = if retries { habits.tries } else { 1 };
        let began = now();
        let (sent, votes, is_refused) = loop {
            let sent = now();
            let votes = self.vote(Purpose::Renewal, it.calls.renewal_waits_for).await;
            let is_refused = it.rules_out_majority(votes.no.len());
            tries_left -= 1;
            if it.is_majority(votes.yes) || tries_left == 0 || is_refused && !habits.retries_refusal
            {
                break (sent, votes, is_refused);
            }
            sleep(habits.retry_pause).await;
        };
        let has_majority = it.is_majority(votes.yes);
        let releases = match it.calls.renewal_releases {
            RenewalReleases::Never => false,
            RenewalReleases::OnFailure => !has_majority,
            RenewalReleases::OnError => votes.errors > 0,
        };
        if releases {
            self.vote(Purpose::Cleanup, WaitsFor::All).await;
        }
        let is_late = habits.renewal_is_a_grant && self.is_rejected_as_late(sent);
        if is_refused {
            Renewed::Refused(votes.no)
        } else if has_majority && !releases && !is_late {
            Renewed::Since(if habits.counts_from_first_try { began } else { sent })
        } else {
            Renewed::Error
        }
    }

    pub(crate) async fn release(&self) {
        self.vote(Purpose::Release, WaitsFor::All).await;
    }

    fn is_rejected_as_late(&self, sent: Instant) -> bool {
        let it = &self.library.run.description;
        it.calls.late_reply == LateReply::Rejected && now() >= sent + it.validity()
    }

    /// Asks all nodes at once. If the future is dropped, what it has sent may still run.
    async fn vote(&self, purpose: Purpose, waits_for: WaitsFor) -> Votes {
        let Library { run, process, .. } = &*self.library;
        let nodes = run.description.nodes;
        let can_hang = run.description.calls.tied_vote == TiedVote::Hangs
            && matches!(purpose, Purpose::Acquire | Purpose::Renewal);
        let mut answers: FuturesUnordered<_> =
            (0..nodes).map(|node| self.clone().ask(node, purpose)).collect();
        let mut votes = Votes::default();
        while let Some(answer) = answers.next().await {
            match answer {
                Some(reply) if reply.agrees() => votes.yes += 1,
                Some(reply) => votes.no.push(reply),
                None => votes.errors += 1,
            }
            let (it, against) = (&run.description, votes.no.len() + votes.errors);
            let is_lost =
                if can_hang { it.is_majority(against) } else { it.rules_out_majority(against) };
            let is_decided = it.is_majority(votes.yes) || is_lost;
            if is_decided && waits_for == WaitsFor::Majority {
                break;
            }
        }
        if !answers.is_empty() {
            // The slower nodes still get their resends and second commands.
            run.spawn(process, async move {
                answers.count().await;
                Ok(())
            });
        }
        if can_hang && votes.yes * 2 == nodes {
            pending::<()>().await;
        }
        votes
    }

    /// Does one node's part of a call. `None` is an error or a timeout.
    async fn ask(self, node: usize, purpose: Purpose) -> Option<Reply> {
        let it = &self.library.run.description;
        let limit =
            if purpose == Purpose::Acquire { it.acquire_timeout } else { it.command_timeout };
        let send = |script| self.send(node, purpose, script, limit);
        match purpose {
            Purpose::Acquire if it.options.acquire == Acquire::SetNxPx => send(SET_NX_PX).await,
            Purpose::Acquire => {
                let reply = send(SETNX).await?;
                if reply.agrees() { send(PEXPIRE).await } else { Some(reply) }
            }
            Purpose::Renewal => {
                if self.library.habits.skips_busy_nodes && self.renewing[node].is_set() {
                    return None;
                }
                self.renewing[node].set(true);
                let reply = send(match it.options.renewal {
                    Renewal::Compare => RENEW_OWN,
                    Renewal::AcquireAgain => RENEW_OR_SET,
                    Renewal::Expire => PEXPIRE,
                });
                let reply = reply.await;
                self.renewing[node].set(false);
                reply
            }
            Purpose::Release | Purpose::Cleanup | Purpose::Lookup => match it.options.release {
                Release::Compare => send(DELETE_OWN).await,
                Release::Del => send(DEL).await,
                Release::GetThenDel => {
                    let reply = self.send(node, Purpose::Lookup, GET, limit).await?;
                    if reply.effect == Effect::Own { send(DEL).await } else { Some(reply) }
                }
            },
        }
    }

    async fn send(
        &self,
        node: usize,
        purpose: Purpose,
        script: &str,
        limit: Option<Duration>,
    ) -> Option<Reply> {
        let it = &self.library.run.description;
        let token = match it.options.token {
            Token::Unique => format!("token{}", self.lease),
            Token::Constant => "locked".to_owned(),
        };
        let command = journaled(script, node, &token, it.ttl, self.lease, purpose);
        let reply = self.library.connections.send(node, command);
        match limit {
            Some(limit) => timeout_at(now() + limit, reply).await.ok()?.ok(),
            None => reply.await.ok(),
        }
    }
}
