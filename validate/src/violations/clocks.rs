//! Cases in which the clocks of servers jump or drift.

use std::time::Duration;

use leasehold::Retry;
use leasehold::{AcquireError, Client, Guard, Vote};
use leasehold_test_servers::{Program, Server, TestServerError, block_on};

use super::restart::hold_at_two;
use super::{KEY, Outcome, both_hold, builder, servers, values};

const TTL: Duration = Duration::from_secs(30);

/// A holds the lock at two of three nodes. If `jumps` is true, the clock of the second node jumps
/// past the end of A's lease. Then B makes one attempt to acquire the lock.
pub(super) fn jump(program: Program, jumps: bool) -> Result<Outcome, TestServerError> {
    let servers = servers(program, 3)?;
    block_on(async move {
        let client = || builder(&servers).ttl(TTL);
        let (first, second) = (client().connect().await?, client().connect().await?);
        let held = hold_at_two(&first, &servers).await?;
        if jumps {
            // By more than the TTL sent to the server, which is longer than that of the lease.
            let by_us = 2 * TTL.as_micros() as i64;
            servers[1].clock().ok_or(TestServerError::NoClock)?.step(by_us)?;
        }
        let of_first = values(&servers)?;
        let (happened, evidence) = match second.lock(KEY).retry(Retry::NEVER).acquire().await {
            Ok(other) if held.is_held() && other.is_held() => {
                (true, both_hold(&servers, &of_first)?)
            }
            Ok(_) => (false, "B gets the lock after A's lease".to_owned()),
            Err(AcquireError::Taken { last, .. } | AcquireError::Unavailable { last, .. })
                if held.is_held() =>
            {
                let taken = last.iter().filter(|(_, vote)| matches!(vote, Vote::Taken)).count();
                (false, format!("B is refused; A has {taken} of 3 servers"))
            }
            Err(error) => return Err(error.into()),
        };
        Ok(Outcome { happened, evidence, measured: String::new() })
    })
}

/// The drift allowance is 10 % and 2 ms: 202 ms of 2 s.
const FACTOR_PPM: u32 = 100_000;
const DRIFT_TTL: Duration = Duration::from_secs(2);

/// A drift that the allowance covers: `d / (2 T - d)` = 5.3 %.
pub(super) const WITHIN_PPM: i64 = 53_000;
/// A drift that the allowance does not cover: the key expires after 1.5 s, while its holder relies
/// on the lease for 1.8 s.
pub(super) const BEYOND_PPM: i64 = 300_000;

const TURNS: usize = 3;

/// A client whose runtime only runs during acquisitions. So it never releases the key of a lease
/// that has ended, and the key only disappears when it expires on the server's clock.
struct IdleClient {
    runtime: tokio::runtime::Runtime,
    client: Client,
}

impl IdleClient {
    fn connect(servers: &[Server]) -> Result<IdleClient, TestServerError> {
        let runtime = leasehold_test_servers::runtime()?;
        let floor = Duration::from_millis(2);
        let client = builder(servers).ttl(DRIFT_TTL).drift(FACTOR_PPM, floor);
        let client = runtime.block_on(client.connect())?;
        Ok(IdleClient { runtime, client })
    }

    fn acquire(&self) -> Result<Guard, TestServerError> {
        Ok(self.runtime.block_on(self.client.lock(KEY).no_renewal().acquire())?)
    }
}

/// Two clients acquire the lock alternately, each as soon as the key of the other has expired.
/// Measured on the clock of this process, only one may hold it at a time.
pub(super) fn drift(program: Program, ahead_ppm: i64) -> Result<Outcome, TestServerError> {
    let servers = servers(program, 1)?;
    servers[0].clock().ok_or(TestServerError::NoClock)?.run(ahead_ppm)?;
    let clients = [IdleClient::connect(&servers)?, IdleClient::connect(&servers)?];
    let mut overlap = Duration::ZERO;
    let mut gap = Duration::MAX;
    let mut last = clients[0].acquire()?;
    for turn in 1..=TURNS {
        let next = clients[turn % 2].acquire()?;
        if next.is_held() && last.is_held() {
            overlap = last.remaining();
            break;
        }
        gap = gap.min(last.valid_until().elapsed());
        last = next;
    }
    let happened = !overlap.is_zero();
    let (found, measured) = if happened {
        ("B gets the lock during A's lease", format!("for {} ms", overlap.as_millis()))
    } else {
        let gap = gap.as_millis();
        let measured = format!("{TURNS} leases in turn, each {gap} ms or more after the last");
        ("B gets the lock only after A's lease", measured)
    };
    Ok(Outcome { happened, evidence: found.to_owned(), measured })
}
