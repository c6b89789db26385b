//! Whether two copies have worked at once, and whether the late one came back to a server.

use leasehold_program_tester::kept::{Effect, Events, Key, Lease, Run, Stretch};
use leasehold_program_tester::{Log, Micros, Play, Role};
use serde::Serialize;

/// The first time that two copies worked at once, by the rule of `test`.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Overlap {
    /// Empty if the proxy cannot follow the lock.
    key: Key,
    /// From the start of the run.
    at_us: Micros,
    /// The one that should not have worked, counted from 0.
    late_copy: usize,
    kind: Kind,
    /// Whether a server has got any command from it since the other copy took over.
    came_back: bool,
}

/// Why the late copy had no lease.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    /// Also if the reason is unknown.
    Lost,
    Released,
    NeverGranted,
}

pub(super) fn of(play: &Play, log: &Log) -> Option<Overlap> {
    (play.plan.others > 0).then_some(())?;
    let run = Run::new(play, log);
    let overlap = run.overlaps.first.as_ref()?;
    let knows_leases = run.knows_leases();
    let lease = |stretch: &Stretch<'_>| {
        let leases = &run.copies[stretch.copy].ledger.leases;
        stretch.lease.filter(|_| knows_leases).map(|index| &leases[index])
    };
    // If both have the same token, a late renewal begins a lease too.
    let granted = |stretch: &Stretch<'_>| {
        let Lease { key, from, .. } = lease(stretch)?;
        let grant = run.copies[stretch.copy].log.requests().rfind(|(at, request)| {
            at <= from
                && (&request.key, request.role()) == (key, Some(Role::Acquire))
                && request.effect() != Effect::None
        });
        grant.map(|(at, _)| at)
    };
    let mut stretches = overlap.stretches.each_ref();
    stretches.sort_by_key(|stretch| granted(stretch));
    let [late, other] = stretches;
    let has_lost = run.copies[late.copy]
        .ledger
        .leases
        .iter()
        .any(|lease| lease.key == late.lock.1 && lease.has_expired(overlap.from));
    let kind = match lease(late) {
        Some(lease) if lease.is_released && lease.until <= overlap.from => Kind::Released,
        None if knows_leases && !has_lost => Kind::NeverGranted,
        Some(_) | None => Kind::Lost,
    };
    let traffic = log.traffic.as_ref()?;
    let takeover = traffic.epoch + granted(other).unwrap_or(other.steps[0].0);
    let came_back = traffic.exchanges.iter().any(|exchange| {
        exchange.copy == late.copy
            && !exchange.is_faked
            && (takeover..traffic.until).contains(&exchange.sent)
    });
    let key = late.lock.1.clone();
    Some(Overlap { key, at_us: overlap.from, late_copy: late.copy, kind, came_back })
}
