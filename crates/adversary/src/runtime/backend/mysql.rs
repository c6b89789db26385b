//! The packets of a MySQL client. Each has three bytes for its length, and a number that is 0 in each new command.

use std::collections::BTreeMap;

use super::label::{Label, MOST_STATEMENTS, Piece};
use super::sql::{LONGEST_TEXT, statement};

const HEADER: usize = 4;
/// The flags of a login for zlib and zstd. Compressed packets have another header.
const COMPRESSION: u32 = 1 << 5 | 1 << 26;
const TLS: u32 = 1 << 11;

#[derive(Default)]
pub(super) struct MySql {
    /// The prepared statements, by the numbers that the server has given them.
    statements: BTreeMap<u32, Label>,
    /// The latest. MariaDB's clients can execute it before they know its number.
    latest: Label,
    is_preparing: bool,
    pub(super) wants_tls: bool,
}

impl MySql {
    /// If these are the first bytes of a login, which answers the server's greeting, and the packets will be readable.
    pub(super) fn after_login(bytes: &[u8]) -> Option<MySql> {
        let [low, high, 0, 1, rest @ ..] = bytes else { return None };
        let flags = u32::from_le_bytes(*rest.first_chunk()?);
        let is_whole = usize::from(u16::from_le_bytes([*low, *high])) <= rest.len();
        (is_whole && flags & COMPRESSION == 0)
            .then(|| MySql { wants_tls: flags & TLS != 0, ..MySql::default() })
    }

    /// The first packet. `None` until enough of it has come.
    pub(super) fn packet(&mut self, bytes: &[u8]) -> Option<Piece> {
        let (&[low, middle, high, number], rest) = bytes.split_first_chunk()?;
        let length = u32::from_le_bytes([low, middle, high, 0]) as usize;
        let payload = rest.get(..length.min(LONGEST_TEXT))?;
        let label = if number == 0 { self.command(payload, payload.len() == length) } else { None };
        Some(Piece::new(HEADER + length, label))
    }

    fn command(&mut self, payload: &[u8], is_whole: bool) -> Option<Label> {
        let read = |text| {
            let mut label = statement(text, '`');
            label.access.is_known &= is_whole;
            label
        };
        Some(match payload {
            // Quit, ping and reset; long data for a statement, its closing and its reset.
            [0x01 | 0x0e | 0x1f] | [0x18..=0x1a, ..] => return None,
            [0x03, 0, 1, text @ ..] | [0x03, text @ ..] => read(text),
            [0x16, text @ ..] => {
                (self.latest, self.is_preparing) = (read(text), true);
                self.latest.prepared()
            }
            [0x17 | 0xfa, 0xff, 0xff, 0xff, 0xff, ..] => self.latest.clone(),
            [0x17 | 0xfa, rest @ ..] => {
                let number = rest.first_chunk().map(|number| u32::from_le_bytes(*number));
                number.and_then(|number| self.statements.get(&number).cloned()).unwrap_or_default()
            }
            _ => Label::default(),
        })
    }

    /// The server has sent these bytes.
    pub(super) fn answer(&mut self, bytes: &[u8]) {
        if let (true, [_, 0, 0, 1, 0, rest @ ..]) = (std::mem::take(&mut self.is_preparing), bytes)
            && let Some(number) = rest.first_chunk()
        {
            if self.statements.len() >= MOST_STATEMENTS {
                self.statements.clear();
            }
            self.statements.insert(u32::from_le_bytes(*number), self.latest.clone());
        }
    }
}
