//! The table `lifecycle` of a description: the user's own renewer and stop.

use leasehold_world::Lifecycle;
use leasehold_world::lifecycle::{Backoff, OnFailure, Operation, Tasks, WorkEnds};
use strum::VariantArray;

use super::fields::{Field, Result};

pub(super) const FIELDS: [&str; 9] = [
    "renewer",
    "stop",
    "sleep",
    "on_failure",
    "on_error",
    "backoff",
    "max_backoff",
    "stop_ends_backoff",
    "work_ends",
];

/// What the file leaves out is as in `detached`: a default that passed would say nothing about the
/// user's code.
pub(super) fn read(table: &Field<'_>) -> Result<Tasks> {
    if table.as_str().is_some() {
        let presets = [Lifecycle::Detached, Lifecycle::Sleep, Lifecycle::DoubleCheck];
        let named = table.choice(&presets, Lifecycle::name)?;
        return Ok(named.and_then(Lifecycle::preset).unwrap_or_default());
    }
    table.has_only(&FIELDS)?;
    let default = Lifecycle::Detached.preset().unwrap_or_default();
    let renewer = table.get("renewer").list(&Operation::OF_RENEWER, Operation::name)?;
    let stop = table.get("stop").list(&Operation::OF_STOP, Operation::name)?;
    let on_failure = table.get("on_failure").choice(OnFailure::VARIANTS, OnFailure::name)?;
    let tasks = Tasks {
        renewer: renewer.unwrap_or(default.renewer),
        stop: stop.unwrap_or(default.stop),
        sleep: table.get("sleep").duration()?,
        on_failure: on_failure.unwrap_or(default.on_failure),
        on_error: table.get("on_error").choice(OnFailure::VARIANTS, OnFailure::name)?,
        backoff: backoff(table)?,
        ..Tasks::default()
    };
    if tasks.sleep.is_some() && !tasks.stop.contains(&Operation::Sleep) {
        return Err(table.get("sleep").error("has no effect; add \"sleep\" to stop, or remove it"));
    }
    Ok(tasks)
}

fn backoff(table: &Field<'_>) -> Result<Option<Backoff>> {
    let longest = table.get("max_backoff");
    let ends_at_stop = table.get("stop_ends_backoff");
    let Some(first) = table.get("backoff").duration()? else {
        return match [longest, ends_at_stop].iter().find(|field| field.is_set()) {
            Some(field) => Err(field.error("has no effect; set backoff, or remove it")),
            None => Ok(None),
        };
    };
    Ok(Some(Backoff {
        first,
        longest: longest.duration()?.unwrap_or(first),
        ends_at_stop: ends_at_stop.flag()?.unwrap_or(false),
    }))
}

/// Refuses a renewer that does not fit the other fields, once their contradictions are settled.
pub(super) fn ensure_fits(
    table: &Field<'_>,
    tasks: &Tasks,
    work_ends: Option<WorkEnds>,
) -> Result<()> {
    if tasks.calls.suspends_work && tasks.after_error() != OnFailure::Stop {
        return Err(table.get("on_error").invalid(
            "is not possible for work that waits for its renewal; remove it, and describe further \
             tries with retries = \"renewal\" in [calls]",
        ));
    }
    if tasks.backoff.is_some() && tasks.after_error() != OnFailure::Continue {
        return Err(table.get("backoff").error(
            "has no effect, because an error ends the renewer; set on_error = \"continue\", or remove it",
        ));
    }
    if tasks.renewer.contains(&Operation::CheckDeadline) && work_ends != Some(WorkEnds::AtExpiry) {
        return Err(table.get("renewer").error(
            "\"check_deadline\" needs work_ends = \"at_expiry\"; if the work does not read the clock, \
             remove this step",
        ));
    }
    Ok(())
}
