//! A violated property of a user's lock: what it means, its trace, and what to do.

use std::collections::BTreeSet;
use std::path::Path;

use leasehold_model::description::{Lines, Origin, Policy, Severity};
use leasehold_model::verdict::Violation;
use leasehold_world::{LockFailure, Named, Property, Trace};
use serde::{Serialize, Serializer};

use super::{lanes, story};
use crate::exit::Failure;
use crate::layout::{printable, shell_word};
use crate::report::{Level, Report};
use crate::trace_file::{save_trace, trace_name};

/// A property that a lock violates.
#[derive(Debug, Serialize)]
pub struct Finding {
    #[serde(skip)]
    pub property: Property,
    #[serde(flatten, serialize_with = "by_ids")]
    pub named: Named,
    pub(crate) severity: Severity,
    origin: Origin,
    /// Whether only abstract rivals are known to cause it, and no real clients.
    possible_only: bool,
    /// The line of the file to look at.
    pub(super) line: usize,
    pub(crate) sentence: String,
    pub(crate) remedy: String,
    /// The length of the trace.
    steps: Option<usize>,
    /// The first seed with this violation, for `sim`.
    seed: Option<u64>,
    /// The command that shows the whole run of that seed.
    #[serde(skip_serializing_if = "Option::is_none")]
    seed_command: Option<String>,
    /// What names that run to `replay`.
    #[serde(skip)]
    seed_arguments: Option<String>,
    /// The option with which a replay gives the same verdict.
    #[serde(skip)]
    description_option: String,
    /// Says that the trace has fewer servers than the lock.
    #[serde(skip)]
    pub(super) fewer_servers: Option<String>,
    trace_file: Option<String>,
    picture_file: Option<String>,
    /// `None` if the search for it was stopped.
    #[serde(skip)]
    pub(crate) trace: Option<Trace>,
}

fn by_ids<S: Serializer>(named: &Named, serializer: S) -> Result<S::Ok, S::Error> {
    let Named { failure, cause } = *named;
    serializer.collect_map([("failure", Some(failure.id())), ("cause", cause.map(LockFailure::id))])
}

impl Finding {
    pub(super) fn new(violation: Violation, policy: &Policy, lines: Option<&Lines>) -> Finding {
        let Violation { property, named, severity, possible_only, sentence, remedy, trace, .. } =
            violation;
        let origin = policy.origin(property, trace.as_ref());
        Finding {
            property,
            named,
            severity,
            origin,
            possible_only,
            line: lines.map_or(1, |lines| lines.of(property, named, origin)),
            sentence: printable(&sentence),
            remedy,
            steps: trace.as_ref().map(|trace| trace.steps.len()),
            seed: trace.as_ref().and_then(|trace| trace.seed),
            seed_command: None,
            seed_arguments: None,
            description_option: String::new(),
            fewer_servers: None,
            trace_file: None,
            picture_file: None,
            trace,
        }
    }

    /// A seed means nothing without its description, and a trace does not say what is allowed.
    pub(crate) fn set_description(&mut self, description: &Path) {
        let property = property_word(self.property, self.named);
        let file = shell_word(description);
        let arguments =
            self.seed.map(|seed| format!("{seed} --description {file} --property {property}"));
        self.seed_command = arguments.as_ref().map(|it| format!("leasehold replay {it}"));
        // A pipe cannot be read again.
        if description.is_file() {
            self.description_option = format!(" --description {file}");
            self.seed_arguments = arguments;
        }
    }

    /// Writes the trace and its picture to files that are named after `prefix` and the failure. Two properties can
    /// have one failure, so a name that is already among the `saved` ones gets a number.
    pub(super) fn save(
        &mut self,
        folder: &Path,
        prefix: &str,
        source: &str,
        saved: &mut BTreeSet<String>,
    ) -> Result<(), Failure> {
        let Some(trace) = &self.trace else { return Ok(()) };
        let mut name = trace_name(&format!("{prefix} {}", self.named.failure.id()));
        if !saved.insert(name.clone()) {
            name += "-2";
        }
        let path = save_trace(folder, &name, source, trace)?;
        self.trace_file = Some(path.display().to_string());
        self.picture_file = Some(path.with_extension("svg").display().to_string());
        Ok(())
    }

