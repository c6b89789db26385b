//! A home-made lock, for the tests of `leasehold test`. It is correct, apart from the mistakes that its
//! arguments name. Others change its jobs: `ttl=MS`, `steps=N`, `workers=N`, `jobs=N`, `own_keys`,
//! `random`, `silent`, `ledger`, `names_key`, `heartbeat` and `fixtures`. With `stops`, any failed renewal ends
//! the work. With `evalsha`, a renewal names its script by the digest, and sends the text if that fails. The
//! mistake `spins` needs `setnx`. With `no_renewal`, nothing renews. The lock is a sorted set with `zset`, and has a
//! deadline in its value with `deadline`. A job takes a second key with `two_keys`. With `ticks`, each step and each
//! failed try print the same line. With `imports`, a careless job follows under a key that looks like a cache entry.
//! With `progress`, each renewal stores a new value. With `reads`, a job begins by reading another key.
//! With `denied_by_error`, a denial is an error reply. With `serves`, it stays when its jobs are done. With `framework`, it
//! has a payload, a mutex and counters beside its lock, as a queue has. With `json`, it logs names as JSON. With
//! `queued`, each job has another number. With `late_timer`, the renewer begins after the first step. With `reports`,
//! a job under another lock follows. With `reads_afterwards`, the holder reads its key after the release.
#![allow(clippy::print_stdout, clippy::disallowed_methods, reason = "it is a user's program")]

use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, sleep};
use std::time::{Duration, Instant, SystemTime};

const STEP: Duration = Duration::from_millis(100);
const RELEASE: &str =
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";
const RENEW: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then \
    return redis.call('pexpire', KEYS[1], ARGV[2]) end return 0";
const RENEW_OR_CREATE: &str = "if (redis.call('get', KEYS[1]) or ARGV[1]) == ARGV[1] then \
    redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[2]) return 1 end return 0";

const TAKE_MEMBER: &str = "redis.call('zremrangebyscore', KEYS[1], 0, ARGV[3]) \
    if redis.call('zcard', KEYS[1]) > 0 then return 0 end \
    return redis.call('zadd', KEYS[1], ARGV[3] + ARGV[2], ARGV[1])";
const TAKE_OVER: &str = "if tonumber(redis.call('hget', KEYS[1], 'until') or 0) > tonumber(ARGV[3]) then \
    return 0 end redis.call('hset', KEYS[1], 'owner', ARGV[1], 'until', ARGV[3] + ARGV[2]) \
    if ARGV[4] ~= '0' then redis.call('pexpire', KEYS[1], ARGV[4]) end return 1";
const TAKE_OR_BREAK: &str = "if ARGV[3] == 'false' and redis.call('exists', KEYS[1]) == 1 then return 0 end \
    return redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[2])";
const TAKE_OR_FAIL: &str =
    "return redis.call('set', KEYS[1], ARGV[1], 'nx', 'px', ARGV[2]) or redis.error_reply('taken')";
const IF_OWN: &str =
    "if not string.find(redis.call('get', KEYS[1]) or '', ARGV[1]) then return 0 end";
const GIVE_BACK: &str = "if redis.call('hget', KEYS[1], 'owner') == ARGV[1] then \
    return redis.call('del', KEYS[1]) end return 0";

fn has(word: &str) -> bool {
    std::env::args().any(|argument| argument == word)
}

fn number(name: &str, default: u64) -> u64 {
    let value = |argument: String| argument.strip_prefix(name)?.strip_prefix('=')?.parse().ok();
    std::env::args().find_map(value).unwrap_or(default)
}

fn random() -> u64 {
    RandomState::new().hash_one(())
}

fn value(token: &str) -> String {
    if has("progress") { format!("{token} at {:016x}", random()) } else { token.to_owned() }
}

fn tick() {
    if has("ticks") {
        println!("tick");
    }
    sleep(STEP);
}

/// The first line of the reply to one request, on a connection of its own.
fn ask(node: &str, words: &[&str]) -> io::Result<String> {
    ask_on(&connect(node)?, words)
}

fn connect(node: &str) -> io::Result<TcpStream> {
    TcpStream::connect(node.trim_start_matches("redis://"))
}

fn ask_on(mut stream: &TcpStream, words: &[&str]) -> io::Result<String> {
    stream.set_read_timeout((!has("no_timeout")).then_some(Duration::from_millis(600)))?;
    let bulks: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
    stream.write_all(format!("*{}\r\n{bulks}", words.len()).as_bytes())?;
    let mut reader = BufReader::new(stream);
    let mut line = String::new();
    reader.read_line(&mut line)?;
    if line.starts_with('$') && !line.starts_with("$-1") {
        line.clear();
        reader.read_line(&mut line)?;
    }
    if line.is_empty() || line.starts_with('-') && !has("trusts_errors") {
        return Err(io::Error::other(line));
    }
    Ok(line.trim().to_owned())
}

