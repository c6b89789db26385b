//! The state machine of one lease, from its first `SET` to its last acknowledged release.
//!
//! ```text
//! Idle -> Acquiring -> Held <-> (renewal round)
//!             |          |  `--> Lost              reported at `valid_until` at the latest
//!             |          v
//!             |       Stopping                     the client no longer believes in the lease;
//!             |          v                         from here on, only releases are sent
//!             |       Draining -> Releasing
//!             |                       v
//!             `- denied ---------> Released
//! ```
//!
//! A lease keeps its token for life, and no other lease has the same one. Renewals and releases
//! compare it with the key's value first, so they cannot change the key of another lease.
//!
//! After the end, two sets of nodes remain to be cleared: those where a command may still run
//! ([`Lease::pending`]) and those that have not acknowledged the release ([`Lease::owed`]). Only
//! when both are empty is the lease [settled](Lease::is_settled).
//!
//! When a connection fails, the server may still execute what it has received. The next connection
//! therefore sends `CLIENT KILL` for the failed one first: after the reply, nothing sent on it can
//! run.
//!
//! A lease can also be [handed over](hand_over) instead of released.

use super::answer::{Answer, Command};
use super::config::{Config, Extend, Transport};
use super::instant::Instant;
use super::node_set::NodeSet;
use super::round::{Round, Verdict};
use super::validity;

pub mod hand_over;
mod interface;
mod invariants;
mod mutants;
mod symmetry;

use hand_over::Transfer;
pub use interface::{Commands, Event, Input, LossCause, Moment, Output, Phase};
pub use mutants::{Mutant, UnknownMutant};

/// One lease, initially in [`Phase::Idle`]. `I` is the type of its clock, `V` that of its token.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lease<I, V> {
    phase: Phase,
    transfer: Transfer,
    token: V,
    /// When the lease ends. Set only in [`Phase::Held`].
    valid_until: I,
    /// When the current round or the release times out.
    timeout_at: I,
    /// When [`max_hold`](crate::Settings::max_hold) ends the lease, however often it is renewed.
    hold_until: Option<I>,
    /// The acquisition or renewal in progress; empty if there is none.
    round: Round<I>,
    /// Nodes where a `SET` or extend of this lease may still run.
    pending: NodeSet,
    /// The nodes of `pending` where that command is a `SET`.
    pending_set: NodeSet,
    /// The nodes of `pending` where the connection has failed since that command was sent.
    disconnected: NodeSet,
    /// Nodes that may store the token and have not acknowledged a release.
    owed: NodeSet,
    /// The nodes of `owed` where a release was sent on the current connection.
    releasing: NodeSet,
}

/// The arguments of one call of [`Lease::handle`], and its output so far.
struct Step<'a, I> {
    config: &'a Config,
    moment: Moment<I>,
    output: Output<I>,
}

impl<I, V> Lease<I, V> {
    /// The current phase.
    #[inline]
    pub fn phase(&self) -> Phase {
        self.phase
    }
}

impl<I: Instant, V: Copy> Lease<I, V> {
    /// The token; the default value before [`Input::Start`].
    pub fn token(&self) -> V {
        self.token
    }

    /// Whether the client may act at `now` as the holder of the lock.
    pub fn believes(&self, now: I) -> bool {
        self.phase == Phase::Held && validity::believed(now, self.valid_until)
    }

    /// When the lease ends, if it is held.
    #[inline]
    pub fn valid_until(&self) -> Option<I> {
        (self.phase == Phase::Held).then_some(self.valid_until)
    }

    /// Nodes where a `SET` or extend of this lease may still run.
    #[inline]
    pub fn pending(&self) -> NodeSet {
        self.pending
    }

    /// The nodes of [`pending`](Self::pending) where that command is a `SET`.
    #[inline]
    pub fn pending_set(&self) -> NodeSet {
        self.pending_set
    }

