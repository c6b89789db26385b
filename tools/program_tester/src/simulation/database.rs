//! The server of `--via`, with transactions at the level of repeatable reads. `script` lists its statements.

use super::world::{DATABASE, Data};
use crate::log::{Access, Answer, Call};

/// What the proxy reads from a statement.
pub(super) fn call(verb: &str) -> Call {
    let (label, access) = match verb {
        "begin" | "start" => ("begin", Access { opens_transaction: true, ..Access::nothing() }),
        "commit" => (verb, Access { ends_transaction: true, ..Access::nothing() }),
        "load" => ("select n from count", Access::to("count", false)),
        "store" => ("update count", Access::to("count", true)),
        "for update" => (verb, Access::to("count", true)),
        "raise" => ("update price", Access::to("price", true)),
        "quote" => ("select from price", Access::to("price", false)),
        "charge" | "charge once" => ("POST /charges", Access::to("/charges", true)),
        "note" => ("insert into notes", Access::to("notes", true)),
        "look" => ("select from settings", Access::to("settings", false)),
        "secret" => ("(binary)", Access::default()),
        _ if verb.starts_with("watch ") => ("GET /watch", Access::to("/watch", false)),
        _ => panic!("{verb} is no statement"),
    };
    let (server, label) = (DATABASE.to_owned(), label.to_owned());
    Call { server, label, access, answer: Answer::Pending, ..Call::default() }
}

/// One connection.
#[derive(Clone, Default)]
pub(super) struct Session {
    /// Whether a transaction is open.
    pub(super) is_open: bool,
    /// The data at the transaction's first read.
    snapshot: Option<Data>,
    uncommitted: Data,
}

impl Session {
    /// Runs a statement. `loaded` is the value that the thread has read last.
    pub(super) fn run(&mut self, verb: &str, loaded: &mut usize, data: &mut Data) {
        match verb {
            "load" => *loaded = self.read("count", data),
            "quote" => *loaded = self.read("price", data),
            "look" => _ = self.read("settings", data),
            "store" => _ = self.uncommitted.insert("count".into(), *loaded + 1),
            "raise" => _ = self.uncommitted.insert("price".into(), 1),
            "charge" => *data.entry("charges".into()).or_default() += 1,
            "charge once" => _ = data.insert("charges".into(), 1),
            _ => {}
        }
        if !self.is_open || ["commit", "start"].contains(&verb) {
            data.extend(std::mem::take(self).uncommitted);
        }
        self.is_open |= ["begin", "start"].contains(&verb);
    }

    fn read(&mut self, table: &str, data: &Data) -> usize {
        let snapshot = self.snapshot.get_or_insert_with(|| data.clone());
        self.uncommitted.get(table).or(snapshot.get(table)).copied().unwrap_or(0)
    }
}
