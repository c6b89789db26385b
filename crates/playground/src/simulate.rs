//! Runs seeds of a description as `leasehold sim` does.

use std::ops::Range;

use leasehold_model::description::{Description, Fault, Severity};
use leasehold_sim::{DescribedLock, ReportKind, shrink};
use leasehold_world::{PropertySet, Scope, Settings};

use crate::outcome::{Finding, Outcome};
use crate::{Error, Reply};

/// Runs `seeds`, and shrinks the first run that violates each property.
pub(crate) fn simulate(description: &Description, seeds: Range<u64>) -> Result<Outcome, Error> {
    if description.faults.contains(&Fault::Failover) {
        let problem = "faults: only the checker has \"failover\"; use \"amnesia\" for a server that \
                       loses the key";
        return Err(Error::at(description.lines.faults, problem));
    }
    let lock = DescribedLock(Scope::new(description.with_faults())?);
    let results = lock.campaign(seeds, 1, &|results| {
        Reply::Progress { task: "seeds", count: results.runs() }.send();
        true
    });
    let mut outcome = Outcome::new(description);
    for (property, count) in results.stats.broken.iter() {
        let mut trace = None;
        if description.policy.severity(property) != Severity::Harmless
            && let Some(whole) = lock.record_breaking(count.first_seed, property)
        {
            let task = format!("shrinking seed {}", count.first_seed);
            Reply::Progress { task: &task, count: results.runs() }.send();
            trace = Some(shrink(&whole, &mut |_| true)?.trace);
        }
        outcome.add(Finding::new(property, trace.as_ref(), &lock.0, description));
        Reply::Partial(&outcome).send();
    }
    let unseen = lock.unseen(&results.stats);
    if !outcome.has_failed() && !unseen.is_empty() {
        let text = "these seeds found no failure, but are too few to pass; run more";
        outcome.unchecked.push(format!("{text} ({})", unseen.join("; ")));
    }
    let faults: Vec<&str> = lock.faults().map(leasehold_sim::Fault::name).collect();
    outcome.scope.push(format!(
        "Simulated: seeds {:?} with the exact durations and 1 to 3 clients; leases: {}, \
         renewals: {}; faults: {}.",
        results.seeds,
        results.stats.reports.of(ReportKind::Acquired),
        results.stats.reports.of(ReportKind::Extended),
        faults.join(", "),
    ));
    outcome.digest = Some(format!("{:016x}", results.digest));
    let pair = Settings { roles: vec![lock.0.role(0); 2], ..description.with_faults() };
    Ok(outcome.finish(description, PropertySet::of_scope(&Scope::new(pair)?)))
}
