//! What people notice when a lock fails without an error: the causes of each symptom, and the
//! commands that tell them apart. `docs/symptoms.md` is generated from this table.

use leasehold_failures::LockFailure as F;
use serde_json::{Value, json};

use crate::layout::wrapped;
use crate::report::Report;

/// A way in which a failing lock looks from outside.
pub(super) struct Symptom {
    pub(super) name: &'static str,
    /// Other words for it, as examples for the reader.
    wordings: &'static [&'static str],
    /// Each failure that can be behind it, and how it leads there.
    causes: &'static [(F, &'static str)],
    /// What to do, and the command for it.
    next_steps: &'static [(&'static str, &'static str)],
}

pub(super) const SYMPTOMS: [&Symptom; 6] =
    [&RAN_TWICE, &LOST_UPDATE, &TWO_AT_ONCE, &STUCK, &NEVER_GRANTED, &NOTHING_RUNS];

const DIAGNOSE: &str = "leasehold diagnose --node redis://HOST --key KEY --for 10m";
pub(super) const DOCTOR: &str = "leasehold doctor --node redis://HOST";
pub(super) const STATUS: &str = "leasehold status --node redis://HOST --key KEY";
pub(super) const TEST: &str = "leasehold test -- COMMAND";
pub(super) const TEST_NODES: (&str, &str) =
    ("With several servers, test the loss of one:", "leasehold test --nodes 3 -- COMMAND");

pub(super) const RAN_TWICE: Symptom = Symptom {
    name: "it ran twice",
    wordings: &["job runs twice", "duplicate emails"],
    causes: &[
        (
            F::RanTwice,
            "The second instance got the lock after the first, and did not check whether the work \
             was done. A lock alone does not make a job run once.",
        ),
        (F::TakenAfterExpiry, "The job took longer than the TTL."),
        (F::WorksAfterDenial, "The code works even if the lock is denied."),
        (F::KeyPerInstance, "Each instance locks a different key."),
        (F::ReleaseFailsJob, "A failed release made a finished job run again."),
    ],
    next_steps: &[(
        "Run two copies of your program. REGEX matches the output that must not appear twice:",
        "leasehold test --once REGEX -- COMMAND",
    )],
};

pub(super) const LOST_UPDATE: Symptom = Symptom {
    name: "an update was lost",
    wordings: &["wrong balance", "stock oversold"],
    causes: &[
        (F::ReadBeforeLock, "The value was read before the lock was taken."),
        (
            F::VerifyFailed,
            "The lock does not cover the whole transaction. For example, it is released before \
             the commit.",
        ),
        (F::WorksAfterExpiry, "The holder wrote after its lock had expired."),
        (F::WorksAfterPause, "The holder was paused, and wrote when it woke."),
    ],
    next_steps: &[(
        "Run two copies of your program. RESET restores the test data, CHECK fails if the data is \
         wrong, and VARIABLE has the address of your test database:",
        "leasehold test --setup RESET --verify CHECK --via VARIABLE -- COMMAND",
    )],
};

pub(super) const TWO_AT_ONCE: Symptom = Symptom {
    name: "two ran at once",
    wordings: &["both workers got the lock", "jobs overlap"],
    causes: &[
        (F::TakenAfterExpiry, "The work took longer than the TTL."),
        (F::DeletedByAnothersRelease, "One client released the lock of another."),
        (F::TwoHolders, "Both were granted the lock, as with GET and then SET."),
        (F::WorksAfterDenial, "The code works even if the lock is denied."),
        (F::FailsOpen, "The code works without the lock if Redis does not answer."),
        (F::KeyPerInstance, "Each instance locks a different key."),
        (F::RestartedEmpty, "Redis lost the key in a restart or failover."),
        (F::Evicted, "Redis evicted the key for lack of memory."),
    ],
    next_steps: &[
        ("Look for a mistake in your program:", TEST),
        ("If it passes, watch the real server:", DIAGNOSE),
    ],
};

