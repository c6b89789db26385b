//! The label that the `leasehold` library may store behind its token. `src/label.rs` defines the format.

const TOKEN_LENGTH: usize = 16;
const MARKER: &[u8] = b":leasehold-label-1:";
const LABEL_MAX: usize = 64;

/// The label in a value of exactly that format. Any part of another value may be secret.
pub(crate) fn label(value: &[u8]) -> Option<&str> {
    let (token, rest) = value.split_at_checked(TOKEN_LENGTH)?;
    let label = str::from_utf8(rest.strip_prefix(MARKER)?).ok()?;
    let is_valid = token.iter().all(|byte| byte.is_ascii_alphanumeric() || b"+/".contains(byte))
        && (1..=LABEL_MAX).contains(&label.len())
        && !label.contains(is_forbidden);
    is_valid.then_some(label)
}

/// A value with this label, and the start of `hash` for its token.
pub(crate) fn with_hashed_token(hash: sha1_smol::Digest, label: &str) -> Vec<u8> {
    [&hash.to_string().as_bytes()[..TOKEN_LENGTH], MARKER, label.as_bytes()].concat()
}

fn is_forbidden(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}')
        || matches!(character, '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}')
}
