//! A copy that follows a script, such as `lock, load, store, unlock`.
//!
//! | item | meaning |
//! |---|---|
//! | `lock`, `try N`, `unlock` | `SET NX` every 50 ms, for ever or so often; a release that compares the token |
//! | `load`, `store` | reads `count` from Redis; writes what was read, plus 1 |
//! | `db load`, `db store` | the same at the server of `--via` |
//! | `db begin`, `db for update`, `db commit` | begins a transaction unless one is open; waits for the row's lock; publishes the writes and frees it |
//! | `db start` | like `db begin`, but first commits an open transaction, as in MySQL |
//! | `db raise`, `db quote`, `db watch MS` | sets `price` to 1; loads it; a long poll |
//! | `cache reserve`, `cache fill`, `cache evict` | creates the key `cache`; stores what was loaded if that still exists; deletes it |
//! | `beat`, `peek` | writes a key that nobody reads; reads one that nobody writes |
//! | `keep`, `need`, `forget` | sets a variable of the process or instance; fails unless that is set; clears it |
//! | `flock`, `token` | takes a lock of the machine until its end; takes a token that no other thread has |
//! | `daemon ITEM` | repeats an item on a thread that nobody joins, until the copy exits |
//! | `db look`, `db secret` | reads a table that nobody writes; sends a request that cannot be read |
//! | `flag set`, `flag get` | stores the key `again`; loads whether it exists |
//! | `pop NAME`, `poll NAME`, `push NAME` | takes the only element of a list with `BLPOP`, or with `LPOP` every 50 ms; puts it back |
//! | `overwrite` | stores data in the lock's key |
//! | `file load`, `file store` | like `load` and `store`, without any request |
//! | `repeat N ITEM` | runs an item so often |
//! | `renew`, `break` | fails if the key is not its own; deletes the lock's key, whoever has it |
//! | `db charge`, `db charge once`, `db note` | adds 1 to `charges`; sets that to 1; writes to another table |
//! | `compute MS` | is busy. After the serial run, the machine is so loaded that this takes ten times as long |
//! | `key NAME` | the key of later requests on the lock, in place of `lock:job` |
//! | `print TEXT`, `sleep MS`, `exit CODE`, `again` | `again` goes back to the first item |
//! | `timeout MS` | from now on, it hangs up and fails if a reply takes longer |
//! | `deadline MS` | it fails if it has been running for longer, which no server sees |
//! | `port` | it fails if another copy is running |
//! | `accept`, `leave` | a web server waits until it has finished the other request, or until that leaves |
//! | `& ITEM`, `join`, `join MS` | runs an item, or several with `+` between them, on another thread and connection; waits for those, for ever or so long |
//! | `if CONDITION ITEM` | `denied`, `waited`, `forgotten`; `crowded`, in a control; `elsewhere`, on a further instance; `unset`, if it has loaded 0, and else `set`; `first`, `early` or a number, for that of the run |

use std::rc::Rc;

use tokio::task::{JoinHandle, spawn_local};

use super::database::{self, Session};
use super::world::World;
use crate::log::{
    Access, Answer, Call, Event, Hint, KeyUse, MS, Micros, NEVER, Operation, REDIS, Request,
    Stored, Token,
};
use crate::scheduler::{Decision, Message, Point};

const START_UP: Micros = 10 * MS;
const POLL: Micros = 50 * MS;
/// The undisturbed runs and the serial one.
const EARLY_RUNS: usize = 3;
/// A value in a lock's key that is no token of any thread.
const DATA: Token = Token::MAX;

/// An error ends the process with this exit code.
type Outcome<T = ()> = Result<T, i32>;

#[derive(Clone)]
pub(super) struct Thread {
    world: Rc<World>,
    id: usize,
    /// To Redis. That to the database has the next number.
    connection: u32,
    started: Micros,
    timeout: Micros,
    key: &'static str,
    token: Token,
    is_denied: bool,
    has_waited: bool,
    has_key: bool,
    loaded: usize,
    database: Session,
}

