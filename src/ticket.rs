//! The ticket of a lock that was handed over, and its text.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use crate::key::Key;
use crate::label::Label;

/// The first field of the text, with the version of its format.
const FORMAT: &str = "leasehold-ticket-1";
/// The format with a label behind the token.
const LABELLED_FORMAT: &str = "leasehold-ticket-2";

/// Before the milliseconds, if the giver had a fencing token.
const FENCED: &str = "+";

/// The right to [adopt](crate::Lock::adopt) a lock that was [handed over](crate::Guard::hand_over).
///
/// Send it to the other process as text, with `to_string` and `parse`. Whoever knows the text can take
/// the lock, so do not log it. `Debug` and errors do not show the secret part.
#[derive(Clone, PartialEq, Eq)]
#[must_use = "unless the ticket is adopted, the lock stays taken until it expires"]
pub struct Ticket {
    pub(crate) key: Key,
    /// The value of the keys. The giver's token, which is longer in the first release, and its label.
    pub(crate) value: Arc<str>,
    remaining_ms: u64,
    /// Whether the giver had a fencing token.
    pub(crate) is_fenced: bool,
}

impl Ticket {
    pub(crate) fn new(key: Key, value: &[u8], remaining: Duration) -> Ticket {
        let value = String::from_utf8_lossy(value).into();
        let remaining_ms = remaining.as_millis().try_into().unwrap_or(u64::MAX);
        Ticket { key, value, remaining_ms, is_fenced: false }
    }

    /// The key. The keys of a lock of several keys are separated by commas.
    pub fn key(&self) -> &str {
        self.key.display_name()
    }

    /// All keys of the lock.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &str> {
        self.key.names()
    }

    /// How long the lease was still valid when it was handed over: the time to adopt it. Safety does not
    /// depend on it, because a ticket that comes too late is refused.
    pub fn remaining_at_handover(&self) -> Duration {
        Duration::from_millis(self.remaining_ms)
    }
}

impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ticket").field("key", &self.key()).finish_non_exhaustive()
    }
}

/// A key or label may contain colons, so its length in bytes comes first.
impl fmt::Display for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match Label::split(self.value.as_bytes()) {
            None => write!(f, "{FORMAT}:{}", self.value)?,
            Some((token, label)) => {
                let label = label.as_str();
                write!(f, "{LABELLED_FORMAT}:{token}:{}:{label}", label.len())?;
            }
        }
        write!(f, ":{}{}", if self.is_fenced { FENCED } else { "" }, self.remaining_ms)?;
        self.keys().try_for_each(|key| write!(f, ":{}:{key}", key.len()))
    }
}

/// The text is not that of a [`Ticket`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid ticket: {0}; pass on the whole text that the giver got, unchanged")]
#[non_exhaustive]
pub struct ParseTicketError(&'static str);

const TRUNCATED: ParseTicketError = ParseTicketError("its end is missing");

/// Ignores white space around the text, such as the end of a line.
impl FromStr for Ticket {
    type Err = ParseTicketError;

    fn from_str(text: &str) -> Result<Ticket, ParseTicketError> {
        let text = text.trim_start_matches(|it: char| it.is_whitespace() || it == '\u{feff}');
        let Some((format @ (FORMAT | LABELLED_FORMAT), rest)) = text.split_once(':') else {
            return Err(ParseTicketError(
                "it does not begin with \"leasehold-ticket-1:\" or \"leasehold-ticket-2:\"",
            ));
        };
        let (token, rest) = rest.split_once(':').ok_or(TRUNCATED)?;
        // Otherwise a ticket could overwrite any string whose value is known.
        let is_base64 = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte);
        if !matches!(token.len(), 16 | 24) || !token.bytes().all(is_base64) {
            return Err(ParseTicketError("its token is damaged"));
        }
        let (value, rest) =
            if format == FORMAT { (token.into(), rest) } else { with_label(token, rest)? };
        let is_fenced = rest.starts_with(FENCED);
        let (remaining_ms, mut rest) = number(rest)?;
        let mut keys = Vec::new();
        loop {
            let (key, after) = counted_text(rest)?;
            keys.push(key);
            match after.strip_prefix(':') {
                Some(more) => rest = more,
                None if after.trim().is_empty() => break,
                None => return Err(ParseTicketError("there is more text after its last key")),
            }
        }
        let key = Key::several(keys).ok_or(TRUNCATED)?;
        Ok(Ticket { key, value, remaining_ms, is_fenced })
    }
}

