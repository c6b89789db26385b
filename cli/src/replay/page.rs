//! A replay as one page, without scripts or anything to load.

use leasehold_draw::Diagram;
use leasehold_sim::{Explanation, Replayed, TraceFailure};
use leasehold_world::counted;

use crate::page::{document, element, escaped, with_code};
use crate::report::Level;

/// A longer diagram scrolls by itself.
const MAX_HEIGHT: f64 = 1_000.0;

const NOTATION: &str = "c0 is a client, n0 a server, and c0/1 the first lease of c0. The state shows \
    whose key each server stores (- for none), and after the bar who believes that it holds the lock.";

/// `source` names the file or seed.
pub(super) fn page(source: &str, replayed: &Replayed<'_>, diagram: &Diagram) -> String {
    let Replayed { trace, explained, failures, .. } = replayed;
    let run = format!(
        "{} with {} and {}",
        counted(trace.steps.len(), "step"),
        counted(trace.scope.clients(), "client"),
        counted(trace.scope.settings().nodes, "server"),
    );
    let figure = figure(replayed, diagram);
    let (level, verdict, findings) = match failures.split_first() {
        Some((main, others)) => {
            let others: String = others.iter().map(|other| finding(other, "")).collect();
            let verdict = "the lock fails in this run";
            (Level::Error, verdict, finding(main, &figure) + &headed("Also in this run", &others))
        }
        None => (Level::Ok, "no failure in this run", figure),
    };
    let reports: String = explained.iter().map(report).collect();
    let body = format!(
        "<header class=\"{}\">{}{}</header>\n<main>{findings}{}{}</main>\n\
         <footer><p>Settings: {}.</p><p>Written by leasehold {} from {}.</p></footer>",
        level.name(),
        element("h1", verdict),
        element("p", &run),
        headed("What the clients report, and why", &reports),
        headed("All steps", &steps(replayed)),
        escaped(&super::settings(trace)),
        env!("CARGO_PKG_VERSION"),
        escaped(source),
    );
    document(&format!("{verdict} · leasehold replay"), &body)
}

fn headed(heading: &str, markup: &str) -> String {
    if markup.is_empty() { String::new() } else { element("h2", heading) + markup }
}

fn link(step: usize) -> String {
    format!("<a href=\"#step-{step}\">Step {step}</a>")
}

fn finding(found: &TraceFailure, figure: &str) -> String {
    let TraceFailure { step, named, .. } = found;
    let cause = named.cause.map(|cause| {
        let (sentence, id) = (escaped(cause.sentence()), element("code", cause.id()));
        format!("<p><strong>Cause.</strong> {sentence} {id}</p>")
    });
    format!(
        "<section class=\"cause error\"><p class=\"level\">error · {} · {}</p>{}{}\
         <p><strong>What to change.</strong> {}</p>{figure}<p>More: {}</p></section>\n",
        element("code", named.failure.id()),
        link(*step),
        element("h2", named.failure.sentence()),
        cause.unwrap_or_default(),
        with_code(named.remedy()),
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

fn steps(replayed: &Replayed<'_>) -> String {
    let header = ["step", &replayed.trace.unit, "what happens", "state"];
    let mut rows = String::new();
    for (frame, number) in replayed.replay.frames.iter().zip(1..) {
        let mut note = escaped(&frame.line.note);
        for failure in replayed.failures_in(number) {
            note += &format!("<p class=\"level error\">{}</p>", escaped(&failure.labelled()));
        }
        rows += &format!(
            "<tr id=\"step-{number}\"><td>{number}</td><td>{}</td><td>{note}</td><td>{}</td></tr>\n",
            frame.elapsed,
            element("code", &frame.state)
        );
    }
    format!(
        "<p class=\"legend\">{NOTATION}</p>\
         <div class=\"steps\"><table><thead><tr>{}</tr></thead><tbody>{rows}</tbody></table></div>",
        header.map(|name| element("th", name)).concat()
    )
}
