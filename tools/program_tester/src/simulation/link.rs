//! A request of a [job](super::job) on its way through the proxy to a server, as in `runtime::link`.
//!
//! Each request has a connection of its own. The proxy's side is a task of its own too, because it goes on while the
//! program is stopped, and after that has given up.

use std::cell::Cell;
use std::rc::Rc;

use tokio::task::spawn_local;

use super::job::Job;
use super::machine::Side;
use super::script::call_to_redis;
use super::truth::{Fact, Holder};
use super::world::World;
use crate::log::{
    Call, Effect, Event, Hint, MS, Micros, NEVER, Operation, Request, SECOND, Stored, Token,
};
use crate::scheduler::{Decision, Message, Outage, Point, Tampering};

/// The token that a program uses for all its leases, if it has only one.
pub(super) const CONSTANT_TOKEN: Token = Token::MAX;
/// The token of a lease from an earlier run, which a rival restores.
const EARLIER_TOKEN: Token = Token::MAX - 1;

const BRIEF_RIVAL: Micros = 300 * MS;
const LASTING_RIVAL: Micros = 86_400 * SECOND;

/// What a lock sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verb {
    SetNxPx,
    SetNx,
    /// A script that stores its token whatever the key has.
    Seize,
    Pexpire,
    /// The client compares the reply with its token.
    Get,
    Del,
    /// `Renew`, `RenewOrCreate` and `Release` are scripts that compare the token.
    Renew,
    RenewOrCreate,
    Release,
    /// [`Verb::Renew`] by its digest, which fails once the server has forgotten the script.
    RenewByDigest,
}

impl Verb {
    fn signature(self) -> &'static str {
        match self {
            Verb::SetNxPx => "SET NX",
            Verb::SetNx => "SETNX",
            Verb::Seize => "script seize",
            Verb::Pexpire => "PEXPIRE",
            Verb::Get => "GET",
            Verb::Del => "DEL",
            Verb::Renew | Verb::RenewOrCreate | Verb::RenewByDigest => "script renew",
            Verb::Release => "script release",
        }
    }

    fn hint(self) -> Hint {
        match self {
            Verb::Del | Verb::Release => Hint::Deletes,
            Verb::Pexpire | Verb::Renew | Verb::RenewByDigest => Hint::Expires,
            Verb::SetNxPx | Verb::SetNx | Verb::Seize | Verb::Get | Verb::RenewOrCreate => {
                Hint::None
            }
        }
    }

    fn sends_token(self) -> bool {
        !matches!(self, Verb::Pexpire | Verb::Get | Verb::Del)
    }

    /// What the key has afterwards, and whether the reply is positive. `own` is the key of a fresh lease.
    fn apply(self, key: Option<Stored>, own: Stored) -> (Option<Stored>, bool) {
        let is_own = key.as_ref().is_some_and(|key| key.tokens == own.tokens);
        match (self, key) {
            (Verb::SetNxPx | Verb::RenewOrCreate, None) | (Verb::Seize, _) => (Some(own), true),
            (Verb::SetNx, None) => (Some(Stored { expires: NEVER, ..own }), true),
            (Verb::Pexpire, Some(key)) => (Some(Stored { expires: own.expires, ..key }), true),
            (Verb::Get, key) => (key, is_own),
            (Verb::Del, key) => (None, key.is_some()),
            (Verb::Renew | Verb::RenewOrCreate | Verb::RenewByDigest, _) if is_own => {
                (Some(own), true)
            }
            (Verb::Release, _) if is_own => (None, true),
            (_, key) => (key, false),
        }
    }
}

#[derive(Clone)]
pub(super) struct Command {
    pub(super) verb: Verb,
    pub(super) key: String,
    pub(super) token: Token,
    pub(super) holder: Holder,
    pub(super) ttl: Micros,
}

/// What a client learns from one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Agreed,
    /// Somebody else has the key.
    Denied,
    Missing,
    /// The server has answered with an error.
    Error,
    /// The connection has ended.
    Lost,
    TimedOut,
    /// The connection was refused.
    Unreachable,
}

/// `Err` has the answer of a server that has not agreed.
type Reply = Result<(), Answer>;

/// Closes the client's end of a connection, also if its process is killed.
struct HangUp(Rc<Cell<bool>>);

impl Drop for HangUp {
    fn drop(&mut self) {
        self.0.set(true);
    }
}

/// The client's side: sends a command for the copy with this ID, and waits for its reply until the job's timeout.
pub(super) async fn ask(
    world: Rc<World>,
    id: usize,
    node: usize,
    command: Command,
    job: &Job,
) -> Answer {
    world.await_core(id).await;
    let client = HangUp(Rc::default());
    let connection = world.connect() + node as u32;
    let link =
        Link { world: Rc::clone(&world), id, node, connection, has_hung_up: Rc::clone(&client.0) };
    let mut served = spawn_local(link.serve(command));
    // A process that was stopped finds the reply in its socket before it looks at the clock.
    let gives_up = async {
        world.sleep(job.timeout).await;
        world.await_core(id).await;
    };
    let reply = tokio::select! {
        biased;
        reply = &mut served => reply.unwrap(),
        () = gives_up => {
            if job.caller.hangs_up_after > 0 {
                world.sleep(job.caller.hangs_up_after).await;
            }
            return Answer::TimedOut;
        }
    };
    world.await_core(id).await;
    reply.err().unwrap_or(Answer::Agreed)
}

