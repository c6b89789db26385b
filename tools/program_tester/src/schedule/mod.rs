//! Schedules: orders in which the messages of several copies are delivered. A network may produce any of them.

pub(crate) mod file;

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::log::quoting::shortened;
use crate::log::{Admission, Call, Micros, REDIS, Until};
use crate::{Disturbance, Harness, Trigger};

/// How the copies take turns in one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    pub(crate) copies: usize,
    /// The copy that begins. The others follow.
    pub(crate) leader: usize,
    pub(crate) admission: Admission,
    /// Each applies once, and counts requests from the end of the one before it.
    pub(crate) rules: Vec<Rule>,
    /// For disturbances: the patterns of the lock's keys. Without any, the learned locks are meant.
    pub(crate) keys: Vec<String>,
    /// In a control run: the indices of the locks whose every acquisition, renewal and release succeeds.
    pub(crate) open_locks: Vec<usize>,
    /// A schedule with a survey has no rules, and is never saved as a plan.
    #[serde(default)]
    pub(crate) survey: Option<Survey>,
    /// Whether each copy has a web server or worker of its own.
    #[serde(default)]
    pub has_own_instances: bool,
    /// Whether the second rule applies as soon as the followers are let in. Its message then ends the first hold.
    #[serde(default)]
    pub(crate) overlaps_holds: bool,
}

/// What a run is to find out for the search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Survey {
    /// What a server sends in this time, without any copy.
    Idle(Micros),
    /// Whether the leader waits for each of these requests, which are sorted.
    Awaits(Vec<(CallId, Delay)>),
}

/// How long a [`Survey`] delays a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Delay {
    /// The usual time until the leader's next request.
    pub(crate) pause: Micros,
    /// Whether the delay lasts at least as long as a hold that keeps the other copy out.
    pub(crate) is_like_hold: bool,
}

/// What happens at one message of one copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rule {
    pub(crate) copy: usize,
    pub(crate) target: Target,
    /// How long the message is held.
    pub(crate) until: Until,
    /// Happens during the hold, before the other copies go on, or with the loss of the message.
    pub(crate) disturbance: Option<Disturbance>,
}

/// The message of a rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Target {
    Request(CallId),
    Reply(CallId),
    /// The first attempt on the lock. Whichever copy sends it becomes the leader.
    Attempt,
}

/// Finds a request again in another run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CallId {
    /// See [`Call::server`].
    pub(crate) server: String,
    /// The request's [`Call::label`], or only its verb if the rest differs between runs.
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

impl Target {
    pub(crate) fn call(&self) -> Option<&CallId> {
        if let Target::Request(id) | Target::Reply(id) = self { Some(id) } else { None }
    }
}

impl Schedule {
    /// A schedule for two copies, without a rule.
    pub(crate) fn new(admission: Admission, leader: usize) -> Schedule {
        Schedule {
            copies: 2,
            leader,
            admission,
            rules: Vec::new(),
            keys: Vec::new(),
            open_locks: Vec::new(),
            survey: None,
            has_own_instances: false,
            overlaps_holds: false,
        }
    }

    /// Holds a message of the leader while the others run.
    pub(crate) fn hold(target: Target, leader: usize) -> Schedule {
        let (admission, until) = match target {
            Target::Attempt => (Admission::Free, Until::OthersHadLock),
            Target::Request(_) | Target::Reply(_) => (Admission::Gated, Until::AllWait),
        };
        let rules = vec![Rule { copy: leader, target, until, disturbance: None }];
        Schedule { rules, ..Schedule::new(admission, leader) }
    }

    /// This schedule with a change to its last rule.
    pub(crate) fn with(&self, change: impl FnOnce(&mut Rule)) -> Schedule {
        let mut changed = self.clone();
        changed.rules.last_mut().map(change);
        changed
    }

    /// Whether a copy is started only when its turn comes. Without gates, nothing else can keep it back.
    pub(crate) fn defers(&self, copy: usize, harness: &Harness) -> bool {
        (copy != self.leader || matches!(self.survey, Some(Survey::Idle(_))))
            && match self.admission {
                Admission::Serial | Admission::Late => true,
                Admission::Gated => !harness.has_gates(),
                Admission::Lockstep | Admission::Free => false,
            }
    }

