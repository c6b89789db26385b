//! The conclusion of a test, in order and in words. Text, JSON, JUnit and the page all show this.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::path::{Path, PathBuf};

use leasehold_history::words::{duration, list};
use leasehold_processes::origins::DECISIVE;
use leasehold_processes::other_servers::OtherServer;
use leasehold_program_tester::{
    Assessment, Conclusion, Form, Hazard, Headline, Lock, Moment, Outcome, Policy, Results, Scope,
    Trigger, Verdict, rounded,
};
use leasehold_world::counted;

use super::args::TestArgs;
use super::description::Described;
use super::plans::PlanFiles;
use super::selection::Test;
use crate::ci::{TestCase, TestResult};
use crate::exit::ExitStatus;
use crate::layout::{shell_argument, shell_command, shell_word};
use crate::report::Level;

/// What a verdict without findings rests on.
const ASSUMED: &str = "Clean means that the fault hit a lease and the hazard did not show. \
    Other leases, other orders of events, and code that the command does not run were not tested.";

const ASSUMED_IN_RACES: &str = "Clean means that your check passed in each schedule that was played. \
    What the check does not look at, and code that the command does not run, were not tested.";

pub(super) struct Summary<'a> {
    pub(super) args: &'a TestArgs,
    pub(super) test: &'a Test,
    pub(super) results: &'a Results,
    pub(super) other_servers: &'a [OtherServer],
    /// With `--description`.
    pub(super) described: Option<&'a Described>,
    headline: Headline,
    /// Findings come first, the likeliest before the others, and those with the same fix together.
    pub(super) entries: Vec<Entry<'a>>,
}

/// One hazard.
pub(super) struct Entry<'a> {
    assessment: Assessment<'a>,
    pub(super) plan_file: Option<&'a Path>,
    has_namesake: bool,
}

impl<'a> Deref for Entry<'a> {
    type Target = Assessment<'a>;

    fn deref(&self) -> &Assessment<'a> {
        &self.assessment
    }
}

impl Entry<'_> {
    pub(super) fn level(&self) -> Level {
        match self.outcome.verdict {
            _ if self.is_error() => Level::Error,
            Verdict::Clean => Level::Ok,
            _ if self.is_allowed || self.is_common() => Level::Note,
            Verdict::Found | Verdict::Inconclusive => Level::Warning,
            Verdict::NotChecked | Verdict::NotApplicable => Level::Note,
        }
    }

    /// Whether its finding is one that nearly every program has. That is only a note, unless its plan is replayed.
    pub(super) fn is_common(&self) -> bool {
        let is_replayed = matches!(self.scope, Scope::Plan(_));
        self.outcome.verdict == Verdict::Found
            && self.outcome.has_form(Form::Common)
            && !is_replayed
    }

    /// Whether this kind of test looks for the hazard in this program, or the verdict depends on it.
    pub(super) fn is_relevant(&self) -> bool {
        let is_looked_for =
            !self.outcome.is_for_other_test && self.outcome.verdict != Verdict::NotApplicable;
        is_looked_for || self.is_error() || self.is_blind_spot
    }

    /// The sentence of the hazard, with its name.
    pub(super) fn title(&self) -> String {
        let allowed = if self.is_allowed { ", allowed" } else { "" };
        format!("{} [{}{allowed}]", self.hazard.description(), self.hazard)
    }

    /// Tells it from other entries of its hazard.
    pub(super) fn name(&self) -> String {
        match (self.scope, self.plan_file) {
            (Scope::Plan(_), Some(file)) if self.has_namesake => file.display().to_string(),
            (Scope::AllowedLocks, _) if self.has_namesake => {
                format!("{} where allowed", self.hazard)
            }
            _ => self.hazard.to_string(),
        }
    }

    /// What it takes for its finding to happen.
    pub(super) fn trigger(&self) -> Option<(Trigger, &'static str)> {
        Some(self.outcome.finding.as_ref()?.plan.trigger())
    }

    /// The fix that it may share with others, unless its finding has one of its own.
    pub(super) fn shared_remedy(&self) -> Option<&'static str> {
        self.hazard.shared_remedy().filter(|_| self.remedy() == self.hazard.remedy())
    }

    /// Findings with the same value stand under one heading.
    pub(super) fn section(&self) -> (Verdict, bool, Option<Trigger>) {
        (self.outcome.verdict, self.is_allowed, self.trigger().map(|(trigger, _)| trigger))
    }

    pub(super) fn plan(&self) -> Option<Vec<String>> {
        let plan = &self.outcome.finding.as_ref()?.plan;
        Some(
            plan.steps
                .iter()
                .map(ToString::to_string)
                .chain(plan.schedule.as_ref().map(ToString::to_string))
                .collect(),
        )
    }

    /// The copies and the faults of its finding, in words.
    pub(super) fn circumstances(&self) -> Option<String> {
        let faults = self.plan()?.join(", ");
        let faults = if faults.is_empty() { "no fault" } else { &faults };
        Some(match self.outcome.finding.as_ref()?.plan.others {
            0 => faults.to_owned(),
            others => format!("{} copies, {faults}", others + 1),
        })
    }

    /// The most telling requests of its finding whose origins are known, each origin once.
    pub(super) fn located(&self) -> Vec<&Moment> {
        let mut located: Vec<&Moment> = Vec::new();
        for moment in
            self.outcome.finding.iter().flat_map(|found| found.timeline.requests_by_weight())
        {
            if moment.origin.is_some() && located.iter().all(|known| known.origin != moment.origin)
            {
                located.push(moment);
            }
        }
        located.truncate(DECISIVE);
        located
    }

    /// The file and the line to look at first.
    pub(super) fn source(&self) -> Option<(&str, usize)> {
        self.located().into_iter().find_map(|moment| moment.origin.as_ref()?.line())
    }

    pub(super) fn remedy(&self) -> String {
        self.outcome
            .finding
            .as_ref()
            .map_or_else(|| self.hazard.remedy(), |found| found.remedy.clone())
    }
}

