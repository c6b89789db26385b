//! Draws the random faults of a seed, to fit its run without faults.

use super::fault::{DATA_SERVER, End, Fault, Kind, Trigger};
use super::limits::Limits;
use super::observer::Moment;
use super::run::Outcome;
use super::settings::Seeds;
use crate::testing::Direction;
use crate::testing::rng::Rng;

const MAX_FAULTS: u64 = 6;

/// At most so many requests for data get faults of their own.
const MAX_FAULTS_AT_DATA: u64 = 2;

const MAX_KILLS: u64 = 2;

/// The lock at which faults are aimed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lock {
    /// That of `Process::client`.
    Client,
    /// Any key that a process stores with a TTL.
    Other,
}

/// Each use of a seed has its own numbers, so that drawing more for one does not change the others.
pub(super) enum Stream {
    Faults,
    Delays,
    Test,
    DataDelays,
    #[cfg(all(unix, feature = "testing-data"))]
    Clients,
    System = 5,
    Aim,
}

impl Stream {
    pub(super) fn of(self, seed: u64) -> Rng {
        Rng::new(seed, self as u64)
    }
}

pub(super) fn faults(seed: u64, limits: &Limits<'_>) -> Vec<Fault> {
    let &Limits { seeds, lock, calm, .. } = limits;
    let sent = calm.data_requests + calm.node_requests;
    let mut draw = Draw { rng: Stream::Faults.of(seed), limits, seeds, calm, sent };
    let count = draw.rng.between(1, MAX_FAULTS);
    let mut faults: Vec<Fault> = (0..count).map(|_| draw.fault()).collect();
    if lock == Lock::Client && seeds.drift_ppm() > 0 && draw.rng.percent(30) {
        faults.push(draw.client_drift());
    }
    // Last, so that a seed has the same faults above with and without data.
    if calm.data_requests > 0 {
        for fault in &mut faults {
            if matches!(fault.kind, Kind::Delay { .. } | Kind::Partition) && draw.rng.percent(50) {
                fault.nodes.push(DATA_SERVER);
            }
        }
    }
    if sent > 0 {
        // The requests of another lock are among them.
        let least = u64::from(lock == Lock::Other);
        for _ in 0..least + draw.rng.between(0, MAX_FAULTS_AT_DATA) {
            faults.extend(draw.faults_at_data());
        }
    }
    if !calm.restartable.is_empty() {
        for _ in 0..draw.rng.between(0, MAX_KILLS) {
            faults.push(draw.kill());
        }
    }
    if lock == Lock::Other && calm.node_requests == 0 {
        faults.iter_mut().for_each(move_to_data_server);
    }
    // After the draw, so that a seed keeps its other faults when one kind is switched off.
    faults.into_iter().filter_map(|fault| limits.restrict(fault)).collect()
}

/// A fault of nodes that nobody uses would be counted, and test nothing.
fn move_to_data_server(fault: &mut Fault) {
    fault.kind = match fault.kind {
        Kind::Partition | Kind::Isolation | Kind::Restart { .. } => Kind::Partition,
        Kind::Delay { .. } | Kind::NodeDrift { .. } => Kind::Delay { longest_ms: fault.lasts_ms },
        Kind::Slow(_) | Kind::Break(_) | Kind::Pause | Kind::ClientDrift { .. } | Kind::Kill => {
            return;
        }
    };
    fault.nodes = vec![DATA_SERVER];
}

struct Draw<'a> {
    rng: Rng,
    limits: &'a Limits<'a>,
    seeds: &'a Seeds,
    calm: &'a Outcome,
    /// How many requests a [`Trigger::Data`] can mean.
    sent: usize,
}

