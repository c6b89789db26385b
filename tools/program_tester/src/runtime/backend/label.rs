//! Cuts the bytes of a connection into requests, and names those for reports and plans.
//!
//! Only two things are ever copied from the wire: the start of an HTTP request line, and a statement at the place
//! where PostgreSQL or MySQL has one. Everything else may be a login or a parameter, and is just "(binary)".

use super::mysql::MySql;
use super::postgres::{self, Postgres};
use crate::log::{Access, ENCRYPTED};

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];
/// A longer part of a path may be a token.
const LONGEST_SEGMENT: usize = 15;
/// A client that prepares more statements than this gives each a new name.
pub(super) const MOST_STATEMENTS: usize = 10_000;
const UNREADABLE: &str = "(binary)";
const TLS_HEADER: usize = 5;
/// TLS 1.3 hides the type of a record, but not the length of an alert: two bytes, the type, and a tag of 16 (RFC 8446,
/// sections 5.2 and 6).
const ALERT: usize = 19;
/// A TLS record of this length is full, so its message goes on in the next.
const FULL_RECORD: usize = 16 << 10;

/// The first of some bytes. It may be longer than they are.
#[derive(Debug)]
pub(super) struct Piece {
    pub(super) length: usize,
    /// `None` for a handshake, a login, a ping or a goodbye, which touch no data, and for the rest of a request.
    pub(super) label: Option<String>,
    /// Without a label, this is added to the last request.
    pub(super) access: Access,
}

impl Piece {
    pub(super) fn new(length: usize, label: Option<Label>) -> Piece {
        let Some(Label { text, access }) = label else {
            return Piece { length, label: None, access: Access::nothing() };
        };
        // An empty text is a ping, unless there is more to it: MySQL executes `/*! DELETE FROM a */`.
        let is_ping = text.as_deref() == Some("") && access == Access::nothing();
        let text = text.filter(|text| !text.is_empty()).unwrap_or_else(|| UNREADABLE.to_owned());
        Piece { length, label: (!is_ping).then_some(text), access }
    }
}

/// What was read from a request. The default is nothing.
#[derive(Clone, Default)]
pub(super) struct Label {
    pub(super) text: Option<String>,
    pub(super) access: Access,
}

impl Label {
    /// For the request that prepares this statement.
    pub(super) fn prepared(&self) -> Label {
        let text = self.text.as_ref().map(|text| format!("PREPARE {text}"));
        Label { text, access: Access::nothing() }
    }
}

#[derive(Default)]
pub(super) struct Labeller {
    /// Whether the connection has begun with the login of this database, or with a request of HTTP/1.
    postgres: Option<Postgres>,
    mysql: Option<MySql>,
    is_http: bool,
    awaits_answer: bool,
    /// Whether the server has begun, as MySQL does.
    has_greeted: bool,
    has_begun: bool,
    pub(super) is_encrypted: bool,
    /// Whether the next TLS record ends the handshake, or belongs to the last.
    is_record_due: bool,
    /// The label of the transaction's last write, or else of its last read, and whether it is a write.
    last_statement: Option<(String, bool)>,
}

impl Labeller {
    /// `None` until more bytes have come. Where no header tells, the bytes are one request, unless they `may_continue`
    /// the last.
    pub(super) fn next(&mut self, bytes: &[u8], may_continue: bool) -> Option<Piece> {
        let mut piece = self.cut(bytes, may_continue)?;
        let Piece { label: Some(label), access, .. } = &mut piece else { return Some(piece) };
        if access.ends_transaction || access.opens_transaction {
            // Otherwise the commit of a job could not be told from that of a heartbeat.
            let is_bare = ["COMMIT", "END", "ROLLBACK"].contains(&&**label);
            let last = self.last_statement.take().filter(|_| is_bare);
            label.extend(last.map(|(last, _)| format!(" after {last}")));
        }
        let has_write = self.last_statement.as_ref().is_some_and(|(_, is_write)| *is_write);
        if !access.ends_transaction && !access.is_nothing() && (access.may_write() || !has_write) {
            self.last_statement = Some((label.clone(), access.may_write()));
        }
        Some(piece)
    }

