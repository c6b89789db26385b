//! Fuzz tests of the parsers, with inputs of a corpus that are changed at random. No parser may
//! panic or hang, and what it reads must be the same after it is written and read again. An input
//! that once failed is added to the corpus.
//!
//! Similar tests of traces are in `model/world/tests`, and those of the state machine in
//! `src/protocol/properties`. Recordings, the rules of the proxy and its RESP parser also have
//! their own.

use std::fs;
use std::path::Path;

use leasehold::IntoEndpoint;
use leasehold::conformance::parse;
use leasehold_sim::{Profile, Results};
use leasehold_world::{Scope, Settings};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use redis::Value;

/// The inputs for one parser, one on each line. `\r`, `\n`, `\\` and `\xNN` are escaped bytes, and
/// `{N*text}` is `text` repeated `N` times.
fn corpus(name: &str) -> Vec<Vec<u8>> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cli/parsers");
    let text = fs::read_to_string(folder.join(name).with_extension("txt")).unwrap();
    text.lines().map(unescape).collect()
}

fn unescape(line: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut rest = line;
    while let Some(next) = rest.chars().next() {
        let (length, unescaped) = match (next, rest.as_bytes().get(1)) {
            ('\\', Some(b'r')) => (2, vec![b'\r']),
            ('\\', Some(b'n')) => (2, vec![b'\n']),
            ('\\', Some(b'\\')) => (2, vec![b'\\']),
            ('\\', Some(b'x')) => (4, vec![u8::from_str_radix(&rest[2..4], 16).unwrap()]),
            ('{', Some(b'0'..=b'9')) => {
                let (count, text) = rest[1..].split_once('*').unwrap();
                let text = text.split_once('}').unwrap().0;
                let repeated = unescape(text).repeat(count.parse().unwrap());
                (count.len() + text.len() + 3, repeated)
            }
            _ => (next.len_utf8(), rest.as_bytes()[..next.len_utf8()].to_vec()),
        };
        bytes.extend(unescaped);
        rest = &rest[length..];
    }
    bytes
}

#[derive(Clone, Debug)]
enum Change {
    Insert(Index, Vec<u8>),
    Remove(Index, usize),
    Replace(Index, u8),
    Repeat(Index, usize, usize),
    /// Replaces the rest by the end of another input.
    Splice(Index, Index, Index),
}

fn change() -> impl Strategy<Value = Change> {
    let number = select(vec!["-1", "0", "1", "4294967296", "18446744073709551616", "9e99", "\r\n"]);
    let piece = prop_oneof![vec(any::<u8>(), 0..6), number.prop_map(|text| text.into())];
    prop_oneof![
        (any::<Index>(), piece).prop_map(|(at, piece)| Change::Insert(at, piece)),
        (any::<Index>(), 1..12usize).prop_map(|(at, length)| Change::Remove(at, length)),
        (any::<Index>(), any::<u8>()).prop_map(|(at, byte)| Change::Replace(at, byte)),
        (any::<Index>(), 1..12usize, 1..30usize).prop_map(|(at, n, m)| Change::Repeat(at, n, m)),
        (any::<Index>(), any::<Index>(), any::<Index>())
            .prop_map(|(at, other, from)| Change::Splice(at, other, from)),
    ]
}

/// An input of a corpus with up to four changes.
fn inputs(name: &str) -> impl Strategy<Value = Vec<u8>> + use<> {
    let all = corpus(name);
    assert!(!all.is_empty(), "the corpus {name} is empty");
    (select(all.clone()), vec(change(), 0..5)).prop_map(move |(mut input, changes)| {
        for change in changes {
            apply(&mut input, change, &all);
        }
        input
    })
}