impl Draw<'_> {
    fn fault(&mut self) -> Fault {
        let (trigger, Moment { at_ms, ttl_ms }) = self.trigger();
        let lasts_ms = self.length_ms(ttl_ms);
        Fault {
            kind: self.kind(lasts_ms),
            trigger,
            after_ms: self.countdown_ms(at_ms),
            lasts_ms,
            end: End::Fixed,
            process: self.rng.percent(25).then(|| self.index(self.calm.processes)),
            nodes: self.nodes(),
            may_cost_ms: self.limits.cost_ms(lasts_ms, ttl_ms),
        }
    }

    /// Holds a process up at one request for data, however short its work is. If it cannot renew
    /// meanwhile, it loses its lease between two requests.
    fn faults_at_data(&mut self) -> Vec<Fault> {
        let (_, Moment { ttl_ms, .. }) = self.grant();
        let lasts_ms = self.length_ms(ttl_ms);
        let [request, reply] = [Direction::Request, Direction::Reply].map(Kind::Slow);
        let fault = Fault {
            kind: self.rng.pick(&[request, request, reply, Kind::Pause]),
            trigger: Trigger::Data(self.index(self.sent)),
            after_ms: 0,
            lasts_ms,
            end: End::Fixed,
            process: None,
            nodes: Vec::new(),
            may_cost_ms: self.limits.cost_ms(lasts_ms, ttl_ms),
        };
        if fault.kind == Kind::Pause || self.rng.percent(50) {
            return vec![fault];
        }
        let nodes = (0..self.seeds.nodes).collect();
        vec![Fault { kind: Kind::Partition, nodes, ..fault.clone() }, fault]
    }

    /// Half of the kills follow a request for data at once, so that they hit the shortest work.
    fn kill(&mut self) -> Fault {
        let (trigger, Moment { at_ms, ttl_ms }) = self.trigger();
        let lasts_ms = self.length_ms(ttl_ms);
        let fault = Fault {
            kind: Kind::Kill,
            trigger,
            after_ms: self.countdown_ms(at_ms),
            lasts_ms,
            end: End::Fixed,
            process: self.rng.percent(25).then(|| self.rng.pick(&self.calm.restartable)),
            nodes: Vec::new(),
            may_cost_ms: self.limits.cost_ms(lasts_ms, ttl_ms),
        };
        if self.sent == 0 || self.rng.percent(50) {
            return fault;
        }
        let trigger = Trigger::Data(self.index(self.sent));
        Fault { trigger, after_ms: 0, process: None, ..fault }
    }

    fn length_ms(&mut self, ttl_ms: u64) -> u64 {
        if self.rng.percent(50) {
            self.rng.log_between(1, ttl_ms)
        } else {
            self.rng.between(ttl_ms / 2, 3 * ttl_ms)
        }
    }

    fn client_drift(&mut self) -> Fault {
        Fault {
            kind: Kind::ClientDrift { ppm: self.drift_ppm() },
            trigger: Trigger::Start(self.index(self.calm.processes)),
            after_ms: 0,
            lasts_ms: 0,
            end: End::Fixed,
            process: None,
            nodes: Vec::new(),
            may_cost_ms: self.calm.end_ms,
        }
    }

    fn grant(&mut self) -> (Trigger, Moment) {
        let number = self.index(self.limits.grants.len());
        self.limits.grants[number]
    }

    fn trigger(&mut self) -> (Trigger, Moment) {
        if self.limits.lock == Lock::Other || self.rng.percent(75) {
            self.grant()
        } else {
            let number = self.index(self.calm.requests.len());
            (Trigger::Request(number), self.calm.requests[number])
        }
    }

    fn countdown_ms(&mut self, from_ms: u64) -> u64 {
        let next_grant =
            self.limits.grants.iter().map(|(_, it)| it).find(|grant| grant.at_ms > from_ms);
        let gap_ms = next_grant.map_or(self.calm.end_ms, |grant| grant.at_ms) - from_ms;
        match self.rng.between(0, 4) {
            // For short work that is followed by a long rest.
            0 | 1 => self.rng.log_between(1, gap_ms) - 1,
            2 | 3 => self.rng.between(0, gap_ms),
            // For a long lease beside the short ones of other keys.
            _ => self.rng.between(0, self.calm.end_ms - from_ms),
        }
    }

    fn kind(&mut self, lasts_ms: u64) -> Kind {
        match self.rng.between(0, 11) {
            0..=2 => Kind::Partition,
            3 => Kind::Isolation,
            4..=6 => Kind::Pause,
            7 | 8 => {
                let loses_data = self.rng.percent(50) && self.limits.may_lose_data();
                Kind::Restart { keeps_data: !loses_data }
            }
            9 if self.seeds.drift_ppm() > 0 => Kind::NodeDrift { ppm: self.drift_ppm() },
            _ => Kind::Delay { longest_ms: lasts_ms },
        }
    }

    fn drift_ppm(&mut self) -> i32 {
        self.rng.pick(&[-1, 1]) * self.seeds.drift_ppm()
    }

    fn nodes(&mut self) -> Vec<usize> {
        let mut nodes: Vec<usize> = (0..self.seeds.nodes).collect();
        self.rng.shuffle(&mut nodes);
        nodes.truncate(1 + self.index(self.seeds.nodes));
        nodes.sort_unstable();
        nodes
    }

    fn index(&mut self, count: usize) -> usize {
        self.rng.between(0, count as u64 - 1) as usize
    }
}
