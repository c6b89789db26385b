//! The text of a pin. Users store it in their tests, so every version of it must stay readable.
//!
//! ```text
//! v1 seed 17; hold request, at DEL lock:*, last, until granted + 3 ms; pause, at GET stock, same process, for 20 ms
//! ```
//!
//! `docs/internals/seeds.md` lists the fields.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use super::fault::{DATA_SERVER, End, Kind};
use super::pin::{Pin, PinnedFault, Target};
use super::requests::RequestKind;
use super::texts::shown;
use crate::testing::Direction::{Reply, Request};

/// What would end a field, or a string literal of Rust.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%').add(b',').add(b';').add(b'"').add(b'\\');

/// The faults without a number.
const KINDS: [(&str, Kind); 10] = [
    ("hold request", Kind::Slow(Request)),
    ("hold reply", Kind::Slow(Reply)),
    ("break before request", Kind::Break(Request)),
    ("break before reply", Kind::Break(Reply)),
    ("cut off", Kind::Partition),
    ("isolate", Kind::Isolation),
    ("pause", Kind::Pause),
    ("kill", Kind::Kill),
    ("restart", Kind::Restart { keeps_data: true }),
    ("restart without data", Kind::Restart { keeps_data: false }),
];

impl fmt::Display for Pin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "v1 seed {}", self.seed)?;
        self.faults.iter().try_for_each(|fault| write!(f, "; {}", fields(fault).join(", ")))
    }
}

fn fields(fault: &PinnedFault) -> Vec<String> {
    let mut fields = Vec::new();
    fields.extend(KINDS.iter().filter(|it| it.1 == fault.kind).map(|it| it.0.to_owned()));
    if let Kind::Delay { longest_ms } = fault.kind {
        fields.push(format!("delay up to {longest_ms} ms"));
    } else if let Kind::NodeDrift { ppm } = fault.kind {
        fields.push(format!("node drift {ppm} ppm"));
    } else if let Kind::ClientDrift { ppm } = fault.kind {
        fields.push(format!("client drift {ppm} ppm"));
    }
    if let Some(Target { request, has_same_sender, skip }) = &fault.at {
        fields.push(format!("at {}", escaped(&request.name)));
        fields.push(match &request.next {
            Some(next) => format!("then {}", escaped(next)),
            None => "last".to_owned(),
        });
        if let Some(is_same) = *has_same_sender {
            fields.push(if is_same { "same process" } else { "other process" }.to_owned());
        }
        if *skip > 0 {
            fields.push(format!("skip {skip}"));
        }
    }
    if fault.after_ms > 0 {
        fields.push(format!("after {} ms", fault.after_ms));
    }
    if let Some(process) = fault.process {
        fields.push(format!("process {process}"));
    }
    if !fault.nodes.is_empty() {
        let name =
            |&node: &usize| if node == DATA_SERVER { "data".to_owned() } else { node.to_string() };
        fields.push(format!("on {}", Vec::from_iter(fault.nodes.iter().map(name)).join(" ")));
    }
    match fault.end {
        End::Fixed if fault.lasts_ms == 0 => {}
        End::Fixed => fields.push(format!("for {} ms", fault.lasts_ms)),
        End::Granted(ms) => fields.push(format!("until granted + {ms} ms")),
        End::BeforeExpiry(ms) => fields.push(format!("until expiry - {ms} ms")),
        End::NextRequest(ms) => fields.push(format!("until next request + {ms} ms")),
        End::AfterExpiry(ms) => fields.push(format!("until expiry + {ms} ms")),
    }
    fields
}

/// White space around a field does not count, so a name must not end with it.
fn escaped(name: &str) -> String {
    let inner = name.trim_end_matches(' ');
    utf8_percent_encode(inner, ESCAPED).to_string() + &"%20".repeat(name.len() - inner.len())
}

impl FromStr for Pin {
    /// What is wrong.
    type Err = String;

    fn from_str(text: &str) -> Result<Pin, String> {
        let mut parts = text.split(';').map(str::trim);
        let head = parts.next().unwrap_or_default();
        let Some(seed) = between(head, "v1 seed ", "") else {
            let version = head.split(' ').next().and_then(|word| between::<u64>(word, "v", ""));
            return Err(match version {
                Some(version @ 2..) => {
                    format!("it has version {version}, which needs a later Leasehold")
                }
                _ => "it does not begin with `v1 seed` and a number".to_owned(),
            });
        };
        Ok(Pin { seed, faults: parts.map(parse_fault).collect::<Result<_, _>>()? })
    }
}

