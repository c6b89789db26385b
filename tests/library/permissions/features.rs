//! Each feature on each server, for each advised set of rules, and for that set without each of its rules.
//!
//! The law: a feature works, does less as the manual says, or is refused before it has changed a key. A refusal
//! names rules that then suffice. What must work is decided here from what the server lets the user run, and not
//! from the library's table.

use std::collections::BTreeSet;
use std::time::Duration;

use leasehold::{Builder, Client, KeyState, Lock, Retry, Ticket};
use leasehold_test_servers::Replica;
use leasehold_tests::permissions::{KEYS, Monitor, create_user, permit, sets_of_rules};
use leasehold_tests::{LONG_TTL, Program, Server, done, is_installed, ms};

use super::builder;

const ONE: &[&str] = &["lock:a"];
const TWO: &[&str] = &["lock:a", "lock:b"];
const MIN_HOLD: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Use {
    Renewing(&'static [&'static str]),
    NoRenewal(&'static [&'static str]),
    /// `extend` on a lock with `no_renewal`.
    Extend,
    MinHold(&'static [&'static str]),
    Adopt(&'static [&'static str]),
    Fenced,
    WakeUp,
    Status,
    Replicas,
    Database,
}

const USES: [Use; 14] = [
    Use::Renewing(ONE),
    Use::Renewing(TWO),
    Use::NoRenewal(ONE),
    Use::NoRenewal(TWO),
    Use::Extend,
    Use::MinHold(ONE),
    Use::MinHold(TWO),
    Use::Adopt(ONE),
    Use::Adopt(TWO),
    Use::Fenced,
    Use::WakeUp,
    Use::Status,
    Use::Replicas,
    Use::Database,
];

/// The commands that the server has and lets a user run.
struct Permitted(BTreeSet<&'static str>);

impl Permitted {
    fn ask(url: &str) -> Permitted {
        let mut connection = redis::Client::open(url).unwrap().get_connection().unwrap();
        let requests = [
            "set lock:x v XX",
            "get lock:x",
            "del lock:x",
            "pexpire lock:x 1",
            "pttl lock:x",
            "eval return 0",
            "delifeq lock:x v",
            "delex lock:x IFEQ v",
            "msetex 1 lock:x v XX",
            "xadd leasehold:fencing:x NOMKSTREAM * a b",
            "wait 0 1",
            "publish leasehold:released:x v",
            "select 0",
        ];
        let is_accepted = |request: &&str| {
            let words: Vec<&str> = request.split(' ').collect();
            redis::cmd(words[0]).arg(&words[1..]).exec(&mut connection).is_ok()
        };
        let accepted = requests.into_iter().filter(is_accepted);
        Permitted(accepted.filter_map(|request| request.split(' ').next()).collect())
    }

    fn has(&self, commands: &str) -> bool {
        commands.split(' ').all(|command| self.0.contains(command))
    }

    fn is_enough_for(&self, usage: Use) -> bool {
        // Only Valkey has `DELIFEQ`.
        let has_safe_set_ifeq = self.has("set delifeq");
        let renews = self.has("eval get pexpire") || has_safe_set_ifeq;
        let releases = self.has("eval get del") || self.has("delifeq") || self.has("delex");
        let locks = |keys: &[&str]| match keys {
            [_] => self.has("set") && releases,
            _ => (self.has("eval get set") || self.has("msetex")) && releases,
        };
        match usage {
            Use::NoRenewal(keys) => locks(keys),
            Use::Renewing(keys) | Use::MinHold(keys) => locks(keys) && renews,
            Use::Extend | Use::WakeUp => locks(ONE) && renews,
            Use::Adopt(keys) => {
                let exchanges = self.has("eval get set") || has_safe_set_ifeq && keys.len() == 1;
                exchanges && renews && releases
            }
            Use::Fenced => locks(ONE) && renews && self.has("xadd"),
            Use::Replicas => locks(ONE) && renews && self.has("wait"),
            Use::Database => locks(ONE) && renews && self.has("select"),
            Use::Status => self.has("eval") || self.has("delifeq") || self.has("delex"),
        }
    }
}

/// One use by one user. It keeps its client, so a rule that is added must work without a new connection.
struct Trial<'a> {
    server: &'a Server,
    /// A client with all permissions.
    other: &'a Client,
    usage: Use,
    url: &'a str,
    client: Option<Client>,
    ticket: Option<Ticket>,
}

