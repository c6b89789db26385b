//! `leasehold sim FILE`: simulates the lock that a user describes, with its exact durations.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use indicatif::HumanCount;
use leasehold_model::description::{Description, Severity};
use leasehold_model::verdict::{self, Verdict};
use leasehold_sim::{DescribedLock, Options, ReportKind, Results, Stats};
use leasehold_world::{Property, PropertySet, Scope};
use serde::{Deserialize, Serialize};

use super::results::{Stamped, sum};
use super::{Output, SimArgs, report, simulate};
use crate::ci::TestCase;
use crate::exit::{ExitStatus, Failure};
use crate::input::read_text;
use crate::lock::{self, Outcome};
use crate::report::Report;
use crate::shard::args::MergeArgs;
use crate::shard::parts::Parts;

#[derive(Serialize)]
struct Simulated<'a> {
    version: u8,
    #[serde(flatten)]
    outcome: &'a Outcome,
    seeds: &'a Range<u64>,
    /// In hexadecimal, because JavaScript would round the number.
    digest_hex: String,
    stats: &'a Stats,
    #[serde(flatten)]
    stamp: serde_json::Value,
}

/// What a merge reads of a shard.
#[derive(Deserialize)]
struct Mergeable {
    file: PathBuf,
    /// The text of the file.
    description: String,
    results: Results,
}

/// A user's file.
struct Lock<'a> {
    path: &'a Path,
    text: &'a str,
    description: Description,
    described: DescribedLock,
}

impl<'a> Lock<'a> {
    fn parse(path: &'a Path, text: &'a str) -> Result<Lock<'a>, Failure> {
        let description = lock::parse_description(path, text)?;
        let described = lock::simulated(path, &description)?;
        Ok(Lock { path, text, description, described })
    }
}

/// Runs the command.
pub(super) fn run(
    args: &SimArgs,
    path: &Path,
    stop: &AtomicBool,
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    let text = read_text(path)?;
    let lock = Lock::parse(path, &text)?;
    let (described, policy) = (&lock.described, &lock.description.policy);
    let results = simulate(args, stop, |seeds, threads, progress| {
        described.campaign(seeds, threads, &|results| {
            let errors = results
                .stats
                .broken
                .iter()
                .filter(|(it, _)| policy.severity(*it) == Severity::Error);
            progress(results.runs(), errors.map(|(_, count)| count.times).max().unwrap_or(0))
        })
    })?;
    conclude(&lock, &results, (&args.output, Some(args.verbose)), stop, tests)
}

/// Runs `leasehold merge` for shards of this command.
pub(super) fn merge(
    args: &MergeArgs,
    parts: &Parts,
    stop: &AtomicBool,
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    let first: Mergeable = parts.files[0].parse()?;
    let results = sum(parts, args.seeds.as_ref(), |part| {
        let Mergeable { description, results, .. } = part.parse()?;
        if description != first.description {
            return Err(parts.files[0]
                .conflict(part, "simulate different descriptions; merge each by itself"));
        }
        Ok(results)
    })?;
    conclude(
        &Lock::parse(&first.file, &first.description)?,
        &results,
        (&args.output, None),
        stop,
        tests,
    )
}