/// The proxy's side of one connection.
struct Link {
    world: Rc<World>,
    id: usize,
    node: usize,
    connection: u32,
    has_hung_up: Rc<Cell<bool>>,
}

impl Link {
    async fn serve(self, command: Command) -> Reply {
        self.wait(self.world.machine.jitter()).await;
        let (outage, is_first) = {
            let run = self.world.run.borrow();
            let copy = &run.copies[run.number_of(self.id)];
            (copy.outages[self.node], copy.connected.is_none())
        };
        if is_first && outage != Some(Outage::Refuses) {
            self.world.record(self.id, Event::Connected);
        }
        if matches!(outage, Some(Outage::Down | Outage::Refuses)) {
            return Err(if outage == Some(Outage::Down) {
                Answer::Lost
            } else {
                Answer::Unreachable
            });
        }
        let reply = self.handle(&command).await;
        self.world.update(|scheduler, run| {
            scheduler.disconnected(run.number_of(self.id), self.connection)
        });
        reply
    }

    async fn handle(&self, command: &Command) -> Reply {
        let mut request = self.request(command);
        let operation = Operation::of(&request.signature, request.is_write, request.is_conditional);
        let call = operation.filter(|_| self.world.order.logs_calls());
        let call = call.map(|operation| call_to_redis(&request, operation));
        let arrival = self.decide(Point::Arrival, &request, call.as_ref(), &[]).await?;
        if let Some(call) = &call {
            self.world.record(self.id, Event::Call(Box::new(call.clone())));
        }
        let is_intercepted = arrival == Decision::Intercept;
        let mut has_brief_rival = false;
        if is_intercepted {
            let decision = self.decide(Point::Sending, &request, call.as_ref(), &[]).await?;
            if let Decision::Tamper(tampering) = decision {
                request.fault = tampering.fault;
                request.is_abandoned = tampering.loses_reply;
                has_brief_rival = self.tamper(&tampering, command);
            } else if decision == Decision::Refuse {
                return Err(Answer::Error);
            }
        }
        self.wait(MS).await;
        let (reply, entry) = self.run(command, request.clone());
        if has_brief_rival {
            self.remove_rival(command);
        }
        if is_intercepted {
            self.decide(Point::Reply, &request, call.as_ref(), &[entry]).await?;
        }
        let now = self.world.now();
        let answer = |request: &mut Request| request.replied = request.replied.or(Some(now));
        self.world.run.borrow_mut().amend(&[entry], answer);
        self.world.machine.note_reply(now);
        reply
    }

    async fn wait(&self, time: Micros) {
        self.world.sleep(time).await;
        self.world.await_end_of_stall(Side::Tester).await;
    }

    /// The proxy knows a token only once it has seen it in a key.
    fn presented(&self, command: &Command) -> Option<Token> {
        let is_known = self.world.seen_tokens.borrow().contains(&(self.id, command.token));
        (is_known && command.verb.sends_token()).then_some(command.token)
    }

    fn request(&self, command: &Command) -> Request {
        let verb = command.verb;
        let mut request = Request {
            node: self.node,
            key: command.key.clone(),
            signature: verb.signature().to_owned(),
            hint: verb.hint(),
            is_write: verb != Verb::Get,
            is_conditional: verb.sends_token(),
            needs_cache: verb == Verb::RenewByDigest,
            token: self.presented(command),
            arguments: u64::from(command.token) << 8 | verb as u64,
            arrived: self.world.now(),
            ..Request::default()
        };
        if let Some(play) = &self.world.order.play {
            let run = self.world.run.borrow();
            let ledger = &run.copies[run.number_of(self.id)].ledger;
            // A job has one key. An opaque lock beside it only stands for work outside its leases.
            let lock = play.profile.locks.iter().enumerate().find(|(_, lock)| !lock.is_opaque);
            request.part = lock.map(|(index, lock)| (index, ledger.role(lock, &request)));
        }
        request
    }

    /// Returns once the scheduler no longer holds the message. An error ends the connection.
    async fn decide(
        &self,
        point: Point,
        request: &Request,
        call: Option<&Call>,
        entries: &[usize],
    ) -> Result<Decision, Answer> {
        loop {
            let decision = self.world.update(|scheduler, run| {
                let message = Message {
                    point,
                    copy: run.number_of(self.id),
                    node: self.node,
                    connection: self.connection,
                    requests: std::slice::from_ref(request),
                    call,
                    has_queue: false,
                    entries,
                    has_hung_up: self.has_hung_up.get(),
                    behind: Vec::new(),
                };
                scheduler.decide(&message, run)
            });
            match decision {
                Decision::Hold(until) => self.wait(until - self.world.now()).await,
                Decision::Reset => return Err(Answer::Lost),
                Decision::Ignore => return std::future::pending().await,
                Decision::Deliver
                | Decision::Intercept
                | Decision::Refuse
                | Decision::Tamper(_) => {
                    return Ok(decision);
                }
            }
        }
    }