impl Thread {
    pub(super) fn new(world: &Rc<World>, id: usize) -> Thread {
        let connection = world.connect();
        Thread {
            world: Rc::clone(world),
            id,
            connection,
            started: world.now(),
            timeout: NEVER,
            key: "lock:job",
            token: connection,
            is_denied: false,
            has_waited: false,
            has_key: false,
            loaded: 0,
            database: Session::default(),
        }
    }

    pub(super) async fn main(mut self, script: &'static str) {
        self.world.sleep(START_UP).await;
        let code = self.follow(script).await.err().unwrap_or(0);
        if self.has_key && code != 0 && self.world.releases_on_error {
            self.step("unlock").await.unwrap();
        }
        self.world.owners.borrow_mut().retain(|_, owner| *owner != self.id);
        self.world.exit(self.id, Some(code));
    }

    /// A thread of a web server that belongs to no request.
    pub(super) async fn beat(mut self, item: &'static str) -> Outcome {
        loop {
            self.step(item).await?;
            self.world.sleep(POLL).await;
        }
    }

    async fn repeat_until_exit(mut self, item: &'static str) -> Outcome {
        while self.world.processes.borrow()[self.id].exit_code.is_none() {
            self.step(item).await?;
            self.world.sleep(POLL).await;
        }
        Ok(())
    }

    /// Another thread of this copy, with connections of its own.
    fn fork(&self) -> Thread {
        Thread { connection: self.world.connect(), database: Session::default(), ..self.clone() }
    }

    async fn follow(&mut self, script: &'static str) -> Outcome {
        let mut others: Vec<JoinHandle<Outcome>> = Vec::new();
        let mut items = script.split(", ");
        while let Some(item) = items.next() {
            if item == "again" {
                items = script.split(", ");
            } else if item == "join" {
                for other in others.drain(..) {
                    other.await.unwrap()?;
                }
            } else if let Some(time) = item.strip_prefix("join ") {
                let until = self.world.now() + time.parse::<Micros>().unwrap() * MS;
                while self.world.now() < until && !others.iter().all(JoinHandle::is_finished) {
                    self.world.sleep(MS).await;
                }
            } else if let Some(item) = item.strip_prefix("& ") {
                let mut thread = self.fork();
                others.push(spawn_local(async move {
                    for item in item.split(" + ") {
                        thread.step(item).await?;
                    }
                    Ok(())
                }));
                let threads = &mut self.world.processes.borrow_mut()[self.id].threads;
                threads.extend(others.last().map(JoinHandle::abort_handle));
            } else if let Some(item) = item.strip_prefix("daemon ") {
                self.world.spawn_thread(self.id, self.fork().repeat_until_exit(item));
            } else {
                self.step(item).await?;
            }
        }
        Ok(())
    }

