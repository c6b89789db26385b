//! A scale that folds the long waits of a timeline, to leave room for what happens between them.

use leasehold_history::words::duration;
use leasehold_program_tester::rounded;

use super::timeline::{Scale, track};

/// The labels of so many fit side by side on a phone.
const MOST_FOLDS: usize = 5;
const FOLD_PERCENT: i64 = 12;

/// Times are microseconds from 0.
pub(crate) struct FoldedScale {
    until: i64,
    folds: Vec<(i64, i64)>,
    /// Each fold is drawn as wide as this time.
    fold_width: i64,
}

impl FoldedScale {
    /// Folds the gaps between `times` that exceed `shortest`, and dwarf all that is not folded.
    pub(crate) fn new(mut times: Vec<i64>, shortest: i64) -> FoldedScale {
        times.push(0);
        times.sort_unstable();
        let until = times[times.len() - 1];
        let mut gaps: Vec<(i64, i64)> = times.windows(2).map(|pair| (pair[0], pair[1])).collect();
        gaps.sort_by_key(|(from, until)| from - until);
        let rest = |folds: &[(i64, i64)]| {
            until - folds.iter().map(|(from, until)| until - from).sum::<i64>()
        };
        let count = (1..=gaps.len().min(MOST_FOLDS)).rfind(|count| {
            let (from, until) = gaps[count - 1];
            until - from > shortest.max(2 * rest(&gaps[..*count]))
        });
        gaps.truncate(count.unwrap_or(0));
        // A moment stands clear of the fold beside it.
        let margin = (rest(&gaps) / 30).max(500);
        let folds: Vec<_> =
            gaps.iter().map(|(from, until)| (from + margin, until - margin)).collect();
        let fold_width = rest(&folds) * FOLD_PERCENT / (100 - FOLD_PERCENT * folds.len() as i64);
        FoldedScale { until, folds, fold_width }
    }

    fn position(&self, at: i64) -> i64 {
        let saved = self.folds.iter().map(|(from, until)| {
            let passed = at.clamp(*from, *until) - from;
            passed - (passed as f64 / (until - from) as f64 * self.fold_width as f64) as i64
        });
        at - saved.sum::<i64>()
    }

    fn scale(&self) -> Scale {
        Scale { from: 0, until: self.position(self.until) }
    }

    pub(crate) fn bar(&self, class: &str, from: i64, until: i64, title: &str) -> String {
        self.scale().bar(class, self.position(from), self.position(until), title)
    }

    /// The bars, with the folds across them.
    pub(crate) fn track(&self, bars: &str) -> String {
        let folds =
            self.folds.iter().map(|(from, until)| self.bar("fold", *from, *until, "folded time"));
        track(&format!("{bars}{}", folds.collect::<String>()))
    }

    /// The time that each fold hides, to stand above it.
    pub(crate) fn labels(&self) -> Option<String> {
        let labels = self.folds.iter().map(|(from, until)| {
            let middle = self.scale().percent(self.position((from + until) / 2));
            format!("<span style=\"left:{middle:.2}%\">{}</span>", duration(rounded(until - from)))
        });
        let labels: String = labels.collect();
        (!labels.is_empty()).then(|| format!("<div class=\"folds\">{labels}</div>"))
    }

    pub(crate) fn axis(&self) -> String {
        format!("<div class=\"axis\"><span>0</span><span>+{}</span></div>", duration(self.until))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scale(millis: &[i64]) -> FoldedScale {
        FoldedScale::new(millis.iter().map(|time| time * 1_000).collect(), 1_000_000)
    }

    #[test]
    fn a_race_after_long_waits_gets_most_of_the_width() {
        let folded = scale(&[1, 15_000, 45_000, 45_100, 45_500]);
        assert!(folded.scale().percent(folded.position(45_000_000)) < 40.0);
        let labels = folded.labels().unwrap();
        assert!(labels.contains(">15s<") && labels.contains(">30s<"), "{labels}");
    }

    #[test]
    fn short_and_evenly_spread_times_are_not_folded() {
        let even: Vec<i64> = (0..10).map(|step| step * 5_000).collect();
        for times in [&[][..], &[0], &[1, 900], &even] {
            assert_eq!(scale(times).labels(), None);
        }
    }
}
