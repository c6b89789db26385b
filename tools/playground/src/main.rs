//! The engine of the playground: reads one [`Request`] as JSON from standard input, and writes one
//! [`Reply`] per line to standard output.
//!
//! It is compiled for WASI, so it needs neither unsafe code nor generated bindings.
//! `web/src/wasi.js` provides the two streams, and `web/src/types.d.ts` repeats the messages.

mod check;
mod choices;
mod logs;
mod outcome;
mod simulate;
mod view;

use std::io::Write;

use leasehold_model::description::{Description, InvalidFile, Library, template};
use serde::{Deserialize, Serialize};
use strum::VariantArray;

use crate::outcome::Outcome;

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    /// The description that `leasehold init` writes for each library.
    Libraries {},
    /// Like `leasehold check`. Each search stops after about `max_states`.
    Check { description: String, max_states: usize },
    /// Like `leasehold sim --seeds from..to`.
    Simulate { description: String, from: u64, to: u64 },
    /// Replays and draws a trace.
    View { trace: String },
    /// The steps that can follow the first `after` steps of a trace.
    Choices { trace: String, after: usize },
    /// The log of `leasehold diagnose --example`.
    Example {},
    /// Like `leasehold diagnose`, with one log for each server.
    Diagnose { logs: Vec<String>, keys: Vec<String> },
}

/// `Progress` and `Partial` may repeat. Any other reply is the last.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Reply<'a> {
    Progress { task: &'a str, count: u64 },
    Partial(Outcome),
    Outcome(Outcome),
    Libraries(Vec<(&'static str, String)>),
    View(view::View),
    Choices(Vec<choices::Choice>),
    Example(&'static str),
    Diagnosis(logs::Diagnosis),
    Error(Error),
}

impl Reply<'_> {
    fn send(&self) {
        // The page takes a missing reply for a failure.
        if let Ok(line) = serde_json::to_string(self) {
            let _ = writeln!(std::io::stdout(), "{line}");
        }
    }
}

/// Why a request has no result.
#[derive(Serialize)]
struct Error {
    message: String,
    /// The line of the description to look at.
    line: Option<usize>,
}

impl Error {
    fn new(message: impl Into<String>) -> Error {
        Error { message: message.into(), line: None }
    }

    fn invalid(InvalidFile { line, problem }: InvalidFile) -> Error {
        Error { message: problem, line: Some(line) }
    }
}

impl<E: std::error::Error> From<E> for Error {
    fn from(error: E) -> Error {
        Error::new(error.to_string())
    }
}

fn parse(description: &str) -> Result<Description, Error> {
    description.parse().map_err(Error::invalid)
}

fn answer() -> Result<Reply<'static>, Error> {
    let request = std::io::read_to_string(std::io::stdin())?;
    Ok(match serde_json::from_str(&request)? {
        Request::Libraries {} => Reply::Libraries(
            Library::VARIANTS.iter().map(|&it| (it.name(), template(it))).collect(),
        ),
        Request::Check { description, max_states } => {
            Reply::Outcome(check::check(&parse(&description)?, max_states)?)
        }
        Request::Simulate { description, from, to } => {
            Reply::Outcome(simulate::simulate(&parse(&description)?, from..to)?)
        }
        Request::View { trace } => Reply::View(view::view(&view::parse(&trace)?)?),
        Request::Choices { trace, after } => {
            Reply::Choices(choices::choices(view::parse(&trace)?, after)?)
        }
        Request::Example {} => Reply::Example(leasehold_history::monitor::EXAMPLE),
        Request::Diagnose { logs, keys } => Reply::Diagnosis(logs::diagnose(&logs, &keys)?),
    })
}

fn main() {
    answer().unwrap_or_else(Reply::Error).send();
}
