//! What a verdict does not cover, although it can harm the lock.

use leasehold_failures::{LockFailure, is_same_name};
use leasehold_protocol::Span;
use leasehold_world::Settings;

use super::fields::{Field, Result};
use super::{Description, Policy, format_duration};

/// A reply always has time if so much of the lease is left.
const AMPLE: Span = 1_000_000;

/// A file that allows this is checked as if its work ended with the lease.
pub(super) const ASSUMED_END_OF_WORK: &str = "assumed_end_of_the_work";

/// A warning that comes from the description, and not from a search.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Caution {
    /// Identifies it in JSON and in the results of tests.
    pub name: &'static str,
    /// The line of the file to look at.
    pub line: usize,
    /// What can happen, and what to do.
    pub text: String,
}

impl Caution {
    /// The identifier of each kind, and what it means.
    pub const KINDS: [(&str, &str); 9] = [
        (
            "contradicting_fields",
            "Two fields of the description cannot both be true. The warning says which one was \
             used. Correct the one that does not match your code.",
        ),
        (
            "left_out_of_the_model",
            "One way to use your library can give two holders, and a description cannot say whether \
             your code does that. The warning names it; look for it in your code.",
        ),
        (
            "late_renewal",
            "A renewal is sent so close to the expiry that an ordinary delay ends the lease. Renew \
             after a third of the TTL.",
        ),
        (
            ASSUMED_END_OF_WORK,
            "The description does not say when the work ends, so the verdict assumes that it goes on \
             after the lease. Set lifecycle.work_ends. If the file allows this name, the verdict \
             assumes that the work ends with the lease.",
        ),
        (
            "margin_not_kept",
            "The description has a margin, but a function of the library runs the work, and has no \
             option for one. The verdict is for the library's own margin. Remove clocks.margin.",
        ),
        (
            "assumed_values",
            "`leasehold init` could not observe some values, and has listed their fields in `assumed`. \
             Compare each with your code, correct it if necessary, and remove it from that list.",
        ),
        (
            "found_in_the_program",
            "`leasehold init` has seen your program fail, and has listed the errors in `found`. A \
             description cannot state every mistake, and one can hide another. Fix the program, and \
             remove the list when `leasehold test` passes.",
        ),
        (
            "ticker_from_request",
            "Your work waits for its renewals, so a slow grant must not delay the first. The verdict \
             assumes that your ticker counts from before the request for the lock. If it starts only \
             after the grant, make \"wait\" the first step of renewer in [lifecycle], and check again.",
        ),
        (
            "retries_not_checked",
            "The model has no further tries for an acquisition in two commands, so the verdict is for \
             one try. Acquire with one command, set acquire = \"set_nx_px\" in [options], and check \
             again.",
        ),
    ];

    /// Its name in text and in `allow`.
    pub fn id(&self) -> String {
        self.name.replace(' ', "_")
    }

    pub(super) fn of_found_errors(
        found: &[LockFailure],
        policy: &Policy,
        line: usize,
    ) -> Option<Caution> {
        let open = found.iter().filter(|failure| !policy.allowed_by_name.contains(failure));
        let ids = Vec::from_iter(open.map(|failure| failure.id()));
        let text = format!(
            "`init` saw the program fail with {}. Remove `found` when `leasehold test` passes",
            ids.join(", ")
        );
        (!ids.is_empty()).then_some(Caution { name: "found in the program", line, text })
    }

    pub(super) fn of_unchecked_retries(retries: &Field<'_>) -> Caution {
        let text = "calls.retries is not checked for the acquisition until acquire = \"set_nx_px\"; further \
                    tries can give two holders";
        Caution { name: "retries not checked", line: retries.line(), text: text.to_owned() }
    }

    /// Warns that the verdict depends on when the ticker starts: the work waits for it, and a grant can be too slow.
    pub(super) fn of_ticker(field: &Field<'_>, settings: &Settings) -> Option<Caution> {
        let calls = &settings.tasks.as_ref()?.calls;
        let waits_for_ticker = field.is_set() && calls.suspends_work && !calls.waits_from_grant;
        let can_be_too_slow = calls.acquire_never_times_out
            || settings.node_timeout + settings.renew_every >= settings.ttl;
        let text = "assumed: the first renewal is due one interval after the request for the lock. If your code \
                    counts from the grant, make \"wait\" the first step of lifecycle.renewer";
        (waits_for_ticker && can_be_too_slow).then(|| Caution {
            name: "ticker from request",
            line: field.line(),
            text: text.to_owned(),
        })
    }

    /// Reads the list `assumed`.
    pub(super) fn of_assumed_values(file: &Field<'_>) -> Result<Option<Caution>> {
        let list = file.get("assumed");
        let values = listed_fields(file, "assumed")?;
        let text = format!(
            "assumed: {}. Compare each with your code, and then remove it from `assumed`",
            values.join(", ")
        );
        Ok((!values.is_empty()).then(|| Caution {
            name: "assumed values",
            line: list.line(),
            text,
        }))
    }

    /// The identifier for a name in any spelling.
    pub(super) fn id_of(name: &str) -> Option<&'static str> {
        Caution::KINDS.into_iter().map(|(id, _)| id).find(|id| is_same_name(id, name))
    }
}

