//! The verdict on a description, by the rules of `leasehold check` and `leasehold sim`.

use leasehold_model::description::{Description, Severity, format_duration, remedy, sentence};
use leasehold_world::{Property, PropertySet, Scope, Trace, counted};
use serde::Serialize;

/// The verdict in a word.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Status {
    /// A violation is an error. That is final, even if the rest was not searched.
    Fails,
    /// The lock was not put to the test.
    NotChecked,
    /// Not everything was searched, or not yet.
    #[default]
    Incomplete,
    /// Everything was searched, and no violation is an error.
    Passes,
}

/// The verdict with its reasons.
#[derive(Default, Serialize)]
pub(crate) struct Outcome {
    status: Status,
    /// The lock in one line.
    lock: String,
    findings: Vec<Finding>,
    /// What should have happened and did not.
    pub(crate) unchecked: Vec<String>,
    /// Whether a search stopped at its limit.
    pub(crate) truncated: bool,
    /// The searches of the checker that have ended.
    pub(crate) searches: Vec<Searched>,
    /// What else the verdict covers and assumes.
    pub(crate) scope: Vec<String>,
    /// Of the simulator's runs, in hexadecimal.
    pub(crate) digest: Option<String>,
}

/// One search of the checker.
#[derive(Serialize)]
pub(crate) struct Searched {
    pub(crate) name: String,
    pub(crate) states: usize,
    pub(crate) truncated: bool,
}

/// A violated property.
#[derive(Serialize)]
pub(crate) struct Finding {
    #[serde(skip)]
    pub(crate) property: Property,
    #[serde(rename = "property")]
    name: &'static str,
    pub(crate) severity: Severity,
    /// Whether only abstract rivals are known to cause it.
    pub(crate) possible_only: bool,
    sentence: String,
    remedy: &'static str,
    trace: Option<String>,
}

impl Finding {
    pub(crate) fn new(
        property: Property,
        trace: Option<&Trace>,
        scope: &Scope,
        description: &Description,
    ) -> Finding {
        Finding {
            property,
            name: property.name(),
            severity: description.policy.severity(property),
            possible_only: false,
            sentence: sentence(property, scope),
            remedy: remedy(property, scope, trace),
            trace: trace.map(Trace::to_string),
        }
    }
}

impl Outcome {
    /// An outcome without findings. It cannot pass before [`finish`](Self::finish).
    pub(crate) fn new(description: &Description) -> Outcome {
        let settings = description.scope.settings();
        let mut lock = format!(
            "{}, {}, TTL {}",
            description.library.name(),
            counted(settings.nodes, "node"),
            format_duration(settings.ttl)
        );
        if description.scope.renews() {
            lock += &format!(", renewed every {}", format_duration(settings.renew_every));
        }
        Outcome { lock: format!("{lock}; {}", description.lifecycle()), ..Outcome::default() }
    }

    /// Adds a finding, unless its property has one. The worst stay first.
    pub(crate) fn add(&mut self, finding: Finding) {
        if self.findings.iter().any(|it| it.property == finding.property) {
            return;
        }
        if finding.severity == Severity::Error {
            self.status = Status::Fails;
        }
        self.findings.push(finding);
        self.findings.sort_by_key(|it| {
            let property = it.property;
            (it.severity, property != Property::NoStrayMessage, !property.harms_users(), property)
        });
    }

    /// Whether a finding already stands for `property`.
    pub(crate) fn has(&self, property: Property) -> bool {
        self.findings.iter().any(|it| it.property.for_real_clients() == property.for_real_clients())
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.status == Status::Fails
    }

    /// Decides, after all searches have ended. They have tested `properties`.
    pub(crate) fn finish(mut self, description: &Description, properties: PropertySet) -> Outcome {
        let preset = description.library.preset();
        self.scope.push(format!(
            "Model: {}; assumes that work ends when the lease expires. Left out: {}.",
            preset.source,
            preset.leaves_out.join("; ")
        ));
        let idle = description.policy.denied.iter().filter(|it| !properties.contains(**it));
        self.scope.extend(idle.map(|it| {
            format!("The description denies {:?}, which does not apply to this lock.", it.name())
        }));
        self.status = if self.has_failed() {
            Status::Fails
        } else if !self.unchecked.is_empty() {
            Status::NotChecked
        } else if self.truncated {
            Status::Incomplete
        } else {
            Status::Passes
        };
        self
    }
}
