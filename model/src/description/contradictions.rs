//! Settles fields of a description that contradict each other, and says which one was used.

use leasehold_world::lifecycle::{OnFailure, Tasks, WorkEnds};

use super::Caution;
use super::fields::{Field, Result};

/// Applies the fields that overrule others to `tasks`, and returns a warning for each field that has lost.
pub(super) fn settle(
    file: &Field<'_>,
    work_ends: Option<WorkEnds>,
    tasks: &mut Tasks,
) -> Result<Vec<Caution>> {
    let mut cautions = after_failed_renewal(file, work_ends, tasks);
    cautions.extend(after_error(file, work_ends, tasks));
    cautions.extend(number_of_tries(file, tasks)?);
    cautions.extend(fail_fast(file, tasks)?);
    Ok(cautions)
}

/// A default is overruled without a warning.
fn overruled(field: &Field<'_>, winner: &str, checked: &str) -> Option<Caution> {
    let text = format!("{} contradicts {winner}, which was used: {checked}", field.assignment()?);
    Some(Caution { name: "contradicting fields", line: field.line(), text })
}

fn after_failed_renewal(
    file: &Field<'_>,
    work_ends: Option<WorkEnds>,
    tasks: &mut Tasks,
) -> Vec<Caution> {
    let on_failure = file.get("lifecycle").get("on_failure");
    let end_of_work = file.get("lifecycle").get("work_ends");
    let ends_on_failure = work_ends == Some(WorkEnds::OnFailure);
    let stops_work = tasks.on_failure == OnFailure::Stop;
    let goes_on = "the work goes on after a failed renewal";
    let mut cautions = Vec::new();
    if tasks.calls.renews_silently {
        let silence = file.get("calls").get("reports_loss").assignment();
        let silence = silence.as_deref().unwrap_or("the library's silence about a lost lease");
        if ends_on_failure {
            cautions.extend(overruled(&end_of_work, silence, goes_on));
        }
        if stops_work {
            tasks.on_failure = OnFailure::Quit;
            cautions.extend(overruled(&on_failure, silence, goes_on));
        }
    } else if ends_on_failure && file.get("renew_every").is_never() {
        tasks.on_failure = OnFailure::Stop;
        let checked = "no renewal can fail, so the work ends only when it is done";
        cautions.extend(overruled(&end_of_work, "renew_every = \"never\"", checked));
    } else if ends_on_failure && !stops_work {
        tasks.on_failure = OnFailure::Stop;
        let checked = "a failed renewal ends both the renewer and the work";
        cautions.extend(overruled(&on_failure, "work_ends = \"on_failure\"", checked));
    } else if stops_work && work_ends == Some(WorkEnds::Never) {
        cautions.extend(overruled(&on_failure, "work_ends = \"never\"", goes_on));
    }
    cautions
}

/// Work that ends only when it is done does not listen to its renewer.
fn after_error(file: &Field<'_>, work_ends: Option<WorkEnds>, tasks: &Tasks) -> Option<Caution> {
    if tasks.on_error != Some(OnFailure::Stop) || work_ends != Some(WorkEnds::Never) {
        return None;
    }
    let on_error = file.get("lifecycle").get("on_error");
    overruled(&on_error, "work_ends = \"never\"", "the work goes on after an error")
}

fn number_of_tries(file: &Field<'_>, Tasks { calls, .. }: &mut Tasks) -> Result<Option<Caution>> {
    let tries = file.get("options").get("tries");
    let retries = file.get("calls").get("retries");
    let has_retries = calls.retries_acquisition || calls.retries_renewal;
    let checked = "each call tries once";
    Ok(match tries.number(u64::MAX, "is not a number from 1 on; write 1 for one try")? {
        Some(1) if has_retries => {
            calls.retries_acquisition = false;
            calls.retries_renewal = false;
            overruled(&retries, "options.tries = 1", checked)
        }
        Some(2..) if !has_retries && retries.is_set() => {
            overruled(&tries, "calls.retries = \"none\"", checked)
        }
        Some(_) | None => None,
    })
}

fn fail_fast(file: &Field<'_>, Tasks { calls, .. }: &mut Tasks) -> Result<Vec<Caution>> {
    if file.get("options").get("fail_fast").flag()? != Some(true) {
        return Ok(Vec::new());
    }
    let waiting_for_all = [
        calls.acquire_waits_for_all.then_some("acquire_waits_for"),
        (!calls.extend_returns_early).then_some("renewal_waits_for"),
    ];
    calls.acquire_waits_for_all = false;
    calls.extend_returns_early = true;
    let warning = |name| {
        overruled(
            &file.get("calls").get(name),
            "options.fail_fast = true",
            "a majority ends the call",
        )
    };
    Ok(waiting_for_all.into_iter().flatten().filter_map(warning).collect())
}
