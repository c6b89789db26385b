//! Tests of the public interface, with the bytes that clients send.
#![allow(clippy::unwrap_used, reason = "these are tests")]

use std::collections::BTreeSet;
use std::time::Duration;

use leasehold_protocol::scripts::EXTEND;
use leasehold_simulated_redis::*;

/// A server and the time.
struct Test {
    server: Server,
    now: Duration,
}

const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

impl Test {
    fn with(options: Options) -> Test {
        Test { server: Server::new(options), now: Duration::ZERO }
    }

    fn new(version: Version) -> Test {
        Test::with(Options { version, ..Options::default() })
    }

    fn send(&mut self, id: ConnectionId, bytes: &[u8]) -> String {
        self.server.receive(self.now, id, bytes);
        self.output(id)
    }

    /// What was written to a connection, with spaces for line breaks.
    fn output(&mut self, id: ConnectionId) -> String {
        let mut out = Vec::new();
        self.server.take_output(id, &mut out);
        String::from_utf8(out).unwrap().replace("\r\n", " ").trim_end().to_owned()
    }

    /// Runs a command whose arguments are separated by spaces.
    fn ask(&mut self, id: ConnectionId, command: &str) -> String {
        self.send(id, format!("{command}\r\n").as_bytes())
    }

    /// Runs commands one after the other and compares their replies.
    fn check(&mut self, id: ConnectionId, exchange: &[(&str, &str)]) {
        for (command, reply) in exchange {
            assert_eq!(self.ask(id, command), *reply, "{command}");
        }
    }
}

#[test]
fn a_key_exists_until_the_millisecond_of_its_expiry_is_over() {
    for (version, last_us) in
        [(Version::REDIS_7_0, 10_999), (Version::VALKEY_9_1, 10_999), (Version::REDIS_8_6, 9_999)]
    {
        let mut test = Test::new(version);
        let id = test.server.connect();
        test.now = Duration::from_micros(900);
        test.check(id, &[("SET k v PX 10", "+OK")]);
        let gone = Duration::from_micros(last_us + 1);
        assert_eq!(test.server.next_expiry(), Some(gone));
        test.now = gone - Duration::from_micros(1);
        assert_eq!(test.server.keys(test.now).count(), 1);
        test.check(id, &[("SET k w NX", "$-1"), ("EXISTS k", ":1")]);
        test.now = gone;
        assert_eq!(test.server.keys(test.now).count(), 0);
        test.check(id, &[("EXISTS k", ":0"), ("SET k w NX", "+OK"), ("PTTL k", ":-1")]);
    }
}

#[test]
fn keys_expire_by_the_clock_of_the_server() {
    let mut test = Test::new(Version::REDIS_7_0);
    let id = test.server.connect();
    test.server.clock().set_drift(Duration::ZERO, 1_000_000);
    test.check(id, &[("SET k v PX 99", "+OK")]);
    assert_eq!(test.server.next_expiry(), Some(ms(50)));
    test.server.clock().step(-50_000);
    assert_eq!(test.server.next_expiry(), Some(ms(75)));
    test.now = ms(74);
    test.check(id, &[("PTTL k", ":1")]);
    let keys: Vec<StoredKey<'_>> = test.server.keys(test.now).collect();
    let stored = StoredKey { database: 0, name: b"k", value: Some(b"v"), ttl: Some(ms(1)) };
    assert_eq!(keys, [stored]);
}