    /// The nodes of [`pending`](Self::pending) where the connection has failed since that command
    /// was sent.
    #[inline]
    pub fn disconnected(&self) -> NodeSet {
        self.disconnected
    }

    /// The acquisition or renewal in progress; the default value if there is none.
    #[inline]
    pub fn round(&self) -> &Round<I> {
        &self.round
    }

    /// Nodes that may store the token and have not acknowledged a release.
    #[inline]
    pub fn owed(&self) -> NodeSet {
        self.owed
    }

    /// The nodes of [`owed`](Self::owed) where a release was sent on the current connection.
    pub fn releasing(&self) -> NodeSet {
        self.releasing
    }

    /// Nodes that are not cleaned up: those in [`pending`](Self::pending) or [`owed`](Self::owed).
    pub fn unsettled(&self) -> NodeSet {
        self.pending.or(self.owed)
    }

    /// Whether the lease has ended and a quorum is cleaned up, so that another client can acquire the
    /// lock. Who waits for the release need not wait for the other nodes.
    pub fn is_free(&self, config: &Config) -> bool {
        let settled = NodeSet::all(config.nodes()).without(self.unsettled());
        self.phase.sends_releases() && settled.len() >= config.quorum() && !self.is_handed_over()
    }

    /// Whether a renewal may start: the lease is held and no renewal is in progress.
    pub fn may_renew(&self) -> bool {
        self.phase == Phase::Held && !self.round.is_open()
    }

    /// Whether the current renewal waits for `node`. If the node has refused the extend, the caller may then
    /// send it again in another form, and report only the second reply. No release has been sent yet, so to
    /// the lease that is one extend which took longer.
    pub fn awaits_extend(&self, node: u8, now: I) -> bool {
        self.believes(now) && self.round.awaits(node)
    }

    /// The cause of loss that will be reported at `valid_until` if no renewal succeeds before.
    pub fn loss_at_end(&self) -> LossCause {
        let at_limit = self.hold_until == Some(self.valid_until);
        if at_limit { LossCause::HeldTooLong } else { LossCause::Expired }
    }

    /// Whether the lease is over and every node is cleaned up, so that its state can be dropped.
    pub fn is_settled(&self) -> bool {
        let over = self.phase == Phase::Idle || self.phase.is_over();
        over && self.unsettled().is_empty()
    }

    /// When to send the next [`Input::Tick`]. Renewals are timed by [`Schedule`](super::Schedule).
    pub fn deadline(&self) -> Option<I> {
        match self.phase {
            Phase::Idle | Phase::Released | Phase::Lost => None,
            Phase::Held if self.round.is_open() => Some(self.timeout_at.min(self.valid_until)),
            Phase::Held => Some(self.valid_until),
            Phase::Acquiring | Phase::Stopping | Phase::Draining | Phase::Releasing => {
                Some(self.timeout_at)
            }
        }
    }

    /// Handles one input. Returns the commands to send now and the event to report, if any.
    pub fn handle(&mut self, config: &Config, moment: Moment<I>, input: Input<V>) -> Output<I> {
        let mut step = Step { config, moment, output: Output::NOTHING };
        let before = (cfg!(debug_assertions) && self.transfer != Transfer::None).then_some(*self);
        // The loss comes first. A late reply must not revive an expired lease, because another
        // client may have held the lock in between.
        if self.phase == Phase::Held && !validity::believed(moment.now, self.valid_until) {
            self.lose(&mut step, self.loss_at_end());
        }
        match input {
            Input::Start(token) => self.start(&mut step, token),
            Input::Answer { node, command, answer } => match command {
                Command::Set | Command::Extend => {
                    self.command_answered(&mut step, node, command, answer)
                }
                Command::Release => self.release_answered(&mut step, node, answer),
                Command::Kill => self.kill_answered(&mut step, node, answer),
            },
            Input::Renew => self.renew(&mut step),
            Input::Tick => self.tick(&mut step),
            Input::Stop => self.stop(&mut step),
            Input::Reset { node } => self.connection_failed(&mut step, node),
            Input::Connected { node, new_process } => {
                self.connected(&mut step, node, new_process);
            }
        }
        if let Some(before) = before {
            self.assert_invariants(&before, input, &step);
        }
        step.output
    }

