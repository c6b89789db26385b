//! The code that `leasehold explain` shows. Its lines fit a terminal of 60 columns.

/// What a fix changes. Lists of failures are grouped by it, in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Deadline,
    Stop,
    Token,
    Acquire,
    Transaction,
    Errors,
    Servers,
    Failover,
}

impl Kind {
    pub(super) fn title(self) -> &'static str {
        match self {
            Kind::Deadline => "Stop the work when its lease ends",
            Kind::Stop => "Stop the renewer, then release",
            Kind::Token => "Renew and release only your own token, with a fixed TTL",
            Kind::Acquire => "Acquire with one command, and work only after a grant",
            Kind::Transaction => "Read, write and commit under the lock",
            Kind::Errors => "Handle errors and missing servers",
            Kind::Servers => "Let the servers keep their keys",
            Kind::Failover => "Wait for replicas, or fence the writes",
        }
    }
}

/// A few lines that fix a failure, or find out more about it.
#[derive(Clone, Copy)]
pub(super) struct Fix {
    pub(super) kind: Kind,
    pub(super) language: &'static str,
    pub(super) code: &'static str,
    /// Whether the recipes have this fix.
    pub(super) is_in_recipes: bool,
}

const fn fix(kind: Kind, language: &'static str, code: &'static str) -> Fix {
    Fix { kind, language, code, is_in_recipes: false }
}

const fn part_of_recipes(kind: Kind, code: &'static str) -> Fix {
    Fix { kind, language: "pseudo-code", code, is_in_recipes: true }
}

pub(super) const JOIN: Fix = part_of_recipes(
    Kind::Stop,
    "\
work()
renewer.cancel()
renewer.join()      # waits for a renewal in flight
release(key, token)",
);

pub(super) const DEADLINE: Fix = part_of_recipes(
    Kind::Deadline,
    "\
# In the renewer:
sent = clock.now()
if renew(key, token, ttl):
    deadline = sent + ttl - margin

# In the work, before each step:
if clock.now() >= deadline:
    stop the work",
);

pub(super) const RELEASE: Fix = fix(
    Kind::Token,
    "Lua",
    r#"-- EVAL script 1 KEY TOKEN
if redis.call("GET", KEYS[1]) == ARGV[1] then
  return redis.call("DEL", KEYS[1])
end
return 0"#,
);

pub(super) const RENEW: Fix = fix(
    Kind::Token,
    "Lua",
    r#"-- EVAL script 1 KEY TOKEN TTL_MS
if redis.call("GET", KEYS[1]) == ARGV[1] then
  return redis.call("PEXPIRE", KEYS[1], ARGV[2])
end
return 0"#,
);

pub(super) const ACQUIRE: Fix =
    fix(Kind::Acquire, "Redis commands", "SET lock:orders:42 TOKEN NX PX 8000");

pub(super) const TRIES: Fix = part_of_recipes(
    Kind::Acquire,
    "\
repeat until your time is up:
    token = random()    # a new one for each try
    if SET key token NX PX ttl replies OK:
        return token
    release(key, token) # it may have been set
    sleep(random(50 ms, 150 ms))
fail without doing the work",
);

pub(super) const FENCE: Fix = fix(
    Kind::Failover,
    "SQL",
    "\
-- :token grows with each grant of the lock.
UPDATE orders SET state = :state, fence = :token
WHERE id = :id AND fence <= :token;",
);

pub(super) const FINALLY: Fix = part_of_recipes(
    Kind::Stop,
    "\
token = acquire(key)
renewer = start_renewer(key, token)
try:
    work()
finally:
    renewer.cancel()
    renewer.join()
    release(key, token)",
);

pub(super) const RETRY: Fix = part_of_recipes(
    Kind::Deadline,
    "\
every ttl / 3, until cancelled:
    sent = clock.now()
    reply = renew(key, token, ttl)
    if reply is 1: deadline = sent + ttl - margin
    if reply is 0: stop the work
    if reply is an error: try again soon
# The work also stops at the deadline.",
);

