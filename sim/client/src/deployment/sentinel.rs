//! What clients see of Sentinels: their answers, their notifications, and when these change.

use leasehold::testing::Nodes;
use leasehold::testing::rng::Rng;
use leasehold::testing::server::Monitored;

use super::Deployment;

pub(super) const PRIMARY_NAME: &str = "mymaster";

/// During a failover, the leading Sentinel reads the `INFO` of the replicas this often.
const INFO_PERIOD_MS: u64 = 1_000;

/// Sentinels send each other their configuration at least this often.
const HELLO_PERIOD_MS: u64 = 2_000;

/// This long after a promotion, all Sentinels name the new primary.
pub(super) const AGREEMENT_MS: u64 = INFO_PERIOD_MS + HELLO_PERIOD_MS;

/// About how long Sentinels take to make a running old primary a replica.
pub(super) const CONVERSION_MS: u64 = 10_000;

/// A step of a failover after the promotion.
#[derive(Clone, Copy)]
pub(super) enum Step {
    /// The leader names the new primary from now on, and publishes `+promoted-slave`.
    Promoted(usize),
    /// A Sentinel names it from now on, and publishes `+switch-master`.
    Switched(usize),
    /// A server becomes its replica.
    Follows(usize),
    /// The old primary is back after its crash, and still accepts writes.
    Restarted,
}

/// Draws what the Sentinels do, and how long after the promotion. `others` are the remaining replicas.
pub(super) fn steps(
    deployment: &Deployment,
    others: impl Iterator<Item = usize>,
    rng: &mut Rng,
) -> Vec<(u64, Step)> {
    let leader = rng.pick(&Vec::from_iter(deployment.sentinels()));
    let noticed_ms = rng.between(0, INFO_PERIOD_MS);
    let mut steps = vec![(noticed_ms, Step::Promoted(leader))];
    steps.extend(
        others.map(|it| (noticed_ms + rng.log_between(1, INFO_PERIOD_MS), Step::Follows(it))),
    );
    for sentinel in deployment.sentinels() {
        // The leader switches only when it has seen that the other replicas follow.
        let later_ms =
            if sentinel == leader { INFO_PERIOD_MS } else { rng.log_between(50, HELLO_PERIOD_MS) };
        steps.push((noticed_ms + later_ms, Step::Switched(sentinel)));
    }
    steps
}

/// Lets a Sentinel name `primary`. `SENTINEL MASTER` shows `monitored`.
pub(super) fn configure(
    (nodes, deployment): (&Nodes, &Deployment),
    sentinel: usize,
    primary: usize,
    monitored: usize,
    epoch: usize,
) {
    let monitored = Monitored {
        announced: format!("node-{primary}"),
        host: format!("node-{monitored}"),
        epoch,
        other_sentinels: deployment.sentinels().len() - 1,
    };
    nodes.server(sentinel, |server, now| server.monitor(now, monitored));
}

/// The channel and the message with which a Sentinel reports a failover.
pub(super) fn notification(has_switched: bool, old: usize, new: usize) -> (&'static str, String) {
    let old = format!("{PRIMARY_NAME} node-{old} 6379");
    if has_switched {
        ("+switch-master", format!("{old} node-{new} 6379"))
    } else {
        ("+promoted-slave", format!("slave node-{new}:6379 node-{new} 6379 @ {old}"))
    }
}
