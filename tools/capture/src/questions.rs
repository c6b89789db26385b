//! Asks a server for the TTL of keys that may have denied every attempt, which `MONITOR` cannot show.

use leasehold::conformance::{Link, Target};
use leasehold_history::Note;
use redis::{Value, cmd};

use crate::roster::Roster;
use crate::server::{ASKING, PTTL, Problem, SELECT};

/// More would delay the poll that they go with.
const MAX_PER_POLL: usize = 16;

/// A key whose TTL the history wants to know.
pub(crate) struct Question {
    pub(crate) database: u32,
    pub(crate) key: Vec<u8>,
    /// It is passed on only once, so that two servers cannot send it back and forth.
    pub(crate) is_redirected: bool,
}

/// The questions on one connection.
pub(crate) struct Questioner<'a> {
    roster: &'a Roster,
    node: usize,
    target: Target,
    is_in_cluster: bool,
    /// That of the connection.
    database: i64,
    /// Those that have been sent.
    open: Vec<Question>,
    /// The command and the error, if the server has refused one.
    pub(crate) refusal: Option<String>,
}

impl<'a> Questioner<'a> {
    pub(crate) fn new(
        roster: &'a Roster,
        node: usize,
        target: Target,
        is_in_cluster: bool,
    ) -> Self {
        let database = target.database();
        Questioner {
            roster,
            node,
            target,
            is_in_cluster,
            database,
            open: Vec::new(),
            refusal: None,
        }
    }

    /// Adds keys in the database of the URL. In a cluster, each primary is asked, and only one of them answers.
    pub(crate) fn ask_next(&self, keys: &[String]) {
        let Ok(database) = u32::try_from(self.target.database()) else { return };
        for key in keys {
            let question =
                Question { database, key: key.clone().into_bytes(), is_redirected: true };
            self.roster.ask(self.node, question);
        }
    }

    /// Queues the next questions. Read their [`answers`](Self::answers) before other replies.
    pub(crate) fn ask(&mut self, link: &mut Link) {
        self.open = self.roster.take_questions(self.node, MAX_PER_POLL);
        if let Some(database) = self.other_database() {
            link.queue(&cmd(SELECT).arg(database).get_packed_command());
        }
        for question in &self.open {
            if self.is_in_cluster {
                // The key may be in a slot that is moving here.
                link.queue(&cmd(ASKING).get_packed_command());
            }
            link.queue(&cmd(PTTL).arg(&question.key).get_packed_command());
        }
    }

    pub(crate) fn answers(
        &mut self,
        mut reply: impl FnMut() -> Result<Value, Problem>,
    ) -> Result<Vec<Note>, Problem> {
        if let Some(database) = self.other_database() {
            if let Value::ServerError(error) = reply()? {
                self.refusal = Some(format!("SELECT with {}", error.code()));
            } else {
                self.database = database;
            }
        }
        let mut notes = Vec::new();
        for question in std::mem::take(&mut self.open) {
            if self.is_in_cluster {
                // If `ASKING` was needed but refused, `PTTL` is redirected.
                reply()?;
            }
            let (answer, Question { database, .. }) = (reply()?, &question);
            if i64::from(*database) != self.database {
                continue;
            }
            if let Value::Int(ttl_ms) = answer {
                notes.push(Note::Found { database: *database, key: question.key, ttl_ms });
            } else if let Value::ServerError(error) = answer {
                match self.redirection(error.code(), error.details().unwrap_or_default()) {
                    Some(address) if !question.is_redirected => {
                        self.roster
                            .redirect(&address, Question { is_redirected: true, ..question });
                    }
                    Some(_) => {}
                    None => self.refusal = Some(format!("PTTL with {}", error.code())),
                }
            }
        }
        Ok(notes)
    }

    fn other_database(&self) -> Option<i64> {
        Some(i64::from(self.open.first()?.database)).filter(|database| *database != self.database)
    }

    /// The address in an error such as `MOVED 3999 10.0.0.5:6379`.
    fn redirection(&self, code: &str, details: &str) -> Option<String> {
        let (_, address) = details.split_once(' ').filter(|_| matches!(code, "MOVED" | "ASK"))?;
        let (host, port) = address.rsplit_once(':')?;
        Some(self.target.announced(host, port.parse().ok()?).address())
    }
}
