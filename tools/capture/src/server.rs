//! Connects to a server, and asks it for its state.

use std::time::{Duration, Instant};

use leasehold::NodeError;
use leasehold::conformance::{Link, Target};
use redis::{InfoDict, Value, cmd, from_redis_value};

use crate::guard::Guard;
use crate::now;

/// `MONITOR` keeps the spelling, which tells our commands from those of others. The address would not: all
/// clients of a Unix socket have the same.
pub(crate) const OWN_COMMANDS: [&str; 6] = [INFO, CLIENT, CLUSTER, SELECT, ASKING, PTTL];
pub(crate) const INFO: &str = "iNfO";
pub(crate) const CLIENT: &str = "cLiEnT";
pub(crate) const CLUSTER: &str = "cLuStEr";
pub(crate) const SELECT: &str = "sElEcT";
pub(crate) const ASKING: &str = "aSkInG";
pub(crate) const PTTL: &str = "pTtL";

/// Smaller differences between clocks are not corrected, as between files.
const MIN_CLOCK_OFFSET: i64 = 20_000;

const WITHOUT_MONITOR: &str = "If a provider forbids MONITOR, record with `leasehold proxy --save`, or \
     find the failures of your program with `leasehold test -- COMMAND`.";

/// A server that stores locks.
pub(crate) struct Server {
    /// Without the password.
    pub(crate) name: String,
    pub(crate) guard: Guard,
    /// The latest.
    pub(crate) sample: Sample,
    pub(crate) target: Target,
    /// Whether Sentinels or a cluster tell of its successor.
    pub(crate) is_followed: bool,
}

/// Why a server is not watched.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Problem {
    #[error("it is a replica, which sees no failed commands; name its primary")]
    Replica { primary_port: u16, is_in_cluster: bool },
    /// It may be gone.
    #[error("{0}")]
    Connection(String),
    /// It is there, but does not allow a monitor or cannot bear one.
    #[error("{0}")]
    Refusal(String),
}

impl From<NodeError> for Problem {
    fn from(error: NodeError) -> Problem {
        if let NodeError::Refused { .. } = error {
            Problem::Refusal(describe(error))
        } else {
            Problem::Connection(describe(error))
        }
    }
}

/// An answer to `INFO`.
#[derive(Clone, Debug)]
pub(crate) struct Sample {
    pub(crate) asked: Instant,
    pub(crate) round_trip: Duration,
    /// Microseconds on the server's clock.
    pub(crate) at: i64,
    pub(crate) run_id: String,
    pub(crate) is_in_cluster: bool,
    pub(crate) evicted_keys: u64,
    /// Bytes until `maxmemory`, if there is one.
    pub(crate) headroom: Option<u64>,
    pub(crate) commands_per_second: u64,
    pub(crate) bytes_per_second: u64,
}

/// The connections to a server that has accepted `MONITOR`.
pub(crate) struct Links {
    pub(crate) monitor: Link,
    pub(crate) polls: Link,
    /// The client id of the monitor, if the server tells it.
    pub(crate) id: Option<u64>,
    /// From just before `MONITOR`.
    pub(crate) sample: Sample,
}

fn open(target: &Target, guard: Guard) -> Result<(Link, Sample), Problem> {
    let mut link = target.open()?;
    let asked = now();
    let sample = Sample::read(link.ask(&cmd(INFO))?, asked)?;
    guard.admit(sample.headroom, sample.bytes_per_second).map_err(Problem::Refusal)?;
    Ok((link, sample))
}

pub(crate) fn describe(error: NodeError) -> String {
    if let NodeError::Silent(timeout) = error {
        format!("no answer within {timeout:?}")
    } else {
        error.to_string()
    }
}

impl Server {
    /// Fails unless the server is a primary that can bear a monitor.
    pub(crate) fn open(name: String, target: Target, guard: Guard) -> Result<Server, Problem> {
        let (_, sample) = open(&target, guard)?;
        Ok(Server { name, guard, sample, target, is_followed: false })
    }

