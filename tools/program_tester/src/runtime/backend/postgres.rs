//! The messages of a PostgreSQL client. Each has a type and a length, and only those that start a connection lack the
//! type.

use std::collections::{BTreeMap, BTreeSet};

use super::label::{Label, MOST_STATEMENTS, Piece};
use super::sql::statement;
use crate::log::Access;

/// The type and the length. The length counts itself, but not the type.
const HEADER: usize = 5;
/// We wait for so many bytes of a message at most. A longer statement counts as unreadable.
const LONGEST_BODY: usize = 64 << 10;

#[derive(Default)]
pub(super) struct Postgres {
    /// The prepared statements, by their names. Drivers send only the name after some uses.
    statements: BTreeMap<Vec<u8>, Label>,
    /// The portals that the current request has bound. A statement counts for the request that binds it.
    portals: BTreeSet<Vec<u8>>,
    /// Whether a statement has been executed since the last Sync, which commits it unless a `BEGIN` came before.
    awaits_sync: bool,
    /// Whether an earlier request has executed such a statement.
    has_inherited_work: bool,
    pub(super) replies: Replies,
}

/// Finds each `ReadyForQuery` of the server, which says whether a transaction is open.
#[derive(Default)]
pub(super) struct Replies {
    /// Whether the client has begun its login. The answer to a wish for encryption is a single byte, and no message.
    has_begun: bool,
    /// How many are still to come: one for the login, and one for each Query, Sync and function call.
    owed: usize,
    is_transaction_open: Option<bool>,
    /// The start of the current message, until enough of it has come, and then how many of its bytes are left.
    start: Vec<u8>,
    missing: usize,
}

impl Replies {
    pub(super) fn read(&mut self, mut bytes: &[u8]) {
        while self.has_begun {
            let skipped = self.missing.min(bytes.len());
            self.missing -= skipped;
            let Some((&byte, rest)) = bytes[skipped..].split_first() else { return };
            bytes = rest;
            self.start.push(byte);
            match self.start[..] {
                [b'Z', _, _, _, _, status] => {
                    self.owed = self.owed.saturating_sub(1);
                    self.is_transaction_open = Some(status != b'I');
                }
                [kind, a, b, c, d] if kind != b'Z' => {
                    self.missing =
                        (u32::from_be_bytes([a, b, c, d]) as usize).saturating_sub(HEADER - 1);
                }
                _ => continue,
            }
            self.start.clear();
        }
    }
}

/// Version 3 of the protocol, or the wish for encryption or cancellation.
pub(super) fn is_start(bytes: &[u8]) -> bool {
    matches!(bytes, [0, 0, _, _, 0, 3, 0, _, ..] | [0, 0, _, _, 0x04, 0xd2, 0x16, _, ..])
}

/// As much of a message as we need. Its parameters may still be on their way.
struct Message<'a> {
    kind: u8,
    /// With the header.
    length: usize,
    /// The strings at its start.
    texts: [&'a [u8]; 2],
    are_texts_whole: bool,
}

impl Message<'_> {
    /// `None` until enough bytes have come.
    fn first_of(bytes: &[u8]) -> Option<Message<'_>> {
        let (&[kind, length @ ..], rest) = bytes.split_first_chunk::<HEADER>()?;
        let length = (u32::from_be_bytes(length) as usize).saturating_sub(HEADER - 1);
        let wanted = length.min(LONGEST_BODY);
        let body = &rest[..wanted.min(rest.len())];
        let count = match kind {
            b'P' | b'B' => 2,
            b'Q' | b'E' => 1,
            _ => 0,
        };
        let is_end = |byte: &u8| *byte == 0;
        let mut parts = body.split(is_end);
        let are_texts_whole = body.splitn(count + 1, is_end).count() > count;
        let texts = [(); 2].map(|()| parts.next().unwrap_or_default());
        let message = Message { kind, length: HEADER + length, texts, are_texts_whole };
        (are_texts_whole || body.len() == wanted).then_some(message)
    }

    fn statement(&self, text: &[u8]) -> Label {
        let mut label = statement(text, '"');
        label.access.is_known &= self.are_texts_whole;
        label
    }
}

impl Postgres {
    /// All messages that have come, as one request. Its text is that of the last statement, since the first is often just
    /// `BEGIN`. `None` until enough of the first message has come.
    pub(super) fn messages(&mut self, bytes: &[u8], may_continue: bool) -> Option<Piece> {
        if bytes.first() == Some(&0) {
            let &[length @ .., _, _, _, _] = bytes.first_chunk::<8>()?;
            let length = (u32::from_be_bytes(length) as usize).max(8);
            if matches!(bytes, [_, _, _, _, 0, 3, ..]) {
                self.replies = Replies { has_begun: true, owed: 1, ..Replies::default() };
            }
            // With GSSAPI encryption, all messages lack a type.
            return Some(Piece::new(length, (!is_start(bytes)).then(Label::default)));
        }
        if !may_continue {
            self.portals.clear();
            self.has_inherited_work = self.awaits_sync;
        }
        let mut request: Option<Label> = None;
        let mut length = 0;
        while let Some(rest) = bytes.get(length..).filter(|rest| rest.first() != Some(&0))
            && let Some(message) = Message::first_of(rest)
        {
            length += message.length;
            self.replies.owed += usize::from(b"QSF".contains(&message.kind));
            // A password and a goodbye are no requests.
            if b"pX".contains(&message.kind) {
                continue;
            }
            let all = request.get_or_insert(Label { text: None, access: Access::nothing() });
            all.access.is_known &= self.is_understood(&message);
            if let Some(label) = self.statement_in(&message) {
                all.access.join(&label.access);
                all.text = label.text;
            }
        }
        (length > 0).then(|| Piece::new(length, request))
    }

    /// `None` until the server has answered all that the client has sent.
    pub(super) fn is_transaction_open(&self) -> Option<bool> {
        self.replies.is_transaction_open.filter(|_| self.replies.owed == 0 && !self.awaits_sync)
    }

    /// Whether a message acts only on the statements of the current request.
    fn is_understood(&mut self, message: &Message<'_>) -> bool {
        match message.kind {
            b'E' => {
                self.awaits_sync = true;
                self.portals.contains(message.texts[0])
            }
            b'S' | b'Q' => {
                self.awaits_sync = false;
                !std::mem::take(&mut self.has_inherited_work)
            }
            // Parse, Bind, Close, Describe and Flush.
            kind => b"PBCDH".contains(&kind),
        }
    }

    fn statement_in(&mut self, message: &Message<'_>) -> Option<Label> {
        let [first, second] = message.texts;
        match message.kind {
            b'Q' => Some(message.statement(first)),
            b'P' => {
                let mut statement = message.statement(second);
                // The server refuses a name that is in use, and skips a Close after an error. So after a name has had
                // two statements, it may stand for either.
                let earlier = self.statements.get(first).filter(|_| !first.is_empty());
                statement.access.is_known &= earlier.is_none_or(|it| it.access == statement.access);
                if self.statements.len() >= MOST_STATEMENTS {
                    self.statements.clear();
                }
                self.statements.insert(first.to_vec(), statement.clone());
                Some(statement.prepared())
            }
            b'B' => {
                self.portals.insert(first.to_vec());
                Some(self.statements.get(second).cloned().unwrap_or_default())
            }
            _ => None,
        }
    }
}
