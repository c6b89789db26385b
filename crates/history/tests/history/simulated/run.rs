//! A seeded run of clients that contend for one lock, and what has really happened to each lease.

use std::collections::BTreeMap;

use leasehold_history::Cause;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::node::{Call, Node, Style, TTL};

const LENGTH: i64 = 8 * TTL;

#[derive(Debug, Default)]
pub(super) struct Lease {
    pub(super) token: String,
    client: i64,
    pub(super) start: i64,
    pub(super) last_renewal: i64,
    /// Each time that it has gained a majority.
    pub(super) majorities: Vec<i64>,
    has_majority: bool,
    /// Each time that its majority has ended.
    pub(super) ends: Vec<i64>,
    /// Why nodes have lost it. Any expiry is `ExpiredNobodyHolds`.
    pub(super) removals: Vec<Cause>,
    /// Whether it has lost a majority other than by its release.
    pub(super) is_lost: bool,
    /// Whether that was before any node had its release.
    pub(super) is_lost_in_use: bool,
    /// Whether a renewal or the release has failed for its holder.
    pub(super) has_noticed: bool,
    pub(super) has_late_renewal: bool,
    is_granted: bool,
    released_at: Vec<usize>,
    /// When the first node got its release.
    pub(super) first_release: Option<i64>,
    freed_nodes: usize,
    renewals_left: i64,
    answers: Vec<bool>,
}

enum Step {
    Begin { client: i64 },
    Arrive { lease: usize, node: usize, call: Call, is_awaited: bool },
    Remove { node: usize, cause: Cause },
    Gap { node: usize },
    Ping,
}

pub(super) struct Run {
    rng: ChaCha8Rng,
    pub(super) style: Style,
    /// Whether the logs have all commands.
    pub(super) is_complete: bool,
    has_faults: bool,
    reuses_tokens: bool,
    cleans_up: bool,
    now: i64,
    steps: BTreeMap<(i64, u64), Step>,
    pub(super) nodes: Vec<Node>,
    /// The lease that each node stores.
    stored: Vec<Option<usize>>,
    /// Nodes, leases and expiries of keys that were evicted without anybody noticing. If such a key is then
    /// deleted or its TTL ends, that alone would have lost it, and is a true cause as well.
    evicted: Vec<(usize, usize, i64)>,
    expiries: [i64; 5],
    pub(super) leases: Vec<Lease>,
}

impl Run {
    pub(super) fn simulate(seed: u64, has_faults: bool) -> Run {
        use Style::*;
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut below = |limit| rng.next_u32() as usize % limit;
        let mut run = Run {
            style: [Classic, Scripts, Restoring, OneScript, NoScripts][below(5)],
            is_complete: below(2) == 0,
            has_faults,
            // A fault could not be traced to one of the leases of a token.
            reuses_tokens: !has_faults && below(3) == 0,
            cleans_up: below(2) == 0,
            stored: vec![None; [1, 3, 5][below(3)]],
            rng,
            now: 0,
            steps: BTreeMap::new(),
            nodes: Vec::new(),
            evicted: Vec::new(),
            expiries: [0; 5],
            leases: Vec::new(),
        };
        run.plan();
        while let Some(((now, _), step)) = run.steps.pop_first().filter(|it| it.0.0 <= LENGTH) {
            run.now = now;
            run.nodes.iter_mut().for_each(|node| node.now = now);
            run.observe(Cause::ExpiredNobodyHolds);
            for (_, id, _) in run.evicted.extract_if(.., |it| it.2 < now) {
                run.leases[id].removals.push(Cause::ExpiredNobodyHolds);
            }
            run.step(step);
        }
        run
    }

    fn below(&mut self, limit: i64) -> i64 {
        i64::from(self.rng.next_u32()) % limit
    }

    fn fault(&mut self, one_in: i64) -> bool {
        self.has_faults && self.below(one_in) == 0
    }

    fn schedule(&mut self, delay: i64, spread: i64, step: Step) {
        let at = self.now + delay + self.below(spread);
        self.steps.insert((at, self.rng.next_u64()), step);
    }

    fn plan(&mut self) {
        use Cause::*;
        let skew = [1, 1, 3_000, 60 * TTL][self.below(4) as usize];
        for node in 0..self.stored.len() {
            let start = if self.is_complete { 0 } else { self.below(2 * TTL) };
            let clock_offset = self.below(skew);
            self.nodes.push(Node::new(clock_offset, start));
            if !self.is_complete && self.below(2) == 0 {
                self.schedule(0, LENGTH, Step::Gap { node });
            }
        }
        for cause in [DeletedByThirdParty, Overwritten, Flushed, RestartedEmpty, GoneEarly] {
            let at = self.below(LENGTH);
            if self.fault(3) {
                for node in 0..self.nodes.len() {
                    if self.below(4) > 0 {
                        self.schedule(at, 20_000, Step::Remove { node, cause });
                    }
                }
            }
        }
        for client in 0..=self.below(3) {
            self.schedule(0, 5_000, Step::Begin { client });
        }
        (0..=32).for_each(|tick| self.schedule(tick * LENGTH / 32, 1, Step::Ping));
    }

