//! Mutants: single defects in the state machine, to test that the checker and the simulator detect
//! them.
//!
//! The state machine has no code for them. A mutant changes the configuration, the inputs or the
//! outputs of a lease, or one of its fields between two steps.

#![allow(clippy::wildcard_enum_match_arm, reason = "a mutant changes one case and no other")]

use core::fmt;
use core::str::FromStr;

use super::{
    Answer, Command, Config, Event, Extend, Input, Instant, Lease, Moment, NodeSet, Output, Phase,
    Transfer, Transport,
};
use crate::round::Tally;

/// A deliberate defect. The checker and the simulator must each detect every one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Mutant {
    /// The quorum is one node too small.
    QuorumLessOne,
    /// Half of the nodes are a quorum if their number is even.
    QuorumHalf,
    /// The drift allowance is not subtracted from the TTL.
    NoDrift,
    /// `valid_until` is counted from the first reply of the round.
    FromFirstAnswer,
    /// `valid_until` is counted from the end of the round.
    FromRoundEnd,
    /// The client still believes in the lease at `valid_until` itself, and its deadline comes one
    /// unit of time later.
    BelievesAtEnd,
    /// The lease does not expire during a renewal, so a renewal can succeed after `valid_until`.
    ExtendAfterExpiry,
    /// The deadline of a held lease is one unit of time late, and so is the report of its loss.
    LossToldLate,
    /// A missing key is treated as a key with another value.
    MissingIsForeign,
    /// A `SET` that found another value counts as granted.
    ForeignIsGranted,
    /// A late reply to an earlier round counts in the current one.
    LateAnswersCount,
    /// When an acquisition times out, nodes that have not replied get no release.
    SilenceIsNo,
    /// One more renewal is sent when the release begins.
    RenewWhileStopping,
    /// A new connection does not send `CLIENT KILL` for the failed one.
    NoKillAfterReset,
    /// On a pooled transport, the release does not wait for pending commands.
    ReleaseBeforeDrain,
    /// The release script deletes the key without comparing its value.
    ReleaseAnyValue,
    /// The extend script sets the TTL without comparing the key's value.
    ExtendAnyValue,
    /// The extend script creates a missing key, which the lease then does not release.
    ExtendRecreates,
    /// The restart guard waits for the client's own TTL instead of the longest TTL of any client.
    GuardOwnTtl,
    /// A denied acquisition sends no release.
    DenyWithoutRelease,
    /// No release is sent after the stop.
    StopWithoutRelease,
    /// A release that a failed connection has lost is not sent again.
    ReleaseOnlyOnce,
    /// The lease is reported as released when the releases are sent.
    ReleasedTooEarly,
    /// The report of a release leaves out the nodes that have not acknowledged it.
    UnsettledIsEmpty,
    /// An acquisition succeeds although its validity has ended, at that moment or before.
    AcquiredTooLate,
    /// A failed renewal is not retried.
    NoRetryAfterFailure,
    /// A refused `CLIENT KILL` counts as done.
    RefusedKillIsDone,
    /// A renewal is also sent to nodes where an earlier command is pending.
    RenewsTwice,
    /// The extend script adds the TTL to the time that the key has left.
    ExtendAddsTtl,
    /// The release has no time limit.
    ReleaseWithoutLimit,
    /// A hand-over does not wait for pending `SET`s.
    HandOverUndrained,
    /// The giver still believes in a lease that it has handed over.
    BelievesAfterHandOver,
    /// The giver releases a lease that it has handed over.
    ReleaseAfterHandOver,
    /// The adopter believes before any node has replied.
    AdoptOnTrust,
    /// The exchange script does not compare the key's value with the ticket.
    AdoptAnyValue,
    /// The exchange script creates a missing key.
    AdoptRecreates,
}

