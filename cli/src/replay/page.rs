//! A replay as one page, without scripts or anything to load.

use leasehold_sim::{Explanation, violation};
use leasehold_world::{Replay, Trace};

use crate::diagnose::html::{STYLE, element, escaped};

/// Changes to the style of `diagnose`. Diagrams are drawn for a white background.
const OWN_STYLE: &str = "\
.diagram, .steps { overflow-x: auto; }
.diagram svg { background: #fff; }
.steps thead { display: table-header-group; }
.steps tr { display: table-row; }
.steps tr > * { width: auto; padding: .3rem .5rem; text-align: left; white-space: nowrap; }
.steps tr > :last-child { min-width: 18rem; white-space: normal; }
.steps td::before { content: none; }
.steps tr:target { background: var(--track); }
";

/// `source` names the file or seed, and `diagram` is its SVG.
pub(super) fn page(
    source: &str,
    trace: &Trace,
    replayed: &Replay,
    explained: &[Explanation],
    diagram: &str,
) -> String {
    let (level, verdict) = match violation(trace, replayed) {
        Some((step, property)) => {
            ("error", format!("step {step} violates \"{}\"", property.name()))
        }
        None => ("ok", "no property was violated".to_owned()),
    };
    let verdict = escaped(&verdict);
    let settings = element("p", &super::settings(trace));
    let causes: String = explained.iter().map(cause).collect();
    let steps = steps(trace, replayed);
    let source = escaped(source);
    let version = env!("CARGO_PKG_VERSION");
    format!(
        r#"<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8"/>
<meta name="viewport" content="width=device-width, initial-scale=1"/>
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'"/>
<title>{verdict} · leasehold replay</title>
<style>{STYLE}{OWN_STYLE}</style>
</head>
<body>
<header class="{level}"><h1>{verdict}</h1>{settings}</header>
<main>{causes}<h2>Diagram</h2><div class="diagram">{diagram}</div><h2>Steps</h2>{steps}</main>
<footer><p>Written by leasehold {version} from {source}.</p></footer>
</body>
</html>
"#
    )
}

fn cause(explained: &Explanation) -> String {
    let Explanation { reported, client, step, cause, chain } = explained;
    let heading = format!("Step {step}, c{client}: {}. Cause: {}", reported.name(), cause.name());
    let reasons = chain.iter().map(|reason| {
        format!(
            "<li><a href=\"#step-{0}\">Step {0}</a>: {1}</li>\n",
            reason.step,
            escaped(&reason.sentence)
        )
    });
    format!(
        "<section class=\"cause\">{}{}<ul>{}</ul></section>\n",
        element("h2", &heading),
        element("p", explained.explanation()),
        reasons.collect::<String>()
    )
}

fn steps(trace: &Trace, replayed: &Replay) -> String {
    let header = ["step", &trace.unit, "state", "what happens"].map(|name| element("th", name));
    let mut rows = String::new();
    for (frame, number) in replayed.frames.iter().zip(1..) {
        let mut note = escaped(&frame.line.note);
        for (_, property) in replayed.broken.iter().filter(|(at, _)| *at == number) {
            let text = format!("violates \"{}\": {}", property.name(), property.verdict());
            note += &format!("<p class=\"level error\">{}</p>", escaped(&text));
        }
        rows += &format!(
            "<tr id=\"step-{number}\"><td>{number}</td><td>{}</td><td>{}</td><td>{note}</td></tr>\n",
            frame.elapsed,
            element("code", &frame.state)
        );
    }
    format!(
        "<div class=\"steps\"><table><thead><tr>{}</tr></thead><tbody>{rows}</tbody></table></div>",
        header.concat()
    )
}
