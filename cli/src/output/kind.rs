//! The kinds of output files, and how an existing file is recognised as one of them.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use crate::input::InputKind;

/// How many bytes are read to recognise a file. This leaves room for comments at its top.
const START: u64 = 1 << 16;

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
        let mut start = Vec::new();
        File::open(file)?.take(START).read_to_end(&mut start)?;
        let is_empty = start.trim_ascii().is_empty();
        // What remains is the same in UTF-8 and UTF-16, with or without a byte order mark.
        start.retain(|byte| (1..0x80).contains(byte));
        Ok(self != Kind::New && (is_empty || Kind::of(&String::from_utf8_lossy(&start)) == self))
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