#[test]
fn locks_work_without_scripts() {
    let mut redis = Test::new(Version::REDIS_8_6);
    let id = redis.server.connect();
    redis.check(
        id,
        &[
            ("SET k a NX PX 100 GET", "$-1"),
            ("SET k b NX PX 100 GET", "$1 a"),
            ("SET k b IFEQ b PX 500 GET", "$1 a"),
            ("SET k a IFEQ a PX 500 GET", "$1 a"),
            ("PTTL k", ":500"),
            ("SET k a IFEQ a", "+OK"),
            ("PTTL k", ":-1"),
            ("DELEX k IFEQ b", ":0"),
            ("DELEX k IFEQ a", ":1"),
            ("DELEX k IFEQ a", ":0"),
            ("SET k a IFEQ a", "$-1"),
            ("MSETEX 2 a t b t NX PX 100", ":1"),
            ("MSETEX 2 b t c t NX PX 100", ":0"),
            ("EXISTS a b c", ":2"),
        ],
    );
    let mut valkey = Test::new(Version::VALKEY_9_1);
    let id = valkey.server.connect();
    let exchange =
        [("SET k a", "+OK"), ("DELIFEQ k b", ":0"), ("DELIFEQ k a", ":1"), ("EXISTS k", ":0")];
    valkey.check(id, &exchange);
    let mut old = Test::new(Version::VALKEY_8_0);
    let id = old.server.connect();
    let unknown = "-ERR unknown command 'DELIFEQ', with args beginning with: 'k' 'a'";
    old.check(id, &[("DELIFEQ k a", unknown), ("SET k a IFEQ a", "-ERR syntax error")]);
}

#[test]
fn states_refuse_commands() {
    let mut test = Test::new(Version::REDIS_7_0);
    let id = test.server.connect();
    test.check(id, &[("SET k v", "+OK")]);
    let cases = [
        (State::Normal, "+OK", "$1 v", ":1"),
        (State::Loading, "-LOADING", "-LOADING", "-LOADING"),
        (State::Busy, "-BUSY", "-BUSY", "-BUSY"),
        (State::OutOfMemory, "-OOM", "$1 v", ":1"),
        (State::Replica, "-READONLY", "$1 v", "-READONLY"),
        (State::MasterDown, "-READONLY", "-MASTERDOWN", "-READONLY"),
        (State::NoReplicas, "-NOREPLICAS", "$1 v", "-NOREPLICAS"),
    ];
    for (state, set, get, expire) in cases {
        test.server.set_state(state);
        for (command, expected) in [("SET k v", set), ("GET k", get), ("PEXPIRE k 100", expire)] {
            let reply = test.ask(id, command);
            assert!(reply.starts_with(expected), "{state:?}, {command}: {reply}");
        }
        assert_eq!(test.ask(id, "AUTH default any"), "+OK");
    }
}

#[test]
fn other_scripts_are_refused_clearly() {
    let mut test = Test::new(Version::REDIS_7_0);
    let id = test.server.connect();
    for command in ["EVAL return 0", "SCRIPT LOAD return"] {
        assert!(test.ask(id, command).contains("runs only the scripts of leasehold"), "{command}");
    }
    test.check(id, &[("EVALSHA 0 0", "-NOSCRIPT No matching script. Please use EVAL.")]);
}

/// Another interpreter: every script adds 1 to its key, if the user may.
#[derive(Debug)]
struct Increment;

impl ScriptEngine for Increment {
    fn compile(&mut self, _: &[u8]) -> Result<(), Text> {
        Ok(())
    }

    fn run(
        &mut self,
        script: Script<'_>,
        keys: &[&[u8]],
        _: &[&[u8]],
        redis: &mut ScriptContext<'_>,
    ) -> Reply {
        let command = [b"INCR".as_slice(), keys[0]];
        assert!(redis.is_permitted(&command));
        let sum = redis.call(&command);
        if let Reply::Error(error) = &sum {
            return redis.uncaught(error, script, 1);
        }
        Reply::Array(vec![sum, Reply::Nil])
    }
}

