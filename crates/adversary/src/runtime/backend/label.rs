//! Names the requests of a connection, for reports and plans.
//!
//! Only two things are ever copied from the wire: the start of an HTTP request line, and a statement at the place
//! where PostgreSQL or MySQL has one. Everything else may be a login or a parameter, and is just "(binary)".

use std::collections::BTreeMap;

use super::sql::outline;
use crate::log::ENCRYPTED;

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];
/// A longer part of a path may be a token.
const LONGEST_SEGMENT: usize = 15;
/// A client that prepares more statements than this gives each a new name.
const MOST_STATEMENTS: usize = 10_000;

#[derive(Default)]
pub(super) struct Labeller {
    /// The outlines of PostgreSQL's prepared statements, by their names. Drivers send only the name after some uses.
    statements: BTreeMap<Vec<u8>, Option<String>>,
    /// Whether the connection has begun with the login of this database.
    is_postgres: bool,
    is_mysql: bool,
    has_begun: bool,
    pub(super) is_encrypted: bool,
}

impl Labeller {
    /// For the first bytes of a request. `None` for a handshake, a login, a ping or a goodbye, which touch no data.
    pub(super) fn label(&mut self, bytes: &[u8]) -> Option<String> {
        if !std::mem::replace(&mut self.has_begun, true) {
            self.is_postgres = is_postgres_start(bytes);
            self.is_mysql = is_mysql_start(bytes);
        }
        let readable = match bytes {
            [20..=23, 3, 1..=4, ..] => {
                self.is_encrypted = true;
                let is_request = has_tls_data(bytes) && !is_tls_alert(bytes);
                return is_request.then(|| ENCRYPTED.to_owned());
            }
            [b'p' | b'X' | 0, ..] if self.is_postgres => return None,
            _ if self.is_postgres => self.postgres(bytes),
            // The number of a packet is 0 in each new command. Those that close something get no answer.
            [_, _, _, 1..=255, ..] | [1, 0, 0, 0, 0x01 | 0x0e] | [5, 0, 0, 0, 0x19, _, _, _, _]
                if self.is_mysql =>
            {
                return None;
            }
            [_, _, _, 0, 0x03, 0, 1, text @ ..] | [_, _, _, 0, 0x03 | 0x16, text @ ..]
                if self.is_mysql =>
            {
                outline(text, '`')
            }
            _ => http(bytes),
        };
        Some(readable.unwrap_or_else(|| "(binary)".to_owned())).filter(|label| !label.is_empty())
    }

    /// The last statement among messages that each have a type and a length. The first is often just `BEGIN`.
    fn postgres(&mut self, mut bytes: &[u8]) -> Option<String> {
        let mut label = None;
        while let [kind, rest @ ..] = bytes
            && let Some(length) = rest.first_chunk()
        {
            let (message, later) =
                rest.split_at((u32::from_be_bytes(*length) as usize).clamp(4, rest.len()));
            let mut texts = message[4..].split(|byte| *byte == 0);
            let (first, second) =
                (texts.next().unwrap_or_default(), texts.next().unwrap_or_default());
            match kind {
                b'Q' => label = outline(first, '"'),
                b'P' => {
                    if self.statements.len() >= MOST_STATEMENTS {
                        self.statements.clear();
                    }
                    let statement = outline(second, '"');
                    label = statement.as_ref().map(|text| format!("PREPARE {text}"));
                    self.statements.insert(first.to_vec(), statement);
                }
                b'B' => label = self.statements.get(second).cloned().flatten(),
                _ => {}
            }
            bytes = later;
        }
        label
    }
}

/// Version 3 of the protocol, or the wish for encryption.
fn is_postgres_start(bytes: &[u8]) -> bool {
    matches!(bytes, [0, 0, _, _, 0, 3, 0, _, ..] | [0, 0, 0, _, 0x04, 0xd2, 0x16, _, ..])
}

/// A packet with its length and the number 1, which answers the server's greeting.
fn is_mysql_start(bytes: &[u8]) -> bool {
    let [low, high, 0, 1, rest @ ..] = bytes else { return false };
    usize::from(u16::from_le_bytes([*low, *high])) <= rest.len()
}

