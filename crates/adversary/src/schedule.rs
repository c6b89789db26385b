//! Schedules: orders in which the messages of two copies are delivered. A network may produce any of them.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Harness;
use crate::log::{Call, Micros, REDIS};
use crate::plan::quoted;
use crate::secrets::masked;
use crate::work::shortened;

/// How two copies take turns in one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    pub(crate) order: Turns,
    /// Whether the command of `--other` leads: it begins, and it is held. The other copy follows.
    #[serde(default)]
    pub(crate) other_leads: bool,
    /// Whether the follower is started only when its turn comes. Otherwise it waits at its first request, which keeps
    /// the hold short, but may run into its timeout.
    #[serde(default)]
    pub(crate) starts_late: bool,
    /// Whether the hold lasts until the follower gives up on the lock.
    #[serde(default)]
    pub(crate) outlasts_waiter: bool,
    /// The patterns of the keys that are removed during the hold. An empty list stands for the learned locks.
    pub(crate) lost_keys: Option<Vec<String>>,
    /// In a control run: the hold lasts this long, and the follower runs only after the leader has ended.
    pub(crate) control: Option<Micros>,
}

/// The kinds of schedules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Turns {
    /// One copy after the other.
    Serial,
    /// Each request waits for one of the other copy.
    Lockstep,
    /// The first attempt on the lock is held, whichever request that is.
    HoldAttempt,
    HoldRequest(CallId),
    HoldReply(CallId),
}

/// Finds a request again in another run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CallId {
    /// See [`Call::server`].
    pub(crate) server: String,
    /// Its [`Call::label`], or only its verb if the rest differs between runs.
    pub(crate) request: String,
    /// Which of those, counted from 1.
    pub(crate) number: usize,
}

impl CallId {
    /// Whether a request is of this kind.
    pub(crate) fn matches(&self, call: &Call) -> bool {
        self.server == call.server && (self.request == call.label || self.request == call.verb())
    }
}

impl Schedule {
    pub(crate) fn new(order: Turns, leader: usize) -> Schedule {
        Schedule {
            order,
            other_leads: leader == 1,
            starts_late: false,
            outlasts_waiter: false,
            lost_keys: None,
            control: None,
        }
    }

    /// The number of the copy that begins.
    pub(crate) fn leader(&self) -> usize {
        usize::from(self.other_leads)
    }

    pub(crate) fn follower(&self) -> usize {
        1 - self.leader()
    }

    /// Whether the follower is started only when its turn comes. Behind a shared proxy, nothing else can keep it back.
    pub(crate) fn defers_follower(&self, harness: &Harness) -> bool {
        match self.order {
            Turns::Serial => true,
            Turns::Lockstep | Turns::HoldAttempt => false,
            Turns::HoldRequest(_) | Turns::HoldReply(_) => {
                self.starts_late || self.control.is_some() || harness.shares_proxy()
            }
        }
    }

    /// The request that is held, or whose reply is.
    pub(crate) fn call(&self) -> Option<&CallId> {
        match &self.order {
            Turns::HoldRequest(id) | Turns::HoldReply(id) => Some(id),
            Turns::Serial | Turns::Lockstep | Turns::HoldAttempt => None,
        }
    }

    pub(crate) fn holds_reply(&self) -> bool {
        matches!(self.order, Turns::HoldReply(_))
    }

    /// An option that its replay lacks.
    pub(crate) fn missing_option(&self, harness: &Harness) -> Option<String> {
        let server = self
            .call()
            .map(|id| &id.server)
            .filter(|server| *server != REDIS && !harness.via.contains(server));
        let other = (self.other_leads && !harness.has_other).then(|| "--other".to_owned());
        server.map(|variable| format!("--via {variable:.100}")).or(other)
    }

    /// Its table in a plan file.
    pub(crate) fn write_table(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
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

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, CallId { server, request, number }) = match &self.order {
            Turns::Serial => return f.write_str("one copy after the other"),
            Turns::Lockstep => return f.write_str("lockstep"),
            Turns::HoldAttempt => return f.write_str("hold the first attempt"),
            Turns::HoldRequest(id) => ("", id),
            Turns::HoldReply(id) => ("the reply to ", id),
        };
        write!(f, "hold {what}\"{}\" #{number} at {server}", shortened(request))?;
        let extras = [
            (self.outlasts_waiter, " until the waiter gives up"),
            (self.lost_keys.is_some(), ", and remove the lock's key"),
        ];
        extras.iter().filter(|(applies, _)| *applies).try_for_each(|(_, text)| f.write_str(text))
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
        assert_eq!(PLAN.parse::<PlanFile>().unwrap().to_string(), PLAN);
        for (right, wrong) in
            [("verify_failed", "no_ttl"), ("copies = 2", "copies = 1"), ("starts_late", "late")]
        {
            assert!(PLAN.replace(right, wrong).parse::<PlanFile>().is_err(), "{wrong}");
        }
    }
}
