//! A replay as one page, without scripts or anything to load.

use leasehold_draw::Diagram;
use leasehold_model::description::describe_clients;
use leasehold_model::verdict::summary;
use leasehold_sim::{Explanation, Replayed, notes};
use leasehold_world::counted;

use super::ONE_RUN;
use super::answer::Reply;
use crate::exit::ExitStatus;
use crate::page::{document, element, escaped, with_code};
use crate::playback::findings::{Findings, Found};
use crate::playback::source::Run;
use crate::playback::timeline::{settings, time, time_unit};
use crate::report::Level;

/// A longer diagram scrolls by itself.
const MAX_HEIGHT: f64 = 1_000.0;

const NOTATION: &str = "c0 is a client, n0 a server, and c0/1 the first lease of c0. The state shows \
    whose key each server stores (- for none), and after the bar who believes that it holds the lock.";

/// `replayed` is the run of `source`, or what is left of it after a reduction.
pub(super) fn page(
    source: &Run,
    replayed: &Replayed<'_>,
    found: &Findings,
    reply: Option<&Reply>,
    diagram: &Diagram,
) -> String {
    let Replayed { trace, explained, .. } = replayed;
    let run = format!(
        "{} with {} and {}",
        counted(trace.steps.len(), "step"),
        counted(trace.scope.clients(), "client"),
        counted(trace.scope.settings().nodes, "server"),
    );
    let whole = counted(source.trace.steps.len(), "step");
    let is_reduced = trace.steps.len() < source.trace.steps.len();
    let run = if is_reduced { format!("{run}, reduced from {whole}") } else { run };
    let figure = figure(replayed, diagram);
    let (level, verdict) = match reply {
        Some(reply) if reply.has_run() && found.status() != ExitStatus::Success => {
            (Level::Error, reply.sentence("the lock"))
        }
        Some(reply) => (reply.level(), reply.sentence("the lock")),
        None if found.status() == ExitStatus::Success => {
            (Level::Ok, "no failure in this run".to_owned())
        }
        None => (Level::Error, "the lock fails in this run".to_owned()),
    };
    let is_one_run = source.lock.is_some() && !source.is_file && level == Level::Ok;
    let mut remarks = Vec::from_iter(source.lock.iter().filter(|_| !source.is_file).map(summary));
    match reply {
        Some(reply) => remarks.extend(reply.paragraphs()),
        None if is_one_run => remarks.push(ONE_RUN.to_owned()),
        None => remarks.extend(source.is_file.then(|| describe_clients(&trace.scope))),
    }
    remarks.push(run);
    let mut shown = found.shown();
    let main = shown.next().map_or(figure.clone(), |main| finding(main, replayed, &figure));
    let others: String = shown.map(|other| finding(other, replayed, "")).collect();
    let findings = main + &headed("Also in this run", &others);
    let reports: String = explained.iter().map(report).collect();
    let body = format!(
        "<header class=\"{}\">{}{}</header>\n<main>{findings}{}{}</main>\n\
         <footer><p>Settings: {}.</p><p>Written by leasehold {} from {}.</p></footer>",
        level.name(),
        element("h1", &verdict),
        paragraphs(&remarks),
        headed("What the clients report, and why", &reports),
        headed("All steps", &steps(replayed, found)),
        escaped(&settings(trace)),
        env!("CARGO_PKG_VERSION"),
        escaped(&source.name.to_string_lossy()),
    );
    document(&format!("{} · leasehold replay", escaped(&verdict)), &body)
}

/// The page for an answer that has no run to show.
pub(super) fn without_run(reply: &Reply) -> String {
    let body = format!(
        "<header class=\"{}\">{}{}</header>\n<footer><p>Written by leasehold {}.</p></footer>",
        reply.level().name(),
        element("h1", &reply.sentence("the lock")),
        paragraphs(&[vec![reply.lock()], reply.paragraphs()].concat()),
        env!("CARGO_PKG_VERSION"),
    );
    document(&format!("{} · leasehold replay", escaped(&reply.sentence("the lock"))), &body)
}

fn paragraphs(texts: &[String]) -> String {
    texts.iter().map(|text| format!("<p>{}</p>", with_code(text))).collect()
}

