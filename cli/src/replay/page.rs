//! A replay as one page, without scripts or anything to load.

use leasehold_draw::Diagram;
use leasehold_sim::{Explanation, Replayed, notes};
use leasehold_world::counted;

use super::findings::{Findings, Found};
use super::{Run, time, time_unit};
use crate::exit::ExitStatus;
use crate::page::{document, element, escaped, with_code};
use crate::report::Level;

/// A longer diagram scrolls by itself.
const MAX_HEIGHT: f64 = 1_000.0;

const NOTATION: &str = "c0 is a client, n0 a server, and c0/1 the first lease of c0. The state shows \
    whose key each server stores (- for none), and after the bar who believes that it holds the lock.";

pub(super) fn page(
    source: &Run,
    replayed: &Replayed<'_>,
    found: &Findings,
    diagram: &Diagram,
) -> String {
    let Replayed { trace, explained, .. } = replayed;
    let run = format!(
        "{} with {} and {}",
        counted(trace.steps.len(), "step"),
        counted(trace.scope.clients(), "client"),
        counted(trace.scope.settings().nodes, "server"),
    );
    let figure = figure(replayed, diagram);
    let (level, verdict) = if found.status() == ExitStatus::Success {
        (Level::Ok, "no failure in this run")
    } else {
        (Level::Error, "the lock fails in this run")
    };
    let mut shown = found.shown();
    let main = shown.next().map_or(figure.clone(), |main| finding(main, &figure));
    let others: String = shown.map(|other| finding(other, "")).collect();
    let findings = main + &headed("Also in this run", &others);
    let reports: String = explained.iter().map(report).collect();
    let body = format!(
        "<header class=\"{}\">{}{}</header>\n<main>{findings}{}{}</main>\n\
         <footer><p>Settings: {}.</p><p>Written by leasehold {} from {}.</p></footer>",
        level.name(),
        element("h1", verdict),
        element("p", &run),
        headed("What the clients report, and why", &reports),
        headed("All steps", &steps(replayed, found)),
        escaped(&super::settings(trace, source.lock.as_ref())),
        env!("CARGO_PKG_VERSION"),
        escaped(&source.name.to_string_lossy()),
    );
    document(&format!("{verdict} · leasehold replay"), &body)
}

fn headed(heading: &str, markup: &str) -> String {
    if markup.is_empty() { String::new() } else { element("h2", heading) + markup }
}

fn link(step: usize) -> String {
    format!("<a href=\"#step-{step}\">Step {step}</a>")
}

fn finding(found: &Found, figure: &str) -> String {
    let Found { step, named, remedy, .. } = found;
    let level = found.level().name();
    let cause = named.cause.map(|cause| {
        let (sentence, id) = (escaped(cause.sentence()), element("code", cause.id()));
        format!("<p><strong>Cause.</strong> {sentence} {id}</p>")
    });
    format!(
        "<section class=\"cause {level}\"><p class=\"level\">{level} · {} · {}</p>{}{}\
         <p><strong>What to change.</strong> {}</p>{figure}<p>More: {}</p></section>\n",
        element("code", named.failure.id()),
        link(*step),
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
        for found in findings.in_step(number) {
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
