//! Replays the traces in `reports/seeds`: for each known failure of a go-redsync lifecycle, a
//! schedule that the simulator found and shrank. They stay valid even if the seed now gives a
//! different run.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use leasehold_sim::cause_of;
use leasehold_world::{Lifecycle, Property, Replay, Settings, Trace, replay};

/// A trace of the corpus, with its file name and its replay.
struct CorpusTrace {
    folder: String,
    name: String,
    trace: Trace,
    replayed: Replay,
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> =
        fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

fn corpus() -> Vec<CorpusTrace> {
    let name = |path: &Path| path.file_name().unwrap().to_string_lossy().into_owned();
    let mut corpus = Vec::new();
    for folder in entries(&root().join("reports/seeds")) {
        for path in entries(&folder) {
            let text = fs::read_to_string(&path).unwrap();
            let trace: Trace =
                text.parse().unwrap_or_else(|error| panic!("{}: {error}", path.display()));
            assert_eq!(trace.to_string(), text, "{}", path.display());
            let replayed =
                replay(&trace).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
            let (folder, name) = (name(&folder), name(&path));
            corpus.push(CorpusTrace { folder, name, trace, replayed });
        }
    }
    corpus
}

/// The case of the verdict table that a trace belongs to.
fn case(settings: &Settings) -> String {
    let Settings { lifecycle, extend, transport, .. } = settings;
    format!("{lifecycle}/{extend}/{transport}")
}

#[test]
fn the_last_step_breaks_the_named_property() {
    for CorpusTrace { folder, name, trace, replayed } in corpus() {
        let property = trace.breaks.unwrap_or_else(|| panic!("{folder}/{name} names no property"));
        let broke = replayed.broken.iter().find(|(_, broken)| *broken == property);
        assert_eq!(broke, Some(&(trace.steps.len(), property)), "{folder}/{name}");
        for (frame, line) in replayed.frames.iter().zip(&trace.steps) {
            assert_eq!(frame.line, *line, "{folder}/{name}: outdated note");
        }
    }
}

#[test]
fn files_are_named_by_seed_property_and_cause() {
    for CorpusTrace { folder, name, trace, .. } in corpus() {
        let property = trace.breaks.map_or("", Property::name);
        let seed = trace.seed.unwrap_or_else(|| panic!("{folder}/{name} names no seed"));
        let named = name.strip_suffix(".trace").unwrap_or_else(|| panic!("{folder}/{name}"));
        let rest = named.strip_prefix(&format!("{seed}-{property}"));
        let suffix = rest.unwrap_or_else(|| panic!("{folder}/{name}"));
        let cause = cause_of(&trace)
            .unwrap()
            .map_or(String::new(), |cause| format!("-{}", cause.failure().id()));
        assert!(suffix.is_empty() || suffix == cause, "{folder}/{name}: the cause is {cause}");
        let case = case(trace.scope.settings()).replace('/', "-");
        assert!(folder.starts_with(&case), "{folder}/{name}");
    }
}

#[test]
fn the_corpus_has_no_failures_of_the_library() {
    for CorpusTrace { folder, name, trace, .. } in corpus() {
        let is_leasehold = trace.scope.lifecycle == Lifecycle::Joined;
        assert!(!is_leasehold || trace.scope.settings().mutant.is_some(), "{folder}/{name}");
    }
}

/// The corpus has a trace for every property that the model checker is expected to break in the
/// table of hazards.
#[test]
fn every_known_hazard_has_a_trace() {
    let mut found_by_case: BTreeMap<String, Vec<Property>> = BTreeMap::new();
    for CorpusTrace { trace, replayed, .. } in corpus() {
        let last = trace.steps.len();
        let by_last = replayed.broken.iter().filter(|(step, _)| *step == last);
        let properties = found_by_case.entry(case(trace.scope.settings())).or_default();
        properties.extend(by_last.map(|(_, property)| *property));
    }
    let expected = fs::read_to_string(root().join("cli/expected.json")).unwrap();
    let expected: Vec<serde_json::Value> = serde_json::from_str(&expected).unwrap();
    let mut cases = BTreeSet::new();
    for wanted in &expected {
        let Some(case) = wanted["case"].as_str().unwrap().strip_prefix("hazards/") else {
            continue;
        };
        // A trace of three nodes also serves the same case with two.
        let case = case.trim_end_matches("/2 nodes");
        let breaks = wanted["breaks"].as_object().unwrap();
        cases.extend((!breaks.is_empty()).then_some(case));
        for name in breaks.keys() {
            let property = Property::named(name).unwrap();
            let found =
                found_by_case.get(case).is_some_and(|properties| properties.contains(&property));
            assert!(found, "{case}: no trace breaks \"{name}\"");
        }
    }
    assert_eq!(cases.len(), 12);
}