    async fn step(&mut self, item: &'static str) -> Outcome {
        while self.is_stopped() {
            self.world.sleep(MS).await;
        }
        let (verb, rest) = item.split_once(' ').unwrap_or((item, ""));
        let time = || rest.parse::<Micros>().unwrap() * MS;
        match verb {
            "lock" => self.acquire(usize::MAX).await?,
            "try" => self.acquire(rest.parse().unwrap()).await?,
            "unlock" => {
                self.on_lock("script", |key, own| key.filter(|key| key.tokens != own.tokens))
                    .await?
            }
            "renew" => {
                self.on_lock("renewal", |key, own| {
                    key.map(|key| if key.tokens == own.tokens { own } else { key })
                })
                .await?;
                if !self.has_key {
                    return Err(1);
                }
            }
            "break" => self.on_lock("DEL", |_, _| None).await?,
            "compute" => {
                for _ in 0..time() / MS * if self.holds("early") { 1 } else { 10 } {
                    self.world.sleep(MS).await;
                    self.world.update(|_, run| run.copies[self.proxy()].busy += MS);
                }
            }
            "load" | "store" => self.on_count(verb).await?,
            "flag" => self.on_key("again", rest).await?,
            "cache" => self.on_key("cache", rest).await?,
            "beat" => self.on_key("heartbeat", "touch").await?,
            "peek" => self.on_key("config", "peek").await?,
            "keep" => drop(self.world.variables.borrow_mut().insert(self.proxy())),
            "forget" => drop(self.world.variables.borrow_mut().remove(&self.proxy())),
            "need" if self.holds("forgotten") => return Err(1),
            "flock" => self.await_ownership("file").await,
            "token" => self.token = self.connection,
            "pop" | "poll" | "push" => self.on_list(verb, rest).await?,
            "overwrite" => {
                self.on_lock("SET", |_, own| {
                    Some(Stored { tokens: vec![DATA], content: DATA.into(), ..own })
                })
                .await?
            }
            "db" => self.on_database(rest).await?,
            "file" if rest == "load" => self.load(),
            "file" => self.store(),
            "repeat" => {
                let (count, item) = rest.split_once(' ').unwrap();
                for _ in 0..count.parse().unwrap() {
                    Box::pin(self.step(item)).await?;
                }
            }
            "key" => self.key = rest,
            "print" => drop(self.world.record(self.proxy(), Event::Line(rest.to_owned()))),
            "sleep" => self.world.sleep(time()).await,
            "exit" => return Err(rest.parse().unwrap()),
            "timeout" => self.timeout = time(),
            "deadline" if self.world.now() > self.started + time() => return Err(1),
            "port" if !self.take("port") => return Err(1),
            "deadline" | "port" | "need" => {}
            "accept" => self.await_ownership("server").await,
            "leave" => drop(self.world.owners.borrow_mut().remove(&("server", self.proxy()))),
            "if" => {
                let (condition, item) = rest.split_once(' ').unwrap();
                if self.holds(condition) {
                    Box::pin(self.step(item)).await?;
                }
            }
            _ => panic!("{item} is no item of a script"),
        }
        Ok(())
    }

    fn load(&mut self) {
        self.loaded = self.world.data.borrow().get("count").copied().unwrap_or(0);
    }

    fn store(&self) {
        self.world.data.borrow_mut().insert("count".into(), self.loaded + 1);
    }

    fn holds(&self, condition: &str) -> bool {
        match condition {
            "denied" => self.is_denied,
            "crowded" => self.world.order.schedule().is_some_and(|it| !it.open_locks.is_empty()),
            "elsewhere" => self.world.order.harness.has_own_instances() && self.id > 0,
            "forgotten" => !self.world.variables.borrow().contains(&self.proxy()),
            "waited" => self.has_waited,
            "set" => self.loaded != 0,
            "unset" => self.loaded == 0,
            "first" => self.world.number == 0,
            "early" => self.world.number < EARLY_RUNS,
            number => self.world.number == number.parse::<usize>().unwrap(),
        }
    }

    fn is_stopped(&self) -> bool {
        self.world.processes.borrow()[self.id].is_stopped
    }

    /// The ID of the copy that its requests are logged for.
    fn proxy(&self) -> usize {
        if self.world.order.harness.shares_proxy() { 0 } else { self.id }
    }

    fn take(&self, resource: &'static str) -> bool {
        let instance = if resource == "server" { self.proxy() } else { 0 };
        *self.world.owners.borrow_mut().entry((resource, instance)).or_insert(self.id) == self.id
    }

    async fn await_ownership(&self, resource: &'static str) {
        while !self.take(resource) {
            self.world.sleep(MS).await;
        }
    }

    async fn acquire(&mut self, tries: usize) -> Outcome {
        for number in 1..=tries {
            self.on_lock("SET NX", |key, own| key.or(Some(own))).await?;
            if !self.is_denied || number == tries {
                break;
            }
            self.has_waited = true;
            self.world.sleep(POLL).await;
        }
        Ok(())
    }