fn apply(input: &mut Vec<u8>, change: Change, all: &[Vec<u8>]) {
    let place = |at: Index, input: &Vec<u8>| at.index(input.len() + 1);
    match change {
        Change::Insert(at, piece) => {
            let at = place(at, input);
            input.splice(at..at, piece);
        }
        Change::Remove(at, length) => {
            let at = place(at, input);
            input.drain(at..(at + length).min(input.len()));
        }
        Change::Replace(at, byte) => {
            let at = place(at, input);
            if let Some(old) = input.get_mut(at) {
                *old = byte;
            }
        }
        Change::Repeat(at, length, times) => {
            let at = place(at, input);
            let piece = input[at..(at + length).min(input.len())].repeat(times);
            input.splice(at..at, piece);
        }
        Change::Splice(at, other, from) => {
            input.truncate(place(at, input));
            let other = &all[other.index(all.len())];
            input.extend_from_slice(&other[from.index(other.len() + 1)..]);
        }
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Parses a text and writes the result as text. `None` if the text is invalid.
type RoundTrip = fn(&str) -> Option<String>;

/// Parsers whose output can be parsed again, by the name of the corpus.
const TEXTS: [(&str, RoundTrip); 2] = [
    ("profile", |text| text.parse::<Profile>().ok().map(|it| it.name().to_owned())),
    ("results", |text| {
        serde_json::from_str::<Results>(text).ok().map(|it| serde_json::to_string(&it).unwrap())
    }),
];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4_000))]

    /// A reply is parsed as soon as it is complete, and independently of what follows it.
    #[test]
    #[ignore = "slow"]
    fn replies(bytes in inputs("replies")) {
        let Ok(Some((value, length))) = parse(&bytes) else { return Ok(()) };
        prop_assert!(length <= bytes.len());
        let complete = parse(&bytes[..length]);
        prop_assert!(matches!(&complete, Ok(Some((same, _))) if same_value(same, &value)));
        for end in 0..length.min(64) {
            prop_assert!(!matches!(parse(&bytes[..end]), Ok(Some(_))), "parsed at {} bytes", end);
        }
    }

    #[test]
    #[ignore = "slow"]
    fn texts(
        (name, round_trip, input) in select(TEXTS.to_vec()).prop_flat_map(|(name, round_trip)| {
            inputs(name).prop_map(move |input| (name, round_trip, input))
        })
    ) {
        let Some(written) = round_trip(&text(&input)) else { return Ok(()) };
        prop_assert_eq!(round_trip(&written), Some(written.clone()), "{}", name);
    }

    #[test]
    fn scopes(bytes in inputs("scope")) {
        let Ok(settings) = serde_json::from_slice::<Settings>(&bytes) else { return Ok(()) };
        let Ok(scope) = Scope::new(settings.clone()) else { return Ok(()) };
        prop_assert_eq!(scope.settings(), &settings);
    }

    #[test]
    fn urls(bytes in inputs("urls")) {
        let text = text(&bytes);
        if let Ok(endpoint) = text.as_str().into_endpoint() {
            prop_assert!(!endpoint.name().is_empty());
        }
    }
}

/// Compares replies so that NaN equals NaN.
fn same_value(a: &Value, b: &Value) -> bool {
    format!("{a:?}") == format!("{b:?}")
}

#[test]
fn every_corpus_has_valid_and_invalid_inputs() {
    let check = |name: &str, is_valid: &dyn Fn(&[u8]) -> bool| {
        let valid: Vec<bool> = corpus(name).iter().map(|input| is_valid(input)).collect();
        assert!(valid.contains(&true) && valid.contains(&false), "{name}: {valid:?}");
    };
    check("replies", &|bytes| matches!(parse(bytes), Ok(Some(_))));
    for (name, round_trip) in TEXTS {
        check(name, &|bytes| round_trip(&text(bytes)).is_some());
    }
    check("scope", &|bytes| {
        serde_json::from_slice::<Settings>(bytes).is_ok_and(|it| Scope::new(it).is_ok())
    });
    check("urls", &|bytes| text(bytes).as_str().into_endpoint().is_ok());
}
