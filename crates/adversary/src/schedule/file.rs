//! A schedule in a plan file of version 3, which has two copies and at most one rule.

use std::fmt;

use serde::Deserialize;

use super::{CallId, Schedule, Target};
use crate::log::{Admission, Until};
use crate::plan::quoted;
use crate::secrets::masked;
use crate::{Disturbance, Hazard};

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Table {
    order: Turns,
    #[serde(default)]
    other_leads: bool,
    #[serde(default)]
    starts_late: bool,
    #[serde(default)]
    outlasts_waiter: bool,
    lost_keys: Option<Vec<String>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Turns {
    Serial,
    Lockstep,
    HoldAttempt,
    HoldRequest(CallId),
    HoldReply(CallId),
}

impl Table {
    pub(crate) fn of(schedule: &Schedule) -> Table {
        let order = match schedule.rules.first().map(|rule| rule.target.clone()) {
            Some(Target::Request(id)) => Turns::HoldRequest(id),
            Some(Target::Reply(id)) => Turns::HoldReply(id),
            Some(Target::Attempt) => Turns::HoldAttempt,
            None if schedule.admission == Admission::Lockstep => Turns::Lockstep,
            None => Turns::Serial,
        };
        Table {
            order,
            other_leads: schedule.leader == 1,
            starts_late: schedule.admission == Admission::Late,
            outlasts_waiter: schedule.outlasts_waiters(),
            lost_keys: schedule.disturbance().map(|_| schedule.keys.clone()),
        }
    }

    pub(crate) fn schedule(&self) -> Schedule {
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

    pub(crate) fn can_show(&self, hazard: Hazard) -> bool {
        match self.order {
            Turns::HoldAttempt => hazard == Hazard::ReadBeforeLock,
            Turns::Lockstep => hazard.is_users_check() || hazard == Hazard::TwoHolders,
            Turns::Serial | Turns::HoldRequest(_) | Turns::HoldReply(_) => hazard.is_users_check(),
        }
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\n[schedule]")?;
        let fields = |CallId { server, request, number }: &CallId| {
            let request = quoted(&masked(request));
            format!("{{ server = {}, request = {request}, number = {number} }}", quoted(server))
        };
        match &self.order {
            Turns::Serial => writeln!(f, "order = \"serial\""),
            Turns::Lockstep => writeln!(f, "order = \"lockstep\""),
            Turns::HoldAttempt => writeln!(f, "order = \"hold_attempt\""),
            Turns::HoldRequest(id) => writeln!(f, "order.hold_request = {}", fields(id)),
            Turns::HoldReply(id) => writeln!(f, "order.hold_reply = {}", fields(id)),
        }?;
        let flags = [
            ("other_leads", self.other_leads),
            ("starts_late", self.starts_late),
            ("outlasts_waiter", self.outlasts_waiter),
        ];
        for (name, _) in flags.iter().filter(|(_, is_set)| *is_set) {
            writeln!(f, "{name} = true")?;
        }
        if let Some(keys) = &self.lost_keys {
            let keys: Vec<String> = keys.iter().map(|key| quoted(&masked(key))).collect();
            writeln!(f, "lost_keys = [{}]", keys.join(", "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::PlanFile;

    /// As version 3 of the format has it. It must open in every later release.
    const PLAN: &str = r#"# leasehold test --replay FILE -- COMMAND
version = 3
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

    #[test]
    fn a_plan_is_read_as_it_was_written_and_must_fit_its_hazard() {
        let file: PlanFile = PLAN.parse().unwrap();
        assert_eq!(PlanFile::new(file.hazard, 1, "", None, &file.plan()).to_string(), PLAN);
        for (right, wrong) in
            [("verify_failed", "no_ttl"), ("copies = 2", "copies = 1"), ("starts_late", "late")]
        {
            assert!(PLAN.replace(right, wrong).parse::<PlanFile>().is_err(), "{wrong}");
        }
    }
}
