//! Lifecycles: how a program renews and releases a lock, as lists of steps.

use std::str::FromStr;

use leasehold_protocol::Span;
use serde::{Deserialize, Serialize};
use strum::{Display, IntoStaticStr, VariantArray};

use crate::scope::is_zero;

/// The largest number of steps in one list.
pub const MAX_OPERATIONS: usize = 8;

/// How a client renews and releases a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, IntoStaticStr, Display)]
#[strum(serialize_all = "snake_case")]
pub enum Lifecycle {
    /// Sets a cancel flag for the renewer and releases at once, as in go-redsync #158.
    Detached,
    /// Sets the cancel flag, sleeps for one renewal interval, then releases.
    Sleep,
    /// The renewer reads the flag before it sends a renewal. The release follows at once.
    DoubleCheck,
    /// This library: no earlier command can run after the release.
    Joined,
    /// The steps in [`Settings::tasks`](crate::Settings::tasks).
    Custom,
}

impl Lifecycle {
    /// The lifecycles that need only a name.
    pub const ALL: [Lifecycle; 4] =
        [Lifecycle::Detached, Lifecycle::Sleep, Lifecycle::DoubleCheck, Lifecycle::Joined];

    /// Its name in files and on the command line.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Its steps, if the name stands for any.
    pub fn preset(self) -> Option<Tasks> {
        use Operation::{Cancel, CheckFlag, Extend, Release, Sleep};
        let (renewer, stop) = match self {
            Lifecycle::Detached => (vec![Extend], vec![Cancel, Release]),
            Lifecycle::Sleep => (vec![Extend], vec![Cancel, Sleep, Release]),
            Lifecycle::DoubleCheck => (vec![CheckFlag, Extend], vec![Cancel, Release]),
            Lifecycle::Joined | Lifecycle::Custom => return None,
        };
        Some(Tasks { renewer, stop, ..Tasks::default() })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it must be one of {}", Lifecycle::ALL.map(Lifecycle::name).join(", "))]
pub struct UnknownLifecycle;

impl FromStr for Lifecycle {
    type Err = UnknownLifecycle;

    fn from_str(name: &str) -> Result<Self, UnknownLifecycle> {
        Lifecycle::ALL.into_iter().find(|known| known.name() == name).ok_or(UnknownLifecycle)
    }
}

/// A step in the program of a renewer or of a stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[derive(IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Operation {
    /// Skips this renewal if the cancel flag is set, and then drops the mutex.
    CheckFlag,
    /// Takes the mutex that the two tasks share.
    TakeMutex,
    /// Drops that mutex.
    DropMutex,
    /// Renews the lease and waits for the result.
    Extend,
    /// Sets the cancel flag.
    Cancel,
    /// Lets time pass. The cancel flag does not interrupt it.
    Sleep,
    /// Waits until the renewer has ended.
    Join,
    /// Releases the lock and waits for the result.
    Release,
    /// Lets one renewal interval pass, from the end of the last turn. The cancel flag interrupts it.
    Wait,
    /// Ends the renewer if the lease has expired by the client's clock.
    CheckDeadline,
}

impl Operation {
    /// The name of this variant in descriptions.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// What a renewer can do.
    pub const OF_RENEWER: [Operation; 7] = [
        Self::Sleep,
        Self::Wait,
        Self::CheckFlag,
        Self::CheckDeadline,
        Self::TakeMutex,
        Self::DropMutex,
        Self::Extend,
    ];
    /// What a stop can do.
    pub const OF_STOP: [Operation; 6] =
        [Self::Cancel, Self::Sleep, Self::Join, Self::TakeMutex, Self::DropMutex, Self::Release];

    /// The names of `operations`, separated by commas.
    pub fn list(operations: &[Operation]) -> String {
        operations.iter().map(|operation| operation.name()).collect::<Vec<_>>().join(", ")
    }
}

/// What follows a failed renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[derive(IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum OnFailure {
    /// The renewer tries again at its next turn.
    Continue,
    /// The renewer ends, and the work goes on.
    Quit,
    /// The renewer ends, and the main task gives up its work and stops.
    Stop,
}

impl OnFailure {
    /// The name of this variant in descriptions.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// When the work under the lock ends, unless it is done before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[derive(IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum WorkEnds {
    /// The program watches its own clock, and counts the lease from before its request.
    AtExpiry,
    /// When the program hears that a renewal has failed.
    OnFailure,
    /// Only when it is done.
    Never,
}

impl WorkEnds {
    /// The name of this variant in descriptions.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// What becomes of an acquisition whose caller has abandoned it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[derive(IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum OnCancel {
    /// The library sends a release.
    Releases,
    /// A key that was stored stays until it expires.
    LeavesKey,
    /// The acquisition goes on, and a grant starts the renewer.
    KeepsRenewing,
}

