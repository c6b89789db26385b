//! Compares the clocks of a node's members: a primary and its replicas, or all servers of a cluster.
//!
//! Replication and atomic slot moves copy the time of day at which a key expires. So a lock expires
//! early at a member whose clock is ahead.

use std::thread;
use std::time::Instant;

use leasehold::conformance::Target;
use redis::InfoDict;
use serde::Serialize;

use super::clock::{Offset, Sample};
use super::probe::{ProbeOptions, Prober};
use crate::servers::connection::with_option_names;

/// How often each clock is read. The fastest answer counts.
const SAMPLES: usize = 5;

/// A server that has the locks of a node, or may take them over.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Member {
    pub(super) address: String,
    pub(super) is_replica: bool,
    /// Compared with the server that the node's URL leads to.
    pub(super) clock: Option<Offset>,
    /// Why its clock could not be read.
    pub(super) error: Option<String>,
}

impl Member {
    pub(super) fn name(&self) -> String {
        format!("{} {}", if self.is_replica { "replica" } else { "primary" }, self.address)
    }
}

/// A member as another one describes it.
#[derive(Debug)]
pub(super) struct Announced {
    host: String,
    /// 0 if it has none.
    port: u16,
    is_replica: bool,
    /// Behind NAT, the address may lead to another server. The right one has `id` in its answer to
    /// this command.
    id_command: [&'static str; 2],
    id: String,
}

/// The replicas in a primary's answer to `INFO`.
pub(super) fn replicas(info: &InfoDict) -> Vec<Announced> {
    let replica = |line: String| {
        let field = |name| line.split(',').find_map(|field| field.strip_prefix(name));
        Announced {
            host: field("ip=").unwrap_or_default().to_owned(),
            port: field("port=").and_then(|port| port.parse().ok()).unwrap_or(0),
            is_replica: true,
            id_command: ["INFO", "replication"],
            id: info.get("master_replid").unwrap_or_default(),
        }
    };
    (0..info.len()).map_while(|index| info.get(&format!("slave{index}"))).map(replica).collect()
}

/// The other servers in an answer to `CLUSTER NODES`, whose lines start with
/// `id ip:port@bus[,hostname] flags`.
pub(super) fn of_cluster(answer: &str) -> Vec<Announced> {
    let other = |line: &str| {
        let mut words = line.split(' ');
        let (id, address, flags) = (words.next()?, words.next()?, words.next()?);
        let hostname = address.split(',').nth(1).filter(|name| !name.is_empty());
        let (ip, port) = address.split('@').next()?.rsplit_once(':')?;
        (!flags.contains("myself")).then(|| Announced {
            host: hostname.unwrap_or(ip).to_owned(),
            port: port.parse().unwrap_or(0),
            is_replica: flags.contains("slave"),
            id_command: ["CLUSTER", "MYID"],
            id: id.to_owned(),
        })
    };
    answer.lines().filter_map(other).collect()
}

/// Reads the clocks of `others` at the same time. `reference` is a sample of the clock of `primary`,
/// counted from `started`. The first member of the result is `primary`.
pub(super) fn compare(
    primary: &Target,
    reference: &Sample,
    started: Instant,
    others: &[Announced],
    options: &ProbeOptions,
) -> Vec<Member> {
    let member = |other: &Announced| {
        let sample = read_clock(primary, other, started, options);
        Member {
            address: format!("{}:{}", other.host, other.port),
            is_replica: other.is_replica,
            clock: sample.as_ref().ok().map(|sample| sample.offset_from(reference)),
            error: sample.err().map(|error| with_option_names(&error)),
        }
    };
    let first =
        Member { address: primary.address(), clock: Some(Offset::default()), ..Member::default() };
    thread::scope(|scope| {
        let threads: Vec<_> = others.iter().map(|it| scope.spawn(move || member(it))).collect();
        // `join` fails only if a thread panics, which it does not.
        let others = threads.into_iter().map(|thread| thread.join().unwrap_or_default());
        [first].into_iter().chain(others).collect()
    })
}

fn read_clock(
    primary: &Target,
    member: &Announced,
    started: Instant,
    options: &ProbeOptions,
) -> Result<Sample, String> {
    if member.host.is_empty() || member.port == 0 {
        return Err("it announces no TCP address".to_owned());
    }
    let server = primary.announced(&member.host, member.port);
    let mut prober = Prober::log_in(&server, options)?;
    if !prober.query::<String>(&member.id_command)?.contains(&member.id) {
        return Err("it is not synchronised yet, or another server has its address".to_owned());
    }
    best_sample(&mut prober, started)
}

/// Reads a clock several times, and returns the sample with the smallest uncertainty.
pub(super) fn best_sample(prober: &mut Prober, started: Instant) -> Result<Sample, String> {
    let mut best = prober.sample(started)?;
    for _ in 1..SAMPLES {
        let sample = prober.sample(started)?;
        if sample.round_trip() < best.round_trip() {
            best = sample;
        }
    }
    Ok(best)
}

/// Two members whose clocks differ by too much.
pub(super) struct Skew<'a> {
    pub(super) ahead: &'a Member,
    pub(super) behind: &'a Member,
    pub(super) by_us: f64,
}

/// The members that are certainly more than `allowed_us` ahead of the one that is furthest behind.
/// Roles do not matter, because failovers exchange them.
pub(super) fn skews(members: &[Member], allowed_us: f64) -> Vec<Skew<'_>> {
    let clocks = members.iter().filter_map(|member| Some((member, member.clock?)));
    let at_most = |offset: Offset| offset.ahead_us + offset.uncertainty_us;
    let slowest = clocks.clone().min_by(|a, b| at_most(a.1).total_cmp(&at_most(b.1)));
    let Some((behind, least)) = slowest else { return Vec::new() };
    clocks
        .filter(|(_, clock)| clock.ahead_us - clock.uncertainty_us - at_most(least) > allowed_us)
        .map(|(ahead, clock)| Skew { ahead, behind, by_us: clock.ahead_us - least.ahead_us })
        .collect()
}
