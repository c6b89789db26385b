//! The case of a holder that is paused after it has checked its lock and before it writes. No lock
//! can prevent that write.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Duration;

use leasehold::Client;
use leasehold_test_servers::processes::{killed_with_parent, spawn};
use leasehold_test_servers::{TIMEOUT, TestServerError, block_on, eventually};
use rustix::process::{Signal, getpid, kill_process};

use super::{KEY, Outcome, Setup, builder, servers};

/// The Redis list to which the holders of the lock append their names.
const LIST: &str = "writers";

const TTL: Duration = Duration::from_millis(800);

/// Runs the process that is paused: acquires the lock, checks it, stops itself with SIGSTOP, and
/// writes when it is resumed. It prints whether it holds the lock, before the pause and after the
/// write.
///
/// # Errors
/// If a server fails.
pub fn hold_and_write(url: &str) -> Result<(), TestServerError> {
    use std::io::Write;
    block_on(async {
        let client = Client::builder().nodes([url]).ttl(TTL).connect_timeout(TIMEOUT);
        let client = client.connect().await?;
        let guard = client.lock(KEY).no_renewal().acquire().await?;
        let mut out = std::io::stdout();
        let mut print = |held: bool| {
            let printed = writeln!(out, "{held}").and_then(|()| out.flush());
            printed.map_err(TestServerError::system("writing to standard output"))
        };
        print(guard.is_held())?;
        let stopped = kill_process(getpid(), Signal::STOP);
        stopped.map_err(|error| TestServerError::System {
            what: "stopping itself",
            error: error.into(),
        })?;
        write(url, "first")?;
        print(guard.is_held())?;
        Ok(())
    })
}

fn write(url: &str, name: &str) -> Result<(), TestServerError> {
    let push = || -> redis::RedisResult<()> {
        let mut connection = redis::Client::open(url)?.get_connection()?;
        redis::cmd("RPUSH").arg(LIST).arg(name).query(&mut connection)
    };
    push().map_err(|error| TestServerError::Query { command: "RPUSH".to_owned(), error })
}

/// Pauses the first holder until the second one has written.
pub(super) fn run(setup: &Setup) -> Result<Outcome, TestServerError> {
    let servers = servers(setup.program, 1)?;
    let server = &servers[0];
    let mut command = killed_with_parent(&setup.holder);
    command.arg(server.url()).stdout(Stdio::piped()).stdin(Stdio::null());
    let mut holder = spawn(command).map_err(TestServerError::system("starting the holder"))?;
    let Some(out) = holder.take_stdout() else { return Err(TestServerError::Closed) };
    let mut lines = BufReader::new(out).lines();
    let mut printed = || {
        let line = lines.next().and_then(Result::ok).unwrap_or_default();
        line.parse::<bool>()
            .map_err(|_| TestServerError::Setup(format!("the holder printed {line:?}")))
    };
    if !printed()? || !eventually(|| holder.is_stopped()) {
        return Err(TestServerError::Setup(
            "the holder was not paused while it held the lock".to_owned(),
        ));
    }
    block_on(async {
        let second = builder(&servers).ttl(Duration::from_secs(30)).connect().await?;
        let guard = second.acquire(KEY).await?;
        write(&server.url(), "second")?;
        holder.signal(Signal::CONT).map_err(TestServerError::system("resuming the holder"))?;
        let is_held = printed()?;
        let order: Vec<String> = server.query(&["LRANGE", LIST, "0", "-1"])?;
        let happened = order == ["second", "first"] && guard.is_held();
        let noticed =
            if is_held { "still trusts its lock" } else { "notices the loss after its write" };
        let evidence = if happened {
            "A writes after B, the next holder".to_owned()
        } else {
            format!("the holders write in the order {}", order.join(", "))
        };
        Ok(Outcome { happened, evidence, measured: format!("the first holder {noticed}") })
    })
}