/// Where the shown steps have this failure. It may be only in those that were left out.
fn step_of(found: &Found, replayed: &Replayed<'_>) -> Option<usize> {
    let mut broken = replayed.replay.broken.iter();
    broken.find(|(_, property)| *property == found.property).map(|(step, _)| *step)
}

fn headed(heading: &str, markup: &str) -> String {
    if markup.is_empty() { String::new() } else { element("h2", heading) + markup }
}

fn link(step: usize) -> String {
    format!("<a href=\"#step-{step}\">Step {step}</a>")
}

fn finding(found: &Found, replayed: &Replayed<'_>, figure: &str) -> String {
    let Found { named, remedy, .. } = found;
    let level = found.level().name();
    let cause = named.cause.map(|cause| {
        let (sentence, id) = (escaped(cause.sentence()), element("code", cause.id()));
        format!("<p><strong>Cause.</strong> {sentence} {id}</p>")
    });
    format!(
        "<section class=\"cause {level}\"><p class=\"level\">{level} · {} · {}</p>{}{}\
         <p><strong>What to change.</strong> {}</p>{figure}<p>More: {}</p></section>\n",
        element("code", named.failure.id()),
        step_of(found, replayed).map_or("not in the steps below".to_owned(), link),
        element("h2", named.failure.sentence()),
        cause.unwrap_or_default(),
        with_code(remedy),
        element("code", &format!("leasehold explain {}", named.root().id())),
    )
}

fn figure(replayed: &Replayed<'_>, diagram: &Diagram) -> String {
    let Diagram { svg, size: (width, height), legend, .. } = diagram;
    let legend: String = legend
        .iter()
        .map(|(sample, text)| format!("<span>{sample} {}</span> ", escaped(text)))
        .collect();
    let last = replayed.trace.steps.len();
    let fails_last = replayed.failures.first().is_some_and(|main| main.step == last);
    let (class, hint) = match (*height > MAX_HEIGHT, fails_last) {
        (false, _) => ("", ""),
        (true, false) => (" long", ""),
        (true, true) => (" long at-end", " This is the end; scroll up for the start."),
    };
    format!(
        "<figure><figcaption>Time runs downwards.{hint}\
         <span class=\"narrow\"> Scroll sideways to see the servers.</span></figcaption>\
         <div class=\"diagram{class}\" style=\"--width:{width}px\" tabindex=\"0\">{svg}</div>\
         <p class=\"legend\">{legend}</p></figure>"
    )
}

/// An error or a lost lease, and the steps that lead to it.
fn report(explained: &Explanation) -> String {
    let Explanation { reported, client, step, failure, chain, .. } = explained;
    let what = if reported.is_loss() {
        "has lost its lease".to_owned()
    } else {
        format!("reads \"{}\"", reported.name())
    };
    let reasons = chain
        .iter()
        .map(|reason| format!("<li>{}: {}</li>\n", link(reason.step), escaped(&reason.sentence)));
    format!(
        "{}<p>{} {}</p><ul>{}</ul>\n",
        element("h3", &format!("Step {step}: client c{client} {what}")),
        escaped(failure.sentence()),
        element("code", failure.id()),
        reasons.collect::<String>()
    )
}

fn steps(replayed: &Replayed<'_>, findings: &Findings) -> String {
    let header = ["step", time_unit(replayed.trace), "what happens", "state"];
    let mut rows = String::new();
    let notes = notes(replayed.trace).unwrap_or_default();
    for ((frame, note), number) in replayed.replay.frames.iter().zip(notes).zip(1..) {
        let mut note = escaped(&note.text);
        for found in findings.shown().filter(|found| step_of(found, replayed) == Some(number)) {
            let (level, text) = (found.level().name(), escaped(&found.named.failure.labelled()));
            note += &format!("<p class=\"level {level}\">{text}</p>");
        }
        rows += &format!(
            "<tr id=\"step-{number}\"><td>{number}</td><td>{}</td><td>{note}</td><td>{}</td></tr>\n",
            time(replayed.trace, frame.elapsed),
            element("code", &frame.state)
        );
    }
    format!(
        "<p class=\"legend\">{NOTATION}</p>\
         <div class=\"steps\"><table><thead><tr>{}</tr></thead><tbody>{rows}</tbody></table></div>",
        header.map(|name| element("th", name)).concat()
    )
}