    fn tick(&mut self, step: &mut Step<'_, I>) {
        if self.deadline().is_none_or(|at| at > step.moment.now) {
            return;
        }
        match self.phase {
            Phase::Idle | Phase::Released | Phase::Lost => {}
            // Nodes that have not replied may still store the token, so they need a release too.
            Phase::Acquiring => self.deny(step),
            Phase::Held => self.fail_renewal(step),
            Phase::Stopping => self.begin_release(step),
            Phase::Draining | Phase::Releasing => self.report_released(step),
        }
    }

    // ---- acquire and renew ---------------------------------------------------------------------

    fn start(&mut self, step: &mut Step<'_, I>, token: V) {
        if self.phase != Phase::Idle {
            return;
        }
        self.token = token;
        self.phase = Phase::Acquiring;
        self.start_round(step, Command::Set);
        self.evaluate_round(step);
    }

    fn renew(&mut self, step: &mut Step<'_, I>) {
        if self.may_renew() {
            self.start_round(step, Command::Extend);
            self.evaluate_round(step);
        }
    }

    /// Starts a round. `t0` is taken before its first command is sent.
    fn start_round(&mut self, step: &mut Step<'_, I>, command: Command) {
        let config = step.config;
        let now = step.moment.now;
        // Skip nodes where an earlier command of this lease may still run: there must never be two.
        // Skip nodes that may have restarted without their data.
        let skipped = self.pending.or(step.moment.guarded);
        let asked = NodeSet::all(config.nodes()).and(step.moment.reachable).without(skipped);
        self.round = Round::begin(now, config.nodes(), asked);
        self.pending = self.pending.or(asked);
        self.timeout_at = now.plus(config.settings().node_timeout);
        if command == Command::Set {
            self.pending_set = asked;
            step.output.commands.set = asked;
        } else {
            step.output.commands.extend = asked;
        }
        if command == Command::Set || config.extend() == Extend::TouchOrSet {
            self.owed = self.owed.or(asked);
        }
    }

    /// Ends the current round if it is decided.
    fn evaluate_round(&mut self, step: &mut Step<'_, I>) {
        match (self.phase, self.round.verdict(step.config.quorum())) {
            (Phase::Acquiring | Phase::Held, Verdict::Won) => self.round_won(step),
            (Phase::Acquiring, Verdict::Lost) => self.deny(step),
            (Phase::Held, Verdict::Lost) => self.fail_renewal(step),
            _ => {}
        }
    }

    /// A quorum agreed. The round still fails if less than `min_validity` of the lease is left,
    /// counted from before the first command.
    fn round_won(&mut self, step: &mut Step<'_, I>) {
        let (now, settings) = (step.moment.now, step.config.settings());
        let began = self.round.t0;
        let until = began.plus(step.config.validity());
        let enough = until.since(now) >= settings.min_validity.max(1);
        if self.phase == Phase::Acquiring {
            if !enough {
                return self.deny(step);
            }
            self.hold_until = settings.max_hold.map(|longest| now.plus(longest));
            self.valid_until = self.hold_until.map_or(until, |end| end.min(until));
            self.phase = Phase::Held;
            self.transfer = Transfer::None;
            self.close_round();
            step.output.event = Some(Event::Acquired { began, valid_until: self.valid_until });
            return;
        }
        let until = self.hold_until.map_or(until, |end| end.min(until));
        self.valid_until = self.valid_until.max(until);
        if !enough {
            return self.fail_renewal(step);
        }
        self.close_round();
        step.output.event = Some(Event::Extended { began, valid_until: self.valid_until });
    }

