//! Finds the servers of the nodes, and asks them for their state.

use std::time::{Duration, Instant};

use leasehold::NodeError;
use leasehold::conformance::{Link, Locator, Target};
use leasehold_history::MAX_NODES;
use redis::{InfoDict, Value, cmd, from_redis_value};

use super::LiveArgs;
use super::guard::Guard;
use crate::exit::Failure;
use crate::progress::now;
use crate::servers::connection::with_shell_remedy;
use crate::servers::endpoints;

/// `MONITOR` keeps the spelling, which tells our commands from those of others. The address would not: all
/// clients of a Unix socket have the same.
pub(super) const INFO: &str = "iNfO";
pub(super) const CLIENT: &str = "cLiEnT";

/// A reader that gets no lines takes this long to notice that it must close.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// Smaller differences between clocks are not corrected, as between files.
const MIN_CLOCK_OFFSET: i64 = 20_000;

const WITHOUT_MONITOR: &str = "If a provider forbids MONITOR, run your program against a server of your own, or with \
     `leasehold fake -- COMMAND`.";

/// A server that stores locks.
pub(super) struct Server {
    /// Without the password.
    pub(super) name: String,
    pub(super) guard: Guard,
    /// The latest.
    pub(super) sample: Sample,
    locator: Locator,
    target: Target,
}

/// An answer to `INFO`.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) asked: Instant,
    pub(super) round_trip: Duration,
    /// Microseconds on the server's clock.
    pub(super) at: i64,
    pub(super) run_id: String,
    pub(super) evicted_keys: u64,
    /// Bytes until `maxmemory`, if there is one.
    pub(super) headroom: Option<u64>,
    pub(super) commands_per_second: u64,
    pub(super) bytes_per_second: u64,
}

/// The connections to a server that has accepted `MONITOR`.
pub(super) struct Links {
    pub(super) monitor: Link,
    pub(super) polls: Link,
    /// The client id of the monitor, if the server tells it.
    pub(super) id: Option<u64>,
    /// From just before `MONITOR`.
    pub(super) sample: Sample,
}

/// The servers of all nodes, if each of them can bear a monitor.
pub(super) fn all(args: &LiveArgs) -> Result<Vec<Server>, Failure> {
    let endpoints = endpoints(&args.nodes).map_err(|error| Failure::Argument(error.to_string()))?;
    let builder = args.connection.builder(&endpoints).map_err(Failure::Argument)?;
    let locators = Locator::all(&builder, args.connection.node_timeout.unwrap_or(REPLY_TIMEOUT))
        .map_err(|error| Failure::Argument(with_shell_remedy(&error)))?;
    let guard = Guard { risks_eviction: args.risk_eviction };
    let failed =
        |name: &str, error| Failure::Server(with_shell_remedy(&format!("{name}: {error}")));
    let mut servers: Vec<Server> = Vec::new();
    for locator in &locators {
        let targets = locator.locate().map_err(|error| failed(locator.name(), describe(error)))?;
        let shards = targets.len();
        if shards > 1 && locators.len() > 1 || !(1..=MAX_NODES).contains(&shards) {
            return Err(Failure::Argument(format!(
                "{} has {shards} shards, but a cluster must be the only --node and have 1 to {MAX_NODES}; name the \
                 primaries that store your lock with redis://",
                locator.name()
            )));
        }
        for target in targets {
            let name = if shards > 1 { target.address() } else { locator.name().to_owned() };
            let (_, sample) = open(&target, guard).map_err(|error| failed(&name, error))?;
            if let Some(same) = servers.iter().find(|it| it.sample.run_id == sample.run_id) {
                return Err(Failure::Argument(format!(
                    "{} and {name} are the same server; name it once, which covers all databases",
                    same.name
                )));
            }
            servers.push(Server { name, guard, sample, locator: locator.clone(), target });
        }
    }
    Ok(servers)
}

fn open(target: &Target, guard: Guard) -> Result<(Link, Sample), String> {
    let mut link = target.open().map_err(describe)?;
    let asked = now();
    let sample = Sample::read(link.ask(&cmd(INFO)).map_err(describe)?, asked)?;
    guard.admit(sample.headroom, sample.bytes_per_second)?;
    Ok((link, sample))
}

