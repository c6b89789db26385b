//! Random faults against copies of a simulated job. They know nothing of plans, roles or leases.
//!
//! No server loses a key, because no lock survives that.

use std::collections::BTreeMap;

use leasehold::testing::rng::Rng;

use crate::log::{End, MS, Micros, SECOND};
use crate::scheduler::{Control, Decision, Message, Outage, Point, RunState, Scheduler};

/// With a third copy, somebody takes a lock that one copy has deleted under another.
pub(super) const COPIES: usize = 3;
/// The longest fault, in milliseconds: three TTLs.
const LONGEST: u64 = 6_000;
/// The other copies wait for so long, so that the first gets the lock. It meets most of the faults.
const HEAD_START: Micros = 30 * MS;
/// How long a run goes on after its last fault has ended.
const AFTERMATH: Micros = 6 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Error,
    LostRequest,
    LostReply,
    SlowRequest(Micros),
    SlowReply(Micros),
    Silence,
    NoConnection,
    Pause,
}

#[derive(Debug)]
struct RandomFault {
    kind: Kind,
    copy: usize,
    /// A bit for each server.
    servers: u64,
    /// A fault at messages waits from this time on for the copy's next request.
    from: Micros,
    length: Micros,
    /// When the fault ends, once it has begun.
    until: Option<Micros>,
}

pub(super) struct RandomFaults {
    faults: Vec<RandomFault>,
    servers: usize,
    /// The fault that the request on each connection has met.
    met: BTreeMap<u32, Kind>,
}

impl RandomFaults {
    /// Draws `count` faults that begin within `time`.
    pub(super) fn new(seed: u64, count: usize, servers: usize, time: Micros) -> Self {
        let mut rng = Rng::new(seed, 0);
        let all = (1 << servers) - 1;
        let copy = usize::from(rng.percent(25));
        let mut draw = |_| {
            let mut some_time = |least| {
                let times = [rng.log_between(least, LONGEST), rng.between(least, LONGEST)];
                rng.pick(&times) as Micros * MS
            };
            let (length, delay) = (some_time(5), some_time(100));
            let kinds = [
                Kind::Error,
                Kind::LostRequest,
                Kind::LostReply,
                Kind::SlowRequest(delay),
                Kind::SlowReply(delay),
                Kind::Silence,
                Kind::NoConnection,
                Kind::Pause,
            ];
            RandomFault {
                kind: rng.pick(&kinds),
                copy,
                servers: if rng.percent(30) { all } else { rng.between(1, all) },
                from: if rng.percent(10) {
                    0
                } else {
                    rng.between(0, (time / MS) as u64) as Micros * MS
                },
                length,
                until: None,
            }
        };
        RandomFaults { faults: (0..count).map(&mut draw).collect(), servers, met: BTreeMap::new() }
    }
}

impl RandomFault {
    fn is_at(&self, server: usize) -> bool {
        self.servers >> server & 1 == 1
    }

    /// Whether the fault goes on. It begins if it is due.
    fn strikes(&mut self, now: Micros) -> bool {
        now >= self.from && now < *self.until.get_or_insert(now + self.length)
    }
}

impl Scheduler for RandomFaults {
    fn decide(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        if message.copy > 0 && run.now() < HEAD_START {
            return Decision::Hold(HEAD_START);
        }
        if message.point == Point::Arrival {
            for fault in self.faults.iter_mut().filter(|it| it.copy == message.copy) {
                if fault.is_at(message.node) && fault.strikes(run.now()) {
                    self.met.insert(message.connection, fault.kind);
                }
            }
            return Decision::Intercept;
        }
        let arrived = message.requests[0].arrived;
        match (self.met.get(&message.connection), message.point) {
            (Some(Kind::Error), _) => Decision::Refuse,
            (Some(Kind::LostRequest), _) | (Some(Kind::LostReply), Point::Reply) => Decision::Reset,
            (Some(Kind::Silence), _) => Decision::Ignore,
            (Some(Kind::SlowRequest(delay)), _) | (Some(Kind::SlowReply(delay)), Point::Reply)
                if run.now() < arrived + delay =>
            {
                Decision::Hold(arrived + delay)
            }
            _ => Decision::Deliver,
        }
    }

    fn tick(&mut self, run: &mut RunState, _: bool) -> Option<End> {
        let now = run.now();
        let copy = self.faults[0].copy;
        let is_paused = self.faults.iter_mut().any(|it| it.kind == Kind::Pause && it.strikes(now));
        run.control(copy, if is_paused { Control::Stop } else { Control::Continue });
        for (server, outage) in run.copies[copy].outages[..self.servers].iter_mut().enumerate() {
            let mut outages = self.faults.iter_mut().filter(|it| it.kind == Kind::NoConnection);
            let refuses = outages.any(|it| it.is_at(server) && it.strikes(now));
            *outage = refuses.then_some(Outage::Refuses);
        }
        self.faults.iter().all(|it| now > it.from + it.length + AFTERMATH).then_some(End::CutOff)
    }
}
