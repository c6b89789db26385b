//! Compares the commands on data that services send: random ones must give the same replies in both
//! protocols, in transactions and in scripts, and must change the same keys.
//!
//! Only Redis 7.0 takes part, which is the version of the data server of `testing::simulate`.

use std::io::{BufRead, BufReader};

use leasehold::testing::server::LuaScripts;

use super::*;

const SEQUENCES: u64 = 600;

/// The connections that send commands, in RESP2 and RESP3.
const SENDERS: [usize; 2] = [0, 2];
/// The connection that tracks all keys. Redis tells it of exactly the changes that `WATCH` sees.
const TRACKER: usize = 1;

/// Commands for each kind of value, separated by commas. A capital letter stands for one of the
/// [words](data_words). A sequence begins with the first command of a group, and mostly stays in that
/// group, so that few commands fail with WRONGTYPE.
///
/// A sign before a command says what Redis leaves open. `~` is the order of the elements, `%` that of
/// the pairs, and `?` which elements are chosen.
const GROUPS: [&str; 6] = [
    // APPEND would make fractions whose sums Redis rounds, so floats have a key of their own.
    "set K D, set K M, append K M, strlen K, setrange K R M, getrange K R R, get K, incr K, \
     set float D, incrbyfloat float D, incrbyfloat float S, getex K, getex K persist, getex K px T, \
     getex K ex N, getex K pxat N, getex K O O",
    "hset K M D M M M D, hmset K M D, hmset K M M M, hsetnx K M M, hget K M, hmget K M M, hdel K M M, \
     hexists K M, hstrlen K M, hlen K, hincrby K M N, hincrbyfloat K M D, %hgetall K, ~hkeys K, \
     ~hvals K, ?hrandfield K, ?hrandfield K C, ?hrandfield K C withvalues, ~hrandfield K 99, \
     %hrandfield K 99 withvalues, %hscan K 0 count 99, %hscan K 0 match P count 99, hscan K x",
    "rpush K M M M M M, lpush K M M, lpushx K M, rpushx K M M, lpop K, rpop K C, llen K, lrange K R R, \
     lindex K R, lset K R M, linsert K before M M, linsert K after M M, linsert K O M M, lrem K C M, \
     ltrim K R R, lpos K M, lpos K M rank C, lpos K M count C maxlen C, lpos K M rank C count C, \
     lmove K K L L, rpoplpush K K, lmpop 2 K K L, lmpop C K L count C, blpop K K W, brpop K W, \
     blmove K K L L W, brpoplpush K K W, blmpop W 2 K K L count C",
    "sadd K M M M M, sadd K M, srem K M M, scard K, sismember K M, smismember K M M, ~smembers K, \
     smove K K M, ?spop K, ?spop K C, ~spop K 99, ?srandmember K, ?srandmember K C, \
     ~srandmember K 99, ~sunion K K, ~sinter K K, ~sdiff K K K, sunionstore K K K, sinterstore K K K, \
     sdiffstore K K K, sintercard 2 K K, sintercard C K limit C, ~sscan K 0 match P count 99, \
     zunion 2 K K withscores, zinter 2 K K weights S S withscores",
    "zadd K S M S M S M S M, zadd K S M S M, zadd K Z S M, zadd K Z Z S M, zadd K Z ch S M S M, \
     zadd K Z incr S M, zincrby K S M, zrem K M M, zcard K, zscore K M, zmscore K M M, zrank K M, \
     zrevrank K M, zcount K B B, zrange K R R, zrange K R R Y Y, zrange K R R rev withscores, \
     zrange K R R limit C C, zrange K B B byscore withscores, zrange K B B byscore rev limit C C, \
     zrevrange K R R Y, zrangebyscore K B B Y, zrangebyscore K B B limit C C, \
     zrevrangebyscore K B B withscores, zrangestore K K R R Y, zrangestore K K B B byscore limit C C, \
     zremrangebyrank K R R, zremrangebyscore K B B, zpopmin K, zpopmax K, zpopmin K C, zpopmax K C, \
     zmpop 2 K K H, zmpop C K H count C, bzpopmin K K W, bzpopmax K W, bzmpop W 2 K K H count C, \
     ?zrandmember K, ?zrandmember K C withscores, %zrandmember K 99 withscores, \
     %zscan K 0 match P count 99, zunion 2 K K Y, zunion 2 K K weights S S aggregate A withscores, \
     zinter 2 K K weights S S aggregate A withscores, zinter C K K, zdiff 2 K K withscores, \
     zdiff 1 K aggregate A, zunionstore K 2 K K weights S S, zinterstore K 2 K K aggregate A, \
     zdiffstore K 2 K K, zunionstore K C K Y, zintercard 2 K K, zintercard C K limit C",
    // Ranges of members are defined only for equal scores, so no other group gets this key.
    "zadd lex 0 M 0 M 0 M, zlexcount lex X X, zrangebylex lex X X, zrangebylex lex X X limit C C, \
     zrevrangebylex lex X X, zrange lex X X bylex Y, zrange lex X X bylex rev limit C C, \
     zrangestore lex lex X X bylex, zremrangebylex lex X X",
];

