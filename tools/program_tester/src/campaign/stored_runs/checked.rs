//! Whole tests with `--verify` or `--once`, as `cli/tests/cli/test_races.rs` has played them on real servers.

use std::sync::Mutex;

use expect_test::expect_file;
use serde::Deserialize;

use super::{StoredTest, conclusion_lines, plan_text, stored_in, unpacked, verdict_lines};
use crate::{Conclusion, Harness, Log, Options, Order, Plan, Player, Policy, Progress, Results};

#[derive(Deserialize)]
struct CheckedTest {
    options: Vec<String>,
    harness: Harness,
    /// The first line of the result.
    summary: String,
    runs: Mutex<Vec<CheckedRun>>,
    /// The schedules that were asked for.
    #[serde(skip)]
    played: Mutex<Vec<String>>,
}

#[derive(Deserialize)]
struct CheckedRun {
    /// `None` for an undisturbed run.
    plan: Option<Plan>,
    log: Log,
}

/// Hands out each run once.
impl Player for CheckedTest {
    type Error = String;

    fn play(&self, order: &Order, _: &mut dyn FnMut()) -> Result<Log, String> {
        let plan = order.play.as_ref().map(|play| &play.plan);
        let mut runs = self.runs.lock().unwrap();
        let index = runs.iter().position(|run| run.plan.as_ref() == plan);
        let index = index.ok_or_else(|| format!("no run has {plan:?}; run .ci/store-runs"))?;
        self.played.lock().unwrap().extend(plan.filter(|_| order.is_checked()).map(plan_text));
        Ok(runs.remove(index).log)
    }

    fn show(&self, _: Progress<'_>) {}
}

impl CheckedTest {
    fn results(&self) -> Results {
        let options = [&self.options[..], &["--patience".to_owned(), "2s".to_owned()]].concat();
        let usual = StoredTest { options, found: [].into(), runs: Mutex::default() }.options();
        crate::test(self, &Options { harness: self.harness.clone(), ..usual }).unwrap()
    }

    fn text(&self, results: &Results) -> String {
        let mut lines = vec!["# Played".to_owned()];
        lines.append(&mut self.played.lock().unwrap());
        lines.extend(results.refusal.iter().map(|refusal| format!("{refusal:?}")));
        if let Some(coverage) = &results.coverage {
            lines.push(serde_json::to_string(coverage).unwrap());
            lines.extend(coverage.notes.iter().cloned());
        }
        for ((hazard, _), outcome) in &results.outcomes {
            let Some(found) = outcome.finding.as_ref().filter(|it| it.plan.schedule.is_some())
            else {
                continue;
            };
            lines.push(format!("\n# {hazard}: {}", plan_text(&found.plan)));
            lines.extend(found.timeline.moments.iter().map(|moment| moment.sentence()));
        }
        lines.extend(verdict_lines(results));
        let Conclusion { headline, .. } = Conclusion::of(results, Policy::default(), None);
        assert!(self.summary.starts_with(headline.words()));
        lines.push(conclusion_lines(headline));
        lines.join("\n") + "\n"
    }
}

#[test]
fn schedules_findings_and_verdicts_are_as_expected() {
    for path in stored_in("tests/runs/checked") {
        let test: CheckedTest =
            serde_json::from_str(&unpacked(&path)).expect("a new format; run .ci/store-runs");
        let results = test.results();
        let name = path.display();
        assert!(test.runs.lock().unwrap().is_empty(), "{name} has runs that were not asked for");
        expect_file![path.with_extension("").with_extension("txt")].assert_eq(&test.text(&results));
    }
}