    fn step(&mut self, step: Step) {
        match step {
            Step::Begin { client } => {
                let lease = self.leases.len();
                let number = if self.reuses_tokens { 0 } else { lease };
                let token = format!("token-{client}-{number}");
                let renewals_left = [0, 0, 1, 1, 2, 3, 12][self.below(7) as usize];
                self.leases.push(Lease {
                    token,
                    client,
                    start: self.now,
                    renewals_left,
                    ..Lease::default()
                });
                self.send(lease, Call::Acquire, 0, true);
            }
            Step::Arrive { lease, node, call, is_awaited } => {
                let answer = self.arrive(lease, node, call);
                self.leases[lease].answers.extend(is_awaited.then_some(answer));
                if self.leases[lease].answers.len() == self.nodes.len() {
                    self.end_round(lease, call);
                }
            }
            Step::Remove { node, cause } => {
                for &(_, id, _) in self.evicted.iter().filter(|it| it.0 == node) {
                    self.leases[id].removals.push(cause);
                }
                let victim = self.stored[node].filter(|_| cause == Cause::GoneEarly);
                self.evicted.extend(victim.map(|id| (node, id, self.expiries[node])));
                let node = &mut self.nodes[node];
                let visible = [
                    (Cause::DeletedByThirdParty, "DEL k"),
                    (Cause::Overwritten, "SET k v PX 500"),
                    (Cause::Flushed, "FLUSHALL"),
                ];
                let command = visible.iter().find(|it| it.0 == cause).map(|it| it.1);
                command.iter().for_each(|command| node.show("admin", command));
                node.run(command.unwrap_or("DEL k"));
                node.log.extend((cause == Cause::RestartedEmpty).then(|| (self.now, "OK".into())));
                self.observe(cause);
            }
            Step::Gap { node } => {
                let line = ["OK", "..."][self.below(2) as usize];
                self.nodes[node].unwatched_until = self.now + self.below(2 * TTL);
                self.nodes[node].log.push((self.now, line.into()));
            }
            Step::Ping => self.nodes.iter_mut().for_each(|node| node.show("health", "PING")),
        }
    }

    fn send(&mut self, lease: usize, call: Call, delay: i64, is_awaited: bool) {
        for node in 0..self.nodes.len() {
            let spread = if self.fault(40) { 3 * TTL / 2 } else { 4_000 };
            self.schedule(delay + 50, spread, Step::Arrive { lease, node, call, is_awaited });
        }
    }

    fn arrive(&mut self, id: usize, node: usize, call: Call) -> bool {
        self.evicted.retain(|it| (it.0, it.1) != (node, id));
        let connection = self.below(2);
        let lease = &mut self.leases[id];
        let client = format!("client{}:{connection}", lease.client);
        let succeeds = self.nodes[node].call(self.style, call, &client, &lease.token);
        lease.has_late_renewal |= call == Call::Renew && lease.released_at.contains(&node);
        lease.released_at.extend((call == Call::Release).then_some(node));
        lease.first_release = lease.first_release.or((call == Call::Release).then_some(self.now));
        if succeeds && call == Call::Release {
            lease.freed_nodes += 1;
            self.stored[node] = None;
        } else if succeeds {
            lease.last_renewal = self.now;
            self.expiries[node] = self.now + TTL;
            self.stored[node] = Some(id);
            self.count_nodes(id);
        }
        succeeds
    }

    fn end_round(&mut self, id: usize, call: Call) {
        let lease = &mut self.leases[id];
        let succeeds = lease.answers.drain(..).filter(|&it| it).count() > self.nodes.len() / 2;
        lease.has_noticed |= lease.is_granted && !succeeds;
        lease.is_granted |= succeeds && call == Call::Acquire;
        lease.renewals_left -= 1;
        let Lease { client, renewals_left, is_granted, .. } = *lease;
        let needs_release = is_granted || self.cleans_up || self.nodes.len() > 1;
        if call == Call::Release || !needs_release || self.fault(30) {
            return self.schedule(0, TTL / 2, Step::Begin { client });
        }
        if !succeeds {
            return self.send(id, Call::Release, 0, true);
        }
        let pause = if self.fault(8) {
            // Many pauses end close to the expiry.
            let spread = [10_000, TTL][self.below(2) as usize];
            TTL - 7_000 + self.below(spread)
        } else if renewals_left < 0 {
            self.below(TTL / 3)
        } else {
            TTL / 3
        };
        self.send(id, if renewals_left < 0 { Call::Release } else { Call::Renew }, pause, true);
        if renewals_left < 0 && self.fault(6) {
            self.send(id, Call::Renew, pause + 1_000, false);
        }
    }

    /// Tokens that the servers have just lost were lost to `cause`.
    fn observe(&mut self, cause: Cause) {
        for node in 0..self.nodes.len() {
            let is_gone = |id: &mut usize| {
                self.nodes[node].value() != Some(self.leases[*id].token.as_bytes())
            };
            if let Some(id) = self.stored[node].take_if(is_gone) {
                self.leases[id].removals.push(cause);
                self.count_nodes(id);
            }
        }
    }

    fn count_nodes(&mut self, id: usize) {
        let lease = &mut self.leases[id];
        let nodes = self.stored.iter().filter(|it| **it == Some(id)).count() + lease.freed_nodes;
        let has_majority = nodes > self.nodes.len() / 2;
        lease.majorities.extend((has_majority && !lease.has_majority).then_some(self.now));
        lease.is_lost |= lease.has_majority && !has_majority;
        lease.is_lost_in_use |= lease.is_lost && lease.released_at.is_empty();
        lease.ends.extend((lease.has_majority && !has_majority).then_some(self.now));
        lease.has_majority = has_majority;
    }
}
