//! The table in which the benches print their ratios.

use std::fmt;

/// The value that a ratio must reach.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Target {
    /// The ratio must not be smaller.
    AtLeast(f64),
    /// The ratio must not be larger.
    AtMost(f64),
    /// The ratio must be equal. For counts that do not vary.
    Exactly(f64),
    /// The ratio is only for information.
    Any,
}

impl Target {
    pub fn is_met_by(self, ratio: f64) -> bool {
        match self {
            Target::AtLeast(target) => ratio >= target,
            Target::AtMost(target) => ratio <= target,
            Target::Exactly(target) => (ratio - target).abs() < f64::EPSILON,
            Target::Any => true,
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::AtLeast(target) => f.pad(&format!(">= {target}")),
            Target::AtMost(target) => f.pad(&format!("<= {target}")),
            Target::Exactly(target) => f.pad(&format!("= {target}")),
            Target::Any => f.pad(""),
        }
    }
}

/// A ratio that was measured several times.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// A description of the ratio.
    pub name: String,
    /// The numerator, with its unit.
    pub first: String,
    /// The denominator, with its unit.
    pub second: String,
    /// The ratio of each run.
    pub ratios: Vec<f64>,
    /// The target for the median of the ratios.
    pub target: Target,
}

impl Row {
    /// Whether the median reaches its target.
    pub fn passes(&self) -> bool {
        self.target.is_met_by(median(&self.ratios))
    }

    /// The cells of the row, from left to right.
    pub fn cells(&self) -> [String; 7] {
        let least = self.ratios.iter().copied().fold(f64::INFINITY, f64::min);
        let most = self.ratios.iter().copied().fold(0.0, f64::max);
        let verdict = match self.target {
            Target::Any => "",
            Target::AtLeast(_) | Target::AtMost(_) | Target::Exactly(_) if self.passes() => {
                "reached"
            }
            Target::AtLeast(_) | Target::AtMost(_) | Target::Exactly(_) => "MISSED",
        };
        [
            self.name.clone(),
            self.first.clone(),
            self.second.clone(),
            format!("{:.2}", median(&self.ratios)),
            format!("{least:.2}..{most:.2}"),
            self.target.to_string(),
            verdict.to_owned(),
        ]
    }
}

pub const HEADERS: [&str; 7] =
    ["ratio", "measured", "compared with", "median", "least..most", "target", ""];

/// The header line of the printed table.
pub fn header() -> String {
    line(&HEADERS.map(str::to_owned))
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&line(&self.cells()))
    }
}

fn line([name, first, second, ratio, spread, target, verdict]: &[String; 7]) -> String {
    format!("{name:68} {first:>13} {second:>13} {ratio:>7} {spread:>12} {target:>7} {verdict}")
}

/// Returns the median. For an even number of values it is the lower one of the two in the middle.
///
/// # Panics
/// If `values` is empty.
pub fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted[(sorted.len() - 1) / 2]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_decides() {
        let row = |ratios: &[f64], target| Row {
            name: String::new(),
            first: String::new(),
            second: String::new(),
            ratios: ratios.to_vec(),
            target,
        };
        assert!(row(&[0.1, 9.0, 0.7], Target::AtLeast(0.7)).passes());
        assert!(!row(&[0.1, 9.0, 0.7], Target::AtMost(0.6)).passes());
        assert!(!row(&[1.0 + 1e-9], Target::Exactly(1.0)).passes());
    }
}
