//! What random commands cannot compare: connections that block, ranges, and the output of `MONITOR`.

use super::*;

impl Run<'_> {
    /// Sends commands, separated by `; `, and compares the output on all connections.
    #[track_caller]
    pub(super) fn check(&mut self, connection: usize, commands: &str) {
        // The reply to ECHO shows that the real server has read a command that blocks.
        let request = format!("ECHO start; {commands}; ").replace("; ", "\r\n");
        self.send(connection, request.as_bytes());
        assert_eq!(self.compare(), Ok(()), "{commands}");
    }
}

fn blocking_pops(program: Program) {
    if !is_installed(program) {
        return;
    }
    let mut real = Real::start(program);
    let mut run = Run::start(&mut real);

    // Replies without waiting.
    run.check(0, "RPUSH a 1 2 3; SET b x; BLPOP none a b 0; BRPOP a 0.5; BLPOP b a 0; DEL a b");
    run.check(0, "BLPOP a x; BLPOP a nan; BLPOP a -1; BLPOP a; MULTI; BLPOP a 0; EXEC");
    run.check(0, "AUTH app pw; BLPOP a b 0; LPUSH a 1; BLPOP a 0; RESET");

    // The first to wait is served first, and before the next command of the one who pushes.
    run.check(2, "BLPOP a b 0; LLEN b");
    run.check(1, "BRPOP b 0; LPUSH a next");
    run.check(0, "RPUSH b 1; LLEN b");
    run.check(2, "BLPOP a 0");
    run.check(0, "RPUSH b 2 3; LRANGE b 0 -1; DEL b");

    // Neither another type, nor another database, nor a list within a transaction wakes anybody.
    run.check(1, "BLPOP a 0");
    run.check(0, "SET a x; DEL a; SELECT 1; LPUSH a 1; SELECT 0; MULTI; LPUSH a 2; DEL a; EXEC");
    run.check(0, "LPUSH a 3; EXISTS a");

    // A timeout is over after its last millisecond.
    for by_us in [500_999, 501_000] {
        run.check(1, "BLPOP a 0.5; PING");
        run.check(2, "BLPOP a 0.5");
        run.execute(&Op::Advance { by_us }).unwrap();
        run.check(0, "LPUSH a 1 2; DEL a");
    }

    // A closed connection takes no element.
    run.check(1, "BLPOP a 0");
    run.execute(&Op::Kill { connection: 0, other: 1 }).unwrap();
    run.check(0, "LPUSH a 1; DEL a");

    run.check(1, "BLPOP a 0");
    run.execute(&Op::SetState(State::Replica)).unwrap();
    run.finish().unwrap();
}

/// Random commands seldom meet a value and a pair of indices at its edges.
fn ranges(program: Program) {
    if !is_installed(program) {
        return;
    }
    let mut real = Real::start(program);
    let mut run = Run::start(&mut real);
    run.check(0, "SET a xyz; RPUSH b x y z");
    let indices = || (-5..=4).chain([i64::MIN, i64::MAX]);
    for first in indices() {
        for last in indices() {
            for command in ["GETRANGE a", "GETRANGE none", "LRANGE b"] {
                run.check(0, &format!("{command} {first} {last}"));
            }
        }
    }
}

fn monitor(program: Program) {
    if !is_installed(program) {
        return;
    }
    let mut real = Real::start(program);
    let mut run = Run::start(&mut real);
    let lease = |action| Op::Lease { connection: 0, action, lease: 0, token: 0, ttl_ms: 1_000 };
    run.execute(&lease(Action::Load)).unwrap();
    let mut monitor = run.connect(0).stream;
    monitor.write_all(b"MONITOR\r\n").unwrap();
    read_until(&mut monitor, "+OK\r\n");
    assert_eq!(run.simulated.take_commands(), []);

    for command in [Command::Set, Command::Extend] {
        run.execute(&lease(Action::Run { command, notify: false })).unwrap();
    }
    run.check(0, "INCR a; GET; unknown a; CONFIG GET maxmemory-policy; EVALSHA 0 0; INFO cluster");
    run.check(0, "SELECT 1; MULTI; set b 1");
    run.check(1, "BLPOP b 0");
    run.check(0, "EXEC; MULTI; DEL b; DISCARD; MULTI; DEL b; GET; EXEC; MULTI; EXEC x");
    // Alone, since some versions omit the error of a failed login if another reply is pending.
    run.send(2, b"HELLO 3 AUTH app wrong\r\n");
    run.compare().unwrap();
    run.check(2, "LPUSH b 1; AUTH app pw; GET b; ECHO last");

    let shown = read_until(&mut monitor, "\"last\"\r\n");
    let shown = shown.lines().map(|line| {
        let (source, words) = line.split_once('[').unwrap().1.split_once("] ").unwrap();
        let (database, client) = source.split_once(' ').unwrap();
        (database.parse::<u8>().unwrap(), client == "lua", words.to_lowercase())
    });
    let taken = run.simulated.take_commands();
    assert_eq!(taken.last().unwrap().connection, run.connections[2].id);
    assert!(taken.iter().any(|command| command.is_from_script));
    let taken = taken.iter().map(|command| {
        let words = command.words.iter().map(|word| format!("\"{}\"", word.escape_ascii()));
        (command.database, command.is_from_script, Vec::from_iter(words).join(" ").to_lowercase())
    });
    assert_eq!(Vec::from_iter(taken), Vec::from_iter(shown));
    assert_eq!(run.simulated.take_commands(), []);
}

test_on_each_server!(blocking_pops_agree_with, super::blocking_pops, from_7);

test_on_each_server!(executed_commands_agree_with_monitor_of, super::monitor, from_7);

test_on_each_server!(ranges_agree_with, super::ranges, from_7);