    /// `change` gets what the key has, and what it has if this copy is granted the lock.
    async fn on_lock(
        &mut self,
        signature: &str,
        change: fn(Option<Stored>, Stored) -> Option<Stored>,
    ) -> Outcome {
        let mut request = self.request(self.key, signature);
        (request.is_conditional, request.token) =
            (signature != "SET", (signature != "SET").then_some(self.token));
        if signature == "script" {
            request.hint = Hint::Deletes;
        }
        if let Some(play) = &self.world.order.play {
            let lock = play.profile.lock_acquired_by(self.key, "SET NX");
            let run = self.world.run.borrow();
            let ledger = &run.copies[run.number_of(self.proxy())].ledger;
            request.part =
                lock.map(|lock| (lock, ledger.role(&play.profile.locks[lock], &request)));
        }
        let call = self.call(&request, Operation::Update);
        let requests = [request.clone()];
        let is_intercepted = self.send(&call, &requests).await?.0;
        let (now, token) = (self.world.now(), self.token);
        let expires = (now + self.world.ttl).min(NEVER);
        let own =
            Stored { tokens: vec![token], content: token.into(), expires, is_deadline: false };
        {
            // In a control run, each holder has the key to itself.
            let is_open = self.world.order.schedule().is_some_and(|it| !it.open_locks.is_empty());
            let name = if is_open { format!("{} {token}", self.key) } else { self.key.to_owned() };
            request.before = self.world.take_key(0, &name);
            request.after = change(request.before.clone(), own);
            self.world.put_key(0, &name, request.after.clone());
        }
        self.has_key = request.after.as_ref().is_some_and(|key| key.tokens == [token]);
        if signature == "SET NX" {
            self.is_denied = !self.has_key;
        }
        (request.replied, request.dump) = (Some(now), vec![1]);
        self.world.record(self.proxy(), Event::Request(Box::new(request)));
        self.receive(is_intercepted, &call, &requests).await
    }

    async fn on_count(&mut self, verb: &str) -> Outcome {
        let is_write = verb == "store";
        let request =
            Request { is_write, ..self.request("count", if is_write { "SET" } else { "GET" }) };
        let call =
            self.call(&request, if is_write { Operation::Overwrite } else { Operation::Read });
        let (is_intercepted, _) = self.send(&call, &[]).await?;
        if self.world.order.play.is_none() {
            self.world.record(self.proxy(), Event::Request(Box::new(request)));
        }
        if is_write {
            self.store()
        } else {
            self.load()
        }
        self.receive(is_intercepted, &call, &[]).await
    }

    async fn on_database(&mut self, verb: &str) -> Outcome {
        let call = Call { connection: self.connection + 1, ..database::call(verb) };
        let (is_intercepted, entry) = self.send(&call, &[]).await?;
        let sent = self.world.now();
        match verb.split_once(' ') {
            Some(("for", _)) => self.await_ownership("row").await,
            Some(("watch", time)) => self.world.sleep(time.parse::<Micros>().unwrap() * MS).await,
            None if verb == "commit" => drop(self.world.owners.borrow_mut().remove(&("row", 0))),
            Some(_) | None => {}
        }
        self.database.run(verb, &mut self.loaded, &mut self.world.data.borrow_mut());
        if let Some(Event::Call(logged)) =
            self.world.run.borrow_mut().log.entries.get_mut(entry).map(|entry| &mut entry.event)
        {
            logged.answer = Answer::Given;
            logged.latency = Some(self.world.now() - sent);
            logged.leaves_transaction_open = Some(self.database.is_open);
        }
        self.receive(is_intercepted, &call, &[]).await
    }

    async fn on_key(&mut self, key: &str, verb: &str) -> Outcome {
        let is_write = !["get", "peek"].contains(&verb);
        let request = Request { is_write, ..self.request(key, &verb.to_uppercase()) };
        let call = self.call(&request, if is_write { Operation::Update } else { Operation::Read });
        let (is_intercepted, _) = self.send(&call, &[]).await?;
        {
            let mut data = self.world.data.borrow_mut();
            match verb {
                "get" => self.loaded = usize::from(data.contains_key(key)),
                "set" | "reserve" => drop(data.insert(key.into(), 1)),
                "fill" => drop(data.entry(key.into()).and_modify(|it| *it = self.loaded)),
                "evict" => drop(data.remove(key)),
                _ => {}
            }
        }
        self.receive(is_intercepted, &call, &[]).await
    }