const NAMES: [(Mutant, &str); 36] = [
    (Mutant::QuorumLessOne, "quorum-less-one"),
    (Mutant::QuorumHalf, "quorum-half"),
    (Mutant::NoDrift, "no-drift"),
    (Mutant::FromFirstAnswer, "from-first-answer"),
    (Mutant::FromRoundEnd, "from-round-end"),
    (Mutant::BelievesAtEnd, "believes-at-end"),
    (Mutant::ExtendAfterExpiry, "extend-after-expiry"),
    (Mutant::LossToldLate, "loss-told-late"),
    (Mutant::MissingIsForeign, "missing-is-foreign"),
    (Mutant::ForeignIsGranted, "foreign-is-granted"),
    (Mutant::LateAnswersCount, "late-answers-count"),
    (Mutant::SilenceIsNo, "silence-is-no"),
    (Mutant::RenewWhileStopping, "renew-while-stopping"),
    (Mutant::NoKillAfterReset, "no-kill-after-reset"),
    (Mutant::ReleaseBeforeDrain, "release-before-drain"),
    (Mutant::ReleaseAnyValue, "release-any-value"),
    (Mutant::ExtendAnyValue, "extend-any-value"),
    (Mutant::ExtendRecreates, "extend-recreates"),
    (Mutant::GuardOwnTtl, "guard-own-ttl"),
    (Mutant::DenyWithoutRelease, "deny-without-release"),
    (Mutant::StopWithoutRelease, "stop-without-release"),
    (Mutant::ReleaseOnlyOnce, "release-only-once"),
    (Mutant::ReleasedTooEarly, "released-too-early"),
    (Mutant::UnsettledIsEmpty, "unsettled-is-empty"),
    (Mutant::AcquiredTooLate, "acquired-too-late"),
    (Mutant::NoRetryAfterFailure, "no-retry-after-failure"),
    (Mutant::RefusedKillIsDone, "refused-kill-is-done"),
    (Mutant::RenewsTwice, "renews-twice"),
    (Mutant::ExtendAddsTtl, "extend-adds-ttl"),
    (Mutant::ReleaseWithoutLimit, "release-without-limit"),
    (Mutant::HandOverUndrained, "hand-over-undrained"),
    (Mutant::BelievesAfterHandOver, "believes-after-hand-over"),
    (Mutant::ReleaseAfterHandOver, "release-after-hand-over"),
    (Mutant::AdoptOnTrust, "adopt-on-trust"),
    (Mutant::AdoptAnyValue, "adopt-any-value"),
    (Mutant::AdoptRecreates, "adopt-recreates"),
];

impl Mutant {
    /// All of them.
    pub fn all() -> impl Iterator<Item = Mutant> {
        NAMES.into_iter().map(|(mutant, _)| mutant)
    }

