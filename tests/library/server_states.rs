//! Each public call on each server, in each state that passes. A call fails only if the server refuses what it
//! needs, the error names the state, and nothing is lost once the state has ended.

use std::thread::{self, JoinHandle};
use std::time::Duration;

use leasehold::{Builder, Client, Guard, KeyState};
use leasehold_tests::{LONG_TTL, Program, Server, TIMEOUT, done, eventually, ms, programs};

#[derive(Clone, Copy, Debug, PartialEq)]
enum State {
    NoScript,
    Oom,
    Misconf,
    NoReplicas,
    Busy,
    Loading,
}

impl State {
    fn code(self) -> String {
        format!("{self:?}").to_uppercase()
    }

    fn answers_reads(self) -> bool {
        !matches!(self, State::Busy | State::Loading)
    }

    /// Whether the server still changes the TTL of a key, and deletes it.
    fn changes_keys(self) -> bool {
        matches!(self, State::NoScript | State::Oom)
    }

    fn stores_values(self) -> bool {
        self == State::NoScript
    }

    /// Puts the server into this state. Returns the thread of a command that lasts as long as the state.
    fn begin(self, server: &Server) -> Option<JoinHandle<()>> {
        let run = |command: &str| server.query::<()>(&command.split(' ').collect::<Vec<_>>());
        let lasting = |command: &'static [&'static str]| {
            let mut connection =
                redis::Client::open(server.url()).unwrap().get_connection().unwrap();
            // A script that is killed ends with an error.
            thread::spawn(move || {
                drop(redis::cmd(command[0]).arg(&command[1..]).exec(&mut connection))
            })
        };
        let mut thread = None;
        match self {
            State::NoScript => {
                run("SCRIPT FLUSH");
                return None;
            }
            State::Oom => run("CONFIG SET maxmemory 1"),
            State::NoReplicas => run("CONFIG SET min-replicas-to-write 1"),
            State::Misconf => {
                // A snapshot cannot replace a folder.
                std::fs::create_dir(server.directory().join("dump.rdb")).unwrap();
                server.query::<()>(&["CONFIG", "SET", "save", "3600 1"]);
                run("BGSAVE");
            }
            State::Busy => {
                run("CONFIG SET lua-time-limit 1");
                thread = Some(lasting(&["EVAL", "while true do end", "0"]));
            }
            State::Loading => {
                run("DEBUG POPULATE 20000 data 100");
                run("CONFIG SET key-load-delay 2000");
                run("CONFIG SET loading-process-events-interval-bytes 1024");
                thread = Some(lasting(&["DEBUG", "RELOAD"]));
            }
        }
        let has_begun = || {
            let reply = (**server).query::<()>(&["SET", "other", "", "XX"]);
            reply.is_err_and(|error| error.to_string().to_uppercase().contains(&self.code()))
        };
        assert!(eventually(has_begun), "{self:?}");
        thread
    }

    fn end(self, server: &Server) {
        server.query::<()>(match self {
            State::NoScript => &["PING"],
            State::Oom => &["CONFIG", "SET", "maxmemory", "0"],
            State::NoReplicas => &["CONFIG", "SET", "min-replicas-to-write", "0"],
            State::Misconf => &["CONFIG", "SET", "stop-writes-on-bgsave-error", "no"],
            State::Busy => &["SCRIPT", "KILL"],
            State::Loading => &["CONFIG", "SET", "key-load-delay", "0"],
        });
    }

    #[track_caller]
    fn expect<T, E: ToString>(self, works: bool, result: Result<T, E>) -> Option<T> {
        let error = result.as_ref().err().map(ToString::to_string);
        assert_eq!(error.is_none(), works, "{self:?}: {error:?}");
        assert!(error.iter().all(|error| error.contains(&self.code())), "{self:?}: {error:?}");
        result.ok()
    }
}

/// A call that is to fail gets little time, because the client waits for the state to end.
fn patience(works: bool) -> Duration {
    if works { TIMEOUT } else { ms(50) }
}

fn builder(server: &Server) -> Builder {
    let builder = Client::builder()
        .node(server.url())
        .fresh_servers(true)
        .ttl(LONG_TTL)
        .node_timeout(LONG_TTL / 4);
    builder.connect_timeout(TIMEOUT)
}

