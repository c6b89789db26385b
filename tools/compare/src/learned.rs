//! Writes the description of a program from what the experiments have observed.

use std::collections::BTreeSet;

use leasehold_history::Severity;
use leasehold_model::description::{Description, InvalidFile, Library, VERSION, template};
use leasehold_program_tester::{Hazard, Outcome, Profile, Results, Shape, Verdict, shortened};

use crate::experiments::{Basis, LOOK_UP_TIMEOUT, Observation, observe, seconds, word};

/// The tables of a description, in the order in which they are written.
const TABLES: [&str; 5] = ["", "lifecycle", "timeouts", "options", "calls"];
const USE_TEST: &str = "`leasehold test` with the same command needs no description";

/// A description that was learned from a program.
#[derive(Clone, Debug)]
pub struct Learned {
    /// The whole file, which is a valid description.
    pub text: String,
    /// The fields that the file sets.
    pub fields: Vec<Observation>,
    /// The file's list `found`.
    pub errors: BTreeSet<&'static str>,
}

/// Why no description can state the lock of this program, and what to do.
pub fn obstacle(profile: &Profile, library: Library) -> Option<(String, &'static str)> {
    let locks = Vec::from_iter(profile.tested_locks());
    let [lock] = locks[..] else {
        let names = Vec::from_iter(locks.iter().take(5).map(|lock| shortened(lock.name())));
        let reason = format!("the program has {} locks: {}", locks.len(), names.join(", "));
        return (!locks.is_empty()).then_some((reason, "choose one with --key"));
    };
    let name = shortened(lock.name());
    let seen = match lock.shape() {
        Shape::Plain => return None,
        // The further keys of our own library are known, and do not decide who holds the lock.
        Shape::FurtherKey(_) if library == Library::Leasehold => return None,
        Shape::Contended => return Some((format!("several workers of one process compete for {name}"), "let the command run one worker")),
        Shape::FurtherKey(other) => format!("one request takes {name} and uses {}, as with a queue or a lock on several keys", shortened(other)),
        Shape::Opaque => "two copies take turns, but no key shows the holder, as with a counter, a queue or a sorted set".to_owned(),
        Shape::Shared => format!("two copies can hold {name} at once"),
        Shape::Reentered => format!("{name} counts how often its holder has taken it"),
        Shape::SeveralKeys => format!("several keys of {name} are held at once"),
        Shape::KeyPerInstance => format!("each process locks another key of {name}"),
        Shape::ValueIsData => format!("the value of {name} is a deadline or a result, and no token"),
        Shape::WithoutTtl => format!("{name} has no TTL"),
        Shape::NeverReleased => format!("{name} is never released, and not renewed"),
    };
    Some((format!("{seen}. A description cannot state that"), USE_TEST))
}

/// The description of a program that was tested. With another library than `custom`, it has only what the caller decides.
/// `plan_of` gives the file in which the plan of a finding was saved.
///
/// # Errors
/// Why there is none, and what to do.
pub fn learn(
    results: &Results,
    library: Library,
    plan_of: &dyn Fn(Hazard) -> Option<String>,
) -> Result<Learned, (String, &'static str)> {
    obstacle(&results.profile, library).map_or(Ok(()), Err)?;
    let mut fields = observe(results);
    if fields.is_empty() {
        return Err((
            "no experiment has reached its fault".to_owned(),
            "let each run do the same work, on a less busy machine",
        ));
    }
    fields.retain(|it| is_free(it.field, library));
    if library != Library::Custom {
        use_default_timeouts(&mut fields, library);
    }
    for field in &mut fields {
        field.comment.extend(
            field
                .hazard
                .and_then(plan_of)
                .map(|file| format!("; `leasehold test --replay {file}` shows the harm")),
        );
    }
    let errors = errors(results);
    let text = text(&fields, &errors, library);
    let advice = if library == Library::Custom { USE_TEST } else { "leave out --library" };
    let description: Description = text.parse().map_err(|error: InvalidFile| {
        (format!("the program does not fit a description: {}", error.problem), advice)
    })?;
    let mut seen = results.outcomes.iter().filter(|(_, outcome)| outcome.finding.is_some());
    match seen.find(|((hazard, _), _)| is_impossible(*hazard, &description)) {
        Some(((hazard, _), _)) => Err((
            format!("the program has {hazard}, which the model of {} cannot have", library.name()),
            advice,
        )),
        None => Ok(Learned { text, fields, errors }),
    }
}

