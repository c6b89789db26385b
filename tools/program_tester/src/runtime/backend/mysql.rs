//! The packets of a MySQL connection. Each has three bytes for its length, and a sequence number. That is 0 in a new
//! command, and 1 in the first packet of its reply.

use std::collections::{BTreeMap, VecDeque};

use super::label::{Label, MOST_STATEMENTS, Piece};
use super::sql::{LONGEST_TEXT, statement};

const HEADER: usize = 4;
/// The flags of a login for zlib and zstd. Compressed packets have another header.
const COMPRESSION: u32 = 1 << 5 | 1 << 26;
const TLS: u32 = 1 << 11;
/// A packet of this length goes on in the next.
const FULL_PACKET: usize = 0xff_ffff;
/// So many bytes of a server's packet are read: enough for the reply to a `PREPARE`, and for the status of an OK.
const REPLY_START: usize = 20;
/// The flag in a server's status that announces another result.
const MORE_RESULTS: u8 = 1 << 3;
/// The flag in a server's status for an open transaction.
const IN_TRANSACTION: u8 = 1;

pub(super) struct MySql {
    /// `None` once we cannot tell which command a reply belongs to. Prepared statements are then unreadable.
    replies: Option<Replies>,
    /// The statement that was prepared last. MariaDB's clients can execute it before they know its number.
    latest: Label,
    pub(super) wants_tls: bool,
}

impl MySql {
    /// If these are the first bytes of a login, which answers the server's greeting, and the packets will be readable.
    pub(super) fn after_login(bytes: &[u8]) -> Option<MySql> {
        let [low, high, 0, 1, rest @ ..] = bytes else { return None };
        let flags = u32::from_le_bytes(*rest.first_chunk()?);
        let is_whole = usize::from(u16::from_le_bytes([*low, *high])) <= rest.len();
        (is_whole && flags & COMPRESSION == 0).then(|| MySql {
            replies: Some(Replies::default()),
            latest: Label::default(),
            wants_tls: flags & TLS != 0,
        })
    }

    /// The first packet. `None` until enough of it has come.
    pub(super) fn packet(&mut self, bytes: &[u8]) -> Option<Piece> {
        let (&[low, middle, high, number], rest) = bytes.split_first_chunk()?;
        let length = u32::from_le_bytes([low, middle, high, 0]) as usize;
        let payload = rest.get(..length.min(LONGEST_TEXT))?;
        let label = if number == 0 { self.command(payload, payload.len() == length) } else { None };
        // The reply to a command of several packets does not begin with the number 1, and the packet after number 255 of
        // an uploaded file looks like a command.
        self.replies.take_if(|_| length == FULL_PACKET || number == u8::MAX);
        Some(Piece::new(HEADER + length, label))
    }

    fn command(&mut self, payload: &[u8], is_whole: bool) -> Option<Label> {
        let read = |text| {
            let mut label = statement(text, '`');
            label.access.is_known &= is_whole;
            label
        };
        let prepared = payload.strip_prefix(&[0x16]).map(read);
        // Quit, long data for a statement, and its closing.
        let gets_no_reply = matches!(payload, [0x01 | 0x18 | 0x19, ..]);
        if let Some(replies) = self.replies.as_mut().filter(|_| !gets_no_reply) {
            replies.unanswered.push_back(prepared.clone());
        }
        if let Some(statement) = prepared {
            self.latest = statement;
            return Some(self.latest.prepared());
        }
        Some(match payload {
            // Quit, ping and reset; long data for a statement, its closing and its reset.
            [0x01 | 0x0e | 0x1f] | [0x18..=0x1a, ..] => return None,
            [0x03, 0, 1, text @ ..] | [0x03, text @ ..] => read(text),
            [0x17 | 0xfa, 0xff, 0xff, 0xff, 0xff, ..] => self.latest.clone(),
            [0x17 | 0xfa, rest @ ..] => self.numbered(rest).cloned().unwrap_or_default(),
            _ => Label::default(),
        })
    }

    /// The prepared statement whose number these bytes begin with.
    fn numbered(&self, bytes: &[u8]) -> Option<&Label> {
        self.replies.as_ref()?.statements.get(&u32::from_le_bytes(*bytes.first_chunk()?))
    }

    /// `None` unless the reply to the last command has ended with a status, which an error lacks.
    pub(super) fn is_transaction_open(&self) -> Option<bool> {
        let status = self.replies.as_ref().filter(|it| it.unanswered.is_empty())?.status?;
        (status & MORE_RESULTS == 0).then_some(status & IN_TRANSACTION != 0)
    }

    /// Whether the last packet has only ended the columns of a result.
    pub(super) fn awaits_rows(&self) -> bool {
        self.replies.as_ref().is_some_and(|replies| replies.awaits_rows)
    }