/// Whether this is just the alert with which either side ends TLS. Version 1.3 hides the type of a record, but not
/// its length: two bytes, the type, and a tag of 16 (RFC 8446, sections 5.2 and 6).
pub(super) fn is_tls_alert(bytes: &[u8]) -> bool {
    match bytes {
        [21, 3, 1..=3, 0, length, rest @ ..] | [23, 3, 3, 0, length @ 19, rest @ ..] => {
            rest.len() == usize::from(*length)
        }
        _ => false,
    }
}

/// Whether TLS records have more than a handshake. The record after a change of cipher ends that.
fn has_tls_data(mut bytes: &[u8]) -> bool {
    let mut previous = 0;
    while let [kind, _, _, high, low, rest @ ..] = bytes {
        if *kind == 23 && previous != 20 {
            return true;
        }
        previous = *kind;
        bytes = rest.get(usize::from(u16::from_be_bytes([*high, *low]))..).unwrap_or_default();
    }
    false
}

/// The method and the path, with `*` for each part that is no short, plain word.
fn http(bytes: &[u8]) -> Option<String> {
    let line = str::from_utf8(bytes.split(|byte| *byte == b'\r').next()?).ok()?;
    let (method, target) = line.rsplit_once(" HTTP/1.")?.0.split_once(' ')?;
    let path =
        target.split(['?', '#', ';']).next().filter(|path| path.starts_with('/')).unwrap_or("*");
    let is_word = |part: &str| {
        part.len() <= LONGEST_SEGMENT
            && part.bytes().all(|byte| byte.is_ascii_lowercase() || b"-_".contains(&byte))
    };
    let is_version = |part: &str| matches!(part.as_bytes(), [b'v', b'0'..=b'9']);
    let parts: Vec<&str> = path
        .split('/')
        .map(|part| if is_word(part) || is_version(part) { part } else { "*" })
        .collect();
    METHODS.contains(&method).then(|| format!("{method} {:.200}", parts.join("/")))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Labeller;

    const POSTGRES: &[u8] = b"\0\0\0\x12\0\x03\0\0user\0ada\0\0";
    const MYSQL: &[u8] = b"\x04\0\0\x01ada\0";

    fn labels(requests: &[&[u8]]) -> Vec<String> {
        let mut labeller = Labeller::default();
        requests.iter().filter_map(|bytes| labeller.label(bytes)).collect()
    }

    fn message(kind: u8, body: &str) -> Vec<u8> {
        [&[kind], &(body.len() as u32 + 4).to_be_bytes()[..], body.as_bytes()].concat()
    }

    #[test]
    fn a_prepared_statement_keeps_its_label_and_no_parameter_shows() {
        let bind = message(b'B', "\0s1\0select hunter");
        let first = [message(b'P', "s1\0select $1\0"), bind.clone()].concat();
        let requests = [
            POSTGRES,
            &message(b'p', "hunter"),
            &first,
            &bind,
            &message(b'd', "select hunter"),
            &message(b'Q', "-- ping\0"),
            &message(b'X', ""),
        ];
        assert_eq!(labels(&requests), ["select ?", "select ?", "(binary)"]);
    }

    #[test]
    fn mysql_http_and_tls_show_only_what_is_safe() {
        assert_eq!(
            labels(&[MYSQL, b"\x10\0\0\0\x03select \"hunter\"", b"\x0e\0\0\0\x17select hunter"]),
            ["select …", "(binary)"]
        );
        assert_eq!(
            labels(&[
                b"PUT /v1/users/a@b/7?key=x HTTP/1.1\r\nCookie: x",
                b"GET http://a:b@c/ HTTP/1.1\r\n",
                b"select hunter"
            ]),
            ["PUT /v1/users/*/*", "GET *", "(binary)"]
        );
        assert_eq!(
            labels(&[
                b"\x16\x03\x01\0\0",
                b"\x14\x03\x03\0\0\x17\x03\x03\0\0",
                b"\x17\x03\x03\0\0"
            ]),
            ["(encrypted)"]
        );
    }

    proptest! {
        #[test]
        fn any_bytes_get_a_short_label(start in "[QPB]\0\0\0|...\0\x03", rest: Vec<u8>) {
            for login in [POSTGRES, MYSQL, b"?"] {
                let labels = labels(&[login, &[start.as_bytes(), &rest].concat()]);
                prop_assert!(labels.iter().all(|label| label.chars().count() < 220));
            }
        }
    }
}