    /// Returns whether a rival has come for this request only.
    fn tamper(&self, tampering: &Tampering, command: &Command) -> bool {
        let mut key =
            self.world.take_key(self.node, &command.key).filter(|_| !tampering.deletes_key);
        if tampering.forgets_scripts {
            self.world.nodes_without_scripts.borrow_mut().insert(self.node);
        }
        let rival = tampering.rival.as_ref().filter(|_| key.is_none());
        if let Some(rival) = rival {
            let token = Token::from_le_bytes(rival.dump[..].try_into().unwrap());
            key =
                Some(self.stored(token, if rival.is_brief { BRIEF_RIVAL } else { LASTING_RIVAL }));
            let event = Event::Rival { node: self.node, key: command.key.clone(), database: 0 };
            self.world.record(self.id, event);
            self.world.truth.borrow_mut().owners.remove(&self.node);
        }
        self.world.put_key(self.node, &command.key, key);
        rival.is_some_and(|rival| rival.is_brief)
    }

    fn remove_rival(&self, command: &Command) {
        let run = self.world.run.borrow();
        if run.copies[run.number_of(self.id)].ledger.has_rival(self.node, &command.key) {
            self.world.take_key(self.node, &command.key);
        }
    }

    fn stored(&self, token: Token, ttl: Micros) -> Stored {
        // A key still exists in the last millisecond of its TTL.
        let expires = self.world.now() + ttl + MS;
        Stored { tokens: vec![token], content: token.into(), expires, is_deadline: false }
    }

    /// Notes what a command has really done, and to whose key.
    fn note_facts(&self, &Command { verb, holder, .. }: &Command, request: &Request) {
        let truth = &mut *self.world.truth.borrow_mut();
        let owner = truth.owners.get(&self.node).copied();
        let effect = request.effect();
        let is_foreign = request.before.is_some() && owner != Some(holder);
        let is_attempt = matches!(verb, Verb::SetNx | Verb::SetNxPx);
        let is_renewal = verb.hint() == Hint::Expires || verb == Verb::RenewOrCreate;
        let facts = [
            (Fact::DeletedOthersKey, is_foreign && effect == Effect::Removed),
            (
                Fact::ChangedOthersKey,
                is_foreign && !matches!(effect, Effect::None | Effect::Removed),
            ),
            (
                Fact::DeniedByOwnKey,
                is_foreign && is_attempt && owner.is_some_and(|(id, _)| id == self.id),
            ),
            (
                Fact::RenewalAfterRelease,
                is_renewal && truth.releases.contains(&(self.node, holder)),
            ),
            (Fact::RenewalStoredKey, is_renewal && effect == Effect::Added),
            (Fact::KeyWithoutTtl, request.after.as_ref().is_some_and(|key| key.expires == NEVER)),
        ];
        truth.facts.extend(facts.into_iter().filter_map(|(fact, holds)| holds.then_some(fact)));
        truth.intruders.extend((is_foreign && effect == Effect::Replaced).then_some(holder));
        if matches!(effect, Effect::Added | Effect::Replaced) {
            truth.owners.insert(self.node, holder);
        } else if verb.hint() == Hint::Deletes {
            truth.releases.insert((self.node, holder));
        }
    }

    /// Runs a command at the server. Returns its reply, and its entry in the log.
    fn run(&self, command: &Command, mut request: Request) -> (Reply, usize) {
        let world = &self.world;
        request.before = world.take_key(self.node, &command.key);
        let is_unknown =
            request.needs_cache && world.nodes_without_scripts.borrow().contains(&self.node);
        let (after, reply) = if is_unknown {
            request.error = Some("NOSCRIPT".to_owned());
            (request.before.clone(), Err(Answer::Error))
        } else {
            let own = self.stored(command.token, command.ttl);
            let (after, has_agreed) = command.verb.apply(request.before.clone(), own);
            let refusal = if request.before.is_some() { Answer::Denied } else { Answer::Missing };
            (after, has_agreed.then_some(()).ok_or(refusal))
        };
        world.put_key(self.node, &command.key, after.clone());
        request.after = after;
        self.note_facts(command, &request);
        let seen = request.before.iter().chain(&request.after).map(|key| (self.id, key.tokens[0]));
        world.seen_tokens.borrow_mut().extend(seen);
        request.token = self.presented(command);
        if request.before.is_none() && request.after.is_some() && world.order.play.is_none() {
            let token =
                if command.token == CONSTANT_TOKEN { CONSTANT_TOKEN } else { EARLIER_TOKEN };
            request.dump = token.to_le_bytes().to_vec();
        }
        request.is_abandoned |= self.has_hung_up.get();
        (reply, world.record(self.id, Event::Request(Box::new(request))))
    }
}
