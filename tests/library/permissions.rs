//! Locks of users with few permissions, on each installed server. `docs/urls.md` lists what they
//! need.

use leasehold::Client;
use leasehold_tests::{LONG_TTL, Program, Server, TIMEOUT, programs};

/// Starts a server with the user `app`.
fn start(program: Program, commands: &str) -> Server {
    let server = Server::start_program(program);
    let rules = ["ACL", "SETUSER", "app", "on", ">secret", "~lock:*"];
    server.query::<()>(&rules.into_iter().chain(commands.split(' ')).collect::<Vec<_>>());
    server
}

async fn connect(server: &Server) -> Result<Client, String> {
    let url = format!("{}?user=app&pass=secret", server.url());
    let builder = Client::builder().node(url).ttl(LONG_TTL).connect_timeout(TIMEOUT);
    builder.connect().await.map_err(|error| error.to_string())
}

/// Whether the server can compare a value without a script, and the command for that.
fn delete_command(program: Program) -> Option<&'static str> {
    match program {
        Program::Redis8_6 => Some("delex"),
        Program::Valkey9_1 => Some("delifeq"),
        Program::Redis | Program::Redis6_2 | Program::Redis8_0 | Program::Valkey => None,
    }
}

/// Acquires, renews and releases locks on this number of keys, also on a new connection.
async fn lock(server: &Server, keys: usize) {
    let keys = &["lock:k", "lock:l"][..keys];
    let client = connect(server).await.unwrap();
    for _ in 0..2 {
        let guard = client.lock_all(keys.iter().copied()).acquire().await.unwrap();
        guard.extend().await.unwrap();
        assert!(keys.iter().all(|key| server.get(key).is_some()));
        assert!(guard.release().await.unwrap().unsettled.is_empty());
        assert!(keys.iter().all(|key| server.get(key).is_none()));
        server.query::<()>(&["CLIENT", "KILL", "TYPE", "normal"]);
    }
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn locks_need_no_dangerous_commands() {
    for program in programs() {
        lock(&start(program, "+@all -@dangerous"), 2).await;
    }
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn locks_need_few_commands() {
    for program in programs() {
        let commands = match delete_command(program) {
            Some(delete) => format!("+set +{delete}"),
            None => "+set +get +del +pexpire +eval".to_owned(),
        };
        lock(&start(program, &commands), 1).await;
    }
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn locks_need_scripts_only_on_older_servers() {
    for program in programs() {
        let server = start(program, "+@all -@scripting");
        if delete_command(program).is_some() {
            lock(&server, 2).await;
        } else {
            let error = connect(&server).await.unwrap_err();
            assert!(error.contains("EVAL was refused: NOPERM"), "{error}");
        }
    }
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn newer_servers_renew_for_a_user_whose_scripts_could_not() {
    for program in programs().filter(|it| delete_command(*it).is_some()) {
        for lack in ["-get", "-pexpire"] {
            lock(&start(program, &format!("+@all {lack}")), 1).await;
        }
    }
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn the_error_names_the_missing_command() {
    for program in programs() {
        let Some(delete) = delete_command(program) else { continue };
        let server = start(program, &format!("+@all -@scripting -{delete}"));
        let error = connect(&server).await.unwrap_err();
        let expected = format!("{} was refused: NOPERM", delete.to_uppercase());
        assert!(error.contains(&expected), "{error}");
    }
}

#[tokio::test]
#[ignore = "needs other programs"]
async fn probes_leave_no_denials_for_a_user_with_the_internal_keys() {
    for program in programs() {
        let server = start(program, "+@all -@dangerous +info +client");
        let builder = Client::builder().node(format!("{}?user=app&pass=secret", server.url()));
        // Older servers get no probe with a key.
        let prefix = if delete_command(program).is_some() { "lock:" } else { "forbidden:" };
        builder.internal_prefix(prefix).connect_timeout(TIMEOUT).connect().await.unwrap();
        assert_eq!(server.query::<Vec<redis::Value>>(&["ACL", "LOG"]), []);
        assert_eq!(server.query::<u64>(&["DBSIZE"]), 0);
    }
}