impl OnCancel {
    /// The name of this variant in descriptions.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// The pause between a renewal that has ended in an error and the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Backoff {
    /// The pause after the first error.
    pub first: Span,
    /// Each further error in a row doubles the pause, up to this time.
    pub longest: Span,
    /// Whether the cancel flag interrupts the pause.
    pub ends_at_stop: bool,
}

impl Backoff {
    /// The pause after so many errors in a row.
    pub fn after(self, errors: u8) -> Span {
        let factor = Span::saturating_pow(2, errors.saturating_sub(1).into());
        self.first.saturating_mul(factor).min(self.longest)
    }
}

/// The program of a [`TaskClient`](crate::task_client::TaskClient).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Tasks {
    /// What the renewer does at each turn. Between turns it waits for its timer or the cancel
    /// flag, unless the list begins with a sleep.
    pub renewer: Vec<Operation>,
    /// What the main task does when its work is done.
    pub stop: Vec<Operation>,
    /// How long the stop sleeps; `None` for one renewal interval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sleep: Option<Span>,
    /// What follows a failed renewal.
    pub on_failure: OnFailure,
    /// What follows instead if the servers have not refused the renewal, as after a timeout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_error: Option<OnFailure>,
    /// When the renewer tries again after such an error; `None` for its next turn.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backoff: Option<Backoff>,
    /// How the library behaves.
    pub calls: Calls,
    /// The name of the library, if a description has changed the calls by which it is recognized.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub library: Option<String>,
}

impl Default for Tasks {
    fn default() -> Tasks {
        Tasks {
            renewer: Vec::new(),
            stop: Vec::new(),
            sleep: None,
            on_failure: OnFailure::Continue,
            on_error: None,
            backoff: None,
            calls: Calls::default(),
            library: None,
        }
    }
}

/// How lock libraries differ in what one call does.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Calls {
    /// An acquisition waits for every node, even after a majority has agreed.
    pub acquire_waits_for_all: bool,
    /// An acquisition has no time limit.
    pub acquire_never_times_out: bool,
    /// A failed acquisition sends no release.
    pub acquire_leaves_keys: bool,
    /// A renewal returns as soon as a majority has decided it.
    pub extend_returns_early: bool,
    /// A failed renewal releases the lock.
    pub failed_extend_releases: bool,
    /// The error of a renewal that does not find its key, unless it is "lock already taken".
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// A failed acquisition is tried again with the same token. One more try stands for any number.
    #[serde(skip_serializing_if = "is_zero")]
    pub retries_acquisition: bool,
    /// The same for a renewal.
    #[serde(skip_serializing_if = "is_zero")]
    pub retries_renewal: bool,
    /// Each failed try of an acquisition is released, and the lease counts from the last. Otherwise,
    /// it counts from the first.
    #[serde(skip_serializing_if = "is_zero")]
    pub releases_each_try: bool,
    /// A call succeeds even if the lease that it asked for is over when the reply arrives.
    #[serde(skip_serializing_if = "is_zero")]
    pub accepts_late_replies: bool,
    /// A call ends only if a majority is for it or against it.
    #[serde(skip_serializing_if = "is_zero")]
    pub hangs_on_ties: bool,
    /// The work rests from the moment the renewer wakes up until a renewal has succeeded. The first one is due
    /// counted from the request, however slow the grant was.
    #[serde(skip_serializing_if = "is_zero")]
    pub suspends_work: bool,
    /// With `suspends_work`: the first renewal is due counted from the grant, as with a renewer that sleeps.
    #[serde(skip_serializing_if = "is_zero")]
    pub waits_from_grant: bool,
    /// Nobody is told if a renewal does not find its key.
    #[serde(skip_serializing_if = "is_zero")]
    pub renews_silently: bool,
    /// The cancel flag ends the renewer also during a renewal, which may still run.
    #[serde(skip_serializing_if = "is_zero")]
    pub cancel_abandons_renewal: bool,
    /// An acquisition is `SETNX`, and then `EXPIRE`.
    #[serde(skip_serializing_if = "is_zero")]
    pub sets_ttl_separately: bool,
    /// A release is `GET`, and then `DEL`.
    #[serde(skip_serializing_if = "is_zero")]
    pub reads_before_release: bool,
    /// A renewal takes any value for its own, because it does not compare or all tokens are equal.
    #[serde(skip_serializing_if = "is_zero")]
    pub renews_any_value: bool,
    /// The same for a release.
    #[serde(skip_serializing_if = "is_zero")]
    pub releases_any_value: bool,
    /// With `acquire_leaves_keys`: not even the keys that some nodes have granted are released.
    #[serde(skip_serializing_if = "is_zero")]
    pub leaves_granted_keys: bool,
    /// An error or a timeout at one node makes a renewal release the lock at all of them.
    #[serde(skip_serializing_if = "is_zero")]
    pub extend_error_releases: bool,
    /// Nobody is told of a renewal that fails after the stop has begun.
    #[serde(skip_serializing_if = "is_zero")]
    pub ignores_loss_after_stop: bool,
    /// What a cancelled acquisition does; `None` if it releases, or is never cancelled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_cancel: Option<OnCancel>,
}

