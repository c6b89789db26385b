//! The answer to a library's error message: its likely causes, and how to tell them apart.

use leasehold_failures::log::{Message, Symptom};
use serde_json::{Value, json};

use super::recipes::RECIPES;
use super::symptoms::{self, TEST_NODES};
use super::{Entry, add_briefly};
use crate::report::Report;

pub(super) fn report(message: Message) -> Report<Value> {
    let mut report = Report::new(data(message));
    add(&mut report, message);
    report
}

pub(super) fn add(report: &mut Report<Value>, Message { text, libraries, symptom, note }: Message) {
    report.heading(1, format!("\"{text}\", as in {}", libraries.join(" and ")));
    add_causes(report, symptom, note);
    if let Some((purpose, command)) = step_for_several_servers(libraries) {
        report.text(purpose);
        report.verbatim(command);
    }
    if let Some(library) = recipe(libraries) {
        report.text(format!("A safe lock to copy: leasehold explain {library}"));
    }
}

fn recipe(libraries: &[&str]) -> Option<&'static str> {
    RECIPES.iter().map(|recipe| recipe.library).find(|it| libraries.contains(it))
}

/// One failed server of several can be behind the errors of go-redsync, even "lock already taken".
fn step_for_several_servers(libraries: &[&str]) -> Option<(&'static str, &'static str)> {
    let purpose = "Or provoke it, and see its line (for one server, leave out --nodes):";
    libraries.contains(&"go-redsync").then_some((purpose, TEST_NODES.1))
}

/// For a line of no known library. `other_reading` is a symptom that a user may mean by the same words.
pub(super) fn guess(
    symptom: &'static Symptom,
    other_reading: Option<&symptoms::Symptom>,
) -> Report<Value> {
    let mut data = data(Message { text: "", libraries: &[], symptom, note: None });
    data["guess"] = true.into();
    if let Some(other) = other_reading {
        let further = other.failures().into_iter().filter(|it| !symptom.causes.contains(it));
        data["failures"] =
            json!(Vec::from_iter(causes(symptom).into_iter().chain(further.map(Entry::of))));
        data["symptom"] = other.json();
    }
    let mut report = Report::new(data);
    report.heading(1, "A guess from its words, if this is about a Redis lock");
    add_causes(&mut report, symptom, None);
    if let Some(other) = other_reading {
        report.heading(1, format!("Or, if you mean that {}", other.name));
        let names = Vec::from_iter(other.failures().into_iter().map(|failure| failure.id()));
        report.text(format!("Likely causes: {}. To tell them apart:", names.join(", ")));
        report.verbatim(format!("leasehold explain \"{}\"", other.name));
    }
    report
}

fn causes(symptom: &Symptom) -> Vec<Entry> {
    symptom.causes.iter().copied().map(Entry::of).collect()
}

pub(super) fn data(Message { text, libraries, symptom, note }: Message) -> Value {
    json!({
        "version": 1,
        "message": {
            "text": text, "libraries": libraries, "meaning": symptom.meaning, "note": note,
            "harmless": symptom.harmless, "next_step": symptom.next_step,
            "command": symptom.command, "recipe": recipe(libraries),
            "command_for_several_servers": step_for_several_servers(libraries).map(|step| step.1),
        },
        "failures": causes(symptom),
    })
}

fn add_causes(report: &mut Report<Value>, symptom: &Symptom, note: Option<&str>) {
    for paragraph in [Some(symptom.meaning), note, symptom.harmless].into_iter().flatten() {
        report.text(paragraph);
    }
    add_briefly(report, "Likely causes", &causes(symptom));
    report.heading(2, "To tell them apart");
    report.text(symptom.next_step);
    report.verbatim(symptom.command);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn every_explained_message_fits_one_screen() {
        for known in Message::all() {
            for call in ["", "acquire lock", "extend lock", "release lock"] {
                let Some(message) = Message::find(&format!("{call} {}", known.text)) else {
                    continue;
                };
                let text = report(message).terminal(Some(80));
                let widest = text.lines().map(console::measure_text_width).max();
                assert!(text.lines().count() < 24 && widest <= Some(80), "{text}");
            }
        }
    }

    #[test]
    fn the_command_after_an_explained_message_is_valid() {
        for message in Message::all().filter(|_| cfg!(servers)) {
            crate::command().try_get_matches_from(message.symptom.command.split(' ')).unwrap();
        }
    }
}
