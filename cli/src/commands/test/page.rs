//! The results as one page, with an index and a timeline for each finding.

use leasehold_program_tester::{MomentKind, SECOND, Timeline, Verdict};

use super::summary::{Entry, Summary, verdict_of};
use crate::layout::shell_command;
use crate::page::folds::FoldedScale;
use crate::page::timeline::{legend, row};
use crate::page::{document, element, escaped, with_code};
use crate::report::Level;

/// As in the pages of `diagnose`.
const COLOURS: [(&str, &str); 6] = [
    ("held", "your program"),
    ("second", "a rival or another copy"),
    ("point fault", "an injected fault"),
    ("point error", "the failure"),
    ("point warning", "a warning or a note"),
    ("fold", "folded time"),
];

pub(super) fn of(summaries: &[Summary<'_>]) -> String {
    let (headline, body) = if let [only] = summaries {
        (format!("{}: {}", only.verdict().1, only.counts()), test(only, "finding"))
    } else {
        let (level, verdict, count) = verdict_of(summaries);
        let headline = format!("{verdict}: {count}");
        let (mut links, mut tests) = (String::new(), String::new());
        for (number, summary) in (1..).zip(summaries) {
            let (level, verdict) = summary.verdict();
            let anchor = format!("test-{number}");
            links +=
                &link(level, verdict, &anchor, &summary.test.title(), &escaped(&summary.counts()));
            tests += &format!("<article id=\"{anchor}\">{}</article>\n", test(summary, &anchor));
        }
        let header =
            format!("<header class=\"{}\">{}</header>", level.name(), element("h1", &headline));
        (headline, format!("{header}\n<nav><ol>{links}</ol></nav>\n{tests}"))
    };
    document(&format!("{} · leasehold test", escaped(&headline)), &body)
}

/// The anchors of its findings are `prefix` and a number, because a hazard may be found in several ways.
fn test(summary: &Summary<'_>, prefix: &str) -> String {
    let (level, verdict) = summary.verdict();
    let heading =
        summary.test.name.as_ref().map_or(verdict.to_owned(), |name| format!("{name}: {verdict}"));
    let learned: String =
        summary.learned(usize::MAX).iter().map(|line| element("p", line)).collect();
    let advice = summary.refusal().map_or(String::new(), |(_, advice)| {
        let run = super::refusal::failed_run(summary.results).join("\n");
        element("p", advice) + &if run.is_empty() { run } else { element("pre", &run) }
    });
    let described: String = summary
        .described
        .iter()
        .flat_map(|described| {
            described.messages().into_iter().map(|(level, text, advice)| {
                let line = format!("{}, {}: {text} {advice}", described.file, level.name());
                element("p", line.trim_end())
            })
        })
        .collect();
    let found = (1..).zip(summary.entries.iter().filter(|entry| entry.outcome.finding.is_some()));
    let links = found.clone().map(|(number, entry)| {
        let event = entry.trigger().map_or("", |(_, event)| event);
        let detail = format!("Seen with {event}. {}", element("code", entry.hazard.name()));
        link(
            entry.level(),
            label(entry),
            &format!("{prefix}-{number}"),
            entry.hazard.description(),
            &detail,
        )
    });
    let links: String = links.collect();
    let index = if links.is_empty() { links } else { format!("<nav><ol>{links}</ol></nav>\n") };
    let findings: String =
        found.filter_map(|(number, entry)| finding(summary, prefix, number, entry)).collect();
    let notes: String = summary.all_notes().iter().map(|note| element("p", note)).collect();
    format!(
        "<header class=\"{}\">{}{}{learned}{advice}{described}</header>\n{index}<main>{findings}{}</main>\n\
         <footer>{notes}{}<p>Written by leasehold {} for {}.</p></footer>",
        level.name(),
        element("h1", &heading),
        element("p", &summary.counts()),
        others(summary),
        element("p", summary.assumed()),
        env!("CARGO_PKG_VERSION"),
        element("code", &shell_command(&summary.test.command)),
    )
}

/// One line of an index. `detail` is HTML.
fn link(level: Level, label: &str, anchor: &str, text: &str, detail: &str) -> String {
    format!(
        "<li class=\"{}\"><span class=\"level\">{label}</span> <a href=\"#{anchor}\">{}</a> {detail}</li>\n",
        level.name(),
        escaped(text),
    )
}

fn label(entry: &Entry<'_>) -> &'static str {
    match entry.outcome.verdict {
        Verdict::Found if entry.is_allowed => "allowed",
        Verdict::Found => entry.level().name(),
        Verdict::Inconclusive | Verdict::NotChecked | Verdict::Clean | Verdict::NotApplicable => {
            "inconclusive: seen once"
        }
    }
}

fn finding(
    summary: &Summary<'_>,
    prefix: &str,
    number: usize,
    entry: &Entry<'_>,
) -> Option<String> {
    let found = entry.outcome.finding.as_ref()?;
    let level = entry.level().name();
    let label = label(entry);
    let story = match found.plan.schedule {
        Some(_) => super::race::table(&found.timeline),
        None => picture(&found.timeline, entry.level(), number == 1),
    };
    let trigger = found.plan.trigger().0.heading();
    let replay =
        summary.replay(entry).map(|line| format!("<p>Replay: {}</p>", element("code", &line)));
    Some(format!(
        "<section class=\"cause {level}\" id=\"{prefix}-{number}\"><p class=\"level\">{number}. {label} · {trigger} · {}</p>{}\
         <p><strong>What to change.</strong> {}</p><figure class=\"story\">{}</figure>{}</section>\n",
        element("code", entry.hazard.name()),
        element("h2", entry.hazard.description()),
        with_code(&entry.remedy()),
        story,
        replay.unwrap_or_default(),
    ))
}

/// Work under the lock is folded like a wait. The steps that end in the failure are not.
fn scale(timeline: &Timeline) -> FoldedScale {
    let times: Vec<_> = timeline.moments.iter().map(|moment| moment.at).collect();
    let mut steps = timeline.rows.iter().flat_map(|copy| &copy.steps);
    let last_work = match times[..] {
        [.., from, until] if steps.any(|(at, _)| *at > from) => until - from,
        _ => 0,
    };
    FoldedScale::new(times, last_work.max(SECOND / 2))
}

/// Who had the lock and when the program worked, and below that the moments. Unless it `is_open`, what
/// the program did before the last fault takes a click.
fn picture(timeline: &Timeline, level: Level, is_open: bool) -> String {
    let wrong = if level == Level::Error { "error" } else { "warning" };
    let scale = scale(timeline);
    let mut html = scale.labels().map_or(String::new(), |labels| row("", &labels));
    for (index, copy) in timeline.rows.iter().enumerate() {
        let (holder, worker) = if timeline.rows.len() == 1 {
            ("Your program has a lease".to_owned(), "Your program works".to_owned())
        } else {
            (format!("Copy {} has a lease", index + 1), format!("Copy {} works", index + 1))
        };
        let colour = if index == 0 { "held" } else { "second" };
        let leases =
            copy.leases.iter().map(|(from, until)| scale.bar(colour, *from, *until, "lease"));
        let steps = copy.steps.iter().map(|(at, is_covered)| {
            let (class, title) =
                if *is_covered { (colour, "with the lock") } else { (wrong, "without the lock") };
            scale.bar(&format!("step {class}"), *at, *at, title)
        });
        let rival =
            timeline.rival.iter().map(|(from, until)| scale.bar("second", *from, *until, "rival"));
        let bars: [(&str, String); 3] = [
            (&holder, leases.collect()),
            ("A rival has the lock", rival.collect()),
            (&worker, steps.collect()),
        ];
        for (label, bars) in bars.iter().filter(|(_, bars)| !bars.is_empty()) {
            html += &row(&element("strong", label), &scale.track(bars));
        }
    }

    let last_fault = timeline.moments.iter().rposition(|moment| moment.kind == MomentKind::Fault);
    let mut has_minor = false;
    for (index, moment) in timeline.moments.iter().enumerate() {
        let class = match moment.kind {
            MomentKind::Program => "held",
            MomentKind::Fault => "fault",
            MomentKind::Rival => "second",
            MomentKind::Finding => wrong,
        };
        let time = element("code", &format!("{:.3}s", moment.at as f64 / 1e6));
        let point = scale.bar(&format!("point {class}"), moment.at, moment.at, &moment.text);
        let line = row(
            &format!("{time} {}{}", escaped(&moment.text), escaped(&moment.place())),
            &scale.track(&point),
        );
        let is_minor = !is_open && moment.kind != MomentKind::Fault && Some(index) < last_fault;
        has_minor |= is_minor;
        html += &if is_minor { format!("<div class=\"minor\">{line}</div>") } else { line };
    }
    html += &row("", &scale.axis());
    let switch = has_minor.then(|| show_all(timeline));
    switch.unwrap_or_default() + &legend(&COLOURS, &html) + &html
}

/// The switch that unfolds the minor moments of a timeline.
pub(super) fn show_all(timeline: &Timeline) -> String {
    format!("<label><input type=\"checkbox\"/> Show all {} events</label>", timeline.moments.len())
}

/// The hazards that were not seen, by verdict.
fn others(summary: &Summary<'_>) -> String {
    let mut html = String::new();
    let headings = [
        (Verdict::Inconclusive, "Inconclusive"),
        (Verdict::NotChecked, "Not checked"),
        (Verdict::Clean, "Clean"),
        (Verdict::NotApplicable, "Not applicable"),
    ];
    for (verdict, heading) in headings.into_iter().filter(|_| summary.refusal().is_none()) {
        let entries = summary.with(verdict).filter(|entry| entry.outcome.finding.is_none());
        let items = entries.map(|entry| {
            let parts = [&entry.outcome.reason, &entry.outcome.hint].map(String::as_str);
            let why: Vec<&str> = parts.into_iter().filter(|part| !part.is_empty()).collect();
            format!(
                "<li>{} {}</li>\n",
                element("code", entry.hazard.name()),
                escaped(&why.join("; "))
            )
        });
        let items: Vec<String> = items.collect();
        if !items.is_empty() {
            let needs_action = matches!(verdict, Verdict::Inconclusive | Verdict::NotChecked)
                && (!summary.results.profile.ignores_work
                    || summary
                        .with(verdict)
                        .any(|entry| entry.is_required || !entry.outcome.hint.is_empty()));
            let open = if needs_action { " open=\"\"" } else { "" };
            let heading = element("strong", &format!("{heading}: {}", items.len()));
            html += &format!(
                "<details{open}><summary>{heading}</summary><ul>{}</ul></details>",
                items.concat()
            );
        }
    }
    html
}
