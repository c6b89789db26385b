//! What the message of a library says about its lock, and how to find out more.

use crate::LockFailure::{
    self, BlockedByOwnKey, Contention, ExpiredNobodyHolds, GoneEarly, KeyHoldsData,
    LateOrRepeatedCommand, LongHold, NeedsAllNodes, NeverReleased, NoTtl, ReleaseFailsJob,
    ReleaseRefused, RenewalAfterOwnRelease, RenewerNeverStops, RestartedEmpty, ServerStalled,
    TakenAfterExpiry, UnbalancedReentry, WaitsForAllNodes, WorksAfterDenial, WriteRefused,
};

/// What a client can tell about a failure. Several causes look the same to it.
#[derive(Debug, PartialEq, Eq)]
pub struct Symptom {
    /// What has happened.
    pub meaning: &'static str,
    /// When there is nothing to fix.
    pub harmless: Option<&'static str>,
    /// The likely causes.
    pub causes: &'static [LockFailure],
    /// What `command` is for.
    pub next_step: &'static str,
    /// The command that tells the causes apart.
    pub command: &'static str,
    /// Whether acquisitions, renewals and releases all fail with the same words.
    pub(super) fits_any_call: bool,
}

const fn seen_in_traffic(meaning: &'static str, causes: &'static [LockFailure]) -> Symptom {
    Symptom {
        meaning,
        harmless: None,
        causes,
        next_step: "Watch each server until it happens again (with MONITOR, which slows it):",
        command: "leasehold diagnose --node redis://HOST --for 10m",
        fits_any_call: false,
    }
}

const fn seen_in_program(meaning: &'static str, causes: &'static [LockFailure]) -> Symptom {
    Symptom {
        next_step: "Play a rival and faults against your program:",
        command: "leasehold test -- COMMAND",
        ..seen_in_traffic(meaning, causes)
    }
}

/// An attempt has failed.
pub const DENIED: Symptom = Symptom {
    harmless: Some(
        "Often harmless: another client has the lock. Look further if nobody is working, or if it \
         does not end.",
    ),
    ..seen_in_traffic(
        "The lock was not granted.",
        &[Contention, NeverReleased, BlockedByOwnKey, NoTtl],
    )
};

pub(super) const REFUSED: Symptom = Symptom {
    harmless: Some(
        "Often harmless when acquiring: that is plain contention. From a renewal or a release, it \
         means that the lock may be lost.",
    ),
    fits_any_call: true,
    ..seen_in_traffic(
        "A call on the lock failed. These words do not say which.",
        &[RenewalAfterOwnRelease, ExpiredNobodyHolds, TakenAfterExpiry],
    )
};

/// A renewal has failed.
pub const NOT_RENEWED: Symptom = Symptom {
    harmless: Some("Harmless to your data if the work had ended by then."),
    ..seen_in_traffic(
        "A renewal failed, so work that goes on may overlap with another holder.",
        &[RenewalAfterOwnRelease, ExpiredNobodyHolds, TakenAfterExpiry, GoneEarly],
    )
};

/// A release has failed.
pub const NOT_RELEASED: Symptom = seen_in_traffic(
    "The release did not find its lock, so the work may have run without it.",
    &[ExpiredNobodyHolds, TakenAfterExpiry, ReleaseRefused, ReleaseFailsJob],
);

/// A holder has found that its lock is gone.
pub const LOST: Symptom = seen_in_traffic(
    "The client no longer had its lock, so another may have worked at the same time.",
    &[ExpiredNobodyHolds, TakenAfterExpiry, GoneEarly],
);

pub(super) const RAN_OUT: Symptom = seen_in_traffic(
    "The lease ran out, or nearly, before a renewal succeeded.",
    &[ExpiredNobodyHolds, TakenAfterExpiry, ServerStalled, WriteRefused],
);

pub(super) const NOT_THE_HOLDER: Symptom = seen_in_program(
    "The caller had no lock: it was denied, has released already, or is another thread than the \
     one that acquired. The library noticed that without asking Redis.",
    &[WorksAfterDenial, RenewalAfterOwnRelease, RenewerNeverStops],
);

pub(super) const LOCKED_TWICE: Symptom = seen_in_traffic(
    "The holder asked for its own lock again: calls are nested, or a release was skipped.",
    &[UnbalancedReentry, NeverReleased, BlockedByOwnKey],
);

pub(super) const HELD_TOO_LONG: Symptom = seen_in_traffic(
    "The lease has reached the limit in your settings, so the lock is not renewed any more.",
    &[LongHold, RenewerNeverStops, TakenAfterExpiry],
);

pub(super) const WITHOUT_TTL: Symptom = Symptom {
    next_step: "Look at the key:",
    command: "leasehold status --node redis://HOST --key KEY",
    ..seen_in_traffic("The key of the lock never expires.", &[NoTtl, KeyHoldsData])
};

pub(super) const NO_ANSWER: Symptom = Symptom {
    next_step: "Check that each server can be reached, answers in time and accepts writes:",
    command: "leasehold doctor --node redis://HOST",
    ..seen_in_traffic(
        "A server was out of reach, too slow, or answered with an error. The rest of the message \
         often says which.",
        &[LateOrRepeatedCommand, WriteRefused, WaitsForAllNodes, NeedsAllNodes],
    )
};

pub(super) const GUARDED: Symptom = Symptom {
    meaning: "The restart guard ignores a server until the leases that it may have lost are over.",
    harmless: Some("Harmless if you know of a restart or a failover: it ends by itself."),
    causes: &[RestartedEmpty],
    ..NO_ANSWER
};

pub(super) const CLOSED: Symptom = Symptom {
    harmless: Some("Often harmless while the program shuts down."),
    ..seen_in_program(
        "The lock's client was used after it had been closed.",
        &[RenewerNeverStops, NeverReleased],
    )
};
