//! A connection whose errors are problems of a check, and that stays failed after the first one.

use leasehold::NodeError;
use leasehold::conformance::{self, ServerInfo, Target, explain_reply};
use redis::{Cmd, Value};

use super::Problem;

pub(super) struct Link {
    connection: conformance::Link,
    /// Why the connection cannot be used any more: a late reply would be taken for the next one.
    failure: Option<String>,
}

impl Link {
    /// Connects, logs in and selects the database.
    pub(super) fn open(server: &Target) -> Result<Link, Problem> {
        match server.open() {
            Ok(connection) => Ok(Link { connection, failure: None }),
            // Only the code: the rest of the reply may repeat the password.
            Err(NodeError::Refused { command: "AUTH", reply }) => Err(Problem::Failed(format!(
                "the login was refused ({}); check the user and the password, in the URL or in \
                 REDISCLI_AUTH, and that the server needs them",
                reply.split(' ').next().unwrap_or_default()
            ))),
            Err(error @ NodeError::Refused { command: "SELECT", .. }) => {
                let database = format!("database {}", server.database());
                Err(Problem::Failed(error.to_string().replacen("SELECT", &database, 1)))
            }
            Err(error) => Err(Problem::Undecided(error.to_string())),
        }
    }

    /// Performs the handshake of the library.
    pub(super) fn greet(&mut self) -> Result<ServerInfo, Problem> {
        self.attempt(conformance::Link::greet)
    }

    pub(super) fn ask(&mut self, command: &Cmd) -> Result<Value, Problem> {
        self.attempt(|connection| connection.ask(command))
    }

    /// Queues commands, which [`reply`](Self::reply) sends.
    pub(super) fn queue(&mut self, bytes: &[u8]) {
        self.connection.queue(bytes);
    }

    pub(super) fn reply(&mut self) -> Result<Value, Problem> {
        self.attempt(conformance::Link::reply)
    }

    pub(super) fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    fn attempt<T>(
        &mut self,
        operation: impl FnOnce(&mut conformance::Link) -> Result<T, NodeError>,
    ) -> Result<T, Problem> {
        if let Some(failure) = &self.failure {
            return Err(Problem::Undecided(failure.clone()));
        }
        operation(&mut self.connection).map_err(|error| {
            let hint =
                if matches!(error, NodeError::Silent(_)) { ", or raise --timeout" } else { "" };
            Problem::Undecided(self.failure.insert(format!("{error}{hint}")).clone())
        })
    }
}

/// A reply for a message; an error with its remedy.
pub(super) fn describe(reply: &Value) -> String {
    let Value::ServerError(error) = reply else { return crate::replay::reply_text(reply) };
    match explain_reply(&format!("{} {}", error.code(), error.details().unwrap_or_default())) {
        (text, Some(remedy)) => format!("{text}; {remedy}"),
        (text, None) => text.to_owned(),
    }
}

/// Whether the server lacks a command or the user may not run it, also inside a script.
pub(super) fn is_forbidden(reply: &Value) -> bool {
    let Value::ServerError(error) = reply else { return false };
    let details = error.details().unwrap_or_default();
    let signs = ["unknown command", "can't run this command", "no permissions"];
    error.code() == "NOPERM" || signs.iter().any(|sign| details.contains(sign))
}