pub(super) const STUCK: Symptom = Symptom {
    name: "the lock is stuck",
    wordings: &["lock not released", "deadlock"],
    causes: &[
        (F::NoTtl, "The key has no TTL, and its holder is gone."),
        (F::NeverReleased, "The holder crashed, or skipped the release."),
        (F::CrashBlocksLock, "The TTL is far longer than the work."),
        (F::LongHold, "The job hangs, or nobody has stopped its renewer."),
        (F::ReleaseRefused, "The release has the wrong token."),
        (F::UnbalancedReentry, "The holder locked more often than it unlocked."),
        (F::RenewedByWaiters, "Each denied attempt sets the TTL again."),
        (F::LockOrderDeadlock, "Two clients take two locks in opposite orders."),
    ],
    next_steps: &[
        ("See whether the key will expire:", STATUS),
        ("Then watch who takes, renews and releases it:", DIAGNOSE),
        ("If a job takes several locks, let two meet:", "leasehold test --verify CHECK -- COMMAND"),
    ],
};

pub(super) const NEVER_GRANTED: Symptom = Symptom {
    name: "the lock is never granted",
    wordings: &["cannot get the lock", "acquire always fails"],
    causes: &[
        (F::NoTtl, "A dead holder has left a key without a TTL. Delete it."),
        (F::KeyHoldsData, "The lock has the same key as your data."),
        (F::BlockedByOlderKey, "The key of an earlier holder is still there."),
        (F::Contention, "Others hold the lock for longer than this client waits."),
        (F::LongHold, "Nobody has stopped the holder's renewer."),
        (F::BlockedByOwnKey, "The client is denied by a key that it has set itself."),
        (F::NeedsAllNodes, "One of several servers is down, and the client needs all."),
    ],
    next_steps: &[
        ("See whether the key will expire:", STATUS),
        ("Watch the server while a client tries:", DIAGNOSE),
        ("If nothing denies it, check the connection and the permissions:", DOCTOR),
        TEST_NODES,
    ],
};

pub(super) const NOTHING_RUNS: Symptom = Symptom {
    name: "the lock is free, but nothing runs",
    wordings: &["jobs stopped after an outage", "no leader"],
    causes: &[
        (
            F::NeverRecovers,
            "After an error, the program never asks for the lock again, or keeps renewing a lease \
             that it has lost.",
        ),
        (F::NeedsScriptCache, "Redis has forgotten the lock's scripts in a restart."),
        (F::NoWinner, "Clients split several servers, so that none has a majority."),
        (F::NeedsAllNodes, "One of several servers is down, and the client needs all."),
    ],
    next_steps: &[
        ("Make sure that the lock is free. If not, see \"the lock is stuck\":", STATUS),
        ("Before you restart the program, watch what it still sends:", DIAGNOSE),
        ("See whether it works again after a fault:", "leasehold test --for 10s -- COMMAND"),
        TEST_NODES,
    ],
};

impl Symptom {
    pub(super) fn failures(&self) -> Vec<F> {
        self.causes.iter().map(|(failure, _)| *failure).collect()
    }

    pub(super) fn json(&self) -> Value {
        let causes =
            self.causes.iter().map(|(it, text)| json!({ "failure": it.id(), "text": text }));
        let steps = self
            .next_steps
            .iter()
            .map(|(text, command)| json!({ "text": text, "command": command }));
        json!({
            "name": self.name, "wordings": self.wordings,
            "causes": causes.collect::<Value>(), "next_steps": steps.collect::<Value>(),
        })
    }

    /// Its line in the list of all symptoms.
    pub(super) fn summary(&self) -> String {
        format!("- {} (\"{}\")", self.name, self.wordings.join("\", \""))
    }

    pub(super) fn add_to(&self, report: &mut Report<Value>, is_guess: bool) {
        let doubt = if is_guess { " (a guess from your words)" } else { "" };
        report.heading(1, format!("Likely causes if {}{doubt}", self.name));
        for (failure, text) in self.causes {
            report.text(wrapped(&format!("- {}: {text}", failure.id()), 2));
        }
        report.text("`leasehold explain NAME` shows the fix for each.");
        report.heading(2, "To tell them apart");
        for (text, command) in self.next_steps {
            report.text(*text);
            report.verbatim(*command);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::explain::articles::article;

    #[test]
    fn the_commands_of_an_explained_symptom_are_valid_and_find_its_causes() {
        for symptom in SYMPTOMS {
            let lines = symptom.next_steps.iter().map(|(_, line)| line.split(' '));
            for line in lines.clone().filter(|_| cfg!(servers)) {
                crate::command().try_get_matches_from(line).unwrap();
            }
            let commands: Vec<&str> = lines.filter_map(|mut line| line.nth(1)).collect();
            for failure in symptom.failures() {
                let is_found = article(failure).found_by.iter().any(|it| commands.contains(it));
                assert!(is_found, "{}: {failure:?}", symptom.name);
            }
        }
    }
}