/// Reads a list that may only name fields which the file sets.
pub(super) fn listed_fields(file: &Field<'_>, list: &str) -> Result<Vec<String>> {
    let is_set =
        |name: &&str| name.split('.').fold(file.clone(), |table, part| table.get(part)).is_set();
    let rule = "is no field of this file; write a name such as \"lifecycle.stop\", or remove it";
    let name = |item: &Field<'_>| {
        item.as_str().filter(is_set).map(str::to_owned).ok_or_else(|| item.invalid(rule))
    };
    file.get(list).items()?.iter().flatten().map(name).collect()
}

impl Description {
    /// The assumption about the work, if the file leaves that open. It belongs right after the verdict.
    pub fn assumption(&self) -> Option<Caution> {
        self.open_end().filter(|caution| !self.allows(caution))
    }

    /// Whether the file lets the verdict assume that the work ends with the lease.
    pub fn assumes_end_of_work(&self) -> bool {
        self.omits_end_of_work && self.policy.allowed_cautions.contains(&ASSUMED_END_OF_WORK)
    }

    /// Why a verdict without errors may not be true of the program: a value is unconfirmed or contradicted, or no
    /// search covers it. Each keeps the file from passing, unless the file allows it.
    pub fn gaps(&self) -> Vec<Caution> {
        self.all_gaps().filter(|caution| !self.allows(caution)).cloned().collect()
    }

    /// Whether the file says something about the program that no search covers, even if it allows that.
    pub fn has_uncovered_claims(&self) -> bool {
        !self.uncovered.is_empty()
    }

    /// Whether the file accepts values that nobody has confirmed.
    pub fn allows_assumed_values(&self) -> bool {
        self.policy.allowed_cautions.contains(&"assumed_values")
    }

    /// What the reader of a failure must know if some fields were left out, or were not observed.
    pub fn guesses(&self) -> Option<String> {
        let mut sentences = Vec::new();
        if self.assumption().is_some() {
            let text = "The file does not say when the work ends, so it goes on after the lease; set \
                        lifecycle.work_ends.";
            sentences.push(text.to_owned());
        }
        if !self.not_observed.is_empty() {
            sentences.push(format!(
                "An error may rest on a guess. These fields were not observed, and got their unsafe \
                 values: {}. Correct them from your code, and remove them from `not_observed`.",
                self.not_observed.join(", ")
            ));
        }
        (!sentences.is_empty()).then(|| sentences.join(" "))
    }

    /// Whether the file lists any field as `assumed`.
    pub fn has_assumed_values(&self) -> bool {
        self.assumed_values.is_some()
    }

    /// All other cautions that the file does not allow.
    pub fn cautions(&self) -> Vec<Caution> {
        self.risks().filter(|caution| !self.allows(caution)).collect()
    }

    /// The cautions that the file allows.
    pub fn allowed_cautions(&self) -> Vec<Caution> {
        self.open_end().into_iter().chain(self.risks()).filter(|it| self.allows(it)).collect()
    }

    fn allows(&self, caution: &Caution) -> bool {
        self.policy.allowed_cautions.contains(&caution.id().as_str())
    }

    fn open_end(&self) -> Option<Caution> {
        let text = if self.assumes_end_of_work() {
            "assumed: work ends when the lease expires, or two holders follow; set lifecycle.work_ends"
        } else {
            "assumed: the work goes on after its lease has ended; set lifecycle.work_ends"
        };
        self.omits_end_of_work.then_some(Caution {
            name: "assumed end of the work",
            line: self.lines.work_ends,
            text: text.to_owned(),
        })
    }

    fn risks(&self) -> impl Iterator<Item = Caution> {
        let risks = self.library.preset().risks.iter().map(|risk| Caution {
            name: "left out of the model",
            line: self.lines.library,
            text: format!("not in the model, so rule this out in your code: {risk}"),
        });
        self.all_gaps()
            .cloned()
            .chain(self.late_renewal())
            .chain(self.margin_not_kept())
            .chain(risks)
    }

    fn all_gaps(&self) -> impl Iterator<Item = &Caution> {
        self.assumed_values.iter().chain(&self.uncovered).chain(&self.contradictions)
    }

    fn margin_not_kept(&self) -> Option<Caution> {
        let text = format!(
            "clocks.margin does not count, because {} runs the work and has no option for it. Remove \
             it, or describe your own renewer in [lifecycle]",
            self.runs_work()?.name
        );
        Some(Caution { name: "margin not kept", line: self.lines.margin?, text })
    }

    /// The checker's ticks lose ratios, so no search can see this.
    fn late_renewal(&self) -> Option<Caution> {
        let config = &self.scope.config;
        let left = config.validity() - self.scope.settings().renew_every;
        let is_late = self.scope.renews() && left < AMPLE.min(config.ttl() / 10);
        let text = format!(
            "a renewal has only {} for its reply, so ordinary delays end the lease. Renew after a third \
             of the TTL; `leasehold advise` with this file counts the lost leases",
            format_duration(left)
        );
        let line = self.lines.renew_every.filter(|_| is_late)?;
        Some(Caution { name: "late renewal", line, text })
    }
}