    /// The server has sent these bytes.
    pub(super) fn answer(&mut self, bytes: &[u8]) {
        self.replies.take_if(|replies| replies.read(bytes).is_none());
    }
}

/// Pairs replies with commands in their order, to learn the number of each prepared statement. Clients send several
/// commands without waiting for a reply.
#[derive(Default)]
struct Replies {
    /// The prepared statements, by the numbers that the server has given them.
    statements: BTreeMap<u32, Label>,
    /// For each command whose reply has not begun: the statement that it prepares, if any.
    unanswered: VecDeque<Option<Label>>,
    /// The start of the current packet, until enough of it has come.
    start: Vec<u8>,
    /// How many bytes of the last packet are still to come.
    missing: usize,
    /// Whether the last packet had the number 0. The next one has 1, whether it begins a reply or not.
    has_wrapped: bool,
    progress: Progress,
    /// The first byte of the server's status, if the last packet had that.
    status: Option<u8>,
    /// Whether the reply has had one EOF packet. A client gets either two, after the columns and the rows, or none.
    awaits_rows: bool,
}

/// The bytes after an integer of variable length.
fn after_integer(bytes: &[u8]) -> Option<&[u8]> {
    let length = match bytes.first()? {
        0xfc => 3,
        0xfd => 4,
        0xfe => 9,
        _ => 1,
    };
    bytes.get(length..)
}

/// How far the latest reply has come. That only matters after 256 packets, when the sequence numbers wrap.
#[derive(Clone, Copy, Default, PartialEq)]
enum Progress {
    /// The reply is one result, whose columns take fewer than 256 packets, and more packets will come.
    InResult,
    /// The last packet ends that result, unless it only ends the columns.
    AfterResult,
    #[default]
    Unknown,
}

impl Replies {
    /// `None` if the replies can no longer be paired.
    fn read(&mut self, mut bytes: &[u8]) -> Option<()> {
        loop {
            let skipped = self.missing.min(bytes.len());
            self.missing -= skipped;
            let Some((&byte, rest)) = bytes[skipped..].split_first() else { return Some(()) };
            bytes = rest;
            self.start.push(byte);
            let Some(&[low, middle, high, number]) = self.start.first_chunk() else { continue };
            let length = u32::from_le_bytes([low, middle, high, 0]) as usize;
            if self.start.len() == HEADER + length.min(REPLY_START) {
                let start = std::mem::take(&mut self.start);
                self.missing = HEADER + length - start.len();
                self.packet(number, length, &start[HEADER..])?;
            }
        }
    }

    fn packet(&mut self, number: u8, length: usize, payload: &[u8]) -> Option<()> {
        let has_wrapped = std::mem::replace(&mut self.has_wrapped, number == 0);
        let may_continue = has_wrapped && self.progress != Progress::AfterResult;
        let is_first = number == 1 && !may_continue;
        let is_ambiguous = has_wrapped && self.progress == Progress::Unknown;
        if is_ambiguous && !self.unanswered.is_empty() {
            return None;
        }
        self.progress = match payload {
            // The number of columns.
            [1..=250, ..] if is_first => Progress::InResult,
            _ if is_first || self.progress == Progress::Unknown || length == FULL_PACKET => {
                Progress::Unknown
            }
            [0xfe, _, _, status, ..] if status & MORE_RESULTS != 0 => Progress::Unknown,
            [0xfe | 0xff, ..] => Progress::AfterResult,
            _ => Progress::InResult,
        };
        let is_eof = matches!(payload, [0xfe, _, _, _, _]);
        self.awaits_rows = !is_first && self.awaits_rows != is_eof;
        let is_preparation = matches!(self.unanswered.front(), Some(Some(_)));
        self.status = match payload {
            // An OK first has the number of changed rows, and the last ID.
            [0, rest @ ..] if is_first && !is_preparation => {
                after_integer(rest).and_then(after_integer).and_then(<[u8]>::first).copied()
            }
            [0xfe, _, _, status, ..] if self.progress == Progress::AfterResult => Some(*status),
            _ => None,
        };
        if is_first { self.begin_reply(payload) } else { Some(()) }
    }

    fn begin_reply(&mut self, payload: &[u8]) -> Option<()> {
        match (self.unanswered.pop_front()?, payload) {
            (None, _) | (_, [0xff, ..]) => {}
            (Some(statement), &[0, a, b, c, d, _, _, _, _, 0, ..]) => {
                if self.statements.len() >= MOST_STATEMENTS {
                    self.statements.clear();
                }
                self.statements.insert(u32::from_le_bytes([a, b, c, d]), statement);
            }
            (Some(_), _) => return None,
        }
        Some(())
    }
}
