//! What `--virtual-time` says when it cannot run a program, or cannot skip its waits.

use std::collections::BTreeSet;
use std::time::Duration;

use leasehold_history::words::list;
use leasehold_virtual_time::{Hindrance, Reason, Refusal};

use super::args::Settings;
use crate::exit::Failure;

/// Whether this build can have virtual time.
pub(super) const IS_SUPPORTED: bool = cfg!(all(target_os = "linux", target_arch = "x86_64"));

/// A run in virtual time needs a core after its start too. One that lasts longer than this may be at real speed, and
/// lets the next run start.
pub(super) const TIME_ON_CORE: Duration = Duration::from_secs(5);

/// The error for a process that virtual time cannot follow.
pub(super) fn refused(Refusal { program, reason }: &Refusal) -> String {
    let remedy = match reason {
        Reason::Feature(_) => "",
        Reason::Peer(_) => {
            "use $REDIS_URL for Redis, name another server's variable with --via, or "
        }
    };
    super::text::shown(&format!("{program} {reason}; {remedy}leave out --virtual-time"))
}

/// The note on what has kept the clock from jumping, if anything has.
pub(super) fn note_on_real_speed(hindrances: &BTreeSet<Hindrance>) -> Option<String> {
    let names = hindrances.iter().map(|hindrance| match hindrance {
        Hindrance::Server => "a server of --via".to_owned(),
        Hindrance::Command => "--setup or --verify".to_owned(),
        Hindrance::FileLock => "the lock of a file".to_owned(),
        Hindrance::Peer(address) => format!("an answer from {address}"),
    });
    (!hindrances.is_empty())
        .then(|| format!("time passed at its real speed while runs waited for {}", list(names, 4)))
}

/// How long a run in virtual time may really take. Its own clock stands still while it waits for a disk, for example.
pub(super) fn real_limit(settings: &Settings) -> Option<Duration> {
    settings.virtual_time.then(|| settings.timeout().max(Settings::default().timeout()))
}

pub(super) fn too_slow(limit: Duration) -> Failure {
    Failure::Command(format!(
        "a run in virtual time has taken more than {} of real time; raise --timeout, or leave out --virtual-time",
        humantime::format_duration(limit)
    ))
}
