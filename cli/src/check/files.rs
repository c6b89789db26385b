//! `leasehold check FILE…`: searches the locks that users describe.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use indicatif::HumanCount;
use leasehold_model::description::{Description, Lines, Policy, Search, Severity, TickMapping};
use leasehold_model::{Control, search_case};
use leasehold_world::{Property, PropertySet, Scope, Settings, Trace, counted};
use serde::Serialize;

use super::mismatches::unchecked;
use super::search::Limits;
use super::{CheckArgs, real_clients, trace_name};
use crate::ci::TestCase;
use crate::exit::{ExitStatus, Failure};
use crate::layout::bar;
use crate::lock::{self, Finding, LockFile, Outcome, SettingsFile};
use crate::report::Report;
use crate::table::constants_of;

/// The checker is compiled for no more.
const MAX_NODES: u8 = 5;

/// Once a lock has failed, no further search is worth a long wait.
const STATES_AFTER_FAILURE: usize = 1_000_000;

/// The verdict on a file, with the searches behind it.
#[derive(Debug, Default, Serialize)]
pub(super) struct Checked {
    #[serde(flatten)]
    pub(super) outcome: Outcome,
    pub(super) searches: Vec<Searched>,
    ticks: Option<TickMapping>,
}

#[derive(Debug, Serialize)]
pub(super) struct Searched {
    pub(super) name: String,
    pub(super) states: usize,
    truncated: bool,
    violated: Vec<&'static str>,
    settings: Settings,
}

/// Checks files that were read before any search, so that a mistake in the last shows at once.
pub(super) fn run(
    args: &CheckArgs,
    files: &[(&PathBuf, LockFile)],
    tests: &mut Vec<TestCase>,
) -> Result<ExitStatus, Failure> {
    for (path, file) in files {
        if let LockFile::Description(description) = file
            && description.scope.config.nodes() > MAX_NODES
        {
            let nodes = description.scope.config.nodes();
            let problem = format!(
                "nodes: {nodes} exceeds the checker's limit of {MAX_NODES}; check 3, and use `leasehold sim` for {nodes}"
            );
            return Err(lock::invalid(path, description.lines.nodes, problem));
        }
    }
    let limits = Limits::new(args);
    let mut prefixes = BTreeSet::new();
    let mut results = Vec::new();
    // The verdicts are printed even if their traces cannot be saved.
    let mut saved = Ok(());
    for (path, file) in files {
        let mut checked = match file {
            LockFile::Description(description) => check(description, &limits, args.json)?,
            LockFile::Settings(file) => check_settings(file, &limits, args.json)?,
        };
        checked.outcome.file = path.display().to_string();
        let folder = args.save.as_deref().or(args.write.as_deref());
        saved = saved.and(checked.outcome.save(folder, &new_prefix(path, &mut prefixes)));
        tests.extend(checked.outcome.test_cases());
        results.push(checked);
    }
    let mut report = Report::new(serde_json::json!({ "version": 1, "files": results }));
    for Checked { outcome, .. } in &results {
        outcome.add_to(&mut report, args.verbose);
        if args.verbose {
            let names: Vec<&str> = outcome.properties.map(Property::name).collect();
            report.text(format!("Properties: {}.", names.join(", ")));
        }
    }
    if results.len() > 1 {
        let passed = results.iter().filter(|it| it.outcome.passed).count();
        report.heading(1, format!("Files that pass: {passed} of {}", results.len()));
    }
    report.print(args.json)?;
    saved?;
    Ok(results.iter().map(|it| it.outcome.status()).fold(ExitStatus::Success, ExitStatus::and))
}

/// A name for the traces of a file. It differs from those of the other files.
fn new_prefix(path: &Path, taken: &mut BTreeSet<String>) -> String {
    let mut prefix = trace_name(&lock::artifact_prefix(path));
    while !taken.insert(prefix.to_lowercase()) {
        prefix += &format!("-{}", taken.len() + 1);
    }
    prefix
}

/// Runs all searches of a description.
pub(super) fn check(
    description: &Description,
    limits: &Limits,
    quiet: bool,
) -> Result<Checked, Failure> {
    let Description { policy, scope, lines, .. } = description;
    let checker =
        Checker { policy, lines: Some(lines), expects_renewal: scope.renews(), limits, quiet };
    let mut checked = checker.run(description.searches())?;
    let mapping = description.mapping();
    checked.outcome.lock = lock::summary(description);
    checked.outcome.scope.extend([lock::ticks(&mapping), lock::premises(description)]);
    Ok(Checked { ticks: Some(mapping), ..checked })
}

/// Checks a description that this program has written.
pub(super) fn check_built_in(text: &str, limits: &Limits, quiet: bool) -> Result<Checked, Failure> {
    let description =
        text.parse().map_err(|error| Failure::Lock { path: "built-in".into(), error })?;
    check(&description, limits, quiet)
}

fn check_settings(file: &SettingsFile, limits: &Limits, quiet: bool) -> Result<Checked, Failure> {
    let SettingsFile { settings, mapping, expects_renewal } = file;
    let checker = Checker {
        policy: &Policy::default(),
        lines: None,
        expects_renewal: *expects_renewal,
        limits,
        quiet,
    };
    let mut checked = checker
        .run(vec![Search { name: "the settings".to_owned(), settings: settings.clone() }])?;
    checked.outcome.lock = format!("{}; {}", settings.lifecycle, constants_of(settings));
    checked.outcome.scope.extend(mapping.iter().map(lock::ticks));
    checked.outcome.scope.extend(super::mismatches::idle_roles(settings));
    Ok(Checked { ticks: mapping.clone(), ..checked })
}

