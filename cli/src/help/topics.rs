//! What the help says besides the options: examples, notes, exit codes and environment variables.
//! The man pages and `docs/commands.md` are made from the same texts.

/// The help of one command.
pub(super) struct Topic {
    pub(super) name: &'static str,
    /// Its page in the manual.
    #[cfg_attr(not(all(test, servers)), expect(dead_code, reason = "for docs/commands.md"))]
    pub(super) page: Option<&'static str>,
    /// A purpose and a command line. The first is also in the help of the program.
    pub(super) examples: &'static [(&'static str, &'static str)],
    /// Paragraphs, each on one line. One that begins with a space is a table.
    pub(super) notes: &'static [&'static str],
    /// Empty if [`EXIT_CODES`] say it all.
    pub(super) exit_codes: &'static [(&'static str, &'static str)],
}

/// The exit codes of all commands but `run` and `status`.
pub(super) const EXIT_CODES: &[(&str, &str)] = &[
    ("0", "the lock was checked, and no failure was found"),
    ("1", "a failure was found"),
    ("2", "an argument or a file is invalid"),
    ("3", "no failure was found, but not everything was checked; the last lines say what to do"),
    ("4", "a file or the output could not be read or written, or a server could not be used"),
    ("5", "only `doctor`: the servers are not suitable for locks"),
];

#[cfg(all(test, servers))]
pub(super) const ENVIRONMENT: &[(&str, &str)] = &[
    ("`REDISCLI_AUTH`", "the password for every URL that has none"),
    ("`NO_COLOR`, `CLICOLOR_FORCE`", "turn colours off, or on even in a pipe"),
    ("`RUST_LOG`", "with `leasehold=debug`, `run` shows everything that its client does"),
    ("`GITHUB_ACTIONS`", "if `true`, the commands that have --junit also print annotations"),
    ("`GITHUB_WORKSPACE`", "the directory from which annotations name files"),
    (
        "`LEASEHOLD_REDIS_SERVER`, `VALKEY_SERVER`",
        "the server programs that `test`, `validate` and `soak` start, instead of those in `PATH`",
    ),
    ("`LEASEHOLD_RECORD`", "the directory in which clients record themselves for `conform`"),
    ("`LEASEHOLD_FRESH_SERVERS`", "1 stands for --fresh-servers, also in the library"),
    (
        "`LEASEHOLD_FRESH_PORTS`",
        "set by `test`: the same, only for the servers that it has started",
    ),
    ("`REDIS_URLS`", "set for your command by `test` and `fake`: all servers, separated by commas"),
    ("`REDIS_URL`, `REDIS_HOST`, `REDIS_PORT`", "set by `test` and `fake`: the first server"),
    ("`LEASEHOLD_SEED`", "set by `fake`: the seed of this run"),
    ("`FENCING_TOKEN`", "set by `run --fenced`: a number that grows from holder to holder"),
    ("`LEASEHOLD_HELD`", "set by `run`, so that a `run` within it does not wait for the same lock"),
];

const INVALID: (&str, &str) = ("2", "an argument is invalid");
pub(super) const INVALID_FILE: (&str, &str) = ("2", "an argument or a file is invalid");
pub(super) const FILE_ERROR: (&str, &str) = ("4", "a file could not be read or written");

const FINDS_SERVERS: &str = "The command finds all servers in REDIS_URLS, separated by commas, and \
    the first in REDIS_URL, or in REDIS_HOST and REDIS_PORT.";
pub(super) const PASSWORD: &str = "Put the password in the variable REDISCLI_AUTH, not in a URL: other users \
    can see the arguments of a process.";

