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
    if matches!(cause, Cause::NoTtl | Cause::CrashBlocksLock) && !findings.is_empty() {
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
        Clue::SharedToken => {
            "Several holders use the same token, as when tasks share one lock object, so comparing it protects none."
        }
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
    cause.failure().remedy()
}