fn nodes() -> Vec<String> {
    std::env::var("REDIS_URLS").unwrap_or_default().split(',').map(str::to_owned).collect()
}

/// Whether a majority agrees; `None` if errors leave that open.
fn vote(request: impl Fn(&str) -> io::Result<String> + Sync) -> Option<bool> {
    let nodes = nodes();
    let replies: Vec<io::Result<String>> = thread::scope(|scope| {
        let asking: Vec<_> = nodes.iter().map(|node| scope.spawn(|| request(node))).collect();
        asking.into_iter().filter_map(|thread| thread.join().ok()).collect()
    });
    let refusals = replies.iter().flatten().filter(|reply| [":0", "$-1"].contains(&reply.as_str()));
    let refusals = refusals.count();
    let majority = if has("one_suffices") { 1 } else { nodes.len() / 2 + 1 };
    let needed = if has("needs_all") { nodes.len() } else { majority };
    let is_granted = replies.iter().flatten().count() - refusals >= needed;
    (is_granted || refusals > nodes.len() - needed).then_some(is_granted)
}

#[derive(Clone)]
struct Lease {
    key: String,
    token: String,
    ttl: Duration,
    valid_until: Arc<Mutex<Instant>>,
}

impl Lease {
    fn acquire(key: &str) -> Option<Lease> {
        let ttl = Duration::from_millis(number("ttl", 2_000));
        let ms = ttl.as_millis().to_string();
        let first = Instant::now();
        let first_token = format!("{:016x}", random());
        loop {
            let began = Instant::now();
            let token = if has("constant_token") {
                "locked".to_owned()
            } else if has("reuses_token") {
                first_token.clone()
            } else {
                format!("{:016x}", random())
            };
            let granted = vote(|node| {
                if has("zset") || has("deadline") {
                    let now = SystemTime::UNIX_EPOCH
                        .elapsed()
                        .unwrap_or_default()
                        .as_millis()
                        .to_string();
                    let script = if has("zset") { TAKE_MEMBER } else { TAKE_OVER };
                    let key_ttl = number("key_ttl", 0).to_string();
                    return ask(node, &["EVAL", script, "1", key, &token, &ms, &now, &key_ttl]);
                }
                if has("denied_by_error") {
                    return ask(node, &["EVAL", TAKE_OR_FAIL, "1", key, &token, &ms]);
                }
                if has("breaks_lock") {
                    let is_overdue = (first.elapsed() > 8 * STEP).to_string();
                    return ask(node, &["EVAL", TAKE_OR_BREAK, "1", key, &token, &ms, &is_overdue]);
                }
                if !has("setnx") {
                    let reply = ask(node, &["SET", key, &value(&token), "NX", "PX", &ms]);
                    let is_refused =
                        reply.as_ref().is_err_and(|it| it.to_string().starts_with('-'));
                    static WAS_REFUSED: AtomicBool = AtomicBool::new(false);
                    let follows_refusal = WAS_REFUSED.swap(is_refused, Ordering::Relaxed);
                    let is_lost = reply.is_err() && !is_refused;
                    if has("trusts_loss_after_refusal") && follows_refusal && is_lost {
                        return Ok(":1".to_owned());
                    }
                    return reply;
                }
                let stream = connect(node)?;
                let mut reply = ask_on(&stream, &["SETNX", key, &token])?;
                // On a busy machine, a new thread and connection for each try would be a pause.
                while has("spins") && reply == ":0" && began.elapsed() < 5 * STEP {
                    reply = ask_on(&stream, &["SETNX", key, &token])?;
                }
                if reply == ":1" { ask(node, &["PEXPIRE", key, &ms]) } else { Ok(reply) }
            });
            let gives_up = has("works_anyway") && first.elapsed() > 5 * STEP;
            let start = if has("counts_from_reply") || gives_up { Instant::now() } else { began };
            let valid_until = Arc::new(Mutex::new(start + ttl));
            let lease = Lease { key: key.to_owned(), token, ttl, valid_until };
            if granted == Some(true) && lease.is_valid() || gives_up {
                return Some(lease);
            }
            if has("cleanup_del") && granted.is_none() {
                vote(|node| ask(node, &["DEL", key]));
            } else if !has("no_cleanup") {
                lease.release();
            }
            if has("tries_once") || first.elapsed() > Duration::from_secs(20) {
                return None;
            }
            tick();
        }
    }

