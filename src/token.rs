//! The random token that identifies a lease, and random numbers for delays.

use std::borrow::Cow;

use crate::label::Label;

/// The secret in the keys of a lease: 12 random bytes as 16 characters of standard base64, new
/// for every attempt. Only the tokens of clients that want the same key at the same time must differ. That
/// a billion tokens contain two that are the same has a probability of one in a hundred billion.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Token([u8; 16]);

/// Whoever knows the token can release or adopt the lock.
impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&short_hash(&self.0))
    }
}

impl Token {
    pub(crate) fn from_bytes(bytes: [u8; 12]) -> Token {
        let mut text = [0; 16];
        data_encoding::BASE64.encode_mut(&bytes, &mut text);
        Token(text)
    }

    /// What the keys of the lease store: the token, and the client's label if it has one.
    #[inline]
    pub(crate) fn value(&self, label: Option<&Label>) -> Cow<'_, [u8]> {
        label.map_or(Cow::Borrowed(&self.0), |label| Cow::Owned(label.behind(&self.0)))
    }

    /// The token alone.
    pub(crate) fn text(&self) -> &[u8; 16] {
        &self.0
    }
}

/// A short hash (FNV-1a) of the whole [value](Token::value) of a key. It identifies the lease, but cannot
/// release it.
pub(crate) fn short_hash(value: &[u8]) -> String {
    let hash = |hash: u32, byte: &u8| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193);
    format!("{:08x}", value.iter().fold(0x811c_9dc5, hash))
}

/// The random numbers of a client.
#[derive(Clone, Debug)]
pub(crate) struct Random {
    /// The state of SplitMix64, for delays, which need not be unpredictable.
    state: u64,
    /// Whether tokens follow from the state too.
    #[cfg(feature = "testing")]
    is_simulated: bool,
}

impl Random {
    pub(crate) fn from_system() -> Result<Random, getrandom::Error> {
        let state = getrandom::u64()?;
        Ok(Random {
            state,
            #[cfg(feature = "testing")]
            is_simulated: false,
        })
    }

    #[cfg(feature = "testing")]
    pub(crate) fn simulated(seed: u64) -> Random {
        Random { state: seed, is_simulated: true }
    }

    pub(crate) fn token(&mut self) -> Result<Token, getrandom::Error> {
        let mut bytes = [0; 12];
        #[cfg(feature = "testing")]
        if self.is_simulated {
            for part in bytes.chunks_mut(4) {
                part.copy_from_slice(&self.next().to_le_bytes());
            }
            return Ok(Token::from_bytes(bytes));
        }
        getrandom::fill(&mut bytes)?;
        Ok(Token::from_bytes(bytes))
    }

    /// Uniform over all of `u32`.
    pub(crate) fn next(&mut self) -> u32 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.state;
        mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ mixed >> 31) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::{Random, Token, short_hash};

    #[test]
    fn tokens_are_standard_base64() {
        let text = |bytes| String::from_utf8_lossy(Token::from_bytes(bytes).text()).into_owned();
        assert_eq!(text([0; 12]), "AAAAAAAAAAAAAAAA");
        assert_eq!(text([255; 12]), "////////////////");
        assert_eq!(text(*b"random token"), "cmFuZG9tIHRva2Vu");
    }

    #[test]
    fn short_hashes_are_those_of_fnv_1a() {
        assert_eq!([short_hash(b""), short_hash(b"a")], ["811c9dc5", "e40c292c"]);
    }

    #[test]
    fn tokens_differ() {
        let mut random = Random::from_system().unwrap();
        assert_ne!(random.token(), random.token());
    }
}
