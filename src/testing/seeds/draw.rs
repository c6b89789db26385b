//! Draws the faults of a seed, to fit its run without faults.

use super::Seeds;
use super::fault::{DATA_SERVER, Fault, FaultKind, Kind, Trigger};
use super::observer::Moment;
use super::run::Outcome;
use crate::protocol::Config;
use crate::testing::Direction;
use crate::testing::rng::Rng;

const MAX_FAULTS: u64 = 6;

/// At most so many requests for data get faults of their own.
const MAX_FAULTS_AT_DATA: u64 = 2;

const MAX_KILLS: u64 = 2;

/// More than a client needs to connect again.
const RECONNECT_MS: u64 = 5_000;

/// Each use of a seed has its own numbers, so that drawing more for one does not change the others.
pub(super) enum Stream {
    Faults,
    Delays,
    Test,
    DataDelays,
    #[cfg(all(unix, feature = "testing-data"))]
    Clients,
}

impl Stream {
    pub(super) fn of(self, seed: u64) -> Rng {
        Rng::new(seed, self as u64)
    }
}

pub(super) fn faults(seed: u64, seeds: &Seeds, config: &Config, calm: &Outcome) -> Vec<Fault> {
    if calm.grants.is_empty() {
        return Vec::new();
    }
    let mut draw = Draw { rng: Stream::Faults.of(seed), seeds, config, calm };
    let count = draw.rng.between(1, MAX_FAULTS);
    let mut faults: Vec<Fault> = (0..count).map(|_| draw.fault()).collect();
    if seeds.drift_ppm() > 0 && draw.rng.percent(30) {
        faults.push(draw.client_drift());
    }
    // Last, so that a seed has the same faults above with and without data.
    if calm.data_requests > 0 {
        for fault in &mut faults {
            if matches!(fault.kind, Kind::Delay { .. } | Kind::Partition) && draw.rng.percent(50) {
                fault.nodes.push(DATA_SERVER);
            }
        }
        for _ in 0..draw.rng.between(0, MAX_FAULTS_AT_DATA) {
            faults.extend(draw.faults_at_data());
        }
    }
    if !calm.restartable.is_empty() {
        for _ in 0..draw.rng.between(0, MAX_KILLS) {
            faults.push(draw.kill());
        }
    }
    // After the draw, so that a seed keeps its other faults when one kind is switched off.
    faults.retain(|fault| !seeds.left_out.contains(&fault.kind.class()));
    if seeds.left_out.contains(&FaultKind::SlowData) {
        faults.retain(|fault| !matches!(fault.kind, Kind::SlowData(_)));
        faults.iter_mut().for_each(|fault| fault.nodes.retain(|node| *node != DATA_SERVER));
    }
    faults
}

struct Draw<'a> {
    rng: Rng,
    seeds: &'a Seeds,
    config: &'a Config,
    calm: &'a Outcome,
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
            process: self.rng.percent(25).then(|| self.index(self.calm.processes)),
            nodes: self.nodes(),
            may_cost_ms: self.cost_ms(lasts_ms, ttl_ms),
        }
    }

    /// Holds a process up at one request for data, however short its work is. If it cannot renew
    /// meanwhile, it loses its lease between two requests.
    fn faults_at_data(&mut self) -> Vec<Fault> {
        let grant = self.index(self.calm.grants.len());
        let ttl_ms = self.calm.grants[grant].ttl_ms;
        let lasts_ms = self.length_ms(ttl_ms);
        let [request, reply] = [Direction::Request, Direction::Reply].map(Kind::SlowData);
        let fault = Fault {
            kind: self.rng.pick(&[request, request, reply, Kind::Pause]),
            trigger: Trigger::Data(self.index(self.calm.data_requests)),
            after_ms: 0,
            lasts_ms,
            process: None,
            nodes: Vec::new(),
            may_cost_ms: self.cost_ms(lasts_ms, ttl_ms),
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
            process: self.rng.percent(25).then(|| self.rng.pick(&self.calm.restartable)),
            nodes: Vec::new(),
            may_cost_ms: self.cost_ms(lasts_ms, ttl_ms),
        };
        if self.calm.data_requests == 0 || self.rng.percent(50) {
            return fault;
        }
        let trigger = Trigger::Data(self.index(self.calm.data_requests));
        Fault { trigger, after_ms: 0, process: None, ..fault }
    }

    fn length_ms(&mut self, ttl_ms: u64) -> u64 {
        if self.rng.percent(50) {
            self.rng.log_between(1, ttl_ms)
        } else {
            self.rng.between(ttl_ms / 2, 3 * ttl_ms)
        }
    }

    /// Messages can be as late as the fault is long. Then keys expire, and the work starts again.
    fn cost_ms(&self, lasts_ms: u64, ttl_ms: u64) -> u64 {
        let guard_ms = self.config.max_ttl().unwrap_or(0).unsigned_abs() / 1_000;
        2 * lasts_ms + RECONNECT_MS + guard_ms + ttl_ms + self.calm.end_ms
    }

    fn client_drift(&mut self) -> Fault {
        Fault {
            kind: Kind::ClientDrift { ppm: self.drift_ppm() },
            trigger: Trigger::Start(self.index(self.calm.processes)),
            after_ms: 0,
            lasts_ms: 0,
            process: None,
            nodes: Vec::new(),
            may_cost_ms: self.calm.end_ms,
        }
    }

    fn trigger(&mut self) -> (Trigger, Moment) {
        if self.rng.percent(75) {
            let number = self.index(self.calm.grants.len());
            (Trigger::Grant(number), self.calm.grants[number])
        } else {
            let number = self.index(self.calm.requests.len());
            (Trigger::Request(number), self.calm.requests[number])
        }
    }

    fn countdown_ms(&mut self, from_ms: u64) -> u64 {
        let next_grant = self.calm.grants.iter().find(|grant| grant.at_ms > from_ms);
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
                let loses_data = self.rng.percent(50) && self.seeds.may_lose_data(self.config);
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