    fn script(&self, text: &str, token: &str, digests: &[String]) -> Option<bool> {
        let ms = self.ttl.as_millis().to_string();
        let (verb, name) = digests.first().map_or(("EVAL", text), |digest| ("EVALSHA", digest));
        vote(|node| {
            let run = |verb, script| ask(node, &[verb, script, "1", &self.key, token, &ms]);
            match run(verb, name) {
                Err(error) if has("evalsha") && error.to_string().starts_with("-NOSCRIPT") => {
                    run("EVAL", text)
                }
                reply => reply,
            }
        })
    }

    fn renew(&self, digests: &[String]) -> Option<bool> {
        if has("blind_expire") {
            return vote(|node| {
                ask(node, &["PEXPIRE", &self.key, &self.ttl.as_millis().to_string()])
            });
        }
        if has("progress") {
            let script =
                format!("{IF_OWN} redis.call('set', KEYS[1], ARGV[2], 'px', 2000) return 1");
            let value = value(&self.token);
            return vote(|node| ask(node, &["EVAL", &script, "1", &self.key, &self.token, &value]));
        }
        let token = if has("empty_token") { "" } else { &self.token };
        self.script(if has("recreates") { RENEW_OR_CREATE } else { RENEW }, token, digests)
    }

    /// Whether it has deleted the key.
    fn release(&self) -> Option<bool> {
        if has("plain_del") {
            vote(|node| ask(node, &["DEL", &self.key]))
        } else if has("get_then_del") {
            vote(|node| {
                let is_own = ask(node, &["GET", &self.key])? == self.token;
                if is_own { ask(node, &["DEL", &self.key]) } else { Ok(":0".to_owned()) }
            })
        } else if has("zset") {
            vote(|node| ask(node, &["ZREM", &self.key, &self.token]))
        } else if has("progress") {
            self.script(&format!("{IF_OWN} return redis.call('del', KEYS[1])"), &self.token, &[])
        } else if has("cooldown") {
            vote(|node| {
                ask(node, &["EVAL", &format!("{RENEW} "), "1", &self.key, &self.token, "300"])
            })
        } else if has("reads_afterwards") {
            let released = self.script(RELEASE, &self.token, &[]);
            vote(|node| ask(node, &["GET", &self.key]));
            released
        } else {
            let token = if has("wrong_release") { "another" } else { &self.token };
            self.script(if has("deadline") { GIVE_BACK } else { RELEASE }, token, &[])
        }
    }

    fn is_valid(&self) -> bool {
        self.valid_until.lock().is_ok_and(|until| Instant::now() < *until)
    }

    fn set_valid_until(&self, time: Instant) {
        if let Ok(mut until) = self.valid_until.lock() {
            *until = time;
        }
    }

    /// Renews until the sender of `stop` is dropped.
    fn keep(&self, stop: &mpsc::Receiver<()>) {
        let loaded = nodes().into_iter().filter(|_| has("only_evalsha") || has("evalsha"));
        let digests: Vec<String> =
            loaded.flat_map(|node| ask(&node, &["SCRIPT", "LOAD", RENEW])).collect();
        if has("late_timer") {
            sleep(STEP);
        }
        let mut began = Instant::now();
        while !has("no_renewal")
            && stop.recv_timeout((self.ttl / 4).saturating_sub(began.elapsed()))
                == Err(mpsc::RecvTimeoutError::Timeout)
        {
            began = Instant::now();
            match self.renew(&digests) {
                Some(true) => self.set_valid_until(began + self.ttl),
                _ if has("stops") => {
                    println!("the lock is lost");
                    return self.set_valid_until(began);
                }
                Some(false) => {
                    if !has("quiet_renewer") {
                        println!("the lock is already taken");
                    }
                    self.set_valid_until(began);
                }
                None if has("renewer_quits") => return,
                None if has("releases_on_error") => {
                    self.release();
                    return;
                }
                None => {}
            }
        }
    }
}