    /// The request of its last rule.
    pub(crate) fn call(&self) -> Option<&CallId> {
        self.rules.last()?.target.call()
    }

    /// The disturbance of the schedule's rules, if one has any.
    pub fn disturbance(&self) -> Option<Disturbance> {
        self.rules.iter().find_map(|rule| rule.disturbance)
    }

    /// Whether its last hold lasts until the held copy waits too.
    pub(crate) fn awaits_all(&self) -> bool {
        self.rules.last().is_some_and(|rule| rule.until == Until::AllWait)
    }

    pub(crate) fn outlasts_waiters(&self) -> bool {
        self.rules.iter().any(|rule| rule.until == Until::WaitersGiveUp)
    }

    /// This hold, but only until another thread of the leader has got the lock. The followers run afterwards.
    pub(crate) fn among_own_threads(&self) -> Schedule {
        Schedule {
            admission: Admission::Serial,
            ..self.with(|rule| rule.until = Until::OwnThreadHasLock)
        }
    }

    pub(crate) fn is_among_own_threads(&self) -> bool {
        self.rules.iter().any(|rule| rule.until == Until::OwnThreadHasLock)
    }

    /// An option that its replay lacks.
    pub(crate) fn missing_option(&self, harness: &Harness) -> Option<String> {
        let mut servers = self.rules.iter().filter_map(|rule| Some(&rule.target.call()?.server));
        let server = servers.find(|server| *server != REDIS && !harness.via.contains(server));
        let other = (self.leader == 1 && !harness.has_other).then(|| "--other".to_owned());
        let instances = (self.has_own_instances && !harness.has_instances())
            .then(|| "--serve or --worker".to_owned());
        server.map(|variable| format!("--via {variable:.100}")).or(other).or(instances)
    }

    /// See [`Plan::trigger`](crate::Plan::trigger).
    pub(crate) fn trigger(&self) -> (Trigger, &'static str) {
        match (self.disturbance(), self.admission) {
            (Some(disturbance), _) => (Trigger::Everyday, disturbance.words().event),
            _ if self.outlasts_waiters() => (Trigger::Everyday, "a slow holder"),
            (_, Admission::Serial) if !self.is_among_own_threads() => {
                (Trigger::NoFault, "a serial run")
            }
            (_, Admission::Lockstep) if self.copies > 2 => (Trigger::NoFault, "copies in lockstep"),
            (_, Admission::Lockstep) => (Trigger::NoFault, "two copies in lockstep"),
            _ if self.rules.len() > 1 => (Trigger::NoFault, "two messages held"),
            _ => (Trigger::NoFault, "one message held"),
        }
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rules = Vec::from_iter(self.rules.iter().map(|rule| match rule.copy {
            copy if copy == self.leader => rule.to_string(),
            copy => format!("{rule} in copy {}", copy + 1),
        }));
        match (self.admission, &rules[..]) {
            _ if matches!(self.survey, Some(Survey::Idle(_))) => f.write_str("no copy"),
            _ if self.survey.is_some() => f.write_str("one copy, with delayed requests"),
            (Admission::Lockstep, _) => f.write_str("lockstep"),
            (_, []) => f.write_str("one copy after the other"),
            _ => f.write_str(&rules.join(", then ")),
        }?;
        if self.has_own_instances { write!(f, ", on {} instances", self.copies) } else { Ok(()) }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (what, CallId { server, request, number }) = match &self.target {
            Target::Attempt => return f.write_str("hold the first attempt"),
            Target::Request(id) => ("", id),
            Target::Reply(id) => ("the reply to ", id),
        };
        let message = format!("{what}\"{}\" #{number} at {server}", shortened(request));
        if let (Until::Lost, Some(disturbance)) = (self.until, self.disturbance) {
            return write!(f, "{} {message}", disturbance.words().action);
        }
        write!(f, "hold {message}")?;
        if self.until == Until::WaitersGiveUp {
            f.write_str(" until the waiter gives up")?;
        } else if self.until == Until::OwnThreadHasLock {
            f.write_str(" until another thread has the lock")?;
        }
        self.disturbance.iter().try_for_each(|it| write!(f, ", and {}", it.words().action))
    }
}
