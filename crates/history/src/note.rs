//! What a live capture knows about a server, apart from its commands.

use crate::request::{Request, number};

/// No connection has this address. The number is the version of the format.
const CLIENT: &[u8] = b"leasehold-1";

/// A note in a log. It has the form of a request, but does not count as one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Note {
    /// The server is being watched. So the log reaches this time, and a silence in it is no sign of a stall.
    Watching,
    /// The server grants locks alone, as a shard of a cluster does, or the one primary that clients use.
    Alone,
    /// The server has kept a command waiting between these times on its clock, and ran no other.
    Stalled { from: i64, until: i64 },
    /// The answer to a question of [`History::take_questions`](crate::History::take_questions).
    Found {
        database: u32,
        key: Vec<u8>,
        /// What `PTTL` has answered: -1 without a TTL, and -2 without a key.
        ttl_ms: i64,
    },
}

impl Note {
    /// The request that stands for this note `at` a time of the server.
    pub fn request(&self, at: i64) -> Request {
        let mut request = Request::default();
        request.at = at;
        request.client.extend_from_slice(CLIENT);
        match self {
            Note::Watching => request.push(0, ["WATCHING"]),
            Note::Alone => request.push(0, ["ALONE"]),
            Note::Stalled { from, until } => {
                request.push(0, ["STALLED", &from.to_string(), &until.to_string()])
            }
            Note::Found { database, key, ttl_ms } => {
                request.push(*database, [b"FOUND", &key[..], ttl_ms.to_string().as_bytes()]);
            }
        }
        request
    }

    /// The note that a request stands for.
    pub fn of(request: &Request) -> Option<Note> {
        let command = (request.client == CLIENT).then(|| request.commands().next())??;
        match command.word(0) {
            b"WATCHING" => Some(Note::Watching),
            b"ALONE" => Some(Note::Alone),
            b"STALLED" => Some(Note::Stalled {
                from: number(command.word(1))?,
                until: number(command.word(2))?,
            }),
            b"FOUND" => Some(Note::Found {
                database: command.database,
                key: command.word(1).to_vec(),
                ttl_ms: number(command.word(2))?,
            }),
            _ => None,
        }
    }
}
