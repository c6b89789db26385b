//! `leasehold explain`: what a failure is, how it happens, and how to fix it.

mod articles;
mod failed_call;
mod fixes;
mod input;
mod message;
mod recipes;
mod server_errors;
mod symptoms;
mod wording;

use leasehold_failures::log::{Message, NOT_RELEASED, NOT_RENEWED, failures_in};
use leasehold_failures::{LockFailure, former, is_same_name, letters};
use leasehold_model::description::{Caution, Library};
use leasehold_world::Property;
use serde::Serialize;
use serde_json::{Value, json};
use strum::VariantArray;

use crate::exit::{ExitStatus, Failure, print_unchanged};
use crate::layout::wrapped;
use crate::report::Report;
use articles::{Article, article};
use failed_call::failed_call_in;
pub(crate) use input::mark_words;
use recipes::Recipe;
use symptoms::{NOTHING_RUNS, SYMPTOMS, Symptom};
use wording::{is_complaint, symptom_in};

/// So many similar names are suggested.
const SUGGESTIONS: usize = 4;
/// How similar a misspelled name must be, from 0 to 1.
const SIMILAR: f64 = 0.6;
/// A longer text is no misspelled name.
const LONGEST_NAME: usize = 80;

/// The group of the failures for which a user has nothing to change.
const INTERNALS: &str = "Internals: defects that our own checks look for";

/// Options of `leasehold explain`.
#[derive(clap::Args, Debug)]
pub(crate) struct ExplainArgs {
    /// A symptom in your own words, a line from your log, a failure as any command prints it, or a
    /// library for its recipe. - is standard input. Without it, all symptoms and failures are listed
    #[arg(value_name = "TEXT")]
    words: Vec<String>,
    /// Print only the code of a library's recipe, or of a failure's fix
    #[arg(long, conflicts_with = "json")]
    code: bool,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

/// All that is known about a failure.
#[derive(Serialize)]
struct Entry {
    failure: &'static str,
    group: &'static str,
    sentence: &'static str,
    remedy: &'static str,
    steps: Vec<&'static str>,
    found_by: &'static [&'static str],
    language: Option<&'static str>,
    code: Option<&'static str>,
    in_recipes: bool,
}

impl Entry {
    fn of(failure: LockFailure) -> Entry {
        let Article { found_by, steps, fix } = article(failure);
        Entry {
            failure: failure.id(),
            group: fix.map_or(INTERNALS, |fix| fix.kind.title()),
            sentence: failure.sentence(),
            remedy: failure.remedy(),
            steps: steps.lines().collect(),
            found_by,
            language: fix.map(|fix| fix.language),
            code: fix.map(|fix| fix.code),
            in_recipes: fix.is_some_and(|fix| fix.is_in_recipes),
        }
    }

