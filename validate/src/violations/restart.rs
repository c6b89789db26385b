//! The case of a node that restarts empty and so forgets a lease.

use std::time::Duration;

use leasehold::{AcquireError, Client, Guard, Vote};
use leasehold_test_servers::{Program, Server, TestServerError, block_on, eventually, now};

use super::{KEY, Outcome, both_hold, builder_for, calls, servers, values};

const TTL: Duration = Duration::from_secs(3);

/// Acquires the lock at the first two of three servers. Another value occupies the key at the third
/// one until it has refused the acquisition.
pub(super) async fn hold_at_two(
    client: &Client,
    servers: &[Server],
) -> Result<Guard, TestServerError> {
    let third = &servers[2];
    third.query::<()>(&["SET", KEY, "another"])?;
    let before = calls(third, "set")?;
    let guard = client.lock(KEY).no_renewal().try_acquire().await?;
    if !eventually(|| calls(third, "set").is_ok_and(|calls| calls > before)) {
        return Err(TestServerError::Setup("the third server did not receive the SET".to_owned()));
    }
    third.query::<()>(&["DEL", KEY])?;
    Ok(guard)
}

/// A holds the lock at two of three nodes, and the second node restarts empty. B retries until it
/// has acquired the lock. A cannot connect to that node again; otherwise it would soon notice its loss.
pub(super) fn run(program: Program, guarded: bool) -> Result<Outcome, TestServerError> {
    let mut servers = servers(program, 3)?;
    block_on(async move {
        let client = |urls: &[String], ttl| {
            builder_for(urls.to_vec()).ttl(ttl).max_ttl(TTL).restart_guard(guarded)
        };
        let mut urls: Vec<String> = servers.iter().map(Server::url).collect();
        let second = client(&urls, Duration::from_millis(1_000)).connect().await?;
        let failed = |error| TestServerError::System { what: "cannot link to a socket", error };
        let link = servers[1].socket().with_extension("a");
        std::os::unix::fs::symlink(servers[1].socket(), &link).map_err(failed)?;
        urls[1] = format!("unix://{}", link.display());
        let first = client(&urls, TTL).connect().await?;
        let held = hold_at_two(&first, &servers).await?;
        std::fs::remove_file(link).map_err(failed)?;
        let of_first = values(&servers)?;
        servers[1].restart()?;
        let began = now();
        let mut refused = 0;
        let other = loop {
            match second.try_acquire(KEY).await {
                Ok(guard) => break guard,
                Err(AcquireError::Taken { last, .. } | AcquireError::Unavailable { last, .. }) => {
                    let guarded = |vote: &Vote| matches!(vote, Vote::Guarded { .. });
                    refused += u32::from(last.iter().any(|(_, vote)| guarded(vote)));
                }
                Err(error) => return Err(error.into()),
            }
            if began.elapsed() > leasehold_test_servers::TIMEOUT {
                return Err(TestServerError::Setup(
                    "B did not acquire the lock in time".to_owned(),
                ));
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        };
        let happened = held.is_held() && other.is_held();
        if guarded && refused == 0 {
            return Err(TestServerError::Setup(
                "the restart guard did not reject any attempt".to_owned(),
            ));
        }
        let (evidence, measured) = if happened {
            let left = held.remaining().as_millis();
            (both_hold(&servers, &of_first)?, format!("the first for {left} ms more"))
        } else {
            let late = held.valid_until().elapsed().as_millis();
            (
                "B is refused until A's lease ends".to_owned(),
                format!("{refused} refusals by the guard, granted {late} ms after the end"),
            )
        };
        Ok(Outcome { happened, evidence, measured })
    })
}
