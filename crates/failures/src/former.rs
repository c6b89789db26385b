//! The names that earlier releases wrote or accepted, so that stored files still open.
//!
//! Only readers of files translate them. Options take present names, and nothing writes a former one.

use strum::VariantArray;

use crate::is_same_name;

/// Present names, each with its former ones. A former name in several rows stood for all of them.
#[derive(Clone, Copy, Debug)]
pub struct FormerNames(&'static [(&'static str, &'static [&'static str])]);

/// The former names of failures, and of the model's properties.
pub const FAILURES: FormerNames = FormerNames(&[
    ("no_revival", &["revival"]),
    ("taken_after_expiry", &["taken by another after expiry", "taken_by_another"]),
    ("deleted_by_anothers_release", &["deleted_by_another", "own keys only"]),
    ("renews_anothers_lock", &["own keys only"]),
    ("two_primaries", &["two live primaries"]),
    ("restarted_empty", &["node lost its state", "node_lost_state"]),
    (
        "clock_jumped",
        &[
            "node clock ran ahead or jumped",
            "node_clock_ahead",
            "clock skew",
            "clock drift",
            "clock jump",
        ],
    ),
    (
        "renewal_after_own_release",
        &[
            "no stray message",
            "\"taken\" by own release",
            "stray renewal after own release",
            "stray_renewal_after_release",
            "no revival",
            "revival",
        ],
    ),
    ("no_ttl", &["residue"]),
    ("acquired_after_own_release", &["no orphan", "orphan"]),
    ("works_after_expiry", &["work exclusion", "two workers"]),
    ("renewer_dies", &["failed renewals are retried", "renewal not retried", "renewals_retried"]),
    ("renewal_recreates_key", &["no zombie", "zombie"]),
    ("renewer_never_stops", &["no abandoned renewer", "renewer ends"]),
    ("starts_after_expiry", &["timely grant", "late grant"]),
    ("waits_for_all_nodes", &["majority suffices"]),
    ("two_holders", &["window exclusion", "overlap"]),
    (
        "held_without_majority",
        &[
            "validity is backed",
            "held without quorum",
            "validity_backed",
            "validity too long",
            "validity",
        ],
    ),
    ("open_to_others", &["validity is claimed", "claimed"]),
    ("holder_in_between", &["continuity"]),
    ("changed_anothers_lock", &["own keys only"]),
    ("false_lock_taken", &["true cause", "false \"taken\""]),
    ("stop_deadlocks", &["stop ends", "deadlock"]),
    ("stop_without_timeout", &["bounded stop"]),
    ("hangs_on_tied_vote", &["calls end", "tied vote"]),
    ("never_recovers", &["recovery"]),
    ("recovers_late", &["timely recovery"]),
    ("key_left", &["no leftover", "leftover key"]),
    ("key_outlives_ttl", &["residue"]),
    ("renewal_after_stop", &["no renewal after stop"]),
    ("release_overtakes_renewal", &["order at the node", "order_at_node", "extend after release"]),
    ("report_after_stop", &["nothing reported after"]),
    ("renewal_meets_next_lease", &["own next lease"]),
    ("held_by_another", &["real contention"]),
    ("fencing_token_too_small", &["fencing tokens grow", "token"]),
    ("write_not_replicated", &["not_replicated"]),
    ("not_all_replicas_awaited", &["some_replicas"]),
    ("cut_off_during_failover", &["client cut off during a failover", "cut_off"]),
    ("replica_clock_ahead", &["clock_ahead"]),
    ("failover_after_slot_move", &["failover after a slot move", "migration"]),
    ("loss_reported_late", &["loss is told in time", "loss_told"]),
    ("failover_noticed_late", &["loss noticed late", "late_loss"]),
    ("needless_loss", &["lost"]),
    ("slow_release", &["bounded release", "slow"]),
    ("slow_acquisition", &["bounded acquire"]),
    ("call_stuck", &["stuck"]),
    ("too_many_attempts", &["retries"]),
    ("release_not_sent", &["owed releases are sent", "releases_sent"]),
    ("false_release_report", &["reports are true", "false report", "true_reports"]),
    ("restart_not_guarded", &["closed nodes stay empty", "closed_stays_empty", "unguarded"]),
    ("write_after_hand_over", &["quiet hand-over"]),
    ("adopted_twice", &["adopted once"]),
    ("holder_before_adopter", &["succession", "holder before the adopter"]),
    ("wrong_error", &["blame"]),
    ("expiry_without_cause", &["expiry without a cause", "no_cause"]),
    ("resource_leak", &["leak"]),
    ("client_broken", &["broken"]),
    ("contract_broken", &["contract"]),
    ("not_in_the_model", &["model"]),
    ("model_too_small", &["room for messages"]),
]);