pub(super) fn describe(error: NodeError) -> String {
    if let NodeError::Silent(timeout) = error {
        format!("no answer within {timeout:?}")
    } else {
        error.to_string()
    }
}

impl Server {
    /// Follows a failover. If nobody knows of one, the old address is the best guess.
    pub(super) fn locate_again(&mut self) {
        // The key stands for the first slot of a shard.
        let key = self.target.key("");
        if let Some(target) =
            self.locator.locate().into_iter().flatten().find(|it| it.key("") == key)
        {
            self.target = target;
        }
    }

    pub(super) fn start_monitor(&self) -> Result<Links, String> {
        let (polls, first) = open(&self.target, self.guard)?;
        let (mut monitor, sample) = open(&self.target, self.guard)?;
        if first.run_id != sample.run_id {
            return Err(
                "two connections led to different servers; name a server, not a load balancer"
                    .to_owned(),
            );
        }
        let id = from_redis_value(monitor.ask(cmd(CLIENT).arg("ID")).map_err(describe)?).ok();
        let reply = monitor
            .ask(&cmd("MONITOR"))
            .map_err(|error| format!("MONITOR failed: {}.\n{WITHOUT_MONITOR}", describe(error)))?;
        if let Value::ServerError(error) = reply {
            let remedy = if error.code() == "NOPERM" {
                "Permit it: ACL SETUSER name +monitor +info +client|id +client|list +client|kill"
            } else {
                "It is disabled or renamed. If you know its new name, save its output in bash: \
                 (echo NAME >&0; timeout 60 cat) <>/dev/tcp/HOST/PORT > node0.log"
            };
            let reply = format!("{} {}", error.code(), error.details().unwrap_or_default());
            return Err(format!("MONITOR was refused: {reply}\n{remedy}\n{WITHOUT_MONITOR}"));
        }
        Ok(Links { monitor, polls, id, sample })
    }
}

impl Sample {
    /// Fails unless the server is a primary that tells all that the guard needs.
    pub(super) fn read(reply: Value, asked: Instant) -> Result<Sample, String> {
        let round_trip = asked.elapsed();
        if let Value::ServerError(error) = &reply {
            let remedy = if error.code() == "NOAUTH" {
                ""
            } else {
                "; a monitor is not safe without it, so capture as a user with +info +monitor, or run your program \
                 with `leasehold fake -- COMMAND`"
            };
            return Err(format!("INFO was refused with {}{remedy}", error.code()));
        }
        let info: InfoDict = from_redis_value(reply).map_err(|_| "INFO has no text")?;
        if info.contains_key(&"sentinel_masters") {
            return Err("it is a Sentinel; write redis+sentinel://HOST:PORT/NAME".to_owned());
        }
        if info.contains_key(&"master_host") {
            return Err(
                "it is a replica, which sees no failed commands; name its primary".to_owned()
            );
        }
        let lacks = |name| {
            format!(
                "INFO lacks {name}, without which a monitor is not safe; use Redis 6.2 or later, or name a file from `redis-cli monitor`"
            )
        };
        let number = |name| info.get::<u64>(name).ok_or_else(|| lacks(name));
        let used = number("used_memory")?
            .saturating_sub(info.get("mem_not_counted_for_evict").unwrap_or(0));
        Ok(Sample {
            asked,
            round_trip,
            at: number("server_time_usec")? as i64,
            run_id: info.get("run_id").ok_or_else(|| lacks("run_id"))?,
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
    pub(super) fn delay(&self, before: &Sample) -> i64 {
        self.lateness(before).min(self.round_trip.as_micros() as i64)
    }

    /// How far this clock is ahead of that of the `first` server; 0 unless they clearly differ.
    pub(super) fn clock_offset(&self, first: &Sample) -> i64 {
        let uncertainty = self.round_trip.max(first.round_trip).as_micros() as i64;
        let offset = self.lateness(first);
        if offset.abs() > MIN_CLOCK_OFFSET + uncertainty { offset } else { 0 }
    }
}
