//! The table `calls` of a description: how the lock's calls differ from those of the library that it names.

use leasehold_protocol::Transport;
use leasehold_world::Settings;
use leasehold_world::lifecycle::{Calls, OnCancel, WorkEnds};
use strum::VariantArray;

use super::fields::{Field, Result};
use super::{Fault, Library};

/// An error has to fit into a line of a trace.
const LONGEST_ERROR: usize = 120;

/// All that the table can change.
struct Behaviour {
    calls: Calls,
    transport: Transport,
    connection_faults: Vec<Fault>,
}

/// A field, its values, and how a value changes the lock.
type Choice = (&'static str, &'static [&'static str], fn(&mut Behaviour, &str));

const CHOICES: [Choice; 11] = [
    ("connection", &["pool", "single"], |lock, value| {
        lock.transport = if value == "pool" { Transport::Pooled } else { Transport::Fifo };
    }),
    ("on_disconnect", &["resend", "fail", "either"], |lock, value| {
        lock.connection_faults = match value {
            "resend" => vec![Fault::Resend],
            "fail" => vec![Fault::Reset],
            _ => vec![Fault::Reset, Fault::Resend],
        };
    }),
    ("acquire_waits_for", &["majority", "all"], |lock, value| {
        lock.calls.acquire_waits_for_all = value == "all";
    }),
    ("renewal_waits_for", &["majority", "all"], |lock, value| {
        lock.calls.extend_returns_early = value == "majority";
    }),
    ("tied_vote", &["fails", "hangs"], |lock, value| lock.calls.hangs_on_ties = value == "hangs"),
    ("retries", &["none", "acquire", "renewal", "both"], |lock, value| {
        lock.calls.retries_acquisition = matches!(value, "acquire" | "both");
        lock.calls.retries_renewal = matches!(value, "renewal" | "both");
    }),
    ("cleanup", &["none", "last_try", "each_try"], |lock, value| {
        lock.calls.acquire_leaves_keys = value == "none";
        lock.calls.releases_each_try = value == "each_try";
    }),
    ("late_reply", &["rejected", "accepted"], |lock, value| {
        lock.calls.accepts_late_replies = value == "accepted";
    }),
    ("renewal_releases", &["never", "on_failure", "on_error"], |lock, value| {
        lock.calls.failed_extend_releases = value == "on_failure";
        lock.calls.extend_error_releases = value == "on_error";
    }),
    ("reports_loss", &["always", "until_stop", "never"], |lock, value| {
        lock.calls.ignores_loss_after_stop = value == "until_stop";
        lock.calls.renews_silently = value == "never";
    }),
    ("work_during_renewal", &["runs", "waits"], |lock, value| {
        lock.calls.suspends_work = value == "waits";
    }),
];

/// The names of all fields of the table.
pub(super) fn fields() -> Vec<&'static str> {
    CHOICES.iter().map(|(field, ..)| *field).chain(["on_cancel", "error"]).collect()
}

/// What the table says beyond the settings.
#[derive(Default)]
pub(super) struct Changes {
    /// What the Redis client does when a connection fails.
    pub(super) connection_faults: Vec<Fault>,
    /// Each choice of the file, as in `connection: single`.
    pub(super) summary: Vec<String>,
}

/// Applies the table to the settings of `library`. `faults` are those that the file lists.
pub(super) fn read(
    table: &Field<'_>,
    library: Library,
    faults: &[Fault],
    settings: &mut Settings,
) -> Result<Changes> {
    let connection_faults = library.preset().faults.clone();
    let Some(tasks) = &mut settings.tasks else {
        if table.is_set() {
            return Err(table.error(
                "Leasehold's real code is checked, so its calls are fixed; remove this table",
            ));
        }
        return Ok(Changes { connection_faults, ..Changes::default() });
    };
    table.has_only(&fields())?;
    let transport = settings.transport.parse().unwrap_or(Transport::Pooled);
    let mut lock = Behaviour { calls: tasks.calls.clone(), transport, connection_faults };
    let mut summary = Vec::new();
    for (field, values, apply) in CHOICES {
        if let Some(value) = table.get(field).choice(values, |name| name)? {
            apply(&mut lock, value);
            summary.push(format!("{field}: {value}"));
        }
    }
    let Behaviour { mut calls, transport, mut connection_faults } = lock;
    read_error(&table.get("error"), &mut calls)?;
    calls.on_cancel = on_cancel(&table.get("on_cancel"), library, faults)?;
    summary.extend(calls.on_cancel.map(|it| format!("on_cancel: {}", it.name())));

    let can_fail_with_a_grant = settings.nodes > 1 || !calls.accepts_late_replies;
    calls.leaves_granted_keys = calls.acquire_leaves_keys && can_fail_with_a_grant;
    // Even a client that resends gives up at last. Without that error, the search would never see the release.
    if calls.renewal_may_release() && !connection_faults.contains(&Fault::Reset) {
        connection_faults.insert(0, Fault::Reset);
    }
    let ends_on_failure = settings.work_ends == Some(WorkEnds::OnFailure) && !calls.renews_silently;
    if calls.suspends_work && !ends_on_failure {
        return Err(table.get("work_during_renewal").error(
            "work that waits for a renewal must end if that fails; set work_ends = \"on_failure\" in \
             [lifecycle] and let the renewer report a loss, or write \"runs\"",
        ));
    }
    // A renewer that sleeps or waits can only begin to do so once the lock is granted.
    calls.waits_from_grant = calls.suspends_work && tasks.renewer_pauses();
    tasks.calls = calls;
    tasks.library = table.is_set().then(|| library.name().to_owned());
    transport.name().clone_into(&mut settings.transport);
    Ok(Changes { connection_faults, summary })
}

fn read_error(field: &Field<'_>, calls: &mut Calls) -> Result<()> {
    if !field.is_set() {
        return Ok(());
    }
    let is_short_line = |text: &&str| {
        (1..=LONGEST_ERROR).contains(&text.chars().count()) && !text.contains(char::is_control)
    };
    let text = field.as_str().filter(is_short_line).ok_or_else(|| {
        field.invalid(format!(
            "is not one line of 1 to {LONGEST_ERROR} characters; write, say, \"lock lost\""
        ))
    })?;
    calls.error = (text != "lock already taken").then(|| text.to_owned());
    Ok(())
}

fn on_cancel(field: &Field<'_>, library: Library, faults: &[Fault]) -> Result<Option<OnCancel>> {
    let given = field.choice(OnCancel::VARIANTS, OnCancel::name)?;
    if faults.contains(&Fault::CancelledAcquisition) {
        return Ok(given.or(library.preset().on_cancel));
    }
    if given.is_some() {
        return Err(
            field.error("has no effect; add \"cancelled_acquisition\" to faults, or remove it")
        );
    }
    Ok(None)
}