pub(super) const FOR_ANY_TYPE: &str = "rename K K, renamenx K K, copy K K, copy K K replace, copy K K db C, \
     touch K K, type K, del K, pexpire K T, pttl K, expiretime K, pexpiretime K, ~keys P, \
     ~scan 0 match P count 99, ~scan 0 count 99 type zset, ?randomkey";

/// Scripts that run the command in their arguments.
const SCRIPTS: [&str; 3] = [
    "return redis.call(unpack(ARGV))",
    "return redis.pcall(unpack(ARGV))",
    "return cjson.decode(cjson.encode(redis.call(unpack(ARGV))))",
];

fn data_words(kind: &str) -> &'static [&'static str] {
    match kind {
        "K" => &["a", "a", "a", "b", "b", "lock:a", "lock:b"],
        "M" => &["a", "b", "c", "ab", "1", "10", ""],
        "C" => &["0", "1", "1", "2", "2", "3", "-1", "-2", "x"],
        // Sums of other fractions depend on the `long double` of the machine.
        "D" => &["1", "-3", "0.5", "-0.25", "1e3", "2.50", "+4", "x", " 1"],
        "S" => &["0", "1", "1", "2", "-1", "2.5", "0.125", "1700000000123", "inf", "-inf", "nan"],
        "B" => &["-inf", "-inf", "+inf", "+inf", "0", "1", "(1", "2", "(2.5", "(inf", "(", "x"],
        "X" => &["-", "-", "+", "+", "[a", "(a", "[b", "(c", "[", "a"],
        // Without the largest integer: a script that returns it gets what C leaves undefined.
        "N" => &["0", "1", "-1", "7", "3000000000000", "01", "x"],
        "Z" => &["nx", "XX", "gt", "lt", "ch", "incr"],
        "Y" => &["withscores", "WITHSCORES", "rev", "byscore", "limit"],
        "A" => &["sum", "min", "MAX", "x"],
        "L" => &["left", "LEFT", "right", "right", "x"],
        "H" => &["min", "MIN", "max", "max", "x"],
        "W" => &["0", "0", "0.5", "-1", "x"],
        "P" => &["*", "a*", "?", "[^a]*"],
        "R" => &["0", "0", "1", "2", "-1", "-1", "-2", "-9", "9", "x"],
        _ => streams::stream_words(kind),
    }
}