fn job(key: &str, is_leaked: bool) -> bool {
    let Some(lease) = Lease::acquire(key) else { return false };
    if has("two_keys") {
        let Some(second) = Lease::acquire("lock:customer") else {
            return has("leaves_first") || lease.release().is_some();
        };
        second.release();
    }
    if has("reads") {
        let _ = ask(&nodes()[0], &["GET", "schema"]);
    }
    if has("releases_first") {
        lease.release();
    }
    let (stop, stopped) = mpsc::channel();
    let renewing = lease.clone();
    let renewer = thread::spawn(move || renewing.keep(&stopped));
    if is_leaked {
        sleep(2 * lease.ttl);
        std::process::exit(0);
    }
    let queued = has("queued").then(|| ask(&nodes()[0], &["INCR", "jobs"]).unwrap_or_default());
    if has("framework") {
        let _ = ask(&nodes()[0], &["INCR", "tries"]);
        restore_jobs();
    }
    let steps = number("steps", 32);
    let steps = if has("random") { 1 + random() % steps } else { steps };
    let is_late = |step: u64| has("deaf_upload") && step >= steps / 3;
    let is_unchecked = |step: u64| {
        has("deaf") || has("degrades") || has("checks_batches") && !step.is_multiple_of(4)
    };
    let goes_on = |step: &u64| is_unchecked(*step) || is_late(*step) || lease.is_valid();
    for step in (0..steps).take_while(goes_on) {
        if has("ledger") {
            let _ = ask(&nodes()[0], &["INCR", "charged"]);
        } else if is_late(step) {
            println!("upload {step}");
        } else if has("degrades") {
            println!(
                "{} charging order {step}",
                if lease.is_valid() { "leader" } else { "degraded" }
            );
        } else if has("json") {
            let name: String = (0..6).map(|_| char::from(b'a' + (random() % 8) as u8)).collect();
            println!(r#"{{"level": "info", "msg": "charging", "customer": "{name} and sons"}}"#);
        } else if let Some(job) = &queued {
            println!("job{job} has reached step {step}");
        } else if has("names_key") {
            println!("step {step} of job {}", key.trim_start_matches("orders:"));
        } else if !has("silent") {
            println!("charging order {step}");
        }
        tick();
    }
    drop(stop);
    if !has("unjoined") {
        let _ = renewer.join();
    }
    let is_released = has("releases_first") || lease.release() == Some(true);
    if has("cooldown") {
        sleep(6 * STEP);
    }
    is_released || !has("raises")
}

/// What a broker does now and then, under a mutex of its own.
fn restore_jobs() {
    let (node, token) = (&nodes()[0], format!("{:016x}", random()));
    let _ = ask(node, &["SET", "unacked_mutex", &token, "NX", "PX", "300000"]);
    let _ = ask(node, &["EVAL", RELEASE, "1", "unacked_mutex", &token]);
}

/// With `caches`, it ignores who has the key.
fn import() {
    let node = &nodes()[0];
    let reply = ask(node, &["SET", "import:running", "1", "NX", "PX", "2000"]);
    if has("caches") || reply.is_ok_and(|reply| reply == "+OK") {
        for row in 0..10 {
            println!("importing row {row}");
            sleep(STEP);
        }
        let _ = ask(node, &["DEL", "import:running"]);
    }
}

/// What tests do before their cases: one leaves a long lease, and one plants another holder.
fn fixtures() {
    let node = &nodes()[0];
    let _ = ask(node, &["SET", "orders:1", "left over", "NX", "PX", "60000"]);
    let _ = ask(node, &["FLUSHDB"]);
    let _ = ask(node, &["SET", "orders:42", "another holder", "PX", "60000"]);
    let _ = ask(node, &["DEL", "orders:42"]);
}

fn main() {
    if has("fixtures") {
        fixtures();
    }
    if has("heartbeat") {
        thread::spawn(|| {
            for beat in 1..u64::MAX {
                sleep(STEP);
                println!("still here after {beat} beats");
            }
        });
    }
    if has("framework") {
        let _ = ask(&nodes()[0], &["SET", "job:7", "payload", "NX", "PX", "86400000"]);
    }
    let worker = |worker: u64| {
        let order = if has("own_keys") { worker } else { 42 };
        let key = format!("orders:{}", if has("random_key") { random() } else { order });
        (0..number("jobs", 1)).all(|index| job(&key, has("leaks") && index > 0))
    };
    let is_done = thread::scope(|scope| {
        let workers: Vec<_> =
            (0..number("workers", 1)).map(|index| scope.spawn(move || worker(index))).collect();
        workers.into_iter().all(|worker| worker.join().unwrap_or(false))
    });
    let is_done = is_done && (!has("reports") || job("lock:report", false));
    if has("imports") && is_done {
        import();
    }
    if has("fixtures") {
        let _ = ask(&nodes()[0], &["DEL", "orders:42"]);
    }
    if has("framework") {
        let _ = ask(&nodes()[0], &["DEL", "job:7"]);
    }
    while has("serves") {
        sleep(STEP);
    }
    std::process::exit(i32::from(!is_done));
}
