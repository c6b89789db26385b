//! What to change, for each cause.

use crate::words::duration;
use crate::{Cause, Finding, Meaning};

/// The remedy for some findings of one cause.
pub fn advice(cause: Cause, findings: &[&Finding]) -> String {
    let mut text = String::new();
    if let Some(silence) = findings.iter().filter_map(|it| it.longest_silence).max() {
        // Rounded up, so that it does suffice.
        let step = match silence {
            ..1_000_000 => 10_000,
            1_000_000..600_000_000 => 100_000,
            600_000_000..7_200_000_000 => 60_000_000,
            _ => 360_000_000,
        };
        let ttl = duration(((silence + 1_000) / step + 1) * step);
        let silence = duration(silence);
        text += &format!("A TTL of {ttl} would have sufficed: the longest silence was {silence}. ");
    }
    text += remedy(cause);
    let mut evidence = findings.iter().flat_map(|it| &it.examples).flat_map(|it| &it.evidence);
    if evidence.any(|it| it.meaning == Meaning::StoredAgain) {
        text += " Do not let a renewal create a missing key: that hides a loss, and after a release \
                 it blocks others for a TTL.";
    } else if cause == Cause::RenewalAfterOwnRelease {
        text += " If it is the library's own harmless watchdog, as in Redisson: \
                 `--allow renewal_after_own_release`.";
    }
    text
}

/// The part of the [`advice`] that does not depend on the findings.
pub fn remedy(cause: Cause) -> &'static str {
    match cause {
        Cause::TakenAfterExpiry => {
            "Raise the TTL or renew in time, and end the work when the lease ends. Only fencing \
             tokens stop the writes of a paused holder."
        }
        Cause::DeletedByAnothersRelease => {
            "Release with a script that compares the token, not with a plain DEL. Raise the TTL or \
             renew in time, so that leases do not expire during the work."
        }
        Cause::DeletedByThirdParty => {
            "Find the sender by its address in CLIENT LIST. Keep clean-ups and forced unlocks away \
             from held locks, with a key prefix and an ACL."
        }
        Cause::Overwritten => "Acquire only with NX, and give locks a key prefix of their own.",
        Cause::Flushed => {
            "Keep locks on a server that nobody flushes, or deny FLUSHALL, FLUSHDB and SWAPDB with \
             an ACL."
        }
        Cause::RestartedEmpty => {
            "Use `appendonly yes` with `appendfsync always`, or keep a restarted or promoted server \
             away from clients for one TTL. `leasehold doctor` checks the servers."
        }
        Cause::Evicted => "Set `maxmemory-policy noeviction`, or keep locks apart from caches.",
        Cause::ClockJumped => {
            "Let the time service slew the server's clock instead of stepping it."
        }
        Cause::GoneEarly => {
            "Look at evicted_keys, uptime_in_seconds and errorstats in INFO: MONITOR shows no \
             evictions, restarts or refused writes. `leasehold doctor` checks the servers."
        }
        Cause::ServerStalled => {
            "Raise the TTL, or find the stall with SLOWLOG GET and LATENCY DOCTOR: a slow command, a \
             fork, swapping or a paused machine."
        }
        Cause::ExpiredNobodyHolds => {
            "Raise the TTL or renew in time, and look for what held the client up: long work, a \
             blocked event loop, garbage collection or the network."
        }
        Cause::RenewalAfterOwnRelease => {
            "Change the order of calls: cancel the renewer, wait until it has ended, then release."
        }
        Cause::WriteRefused => {
            "Look for OOM, READONLY, MISCONF and NOREPLICAS in INFO errorstats, and retry a failed \
             renewal while the lease lasts."
        }
        Cause::AcquiredAfterOwnRelease => {
            "Send the release on the connection of the attempt, or raise the attempt's timeout."
        }
        Cause::NeverReleased => {
            "Release on every path, also on errors and at shutdown. If the holder crashed, a shorter \
             TTL with renewals frees the lock sooner."
        }
        Cause::LongHold => {
            "If no job takes that long, stop the renewer on every path, and limit the time of a hold."
        }
    }
}