async fn try_calls(program: Program, state: State) {
    let debug: &[&str] =
        if program == Program::Redis6_2 { &[] } else { &["--enable-debug-command", "yes"] };
    let server = Server::start_program_with(program, debug);
    // The first refusal may change how a connection works, so each call gets a client of its own.
    let connect = async || {
        let builder = builder(&server).release_within(patience(state.changes_keys()));
        builder.connect().await.unwrap()
    };
    let hold = async |keys: &[&str]| -> Guard {
        connect().await.lock_all(keys.iter().copied()).acquire().await.unwrap()
    };
    let extended = [hold(&["extended"]).await, hold(&["extended:1", "extended:2"]).await];
    let kept = connect().await.lock("kept").min_hold(LONG_TTL / 2).acquire().await.unwrap();
    let released = [hold(&["released"]).await, hold(&["released:1", "released:2"]).await, kept];
    let views = released.each_ref().map(|guard| guard.lease().clone());
    let given = hold(&["given"]).await;
    let [reader, plain, fenced, adopter, ending] =
        [connect().await, connect().await, connect().await, connect().await, connect().await];
    let _ended = ending.acquire("ended").await.unwrap();

    let lasting = state.begin(&server);
    let status = reader.status("extended").await;
    assert_eq!(
        matches!(status.state, KeyState::Locked { .. }),
        state.answers_reads(),
        "{status:?}"
    );
    for guard in &extended {
        state.expect(state.changes_keys(), guard.extend().await);
        assert!(guard.is_held());
    }
    for lock in
        [plain.lock("new"), plain.lock_all(["new:1", "new:2"]), fenced.lock("fenced").fenced()]
    {
        state.expect(state.stores_values(), lock.try_acquire().await);
    }
    for guard in released {
        let unsettled = guard.release().await.unwrap().unsettled;
        assert_eq!(unsettled.is_empty(), state.changes_keys(), "{state:?}");
    }
    let ticket = given.hand_over().await.unwrap();
    let adopted = state.expect(state.stores_values(), adopter.adopt(&ticket).await);
    assert_eq!(ending.shutdown().await.unwrap().unsettled.is_empty(), state.changes_keys());
    // Last, because a new connection loads the script again.
    let connected =
        builder(&server).connect_timeout(patience(state.answers_reads())).connect().await;
    assert_eq!(connected.is_ok(), state.answers_reads(), "{state:?}: {connected:?}");
    if let Ok(client) = connected {
        assert!(matches!(client.status("extended").await.state, KeyState::Locked { .. }));
    }

    state.end(&server);
    lasting.into_iter().for_each(|thread| thread.join().unwrap());
    for guard in &extended {
        guard.extend().await.unwrap();
    }
    if adopted.is_none() {
        assert!(adopter.adopt(&ticket).await.unwrap().is_held());
    }
    // The clients of these leases repeat their releases.
    let is_released = || {
        let left = server.query::<u64>(&["EXISTS", "released", "released:1", "released:2"]);
        let kept = Duration::from_millis(done((*server).query(&["PTTL", "kept"])));
        left == 0 && kept <= LONG_TTL / 2 + ms(1)
    };
    assert!(eventually(is_released), "{state:?} {views:?}");
}

async fn on_each_server(state: State) {
    // Redis 6.2 lets scripts write without replicas, and cannot be made to answer while it loads a few keys.
    let has_state = |program: &Program| {
        *program != Program::Redis6_2 || !matches!(state, State::NoReplicas | State::Loading)
    };
    for program in programs().filter(has_state) {
        try_calls(program, state).await;
    }
}

macro_rules! tests_of {
    ($($name:ident: $state:ident,)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
        #[ignore = "needs other programs"]
        async fn $name() {
            on_each_server(State::$state).await;
        }
    )*};
}

tests_of! {
    every_call_works_after_script_flush: NoScript,
    a_full_server_only_stores_no_new_token: Oom,
    a_server_that_cannot_save_still_tells_the_holder: Misconf,
    a_server_without_its_replicas_still_tells_the_holder: NoReplicas,
    a_busy_server_loses_no_lock: Busy,
    a_loading_server_loses_no_lock: Loading,
}
