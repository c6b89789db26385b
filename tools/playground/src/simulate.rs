//! Runs seeds of a description as `leasehold sim` does.

use std::ops::Range;

use leasehold_model::description::{Description, Severity};
use leasehold_model::verdict::{Verdict, Violation, ensure_simulable};
use leasehold_sim::{DescribedLock, ReportKind, shrink_keeping_durations};
use leasehold_world::Scope;

use crate::outcome::Outcome;
use crate::{Error, Reply};

/// Runs `seeds`, and shrinks the first run that violates each property.
pub(crate) fn simulate(description: &Description, seeds: Range<u64>) -> Result<Outcome, Error> {
    ensure_simulable(description).map_err(Error::invalid)?;
    let lock =
        DescribedLock { scope: Scope::new(description.with_faults())?, skew: description.skew };
    let results = lock.campaign(seeds, 1, &|results| {
        Reply::Progress { task: "seeds", count: results.runs() }.send();
        true
    });
    let mut verdict = Verdict::of_simulation(description)?;
    for (property, count) in results.stats.broken.iter() {
        let mut trace = None;
        if description.policy.severity(property) != Severity::Harmless
            && let Some(whole) = lock.record_breaking(count.first_seed, property)
        {
            let task = format!("shrinking seed {}", count.first_seed);
            Reply::Progress { task: &task, count: results.runs() }.send();
            trace = Some(shrink_keeping_durations(&whole, &mut |_| true)?.trace);
        }
        verdict.add(Violation::new(property, trace, &lock.scope, &description.policy));
        Reply::Partial(Outcome::partial(&verdict, description)).send();
    }
    verdict.require_seen(
        &[lock.unseen(&results.stats), lock.unseen_progress(&results.stats)].concat(),
    );
    verdict.add_reservations(description);
    let faults: Vec<&str> = lock.faults().map(leasehold_sim::Fault::name).collect();
    let method = format!(
        "Simulated: seeds {:?} with the exact durations and 1 to 3 clients; leases: {}, \
         renewals: {}; faults: {}.",
        results.seeds,
        results.stats.reports.of(ReportKind::Acquired),
        results.stats.reports.of(ReportKind::Extended),
        faults.join(", "),
    );
    let mut outcome = Outcome::new(&verdict, description, method);
    outcome.digest = Some(format!("{:016x}", results.digest));
    Ok(outcome)
}