    /// Its picture and seed, and the commands that repeat it.
    pub(super) fn next_steps(&self) -> Vec<String> {
        let trace = self.trace_file.as_ref().map(|file| shell_word(file.as_ref()));
        let of_trace = trace.as_ref().map(|it| format!("{it}{}", self.description_option));
        let replayed = self.seed_arguments.as_ref().or(of_trace.as_ref());
        // The replay of a seed ends with its command for real servers.
        let validated = trace.as_ref().filter(|_| self.seed_arguments.is_none());
        let lines = [
            self.picture_file.as_ref().map(|file| format!("diagram: {}", printable(file))),
            self.seed.map(|seed| format!("seed:    {seed}")),
            replayed.map(|run| format!("replay:  leasehold replay {run}")),
            validated.map(|run| format!("on real Redis: leasehold validate {run}")),
        ];
        lines.into_iter().flatten().collect()
    }

    /// Its sentence and identifier, and on a second line those of its cause.
    pub(super) fn labelled(&self) -> String {
        let cause = self.named.cause.map(|cause| format!("\nCause: {}", cause.labelled()));
        format!("{} [{}]{}", self.sentence, self.named.failure.id(), cause.unwrap_or_default())
    }

    /// Adds it to a report, for the `group` of failures that have its cause.
    /// Only the first error shows its trace, unless `verbose`.
    pub(super) fn add_to<T: Serialize>(
        &self,
        report: &mut Report<T>,
        group: &[Named],
        is_first: bool,
        verbose: bool,
    ) {
        let (level, label) = match (self.severity, self.origin) {
            (Severity::Error, Origin::Library | Origin::Step) => {
                (Level::Error, "denied by the file: ")
            }
            (Severity::Error, _) => (Level::Error, ""),
            (Severity::Warning, _) => (Level::Warning, ""),
            (Severity::Allowed, _) => (Level::Note, "allowed by the file: "),
            (Severity::Harmless, _) if verbose => (Level::Note, "harmless by itself: "),
            (Severity::Harmless, _) => return,
        };
        let fails = self.severity == Severity::Error;
        let is_detailed = fails || verbose && self.severity != Severity::Harmless;
        let text = format!("{label}{}{}", self.labelled(), same_cause(group));
        report.finding(level, text, "");
        if !is_detailed {
            return;
        }
        match &self.trace {
            None => {
                report.code("The search for its trace was stopped; raise --timeout or --memory.")
            }
            Some(trace) if verbose => report.code(self.details(trace).join("\n")),
            Some(trace) if is_first => report.code(lanes(trace)),
            Some(_) => {}
        }
        let is_denied_limit = fails && self.origin == Origin::Library;
        let accept =
            if is_denied_limit { "\nIf you accept this limit, remove it from deny." } else { "" };
        report.advice(format!("{}{accept}", self.remedy));
    }

    /// The exact steps of its trace, and how to repeat them.
    pub(super) fn details(&self, trace: &Trace) -> Vec<String> {
        story(trace)
            .into_iter()
            .chain(self.fewer_servers.clone())
            .chain(self.next_steps())
            .collect()
    }
}

/// A value for `--property`: the name of the failure, if that means only this property.
pub(crate) fn property_word(property: Property, named: Named) -> String {
    let id = named.failure.id();
    if Property::named(id) == Some(property) { id.to_owned() } else { property.name().to_owned() }
}

/// One mistake is one error: returns the first finding of each severity and cause, with all
/// failures that share them.
pub(crate) fn by_cause<T>(
    findings: impl IntoIterator<Item = T>,
    key: impl Fn(&T) -> (Severity, Named),
) -> Vec<(T, Vec<Named>)> {
    let mut groups: Vec<(T, Vec<Named>)> = Vec::new();
    for finding in findings {
        let (severity, named) = key(&finding);
        let group = groups
            .iter_mut()
            .find(|(first, group)| key(first).0 == severity && shares_fix(group[0], named));
        match group {
            Some((_, group)) => group.push(named),
            None => groups.push((finding, vec![named])),
        }
    }
    groups
}

/// Work that ends with its lease never starts late, and never goes on after another holder.
fn shares_fix(one: Named, other: Named) -> bool {
    use LockFailure::{HolderInBetween, StartsAfterExpiry, WorksAfterExpiry, WorksAfterPause};
    let late_work = [WorksAfterExpiry, WorksAfterPause, StartsAfterExpiry, HolderInBetween];
    one.root() == other.root() || [one, other].iter().all(|it| late_work.contains(&it.root()))
}

/// For failures with one cause, of which the first is shown: a sentence that names the others.
pub(crate) fn same_cause(group: &[Named]) -> String {
    let is_new = |it: &LockFailure| ![group[0].failure, group[0].root()].contains(it);
    let others = group.iter().map(|named| named.failure).filter(is_new);
    let others: Vec<&str> = others.map(LockFailure::id).collect();
    if others.is_empty() {
        String::new()
    } else {
        format!(" It also leads to {}.", others.join(", "))
    }
}