#[test]
fn scripts_can_have_another_interpreter() {
    let mut test = Test::with(Options { scripts: Box::new(Increment), ..Options::default() });
    let id = test.server.connect();
    let sha = "da39a3ee5e6b4b0d3255bfef95601890afd80709";
    let error =
        format!("-ERR value is not an integer or out of range script: {sha}, on @user_script:1.");
    test.send(id, b"*3\r\n$6\r\nSCRIPT\r\n$4\r\nLOAD\r\n$0\r\n\r\n");
    let run = format!("EVALSHA {sha} 1 k");
    test.check(id, &[(&run, "*2 :1 $-1"), (&run, "*2 :2 $-1"), ("SET k x", "+OK"), (&run, &error)]);
}

#[test]
fn a_transaction_runs_unless_a_watched_key_has_changed() {
    let mut test = Test::new(Version::REDIS_7_0);
    let [id, other] = [(); 2].map(|()| test.server.connect());
    let transaction = [("MULTI", "+OK"), ("SET k own", "+QUEUED"), ("GET k", "+QUEUED")];
    test.check(id, &[("SET k v PX 10", "+OK"), ("WATCH k", "+OK")]);
    test.check(id, &transaction);
    test.check(id, &[("EXEC", "*2 +OK $3 own"), ("WATCH k", "+OK")]);
    test.check(other, &[("SET k v PX 10", "+OK")]);
    test.check(id, &transaction);
    test.check(id, &[("EXEC", "*-1"), ("WATCH k", "+OK")]);
    test.now = ms(20);
    test.check(id, &transaction);
    test.check(id, &[("EXEC", "*-1"), ("MULTI", "+OK")]);
    let arity = "-ERR wrong number of arguments for 'get' command";
    let aborted = "-EXECABORT Transaction discarded because of previous errors.";
    test.check(id, &[("GET", arity), ("EXEC", aborted), ("EXISTS k", ":0")]);
}

#[test]
fn subscriptions_restrict_connections_in_resp2_only() {
    let mut test = Test::new(Version::REDIS_8_2);
    let [id, other] = [(); 2].map(|()| test.server.connect());
    test.check(id, &[("SUBSCRIBE c", "*3 $9 subscribe $1 c :1"), ("PING", "*2 $4 pong $0")]);
    assert!(test.ask(id, "GET k").starts_with("-ERR Can't execute 'get': only (P|S)SUBSCRIBE"));
    test.check(other, &[("PUBLISH c m", ":1")]);
    assert_eq!(test.server.next_ready(), Some(id));
    assert_eq!(test.output(id), "*3 $7 message $1 c $1 m");
    assert_eq!(test.server.next_ready(), None);
    assert!(test.ask(other, "HELLO 3").starts_with("%7 $6 server"));
    let message = ":2 >3 $7 message $1 c $1 m";
    let subscribed = ">3 $9 subscribe $1 c :1";
    test.check(other, &[("SUBSCRIBE c", subscribed), ("GET k", "_"), ("PUBLISH c m", message)]);
}

#[test]
fn tracking_reports_changes_and_expiry() {
    let mut test = Test::new(Version::REDIS_7_0);
    let [id, other] = [(); 2].map(|()| test.server.connect());
    test.ask(id, "HELLO 3");
    test.check(id, &[("CLIENT TRACKING ON BCAST PREFIX lock: NOLOOP", "+OK")]);
    test.check(id, &[("SET lock:b 1 PX 10", "+OK")]);
    test.check(other, &[("SET lock:a 1", "+OK"), ("SET a 1", "+OK"), ("DEL lock:c", ":0")]);
    assert_eq!(test.output(id), ">2 $10 invalidate *1 $6 lock:a");
    let expiry = test.server.next_expiry().unwrap();
    test.server.advance(expiry);
    assert_eq!(test.server.next_ready(), Some(id));
    assert_eq!(test.output(id), ">2 $10 invalidate *1 $6 lock:b");
    test.check(other, &[("FLUSHALL", "+OK")]);
    assert_eq!(test.output(id), ">2 $10 invalidate _");
}

