//! A schedule in a plan file. Version 3 has a name for each kind of schedule, version 4 adds a list of rules,
//! version 5 several instances and holds that overlap, and version 6 a hold among a copy's own threads.

use serde::{Deserialize, Serialize};

use super::{CallId, Rule, Schedule, Target};
use crate::log::quoting::masked;
use crate::log::{Admission, Until};
use crate::plan::is_default;
use crate::{Disturbance, Hazard};

/// The action of a rule without a disturbance.
const HOLD: &str = "hold";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Table {
    order: Turns,
    #[serde(default, skip_serializing_if = "is_default")]
    other_leads: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    starts_late: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    outlasts_waiter: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    own_instances: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    overlaps_holds: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    own_threads: bool,
    lost_keys: Option<Vec<String>>,
    /// These rules follow the hold in `order`, if that has one.
    #[serde(default, skip_serializing_if = "is_default")]
    rules: Vec<RuleTable>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Turns {
    Serial,
    Lockstep,
    HoldAttempt,
    HoldRequest(CallId),
    HoldReply(CallId),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RuleTable {
    /// Counted from 1.
    copy: usize,
    request: CallId,
    #[serde(default)]
    at_reply: bool,
    /// [`HOLD`], or the option of a disturbance.
    action: String,
}

impl RuleTable {
    fn of(rule: &Rule) -> Option<RuleTable> {
        Some(RuleTable {
            copy: rule.copy + 1,
            request: rule.target.call()?.clone(),
            at_reply: matches!(rule.target, Target::Reply(_)),
            action: rule.disturbance.map_or(HOLD, |it| it.words().option).to_owned(),
        })
    }

    fn rule(&self) -> Option<Rule> {
        let mut all = Disturbance::ALL.iter().copied();
        let disturbance =
            all.find(|it| it.words().option == self.action && it.until() == Until::Lost);
        let target = if self.at_reply { Target::Reply } else { Target::Request };
        Some(Rule {
            copy: self
                .copy
                .checked_sub(1)
                .filter(|_| disturbance.is_some() || self.action == HOLD)?,
            target: target(self.request.clone()),
            until: disturbance.map_or(Until::AllWait, Disturbance::until),
            disturbance,
        })
    }
}

impl Table {
    pub(crate) fn of(schedule: &Schedule) -> Table {
        let hold = schedule.rules.first().filter(|rule| rule.until != Until::Lost);
        let order = match hold.map(|rule| rule.target.clone()) {
            Some(Target::Request(id)) => Turns::HoldRequest(id),
            Some(Target::Reply(id)) => Turns::HoldReply(id),
            Some(Target::Attempt) => Turns::HoldAttempt,
            None if schedule.admission == Admission::Lockstep => Turns::Lockstep,
            None => Turns::Serial,
        };
        let rules = schedule.rules.iter().skip(usize::from(hold.is_some()));
        Table {
            order,
            other_leads: schedule.leader == 1,
            starts_late: schedule.admission == Admission::Late,
            outlasts_waiter: schedule.outlasts_waiters(),
            own_instances: schedule.has_own_instances,
            overlaps_holds: schedule.overlaps_holds,
            own_threads: schedule.is_among_own_threads(),
            lost_keys: hold.and_then(|rule| rule.disturbance).map(|_| schedule.keys.clone()),
            rules: rules.filter_map(RuleTable::of).collect(),
        }
    }

    pub(crate) fn schedule(&self, copies: usize) -> Schedule {
        let (has_own_instances, overlaps_holds) = (self.own_instances, self.overlaps_holds);
        let mut schedule = Schedule { copies, has_own_instances, overlaps_holds, ..self.order() };
        schedule.rules.extend(self.rules.iter().filter_map(RuleTable::rule));
        if self.own_threads { schedule.among_own_threads() } else { schedule }
    }

    fn order(&self) -> Schedule {
        let leader = usize::from(self.other_leads);
        let target = match self.order.clone() {
            Turns::Serial => return Schedule::new(Admission::Serial, leader),
            Turns::Lockstep => return Schedule::new(Admission::Lockstep, leader),
            Turns::HoldAttempt => return Schedule::hold(Target::Attempt, 0),
            Turns::HoldRequest(id) => Target::Request(id),
            Turns::HoldReply(id) => Target::Reply(id),
        };
        let schedule = Schedule::hold(target, leader).with(|rule| {
            rule.until = if self.outlasts_waiter { Until::WaitersGiveUp } else { rule.until };
            rule.disturbance = self.lost_keys.as_ref().map(|_| Disturbance::LoseLock);
        });
        let admission = if self.starts_late { Admission::Late } else { schedule.admission };
        Schedule { admission, keys: self.lost_keys.clone().unwrap_or_default(), ..schedule }
    }

    /// Whether `test` could have written it for this hazard and so many copies.
    pub(crate) fn fits(&self, hazard: Hazard, copies: usize) -> bool {
        let leader = usize::from(self.other_leads);
        let rules: Option<Vec<Rule>> = self.rules.iter().map(RuleTable::rule).collect();
        let shows_in_lockstep = matches!(hazard, Hazard::TwoHolders | Hazard::FailsAfterWaiting);
        let is_plain_hold = matches!(self.order, Turns::HoldRequest(_) | Turns::HoldReply(_))
            && self.rules.is_empty()
            && self.lost_keys.is_none()
            && !(self.outlasts_waiter || self.starts_late);
        match (&self.order, rules.as_deref()) {
            _ if self.own_threads && !is_plain_hold => false,
            _ if self.own_instances && !hazard.shows_in_races() => false,
            (Turns::HoldRequest(_) | Turns::HoldReply(_), Some([rule])) if self.overlaps_holds => {
                hazard.shows_in_races()
                    && rule.disturbance.is_none()
                    && rule.copy < copies
                    && copies > 1
            }
            _ if self.overlaps_holds => false,
            (Turns::HoldAttempt, Some([])) => hazard == Hazard::ReadBeforeLock && copies == 2,
            (Turns::Lockstep, Some([])) if shows_in_lockstep => copies == 2,
            _ if !hazard.shows_in_races() || copies < 2 => false,
            (Turns::HoldAttempt, _) => false,
            (_, Some([])) => true,
            (Turns::Serial, Some([rule])) => {
                rule.until == Until::Lost && rule.copy == leader && !self.own_instances
            }
            (Turns::HoldRequest(_) | Turns::HoldReply(_), Some([rule])) => {
                rule.disturbance.is_none() && rule.copy != leader && rule.copy < copies
            }
            _ => false,
        }
    }

    /// Without the secrets that its requests and keys may contain.
    pub(crate) fn masked(mut self) -> Table {
        if let Turns::HoldRequest(id) | Turns::HoldReply(id) = &mut self.order {
            id.request = masked(&id.request);
        }
        for rule in &mut self.rules {
            rule.request.request = masked(&rule.request.request);
        }
        for key in self.lost_keys.iter_mut().flatten() {
            *key = masked(key);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use crate::PlanFile;

    const PLAN: &str = r#"# leasehold test --replay FILE -- COMMAND
version = 6
hazard = "verify_failed"
nodes = 1
lock = ""
copies = 2
faults = []

[schedule]
order.hold_reply = { server = "Redis", request = "GET \"größe\":*", number = 2 }
other_leads = true
starts_late = true
outlasts_waiter = true
lost_keys = ["lock:*"]
"#;

    const CRASH: &str = r#"# leasehold test --replay FILE -- COMMAND
version = 6
hazard = "ran_twice"
nodes = 1
lock = ""
copies = 4
faults = []

[schedule]
order = "serial"

[[schedule.rules]]
copy = 1
request = { server = "PAY", request = "POST /charges", number = 1 }
at_reply = true
action = "crash"
"#;

    const INSTANCES: &str = r#"# leasehold test --replay FILE -- COMMAND
version = 6
hazard = "verify_failed"
nodes = 1
lock = ""
copies = 2
faults = []

[schedule]
order.hold_request = { server = "Redis", request = "DEL a", number = 1 }
own_instances = true
overlaps_holds = true

[[schedule.rules]]
copy = 2
request = { server = "Redis", request = "SET again", number = 1 }
at_reply = false
action = "hold"
"#;

    /// Reads a plan and writes it, which must keep every field and value.
    fn assert_written_again(text: &str) {
        let file: PlanFile = text.parse().unwrap();
        let written = PlanFile::new(file.hazard, 1, "", None, &file.plan()).to_string();
        let fields = |text: &str| toml::from_str::<toml::Table>(text).unwrap();
        assert_eq!(fields(&written), fields(text));
    }

    #[test]
    fn rules_are_read_as_they_were_written_and_must_fit_their_order() {
        let hold = r#"order.hold_request = { server = "Redis", request = "DEL a", number = 1 }"#;
        let waiter = CRASH.replace("order = \"serial\"", hold).replace("copy = 1", "copy = 3");
        let waiter = waiter.replace("crash", "hold");
        for plan in [CRASH, &CRASH.replace("crash", "fail-requests"), &waiter, INSTANCES] {
            assert_written_again(plan);
        }
        for (plan, right, wrong) in [
            (CRASH, "crash", "crush"),
            (CRASH, "crash", "hold"),
            (CRASH, "copy = 1", "copy = 0"),
            (CRASH, "copy = 1", "copy = 2"),
            (CRASH, "copies = 4", "copies = 5"),
            (CRASH, "serial", "lockstep"),
            (CRASH, "ran_twice", "no_ttl"),
            (&waiter, "copy = 3", "copy = 5"),
            (CRASH, "\"serial\"", "\"serial\"\nown_instances = true"),
            (CRASH, "\"serial\"", "\"serial\"\noverlaps_holds = true"),
            (INSTANCES, "overlaps_holds", "own_threads"),
            (PLAN, "starts_late", "own_threads"),
            (INSTANCES, "copy = 2", "copy = 3"),
            (INSTANCES, "verify_failed", "two_holders"),
        ] {
            assert!(plan.replace(right, wrong).parse::<PlanFile>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_plan_is_read_as_it_was_written_and_must_fit_its_hazard() {
        assert_written_again(PLAN);
        for (right, wrong) in
            [("verify_failed", "no_ttl"), ("copies = 2", "copies = 1"), ("starts_late", "late")]
        {
            assert!(PLAN.replace(right, wrong).parse::<PlanFile>().is_err(), "{wrong}");
        }
    }
}