pub(super) const TOPICS: &[Topic] = &[
    Topic {
        name: "test",
        page: Some("test.md"),
        examples: &[
            (
                "Test a program that takes a lock, works and ends",
                "leasehold test -- python3 job.py",
            ),
            ("Test a service that never exits", "leasehold test --for 8s -- node worker.js"),
            ("Test Redlock, on three servers", "leasehold test --nodes 3 -- go test ./jobs"),
            ("Run the tests of leasehold.toml", "leasehold test"),
            (
                "Say which lines of output are steps of work",
                "leasehold test --work '^charging' -- pytest",
            ),
            (
                "Test whether the description of the lock is true",
                "leasehold test --description lock.toml -- python3 job.py",
            ),
            (
                "Play the saved findings again",
                "leasehold test --replay counterexamples -- python3 job.py",
            ),
        ],
        notes: &[
            "The command runs many times, also in parallel, and is paused and killed: let it touch \
             nothing that matters. `test` needs redis-server or valkey-server.",
            FINDS_SERVERS,
        ],
        exit_codes: &[
            ("0", "no error was found; there may be warnings"),
            (
                "1",
                "an error was found, a failure of --require was not checked, or \
                 the description is untrue or fails `check`",
            ),
            ("2", "an argument, plan or description is invalid, or the command cannot be run"),
            (
                "3",
                "the program was only partly checked or not at all, a result is inconclusive, or the test was interrupted",
            ),
            ("4", "there is no server, a port is in use, or a file cannot be written"),
        ],
    },
    Topic {
        name: "fake",
        page: Some("connections.md"),
        examples: &[
            (
                "Run tests 20 times, with delays that provoke races",
                "leasehold fake --seeds 0..20 -- ./my-tests",
            ),
            ("Run them once, and only observe", "leasehold fake --nodes 1 -- pytest"),
            ("Serve at the ports 7000, 7001 and 7002", "leasehold fake"),
            (
                "Lose some replies, and draw who held which lock",
                "leasehold fake --fault 'reply_loss 5%' --svg locks.svg",
            ),
        ],
        notes: &[
            "These servers need no Redis, but have only some of its commands, and races happen by \
             chance. `leasehold test -- COMMAND` forces them, on real servers. A seed decides the \
             faults; the program's own timing is not controlled.",
            FINDS_SERVERS,
            "Any client can cause faults while the servers run, for instance with `redis-cli -p 7000`:",
            "  FAKE JUMP 10s   the clocks of all servers jump, so keys expire\n  \
               FAKE AMNESIA 0  the first server restarts without its data\n  \
               FAKE HELP       lists the other commands",
            "The servers run in real time, and the clocks of the clients stay as they are: after \
             FAKE JUMP a client may still believe that it holds a lock. Without a command, the \
             servers run until Ctrl-C, SIGTERM or --for, and then print who has held which lock.",
        ],
        exit_codes: &[
            ("0", "no error was found; there may be warnings"),
            (
                "1",
                "a lock was lost, had two holders or was renewed after its release, or the command \
                   failed or timed out",
            ),
            ("2", "an argument is invalid, or the command cannot be run"),
            (
                "3",
                "no error, but no lock was seen, a fault was never injected, a command on a lock is not understood, or the command was interrupted",
            ),
            ("4", "a port is in use, or a file cannot be written"),
        ],
    },
    Topic {
        name: "diagnose",
        page: Some("diagnose.md"),
        examples: &[
            ("Try it on a built-in log", "leasehold diagnose --example"),
            (
                "Read the logs of two servers, and write a web page",
                "leasehold diagnose a.log b.log --html locks.html",
            ),
            (
                "Watch a running server for a minute",
                "leasehold diagnose --node redis://localhost --for 1m",
            ),
        ],
        notes: &[
            "To make a log, run `redis-cli -h HOST monitor > a.log` for each server.",
            PASSWORD,
        ],
        exit_codes: &[
            ("0", "no error, apart from those of --allow; there may be warnings"),
            (
                "1",
                "a lock was lost, had a second holder, was renewed after its release, or is blocked for good",
            ),
            (
                "2",
                "an argument is invalid, no command could be read, or --description found no lock",
            ),
            (
                "3",
                "no error, but no lease was seen, a failure may be hidden, or the capture was cut short",
            ),
            ("4", "a file could not be read or written, or a server could not be captured"),
        ],
    },
    Topic {
        name: "explain",
        page: Some("causes.md"),
        examples: &[
            (
                "Read about a failure that a command has printed",
                "leasehold explain renewal_after_own_release",
            ),
            (
                "Find the causes of an error in your log",
                "leasehold explain 'Failed to extend lock: lock already taken'",
            ),
            ("Find the causes of a symptom", "leasehold explain 'job runs twice'"),
            ("Print a safe lock to copy, without any text", "leasehold explain redis-py --code"),
            ("List all symptoms and failures", "leasehold explain"),
        ],
        notes: &[],
        exit_codes: &[],
    },
    Topic {
        name: "proxy",
        page: Some("connections.md"),
        examples: &[
            (
                "Record the lock traffic for `diagnose`",
                "leasehold proxy --to redis://localhost --save logs",
            ),
            (
                "Listen at a fixed address, and delay every SET",
                "leasehold proxy --to redis://localhost --listen 127.0.0.1:6390 --fault 'delay 50ms SET'",
            ),
            ("Reset connections by chance", "leasehold proxy --to redis://db --fault 'reset 1%'"),
        ],
        notes: &[
            "The proxy runs until Ctrl-C, SIGTERM or --for, and then prints how often each fault \
                  was injected.",
        ],
        exit_codes: &[
            ("0", "stopped by Ctrl-C, SIGTERM or --for"),
            INVALID,
            ("4", "the address is in use, or a recording could not be written"),
        ],
    },
    Topic {
        name: "init",
        page: Some("description.md"),
        examples: &[
            ("Write lock.toml, to edit and then check", "leasehold init --library go-redsync"),
            ("Learn it from a program that connects to $REDIS_URL", "leasehold init -- ./job"),
        ],
        notes: &[],
        exit_codes: &[
            ("0", "the file was written"),
            ("1", "the program has failed, or no description can state its lock"),
            ("3", "the runs were interrupted"),
        ],
    },
    Topic {
        name: "check",
        page: Some("description.md"),
        examples: &[
            ("Check your lock", "leasehold check lock.toml"),
            ("Check it in CI", "leasehold check lock.toml --junit results.xml"),
        ],
        notes: &[
            "`check` needs no server and does not run your code. It builds a small model of the \
                  lock from its description, and tries every order in which messages, timers and \
                  faults can happen there. For each failure, it shows the shortest way to it.",
        ],
        exit_codes: &[
            ("0", "no failure was found; without FILE, every result is as expected"),
            (
                "1",
                "a failure was found, even if the search was then stopped; or a built-in result has changed",
            ),
            INVALID_FILE,
            (
                "3",
                "no failure, but the file is only partly checked; no client got the lock, no renewal succeeded or a fault never happened; or Ctrl-C, --timeout or --memory stopped the search",
            ),
            FILE_ERROR,
        ],
    },
    Topic {
        name: "sim",
        page: Some("validation.md"),
        examples: &[
            ("Simulate your lock 1,000 times", "leasehold sim lock.toml"),
            ("Simulate as many runs as fit into ten minutes", "leasehold sim lock.toml --for 10m"),
            ("Find the bug of go-redsync #158", "leasehold sim --lifecycle detached"),
        ],
        notes: &[
            "Each run has a seed: a number that decides its random faults, so that it can be \
                  repeated exactly. Unlike `check`, `sim` uses your real durations, but tries only \
                  some orders of events.",
        ],
        exit_codes: &[
            ("0", "no run has failed"),
            ("1", "a run has failed"),
            INVALID_FILE,
            (
                "3",
                "no failure, but the runs did not cover what they should, the file is only partly checked, or Ctrl-C or --for ended them before the last of --seeds",
            ),
            FILE_ERROR,
        ],
    },
    Topic {
        name: "advise",
        page: Some("advise.md"),
        examples: &[
            ("Start from the description of your lock", "leasehold advise lock.toml"),
            (
                "Start from a TTL and measured round trips",
                "leasehold advise --ttl 10s --latency 1ms,20ms,500ms",
            ),
        ],
        notes: &[],
        exit_codes: &[
            ("0", "a setting is recommended"),
            ("1", "every setting tried loses more locks than --target-loss-per-day"),
            INVALID_FILE,
            ("3", "the simulation reached its limit before it could recommend a setting"),
        ],
    },
    Topic {
        name: "merge",
        page: Some("ci.md"),
        examples: &[(
            "Join the results of --shard 1/2 and --shard 2/2",
            "leasehold merge 1.json 2.json",
        )],
        notes: &[],
        exit_codes: &[
            ("0", "all parts are there, and none has a failure"),
            ("1", "a part has a failure, even if others are missing"),
            (
                "2",
                "a part is given twice, or the parts differ in command, options, description or build",
            ),
            (
                "3",
                "a part is missing or empty or was interrupted, or the lock is only partly checked",
            ),
            FILE_ERROR,
        ],
    },
    Topic {
        name: "replay",
        page: Some("validation.md"),
        examples: &[
            (
                "Show a saved failure, also as a web page",
                "leasehold replay race.trace --html race.html",
            ),
            ("Show one run of `sim lock.toml`", "leasehold replay 76 --description lock.toml"),
            (
                "Ask whether a lock still has a saved failure",
                "leasehold replay race.trace --description lock.toml",
            ),
            ("Show one run of the built-in lock", "leasehold replay 1 --lifecycle detached"),
        ],
        notes: &[
            "With --description, a trace or a seed with --property asks whether your lock still has \
             that failure. If the old run does not show it, `check` and `sim` search for it.",
        ],
        exit_codes: &[
            (
                "0",
                "the run or the search has no failure, or none that is an error for --description",
            ),
            ("1", "the run has a failure"),
            INVALID_FILE,
            (
                "3",
                "the search could not look for it, the file is only partly checked, or Ctrl-C, `--timeout` or a lack of memory stopped the search",
            ),
            FILE_ERROR,
        ],
    },
    Topic {
        name: "shrink",
        page: Some("validation.md"),
        examples: &[
            ("Shorten a saved failure", "leasehold shrink long.trace --save short.trace"),
            (
                "Shorten one run of `sim`, and draw it",
                "leasehold shrink 1 --lifecycle detached --svg race.svg",
            ),
        ],
        notes: &[],
        exit_codes: &[
            ("0", "nothing more can be removed"),
            ("2", "an argument or a file is invalid, or the run has no failure"),
            ("3", "stopped by Ctrl-C or --attempts"),
            FILE_ERROR,
        ],
    },
    Topic {
        name: "doctor",
        page: Some("deployments.md"),
        examples: &[
            ("Check one server", "leasehold doctor --node redis://localhost"),
            (
                "Check the three servers of a lock",
                "leasehold doctor --node redis://a redis://b redis://c",
            ),
        ],
        notes: &[
            PASSWORD,
            "The command takes a real lock on a random key (see --prefix) and releases it. Only small \
             scripts stay in the servers' script cache. The counter for fencing tokens is neither \
             created nor changed.",
            "To compare clocks, the command also connects to the replicas and the other servers of a \
             cluster, at the addresses that the primary announces and with the same login.",
            "The command cannot detect whether servers share a machine, a disk or a power supply, or \
             whether all clients use the same servers and the same --max-ttl.",
        ],
        exit_codes: &[
            ("0", "the servers are suitable for locks, perhaps with warnings"),
            INVALID,
            (
                "3",
                "no error, but the user may not take the trial lock, or see whether the servers evict keys",
            ),
            (
                "5",
                "not suitable: a server is unreachable, listed twice or a replica, has \
                   a clock that is faster than the drift allowance covers, or loses or evicts locks \
                   while the clients do not use the restart guard; or the client cannot acquire, renew \
                   and release a lock, as when its user may not access the keys of --prefix",
            ),
        ],
    },
    Topic {
        name: "run",
        page: Some("run.md"),
        examples: &[
            (
                "Wait for the lock, then run a job",
                "leasehold run --node redis://db --key job -- ./job.sh",
            ),
            (
                "Skip the job if another host is running it",
                "leasehold run --node redis://db --key job --no-wait -- ./job.sh",
            ),
        ],
        notes: &[
            PASSWORD,
            "When renewals fail, the command and all processes that it has started receive SIGTERM at \
             --grace before the lock expires, and SIGKILL just before it expires. If the lock is lost \
             without warning, SIGKILL follows at most 100ms after SIGTERM. `run` names the processes \
             that it could not stop.",
            "When the command ends, `run` holds the lock until the processes that it has left in its \
             session have ended too. It does not wait for a daemon that was started with `setsid`.",
            "SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGUSR1 and SIGUSR2 are forwarded to the command. If it \
             is interrupted, the processes that it leaves behind are stopped before the lock is \
             released. After any other signal that would end `run`, such as SIGALRM or SIGXCPU, it \
             stops the command and its processes, and releases the lock.",
            "Ctrl-Z suspends the renewals, too. Unless the job is continued in time, it is stopped as \
             above.",
            "If `run` is killed with SIGKILL, a second process kills the command and all that it has \
             started, except for the processes of another user. It does the same if `run` is paused \
             until the lock is about to expire. The lock then expires after its TTL.",
            "If `run` waits for more than a second, it says why, and who holds the lock. \
             RUST_LOG=leasehold=debug shows everything that the client does. If standard error is \
             blocked, `run` still renews the lock and stops the command in time; at its end, it waits \
             at most 3s to write the rest.",
            "A LOCK CANNOT STOP LATE WRITES. While the whole machine is paused or suspended, the lock \
             expires and another holder may start; afterwards, the command runs for a moment before \
             it is stopped. A write that it has already sent may also arrive late. If that \
             matters, use --fenced: the command sends its fencing token with each read and write, and \
             the storage rejects a smaller token than it has seen, and an equal one from another \
             holder.",
        ],
        exit_codes: &[
            ("any", "the exit code of the command, unless one of these applies"),
            INVALID,
            ("69", "fewer than a majority of the servers can be used"),
            (
                "73",
                "the lock was not acquired (--timeout, --no-wait), or an enclosing `run` holds it",
            ),
            (
                "75",
                "the lock was lost or about to expire, and the command was stopped; or a process \
                    cannot be stopped",
            ),
            ("126", "the command cannot be executed"),
            ("127", "the command does not exist"),
            (
                "128+n",
                "signal n ended the command; or `run` received it while it waited for the lock, \
                       or stopped the command because of it",
            ),
        ],
    },
    Topic {
        name: "status",
        page: Some("run.md"),
        examples: &[("See who holds a lock", "leasehold status --node redis://db --key job")],
        notes: &[
            PASSWORD,
            "The answer may be out of date at once. To act if the key is free, use \
             `leasehold run --no-wait`.",
        ],
        exit_codes: &[
            ("0", "free: a majority of the servers does not have the key"),
            INVALID,
            ("4", "the output could not be written, or another error of this system"),
            (
                "69",
                "unknown: it depends on servers that did not answer, or may have forgotten the key",
            ),
            ("73", "locked: so many servers have the key that the others are no majority"),
        ],
    },
    Topic {
        name: "validate",
        page: Some("validation.md"),
        examples: &[
            ("Repeat a saved failure on servers started for it", "leasehold validate race.trace"),
            ("Repeat the failure of a seed", "leasehold validate 76 --description lock.toml"),
            (
                "Test the library on your running server",
                "leasehold validate --node redis://localhost",
            ),
        ],
        notes: &[
            "With --node, all keys are under a random prefix and are removed at the end. Nothing is \
             flushed, reconfigured or restarted, and no connection of another client is closed.",
            PASSWORD,
        ],
        exit_codes: &[
            ("0", "the servers behaved as expected"),
            (
                "1",
                "a server did not, even if the others did; or every trace was skipped on a server",
            ),
            ("2", "an argument or a trace is invalid"),
            ("3", "stopped by Ctrl-C or SIGTERM"),
            (
                "4",
                "a file could not be read; a server could not be started or reached, or refuses the \
                   user; or the result is undecided, because a connection failed, a reply came later \
                   than --timeout, or keys may be left",
            ),
        ],
    },
    Topic {
        name: "explore",
        page: Some("internals/checker.md"),
        examples: &[("Step through the bug of go-redsync #158", "leasehold explore")],
        notes: &[],
        exit_codes: &[],
    },
    Topic {
        name: "soak",
        page: Some("internals/soak.md"),
        examples: &[("Test the library for ten minutes", "leasehold soak --for 10m")],
        notes: &["Starts 5 Redis servers and 8 processes, in which 64 tasks compete for 8 locks. \
                  Meanwhile servers and processes are paused and killed, connections fail, and the \
                  servers' clocks drift, within the drift allowance."],
        exit_codes: &[
            ("0", "passed"),
            (
                "1",
                "two tasks held the same lock, a key is left, something hangs, or the recording of a \
                   client does not conform",
            ),
            ("3", "stopped by Ctrl-C"),
            ("4", "a server could not be started"),
        ],
    },
    Topic {
        name: "conform",
        page: Some("internals/recordings.md"),
        examples: &[("Check all recordings in a directory", "leasehold conform recordings")],
        notes: &[
            "To record clients, compile them with the feature `record`. `Builder::record(DIR)` records \
             one client, and the variable LEASEHOLD_RECORD=DIR all clients of a process.",
            "A recording conforms if the rules that `check` examines give the same results for the \
             same events, and if these events are possible in its model of servers, network and \
             clocks.",
        ],
        exit_codes: &[
            ("0", "all recordings conform"),
            ("1", "a recording does not conform"),
            ("2", "a file is not a recording"),
            ("4", "a file cannot be read"),
        ],
    },
    Topic {
        name: "completions",
        page: None,
        examples: &[("Complete commands in this bash", "source <(leasehold completions bash)")],
        notes: &[],
        exit_codes: &[],
    },
    Topic {
        name: "man",
        page: None,
        examples: &[(
            "Install the man pages for yourself",
            "leasehold man ~/.local/share/man/man1",
        )],
        notes: &[],
        exit_codes: &[],
    },
];