/// Parses the label. Returns the value of the giver's keys, and the text of the next fields.
fn with_label<'a>(token: &str, text: &'a str) -> Result<(Arc<str>, &'a str), ParseTicketError> {
    const DAMAGED: ParseTicketError = ParseTicketError("its label is damaged");
    let (label, rest) = counted_text(text)?;
    let value = Label::new(label).map_err(|_| DAMAGED)?.behind(token.as_bytes());
    Label::split(&value).ok_or(ParseTicketError("its token is damaged"))?;
    Ok((String::from_utf8_lossy(&value).into(), rest.strip_prefix(':').ok_or(DAMAGED)?))
}

/// Parses a length and a text of that length, and returns what follows.
fn counted_text(text: &str) -> Result<(&str, &str), ParseTicketError> {
    let (length, rest) = number(text)?;
    rest.split_at_checked(length).ok_or(TRUNCATED)
}

/// Parses the next field, and returns the text after it.
fn number<T: FromStr>(text: &str) -> Result<(T, &str), ParseTicketError> {
    let (digits, rest) = text.split_once(':').ok_or(TRUNCATED)?;
    Ok((digits.parse().map_err(|_| ParseTicketError("a number in it is damaged"))?, rest))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::token::Token;

    const TEXT: &str = "leasehold-ticket-1:AAAAAAAAAAAAAAAA:1500:9:orders:42";

    #[test]
    fn the_text_is_stable_and_may_end_a_line() {
        let (token, remaining) = (Token::from_bytes([0; 12]), Duration::from_millis(1_500));
        let ticket = Ticket::new(Key::one("orders:42"), token.text(), remaining);
        assert_eq!(ticket.to_string(), TEXT);
        assert_eq!(format!("\u{feff} {TEXT}\r\n").parse().as_ref(), Ok(&ticket));
        assert!(!format!("{ticket:?}").contains("AAAA"));
    }

    #[test]
    fn a_ticket_of_the_first_release_is_read() {
        let text = "leasehold-ticket-1:AAAAAAAAAAAAAAAAAAAAAA==:1500:9:orders:42";
        assert_eq!(text.parse::<Ticket>().unwrap().to_string(), text);
    }

    #[test]
    fn a_damaged_ticket_is_refused_with_the_reason() {
        assert!((0..TEXT.len()).all(|cut| TEXT[..cut].parse::<Ticket>().is_err()));
        for (from, to, reason) in [
            ("ticket-1", "ticket-12", "does not begin"),
            ("AAAAAAAAAAAAAAAA", "true", "token"),
            ("1500", "-1", "number"),
            (":9:", ":10:", "end is missing"),
            (":9:", ":8:", "more text"),
        ] {
            let error = TEXT.replace(from, to).parse::<Ticket>().unwrap_err().to_string();
            assert!(error.contains(reason) && !error.contains("AAAA"), "{error}");
        }
    }

    #[test]
    fn a_ticket_with_a_label_has_its_own_format() {
        let text = "leasehold-ticket-2:AAAAAAAAAAAAAAAA:5:web:3:1500:9:orders:42";
        let ticket = text.parse::<Ticket>().unwrap();
        assert_eq!(&*ticket.value, "AAAAAAAAAAAAAAAA:leasehold-label-1:web:3");
        assert_eq!(ticket.to_string(), text);
        assert!((0..text.len()).all(|cut| text[..cut].parse::<Ticket>().is_err()));
        for (from, to, reason) in [
            ("AAAAAAAAAAAAAAAA", "AAAAAAAAAAAAAAAAAAAAAA==", "token"),
            (":5:", ":4:", "label"),
            ("5:web:3", "0:", "label"),
            ("web", "w\nb", "label"),
        ] {
            let error = text.replace(from, to).parse::<Ticket>().unwrap_err().to_string();
            assert!(error.contains(reason) && !error.contains("AAAA"), "{error}");
        }
    }

    proptest! {
        #[test]
        fn any_keys_are_read_back(keys in proptest::collection::vec("(?s).{0,12}", 1..4), bytes: [u8; 12], label in proptest::option::of("[ -~é:]{1,32}")) {
            let label = label.map(|label| Label::new(&label).unwrap());
            let key = Key::several(keys).unwrap();
            let ticket = Ticket::new(key, &Token::from_bytes(bytes).value(label.as_ref()), Duration::from_secs(1));
            prop_assert_eq!(ticket.to_string().parse(), Ok(ticket));
        }
    }
}