    pub(crate) fn start_monitor(&self) -> Result<Links, Problem> {
        let (polls, first) = open(&self.target, self.guard)?;
        let (mut monitor, sample) = open(&self.target, self.guard)?;
        if first.run_id != sample.run_id {
            let text =
                "two connections led to different servers; name a server, not a load balancer";
            return Err(Problem::Refusal(text.to_owned()));
        }
        let id = from_redis_value(monitor.ask(cmd(CLIENT).arg("ID"))?).ok();
        let reply = monitor.ask(&cmd("MONITOR")).map_err(|error| {
            Problem::Connection(format!("MONITOR failed: {}.\n{WITHOUT_MONITOR}", describe(error)))
        })?;
        if let Value::ServerError(error) = reply {
            let remedy = if error.code() == "NOPERM" {
                "Permit it: ACL SETUSER name +monitor +info +client|id +client|list +client|kill +pttl +select ~*"
            } else {
                "It is disabled or renamed. If you know its new name, save its output in bash: \
                 (echo NAME >&0; timeout 60 cat) <>/dev/tcp/HOST/PORT > node0.log"
            };
            let reply = format!("{} {}", error.code(), error.details().unwrap_or_default());
            return Err(Problem::Refusal(format!(
                "MONITOR was refused: {reply}\n{remedy}\n{WITHOUT_MONITOR}"
            )));
        }
        Ok(Links { monitor, polls, id, sample })
    }
}

impl Sample {
    /// Fails unless the server is a primary that tells all that the guard needs.
    pub(crate) fn read(reply: Value, asked: Instant) -> Result<Sample, Problem> {
        let round_trip = asked.elapsed();
        let refusal = |text: &str| Problem::Refusal(text.to_owned());
        if let Value::ServerError(error) = &reply {
            let remedy = if error.code() == "NOAUTH" {
                ""
            } else {
                "; a monitor is not safe without it, so capture as a user with +info +monitor, or record \
                 with `leasehold proxy --save`"
            };
            return Err(refusal(&format!("INFO was refused with {}{remedy}", error.code())));
        }
        let info: InfoDict = from_redis_value(reply).map_err(|_| refusal("INFO has no text"))?;
        if info.contains_key(&"sentinel_masters") {
            return Err(refusal("it is a Sentinel; write redis+sentinel://HOST:PORT/NAME"));
        }
        let is_in_cluster = info.get("cluster_enabled") == Some(1);
        if info.contains_key(&"master_host") {
            let primary_port = info.get("master_port").unwrap_or(0);
            return Err(Problem::Replica { primary_port, is_in_cluster });
        }
        let lacks = |name| {
            refusal(&format!(
                "INFO lacks {name}, without which a monitor is not safe; use Redis 6.2 or later, or name a file from `redis-cli monitor`"
            ))
        };
        let number = |name| info.get::<u64>(name).ok_or_else(|| lacks(name));
        let used = number("used_memory")?
            .saturating_sub(info.get("mem_not_counted_for_evict").unwrap_or(0));
        Ok(Sample {
            asked,
            round_trip,
            at: number("server_time_usec")? as i64,
            run_id: info.get("run_id").ok_or_else(|| lacks("run_id"))?,
            is_in_cluster,
            evicted_keys: number("evicted_keys")?,
            headroom: Some(number("maxmemory")?)
                .filter(|&limit| limit > 0)
                .map(|limit| limit.saturating_sub(used)),
            commands_per_second: info.get("instantaneous_ops_per_sec").unwrap_or(0),
            bytes_per_second: (info.get("instantaneous_input_kbps").unwrap_or(0.0) * 1024.0) as u64,
        })
    }

    /// How much later this ran than `earlier` and our own clock predict, in microseconds.
    fn lateness(&self, earlier: &Sample) -> i64 {
        self.at - earlier.at - (self.asked - earlier.asked).as_micros() as i64
    }

    /// How much longer this has waited for the server than the sample `before`. The round trip alone also
    /// grows if this process is late, and the lateness alone if a clock jumps.
    pub(crate) fn delay(&self, before: &Sample) -> i64 {
        self.lateness(before).min(self.round_trip.as_micros() as i64)
    }

    /// How far this clock is ahead of that of the `first` server; 0 unless they clearly differ.
    pub(crate) fn clock_offset(&self, first: &Sample) -> i64 {
        let uncertainty = self.round_trip.max(first.round_trip).as_micros() as i64;
        let offset = self.lateness(first);
        if offset.abs() > MIN_CLOCK_OFFSET + uncertainty { offset } else { 0 }
    }
}