/// Prints the verdict, and saves the traces.
fn conclude(
    lock: &Lock<'_>,
    stamped: &Stamped<Stats>,
    (output, verbose): (&Output, Option<bool>),
    stop: &AtomicBool,
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    let Lock { path, text, description, described } = lock;
    let Stamped { stamp, results, .. } = stamped;
    let Results { seeds, stats, digest, .. } = results;
    let mut found = Verdict::of_simulation(description)?;
    found.truncated = stamp.truncated;
    for (property, count) in stats.broken.iter() {
        let violation =
            lock::violation_in_seed(description, described, (count.first_seed, property), stop)
                .map_err(|error| Failure::Shrink { path: path.to_path_buf(), error })?;
        if violation.severity != Severity::Harmless && violation.trace.is_none() {
            stamped.not_reproduced(format!("the trace of seed {}", count.first_seed).into())?;
        }
        found.add(violation);
    }
    // Another build may have had other faults by default.
    let expected = if stamped.is_of_this_build() {
        described.clone()
    } else {
        DescribedLock { scope: Scope::new(description.with_listed_faults())?, ..*described }
    };
    let mut unseen = expected.unseen(stats);
    if stamped.is_of_this_build() {
        unseen.extend(expected.unseen_progress(stats));
    } else if !expected.unseen_progress(stats).is_empty() {
        // The seeds of that build may have had no calm phase.
        found.properties = found.properties.without(PropertySet::PROGRESS);
    }
    if stamp.is_whole() {
        found.require_seen(&unseen);
    }
    if !stamped.is_of_this_build() && description.assumption().is_some() {
        let text = "another build ran the seeds, and may have assumed that the work ends with the lease; \
                    set lifecycle.work_ends, and run them again";
        found.unchecked.push(text.to_owned());
    }
    found.add_reservations(description);
    let mut outcome = Outcome::of_description(&found, description);
    outcome.file = path.display().to_string();
    if stamped.is_of_this_build() {
        outcome.findings.iter_mut().for_each(|finding| finding.set_description(path));
    }

    let model = if stamped.is_of_this_build() {
        verdict::premises(description)
    } else {
        "Model: that of the build that ran the seeds. Run them again for today's.".to_owned()
    };
    outcome.short_scope.extend((!stamped.is_of_this_build()).then(|| model.clone()));
    outcome.scope.splice(..0, [scope_text(&expected, results), model]);
    // `merge` has no --verbose.
    let option = if verbose.is_some() { "--verbose" } else { "--json" };
    if outcome.passed {
        let established =
            format!("Simulated seeds {seeds:?}: none of these samples has {}.", outcome.absent());
        outcome.short_scope.insert(0, established);
        outcome
            .short_scope
            .extend(verdict::unchecked_faults(std::iter::once(expected.scope.settings())));
        outcome.short_scope.push(lock::NEXT_TEST.to_owned());
    } else {
        outcome.short_scope.insert(0, format!("Simulated seeds {seeds:?}; {option} has details."));
    }
    let verbose = verbose == Some(true);
    let prefix = format!("{} sim", lock::artifact_prefix(path));
    let is_saved = stamp.shard.is_none() || output.save.is_some();
    let saved = if is_saved { outcome.save(output.save.as_deref(), path, &prefix) } else { Ok(()) };
    tests.extend(outcome.test_cases());
    let mut fields = serde_json::json!(stamp);
    // The outcome has this field, too.
    fields.as_object_mut().map(|fields| fields.remove("truncated"));
    if stamp.shard.is_some() {
        fields["description"] = (*text).into();
        // The description stands for the options, which have no name for its lifecycle.
        fields["results"] =
            serde_json::json!(Results { options: Options::default(), ..results.clone() });
    }
    let mut report = Report::new(Simulated {
        version: 1,
        outcome: &outcome,
        seeds,
        digest_hex: format!("{digest:016x}"),
        stats,
        stamp: fields,
    });
    outcome.add_to(&mut report, verbose);
    stamp.add_to(&mut report);
    if verbose {
        report::statistics(&mut report, stats);
    }
    outcome.add_pass(&mut report, (!verbose).then_some(option));
    Outcome::add_ending(&[&outcome], &mut report);
    report.print(output.json)?;
    saved.map(|()| outcome.status())
}

fn scope_text(described: &DescribedLock, results: &Results) -> String {
    let faults: Vec<&str> = described.faults().map(leasehold_sim::Fault::name).collect();
    format!(
        "Simulated: seeds {:?} with the exact durations and 1 to 3 clients; leases: {}, renewals: {}; \
         faults: {}. Recovery after the faults was tested in {} seeds, and in {} more with a \
         silent minority. Traces keep only the steps, clients and nodes that matter. Seeds are \
         samples; `leasehold check` tries every order of events.",
        results.seeds,
        HumanCount(results.stats.reports.of(ReportKind::Acquired)),
        HumanCount(results.stats.reports.of(ReportKind::Extended)),
        faults.join(", "),
        HumanCount(results.stats.coverage.of(Property::Recovery)),
        HumanCount(results.stats.coverage.of(Property::MajoritySuffices)),
    )
}
