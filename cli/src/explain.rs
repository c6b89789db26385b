//! Shows the root causes of violated properties, "lock already taken" errors and lost leases: as
//! text, as JSON and in diagrams.

use leasehold_draw::{Annotations, space_time};
use leasehold_sim::{Explanation, explain, root_cause};
use leasehold_world::{ReplayError, Trace, replay};
use serde_json::json;

use crate::layout::width;

/// Draws `trace` as an SVG diagram with its root cause.
pub(crate) fn diagram(trace: &Trace) -> Result<String, ReplayError> {
    let (replayed, explained) = (replay(trace)?, explain(trace)?);
    space_time(trace, annotations(root_cause(&explained, trace, &replayed)))
}

/// Marks the root cause and the steps that prove it in a diagram.
pub(crate) fn annotations(root_cause: Option<&Explanation>) -> Annotations {
    let annotate =
        |root: &Explanation| Annotations { cause: Some(root.sentence()), reasons: root.reasons() };
    root_cause.map(annotate).unwrap_or_default()
}

/// Every explanation with the steps that prove it.
pub(crate) fn text(explained: &[Explanation]) -> String {
    let mut lines = Vec::new();
    for explained in explained {
        let Explanation { reported, client, step, cause, chain } = explained;
        let heading = if reported.is_loss() {
            format!("Step {step}: c{client} has lost its lease ({}).", reported.name())
        } else {
            format!("Step {step}: c{client} reads \"{}\".", reported.name())
        };
        lines.extend(wrapped(&format!("{heading} Cause: {}:", cause.name()), "", ""));
        lines.extend(wrapped(explained.explanation(), "    ", "    "));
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
            "cause": explained.cause.name(),
            "explanation": explained.explanation(),
            "chain": reasons.collect::<Vec<_>>(),
        })
    };
    explained.iter().map(explanation).collect()
}
