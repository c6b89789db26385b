//! A log in the files of `--keep-logs`, which have a list of events for each copy. For `#[serde(with)]`.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{End, Entry, Event, Events, Key, Log, Logged, Micros};
use crate::Traffic;

/// The first copy, with what concerns the whole run.
#[derive(Default, Serialize, Deserialize)]
struct Layout {
    events: Vec<(Micros, Event)>,
    until: Micros,
    end: End,
    logged: Vec<Logged>,
    sure_locks: Vec<Key>,
    scripts: Vec<Vec<u8>>,
    traffic: Option<Box<Traffic>>,
    #[serde(default)]
    are_keys_permanent: bool,
    others: Vec<Layout>,
}

pub(crate) fn serialize<S: Serializer>(log: &Log, serializer: S) -> Result<S::Ok, S::Error> {
    let of_copy = |copy| Layout {
        events: log.of_copy(copy).events().map(|(at, event)| (at, event.clone())).collect(),
        until: log.until,
        end: log.end,
        ..Layout::default()
    };
    let layout = Layout {
        logged: log.logged.clone(),
        sure_locks: log.sure_locks.clone(),
        scripts: log.scripts.clone(),
        traffic: log.traffic.clone(),
        are_keys_permanent: log.are_keys_permanent,
        others: (1..log.copy_count()).map(of_copy).collect(),
        ..of_copy(0)
    };
    layout.serialize(serializer)
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Log, D::Error> {
    let Layout {
        events,
        until,
        end,
        logged,
        sure_locks,
        scripts,
        traffic,
        are_keys_permanent,
        others,
    } = Layout::deserialize(deserializer)?;
    let mut entries = Log::of(events).entries;
    for (copy, other) in (1..).zip(others) {
        entries.extend(other.events.into_iter().map(|(at, event)| Entry { at, copy, event }));
    }
    entries.sort_by_key(|entry| entry.at);
    Ok(Log {
        entries,
        until,
        end,
        logged,
        sure_locks,
        scripts,
        traffic,
        are_keys_permanent,
        ..Log::default()
    })
}
