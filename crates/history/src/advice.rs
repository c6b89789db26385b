//! What to change, for each cause.

use crate::words::duration;
use crate::{Cause, Clue, Finding, Meaning};

/// The remedy for some findings of one cause.
pub fn advice(cause: Cause, findings: &[&Finding]) -> String {
    let mut text = String::new();
    let examples = || findings.iter().flat_map(|finding| &finding.examples);
    let mut clues: Vec<&str> =
        examples().filter_map(|example| example.clue.as_ref().map(hint)).collect();
    clues.sort_unstable();
    clues.dedup();
    let silence = findings.iter().filter_map(|finding| finding.longest_silence).max();
    if let Some(silence) = silence.filter(|_| cause != Cause::ServerStalled) {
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
    clues.iter().for_each(|clue| text += &format!("{clue} "));
    let was_punctual =
        silence.is_none() && examples().any(|example| example.clue == Some(Clue::RenewalRejected));
    text += remedy(if was_punctual { Cause::WriteRefused } else { cause });
    let mut evidence = examples().flat_map(|example| &example.evidence);
    if cause == Cause::NoTtl && !findings.is_empty() {
        text += " Delete the key that is stuck, once its holder has gone.";
    } else if evidence.any(|line| line.meaning == Meaning::StoredAgain) {
        text += " Do not let a renewal create a missing key: that hides a loss, and after a release \
                 it blocks others for a TTL.";
    } else if cause == Cause::RenewalAfterOwnRelease {
        text += " If it is the library's own harmless watchdog, as in Redisson: \
                 `--allow renewal_after_own_release`.";
    }
    text
}

fn hint(clue: &Clue) -> &'static str {
    match clue {
        Clue::OtherEncoding => {
            "The key stores the token in another encoding: turn off the serializer or compression for locks."
        }
        Clue::OtherThread => {
            "The token names another thread of the holder's process: unlock on the thread that locked."
        }
        Clue::OtherKey(..) => {
            "The token went to another key or database: use the same prefix and connection in scripts."
        }
        Clue::OtherToken => {
            "The holder's connection presented another token: keep the one that acquired."
        }
        Clue::Reentry => {
            "The holder has unlocked less often than it has locked, which keeps its renewer going."
        }
        Clue::EmptyToken => "The token was empty.",
        Clue::AfterDenial => "The sender had been denied the lock: release only after a grant.",
        Clue::SharedToken => "Several leases have the same token, so comparing it protects none.",
        Clue::StoredDeadline => {
            "The value is a deadline on a client's clock: let the server expire the key instead."
        }
        Clue::ShorterTtl => "The renewals set less than the full TTL.",
        Clue::RenewalRejected => {
            "The holder renewed in time, but the server answered with an error."
        }
    }
}

/// The part of the [`advice`] that does not depend on the findings.
pub fn remedy(cause: Cause) -> &'static str {
    match cause {
        Cause::TakenAfterExpiry => {
            "Raise the TTL or renew in time, and end the work when the lease ends. Only fencing \
             tokens stop the writes of a paused holder."
        }
        Cause::DeletedByAnothersRelease => {
            "Give each lease a random token, and compare and delete in one script."
        }
        Cause::DeletedByLateCleanup => {
            "Use a new token for each try: try once, in a loop of your own."
        }
        Cause::RenewsAnothersLock => {
            "Give each lease a random token, and compare and renew in one script."
        }
        Cause::TwoPrimaries => {
            "Send all clients to one primary, and set `min-replicas-to-write 1` so that an old one refuses \
             writes. Only fencing tokens make a failover safe. If the servers are unrelated, diagnose each alone."
        }
        Cause::ExpiresDespiteRenewals => {
            "Let each renewal present the token and set the full TTL. If a library renews, upgrade it."
        }
        Cause::NoTtl => "Set token and TTL in one command: SET key token NX PX ttl.",
        Cause::RenewedByWaiters => "Set the TTL only with a grant: SET key token NX PX ttl.",
        Cause::UnbalancedReentry => {
            "Unlock once for each lock, and do not let the client send an attempt again after a timeout."
        }
        Cause::KeyHoldsData => {
            "Give locks a key prefix of their own: a lock is a key beside the data."
        }
        Cause::BlockedByOlderKey => {
            "Ask for the key's PTTL and TYPE, as `diagnose --node URL` does: it may have no TTL, or hold data."
        }
        Cause::BlockedByOwnKey => "Release with the same token after a try that got no reply.",
        Cause::ReleaseRefused => {
            "Release with the key and the token that acquired, and check the reply."
        }
        Cause::Contention => "Wait for longer, or hold the lock for a shorter time.",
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
            "Look at evicted_keys, uptime_in_seconds and errorstats in INFO: no log shows \
             evictions or restarts, and MONITOR no refused writes. `leasehold doctor` checks the servers."
        }
        Cause::ServerStalled => {
            "Find the stall with SLOWLOG GET and LATENCY DOCTOR: a slow command, a \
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
