//! The commented description that `leasehold init` writes.

use super::home_made::CHOICES;
use super::{Library, Preset, VERSION, Work, format_duration};

const RENEWER_AND_STOP: &str = r#"# What your code does when its work is done: cancel, sleep, join, take_mutex, drop_mutex, release.
# If it waits for the renewer to end, write ["cancel", "join", "release"].
stop = ["cancel", "release"]
# What the renewer does at each turn: sleep, wait, check_flag, check_deadline, take_mutex, drop_mutex, extend.
renewer = ["extend"]
# After a failed renewal it may "continue", "quit" while the work goes on, or "stop" the work.
on_failure = "continue"
# If it treats an error or a timeout differently from a refusal, add on_error, and its pause as backoff.
"#;

const WORK: &str = r#"# If the lease is lost, the work ends "at_expiry" by your own clock, "on_failure" of a renewal, or "never".
work_ends = "never"
"#;

const WITH_LOCK: &str = r#"[lifecycle]
# with_lock ends the work when its lease expires. If you keep a guard and do not watch it, write "never".
work_ends = "at_expiry"
"#;

const CALLS: &str = r#"
[calls]
# connection = "single"          # one connection keeps its commands in order; the default is a "pool"
# cleanup = "last_try"           # a failed acquisition sends a release; the default is "none"
# reports_loss = "until_stop"    # the renewer ignores a failure after the stop; the default is "always"
"#;

/// Each option with an example and its meaning.
const OPTIONS: [(&str, &str); 8] = [
    ("tries", "1                  # one try per call; further tries have the same token"),
    ("set_nx_on_extend", "true    # WithSetNXOnExtend"),
    ("fail_fast", "true           # WithFailFast"),
    ("restart_guard", "true    # the default"),
    ("max_ttl", "\"30s\""),
    ("repair", "false"),
    ("max_hold", "\"10m\""),
    ("min_validity", "\"400ms\""),
];

/// A valid description for `library`. Optional fields are commented out.
pub fn template(library: Library) -> String {
    let preset = library.preset();
    let name = library.name();
    let source = &preset.source;
    let left_out: String = preset.leaves_out.iter().map(|it| format!("# - {it}\n")).collect();
    let nodes = if preset.single_node { 1 } else { 3 };
    let optional = if preset.built_in.is_some() { "# " } else { "" };
    let lifecycle = lifecycle(preset);
    let timeout = match preset.calls {
        None => "400ms".to_owned(),
        Some(_) => preset.timeout_ms.map_or("never".to_owned(), |ms| format_duration(ms * 1_000)),
    };
    let options = options(preset);
    let calls = if library == Library::Custom { CALLS } else { "" };
    format!(
        r#"# Describes a lock for `leasehold check`, `sim` and `advise`. Change it to match your code.
# The model follows {source}. It leaves out:
{left_out}version = {VERSION}
library = "{name}"
nodes = {nodes}    # independent Redis servers; replicas do not count
ttl = "8s"
{optional}renew_every = "2s"    # or "never"

# Messages can always be late or lost, connections fail, and clients are paused. More faults: crash, amnesia,
# failover, cancelled_acquisition.
# faults = ["crash"]

{lifecycle}
[timeouts]
# command = "{timeout}"    # the default for how long a call waits for a reply, with all resends

[clocks]
# drift = "200ppm"    # how much too fast or too slow each clock can run
# jump = "5s"         # how far the clock of one server can jump ahead

[options]
{options}{calls}
[properties]
# Known limits of the library are warnings. Deny one to fail on it, or allow it to accept it.
# `leasehold explain` lists their names.
# deny = ["renewal_recreates_key"]
# allow = ["acquired_after_own_release"]
"#
    )
}

fn lifecycle(preset: &Preset) -> String {
    let optional = |function: &str, fields: &str| {
        let table = format!("[lifecycle]\n{fields}");
        let lines = table.lines().map(|line| format!("# {}\n", line.trim_start_matches("# ")));
        format!("# Without this table, {function} runs the work.\n{}", lines.collect::<String>())
    };
    match (&preset.calls, &preset.built_in) {
        (None, _) => WITH_LOCK.to_owned(),
        (Some(_), None) => format!("[lifecycle]\n{RENEWER_AND_STOP}{WORK}"),
        (Some(_), Some(built_in)) if built_in.work == Work::Apart => format!("[lifecycle]\n{WORK}"),
        (Some(_), Some(built_in)) => optional(&built_in.name, &format!("{RENEWER_AND_STOP}{WORK}")),
    }
}

fn options(preset: &Preset) -> String {
    let has = |name: &str| preset.options.iter().any(|option| option == name);
    let retries = preset.calls.as_ref().is_some_and(|calls| calls.retries_acquisition);
    let examples = OPTIONS.iter().filter(|(name, _)| has(name) && (retries || *name != "tries"));
    let choices = CHOICES.iter().filter(|(name, _)| has(name)).filter_map(|(name, values)| {
        let (default, others) = values.split_last()?;
        Some(format!("{name} = {default:?}    # or \"{}\"\n", others.join("\", \"")))
    });
    examples.map(|(name, value)| format!("# {name} = {value}\n")).chain(choices).collect()
}