/// The names of the errors that the runs have found. All stay in the file: no field states some of them, and the
/// others may have kept the runs from showing a further mistake.
fn errors(results: &Results) -> BTreeSet<&'static str> {
    let is_error = |outcome: &Outcome| {
        outcome.verdict == Verdict::Found
            && outcome.finding.as_ref().is_some_and(|it| it.severity == Severity::Error)
    };
    results
        .outcomes
        .iter()
        .filter(|(_, it)| is_error(it))
        .map(|((hazard, _), _)| hazard.name())
        .collect()
}

/// Whether a field is the user's to decide with this library.
fn is_free(field: &str, library: Library) -> bool {
    let preset = library.preset();
    match field.split_once('.') {
        Some(("options", "tries")) => {
            preset.calls.as_ref().is_some_and(|it| it.retries_acquisition)
        }
        Some(("options", name)) => preset.options.iter().any(|option| option == name),
        Some(("lifecycle", name)) => name == "work_ends" || preset.allows_own_renewer(),
        Some(("timeouts", _)) => library != Library::Leasehold,
        Some(("calls", "on_cancel" | "work_during_renewal")) => preset.allows_own_renewer(),
        Some(_) => library == Library::Custom,
        None => true,
    }
}

/// Assumes the library's own timeout wherever none was seen.
fn use_default_timeouts(fields: &mut [Observation], library: Library) {
    let Ok(default) = template(library).parse::<Description>() else { return };
    let settings = default.scope.settings();
    for field in fields.iter_mut().filter(|it| it.basis == Basis::Assumed && it.is("never")) {
        let time = match field.field {
            "timeouts.command" => settings.renewal_timeout,
            "timeouts.acquire" => settings.renewal_timeout.map(|_| settings.node_timeout),
            _ => None,
        };
        if let Some(time) = time {
            field.value = word(&seconds(time));
            field.comment = format!("the library's default; {LOOK_UP_TIMEOUT}");
        }
    }
}

/// Whether a hazard lies in the calls of a library whose model does not have it. `check` might then pass a program that
/// has failed.
fn is_impossible(hazard: Hazard, description: &Description) -> bool {
    let library = description.library;
    let may_reorder = description.scope.settings().transport == "pooled";
    let cleans_each_try = library.preset().calls.as_ref().is_some_and(|it| it.releases_each_try);
    let is_possible = [
        (Hazard::DeletedByAnothersRelease, false),
        (Hazard::RenewsAnothersLock, false),
        (Hazard::NoTtl, false),
        (Hazard::DeletedByLateCleanup, may_reorder && cleans_each_try),
        (Hazard::RenewalAfterOwnRelease, may_reorder && library.preset().allows_own_renewer()),
    ];
    library != Library::Custom && is_possible.contains(&(hazard, false))
}

fn text(fields: &[Observation], errors: &BTreeSet<&str>, library: Library) -> String {
    let mut lines = vec![
        "# Written by `leasehold init` from a running program. Each comment says how the value below it is known.".to_owned(),
        format!("version = {VERSION}"),
        format!("library = {}", word(library.name())),
    ];
    let with =
        |basis| Vec::from_iter(fields.iter().filter(|it| it.basis == basis).map(|it| it.field));
    let lists = [
        (
            "assumed",
            with(Basis::Assumed),
            "`check` does not pass until you have confirmed these fields, and removed them from this list.",
        ),
        (
            "not_observed",
            with(Basis::NotObserved),
            "These fields have their unsafe values. Correct them from your code, and remove them from this list.",
        ),
        (
            "found",
            Vec::from_iter(errors.iter().copied()),
            "The program has these errors, so `check` does not pass. Remove them when `leasehold test` passes.",
        ),
    ];
    for (name, items, comment) in lists.iter().filter(|(_, items, _)| !items.is_empty()) {
        lines.push(format!("# {comment}\n{name} = {items:?}"));
    }
    for table in TABLES {
        let named =
            fields.iter().map(|it| (it.field.split_once('.').unwrap_or(("", it.field)), it));
        for (index, ((_, name), field)) in named.filter(|((own, _), _)| *own == table).enumerate() {
            if index == 0 {
                lines.push(if table.is_empty() { String::new() } else { format!("\n[{table}]") });
            }
            let basis = match field.basis {
                Basis::Observed => "Observed",
                Basis::NotObserved => "NOT OBSERVED",
                Basis::Assumed => "ASSUMED",
            };
            lines.push(format!("# {basis}: {}\n{name} = {}", field.comment, field.value));
        }
    }
    lines.join("\n") + "\n"
}