fn parse_fault(text: &str) -> Result<PinnedFault, String> {
    let mut fields = text.split(',').map(str::trim);
    let name = fields.next().unwrap_or_default();
    let kind = parse_kind(name).ok_or_else(|| format!("`{}` is no fault", shown(name)))?;
    let mut fault = PinnedFault {
        kind,
        at: None,
        after_ms: 0,
        process: None,
        nodes: Vec::new(),
        lasts_ms: 0,
        end: End::Fixed,
    };
    for field in fields {
        parse_field(field, &mut fault).ok_or_else(|| {
            format!("`{}` is no field of a fault, or is out of place", shown(field))
        })?;
    }
    let is_client_drift = matches!(kind, Kind::ClientDrift { .. });
    let has_length = fault.lasts_ms > 0 || fault.end != End::Fixed;
    let lacks = if is_client_drift {
        (fault.process.is_none() || fault.at.is_some()).then_some("`process`, and no `at`")
    } else if fault.at.is_none() {
        Some("`at` and a request")
    } else if kind == Kind::Kill && fault.end != End::Fixed {
        Some("`for`, and no `until`")
    } else {
        (!has_length && !matches!(kind, Kind::Break(_))).then_some("`for` or `until`")
    };
    lacks.map_or(Ok(fault), |lacks| Err(format!("`{name}` needs {lacks}")))
}

fn parse_kind(text: &str) -> Option<Kind> {
    let plain = KINDS.iter().find(|(name, _)| *name == text).map(|(_, kind)| *kind);
    plain
        .or_else(|| Some(Kind::Delay { longest_ms: milliseconds(text, "delay up to ")? }))
        .or_else(|| Some(Kind::NodeDrift { ppm: between(text, "node drift ", " ppm")? }))
        .or_else(|| Some(Kind::ClientDrift { ppm: between(text, "client drift ", " ppm")? }))
}

fn parse_field(field: &str, fault: &mut PinnedFault) -> Option<()> {
    let (word, rest) = field.split_once(' ').unwrap_or((field, ""));
    let name = || percent_decode_str(rest).decode_utf8().ok().map(Arc::from);
    match (word, rest) {
        ("at", _) if !rest.is_empty() => {
            let request = RequestKind { name: name()?, next: None };
            fault.at = Some(Target { request, has_same_sender: None, skip: 0 });
        }
        ("then", _) => fault.at.as_mut()?.request.next = Some(name()?),
        ("last", "") => fault.at.as_mut()?.request.next = None,
        ("same" | "other", "process") => fault.at.as_mut()?.has_same_sender = Some(word == "same"),
        ("skip", _) => fault.at.as_mut()?.skip = rest.parse().ok()?,
        ("after", _) => fault.after_ms = milliseconds(rest, "")?,
        ("process", _) => fault.process = Some(rest.parse().ok()?),
        ("on", _) => {
            let node =
                |word: &str| if word == "data" { Some(DATA_SERVER) } else { word.parse().ok() };
            fault.nodes = rest.split(' ').map(node).collect::<Option<_>>()?;
        }
        ("for", _) => fault.lasts_ms = milliseconds(rest, "")?,
        ("until", _) => {
            fault.end = (milliseconds(rest, "granted + ").map(End::Granted))
                .or_else(|| milliseconds(rest, "next request + ").map(End::NextRequest))
                .or_else(|| milliseconds(rest, "expiry - ").map(End::BeforeExpiry))
                .or_else(|| milliseconds(rest, "expiry + ").map(End::AfterExpiry))?;
        }
        _ => return None,
    }
    Some(())
}

/// At most 49 days, so that no sum of times overflows.
fn milliseconds(text: &str, before: &str) -> Option<u64> {
    between::<u32>(text, before, " ms").map(u64::from)
}

fn between<T: FromStr>(text: &str, before: &str, after: &str) -> Option<T> {
    text.strip_prefix(before)?.strip_suffix(after)?.parse().ok()
}