    /// The name used on the command line and in trace files.
    pub fn name(self) -> &'static str {
        NAMES[self as usize].1
    }

    /// The configuration of a lease with this defect.
    #[must_use]
    pub fn configure(self, mut config: Config) -> Config {
        match self {
            Mutant::QuorumLessOne => config.quorum = config.quorum.saturating_sub(1).max(1),
            Mutant::QuorumHalf => config.quorum = config.nodes().div_ceil(2),
            Mutant::NoDrift => config.validity = config.ttl(),
            Mutant::BelievesAtEnd => config.validity += 1,
            Mutant::ReleaseBeforeDrain => config.settings.transport = Transport::Fifo,
            Mutant::GuardOwnTtl => {
                config.settings.max_ttl = config.max_ttl().map(|_| config.ttl());
            }
            _ => {}
        }
        config
    }

    /// Whether the defect is in a script that the servers run, and not in the state machine.
    pub fn is_of_script(self) -> bool {
        matches!(
            self,
            Mutant::ReleaseAnyValue
                | Mutant::ExtendAnyValue
                | Mutant::ExtendRecreates
                | Mutant::ExtendAddsTtl
                | Mutant::AdoptAnyValue
                | Mutant::AdoptRecreates
        )
    }

    /// Whether the script of `command` compares the key's value with the token.
    pub fn compares(self, command: Command) -> bool {
        match command {
            Command::Release => self != Mutant::ReleaseAnyValue,
            Command::Extend => self != Mutant::ExtendAnyValue,
            Command::Set | Command::Kill => true,
        }
    }

    /// What the extend script does if the key is missing.
    pub fn extends_by(self, config: &Config) -> Extend {
        if self == Mutant::ExtendRecreates { Extend::TouchOrSet } else { config.extend() }
    }

    /// [`Lease::deadline`] with this defect.
    pub fn deadline<I: Instant, V: Copy>(self, lease: &Lease<I, V>) -> Option<I> {
        match self {
            Mutant::LossToldLate | Mutant::BelievesAtEnd if lease.phase == Phase::Held => {
                lease.deadline().map(|at| at.plus(1))
            }
            Mutant::ExtendAfterExpiry if is_renewing(lease) => Some(lease.timeout_at),
            Mutant::ReleaseWithoutLimit if is_releasing(lease) => None,
            _ => lease.deadline(),
        }
    }

    /// The event of a lease that its [`Schedule`](crate::Schedule) is told.
    pub fn scheduled<I>(self, event: Option<Event<I>>) -> Option<Event<I>> {
        let is_ignored = |event: &Event<I>| {
            self == Mutant::NoRetryAfterFailure && matches!(event, Event::RenewalFailed(_))
        };
        event.filter(|event| !is_ignored(event))
    }

    /// [`Lease::handle`] with this defect.
    pub fn handle<I: Instant, V: Copy>(
        self,
        lease: &mut Lease<I, V>,
        config: &Config,
        moment: Moment<I>,
        input: Input<V>,
    ) -> Output<I> {
        let now = moment.now;
        let ticks = matches!(input, Input::Tick) && lease.deadline().is_some_and(|at| at <= now);
        match self {
            Mutant::FromFirstAnswer if is_awaited(lease, &input) && lease.round.is_unanswered() => {
                lease.round.t0 = now;
            }
            Mutant::FromRoundEnd if is_awaited(lease, &input) => lease.round.t0 = now,
            Mutant::ExtendAfterExpiry if is_renewing(lease) && lease.valid_until <= now => {
                let end = core::mem::replace(&mut lease.valid_until, now.plus(1));
                let output = lease.handle(config, moment, input);
                let extended = matches!(output.event, Some(Event::Extended { .. }));
                if lease.phase == Phase::Held && !extended {
                    lease.valid_until = end;
                }
                return output;
            }
            Mutant::LateAnswersCount => reopen_reply(lease, &input),
            Mutant::SilenceIsNo if ticks && lease.phase == Phase::Acquiring => {
                lease.owed = lease.owed.without(lease.pending);
                (lease.pending, lease.pending_set) = (NodeSet::EMPTY, NodeSet::EMPTY);
            }
            Mutant::RenewWhileStopping if ticks && lease.phase == Phase::Stopping => {
                let skipped = lease.pending.or(moment.guarded);
                let asked = NodeSet::all(config.nodes()).and(moment.reachable).without(skipped);
                lease.pending = lease.pending.or(asked);
                let mut output = lease.handle(config, moment, input);
                output.commands.extend = asked;
                return output;
            }
            Mutant::RenewsTwice if matches!(input, Input::Renew) => {
                let pending = core::mem::take(&mut lease.pending);
                let output = lease.handle(config, moment, input);
                lease.pending = lease.pending.or(pending);
                return output;
            }
            Mutant::ReleaseWithoutLimit if ticks && is_releasing(lease) => return Output::NOTHING,
            Mutant::AcquiredTooLate if lease.phase == Phase::Acquiring => {
                let late = config.ttl();
                let longer = Config { validity: config.validity + late, ..*config };
                let mut output = lease.handle(&longer, moment, input);
                if let Some(Event::Acquired { valid_until, .. }) = &mut output.event {
                    *valid_until = valid_until.plus(-late);
                    lease.valid_until = *valid_until;
                }
                return output;
            }
            Mutant::HandOverUndrained if lease.is_handing_over() => {
                lease.pending_set = NodeSet::EMPTY
            }
            Mutant::BelievesAfterHandOver | Mutant::ReleaseAfterHandOver
                if lease.is_handing_over() =>
            {
                let before = *lease;
                let mut output = lease.handle(config, moment, input);
                if lease.is_handed_over() && self == Mutant::ReleaseAfterHandOver {
                    output.commands.release = before.owed.and(moment.reachable);
                } else if lease.is_handed_over() && before.phase == Phase::Held {
                    (lease.phase, lease.valid_until) = (Phase::Held, before.valid_until);
                }
                return output;
            }
            Mutant::AdoptOnTrust if lease.is_adopting() && lease.phase == Phase::Idle => {
                let output = lease.handle(&Config { quorum: 0, ..*config }, moment, input);
                lease.transfer = Transfer::Adopting;
                return output;
            }
            _ => {}
        }
        let is_stopped = lease.phase == Phase::Stopping;
        let connects = matches!(input, Input::Connected { .. });
        let mut output = lease.handle(config, moment, self.alter_reply(input));
        let Output { commands, event } = &mut output;
        match (self, &mut *event) {
            (Mutant::NoKillAfterReset, _) => commands.kill = NodeSet::EMPTY,
            (Mutant::DenyWithoutRelease, Some(Event::Denied(_))) => {
                commands.release = NodeSet::EMPTY;
            }
            (Mutant::StopWithoutRelease, _) if is_stopped => commands.release = NodeSet::EMPTY,
            (Mutant::ReleaseOnlyOnce, _) if connects => commands.release = NodeSet::EMPTY,
            (Mutant::ReleasedTooEarly, None) if is_stopped && lease.phase.sends_releases() => {
                lease.end(Phase::Released);
                *event = Some(Event::Released { unsettled: lease.unsettled() });
            }
            (Mutant::UnsettledIsEmpty, Some(Event::Released { unsettled })) => {
                *unsettled = NodeSet::EMPTY;
            }
            _ => {}
        }
        output
    }

    fn alter_reply<V>(self, input: Input<V>) -> Input<V> {
        match (self, input) {
            (
                Mutant::MissingIsForeign,
                Input::Answer { node, command, answer: Answer::Missing },
            ) => Input::Answer { node, command, answer: Answer::Foreign },
            (
                Mutant::ForeignIsGranted,
                Input::Answer { node, command: Command::Set, answer: Answer::Foreign },
            ) => Input::Answer { node, command: Command::Set, answer: Answer::Done },
            (
                Mutant::RefusedKillIsDone,
                Input::Answer { node, command: Command::Kill, answer: Answer::Refused },
            ) => Input::Answer { node, command: Command::Kill, answer: Answer::Done },
            (_, input) => input,
        }
    }
}

