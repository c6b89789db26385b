//! What the faults of a plan stand for in production, and how often that happens.

use serde::Serialize;

use crate::{Fault, Plan, Role, Step};

/// What it takes for a finding to happen. The likeliest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Trigger {
    /// Nothing but other copies of the program.
    NoFault,
    /// An event such as a deployment or a dropped connection.
    Everyday,
    /// A pause or an outage that outlasts the lease.
    BeyondTtl,
}

impl Trigger {
    /// A heading for its findings.
    pub fn heading(self) -> &'static str {
        match self {
            Trigger::NoFault => "Without any fault",
            Trigger::Everyday => "After an everyday event",
            Trigger::BeyondTtl => "After a pause or an outage beyond the TTL",
        }
    }
}

impl Plan {
    /// The trigger of the plan's least likely fault, and what that fault stands for, such as "a deployment".
    pub fn trigger(&self) -> (Trigger, &'static str) {
        if let Some(schedule) = &self.schedule {
            return schedule.trigger();
        }
        let triggers = self.steps.iter().map(trigger);
        triggers.max_by_key(|(trigger, _)| *trigger).unwrap_or((Trigger::NoFault, "a normal run"))
    }
}

fn trigger(step: &Step) -> (Trigger, &'static str) {
    use Trigger::{BeyondTtl, Everyday, NoFault};
    let has_lease = !matches!(step.role, Role::Start | Role::Acquire | Role::Cleanup);
    match step.fault {
        Fault::Steal | Fault::Busy | Fault::Amnesia if has_lease => (BeyondTtl, "a lost lock"),
        Fault::Steal | Fault::Busy | Fault::Linger => (NoFault, "a taken lock"),
        // It only makes a close race between waiters certain.
        Fault::Lag => (NoFault, "a race for the lock"),
        Fault::Term => (Everyday, "a deployment"),
        Fault::Kill => (Everyday, "a crash"),
        Fault::Reset | Fault::ReplyLoss => (Everyday, "a dropped connection"),
        Fault::Refusal if step.role == Role::Renew && step.number.is_none() => {
            (BeyondTtl, "lasting errors from the server")
        }
        Fault::Overdue if step.role == Role::Renew => (BeyondTtl, "a very late request"),
        Fault::ReplyDelay if matches!(step.role, Role::Release | Role::Cleanup) => {
            (Everyday, "a slow release")
        }
        Fault::Refusal => (Everyday, "an error from the server"),
        Fault::Amnesia | Fault::Scripts | Fault::ShortOutage => {
            (Everyday, "a restart of the server")
        }
        Fault::Hold
        | Fault::Late
        | Fault::Delay
        | Fault::SlowReply
        | Fault::Overdue
        | Fault::JustInTime
        | Fault::LongHold => (Everyday, "a slow request"),
        Fault::Stall | Fault::ShortStall => (Everyday, "a slow job"),
        Fault::Partition | Fault::Down | Fault::Outage if !has_lease || step.is_at_one_node() => {
            (Everyday, "an unreachable server")
        }
        Fault::Partition | Fault::Down | Fault::Outage | Fault::Blackout => {
            (BeyondTtl, "a long outage")
        }
        Fault::ReplyDelay => (BeyondTtl, "a very late reply"),
        Fault::Pause => (BeyondTtl, "a long pause"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_is_as_rare_as_its_rarest_fault() {
        for (steps, expected) in [
            ("steal acquire#1", (Trigger::NoFault, "a taken lock")),
            ("short_stall work#9, hold renew#1", (Trigger::Everyday, "a slow request")),
            ("reset acquire#1, busy acquire#1", (Trigger::Everyday, "a dropped connection")),
            ("partition renew#1 n0", (Trigger::Everyday, "an unreachable server")),
            ("stall work#1, partition renew#1", (Trigger::BeyondTtl, "a long outage")),
            ("steal release#1", (Trigger::BeyondTtl, "a lost lock")),
        ] {
            let steps: Vec<Step> = steps.split(", ").map(|step| step.parse().unwrap()).collect();
            assert_eq!(Plan::alone(0, &steps).trigger(), expected);
        }
    }
}