impl Trial<'_> {
    fn builder(&self) -> Builder {
        let database = if self.usage == Use::Database { "&db=3" } else { "" };
        let builder = builder(&format!("{}{database}", self.url)).node_timeout(LONG_TTL / 4);
        builder.replicas((self.usage == Use::Replicas).into()).wake_up(self.usage == Use::WakeUp)
    }

    /// Returns the error of the call that was refused.
    async fn run(&mut self) -> Result<(), String> {
        if self.client.is_none() {
            self.client = Some(self.builder().connect().await.map_err(|it| it.to_string())?);
        }
        let client = self.client.clone().unwrap();
        let lock = |keys: &[&str]| client.lock_all(keys.iter().copied());
        match self.usage {
            Use::Renewing(keys) => self.hold(lock(keys), true).await,
            Use::NoRenewal(keys) => self.hold(lock(keys).no_renewal(), false).await,
            Use::Extend => self.hold(lock(ONE).no_renewal(), true).await,
            Use::Fenced => self.hold(lock(ONE).fenced().no_renewal(), false).await,
            Use::Replicas | Use::Database => self.hold(lock(ONE), true).await,
            Use::MinHold(keys) => self.keep(lock(keys).no_renewal().min_hold(MIN_HOLD), keys).await,
            Use::Adopt(keys) => self.adopt(&client, keys).await,
            Use::WakeUp => self.wake_up(&client).await,
            Use::Status => {
                let guard = self.other.acquire(ONE[0]).await.unwrap();
                let is_known = client.status(ONE[0]).await.state != KeyState::Unknown;
                assert_eq!(is_known, Permitted::ask(self.url).has("get pttl"));
                guard.release().await.map(drop).map_err(|it| it.to_string())
            }
        }
    }

    /// How many keys of locks exist, in any database.
    fn stored(&self) -> usize {
        let mut connection =
            redis::Client::open(self.server.url()).unwrap().get_connection().unwrap();
        let mut pipe = redis::pipe();
        pipe.exists(TWO).cmd("SELECT").arg(3).ignore().exists(TWO);
        pipe.query::<[usize; 2]>(&mut connection).unwrap().iter().sum()
    }

    fn changes(&self) -> u64 {
        done(self.server.info("persistence")).get("rdb_changes_since_last_save").unwrap()
    }

    /// Runs a call. If it is refused for a command of the lock itself, the server's data must be unchanged.
    async fn call<T, E: ToString>(
        &self,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T, String> {
        let before = self.changes();
        call.await.map_err(|error| {
            let error = error.to_string();
            // These two follow the `SET`, which is then released.
            let is_later_command = error.contains("XADD on") || error.contains("'wait'");
            assert!(is_later_command || self.changes() == before, "{:?}: {error}", self.usage);
            error
        })
    }

    async fn hold(&self, lock: Lock, extends: bool) -> Result<(), String> {
        let guard = self.call(lock.acquire()).await?;
        assert_eq!(self.stored(), guard.keys().len());
        assert_eq!(guard.try_fencing_token().is_some(), self.usage == Use::Fenced);
        let extended = if extends { self.call(guard.extend()).await.map(drop) } else { Ok(()) };
        assert!(extended.is_ok() || self.usage == Use::Extend, "refused too late: {extended:?}");
        assert!(guard.release().await.unwrap().unsettled.is_empty());
        assert_eq!(self.stored(), 0);
        extended
    }

    async fn keep(&self, lock: Lock, keys: &[&str]) -> Result<(), String> {
        let guard = self.call(lock.acquire()).await?;
        assert!(guard.release().await.unwrap().unsettled.is_empty());
        for key in keys {
            let left = Duration::from_millis(self.server.query(&["PTTL", key]));
            assert!(left <= MIN_HOLD + ms(1), "{left:?}");
            self.server.query::<()>(&["DEL", key]);
        }
        Ok(())
    }

    /// After a refusal, the same ticket is tried again.
    async fn adopt(&mut self, client: &Client, keys: &[&str]) -> Result<(), String> {
        if self.ticket.is_none() {
            let guard = self.other.lock_all(keys.iter().copied()).acquire().await.unwrap();
            self.ticket = Some(guard.hand_over().await.unwrap());
        }
        let guard = self.call(client.adopt(self.ticket.as_ref().unwrap())).await?;
        guard.extend().await.unwrap();
        assert!(guard.release().await.unwrap().unsettled.is_empty());
        Ok(())
    }

    /// Without the rules for notifications, a waiter gets the lock at its next retry.
    async fn wake_up(&self, client: &Client) -> Result<(), String> {
        let published = || {
            let calls: Option<String> =
                done(self.server.info("commandstats")).get("cmdstat_publish");
            calls.map(|calls| calls.split(',').next().unwrap().to_owned())
        };
        let notifies = Permitted::ask(self.url).has("eval get del publish");
        let guard = self.call(client.acquire(ONE[0])).await?;
        let waiter = self.builder().connect().await.unwrap();
        let retry = Retry { attempts: None, delay_min: ms(1), delay_max: ms(1) };
        assert!(waiter.try_acquire(ONE[0]).await.unwrap_err().is_taken());
        let (lock, before) = (waiter.lock(ONE[0]).retry(retry), published());
        let (next, released) = tokio::join!(lock.acquire(), guard.release());
        assert!(released.unwrap().unsettled.is_empty());
        assert!(!notifies || published() != before);
        assert!(next.unwrap().release().await.unwrap().unsettled.is_empty());
        Ok(())
    }
}