#[test]
fn tracking_can_be_redirected_to_a_subscriber() {
    let mut test = Test::new(Version::REDIS_7_0);
    let [id, other] = [(); 2].map(|()| test.server.connect());
    test.ask(id, "SUBSCRIBE __redis__:invalidate");
    let missing = "-ERR The client ID you want redirect to does not exist";
    test.check(
        other,
        &[
            ("CLIENT TRACKING ON REDIRECT 7 BCAST PREFIX p:", missing),
            ("CLIENT TRACKING ON REDIRECT 1 BCAST PREFIX p:", "+OK"),
            ("SET p:1 1", "+OK"),
        ],
    );
    assert_eq!(test.output(id), "*3 $7 message $20 __redis__:invalidate *1 $3 p:1");
    test.check(other, &[("FLUSHALL", "+OK")]);
    assert_eq!(test.output(id), "*3 $7 message $20 __redis__:invalidate $-1");
}

#[test]
fn users_need_passwords_and_permissions() {
    let users = vec![User::new("app", "on >pw ~lock:* +@all -@dangerous").unwrap()];
    let password = Some("secret".to_owned());
    let mut test = Test::with(Options { password, users, ..Options::default() });
    let id = test.server.connect();
    let key = "-NOPERM this user has no permissions to access one of the keys used as arguments";
    let command = "-NOPERM this user has no permissions to run the 'client|kill' command";
    test.check(
        id,
        &[
            ("GET k", "-NOAUTH Authentication required."),
            ("AUTH pw", "-WRONGPASS invalid username-password pair or user is disabled."),
            ("AUTH secret", "+OK"),
            ("GET k", "$-1"),
            ("AUTH app pw", "+OK"),
            ("GET lock:a", "$-1"),
            ("GET k", key),
            ("CLIENT KILL ID 7", command),
            ("ACL WHOAMI", "$3 app"),
        ],
    );
}