/// The former names of faults.
pub const FAULTS: FormerNames = FormerNames(&[
    ("amnesia", &["crashes_losing"]),
    ("cancelled_acquisition", &["cancel", "cancels"]),
    ("crash", &["crashes_keeping"]),
    ("failover", &["failovers"]),
    ("loss", &["request_loss"]),
    ("overlap", &["overlaps"]),
    ("pause", &["pauses"]),
    ("refusal", &["refusals"]),
    ("resend", &["resends"]),
    ("reset", &["resets"]),
    ("scripts", &["script_losses"]),
    ("stall", &["stalls"]),
]);

/// A step of a trace, with the present name of its fault.
pub fn present_step(step: &str) -> String {
    match Vec::from_iter(step.split_whitespace())[..] {
        ["crash", node, "keep"] => format!("crash {node}"),
        ["crash", node, "lose"] => format!("amnesia {node}"),
        ["forget", node] => format!("scripts {node}"),
        ["refuse", client, node, message] => format!("refusal {client} {node} {message}"),
        _ => step.to_owned(),
    }
}

impl FormerNames {
    /// What a former name, in [any spelling](is_same_name), is now called. Empty for other names.
    pub fn present(self, name: &str) -> impl Iterator<Item = &'static str> {
        let rows = self.0.iter();
        rows.filter(move |(_, former)| former.iter().any(|it| is_same_name(it, name)))
            .map(|(present, _)| *present)
    }

    /// Looks up a name from a stored file. `look_up` knows only present names.
    pub fn find<T>(self, name: &str, look_up: impl Fn(&str) -> Option<T>) -> Option<T> {
        look_up(name).or_else(|| self.present(name).find_map(look_up))
    }

    /// The variant with this name from a stored file.
    ///
    /// # Errors
    /// No variant has or had that name. The message lists their names.
    pub fn variant<T>(self, name: &str) -> Result<T, String>
    where
        T: VariantArray + Copy + Into<&'static str>,
    {
        let names: Vec<&str> = T::VARIANTS.iter().map(|&variant| variant.into()).collect();
        let index = self.find(name, |name| names.iter().position(|it| is_same_name(it, name)));
        let index =
            index.ok_or_else(|| format!("{name:?} is unknown; {}", self.advice(name, &names)))?;
        Ok(T::VARIANTS[index])
    }

    /// What to tell a user whose `name` is none of the `choices`.
    pub fn advice(self, name: &str, choices: &[&str]) -> String {
        match self.present(name).find(|present| choices.contains(present)) {
            Some(present) => format!("it is now called {present}"),
            None => format!("choose one of {}", choices.join(", ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LockFailure;

    #[test]
    fn a_former_name_leads_to_a_failure_and_is_none_itself() {
        for name in FAILURES.0.iter().flat_map(|(_, former)| *former) {
            assert_eq!(LockFailure::named(name), None, "{name}");
            assert!(FAILURES.find(name, LockFailure::named).is_some(), "{name}");
        }
    }

    #[test]
    fn advice_has_the_present_name_only_if_that_is_a_choice() {
        let choices = ["two_holders", "no_ttl"];
        assert_eq!(FAILURES.advice("Window-Exclusion", &choices), "it is now called two_holders");
        assert_eq!(FAILURES.advice("no orphan", &choices), "choose one of two_holders, no_ttl");
    }
}