/// The rules that an error names: the library's own, or the command that the server has refused.
fn rules_in(error: &str) -> Vec<String> {
    let words = error
        .split([' ', ')'])
        .map(|word| word.trim_end_matches(':'))
        .filter(|word| word.starts_with(['+', '~']));
    let rules: Vec<String> = words.map(str::to_owned).collect();
    let refused = error.split('\'').nth(1).map(|command| format!("+{command}"));
    if rules.is_empty() { Vec::from_iter(refused) } else { rules }
}

/// Returns how often the use was refused until it worked.
async fn try_use(server: &Server, other: &Client, rules: &str, usage: Use) -> usize {
    let url = create_user(server, rules);
    let mut trial = Trial { server, other, usage, url: &url, client: None, ticket: None };
    let mut errors = Vec::new();
    loop {
        let is_enough = Permitted::ask(&url).is_enough_for(usage);
        let result = trial.run().await;
        assert_eq!(
            result.is_ok(),
            is_enough,
            "{usage:?} with {rules}: {result:?} after {errors:?}"
        );
        let Err(error) = result else { break };
        let mut named = rules_in(&error);
        named.retain(|rule| rule.starts_with('+') || !rules.starts_with("~*"));
        assert!(!named.is_empty(), "{usage:?} with {rules}: {error}");
        permit(server, &named.join(" "));
        errors.push(error);
        // Each call is refused once at most. The calls are to connect, to acquire, and to extend. Besides, the
        // server itself may refuse one command: `SELECT`, `XADD` or `WAIT`.
        let calls: BTreeSet<_> = errors.iter().map(|it| call_of(it)).collect();
        assert_eq!(calls.len(), errors.len(), "{usage:?} with {rules}: {errors:#?}");
    }
    assert!(trial.client.take().unwrap().shutdown().await.unwrap().unsettled.is_empty());
    assert_eq!(trial.stored(), 0, "{usage:?} with {rules}");
    errors.len()
}

/// What an error says was refused.
fn call_of(error: &str) -> &'static str {
    let signs =
        ["'select'", "XADD on", "'wait'", "nodes can be used", "not acquired", "not renewed"];
    signs.into_iter().find(|sign| error.contains(sign)).unwrap_or_else(|| panic!("{error}"))
}

async fn try_everything(program: Program) {
    if !is_installed(program) {
        return;
    }
    let server = Server::start_program(program);
    let _replica = Replica::start(&server).unwrap();
    let other = builder(&server.url()).connect().await.unwrap();
    let mut monitor = Monitor::start(&server);
    let mut variants = BTreeSet::new();
    for set in sets_of_rules(&server) {
        // The last round takes nothing away.
        for left_out in 0..=set.len() {
            let rules = set.iter().enumerate().filter(|(at, _)| *at != left_out);
            let rules: Vec<&str> = rules.map(|(_, rule)| rule.as_str()).collect();
            variants.insert(format!("{KEYS} {}", rules.join(" ")));
        }
        variants.insert(format!("~lock:* {}", set.join(" ")));
        // Where the keys of the probes are permitted, the server is asked in another way.
        variants.insert(format!("~* &* {}", set.join(" ")));
    }
    let (mut refusals, mut conditional_sets) = (0, Vec::new());
    for rules in &variants {
        for usage in USES {
            refusals += try_use(&server, &other, rules, usage).await;
        }
        conditional_sets.extend(monitor.conditional_sets(&server));
    }
    assert!(refusals > 0);
    // Valkey shows that the monitor would see the command.
    assert_eq!(conditional_sets.is_empty(), program != Program::Valkey9_1, "{conditional_sets:?}");
}

#[tokio::test]
#[ignore = "slow"]
async fn on_the_installed_redis() {
    try_everything(Program::Redis).await;
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn on_redis_6_2() {
    try_everything(Program::Redis6_2).await;
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn on_redis_8_0() {
    try_everything(Program::Redis8_0).await;
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn on_redis_8_6() {
    try_everything(Program::Redis8_6).await;
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn on_valkey_8_1() {
    try_everything(Program::Valkey).await;
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn on_valkey_9_1() {
    try_everything(Program::Valkey9_1).await;
}