    fn cut(&mut self, bytes: &[u8], may_continue: bool) -> Option<Piece> {
        if !std::mem::replace(&mut self.has_begun, true) {
            self.postgres = postgres::is_start(bytes).then(Postgres::default);
            self.mysql = MySql::after_login(bytes).filter(|_| self.has_greeted);
            self.is_http = http(bytes).is_some();
        }
        let may_begin_tls = match &self.mysql {
            Some(mysql) => mysql.wants_tls,
            None => !self.is_http && !may_continue,
        };
        if self.is_encrypted || may_begin_tls && matches!(bytes, [20..=23, 3, 1..=4, ..]) {
            return self.record(bytes);
        }
        let mut piece = match (&mut self.mysql, &mut self.postgres) {
            (Some(mysql), _) => return mysql.packet(bytes),
            (_, Some(postgres)) => postgres.messages(bytes, may_continue)?,
            // A body may come long after its head.
            _ if self.is_http && http(bytes).is_none() && self.awaits_answer => {
                return Some(Piece::new(bytes.len(), None));
            }
            _ => Piece::new(bytes.len(), Some(http(bytes).unwrap_or_default())),
        };
        self.awaits_answer = true;
        piece.label.take_if(|_| may_continue && !self.is_http);
        Some(piece)
    }

    /// The server has sent these bytes.
    pub(super) fn answer(&mut self, bytes: &[u8]) {
        self.awaits_answer = false;
        self.has_greeted |= !self.has_begun && matches!(bytes, [_, _, 0, 0, 10, ..]);
        // WebSocket or HTTP/2 follows.
        self.is_http &= !bytes.starts_with(b"HTTP/1.1 101");
        self.mysql.iter_mut().for_each(|mysql| mysql.answer(bytes));
        self.postgres.iter_mut().for_each(|postgres| postgres.replies.read(bytes));
    }

    /// Whether a transaction is open after the last request, once the database has said so.
    pub(super) fn is_transaction_open(&self) -> Option<bool> {
        self.postgres.as_ref().map_or_else(
            || self.mysql.as_ref()?.is_transaction_open(),
            Postgres::is_transaction_open,
        )
    }

    /// Whether the server is known to have finished all its answers.
    pub(super) fn is_answered(&self) -> bool {
        self.is_transaction_open().is_some() && !self.mysql.as_ref().is_some_and(MySql::awaits_rows)
    }

    /// Each TLS record with data is a request. The one after a change of cipher ends the handshake.
    fn record(&mut self, bytes: &[u8]) -> Option<Piece> {
        self.is_encrypted = true;
        let &[kind, _, _, high, low] = bytes.first_chunk()?;
        let length = usize::from(u16::from_be_bytes([high, low]));
        let is_due =
            std::mem::replace(&mut self.is_record_due, kind == 20 || length >= FULL_RECORD);
        let is_request = kind == 23 && !is_due && length != ALERT;
        let label = Label { text: Some(ENCRYPTED.to_owned()), ..Label::default() };
        Some(Piece::new(TLS_HEADER + length, is_request.then_some(label)))
    }
}

/// Whether this is just the alert with which either side ends TLS.
pub(super) fn is_tls_alert(bytes: &[u8]) -> bool {
    let [kind, 3, 1..=3, 0, length, rest @ ..] = bytes else { return false };
    rest.len() == usize::from(*length) && (*kind == 21 || *kind == 23 && rest.len() == ALERT)
}

