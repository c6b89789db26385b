//! Draws all committed counterexamples, some simulated runs, and two clients that both believe that
//! they hold the lock.

use std::fs;
use std::path::{Path, PathBuf};

use leasehold_draw::{space_time, space_time_in_parts};
use leasehold_model::case::shortest;
use leasehold_model::control::Control;
use leasehold_model::scopes::{Group, Overrides, ScopeName};
use leasehold_sim::{Options, Replayed, record};
use leasehold_world::{
    Faults, Lifecycle, Property, ReplayError, Role, Scope, Settings, Trace, failure_of, replay,
};
use roxmltree::{Document, Node};

/// Returns every committed counterexample with its file name.
fn counterexamples() -> Vec<(String, Trace)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../reports/counterexamples");
    let mut files: Vec<PathBuf> = fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|kind| kind == "trace"))
        .collect();
    files.sort();
    let read = |path: PathBuf| {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        let trace = fs::read_to_string(&path).unwrap().parse();
        (name.clone(), trace.unwrap_or_else(|error| panic!("{name}: {error}")))
    };
    files.into_iter().map(read).collect()
}

fn draw(trace: &Trace) -> Result<String, ReplayError> {
    space_time(&Replayed::new(trace)?)
}

fn has_class(node: &Node<'_, '_>, class: &str) -> bool {
    node.attribute("class").is_some_and(|classes| classes.split(' ').any(|one| one == class))
}

/// Counts the elements with this class.
fn count(document: &Document<'_>, class: &str) -> usize {
    document.descendants().filter(|node| has_class(node, class)).count()
}

/// Returns all text of the diagram.
fn texts(document: &Document<'_>) -> Vec<String> {
    let texts = document.descendants().filter(|node| node.has_tag_name("text"));
    texts.map(|node| node.text().unwrap_or("").trim().to_owned()).collect()
}

fn steps(trace: &Trace, verb: &str) -> usize {
    trace.steps.iter().filter(|line| line.step.split(' ').next() == Some(verb)).count()
}

/// Counts the messages that a trace sends, according to the notes of its steps. If two leases of a
/// client send the same command to the same node in one step, the note mentions only one.
fn sent(trace: &Trace) -> usize {
    let nodes_after = |note: &str| {
        let lists = note.split("; ").filter_map(|part| part.strip_prefix("sends "));
        lists.map(|list| list.matches(" n").count()).sum::<usize>()
    };
    replay(trace).unwrap().frames.iter().map(|frame| nodes_after(&frame.line.note)).sum()
}

/// Checks what must hold for the diagram of any trace.
fn check_diagram(name: &str, trace: &Trace) {
    let svg = draw(trace).unwrap_or_else(|error| panic!("{name}: {error}"));
    assert_eq!(draw(trace).unwrap(), svg, "{name}: the same trace gave different bytes");
    let document = Document::parse(&svg).unwrap_or_else(|error| panic!("{name}: {error}"));
    for element in ["script", "image", "style", "foreignObject", "use"] {
        assert!(!document.descendants().any(|node| node.has_tag_name(element)), "{name}");
    }
    // An executed command is an arrow and a dot, a received reply is another arrow, and any other
    // message is a stub.
    let executed = steps(trace, "run");
    assert_eq!(count(&document, "command"), executed, "{name}");
    assert_eq!(count(&document, "run"), executed, "{name}");
    assert_eq!(count(&document, "answer"), steps(trace, "reply"), "{name}");
    assert_eq!(count(&document, "answer") + count(&document, "unheard"), executed, "{name}");
    assert!(count(&document, "never-run") + executed >= sent(trace), "{name}");
    let strays = replay(trace).unwrap();
    let strays = strays
        .frames
        .iter()
        .filter(|frame| frame.line.note.contains("from an abandoned connection"));
    assert_eq!(count(&document, "stray"), strays.count(), "{name}");

    let Some(property) = trace.breaks else { return };
    assert_eq!(count(&document, "marker"), 1, "{name}");
    assert_eq!(count(&document, "broken"), 1, "{name}");
    let captions = document.descendants().filter(|node| has_class(node, "caption"));
    let captions: Vec<&str> = captions.filter_map(|node| node.text()).map(str::trim).collect();
    let captions = captions.join(" ");
    let failure = failure_of(property, trace).failure;
    assert!(captions.contains(&format!("FAILURE: {}", failure.id())), "{name}: {captions}");
    assert!(texts(&document).join(" ").contains(&failure.labelled()), "{name}");
}