#[derive(Clone, Debug)]
pub(super) enum Step {
    Send { connection: usize, command: String, via: Via },
    Other(Op),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Via {
    Request,
    Transaction,
    Script(&'static str),
}

/// One of `commands` with words in place of its letters, and sometimes with a word more or less.
fn command_of(commands: Vec<&'static str>) -> impl Strategy<Value = String> {
    (prop::sample::select(commands), any::<[u8; 9]>(), 0..50_u8).prop_map(
        |(form, choices, extra)| {
            let mut choices = choices.into_iter().cycle();
            let mut chosen = Vec::from_iter(form.split(' ').map(|word| match data_words(word) {
                [] => word,
                words => words[usize::from(choices.next().unwrap()) % words.len()],
            }));
            match extra {
                1 => chosen.push("x"),
                // Without its count, a command such as `SPOP K 99` would choose at random.
                2 if chosen.len() > 1 && !form.contains("99") => drop(chosen.pop()),
                _ => {}
            }
            chosen.join("|")
        },
    )
}

pub(super) fn forms(group: &'static str) -> Vec<&'static str> {
    group.split(", ").collect()
}

/// Sends one of `commands`, in any protocol and by any way.
pub(super) fn send(commands: Vec<&'static str>) -> impl Strategy<Value = Step> {
    let via = prop_oneof![
        5 => Just(Via::Request),
        1 => Just(Via::Transaction),
        2 => prop::sample::select(&SCRIPTS).prop_map(Via::Script),
    ];
    (prop::sample::select(&SENDERS), command_of(commands), via)
        .prop_map(|(connection, command, via)| Step::Send { connection, command, via })
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    // Sorted sets have the most commands.
    prop::sample::select(&[0, 1, 2, 2, 3, 4, 4, 4, 5]).prop_flat_map(move |group| {
        let own = forms(GROUPS[group]);
        let state = prop::sample::select(&[State::OutOfMemory, State::Replica]);
        let step = prop_oneof![
            150 => send(own.clone()),
            20 => send(own[..1].to_vec()),
            15 => send(GROUPS.into_iter().flat_map(forms).collect()),
            20 => send(forms(FOR_ANY_TYPE)),
            4 => (1..2_000_000_u64).prop_map(|by_us| Step::Other(Op::Advance { by_us })),
            1 => state.prop_map(|state| Step::Other(Op::SetState(state))),
            6 => Just(Step::Other(Op::SetState(State::Normal))),
        ];
        (vec(send(own[..1].to_vec()), 0..6), vec(step, 1..60))
            .prop_map(|(first, rest)| [first, rest].concat())
    })
}

/// A reply in RESP: its first line, and its text or its elements.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tree(pub(super) String, pub(super) Vec<Tree>);

impl Tree {
    fn read(input: &mut impl BufRead) -> Tree {
        let mut line = String::new();
        input.read_line(&mut line).unwrap();
        let length = line[1..].trim_end().parse::<usize>();
        let count = match (&line[..1], length) {
            ("$", Ok(length)) => {
                input.take(length as u64 + 2).read_to_string(&mut line).unwrap();
                0
            }
            ("*" | "~", Ok(length)) => length,
            ("%", Ok(length)) => 2 * length,
            _ => 0,
        };
        // A union in Redis can give the score -0, which the simulated server writes as 0.
        let line = line.replace("$2\r\n-0\r\n", "$1\r\n0\r\n").replace(",-0\r\n", ",0\r\n");
        Tree(line, (0..count).map(|_| Tree::read(input)).collect())
    }

    /// Removes what the `sign` of a command leaves open.
    fn normalize(&mut self, sign: char, is_scan: bool) {
        let Tree(line, elements) = self;
        let is_nested = elements.first().is_some_and(|first| !first.1.is_empty());
        match sign {
            '?' if line.starts_with(['$', ',']) && !line.starts_with("$-1") => line.truncate(1),
            '?' => elements.iter_mut().for_each(|element| element.normalize(sign, false)),
            '~' | '%' if is_scan && elements.len() == 2 => elements[1].normalize(sign, false),
            '%' if !is_nested => {
                let mut pairs = Vec::from_iter(elements.chunks(2).map(<[Tree]>::to_vec));
                pairs.sort();
                *elements = pairs.concat();
            }
            '~' | '%' => elements.sort(),
            _ => {}
        }
    }
}

impl Run<'_> {
    pub(super) fn for_data(real: &mut Real) -> Run<'_> {
        let mut run = Run::start_with(real, |options| {
            Simulated::new(Options { scripts: Box::new(LuaScripts::new(0)), ..options })
                .with_order(7)
        });
        run.connections[TRACKER] = run.connect(CONNECTIONS - 1);
        run.check(TRACKER, "CLIENT TRACKING ON BCAST");
        run.simulated.take_refusals();
        // These always get a reply, which can be late on a busy machine.
        for sender in SENDERS {
            run.connections[sender].stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        }
        run
    }

    /// Returns the replies of the simulated and the real server.
    pub(super) fn ask(&mut self, connection: usize, words: &[&str]) -> [Tree; 2] {
        self.send(connection, &cmd(words[0]).arg(&words[1..]).get_packed_command());
        let Both { stream, id, .. } = &mut self.connections[connection];
        let mut output = Vec::new();
        self.simulated.take_output(*id, &mut output);
        [Tree::read(&mut output.as_slice()), Tree::read(&mut BufReader::new(stream))]
    }

    /// Runs a command whose words are separated by bars, and compares its replies and its changes.
    fn compare_command(
        &mut self,
        connection: usize,
        command: &str,
        via: Via,
    ) -> Result<(), String> {
        let words = Vec::from_iter(command.trim_start_matches(['~', '%', '?']).split('|'));
        let mut replies = match via {
            Via::Script(script) => {
                self.ask(connection, &[&["EVAL", script, "0"], &words[..]].concat())
            }
            Via::Request if !words[0].starts_with('b') && !words.contains(&"block") => {
                self.ask(connection, &words)
            }
            // In a transaction, no command blocks.
            Via::Request | Via::Transaction => {
                self.ask(connection, &["MULTI"]);
                agree(self.ask(connection, &words))?;
                let replies = self.ask(connection, &["EXEC"]);
                replies.map(|mut reply| reply.1.pop().unwrap_or(reply))
            }
        };
        for reply in &mut replies {
            reply.normalize(command.chars().next().unwrap(), words[0].ends_with("scan"));
        }
        agree(replies)?;
        self.compare()?;
        if command.starts_with("?spop|") {
            // Each server has removed other members.
            agree(self.ask(connection, &["SCARD", words[1]]))?;
            agree(self.ask(connection, &["DEL", words[1]]))?;
        }
        match &self.simulated.take_refusals()[..] {
            [] => self.compare(),
            refusals => Err(format!("{refusals:?}")),
        }
    }

    fn compare_contents(&mut self, reads: &[&str]) -> Result<(), String> {
        for key in KEYS.into_iter().chain(["float", "lex"]) {
            for read in reads.iter().chain(&["pttl|K"]) {
                self.compare_command(0, &read.replace('K', key), Via::Request)?;
            }
        }
        self.finish()
    }
}

pub(super) fn agree([simulated, real]: [Tree; 2]) -> Result<(), String> {
    if simulated == real { Ok(()) } else { Err(format!("{simulated:?}, the server: {real:?}")) }
}

/// Compares random sequences of steps, and after each the replies to `reads` for every key.
pub(super) fn compare_steps(
    sequences: u64,
    steps: impl Strategy<Value = Vec<Step>>,
    reads: &[&str],
) {
    let Some(real) = redis_7_0() else { return };
    let real = RefCell::new(real);
    let result = runner(sequences).run(&steps, |steps| {
        let mut real = real.borrow_mut();
        let mut run = Run::for_data(&mut real);
        for step in &steps {
            let result = match step {
                Step::Send { connection, command, via } => {
                    run.compare_command(*connection, command, *via)
                }
                Step::Other(op) => run.execute(op),
            };
            result.map_err(|why| TestCaseError::fail(format!("{step:?}: {why}")))?;
        }
        run.compare_contents(reads).map_err(TestCaseError::fail)
    });
    result.unwrap_or_else(|error| panic!("{error}"));
}

mod commands_on_data_agree_with {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn redis() {
        let reads =
            ["get|K", "%hgetall|K", "lrange|K|0|-1", "~smembers|K", "zrange|K|0|-1|withscores"];
        compare_steps(SEQUENCES, steps(), &reads);
    }
}

/// What random commands cannot compare: connections that block, the digits of numbers, and permissions.
mod special_cases_of_data_agree_with {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn redis() {
        let Some(mut real) = redis_7_0() else { return };
        let mut run = Run::start(&mut real);