fn is_renewing<I: Instant, V: Copy>(lease: &Lease<I, V>) -> bool {
    lease.phase == Phase::Held && lease.round.is_open()
}

fn is_releasing<I, V>(lease: &Lease<I, V>) -> bool {
    matches!(lease.phase, Phase::Draining | Phase::Releasing)
}

/// Whether `input` is a reply that the current round waits for.
fn is_awaited<I: Instant, V>(lease: &Lease<I, V>, input: &Input<V>) -> bool {
    match input {
        Input::Answer { node, command: Command::Set | Command::Extend, .. } => {
            lease.round.awaits(*node)
        }
        _ => false,
    }
}

/// Makes the current round wait for this reply, even if it belongs to an earlier round.
fn reopen_reply<I: Instant, V>(lease: &mut Lease<I, V>, input: &Input<V>) {
    let Input::Answer { node, command: Command::Set | Command::Extend, .. } = input else { return };
    if lease.round.is_open() {
        let Tally { done, missing, foreign, failed } = &mut lease.round.tally;
        [done, missing, foreign, failed].into_iter().for_each(|kind| kind.remove(*node));
        lease.round.asked.insert(*node);
    }
}

/// The name is not that of a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownMutant;

impl core::error::Error for UnknownMutant {}

impl fmt::Display for UnknownMutant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("unknown mutant; it is one of ")?;
        for (index, (_, name)) in NAMES.iter().enumerate() {
            let comma = if index == 0 { "" } else { ", " };
            write!(f, "{comma}{name}")?;
        }
        Ok(())
    }
}

impl FromStr for Mutant {
    type Err = UnknownMutant;

    fn from_str(name: &str) -> Result<Self, UnknownMutant> {
        Mutant::all().find(|mutant| mutant.name() == name).ok_or(UnknownMutant)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_in_the_order_of_the_variants() {
        for (index, (mutant, name)) in NAMES.into_iter().enumerate() {
            assert_eq!(mutant as usize, index);
            assert_eq!(name.parse(), Ok(mutant));
        }
    }
}
