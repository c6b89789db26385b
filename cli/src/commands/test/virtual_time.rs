//! What `--virtual-time` says when it cannot run a program.

use std::time::Duration;

use leasehold_virtual_time::{Reason, Refusal, Unavailable};

use super::args::Settings;
use crate::exit::Failure;

/// Whether this build can have virtual time.
pub(super) const IS_SUPPORTED: bool = cfg!(all(target_os = "linux", target_arch = "x86_64"));

/// A run in virtual time needs a core after its start too. One that lasts longer than this may be at real speed, and
/// lets the next run start.
pub(super) const TIME_ON_CORE: Duration = Duration::from_secs(5);

/// Puts this process and its future descendants into virtual time.
pub(super) fn enter() -> Result<(), Failure> {
    leasehold_virtual_time::enter().map_err(|why| {
        let other_remedy = match why {
            Unavailable::Platform => "",
            Unavailable::Forbidden(..) => {
                ", or run without a debugger, and in a container with --cap-add SYS_PTRACE"
            }
        };
        Failure::Argument(format!(
            "--virtual-time cannot be used, because {why}; leave it out{other_remedy}"
        ))
    })
}

/// The error, if a process of this run has been refused.
pub(super) fn refusal() -> Option<String> {
    let Refusal { program, reason } = leasehold_virtual_time::refusal()?;
    let remedy = match reason {
        Reason::Feature(_) => "",
        Reason::Peer(_) => {
            "use $REDIS_URL for Redis, name another server's variable with --via, or "
        }
    };
    Some(super::text::shown(&format!("{program} {reason}; {remedy}leave out --virtual-time")))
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