    fn deny(&mut self, step: &mut Step<'_, I>) {
        step.output.event = Some(Event::Denied(self.round));
        self.end(Phase::Released);
        self.send_releases(step);
    }

    fn fail_renewal(&mut self, step: &mut Step<'_, I>) {
        if self.round.rules_out_quorum(step.config.nodes(), step.config.quorum()) {
            let taken = !self.round.tally.foreign.is_empty();
            return self.lose(step, if taken { LossCause::Taken } else { LossCause::Gone });
        }
        step.output.event = Some(Event::RenewalFailed(self.round));
        self.close_round();
    }

    fn lose(&mut self, step: &mut Step<'_, I>, cause: LossCause) {
        step.output.event = Some(Event::Lost { cause, round: self.round });
        self.end(Phase::Lost);
        self.send_releases(step);
    }

    fn close_round(&mut self) {
        self.round = Round::default();
        self.timeout_at = I::default();
    }

    /// Ends the belief and the current round. `pending` and `owed` stay until the nodes have
    /// replied.
    fn end(&mut self, phase: Phase) {
        self.phase = phase;
        self.close_round();
        self.valid_until = I::default();
        self.hold_until = None;
        if self.is_handing_over() {
            self.transfer = Transfer::None;
        }
    }

    // ---- stop and release ----------------------------------------------------------------------

    fn stop(&mut self, step: &mut Step<'_, I>) {
        match self.phase {
            Phase::Held if self.is_handing_over() => self.begin_hand_over(step),
            Phase::Stopping if !self.is_handing_over() => {}
            Phase::Held | Phase::Stopping => {
                self.end(Phase::Stopping);
                self.timeout_at = step.moment.now;
            }
            Phase::Acquiring => self.begin_release(step),
            Phase::Idle => self.phase = Phase::Released,
            Phase::Draining | Phase::Releasing | Phase::Released | Phase::Lost => {}
        }
    }

    fn begin_release(&mut self, step: &mut Step<'_, I>) {
        self.end(Phase::Draining);
        self.timeout_at = step.moment.now.plus(step.config.settings().release_within);
        self.send_releases(step);
        self.advance_release(step);
    }

    /// Sends a release to each node that needs one and may get it now. On a single connection, the
    /// release runs after earlier commands. In a pool it could overtake them, so it waits until
    /// they have been answered.
    fn send_releases(&mut self, step: &mut Step<'_, I>) {
        let blocked = match step.config.transport() {
            Transport::Fifo => NodeSet::EMPTY,
            Transport::Pooled => self.pending,
        };
        let ready = self.owed.and(step.moment.reachable).without(self.releasing).without(blocked);
        self.releasing = self.releasing.or(ready);
        step.output.commands.release = step.output.commands.release.or(ready);
    }

    /// Moves on from `Draining` when no command is pending, and from `Releasing` when every release
    /// is acknowledged.
    fn advance_release(&mut self, step: &mut Step<'_, I>) {
        if self.phase == Phase::Draining && self.pending.is_empty() {
            self.phase = Phase::Releasing;
        }
        if self.phase == Phase::Releasing && self.owed.is_empty() {
            self.report_released(step);
        }
    }

    fn report_released(&mut self, step: &mut Step<'_, I>) {
        self.end(Phase::Released);
        step.output.event = Some(Event::Released { unsettled: self.unsettled() });
    }

    /// Continues the release or hand-over after a node was removed from `pending`.
    fn continue_release(&mut self, step: &mut Step<'_, I>) {
        if self.phase.sends_releases() {
            self.send_releases(step);
            self.advance_release(step);
        } else if self.phase == Phase::Stopping && self.is_handing_over() {
            self.advance_hand_over(step);
        }
    }

    // ---- replies and connections ---------------------------------------------------------------