struct Checker<'a> {
    policy: &'a Policy,
    /// `None` for JSON settings.
    lines: Option<&'a Lines>,
    expects_renewal: bool,
    limits: &'a Limits,
    quiet: bool,
}

impl Checker<'_> {
    fn run(&self, searches: Vec<Search>) -> Result<Checked, Failure> {
        let bar = bar(0, "{elapsed}  {human_pos} states  {msg}", self.quiet);
        let on_progress = |states: usize| bar.set_position(states as u64);
        let mut outcome = Outcome::default();
        let mut searched = Vec::new();
        for search in searches {
            let has_failed = outcome.with(Severity::Error).next().is_some();
            let Search { name, settings } =
                if has_failed { search.without_rivals() } else { search };
            bar.set_message(name.clone());
            let scope = Scope::new(settings.clone())?;
            let (report, _) = self.limits.run(&on_progress, |control| {
                let progress = |states| {
                    control.should_continue(states)
                        && !(has_failed && states > STATES_AFTER_FAILURE)
                };
                search_case(&scope, &Control { progress: &progress, ..*control })
            });
            let report = report.map_err(|error| Failure::Case { case: name.clone(), error })?;
            let mut new = report.seen_broken.clone();
            new.retain(|property| {
                outcome
                    .findings
                    .iter()
                    .all(|it| it.property.for_real_clients() != property.for_real_clients())
            });
            outcome.findings.extend(self.findings(&name, &scope, new, &on_progress)?);
            if !report.truncated {
                let gaps = unchecked(&report.unseen, self.expects_renewal);
                outcome.unchecked.extend(gaps.iter().map(|gap| format!("{name}: {gap}")));
            }
            outcome.truncated |= report.truncated;
            outcome.properties = outcome.properties.or(PropertySet::of_scope(&scope));
            let violated = report.seen_broken.iter().map(|property| property.name()).collect();
            searched.push(Searched {
                name,
                states: report.unique,
                truncated: report.truncated,
                violated,
                settings,
            });
        }
        bar.finish_and_clear();
        outcome.scope.push(scope_text(&searched));
        Ok(Checked { outcome: outcome.finish(self.policy), searches: searched, ticks: None })
    }

    /// A finding for each violated property. What rivals have caused is confirmed with real clients, or
    /// else marked as possible only.
    fn findings(
        &self,
        name: &str,
        scope: &Scope,
        violated: Vec<Property>,
        on_progress: &(dyn Fn(usize) + Sync),
    ) -> Result<Vec<Finding>, Failure> {
        let traces = self.traces(name, scope, &violated, on_progress)?;
        let is_real = |trace: &Trace| !trace.scope.settings().rivals;
        let mut findings: Vec<Finding> = Vec::new();
        for found in violated {
            let harm = found.for_real_clients();
            let real = traces.iter().find(|trace| trace.breaks == Some(harm) && is_real(trace));
            let trace = real.or_else(|| traces.iter().find(|trace| trace.breaks == Some(found)));
            let property = if real.is_some() { harm } else { found };
            if findings.iter().any(|it| it.property == property) {
                continue;
            }
            let finding = Finding::new(property, trace.cloned(), scope, self.policy, self.lines);
            let is_unconfirmed =
                scope.settings().rivals && real.is_none() && finding.severity != Severity::Harmless;
            findings.push(if is_unconfirmed { finding.possible_only() } else { finding });
        }
        Ok(findings)
    }

    /// The shortest counterexamples, except of harmless violations.
    fn traces(
        &self,
        name: &str,
        scope: &Scope,
        violated: &[Property],
        on_progress: &(dyn Fn(usize) + Sync),
    ) -> Result<Vec<Trace>, Failure> {
        let mut wanted = violated.to_vec();
        wanted.retain(|property| self.policy.severity(*property) != Severity::Harmless);
        if scope.settings().rivals {
            return real_clients::traces(name, scope, &wanted, self.limits, on_progress);
        }
        let mut traces = self.limits.shortest_traces(name, scope, &wanted, on_progress)?;
        for trace in traces.iter_mut().filter(|_| self.lines.is_some() && scope.clients() > 1) {
            // A client that takes no part would only widen the picture.
            if trace.steps.iter().all(|line| !line.step.contains("c1")) {
                let alone = Scope::new(Settings {
                    roles: vec![scope.role(0)],
                    ..scope.settings().clone()
                })?;
                let found = self.limits.shortest_traces(
                    name,
                    &alone,
                    trace.breaks.as_slice(),
                    on_progress,
                )?;
                found.into_iter().for_each(|narrower| *trace = narrower);
            }
        }
        Ok(traces)
    }
}

fn scope_text(searches: &[Searched]) -> String {
    let texts = searches.iter().map(|Searched { name, states, truncated, .. }| {
        format!(
            "{name} ({}{})",
            counted(HumanCount(*states as u64), "state"),
            if *truncated { ", TRUNCATED" } else { "" }
        )
    });
    let stalls = searches.iter().any(|it| it.settings.faults.stalls > 0);
    format!(
        "Searched: {}. Any message may be late or lost{}.",
        texts.collect::<Vec<_>>().join("; "),
        if stalls { ", and the renewer may stall" } else { "" }
    )
}
