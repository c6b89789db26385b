//! JSON settings: the constants of a single search.

use std::path::Path;

use leasehold_model::case::MAX_TICKS;
use leasehold_model::description::{TickMapping, library_defaults, parse_duration};
use leasehold_world::{Faults, Role, Scope, Settings};
use serde_json::{Map, Value};

use super::invalid;
use crate::exit::Failure;
use crate::input::parse_json;

const WHAT: &str = "settings";
const REMEDY: &str = "correct it, or let `leasehold init` write a description of your lock";

/// The fields of [`Settings`] that hold a duration.
const DURATIONS: [&str; 12] = [
    "ttl",
    "drift_floor",
    "renew_every",
    "renew_retry",
    "node_timeout",
    "release_within",
    "min_validity",
    "max_hold",
    "renewal_timeout",
    "restart_delay",
    "replica_clock_ahead",
    "max_ttl",
];

/// Valid settings from a file.
#[derive(Debug)]
pub(crate) struct SettingsFile {
    /// In ticks.
    pub(crate) settings: Settings,
    /// How they were converted, if the file has units.
    pub(crate) mapping: Option<TickMapping>,
    /// Whether the file sets `renew_every`, so that someone must renew.
    pub(crate) expects_renewal: bool,
}

impl SettingsFile {
    pub(super) fn parse(path: &Path, text: &str) -> Result<SettingsFile, Failure> {
        let refuse = |problem: String| invalid(path, line_of(text, &problem), problem);
        let fields: Map<String, Value> = parse_json(path, text, WHAT, REMEDY)?;
        let has_units =
            DURATIONS.iter().any(|name| fields.get(*name).is_some_and(Value::is_string));
        let mut settings = if has_units {
            let mut without_units = text.to_owned();
            let settings = in_microseconds(&fields, &mut without_units).map_err(refuse)?;
            // A map hides a field that is given twice.
            parse_json::<Settings>(path, &without_units, WHAT, REMEDY)?;
            let Faults { node_slips, client_slips, .. } = settings.faults;
            if node_slips > 0 || client_slips > 0 {
                return Err(refuse(
                    "faults: clocks slip by ticks; give all durations in ticks".to_owned(),
                ));
            }
            if settings.replica_clock_ahead > 0 {
                return Err(refuse(
                    "replica_clock_ahead: clocks differ by ticks; give all durations in ticks"
                        .to_owned(),
                ));
            }
            settings
        } else {
            parse_json(path, text, WHAT, REMEDY)?
        };
        if !fields.contains_key("roles") {
            settings.roles = vec![Role { starts: 1, renewals: 1, stops: true, ..Role::default() }];
        }
        let mapping = has_units.then(|| TickMapping::of(&settings));
        if let Some(mapping) = &mapping {
            Scope::new(settings.clone())
                .map_err(|error| refuse(format!("{error} (in microseconds)")))?;
            settings = mapping.apply(&settings);
        }
        check_ticks(&mut settings).map_err(refuse)?;
        Scope::new(settings.clone()).map_err(|error| refuse(error.to_string()))?;
        Ok(SettingsFile { settings, mapping, expects_renewal: fields.contains_key("renew_every") })
    }
}

/// The line of the first field or value that a message names.
fn line_of(text: &str, message: &str) -> usize {
    let words = message.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    let mut quoted = words.map(|word| format!("\"{}\"", word.to_lowercase()));
    1 + quoted.find_map(|word| text.lines().position(|line| line.contains(&word))).unwrap_or(0)
}

/// Reads durations such as `"8s"`. Those that are left out have the defaults of the library.
/// Replaces them by numbers in `source`.
fn in_microseconds(fields: &Map<String, Value>, source: &mut String) -> Result<Settings, String> {
    let mut convert = |name: &str, value: &mut Value| {
        if !value.is_null() && *value != 0 {
            *source = source.replace(&value.to_string(), "1");
            let text = value.as_str().ok_or("has no unit; give one to all durations, or to none");
            *value = text
                .and_then(parse_duration)
                .map_err(|rule| format!("{name}: {value} {rule}"))?
                .into();
        }
        Ok::<(), String>(())
    };
    let mut fields = fields.clone();
    for (name, value) in &mut fields {
        if DURATIONS.contains(&name.as_str()) {
            convert(name, value)?;
        } else if let Some(sleep) = value.get_mut("sleep") {
            convert("sleep", sleep)?;
        } else if let Some(roles) = value.as_array_mut() {
            roles
                .iter_mut()
                .filter_map(|role| role.get_mut("ttl"))
                .try_for_each(|ttl| convert("ttl", ttl))?;
        }
    }
    let ttl =
        fields.get("ttl").and_then(Value::as_i64).ok_or("ttl: is missing; add \"ttl\": \"8s\"")?;
    for (name, default) in library_defaults(1, ttl).durations() {
        fields.entry(name).or_insert((*default).into());
    }
    serde_path_to_error::deserialize(Value::Object(fields))
        .map_err(|error| format!("{error}; {REMEDY}"))
}

/// Clocks in ticks stop at the end of their range, so longer durations would never end.
fn check_ticks(settings: &mut Settings) -> Result<(), String> {
    let remedy = "use fewer ticks, or give all durations a unit, as in \"8s\"";
    for (name, ticks) in settings.durations() {
        if *ticks < 0 {
            return Err(format!("{name}: {ticks} is negative; use 0 to {MAX_TICKS} ticks"));
        } else if *ticks > MAX_TICKS {
            return Err(format!(
                "{name}: {ticks} exceeds the limit of {MAX_TICKS} ticks; {remedy}"
            ));
        }
    }
    let longest_ttl =
        settings.roles.iter().filter_map(|role| role.ttl).fold(settings.ttl, i64::max);
    let wait = longest_ttl + settings.max_ttl.unwrap_or(0) + 2;
    if settings.faults.heals > 0 && wait > MAX_TICKS {
        return Err(format!(
            "heals: checking a wait takes {wait} ticks, and the limit is {MAX_TICKS}; {remedy}"
        ));
    }
    Ok(())
}