/// The method and the path, with `*` for each part that is no short, plain word.
fn http(bytes: &[u8]) -> Option<Label> {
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
    let path = format!("{:.200}", parts.join("/"));
    let is_write = !["GET", "HEAD", "OPTIONS"].contains(&method);
    let access = if path == "*" { Access::default() } else { Access::to(&path, is_write) };
    METHODS.contains(&method).then(|| Label { text: Some(format!("{method} {path}")), access })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Labeller;

    const POSTGRES: &[u8] = b"\0\0\0\x12\0\x03\0\0user\0ada\0\0";
    const MYSQL: &[u8] = b"\x04\0\0\x01\x01\0\0\0";

    /// Bytes that begin with `<` come from the server, and those with `+` right after the last.
    fn labels(reads: &[&[u8]]) -> Vec<String> {
        let mut labeller = Labeller::default();
        if reads[0] == MYSQL {
            labeller.answer(b"\x01\0\0\0\x0a");
        }
        let (mut bytes, mut labels) = (Vec::new(), Vec::new());
        for read in reads {
            if let Some(answer) = read.strip_prefix(b"<") {
                labeller.answer(answer);
                continue;
            }
            bytes.extend(read.strip_prefix(b"+").unwrap_or(read));
            while !bytes.is_empty()
                && let Some(piece) = labeller.next(&bytes, read.starts_with(b"+"))
            {
                bytes.drain(..piece.length.min(bytes.len()));
                labels.extend(piece.label);
            }
        }
        labels
    }

    fn packet(payload: &[u8]) -> Vec<u8> {
        [&(payload.len() as u32).to_le_bytes()[..], payload].concat()
    }

    #[test]
    fn mysql_is_read_by_its_packets_however_they_are_cut() {
        let prepare = packet(b"\x16insert into orders values (?)");
        let execute = packet(b"\x17\x07\0\0\0hunter");
        let later = [packet(b"\x19\x06\0\0\0"), execute, packet(b"\x03commit")].concat();
        let expected = ["PREPARE ", "", "COMMIT after "]
            .map(|it| it.to_owned() + "insert into orders values (?)");
        for (start, end) in (1..later.len()).map(|cut| later.split_at(cut)) {
            let prepared = b"<\x0c\0\0\x01\0\x07\0\0\0\0\0\x01\0\0\0\0";
            assert_eq!(labels(&[MYSQL, &prepare, prepared, start, end]), expected);
        }
        let at_once = [prepare, packet(b"\x17\xff\xff\xff\xff")].concat();
        assert_eq!(labels(&[MYSQL, &at_once]), expected[..2]);
        // Compressed packets cannot be cut, but are requests all the same.
        let compressed = [&b"<\x01\0\0\0\x0a"[..], b"\x04\0\0\x01\x20\0\0\0", &at_once];
        assert_eq!(labels(&compressed), ["(binary)"; 2]);
        // Cassandra's first frame looks like a login, and the header of this packet like TLS.
        assert_eq!(labels(&[b"\x04\0\0\x01\x05\0\0\0\0"]), ["(binary)"]);
        let long = packet(&[&b"\x03commit"[..], &[b' '; 0x01_0317 - 7]].concat());
        assert_eq!(labels(&[MYSQL, &long]), ["COMMIT"]);
    }

    #[test]
    fn a_comment_that_mysql_executes_is_no_ping() {
        let requests = [MYSQL, &packet(b"\x03/* ping */"), &packet(b"\x03/*! delete from a */")];
        assert_eq!(labels(&requests), ["(binary)"]);
    }

    #[test]
    fn a_request_needs_no_answer_to_the_one_before_it() {
        assert_eq!(labels(&[b"note", b"put 1", b"+0"]), ["(binary)"; 2]);
        let record = b"\x17\x03\x03\0\x01x";
        assert_eq!(labels(&[&record.repeat(2)]), ["(encrypted)"; 2]);
        let head = b"POST /a HTTP/1.1\r\n";
        assert_eq!(labels(&[head, b"body", b"+GET /b HTTP/1.1\r\n"]), ["POST /a", "GET /b"]);
        let frames = labels(&[head, b"<HTTP/1.1 101 Switching", b"note", b"put"]);
        assert_eq!(frames, ["POST /a", "(binary)", "(binary)"]);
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
    fn every_statement_of_a_request_counts_for_its_data() {
        let mut labeller = Labeller::default();
        labeller.next(POSTGRES, false);
        let mut access = |bytes: &[u8]| labeller.next(bytes, false).unwrap().access;
        assert!(access(&message(b'P', "s1\0update a set b = $1\0")).is_nothing());
        let (bind, query) = (message(b'B', "\0s1\0"), message(b'Q', "select * from c\0"));
        let both = access(&[&bind[..], &message(b'E', "\0"), &query].concat());
        assert!(both.is_known && both.subjects == [("a".into(), true), ("c".into(), false)].into());
        let fetch = [message(b'C', "Ss0\0"), message(b'E', "cursor\0")].concat();
        let late_sync = [message(b'D', "Ss1\0"), message(b'S', "")].concat();
        let long = message(b'Q', &format!("select 1{} from a\0", " ".repeat(1 << 16)));
        for unknown in [message(b'B', "\0s2\0"), fetch, late_sync, long] {
            assert!(!access(&unknown).is_known);
        }
    }

    #[test]
    fn mysql_http_and_tls_show_only_what_is_safe() {
        assert_eq!(
            labels(&[MYSQL, &packet(b"\x03select \"hunter\""), &packet(b"\x17select hunter")]),
            ["select …", "(binary)"]
        );
        assert_eq!(
            labels(&[
                b"PUT /v1/users/a@b/7?key=x HTTP/1.1\r\nCookie: x",
                b"GET http://a:b@c/ HTTP/1.1\r\n",
                b"<",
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