    async fn on_list(&mut self, verb: &str, name: &str) -> Outcome {
        let signature = match verb {
            "pop" => "BLPOP",
            "poll" => "LPOP",
            _ => "LPUSH",
        };
        let call = self.call(&self.request(name, signature), Operation::Update);
        let call = Call { blocks: verb == "pop", ..call };
        let empty = &self.world.empty_lists;
        let run = || {
            if verb == "push" {
                empty.borrow_mut().remove(name)
            } else {
                empty.borrow_mut().insert(name.to_owned())
            }
        };
        loop {
            let (is_intercepted, _) = self.send(&call, &[]).await?;
            let sender = (self.proxy(), self.connection);
            self.world.blocked.borrow_mut().insert(sender);
            let mut is_done = run();
            while call.blocks && !is_done {
                self.world.sleep(MS).await;
                is_done = run();
            }
            self.world.blocked.borrow_mut().remove(&sender);
            self.receive(is_intercepted, &call, &[]).await?;
            if is_done {
                return Ok(());
            }
            self.world.sleep(POLL).await;
        }
    }

    fn call(&self, request: &Request, operation: Operation) -> Call {
        Call { connection: self.connection, ..call_to_redis(request, operation) }
    }

    fn request(&self, key: &str, signature: &str) -> Request {
        Request {
            key: key.to_owned(),
            signature: signature.to_owned(),
            is_write: true,
            arrived: self.world.now(),
            ..Request::default()
        }
    }

    /// Returns when the request is to run: whether it is intercepted, and its entry.
    async fn send(&self, call: &Call, requests: &[Request]) -> Outcome<(bool, usize)> {
        let run = &self.world.run;
        if run.borrow().copies[run.borrow().number_of(self.proxy())].connected.is_none() {
            self.world.record(self.proxy(), Event::Connected);
        }
        let is_intercepted = self.ask(Point::Arrival, call, requests).await? == Decision::Intercept;
        let entry = self.world.record(self.proxy(), Event::Call(Box::new(call.clone())));
        if is_intercepted {
            self.ask(Point::Sending, call, requests).await?;
        }
        Ok((is_intercepted, entry))
    }

    async fn receive(&self, is_intercepted: bool, call: &Call, requests: &[Request]) -> Outcome {
        if is_intercepted {
            self.ask(Point::Reply, call, requests).await?;
        }
        self.world.sleep(MS).await;
        Ok(())
    }

    async fn ask(&self, point: Point, call: &Call, requests: &[Request]) -> Outcome<Decision> {
        let since = self.world.now();
        loop {
            let has_hung_up = self.world.now() > since + self.timeout && !self.is_stopped();
            let decision = self.world.update(|scheduler, run| {
                let message = Message {
                    point,
                    copy: run.number_of(self.proxy()),
                    node: 0,
                    connection: self.connection + u32::from(call.server != REDIS),
                    requests,
                    call: Some(call),
                    has_queue: false,
                    entries: &[],
                    has_hung_up,
                    behind: Vec::new(),
                };
                scheduler.decide(&message, run)
            });
            if decision == Decision::Ignore {
                std::future::pending::<()>().await;
            }
            if has_hung_up || decision == Decision::Reset {
                return Err(1);
            }
            let Decision::Hold(until) = decision else { return Ok(decision) };
            self.world.sleep(until - self.world.now()).await;
        }
    }
}

pub(super) fn call_to_redis(request: &Request, operation: Operation) -> Call {
    Call {
        server: REDIS.to_owned(),
        label: format!("{} {}", request.signature, request.key),
        role: request.role(),
        uses: vec![KeyUse { key: request.key.clone(), fields: Vec::new(), operation }],
        access: Access::to(&request.key, request.is_write),
        ..Call::default()
    }
}
