//! Where two runs of one seed first differ.

use std::fmt;

use super::fault::Seconds;
use super::history::Step;
use super::run::Outcome;
use super::texts::shown;

/// So many characters are shown before the first one that differs.
const CONTEXT: usize = 40;

/// What a process did in a run and in its repetition, if the processes show the difference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Difference {
    steps: Option<[String; 2]>,
    has_seeded_clocks: bool,
}

impl Difference {
    /// `None` if the runs did the same.
    pub(super) fn between(first: &Outcome, again: &Outcome) -> Option<Difference> {
        if first == again {
            return None;
        }
        let pairs = (0..first.steps.len().max(again.steps.len()))
            .map(|at| [first.steps.get(at), again.steps.get(at)]);
        let steps = pairs.filter(|[a, b]| a != b).map(lines).find(|[a, b]| a != b);
        Some(Difference { steps, has_seeded_clocks: first.has_seeded_clocks })
    }
}

fn lines(steps: [Option<&Step>; 2]) -> [String; 2] {
    let [a, b] = steps.map(|step| step.map(Step::text).unwrap_or_default());
    let same = a.chars().zip(b.chars()).take_while(|(a, b)| a == b).count();
    let skipped = if a == b { 0 } else { same.saturating_sub(CONTEXT) };
    let gap = if skipped > 0 { "…" } else { "" };
    steps.map(|step| {
        let Some(step) = step else { return "nothing more".to_owned() };
        let text = shown(&String::from_iter(step.text().chars().skip(skipped)));
        format!("at {}: process {} {gap}{text}", Seconds(step.at_ms), step.process)
    })
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some([first, again]) = &self.steps {
            writeln!(f, "The first difference:\n  once:  {first}\n  again: {again}")?;
        }
        f.write_str(if self.has_seeded_clocks {
            "Look for `select!` without `biased`, `rand` before 0.9, threads, and state that outlives a run."
        } else {
            "For clocks, ids and `HashMap`s on Linux, add `leasehold::testing::seed_clocks_and_randomness!();` \
             to the file.\nAlso look for `select!` without `biased`, and state that outlives a run."
        })
    }
}
