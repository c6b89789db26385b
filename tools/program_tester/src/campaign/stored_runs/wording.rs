//! Other words in lines and keys may leave a hazard unchecked, but never make it found or clean.

use std::collections::BTreeMap;
use std::sync::Mutex;

use leasehold_test_size::sized;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::{StoredRun, StoredTest, TESTS, unpacked};
use crate::guesses::template::{is_in_id, mask, runs};
use crate::log::{Event, Log};
use crate::{Hazard, Order, Player, Progress, Scope, Verdict};

/// Different words stay different.
#[derive(Clone, Debug)]
enum Language {
    Original,
    /// Each letter becomes a character, counted from this one. Plain sentences lose their spaces.
    Chinese(u32),
    /// Each word gets this ending.
    Longer(&'static str),
    /// Each plain line gets this word.
    With(&'static str),
}

impl Language {
    /// Numbers and random IDs stay.
    fn name(&self, text: &str) -> String {
        let fixed = mask(text, '#');
        let renamed = runs(text, is_in_id).map(|word| match self {
            _ if !word.starts_with(is_in_id)
                || runs(&fixed, is_in_id).all(|known| known != word) =>
            {
                word.to_owned()
            }
            Language::Chinese(first) => word
                .chars()
                .filter_map(|letter| char::from_u32(first + u32::from(letter)))
                .collect(),
            Language::Longer(ending) => format!("{word}{ending}"),
            Language::Original | Language::With(_) => word.to_owned(),
        });
        renamed.collect()
    }

    fn line(&self, line: &str) -> String {
        match self {
            _ if line.contains(['{', '=']) => self.name(line),
            Language::Chinese(_) => self.name(line).replace(' ', ""),
            Language::With(word) => format!("{word} {line}"),
            Language::Original | Language::Longer(_) => self.name(line),
        }
    }

    fn translate(&self, run: &mut StoredRun) {
        let rename = |key: &mut String| *key = self.name(key);
        run.play.iter_mut().for_each(|play| rename(&mut play.pattern));
        run.log.sure_locks.iter_mut().for_each(rename);
        run.log.logged.iter_mut().for_each(|logged| rename(&mut logged.key));
        for event in run.log.entries.iter_mut().map(|entry| &mut entry.event) {
            if let Event::Line(line) = event {
                *line = self.line(line);
            } else if let Event::Request(request) = event {
                rename(&mut request.key);
            } else if let Event::Write { key, .. }
            | Event::Fault { key, .. }
            | Event::Rival { key, .. } = event
            {
                rename(key);
            }
        }
    }
}

/// Hands out the undisturbed runs in turn, and otherwise the first run with the plan. One that was never stored does
/// not hit.
struct Translated {
    runs: Vec<StoredRun>,
    watched: Mutex<usize>,
}

impl Player for Translated {
    type Error = ();

    fn play(&self, order: &Order, _: &mut dyn FnMut()) -> Result<Log, ()> {
        let ordered =
            order.play.as_ref().map(|play| (play.lock, &play.target().pattern, &play.plan));
        let runs = self.runs.iter().filter(|run| {
            run.play.as_ref().map(|play| (play.lock, &play.pattern, &play.plan)) == ordered
        });
        let mut watched = self.watched.lock().unwrap();
        *watched += usize::from(ordered.is_none());
        let run = runs.take(ordered.map_or(*watched, |_| 1)).last();
        Ok(run.map(|run| run.log.clone()).unwrap_or_default())
    }

    fn show(&self, _: Progress<'_>) {}
}

fn verdicts(json: &str, language: &Language) -> BTreeMap<(Hazard, Scope), Verdict> {
    let stored: StoredTest = serde_json::from_str(json).unwrap();
    let mut options = stored.options();
    options.keys.iter_mut().for_each(|key| *key = language.name(key));
    let mut runs = stored.runs.into_inner().unwrap();
    runs.iter_mut().for_each(|run| language.translate(run));
    let results = crate::test(&Translated { runs, watched: Mutex::new(0) }, &options).unwrap();
    results.outcomes.into_iter().map(|(hazard, outcome)| (hazard, outcome.verdict)).collect()
}

fn languages() -> impl Strategy<Value = [Language; 3]> {
    let endings = prop::sample::select(&["settling", "block", "please", "terror"][..]);
    let words =
        prop::sample::select(&["refreshing", "lock", "error", "timeout", "waiting", "INFO"][..]);
    (0x4e00..0x9000_u32, endings, words).prop_map(|(first, ending, word)| {
        [Language::Chinese(first), Language::Longer(ending), Language::With(word)]
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 2,
        max_shrink_iters: 0,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    #[ignore = "slow"]
    fn other_words_never_make_a_hazard_found_or_clean(languages in languages()) {
        let is_decided = |verdict: &Verdict| matches!(verdict, Verdict::Found | Verdict::Clean);
        let (mut decided, mut kept, mut changes) = (0, 0, Vec::new());
        for test in TESTS.iter().step_by(sized(12, 1)) {
            let json = unpacked(&test.path);
            let before = verdicts(&json, &Language::Original);
            for language in &languages {
                decided += before.values().filter(|verdict| is_decided(verdict)).count();
                for (hazard, after) in verdicts(&json, language).iter().filter(|(_, it)| is_decided(it)) {
                    kept += 1;
                    if before.get(hazard) != Some(after) {
                        let name = test.path.file_name();
                        changes.push(format!("{name:?} {language:?} {hazard:?}: {:?} is {after:?}", before.get(hazard)));
                    }
                }
            }
        }
        prop_assert!(changes.is_empty(), "{changes:#?}");
        // Checking nothing would pass too.
        prop_assert!(kept * 10 > decided * 9, "{kept} of {decided} verdicts are left");
    }
}