#[test]
#[ignore = "slow"]
fn every_message_of_a_counterexample_is_drawn() {
    let all = counterexamples();
    assert!(all.len() >= 20, "{} counterexamples", all.len());
    for (name, trace) in &all {
        check_diagram(name, trace);
        // Traces with a single lease mention every message in their notes.
        let svg = draw(trace).unwrap();
        let document = Document::parse(&svg).unwrap();
        let drawn = count(&document, "command") + count(&document, "never-run");
        assert_eq!(drawn, sent(trace) + steps(trace, "resend"), "{name}");
    }
}

#[test]
fn the_last_line_lists_the_settings() {
    let (_, trace) = &counterexamples()[0];
    let settings = trace.scope.settings();
    let svg = draw(trace).unwrap();
    let document = Document::parse(&svg).unwrap();
    let line = texts(&document).pop().unwrap();
    for part in [
        settings.lifecycle.clone(),
        settings.extend.clone(),
        settings.transport.clone(),
        format!("{} node", settings.nodes),
        format!("TTL {} ticks", settings.ttl),
    ] {
        assert!(line.contains(&part), "{part:?} is missing in {line:?}");
    }
}

/// Two clients that only acquire, with a quorum that is one node too small.
fn contended() -> Scope {
    let role = Role { starts: 1, renewals: 0, stops: false, ..Role::default() };
    let settings = ScopeName::Quick
        .cases(Overrides::default())
        .into_iter()
        .find(|case| case.group == Group::Hazards && case.lifecycle == Lifecycle::Joined)
        .unwrap()
        .settings;
    let mutant = Some("quorum-less-one".to_owned());
    Scope::new(Settings { roles: vec![role; 2], mutant, ttl: 3, renew_every: 1, ..settings })
        .unwrap()
}

fn shortest_counterexample(property: Property, scope: &Scope) -> Trace {
    let should_continue = |_| true;
    let control = Control { threads: 1, progress: &should_continue, cross_check_up_to: 0 };
    shortest(scope, &[property], &control).unwrap().broken.remove(0).trace
}

#[test]
fn overlapping_leases_are_marked() {
    let trace = shortest_counterexample(Property::WindowExclusion, &contended());
    check_diagram("two clients that overlap", &trace);
    let svg = draw(&trace).unwrap();
    let document = Document::parse(&svg).unwrap();
    assert_eq!(count(&document, "overlap"), 1);
    assert_eq!(texts(&document).iter().filter(|text| *text == "both").count(), 2);
    // One step earlier, only one of them believes that it holds the lock.
    let mut before = trace.clone();
    before.steps.pop();
    before.breaks = None;
    let svg = draw(&before).unwrap();
    assert_eq!(count(&Document::parse(&svg).unwrap(), "overlap"), 0);
}

/// Returns a trace of these steps with the settings of a counterexample of the library on three nodes.
fn with_steps(faults: Faults, steps: &[&str]) -> Trace {
    let trace: Trace =
        include_str!("../../../../reports/mutants/extend-adds-ttl.trace").parse().unwrap();
    let settings = Settings { faults, mutant: None, ..trace.scope.settings().clone() };
    let mut text = Trace { scope: Scope::new(settings).unwrap(), breaks: None, ..trace };
    let line = text.steps[0].clone();
    text.steps = (steps.iter())
        .map(|step| leasehold_world::trace::Line { step: (*step).to_owned(), ..line.clone() })
        .collect();
    text
}

