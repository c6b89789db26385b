//! What to change, for each cause.

use crate::lateness::{Lateness, longer_ttl};
use crate::words::duration;
use crate::{Cause, Clue, Finding, Meaning};

/// The remedy for some findings of one cause.
pub fn advice(cause: Cause, findings: &[&Finding]) -> String {
    let mut text = String::new();
    let examples = || findings.iter().flat_map(|finding| &finding.examples);
    let mut clues = Vec::from_iter(examples().filter_map(|example| example.clue.as_ref()));
    clues.sort_by_key(|clue| clue.name());
    clues.dedup_by_key(|clue| clue.name());
    let silence = findings.iter().filter_map(|finding| finding.longest_silence).max();
    clues.iter().for_each(|clue| text += &format!("{} ", hint(clue)));
    if !clues.is_empty() && examples().all(|example| example.clue.as_ref().is_some_and(has_remedy))
    {
        return text.trim_end().to_owned();
    }
    let was_punctual =
        silence.is_none() && examples().any(|example| example.clue == Some(Clue::RenewalRejected));
    let is_expiry = matches!(cause, Cause::TakenAfterExpiry | Cause::ExpiredNobodyHolds);
    if was_punctual {
        text += remedy(Cause::WriteRefused);
    } else if is_expiry && !findings.is_empty() {
        text += &after_expiry(findings, silence);
    } else {
        text += remedy(cause);
    }
    let mut evidence = examples().flat_map(|example| &example.evidence);
    if matches!(cause, Cause::NoTtl | Cause::CrashBlocksLock)
        && examples().any(|example| example.clue.is_none())
    {
        text += " Delete the key that is stuck, once its holder has gone.";
    } else if evidence.any(|line| line.meaning == Meaning::StoredAgain) {
        text += " Do not let a renewal create a missing key: that hides a loss, and after a release \
                 it blocks others for a TTL.";
    } else if cause == Cause::RenewalAfterOwnRelease && clues.is_empty() {
        text += " If it is the library's own harmless watchdog, as in Redisson: \
                 `--allow renewal_after_own_release`.";
    }
    text
}

/// The advice for expired leases with this longest `silence`. A finding keeps only a few examples, and a longer TTL must
/// have sufficed for its other leases too.
fn after_expiry(findings: &[&Finding], silence: Option<i64>) -> String {
    let examples = findings.iter().flat_map(|finding| &finding.examples);
    let others =
        Vec::from_iter(examples.filter_map(|it| it.lateness).filter(|it| !it.is_overrun()));
    let are_all_overruns = findings.iter().all(|finding| finding.overruns == finding.count);
    Lateness::advice(&others)
        .or_else(|| silence.filter(|_| are_all_overruns).map(longer_ttl))
        .unwrap_or_else(|| "Renew in time, and end the work when the lease ends.".to_owned())
}

/// Whether its hint replaces the usual remedy.
fn has_remedy(clue: &Clue) -> bool {
    matches!(
        clue,
        Clue::ReleasedBefore
            | Clue::ReleasedAfterDenial
            | Clue::OwnWrite
            | Clue::ScoreUnchanged
            | Clue::Unattended
            | Clue::ServerAway
            | Clue::RefusedRenewals(..)
            | Clue::SplitVote(_)
            | Clue::OtherKeys { is_free: true, .. }
    )
}

fn hint(clue: &Clue) -> String {
    let text = match clue {
        Clue::OtherKeys { names, is_free } => {
            let names = Vec::from_iter(names.iter().map(|name| format!("{name:?}"))).join(", ");
            &if *is_free {
                format!(
                    "The lock's own key was free, and the script also read {names}. Look there for the entry of a \
                     client that has gone, and let such entries expire."
                )
            } else {
                format!("The script also read {names}, which may deny it too.")
            }
        }
        Clue::RisingTtl(first, last) => &format!(
            "The renewals have raised the TTL from {} to {}.",
            duration(*first),
            duration(*last)
        ),
        Clue::SlowCommand(names) => {
            let mut names = names.clone();
            names.dedup();
            &format!("Each silence of the server came with {}.", names.join(" and "))
        }
        Clue::RefusedRenewals(count, time) => &format!(
            "Nobody held the lock for {}, while {count} renewals of a lost lease were refused. When a renewal is \
             refused, stop the work and the renewer, and acquire the lock again.",
            duration(*time)
        ),
        Clue::SplitVote(time) => &format!(
            "The vote was split: no client got a majority of the servers, and nobody held the lock for at least {}. \
             After a failed attempt, release on every server and try again after a random delay.",
            duration(*time)
        ),
        Clue::LeftoverKey(time) => &format!(
            "The key denied other clients, and nobody held the lock for at least {}.",
            duration(*time)
        ),
        Clue::ReleasedBefore => {
            "The lease had been released before, and nothing shows that this release was sent again. Any work \
             between the two had no lock. Release once, after the work; if the lock is re-entered, count that."
        }
        Clue::ReleasedAfterDenial => {
            "An earlier release had freed the key, right after a denial on its connection. If the denied task sent \
             it, the holder has worked on without the lock. Release only after a grant, and only once."
        }
        Clue::OwnWrite => {
            "The holder's own connection stored it, so its release found no token. Keep results and states in \
             another key than the lock, and acquire only with NX."
        }
        Clue::OwnConnection => {
            "The holder's connection went on trying to get the lock. Unless tasks share that connection, the client \
             missed its grant and waited for its own key: release after each try that fails."
        }
        Clue::WithoutNx => "The token is stored without NX, so nothing denies a second client.",
        Clue::Unattended => {
            "The key was there, and nobody renewed or released it. If a job can be silent for that long, capture \
             for longer. Otherwise its holder has gone: delete the key, and use a shorter TTL with renewals."
        }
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
        Clue::ScoreUnchanged => {
            "The renewals left the holder's score as it was, so a trim removed it. Let each store a later score, without NX or LT."
        }
        Clue::ServerAway => {
            "The log was interrupted while the lease ran out, as by a restart or a failover, so the holder may have \
             renewed in time. Find out why the server was away, and end the work when the lease ends."
        }
        Clue::ShorterTtl => "The renewals set less than the full TTL.",
        Clue::RenewalRejected => {
            "The holder renewed in time, but the server answered with an error."
        }
    };
    text.to_owned()
}

/// The part of the [`advice`] that does not depend on the findings.
pub fn remedy(cause: Cause) -> &'static str {
    cause.failure().remedy()
}