impl Calls {
    /// Whether a renewal can release the lock.
    pub fn renewal_may_release(&self) -> bool {
        self.failed_extend_releases || self.extend_error_releases
    }

    /// Whether each call is one command, which changes no key of another lease. Only then may
    /// [rivals](crate::rivals) stand for other clients, and this library's scripts for the calls.
    pub fn are_atomic_and_compare(&self) -> bool {
        !(self.sets_ttl_separately
            || self.reads_before_release
            || self.renews_any_value
            || self.releases_any_value)
    }
}

/// A list of steps that is not a program.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{list}: {problem}")]
pub struct TasksError {
    /// `renewer`, `stop`, `backoff` or `calls`.
    pub list: &'static str,
    /// The rule that it breaks, and what to do.
    pub problem: String,
}

impl Tasks {
    /// Checks the form of the lists. Whether they are correct is left to the search.
    ///
    /// # Errors
    /// The first broken rule.
    pub fn validate(&self) -> Result<(), TasksError> {
        let of = |list| move |problem| TasksError { list, problem };
        validate(&self.renewer, &Operation::OF_RENEWER, Operation::Extend)
            .map_err(of("renewer"))?;
        validate(&self.stop, &Operation::OF_STOP, Operation::Release).map_err(of("stop"))?;
        let is_pause = |it: &&Operation| matches!(it, Operation::Sleep | Operation::Wait);
        if let Some(pause) = self.renewer[1..].iter().find(is_pause) {
            return Err(of("renewer")(format!(
                "{:?} is the wait between two renewals; make it the first step",
                pause.name()
            )));
        }
        if self.backoff.is_some_and(|it| !(1..=it.longest).contains(&it.first)) {
            let problem = "must be positive, and at most max_backoff; change one of them";
            return Err(of("backoff")(problem.to_owned()));
        }
        let mut from_release = self.stop.iter().skip_while(|it| **it != Operation::Release);
        if from_release.any(|it| *it == Operation::Sleep) {
            let problem = "\"sleep\" must come before \"release\"; move or remove it";
            return Err(of("stop")(problem.to_owned()));
        }
        if self.calls.retries_acquisition && self.calls.sets_ttl_separately {
            let problem = "the model has no further tries with sets_ttl_separately; remove one";
            return Err(of("calls")(problem.to_owned()));
        }
        Ok(())
    }

    /// Whether the renewer sleeps between its turns, so that the cancel flag does not wake it.
    pub(crate) fn renewer_sleeps(&self) -> bool {
        self.renewer.first() == Some(&Operation::Sleep)
    }

    /// Whether the time until a turn counts from the end of the last one. Otherwise, a ticker starts the turns.
    pub fn renewer_pauses(&self) -> bool {
        matches!(self.renewer.first(), Some(Operation::Sleep | Operation::Wait))
    }

    /// What follows a renewal that has failed without being refused.
    pub fn after_error(&self) -> OnFailure {
        self.on_error.unwrap_or(self.on_failure)
    }

    /// Whether the stop can have to wait for the renewer.
    pub(crate) fn stop_waits(&self) -> bool {
        self.stop.iter().any(|it| matches!(it, Operation::Join | Operation::TakeMutex))
    }
}

fn validate(list: &[Operation], known: &[Operation], needed: Operation) -> Result<(), String> {
    if list.len() > MAX_OPERATIONS {
        return Err(format!("{} steps are too many; use at most {MAX_OPERATIONS}", list.len()));
    }
    if let Some(other) = list.iter().find(|operation| !known.contains(operation)) {
        return Err(format!(
            "{:?} is not possible here; use {}",
            other.name(),
            Operation::list(known)
        ));
    }
    let count = |wanted: Operation| list.iter().filter(|it| **it == wanted).count();
    if count(needed) != 1 {
        return Err(format!("{:?} occurs {} times; list it once", needed.name(), count(needed)));
    }
    if count(Operation::Sleep) > 1 {
        return Err("\"sleep\" occurs more than once; list it once".to_owned());
    }
    let pair = [Operation::TakeMutex, Operation::DropMutex];
    let on_mutex: Vec<Operation> = list.iter().copied().filter(|it| pair.contains(it)).collect();
    if on_mutex.chunks(2).any(|chunk| chunk != pair) {
        return Err("the mutex is unbalanced; follow each \"take_mutex\" with one \"drop_mutex\""
            .to_owned());
    }
    Ok(())
}