#[test]
fn a_killed_connection_runs_nothing_more() {
    let mut test = Test::new(Version::REDIS_7_0);
    let [id, other] = [(); 2].map(|()| test.server.connect());
    test.server.receive(test.now, id, b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\n");
    test.check(other, &[("CLIENT KILL ID 1", ":1"), ("CLIENT KILL ID 1", ":0")]);
    assert!(!test.server.is_open(id));
    assert_eq!(test.server.next_ready(), Some(id));
    assert_eq!(test.send(id, b"v\r\n"), "");
    assert_eq!(test.server.next_ready(), None);
    test.check(other, &[("EXISTS k", ":0"), ("QUIT", "+OK")]);
    assert!(!test.server.is_open(other));
}

#[test]
fn a_restart_replaces_the_process() {
    let mut test = Test::new(Version::REDIS_7_0);
    let before = test.server.connect();
    let first = test.ask(before, "INFO server");
    let load = redis::cmd("SCRIPT").arg("LOAD").arg(EXTEND).get_packed_command();
    let sha = test.send(before, &load).replace("$40 ", "");
    test.check(before, &[("SET k v PX 5000", "+OK")]);
    test.now = ms(1_500);
    test.server.restart(test.now, true);
    test.now = ms(4_500);
    assert!(!test.server.is_open(before));
    let id = test.server.connect();
    assert_eq!(id.number(), before.number());
    assert_eq!(test.send(before, b"DEL k\r\n"), "");
    let extend = format!("EVALSHA {sha} 1 k v 9");
    assert!(test.ask(id, &extend).starts_with("-NOSCRIPT"));
    test.check(id, &[("PTTL k", ":500")]);
    let second = test.ask(id, "INFO server");
    let run_id = first.split(' ').find(|field| field.starts_with("run_id:")).unwrap();
    assert!(!second.contains(run_id) && second.contains(" uptime_in_seconds:3 "), "{second}");
    test.server.restart(test.now, false);
    assert_eq!(test.server.keys(test.now).count(), 0);
}

#[test]
fn requests_may_arrive_in_parts() {
    let input = b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\n\r\n\r\nGET k\r\n*1\r\n$4\r\nPING\r\n*x\r\n";
    let mut expected = None;
    for size in (1..=input.len()).rev() {
        let mut test = Test::new(Version::REDIS_7_0);
        let id = test.server.connect();
        input.chunks(size).for_each(|part| test.server.receive(test.now, id, part));
        assert!(!test.server.is_open(id));
        let output = test.output(id);
        assert_eq!(expected.get_or_insert_with(|| output.clone()), &output, "{size}");
    }
}

// ---- the server for data ---------------------------------------------------------------------

impl Test {
    fn for_data(seed: u64) -> (Test, ConnectionId) {
        let mut test = Test { server: Server::for_data(seed), now: Duration::ZERO };
        let id = test.server.connect();
        (test, id)
    }

    /// The strings in the reply to a command.
    fn strings(&mut self, id: ConnectionId, command: &str) -> Vec<String> {
        let reply = self.ask(id, command);
        reply.split(' ').filter(|word| !word.starts_with(['*', '$'])).map(str::to_owned).collect()
    }

    #[cfg(feature = "lua")]
    fn eval(&mut self, id: ConnectionId, script: &str) -> String {
        self.send(id, &redis::cmd("EVAL").arg(script).arg(0).get_packed_command())
    }
}

#[test]
fn the_seed_chooses_what_redis_leaves_open() {
    let reply = |seed, command| {
        let (mut test, id) = Test::for_data(seed);
        for n in 0..12 {
            test.ask(id, &format!("SADD s {n}\r\nHSET h {n} {n}\r\nZADD z 1 {n}\r\nSET {n} x"));
        }
        assert_eq!(test.ask(id, "HKEYS h"), test.ask(id, "HVALS h"));
        assert_eq!(test.ask(id, "SMEMBERS s"), test.ask(id, "SMEMBERS s"));
        test.ask(id, command)
    };
    let commands = "SMEMBERS s, SUNION s s, SPOP s 5, SRANDMEMBER s -5, HGETALL h, HRANDFIELD h 5, \
                    ZRANDMEMBER z 5, KEYS *, SCAN 0, ZSCAN z 0";
    for command in commands.split(", ") {
        assert_eq!(reply(1, command), reply(1, command), "{command}");
        assert_ne!(reply(1, command), reply(2, command), "{command}");
    }
}

#[test]
fn a_scan_returns_every_element_that_stays() {
    for seed in 0..20 {
        let (mut test, id) = Test::for_data(seed);
        let all = BTreeSet::from_iter((0..25).map(|n| n.to_string()));
        all.iter().for_each(|member| drop(test.ask(id, &format!("SADD s {member}"))));
        let mut found = BTreeSet::new();
        let mut cursor = "0".to_owned();
        for pages in 1.. {
            let mut page = test.strings(id, &format!("SSCAN s {cursor} COUNT 4"));
            cursor = page.remove(0);
            test.check(id, &[(&format!("SREM s {}", page[0]), ":1")]);
            found.extend(page);
            if cursor == "0" {
                assert_eq!(pages, 7);
                break;
            }
        }
        assert_eq!(found, all);
    }
}

#[test]
fn the_timeout_of_a_blocked_connection_is_announced() {
    let (mut test, id) = Test::for_data(0);
    test.check(id, &[("BLMOVE a b LEFT LEFT 0.5", "")]);
    assert_eq!(test.server.next_timeout(), Some(ms(501)));
    test.server.advance(ms(501));
    assert_eq!((test.output(id).as_str(), test.server.next_timeout()), ("*-1", None));
}

#[test]
fn what_only_a_real_server_has_is_named() {
    for (commands, expected) in [
        ("geoadd k 1 2 secret; PFADD k a", Some("GEOADD")),
        ("JSON.GET k", Some("JSON.GET")),
        ("DELEX k", Some("DELEX")),
        ("CLIENT PAUSE 1", Some("CLIENT PAUSE")),
        ("MULTI; SORT k; DISCARD", Some("SORT")),
        ("MULTI; XADD k KEEPREF * f v; EXEC", Some("XADD with KEEPREF")),
        ("SET k v IFEQ w", Some("SET with IFEQ")),
        ("ZRANK k m WITHSCORE", Some("ZRANK with WITHSCORE")),
        ("HSET k f v; HSCAN k 0 NOVALUES", Some("HSCAN with NOVALUES")),
        ("XREAD STREAMS k +", Some("XREAD with +")),
        ("XREADGROUP GROUP g c CLAIM 1 STREAMS k >", Some("XREADGROUP with CLAIM")),
        ("XTRIM k MAXLEN 1 ACKED", Some("XTRIM with ACKED")),
        ("XINFO STREAM k", Some("XINFO STREAM")),
        ("XSETID k 1", Some("XSETID")),
        ("CLIENT TRACKING ON", Some("CLIENT TRACKING without BCAST")),
        ("CLIENT KILL TYPE normal", Some("CLIENT KILL with a filter other than ID or ADDR")),
        ("CONFIG GET hz", Some("CONFIG GET with a pattern or an unknown setting")),
        ("SRANDMEMBER k -9999999", Some("a draw of over a million elements")),
        ("CLIENT SETINFO LIB-NAME x; INFO; INFO server; CONFIG GET maxmemory", None),
        ("SET k IFEQ; LPUSH k a; INCR k; GET; SET k v x; EVALSHA 0 0", None),
    ] {
        let (mut test, id) = Test::for_data(0);
        test.ask(id, &commands.replace("; ", "\r\n"));
        assert_eq!(test.server.take_unsupported().as_deref(), expected, "{commands}");
        assert_eq!(test.server.take_unsupported(), None);
    }
    let mut test = Test::new(Version::REDIS_7_0);
    let id = test.server.connect();
    test.ask(id, "EVAL return 0");
    assert_eq!(test.server.take_unsupported().unwrap(), "Lua without the feature `testing-data`");
}

#[cfg(feature = "lua")]
#[test]
fn a_script_cannot_hide_what_is_missing() {
    for (script, expected) in [
        ("redis.pcall('pfadd', 'k', 'a')", Some("PFADD")),
        ("pcall(redis.call, 'set', 'k', 'v', 'ifne', 'w')", Some("SET with IFNE")),
        ("pcall(function() return cmsgpack.pack(1) end)", Some("cmsgpack")),
        ("pcall(redis.set_repl, 0)", Some("redis.set_repl")),
        ("pcall(redis.setresp, 3)", Some("redis.setresp")),
        ("pcall(cjson.encode_sparse_array, true)", Some("cjson.encode_sparse_array")),
        ("return { double = 1.5 }", Some("a reply with a type of RESP3")),
        ("#!lua\nreturn 1", Some("#!lua")),
        ("local t = {} t[1] = t return t", Some("tables that are nested more than 100 deep")),
        ("pcall(cjson.decode, ('['):rep(1e5))", Some("tables that are nested more than 100 deep")),
        ("redis.pcall('get') pcall(cjson.decode, '') return misspelled", None),
        ("retrn 1", None),
    ] {
        let (mut test, id) = Test::for_data(0);
        test.eval(id, script);
        let expected = expected.map(|missing| format!("{missing} in a script"));
        assert_eq!(test.server.take_unsupported(), expected, "{script}");
    }
}

#[cfg(feature = "lua")]
#[test]
fn the_seed_decides_the_random_numbers_of_scripts() {
    let numbers = |seed| {
        let (mut test, id) = Test::for_data(seed);
        [(); 2].map(|()| test.eval(id, "return math.random(1e9)"))
    };
    assert_eq!(numbers(1), numbers(1));
    assert_ne!(numbers(1), numbers(2));
    assert_ne!(numbers(1)[0], numbers(1)[1]);
}