    /// Handles the reply to a `SET` or extend. A late reply does not change the current round, but
    /// it shows that the command can no longer run.
    fn command_answered(
        &mut self,
        step: &mut Step<'_, I>,
        node: u8,
        command: Command,
        answer: Answer,
    ) {
        let counts = self.round.awaits(node);
        // Without a reply the command may still run, so it stays pending. The round no longer waits
        // for it.
        if answer != Answer::Unknown {
            self.clear_pending(node);
            if command == Command::Set && !answer.succeeded() {
                // The command did not run, or the key held another value.
                self.owed.remove(node);
            }
        }
        if counts {
            self.round.count(node, answer);
            self.evaluate_round(step);
        }
        if answer == Answer::Unknown {
            return;
        }
        if command == Command::Extend && answer == Answer::Missing {
            self.repair(step, node);
        }
        self.continue_release(step);
    }

    /// Sets the key again at a node that has lost it. Otherwise a rolling restart would end every
    /// long lease, one node at a time. The reply does not count in the current round.
    fn repair(&mut self, step: &mut Step<'_, I>, node: u8) {
        let wanted = self.phase == Phase::Held && step.config.settings().repair;
        if wanted && step.moment.reachable.without(step.moment.guarded).contains(node) {
            self.pending.insert(node);
            self.pending_set.insert(node);
            self.owed.insert(node);
            step.output.commands.set.insert(node);
        }
    }

    /// Handles the reply to a release.
    fn release_answered(&mut self, step: &mut Step<'_, I>, node: u8, answer: Answer) {
        self.releasing.remove(node);
        match answer {
            Answer::Done | Answer::Missing | Answer::Foreign => self.owed.remove(node),
            // It is sent again on the next connection.
            Answer::Refused | Answer::NotSent | Answer::Unknown | Answer::Unconfirmed => return,
        }
        self.advance_release(step);
    }

    /// Handles the reply to `CLIENT KILL`.
    fn kill_answered(&mut self, step: &mut Step<'_, I>, node: u8, answer: Answer) {
        let harmless = match answer {
            Answer::Done | Answer::Missing => true,
            // The old command may still run at any time. That is harmless for an extend that never
            // creates a key. After a `SET`, this lease sends no more rounds to the node.
            Answer::Refused | Answer::NotSent => !self.creating(step.config).contains(node),
            Answer::Foreign | Answer::Unknown | Answer::Unconfirmed => false,
        };
        if harmless {
            self.clear_disconnected(step.config, node);
            self.continue_release(step);
        }
    }

    /// Nothing sent on the failed connections can run any more.
    fn clear_disconnected(&mut self, config: &Config, node: u8) {
        if self.disconnected.contains(node) {
            // If an earlier `CLIENT KILL` was refused, the command may have run after the release.
            if self.creating(config).contains(node) {
                self.owed.insert(node);
            }
            self.clear_pending(node);
        }
    }

    /// No `SET` or extend of this lease can run at `node` any more.
    fn clear_pending(&mut self, node: u8) {
        self.pending.remove(node);
        self.pending_set.remove(node);
        self.disconnected.remove(node);
    }

    fn connection_failed(&mut self, step: &mut Step<'_, I>, node: u8) {
        self.releasing.remove(node);
        if !self.pending.contains(node) {
            return;
        }
        self.disconnected.insert(node);
        if self.round.awaits(node) {
            self.round.count(node, Answer::Unknown);
            self.evaluate_round(step);
        }
    }

    fn connected(&mut self, step: &mut Step<'_, I>, node: u8, new_process: bool) {
        if new_process {
            self.clear_disconnected(step.config, node);
        } else if self.disconnected.contains(node) {
            step.output.commands.kill.insert(node);
        }
        self.continue_release(step);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Micros, Settings};

    struct Fixture {
        config: Config,
        lease: Lease<Micros, u32>,
        now: i64,
    }

    impl Fixture {
        /// Starts a lease with a TTL of 100 on three nodes, without a drift allowance.
        fn start(change: impl FnOnce(&mut Settings)) -> Fixture {
            let mut settings = Settings::defaults(3, 100);
            settings.drift = crate::Drift { factor_ppm: 0, floor: 0 };
            change(&mut settings);
            let config = Config::new(settings).unwrap();
            let mut fixture = Fixture { config, lease: Lease::default(), now: 0 };
            let _ = fixture.handle(0, Input::Start(7));
            fixture
        }