#[test]
fn messages_are_tracked_when_their_index_changes() {
    // The SET to n0 becomes a stray and is killed before it is executed. Later messages take its
    // index.
    let reset = Faults { resets: 1, ..Faults::default() };
    let killed = with_steps(
        reset,
        &["start c0", "reset c0 n0", "connect c0 n0", "run c0 n0 #1", "run c0 n1 #0"],
    );
    check_diagram("stray killed", &killed);
    let svg = draw(&killed).unwrap();
    let document = Document::parse(&svg).unwrap();
    let texts = texts(&document);
    for text in [
        "old connection closed",
        "lock n0: dropped",
        "lock n2: not executed yet",
        "connection to n0 fails",
    ] {
        assert!(texts.iter().any(|word| word == text), "{text}: {texts:?}");
    }
    // A crash drops all messages to and from the server.
    let crash = Faults { crashes_losing: 1, ..Faults::default() };
    let dead = with_steps(crash, &["start c0", "run c0 n1 #0", "amnesia n1", "run c0 n2 #0"]);
    check_diagram("node crashed", &dead);
    let svg = draw(&dead).unwrap();
    let document = Document::parse(&svg).unwrap();
    let texts = self::texts(&document);
    for text in ["crashes, loses data", "down", "lock: key set"] {
        assert!(texts.iter().any(|word| word == text), "{text}: {texts:?}");
    }
    assert_eq!((count(&document, "key"), count(&document, "away")), (2, 1));
}

#[test]
#[ignore = "slow"]
fn simulated_runs_are_drawn_completely() {
    let mut clients = [false; 4];
    for lifecycle in [Lifecycle::Joined, Lifecycle::Detached] {
        let transport = if lifecycle == Lifecycle::Joined { "fifo" } else { "pooled" };
        let transport = transport.parse().unwrap();
        let options = Options { lifecycle, transport, ..Options::default() };
        for seed in 0..12 {
            let trace = record(seed, &options).1;
            check_diagram(&format!("{lifecycle}, seed {seed}"), &trace);
            clients[trace.scope.clients()] = true;
        }
    }
    assert_eq!(clients, [false, true, true, true]);
}

#[test]
fn traces_that_cannot_be_replayed_are_refused() {
    let invalid = with_steps(Faults::default(), &["start c0", "reply c0 n0 #0"]);
    let error = draw(&invalid).unwrap_err();
    assert!(error.to_string().contains("not enabled"), "{error}");
    let unit = Trace { unit: "years".to_owned(), ..invalid };
    assert!(draw(&unit).unwrap_err().to_string().contains("years"));
}

#[test]
fn the_root_cause_is_shown_unless_it_is_the_failure_itself() {
    for (property, has_cause) in [("renewal_after_own_release", false), ("false_lock_taken", true)]
    {
        let name = format!("hazards-detached-touch-fifo-{property}.trace");
        let (_, trace) = counterexamples().into_iter().find(|(file, _)| *file == name).unwrap();
        let reasons = Replayed::new(&trace).unwrap().root_cause().unwrap().reasons();
        let svg = draw(&trace).unwrap();
        assert_eq!(svg.contains("Root cause: "), has_cause, "{name}");
        assert_eq!(svg.matches("WHY: ").count(), reasons.len());
        // The last step has the marker of the failure instead of a diamond.
        let document = Document::parse(&svg).unwrap();
        assert_eq!(
            (count(&document, "reason"), count(&document, "marker")),
            (reasons.len() - 1, 1)
        );
        check_text_fits(&document);
    }
}

#[test]
fn a_page_gets_the_legend_apart_and_only_for_symbols_that_occur() {
    let trace = with_steps(Faults::default(), &["start c0", "run c0 n0 #0"]);
    let diagram = space_time_in_parts(&Replayed::new(&trace).unwrap()).unwrap();
    let complete = draw(&trace).unwrap();
    for (_, meaning) in &diagram.legend {
        assert!(complete.contains(meaning) && !diagram.svg.contains(meaning), "{meaning}");
    }
    let explains = |word| diagram.legend.iter().any(|(_, meaning)| meaning.contains(word));
    assert!(explains("stores the key") && !explains("believes") && !explains("failure"));
}

/// Checks that no text starts beyond the right edge of the diagram.
fn check_text_fits(document: &Document<'_>) {
    let number = |node: &Node<'_, '_>, name| node.attribute(name).and_then(|n| n.parse().ok());
    let width: f64 = number(&document.root_element(), "width").unwrap();
    for node in document.descendants().filter(|node| node.has_tag_name("text")) {
        assert!(number(&node, "x").unwrap_or(0.0) < width);
    }
}
