//! `leasehold explain`: what a failure is, how it happens, and how to fix it.

mod articles;
mod fixes;
mod recipes;

use leasehold_failures::{LockFailure, letters};
use leasehold_model::description::Library;
use serde::Serialize;
use serde_json::json;

use crate::exit::{ExitStatus, Failure};
use crate::layout::wrapped;
use crate::report::Report;
use articles::{Article, article};
use recipes::Recipe;

/// So many similar names are suggested.
const SUGGESTIONS: usize = 4;
/// How similar a misspelled name must be, from 0 to 1.
const SIMILAR: f64 = 0.6;

/// What is usually behind this message of go-redsync, which is the first thing that a user asks about.
const LOCK_ALREADY_TAKEN: [LockFailure; 3] = [
    LockFailure::RenewalAfterOwnRelease,
    LockFailure::ExpiredNobodyHolds,
    LockFailure::TakenAfterExpiry,
];

/// Options of `leasehold explain`.
#[derive(clap::Args, Debug)]
pub(crate) struct ExplainArgs {
    /// A failure as any command prints it, or a library for its recipe. Without it, all are listed
    #[arg(value_name = "NAME")]
    words: Vec<String>,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

/// All that is known about a failure.
#[derive(Serialize)]
struct Entry {
    failure: &'static str,
    sentence: &'static str,
    remedy: &'static str,
    steps: &'static [&'static str],
    found_by: &'static [&'static str],
    language: Option<&'static str>,
    code: Option<&'static str>,
    in_recipes: bool,
    aliases: &'static [&'static str],
}

impl Entry {
    fn of(failure: LockFailure) -> Entry {
        let Article { found_by, steps, fix } = article(failure);
        Entry {
            failure: failure.id(),
            sentence: failure.sentence(),
            remedy: failure.remedy(),
            steps,
            found_by,
            language: fix.map(|fix| fix.language),
            code: fix.map(|fix| fix.code),
            in_recipes: fix.is_some_and(|fix| fix.is_in_recipes),
            aliases: failure.aliases(),
        }
    }

    fn add_to(&self, report: &mut Report<impl Serialize>) {
        report.heading(1, self.failure);
        report.text(self.sentence);
        report.text(format!("Found by: {}.", self.found_by.join(", ")));
        report.heading(2, "How it happens");
        for (number, step) in (1..).zip(self.steps) {
            report.text(wrapped(&format!("{number}. {step}"), 3));
        }
        report.heading(2, "The fix");
        report.text(self.remedy);
        if let Some((language, code)) = self.language.zip(self.code) {
            report.heading(2, format!("In {language}"));
            report.verbatim(code);
        }
        if self.in_recipes {
            report.heading(2, "In your language");
            report.text(recipes::pointer());
        }
    }
}

/// Runs the command.
pub(crate) fn run(args: &ExplainArgs) -> Result<ExitStatus, Failure> {
    // Released names have spaces, and need no quotes.
    let name = args.words.join(" ");
    if let Some(recipe) = name.parse().ok().and_then(Recipe::of) {
        let mut report = Report::new(json!({ "version": 1, "recipe": recipe }));
        recipe.add_to(&mut report);
        report.print(args.json)?;
        return Ok(ExitStatus::Success);
    }
    let entries: Vec<Entry> = if args.words.is_empty() {
        LockFailure::ALL.iter().copied().map(Entry::of).collect()
    } else if letters(&name).eq(letters("lock already taken")) {
        LOCK_ALREADY_TAKEN.map(Entry::of).into()
    } else {
        LockFailure::all_named(&name).map(Entry::of).collect()
    };
    let mut report = Report::new(json!({ "version": 1, "failures": entries }));
    if args.words.is_empty() {
        list(&mut report, &entries);
    } else if entries.is_empty() {
        return Err(unknown(&name));
    } else {
        entries.iter().for_each(|entry| entry.add_to(&mut report));
    }
    report.print(args.json)?;
    Ok(ExitStatus::Success)
}

fn list(report: &mut Report<impl Serialize>, entries: &[Entry]) {
    let (yours, ours): (Vec<&Entry>, Vec<&Entry>) =
        entries.iter().partition(|entry| entry.code.is_some());
    for (title, entries) in [("Failures of a lock", yours), ("Defects in Leasehold itself", ours)] {
        report.heading(1, title);
        for entry in entries {
            report.text(entry.failure);
            report.code(entry.sentence);
        }
    }
    report.heading(1, "More");
    report.text("`leasehold explain NAME` shows how a failure happens, and the fix.");
    report.text(recipes::pointer());
}

fn unknown(name: &str) -> Failure {
    if name.parse::<Library>().is_ok() {
        return Failure::Argument(format!(
            "there is no recipe for {name:?}. {}",
            recipes::pointer()
        ));
    }
    let similar = similar(name);
    let suggestion = match &similar[..] {
        [] => String::new(),
        similar => format!(" Did you mean {}?", similar.join(", or ")),
    };
    Failure::Argument(format!(
        "{name:?} is neither a failure nor a library with a recipe.{suggestion} `leasehold explain` \
         lists all"
    ))
}

/// The identifiers of the failures whose names are most like `name`, or contain it.
fn similar(name: &str) -> Vec<&'static str> {
    let wanted: String = letters(name).collect();
    let likeness = |known: &str| {
        let known: String = letters(known).collect();
        let is_part = wanted.len() >= 3 && known.contains(&wanted);
        let likeness = strsim::normalized_damerau_levenshtein(&known, &wanted);
        if is_part { likeness.max(SIMILAR) } else { likeness }
    };
    let rate =
        |failure: &LockFailure| (failure.names().map(likeness).fold(0.0, f64::max), failure.id());
    let mut rated: Vec<(f64, &str)> = LockFailure::ALL.iter().map(rate).collect();
    rated.retain(|(likeness, _)| *likeness >= SIMILAR);
    rated.sort_by(|one, other| other.0.total_cmp(&one.0));
    rated.into_iter().take(SUGGESTIONS).map(|(_, id)| id).collect()
}
