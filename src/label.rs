//! The label by which a holder tells others who it is. Its keys store it behind the token.

use std::sync::Arc;

/// Stands between the token and the label, and has the version of this format. `leasehold-history` reads
/// it too.
const MARKER: &str = ":leasehold-label-1:";

/// The length of the longest label, in bytes.
pub(crate) const LABEL_MAX: usize = 64;

/// A valid label. See [`Builder::label`](crate::Builder::label).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Label(Arc<str>);

/// Why a text cannot be a [label](crate::Builder::label).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LabelError {
    /// It is empty.
    #[error(
        "the label is empty; name the holder, for example by host and process, or set no label"
    )]
    Empty,
    /// It has this many bytes, more than [`Builder::LABEL_MAX`](crate::Builder::LABEL_MAX).
    #[error("a label of {0} bytes is too long; shorten it to at most {LABEL_MAX} bytes")]
    TooLong(usize),
    /// It contains this character, which would disturb the text around it.
    #[error(
        "the label contains U+{:04X}, but control characters, line breaks and marks of text \
         direction are not allowed; remove it",
        u32::from(*.0)
    )]
    Character(char),
}

impl Label {
    pub(crate) fn new(text: &str) -> Result<Label, LabelError> {
        if text.is_empty() {
            return Err(LabelError::Empty);
        }
        if text.len() > LABEL_MAX {
            return Err(LabelError::TooLong(text.len()));
        }
        match text.chars().find(|character| is_forbidden(*character)) {
            Some(character) => Err(LabelError::Character(character)),
            None => Ok(Label(text.into())),
        }
    }

    /// Splits the value of a key into token and label. `None` unless this library could have written it
    /// with a label: any part of another library's value may be secret.
    pub(crate) fn split(value: &[u8]) -> Option<(&str, Label)> {
        let (token, rest) = value.split_at_checked(16)?;
        let label = str::from_utf8(rest.strip_prefix(MARKER.as_bytes())?).ok()?;
        let is_base64 = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/".contains(byte);
        let token = str::from_utf8(token).ok().filter(|_| token.iter().all(is_base64))?;
        Some((token, Label::new(label).ok()?))
    }

    /// The value of a key with `token` and this label.
    pub(crate) fn behind(&self, token: &[u8]) -> Vec<u8> {
        [token, MARKER.as_bytes(), self.0.as_bytes()].concat()
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }
}

fn is_forbidden(character: char) -> bool {
    let sets_direction = matches!(
        character,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    );
    let breaks_line = matches!(character, '\u{2028}' | '\u{2029}');
    let breaks_xml = matches!(character, '\u{fffe}' | '\u{ffff}');
    character.is_control() || sets_direction || breaks_line || breaks_xml
}
