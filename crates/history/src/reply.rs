//! What a server has answered, as far as that matters to a lock.

/// The reply to a [`Request`](crate::Request). A list stands for its first item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// Nil, false, or an empty list.
    Nil,
    Negative,
    Zero,
    /// The number 1, true, or a status such as `OK`.
    One,
    /// A number above 1.
    Many,
    /// A string.
    Value(Vec<u8>),
    /// The first word of an error.
    Error(Vec<u8>),
}

/// The server has these errors for a command that it does not run. Others come from a script.
const REJECTIONS: [&str; 15] = [
    "NOSCRIPT",
    "OOM",
    "READONLY",
    "MISCONF",
    "NOREPLICAS",
    "LOADING",
    "BUSY",
    "MASTERDOWN",
    "MOVED",
    "ASK",
    "TRYAGAIN",
    "CLUSTERDOWN",
    "NOAUTH",
    "NOPERM",
    "EXECABORT",
];

impl Reply {
    pub fn number(number: i64) -> Reply {
        match number {
            ..0 => Reply::Negative,
            0 => Reply::Zero,
            1 => Reply::One,
            2.. => Reply::Many,
        }
    }

    /// The reply for the text of an error. Only a code of Redis is kept: a script may put anything there.
    pub fn error(text: &[u8]) -> Reply {
        let words = || text.split(|byte| !byte.is_ascii_alphabetic());
        // Redis 6 wraps the error of a call in one of its own.
        let mut codes = REJECTIONS.iter().chain(&["WRONGTYPE"]).map(|code| code.as_bytes());
        Reply::Error(
            codes.find(|code| words().any(|word| word == *code)).unwrap_or(b"ERR").to_vec(),
        )
    }

    /// Whether it is what commands and most scripts answer when they have done their work.
    pub(crate) fn is_positive(&self) -> bool {
        matches!(self, Reply::One | Reply::Many | Reply::Value(_))
    }

    pub(crate) fn is_ok(&self) -> bool {
        matches!(self, Reply::Value(value) if value == b"OK")
    }

    /// Whether the server has not run the command.
    pub(crate) fn is_rejection(&self) -> bool {
        self.is_error(&REJECTIONS)
    }

    /// Whether clients just send the command again, in another form or to another server.
    pub(crate) fn is_redirection(&self) -> bool {
        self.is_error(&["NOSCRIPT", "MOVED", "ASK", "TRYAGAIN", "NOAUTH", "EXECABORT"])
    }

    pub(crate) fn is_error(&self, codes: &[&str]) -> bool {
        matches!(self, Reply::Error(error) if codes.iter().any(|code| code.as_bytes() == error))
    }

    /// Its name in a log, and its text if it has one.
    pub(crate) fn words(&self) -> [&[u8]; 2] {
        match self {
            Reply::Nil => [b"nil", b""],
            Reply::Negative => [b"negative", b""],
            Reply::Zero => [b"0", b""],
            Reply::One => [b"1", b""],
            Reply::Many => [b"many", b""],
            Reply::Value(value) => [b"value", value],
            Reply::Error(code) => [b"error", code],
        }
    }

    /// The reverse of [`words`](Self::words).
    pub(crate) fn parse(name: &[u8], text: &[u8]) -> Option<Reply> {
        let with_text = [Reply::Value(text.to_vec()), Reply::Error(text.to_vec())];
        let all = [Reply::Nil, Reply::Negative, Reply::Zero, Reply::One, Reply::Many];
        all.into_iter().chain(with_text).find(|reply| reply.words()[0] == name)
    }
}