        fn handle(&mut self, after: i64, input: Input<u32>) -> Output<Micros> {
            self.now += after;
            let moment = Moment {
                now: Micros(self.now),
                reachable: NodeSet::all(3),
                guarded: NodeSet::EMPTY,
            };
            self.lease.handle(&self.config, moment, input)
        }

        fn answer(&mut self, after: i64, node: u8, answer: Answer) -> Output<Micros> {
            let acquiring = self.lease.phase() == Phase::Acquiring;
            let command = if acquiring { Command::Set } else { Command::Extend };
            self.handle(after, Input::Answer { node, command, answer })
        }

        /// Starts a lease and acquires it without delay.
        fn acquired(change: impl FnOnce(&mut Settings)) -> Fixture {
            let mut fixture = Fixture::start(change);
            let _ = fixture.answer(0, 0, Answer::Done);
            let _ = fixture.answer(0, 1, Answer::Done);
            let _ = fixture.answer(0, 2, Answer::Done);
            assert_eq!(fixture.lease.phase(), Phase::Held);
            fixture
        }

        /// A held lease that waits for [`LATE_SET`], with a time limit of 5 for its release.
        fn held_with_pending_set() -> Fixture {
            let mut fixture = Fixture::start(|settings| settings.release_within = 5);
            let _ = fixture.answer(0, 0, Answer::Done);
            let _ = fixture.answer(0, 1, Answer::Done);
            fixture
        }

        fn hand_over(&mut self) -> Output<Micros> {
            self.lease.hand_over_on_stop();
            self.handle(0, Input::Stop)
        }
    }

    const LATE_SET: Input<u32> =
        Input::Answer { node: 2, command: Command::Set, answer: Answer::Done };

    #[test]
    fn an_acquisition_below_min_validity_is_denied() {
        let mut fixture = Fixture::start(|settings| settings.min_validity = 60);
        let _ = fixture.answer(20, 0, Answer::Done);
        let denied = fixture.answer(21, 1, Answer::Done);
        assert!(matches!(denied.event, Some(Event::Denied(_))), "{denied:?}");
        assert_eq!(denied.commands.release, NodeSet::all(3));
    }

    #[test]
    fn a_renewal_below_min_validity_fails_and_still_extends() {
        let mut fixture = Fixture::acquired(|settings| settings.min_validity = 60);
        let _ = fixture.handle(30, Input::Renew);
        let _ = fixture.answer(0, 0, Answer::Done);
        let failed = fixture.answer(41, 1, Answer::Done);
        assert!(matches!(failed.event, Some(Event::RenewalFailed(_))), "{failed:?}");
        assert_eq!(fixture.lease.valid_until(), Some(Micros(130)));
    }

    #[test]
    fn max_hold_ends_a_renewed_lease() {
        let mut fixture = Fixture::acquired(|settings| settings.max_hold = Some(120));
        let _ = fixture.handle(50, Input::Renew);
        let _ = fixture.answer(0, 0, Answer::Done);
        let _ = fixture.answer(0, 1, Answer::Done);
        assert_eq!(fixture.lease.valid_until(), Some(Micros(120)));
        assert_eq!(fixture.lease.loss_at_end(), LossCause::HeldTooLong);
        let lost = fixture.handle(70, Input::Tick);
        let cause = LossCause::HeldTooLong;
        assert!(
            matches!(lost.event, Some(Event::Lost { cause: reported, .. }) if reported == cause)
        );
        assert_eq!(lost.commands.release, NodeSet::all(3));
    }

