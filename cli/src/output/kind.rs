//! The kinds of output files, and how an existing file is recognised as one of them.

use std::io;
use std::path::Path;

use crate::input::{InputKind, start_of};

/// What an option writes, and thus may replace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Junit,
    Page,
    Picture,
    /// A trace, or a plan of `sim --client`.
    Run,
    /// A file that must never replace another, such as a description, which users edit.
    New,
}

impl Kind {
    pub(super) fn of(text: &str) -> Kind {
        let text = text.trim_start().to_ascii_lowercase();
        let has_element = |tag| text.starts_with('<') && text.contains(tag);
        if text.starts_with("<!doctype html>") {
            Kind::Page
        } else if has_element("<testsuite") {
            Kind::Junit
        } else if has_element("<svg") {
            Kind::Picture
        } else if matches!(InputKind::of(&text), Some(InputKind::Trace | InputKind::ClientPlan)) {
            Kind::Run
        } else {
            Kind::New
        }
    }

    /// Whether this regular file is missing, empty or of this kind.
    pub(super) fn may_replace(self, file: &Path) -> io::Result<bool> {
        if !file.exists() {
            return Ok(true);
        }
        let start = start_of(file)?;
        Ok(self != Kind::New && (start.trim_ascii().is_empty() || Kind::of(&start) == self))
    }

    /// What is wrong with a file that may not be replaced.
    pub(super) fn objection(self) -> &'static str {
        match self {
            Kind::Junit => "is not a JUnit report",
            Kind::Page => "is not a page",
            Kind::Picture => "is not an SVG image",
            Kind::Run => "is neither a trace nor a plan",
            Kind::New => "exists and is left as it is",
        }
    }
}