        // An element passes through a chain of blocked connections.
        run.check(1, "BLPOP b 0");
        run.check(2, "BLMOVE a b LEFT RIGHT 0");
        run.check(0, "RPUSH a 1 2; LRANGE a 0 -1; EXISTS b; SET b x; DEL a");
        // An element stays if its destination has the wrong type.
        run.check(1, "BRPOPLPUSH a b 0");
        run.check(0, "RPUSH a 1; LLEN a; DEL a b");
        // Only the right type wakes a connection, also if it is stored or renamed.
        run.check(2, "BZPOPMIN a 0; BZMPOP 0 2 b a MAX COUNT 2");
        run.check(1, "BLMPOP 0 1 a RIGHT COUNT 2");
        run.check(0, "ZADD c 1.5 x; ZUNIONSTORE a 1 c; RENAME c b; RPUSH a 1 2 3; DEL a");
        run.check(1, "BLMOVE a b LEFT LEFT 0.5");
        run.check(2, "BZPOPMAX a 0.5");
        run.execute(&Op::Advance { by_us: 501_000 }).unwrap();

        for score in ["0.1", "-0", "1e17", "1e-5", "123456789012345678", "1e300", "1e999", ".5"] {
            run.check(2, &format!("ZADD a {score} x; ZSCORE a x; ZINCRBY a 0.2 x; DEL a"));
        }
        run.check(0, "INCRBYFLOAT a 0.1; INCRBYFLOAT a 0.2; INCRBYFLOAT a -0.3; INCRBYFLOAT a inf");
        run.check(0, "HINCRBYFLOAT b f 10.5; HINCRBYFLOAT b f 0.1; HINCRBYFLOAT b f inf; DEL a b");
        run.check(0, "SET a 1 PX 9; INCRBYFLOAT a 1; PTTL a; SADD b x; INCRBYFLOAT b x; DEL a b");
        run.check(0, "SETRANGE a 536870912 x");

        // The user `app` may use `a`, but not `b`.
        for form in
            GROUPS.into_iter().chain([FOR_ANY_TYPE, streams::USUAL, streams::RARE]).flat_map(forms)
        {
            let form = form.trim_start_matches(['~', '%', '?']).replace(" C K", " 1 K");
            for allowed in 0..3 {
                let command = form.replacen('K', "a", allowed).replace('K', "b");
                run.check(0, &format!("ACL DRYRUN app {command}"));
            }
        }
        run.finish().unwrap();
    }
}

pub(super) fn redis_7_0() -> Option<Real> {
    let real = is_installed(Program::Redis).then(|| Real::start(Program::Redis))?;
    if !real.version.to_string().starts_with("7.0.") {
        leasehold_tests::skip("the commands on data are compared with Redis 7.0 only");
        return None;
    }
    Some(real)
}
