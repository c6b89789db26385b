//! Recognises the files that our commands read, so that one which gets its neighbour's file can name that neighbour.

use std::path::Path;

use super::start_of;
use crate::exit::Failure;
use crate::layout::shell_word;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InputKind {
    Description,
    /// JSON settings for `check`.
    Settings,
    Trace,
    /// A plan of `sim --client`.
    ClientPlan,
    /// A plan of `test`.
    Plan,
    Project,
    /// A log of `MONITOR`, or a recording of the proxy.
    Log,
    /// A recording of the library.
    Recording,
    Shard,
}

impl InputKind {
    /// The kind of a file that begins with `text`.
    pub(crate) fn of(text: &str) -> Option<InputKind> {
        let lines = || text.lines().map(str::trim_start);
        let has_line = |start| lines().any(|line| line.starts_with(start));
        let has_field = |name| {
            lines().any(|line| line.split_once('=').is_some_and(|(key, _)| key.trim() == name))
        };
        let has_json = |name: &str| has_line("{") && text.contains(&format!("\"{name}\""));
        let is_monitor =
            |line: &str| line.split_once(" [").is_some_and(|(time, _)| time.parse::<f64>().is_ok());
        let signs = [
            (InputKind::Trace, has_line("leasehold trace ")),
            (InputKind::Log, has_line(leasehold_history::RECORDING) || lines().any(is_monitor)),
            (InputKind::Project, has_line("[test.")),
            (InputKind::Description, has_field("library")),
            (InputKind::Plan, has_field("hazard")),
            (InputKind::Shard, has_json("shard")),
            (InputKind::ClientPlan, has_json("delay_ms")),
            (InputKind::Recording, has_line("{\"begin\"")),
            (InputKind::Settings, has_json("roles")),
        ];
        signs.into_iter().find_map(|(kind, fits)| fits.then_some(kind))
    }

    /// What such a file is, and the commands that read it.
    fn readers(self) -> (&'static str, &'static [&'static str]) {
        match self {
            InputKind::Description => ("the description of a lock", &["check FILE", "sim FILE"]),
            InputKind::Settings => ("a file of settings for the checker", &["check FILE"]),
            InputKind::Trace => ("a trace", &["replay FILE", "validate FILE"]),
            InputKind::ClientPlan => ("a plan of `sim --client`", &["replay FILE"]),
            InputKind::Plan => ("a plan of `test`", &["test --replay FILE -- COMMAND"]),
            InputKind::Project => ("a project file", &["test --project FILE"]),
            InputKind::Log => ("a log of Redis commands", &["diagnose FILE"]),
            InputKind::Recording => ("a recording of the library", &["conform FILE"]),
            InputKind::Shard => ("the result of a shard", &["merge FILE"]),
        }
    }

    /// Replaces the `failure` to read a file as this kind, if the file is of another.
    pub(crate) fn or_neighbour(self, path: &Path, failure: Failure) -> Failure {
        // A pipe cannot be read again.
        let start = path.is_file().then(|| start_of(path).ok()).flatten();
        let Some(kind) = start.and_then(|it| InputKind::of(&it)).filter(|kind| *kind != self)
        else {
            return failure;
        };
        let (what, commands) = kind.readers();
        let commands = Vec::from_iter(
            commands
                .iter()
                .map(|it| format!("`leasehold {}`", it.replace("FILE", &shell_word(path)))),
        );
        let reason =
            format!("this is {what}, and not {}; run {}", self.readers().0, commands.join(" or "));
        Failure::Input { path: path.to_owned(), reason }
    }
}
