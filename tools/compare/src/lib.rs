//! Holds the description of a lock against its program, for `leasehold test --description`. Start at [`compare`].
//!
//! The checker has judged the description, and `test` the program. Neither knows of the other, and this crate judges
//! no run: it only compares their results.
//!
//! - `check` *rules out* a hazard if it has passed, and has violated none of the properties that can cause the hazard.
//! - A hazard that `test` has found *contradicts* the description if `check` rules it out, and the model has the
//!   faults that it needs.
//! - A field is *observed* if the hazards that would refute it were played, and were clean.
//!
//! `rules` has the properties and fields of each hazard, `findings` finds the contradictions, and `fields` says what
//! is known about each field.
//!
//! `experiments` reads the value of each field from the program. [`learn`] writes a description from those values, for
//! `leasehold init`.

mod experiments;
mod fields;
mod file;
mod findings;
mod learned;
mod rules;
#[cfg(test)]
mod tests;

use leasehold_model::verdict::{Status, Verdict};
use leasehold_program_tester::Results;
use serde::Serialize;

pub use experiments::{Basis, Observation};
pub use fields::{Field, Standing};
pub use file::DescriptionFile;
pub use findings::{Finding, Relation};
pub use learned::{Learned, learn, obstacle};

/// What the test of a program says about its description.
#[derive(Clone, Debug, Serialize)]
pub struct Comparison {
    /// The verdict of `check`. Only a pass rules anything out.
    pub check: Status,
    /// One for each hazard that `test` has found.
    pub findings: Vec<Finding>,
    /// The fields that say something about the program. They do not depend on the results.
    pub fields: Vec<Field>,
}

impl Comparison {
    /// The findings that `check` rules out.
    pub fn contradictions(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.relation == Relation::Contradicts)
    }

    pub fn fields_with(&self, standing: Standing) -> impl Iterator<Item = &Field> {
        self.fields.iter().filter(move |field| field.standing == standing)
    }
}

/// Compares what `check` has `checked` about a file with what `test` has `tested` in a program.
pub fn compare(file: &DescriptionFile, checked: &Verdict, tested: &Results) -> Comparison {
    let sides = Sides { file, checked, tested };
    let findings = findings::all(sides);
    Comparison { check: checked.status(), fields: fields::all(sides, &findings), findings }
}

/// The arguments of [`compare`].
#[derive(Clone, Copy)]
struct Sides<'a> {
    file: &'a DescriptionFile,
    checked: &'a Verdict,
    tested: &'a Results,
}