    #[test]
    fn a_late_reply_that_the_key_is_missing_triggers_a_repair() {
        let mut fixture = Fixture::acquired(|settings| settings.repair = true);
        let _ = fixture.handle(30, Input::Renew);
        let _ = fixture.answer(1, 0, Answer::Done);
        let _ = fixture.answer(1, 1, Answer::Done);
        let late = fixture.answer(1, 2, Answer::Missing);
        assert_eq!(late.commands.set, NodeSet::only(2));
    }

    #[test]
    fn a_hand_over_waits_for_a_set_but_not_for_an_extend() {
        let handed_over = Some(Event::Released { unsettled: NodeSet::EMPTY });
        let mut fixture = Fixture::acquired(|_| {});
        let _ = fixture.handle(30, Input::Renew);
        assert_eq!(fixture.hand_over(), Output { event: handed_over, ..Output::NOTHING });
        assert!(fixture.lease.is_handed_over() && !fixture.lease.is_free(&fixture.config));
        assert_eq!(fixture.answer(1, 0, Answer::Missing), Output::NOTHING);

        let mut fixture = Fixture::held_with_pending_set();
        assert_eq!(fixture.hand_over(), Output::NOTHING);
        assert!(!fixture.lease.believes(Micros(0)));
        assert_eq!(fixture.handle(1, LATE_SET), Output { event: handed_over, ..Output::NOTHING });
        assert!(fixture.lease.is_handed_over() && fixture.lease.is_settled());
    }

    #[test]
    fn a_hand_over_that_is_late_or_stopped_releases() {
        for (after, inputs) in
            [(5, [Input::Tick; 2]), (5, [LATE_SET; 2]), (0, [Input::Stop, Input::Tick])]
        {
            let mut fixture = Fixture::held_with_pending_set();
            let _ = fixture.hand_over();
            let released = inputs.map(|input| fixture.handle(after, input).commands.release);
            assert_eq!(released[0].or(released[1]), NodeSet::all(3), "{inputs:?}");
            assert!(!fixture.lease.is_handed_over() && !fixture.lease.is_handing_over());
        }
    }

    #[test]
    fn a_lease_that_has_expired_is_not_handed_over() {
        let mut fixture = Fixture::acquired(|_| {});
        fixture.now = 100;
        assert!(matches!(fixture.hand_over().event, Some(Event::Lost { .. })));
        assert!(!fixture.lease.is_handed_over() && !fixture.lease.is_handing_over());
    }

    #[test]
    fn only_the_first_round_of_an_adopter_exchanges() {
        let mut fixture = Fixture { lease: Lease::default(), ..Fixture::start(|_| {}) };
        fixture.lease.adopt_on_start();
        let _ = fixture.handle(0, Input::Start(8));
        let _ = fixture.answer(0, 0, Answer::Done);
        assert!(fixture.lease.is_adopting());
        let _ = fixture.answer(0, 1, Answer::Done);
        assert!(fixture.lease.believes(Micros(0)) && !fixture.lease.is_adopting());
    }

    #[test]
    fn a_refused_kill_excludes_the_node_only_after_a_set() {
        for (extends, asked) in [(true, NodeSet::all(3)), (false, NodeSet::all(2))] {
            let mut fixture = if extends {
                let mut fixture = Fixture::acquired(|_| {});
                let _ = fixture.handle(30, Input::Renew);
                fixture
            } else {
                Fixture::start(|_| {})
            };
            let _ = fixture.answer(0, 0, Answer::Done);
            let _ = fixture.answer(0, 1, Answer::Done);
            let _ = fixture.handle(0, Input::Reset { node: 2 });
            let back = fixture.handle(0, Input::Connected { node: 2, new_process: false });
            assert_eq!(back.commands.kill, NodeSet::only(2));
            let refused = Answer::Refused;
            let _ = fixture
                .handle(0, Input::Answer { node: 2, command: Command::Kill, answer: refused });
            let renewal = fixture.handle(10, Input::Renew);
            assert_eq!(renewal.commands.extend, asked, "extends: {extends}");
        }
    }
}