pub(super) const RENEW_BETWEEN_STEPS: Fix = fix(
    Kind::Deadline,
    "pseudo-code",
    "\
for each step of the work:
    if a renewal is due:
        # Waits for the result, so nothing works meanwhile.
        if not renew(key, token, ttl): return
    if clock.now() >= deadline: return
    do the step",
);

pub(super) const ONLY_GRANTED: Fix = part_of_recipes(
    Kind::Acquire,
    r#"try:
    granted = acquire(key)
except RedisError:
    granted = false
if not granted:
    return error("not locked")
work()"#,
);

pub(super) const MAJORITY: Fix = fix(
    Kind::Errors,
    "pseudo-code",
    "\
sent = clock.now()
replies = ask all servers at once, wait ttl / 20
granted = count(replies that are OK) > servers / 2
if not granted or clock.now() >= sent + ttl - margin:
    release on all servers, and fail",
);

pub(super) const WAIT: Fix = fix(
    Kind::Failover,
    "Redis commands",
    "\
SET lock:orders:42 TOKEN NX PX 8000
WAIT 2 400    # on the same connection; 2 replicas
# Work only if SET replies OK and WAIT replies 2. WAIT also
# succeeds after a denied SET. Renew likewise.",
);

pub(super) const FSYNC: Fix = fix(
    Kind::Servers,
    "configuration",
    "\
# redis.conf. This helps against a restart only. For a failover,
# see `leasehold explain write_not_replicated`.
appendonly yes
appendfsync always",
);

pub(super) const SLEW: Fix = fix(
    Kind::Servers,
    "configuration",
    "\
# chrony.conf: step the clock only at boot
makestep 1 3

# lock.toml: `leasehold check` and `sim` tell whether your lock survives your clocks
[clocks]
drift = \"200ppm\"
jump = \"5s\"",
);

pub(super) const ERRORS: Fix =
    fix(Kind::Errors, "Redis commands", "INFO errorstats    # OOM, READONLY, MISCONF, ...");

pub(super) const MIN_REPLICAS: Fix = fix(
    Kind::Failover,
    "configuration",
    "\
# redis.conf, with two or more replicas. With only one, it would
# refuse all writes after its promotion.
min-replicas-to-write 1
# An old primary that is cut off from all its replicas still grants
# locks for this many seconds; the default is 10.
min-replicas-max-lag 2",
);

pub(super) const KEY_PERMISSIONS: Fix = fix(
    Kind::Servers,
    "Redis commands",
    "\
# Other users get no access to lock:*
ACL SETUSER cleaner resetkeys ~cache:*",
);

pub(super) const NO_FLUSH: Fix =
    fix(Kind::Servers, "Redis commands", "ACL SETUSER app -flushall -flushdb -swapdb");

pub(super) const NO_EVICTION: Fix = fix(
    Kind::Servers,
    "configuration",
    "\
# redis.conf
maxmemory-policy noeviction",
);

pub(super) const SERVER_HISTORY: Fix = fix(
    Kind::Servers,
    "Redis commands",
    "\
INFO stats         # evicted_keys
INFO server        # uptime_in_seconds
INFO errorstats    # refused writes",
);

pub(super) const SLOW_LOG: Fix = fix(
    Kind::Servers,
    "Redis commands",
    "\
SLOWLOG GET 10
LATENCY DOCTOR",
);

pub(super) const BALANCED: Fix = fix(
    Kind::Stop,
    "pseudo-code",
    "\
lock.lock()
try:
    work()
finally:
    lock.unlock()    # once for each lock()",
);

pub(super) const INSPECT_KEY: Fix = fix(
    Kind::Acquire,
    "Redis commands",
    "\
PTTL lock:orders:42    # -1: it has no TTL
TYPE lock:orders:42",
);

pub(super) const CHECKED_RELEASE: Fix = fix(
    Kind::Token,
    "pseudo-code",
    r#"token = acquire(key)
work()
if release(key, token) != 1:    # same key, same token
    report("the lock was not ours")"#,
);

