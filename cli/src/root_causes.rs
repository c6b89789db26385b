//! Shows the root causes of violated properties, "lock already taken" errors and lost leases: as
//! text, as JSON and in diagrams.

use leasehold_draw::space_time;
use leasehold_sim::{Explanation, Replayed, ReportKind};
use leasehold_world::{ReplayError, Trace};
use serde_json::json;

use crate::layout::width;

/// Draws `trace` as an SVG diagram with its root cause.
pub(crate) fn diagram(trace: &Trace) -> Result<String, ReplayError> {
    space_time(&Replayed::new(trace)?)
}

/// Every explanation with the steps that prove it.
pub(crate) fn text(explained: &[Explanation]) -> String {
    let mut lines = Vec::new();
    for explained in explained {
        let Explanation { reported, client, step, failure, chain, .. } = explained;
        let heading = if reported.is_loss() {
            format!("Step {step}: c{client} has lost its lease ({}).", reported.name())
        } else {
            format!("Step {step}: c{client} reads \"{}\".", reported.name())
        };
        lines.extend(wrapped(&heading, "", ""));
        lines.extend(wrapped(&format!("Cause: {}", failure.labelled()), "    ", "    "));
        if *reported == ReportKind::LostExpired {
            lines.extend(wrapped(&format!("Here, {}.", explained.explanation()), "    ", "    "));
        }
        for reason in chain {
            let number = format!("{:>10}  ", reason.step);
            lines.extend(wrapped(&reason.sentence, &number, &" ".repeat(12)));
        }
    }
    lines.join("\n")
}

fn wrapped(text: &str, first_indent: &str, indent: &str) -> Vec<String> {
    let options =
        textwrap::Options::new(width()).initial_indent(first_indent).subsequent_indent(indent);
    textwrap::wrap(text, options).into_iter().map(String::from).collect()
}

pub(crate) fn json(explained: &[Explanation]) -> serde_json::Value {
    let explanation = |explained: &Explanation| {
        let reasons = explained.chain.iter();
        let reasons =
            reasons.map(|reason| json!({ "step": reason.step, "sentence": reason.sentence }));
        json!({
            "step": explained.step,
            "client": explained.client,
            "reported": explained.reported.name(),
            "failure": explained.failure.id(),
            "explanation": explained.explanation(),
            "chain": reasons.collect::<Vec<_>>(),
        })
    };
    explained.iter().map(explanation).collect()
}