    fn add_to(&self, report: &mut Report<impl Serialize>) {
        report.heading(1, self.failure);
        report.text(self.sentence);
        report.text(format!("Found by: {}.", self.found_by.join(", ")));
        report.heading(2, "How it happens");
        for (number, step) in (1..).zip(&self.steps) {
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
    let text = input::text(&args.words)?;
    if args.code {
        print_unchanged(code(&text)?.trim_end());
        return Ok(ExitStatus::Success);
    }
    let report = if args.words.is_empty() { list() } else { answer(&text)? };
    report.print(args.json)?;
    Ok(ExitStatus::Success)
}

/// The code of the recipe or the one failure with this name.
fn code(name: &str) -> Result<&'static str, Failure> {
    if let Some(recipe) = Recipe::named(name) {
        return Ok(recipe.code);
    }
    let problem = match failure_named(name).map(Entry::of) {
        Some(Entry { code: Some(code), .. }) => return Ok(code),
        Some(entry) => format!("there is no code for {}", entry.failure),
        None if name.parse::<Library>().is_ok() => return Err(unknown(name)),
        None => "--code needs the name of a library or of a failure".to_owned(),
    };
    Err(Failure::Argument(format!("{problem}. {}", recipes::pointer())))
}

/// The failure with this name, or that of the property with this name.
fn failure_named(name: &str) -> Option<LockFailure> {
    LockFailure::named(name).or_else(|| Property::named(name).map(Property::failure))
}

/// Never repeats `text`, in which a password can have any form.
fn answer(text: &str) -> Result<Report<Value>, Failure> {
    if let Some(recipe) = Recipe::named(text) {
        let mut report = Report::new(json!({ "version": 1, "recipe": recipe }));
        recipe.add_to(&mut report);
        return Ok(report);
    }
    if let Some(failure) = failure_named(text) {
        // A name such as "ran twice" is also an everyday word for a symptom with other causes.
        return Ok(report_on(&[failure], symptom_in(text), |report, entries| {
            entries.iter().for_each(|entry| entry.add_to(report));
        }));
    }
    // Our own lines come first, because they quote the messages of libraries.
    let named = failures_in(text);
    if !named.is_empty() {
        return Ok(report_on(&named, None, |report, entries| match entries {
            [entry] => entry.add_to(report),
            _ => add_briefly(report, "Failures in this text", entries),
        }));
    }
    caution(text)
        .or_else(|| server_errors::report(text))
        .or_else(|| Message::find(text).map(message::report))
        .or_else(|| guess(text))
        .ok_or_else(|| unknown(text))
}

/// By the words of a text that is no known message.
fn guess(text: &str) -> Option<Report<Value>> {
    let call = failed_call_in(text);
    // Users describe a stuck lock with the same words, but a program that says them has mostly lost its lock. Such a text
    // gets both readings.
    let is_holders = call.is_some_and(|it| [&NOT_RELEASED, &NOT_RENEWED].contains(&it));
    let fits = |symptom: &&Symptom| {
        if symptom.name == NOTHING_RUNS.name {
            call.is_none() || is_complaint(text)
        } else {
            !is_holders
        }
    };
    let described = symptom_in(text);
    let Some(symptom) = described.filter(fits) else {
        let other_reading = described.filter(|symptom| symptom.name != NOTHING_RUNS.name);
        return call.map(|call| message::guess(call, other_reading));
    };
    let entries = Vec::from_iter(symptom.failures().into_iter().map(Entry::of));
    let is_guess = !is_same_name(symptom.name, text);
    let mut report = Report::new(
        json!({ "version": 1, "failures": entries, "symptom": symptom.json(), "guess": is_guess }),
    );
    symptom.add_to(&mut report, is_guess);
    Some(report)
}

/// What `add` says about the failures, followed by the symptom.
fn report_on(
    failures: &[LockFailure],
    symptom: Option<&Symptom>,
    add: fn(&mut Report<Value>, &[Entry]),
) -> Report<Value> {
    let entries: Vec<Entry> = failures.iter().copied().map(Entry::of).collect();
    let mut data = json!({ "version": 1, "failures": entries });
    if let Some(symptom) = symptom {
        data["symptom"] = symptom.json();
    }
    let mut report = Report::new(data);
    add(&mut report, &entries);
    if let Some(symptom) = symptom {
        symptom.add_to(&mut report, false);
    }
    report
}

fn add_briefly(report: &mut Report<Value>, title: &str, entries: &[Entry]) {
    report.heading(2, title);
    for entry in entries {
        report.text(wrapped(&format!("- {}: {}", entry.failure, entry.sentence), 2));
    }
    report.text("`leasehold explain NAME` shows the fix for each.");
}

/// Explains a warning of `check` and `sim` that is no failure.
fn caution(text: &str) -> Option<Report<Value>> {
    let is_named = |id: &str| is_same_name(id, text) || text.contains(&format!("[{id}]"));
    let (id, meaning) = Caution::KINDS.into_iter().find(|(id, _)| is_named(id))?;
    let caution = json!({ "id": id, "meaning": meaning });
    let mut report = Report::new(json!({ "version": 1, "failures": [], "caution": caution }));
    report.heading(1, id);
    report.text(meaning);
    report.text("To accept it, add this to the description:");
    report.verbatim(format!("[properties]\nallow = [\"{id}\"]"));
    Some(report)
}

fn list() -> Report<Value> {
    let mut all = LockFailure::VARIANTS.to_vec();
    all.sort_by_key(|failure| {
        let kind = article(*failure).fix.map(|fix| fix.kind);
        (kind.is_none(), kind)
    });
    let entries: Vec<Entry> = all.into_iter().map(Entry::of).collect();
    let symptoms = SYMPTOMS.map(Symptom::json);
    let mut report =
        Report::new(json!({ "version": 1, "failures": entries, "symptoms": symptoms }));
    for group in entries.chunk_by(|one, next| one.group == next.group) {
        report.heading(1, group[0].group);
        if group[0].group == INTERNALS {
            report.text(group.iter().map(|entry| entry.failure).collect::<Vec<_>>().join(", "));
            continue;
        }
        for entry in group {
            report.text(entry.failure);
            report.code(entry.sentence);
        }
    }
    // The end of a long list is what stays on the screen.
    report.heading(1, "Symptoms");
    for symptom in SYMPTOMS {
        report.text(wrapped(&symptom.summary(), 2));
    }
    report.heading(1, "More");
    report.text("`leasehold explain SYMPTOM` shows its causes, and how to tell them apart.");
    report.text("`leasehold explain NAME` shows how a failure happens, and the fix.");
    report.text(recipes::pointer());
    report
}

fn unknown(name: &str) -> Failure {
    if name.parse::<Library>().is_ok() {
        return Failure::Argument(format!(
            "there is no recipe for {name:?}. {}",
            recipes::pointer()
        ));
    }
    let similar = if name.len() <= LONGEST_NAME { similar(name) } else { Vec::new() };
    Failure::Argument(if similar.is_empty() {
        format!(
            "this is no known symptom, failure, library or error of a Redis lock. The symptoms are \
             \"{}\". To find a cause without a message, watch your locks with `leasehold diagnose \
             --node URL`, or check the server with `leasehold doctor --node URL`. `leasehold \
             explain - < FILE` reads a whole traceback, and `leasehold explain` lists all failures",
            SYMPTOMS.map(|symptom| symptom.name).join("\", \"")
        )
    } else {
        format!(
            "no failure has this name. Did you mean {}? `leasehold explain` lists all",
            similar.join(", or ")
        )
    })
}

/// The identifiers of the failures that were once called `name`, or else of those whose names are most like it, or
/// contain it.
fn similar(name: &str) -> Vec<&'static str> {
    let renamed = Vec::from_iter(former::FAILURES.present(name));
    if !renamed.is_empty() {
        return renamed;
    }
    let wanted: String = letters(name).collect();
    let likeness = |known: &str| {
        let known: String = letters(known).collect();
        let is_part = wanted.len() >= 3 && known.contains(&wanted);
        let likeness = strsim::normalized_damerau_levenshtein(&known, &wanted);
        if is_part { likeness.max(SIMILAR) } else { likeness }
    };
    let rate = |failure: &LockFailure| (likeness(failure.id()), failure.id());
    let mut rated: Vec<(f64, &str)> = LockFailure::VARIANTS.iter().map(rate).collect();
    rated.retain(|(likeness, _)| *likeness >= SIMILAR);
    rated.sort_by(|one, other| other.0.total_cmp(&one.0));
    rated.into_iter().take(SUGGESTIONS).map(|(_, id)| id).collect()
}