impl<'a> Summary<'a> {
    pub(super) fn new(
        args: &'a TestArgs,
        test: &'a Test,
        results: &'a Results,
        plans: &'a PlanFiles,
        other_servers: &'a [OtherServer],
        described: Option<&'a Described>,
    ) -> Self {
        let (allowed, required) = (&test.settings.allow, &test.settings.require);
        let policy = Policy { allowed, required, plans: test.plans.len() };
        let Conclusion { headline, assessments } =
            Conclusion::of(results, policy, described.map(Described::verdict));
        let entries = assessments.iter().map(|&assessment| Entry {
            assessment,
            plan_file: plans.get(&(assessment.hazard, assessment.scope)).map(PathBuf::as_path),
            has_namesake: assessments.iter().filter(|it| it.hazard == assessment.hazard).count()
                > 1,
        });
        let entries = in_order(entries.collect());
        Summary { args, test, results, other_servers, described, headline, entries }
    }

    pub(super) fn with(&self, verdict: Verdict) -> impl Iterator<Item = &Entry<'a>> + Clone {
        self.entries.iter().filter(move |entry| entry.outcome.verdict == verdict)
    }

    pub(super) fn assumed(&self) -> &'static str {
        if self.results.coverage.is_some() { ASSUMED_IN_RACES } else { ASSUMED }
    }

    pub(super) fn status(&self) -> ExitStatus {
        status(self.headline)
    }

    /// Whether the test has run to its end without an error, though perhaps with gaps.
    pub(super) fn has_no_error(&self) -> bool {
        matches!(self.headline, Headline::PartlyChecked | Headline::Passed)
    }

    /// How to accept what makes a test "Partly checked".
    pub(super) fn how_to_accept_gaps(&self) -> Vec<String> {
        let gaps = self.entries.iter().filter(|it| it.is_blind_spot);
        let names = BTreeSet::from_iter(gaps.map(|entry| entry.hazard.name()));
        let mut ways = Vec::new();
        if !names.is_empty() {
            ways.push(format!("--allow {}", Vec::from_iter(names).join(",")));
        }
        if let Some(described) = self.described.filter(|it| it.has_gap()) {
            ways.push(format!(
                "allow = [\"assumed_values\"] in [properties] of {}",
                described.file
            ));
        }
        ways
    }

    /// Why a test without errors has not simply passed. Of several reasons, one that says what to add.
    pub(super) fn blind_spot(&self) -> Option<&Outcome> {
        let gaps = self.entries.iter().filter(|it| it.is_blind_spot).map(|entry| entry.outcome);
        let option = self.results.profile.more_evidence();
        gaps.min_by_key(|gap| (gap.hint.is_empty(), !gap.is_in_doubt, gap.hint != option))
            .filter(|_| self.headline == Headline::PartlyChecked)
    }

    /// The verdict in a word or two.
    pub(super) fn verdict(&self) -> (Level, &'static str) {
        (level(self.headline), self.headline.words())
    }

    /// The rest of the first line, with all hazards but the [common](Entry::is_common) findings.
    pub(super) fn counts(&self) -> String {
        self.counts_of(|entry| !entry.is_common())
    }

    /// The rest of the first line, with the hazards that `is_counted` accepts.
    pub(super) fn counts_of(&self, is_counted: fn(&Entry<'a>) -> bool) -> String {
        if let Some((reason, _)) = self.refusal() {
            return reason;
        }
        let counts = self.counts_of_hazards(is_counted);
        match self.described.and_then(Described::headline) {
            Some(description) => format!("{counts}; {description}"),
            None => counts,
        }
    }

    fn counts_of_hazards(&self, is_counted: fn(&Entry<'a>) -> bool) -> String {
        let verdicts = [
            Verdict::Found,
            Verdict::Inconclusive,
            Verdict::Clean,
            Verdict::NotChecked,
            Verdict::NotApplicable,
        ];
        let count = |verdict| self.with(verdict).filter(|entry| is_counted(entry)).count();
        let counts = verdicts.into_iter().filter_map(|verdict| match count(verdict) {
            1.. if verdict == Verdict::Found && self.has_no_error() => {
                Some(self.accepted_findings(is_counted))
            }
            count if verdict == Verdict::Found => {
                Some(format!("{} found", counted(count, "hazard")))
            }
            0 => None,
            count => Some(format!("{count} {}", verdict.words())),
        });
        let counts = counts.collect::<Vec<_>>().join(", ");
        if let Some(coverage) = &self.results.coverage {
            return format!("{counts}; {} played", counted(coverage.played, "schedule"));
        }
        if self.blind_spot().is_some() && !self.results.profile.has_work() {
            return format!(
                "the lock's requests, but no overlaps, because no work was seen; {counts}"
            );
        }
        let after_loss =
            || self.entries.iter().filter(|entry| Hazard::WORK_AFTER_LOSS.contains(&entry.hazard));
        let has =
            |wanted: &[Verdict]| after_loss().any(|entry| wanted.contains(&entry.outcome.verdict));
        if !has(&[Verdict::NotChecked]) || has(&[Verdict::Found]) {
            return counts;
        }
        let extent = if has(&[Verdict::Clean]) { "fully " } else { "" };
        format!("{counts}; work after a lost lock was not {extent}checked")
    }

    /// Why a test with findings has passed.
    fn accepted_findings(&self, is_counted: fn(&Entry<'a>) -> bool) -> String {
        let found = self.with(Verdict::Found).filter(|entry| is_counted(entry));
        let allowed = found.clone().filter(|entry| entry.is_allowed).count();
        let warnings = found.count() - allowed;
        let counts = [(warnings, "warning"), (allowed, "allowed hazard")].into_iter();
        let counts =
            counts.filter(|(count, _)| *count > 0).map(|(count, what)| counted(count, what));
        counts.collect::<Vec<_>>().join(", ")
    }

    pub(super) fn locks(&self) -> impl Iterator<Item = &Lock> + Clone {
        self.results.profile.tested_locks()
    }

    /// What was learned: up to `limit` locks with their waits, and the work.
    pub(super) fn learned(&self, limit: usize) -> Vec<String> {
        let mut lines = Vec::new();
        for lock in self.locks().take(limit) {
            lines.push(describe(lock));
            lines
                .extend(lock.waits.words().map(|waits| format!("without a fault, it had {waits}")));
        }
        let more = self.locks().skip(limit).count();
        lines.extend((more > 0).then(|| format!("and {}", counted(more, "more lock"))));
        let work = &self.results.profile.work;
        let regex = work.regex.iter().map(|regex| format!("lines that match {regex}"));
        let examples = work.examples().filter(|_| work.regex.is_none());
        let printed = examples.map(|line| format!("lines like {line}"));
        let signs = list(regex.chain(printed).chain(work.writes.iter().cloned()), 3);
        lines.extend((!signs.is_empty()).then(|| format!("work: {signs}")));
        lines
    }

    /// The command line that replays a finding. It leaves out what the plan and the project file have.
    pub(super) fn replay(&self, entry: &Entry<'_>) -> Option<String> {
        entry.outcome.finding.as_ref()?;
        let TestArgs { settings, project, command, .. } = self.args;
        let mut words = vec!["leasehold test".to_owned()];
        words.extend(self.test.name.clone());
        words.push(format!("--replay {}", shell_word(entry.plan_file?)));
        words.extend(settings.virtual_time.then(|| "--virtual-time".to_owned()));
        let time = |time| shell_argument(humantime::format_duration(time).to_string());
        let options = [
            ("project", project.as_deref().map(shell_word)),
            // The project file would win over the plan.
            (
                "work",
                settings.work.as_ref().filter(|_| self.test.name.is_some()).map(shell_argument),
            ),
            ("description", settings.description.as_deref().map(shell_word)),
            ("for", settings.service_time.map(time)),
            ("instances", settings.instances.filter(|it| *it == 1).map(|it| it.to_string())),
            ("port", settings.port.map(|port| port.to_string())),
            ("jobs", settings.jobs.filter(|jobs| *jobs == 1).map(|jobs| jobs.to_string())),
            ("server", settings.server.as_deref().map(shell_word)),
            ("master-name", settings.master_name.as_ref().map(shell_argument)),
            ("patience", settings.patience.map(time)),
            ("timeout", settings.timeout.map(time)),
        ];
        words.extend(
            options.into_iter().filter_map(|(name, value)| Some(format!("--{name} {}", value?))),
        );
        words.extend(
            settings.allow_server.iter().map(|it| format!("--allow-server {}", shell_argument(it))),
        );
        // The plan of a race names no lock, and a race may be an error only if one is named.
        let keys = settings.keys.iter().filter(|_| entry.hazard.is_users_check());
        words.extend(keys.map(|it| format!("--key={}", shell_argument(it))));
        words.extend(settings.race_options().map(|(name, value)| {
            format!(
                "--{name}{}{}",
                if value.starts_with('-') { "=" } else { " " },
                shell_argument(value)
            )
        }));
        words.extend((!command.is_empty()).then(|| format!("-- {}", shell_command(command))));
        Some(words.join(" "))
    }

    pub(super) fn test_cases(&self) -> Vec<TestCase> {
        let case = |name: &str, lock, result, message, details| TestCase {
            suite: self.test.name.clone().unwrap_or_else(|| "test".to_owned()),
            line: None,
            file: None,
            name: name.to_owned(),
            subject: self.subject(lock),
            result,
            message,
            details,
        };
        let refusal = self.refusal().map(|(reason, advice)| {
            let details = [format!("→ {advice}")]
                .into_iter()
                .chain(super::refusal::failed_run(self.results))
                .chain(self.results.output.clone());
            case("undisturbed run", None, TestResult::Error, reason, details.collect())
        });
        let hazards = self.entries.iter().map(|entry| {
            let Outcome { verdict, reason, hint, finding, .. } = entry.outcome;
            let result = match (verdict, entry.level()) {
                (_, Level::Error) => TestResult::Failed,
                (Verdict::Inconclusive, Level::Warning) => TestResult::Error,
                _ if entry.is_blind_spot && self.has_no_error() => TestResult::Error,
                (Verdict::Found | Verdict::Inconclusive, _) => TestResult::Warning,
                (Verdict::NotChecked | Verdict::NotApplicable, _) => TestResult::Skipped,
                (Verdict::Clean, _) => TestResult::Passed,
            };
            let message = match verdict {
                Verdict::Found => format!("{} {}", entry.hazard.description(), entry.remedy()),
                Verdict::Clean => reason.clone(),
                Verdict::Inconclusive | Verdict::NotChecked | Verdict::NotApplicable => {
                    format!("{}: {reason}", verdict.words())
                }
            };
            let mut details: Vec<String> =
                finding.iter().flat_map(|found| super::text::timeline(&found.timeline)).collect();
            details.extend((!hint.is_empty()).then(|| format!("→ {hint}")));
            details.extend(self.replay(entry).map(|line| format!("replay: {line}")));
            let lock = finding.as_ref().and_then(|found| self.results.lock_of(entry.hazard, found));
            let (file, line) = entry.source().map(|(file, line)| (file.to_owned(), line)).unzip();
            TestCase { file, line, ..case(&entry.name(), lock, result, message, details) }
        });
        let fields = self.described.iter().flat_map(|it| it.test_cases(self.test.name.as_deref()));
        refusal.into_iter().chain(hazards).chain(fields).collect()
    }

    /// The test and the lock, as far as there are any.
    fn subject(&self, lock: Option<&Lock>) -> Option<String> {
        let test = self.test.name.as_ref().map(|name| format!("test {name}"));
        let lock = lock.map(|lock| format!("lock {}", lock.name()));
        test.into_iter().chain(lock).reduce(|test, lock| format!("{test}, {lock}"))
    }
}

fn in_order(mut entries: Vec<Entry<'_>>) -> Vec<Entry<'_>> {
    entries.sort_by_key(|entry| (entry.section(), entry.level()));
    let mut ordered: Vec<Entry<'_>> = Vec::new();
    for entry in entries {
        let group = ordered.iter().rposition(|other| share_fix(other, &entry));
        ordered.insert(group.map_or(ordered.len(), |last| last + 1), entry);
    }
    ordered
}

/// Whether two findings stand together above one remedy.
pub(super) fn share_fix(one: &Entry<'_>, other: &Entry<'_>) -> bool {
    one.outcome.finding.is_some()
        && one.section() == other.section()
        && one.shared_remedy().is_some_and(|remedy| other.shared_remedy() == Some(remedy))
}

fn status(headline: Headline) -> ExitStatus {
    ExitStatus::of(headline != Headline::Failed, headline != Headline::Passed)
}

fn level(headline: Headline) -> Level {
    match headline {
        Headline::Failed | Headline::NothingChecked => Level::Error,
        Headline::Inconclusive | Headline::Interrupted | Headline::PartlyChecked => Level::Warning,
        Headline::Passed => Level::Ok,
    }
}

fn worst(summaries: &[Summary<'_>]) -> Headline {
    summaries.iter().map(|summary| summary.headline).min().unwrap_or(Headline::NothingChecked)
}

pub(super) fn status_of(summaries: &[Summary<'_>]) -> ExitStatus {
    status(worst(summaries))
}

/// The worst verdict of several tests, and how many have it.
pub(super) fn verdict_of(summaries: &[Summary<'_>]) -> (Level, &'static str, String) {
    let worst = worst(summaries);
    let count = summaries.iter().filter(|summary| summary.headline == worst).count();
    (level(worst), worst.words(), format!("{count} of {}", counted(summaries.len(), "test")))
}

fn describe(lock: &Lock) -> String {
    if lock.is_opaque {
        return format!(
            "lock {}: one copy waits for another, but its leases are unknown",
            lock.name()
        );
    }
    let ttl = lock.ttl.map_or("no TTL".to_owned(), |ttl| format!("TTL {}", duration(rounded(ttl))));
    let renewal = match lock.interval {
        Some(interval) => format!("renewed every {}", duration(rounded(interval))),
        None if lock.renews_after_stall => "renewed if a job takes long".to_owned(),
        None => "no renewal seen".to_owned(),
    };
    let (leases, nodes) =
        (counted(lock.lease_count(), "lease"), counted(lock.nodes.len(), "server"));
    format!("lock {}: {leases} on {nodes}, {ttl}, {renewal}", lock.name())
}