pub(super) const ONE_CONNECTION: Fix = fix(
    Kind::Stop,
    "pseudo-code",
    "\
connection.send(SET key token NX PX ttl)
if no reply comes in time:
    # One connection keeps the order of commands.
    connection.send(release(key, token))",
);

pub(super) const SHORT_HOLD: Fix = fix(
    Kind::Acquire,
    "pseudo-code",
    "\
data = prepare()    # outside the lock
with lock(key, wait = 30 s):
    commit(data)",
);

pub(super) const DEADLINE_AND_FENCE: Fix = part_of_recipes(
    Kind::Deadline,
    "\
# In the renewer:
sent = clock.now()
if renew(key, token, ttl):
    deadline = sent + ttl - margin

# In the work, before each step:
if clock.now() >= deadline:
    stop the work

# In the storage, for the step in flight:
if write.token < greatest token seen:
    reject the write",
);

pub(super) const CHECKED_GRANT: Fix = part_of_recipes(
    Kind::Deadline,
    "\
sent = clock.now()    # before the request
granted = acquire(key, token, ttl)
deadline = sent + ttl - margin
if not granted or clock.now() >= deadline:
    release(key, token), and fail",
);

pub(super) const EVAL_AGAIN: Fix = fix(
    Kind::Errors,
    "pseudo-code",
    "\
reply = EVALSHA sha 1 key token
if reply is the error NOSCRIPT:
    reply = EVAL script 1 key token",
);

pub(super) const MARGIN: Fix = fix(
    Kind::Deadline,
    "pseudo-code",
    "\
# The margin covers clocks that differ by 1%.
margin = ttl * 0.01 + 2 ms
deadline = sent + ttl - margin",
);

pub(super) const LATE_REPLY: Fix = part_of_recipes(
    Kind::Deadline,
    "\
reply = renew(key, token, ttl)
if clock.now() >= deadline:
    stop the work    # whatever the reply says
else if reply is 1:
    deadline = sent + ttl - margin",
);

pub(super) const LEASE_LOST: Fix = fix(
    Kind::Errors,
    "pseudo-code",
    r#"if renew(key, token, ttl) is refused:
    log("lease lost")    # taken, expired or gone
    stop the work"#,
);

pub(super) const JOIN_UNLOCKED: Fix = part_of_recipes(
    Kind::Stop,
    "\
renewer.cancel()
renewer.join()      # with no mutex held
release(key, token)",
);

pub(super) const TIMEOUT: Fix = fix(
    Kind::Stop,
    "Python",
    "\
# With redis-py, for a TTL of 8 s:
redis.Redis(host, socket_timeout=0.4)",
);

pub(super) const ODD_SERVERS: Fix =
    fix(Kind::Errors, "pseudo-code", "servers = [a, b, c]    # 1, 3 or 5");

pub(super) const RELEASE_EVERYWHERE: Fix = fix(
    Kind::Stop,
    "pseudo-code",
    "\
if the try failed or the work has ended:
    for server in all servers:    # also silent ones
        release(server, key, token)",
);

pub(super) const COMPARE_CLOCKS: Fix = fix(
    Kind::Failover,
    "shell",
    "\
# The results must agree:
redis-cli -h primary TIME
redis-cli -h replica TIME",
);

pub(super) const SHARED_KEY: Fix = fix(
    Kind::Acquire,
    "pseudo-code",
    "\
key = \"lock:orders:\" + order.id    # the same in every instance
token = random()                   # only the value differs",
);

pub(super) const QUIET_RELEASE: Fix = fix(
    Kind::Errors,
    "pseudo-code",
    "\
try:
    release(key, token)
except error:
    log(error)    # the work is done, and the key expires",
);

pub(super) const TRANSACTION: Fix = fix(
    Kind::Transaction,
    "pseudo-code",
    "\
with lock(\"order:42\"):
    with transaction():    # begins after the grant
        order = read(42)   # again, if it was read before
        if not order.is_paid:
            charge(order)
            mark_paid(order)
    # committed here, and only then released",
);
