//! A lease with its renewals and its fencing token: everything that a client decides about one lock.

use super::config::Config;
use super::fencing::Fencing;
use super::instant::Instant;
use super::lease::{Event, Input, Lease, Output, Phase};
use super::renewal::Schedule;

/// Connects a [`Lease`], its [`Schedule`] and its [`Fencing`].
///
/// The models use the parts instead, to search more than this type does: they renew at any moment, and let
/// anything happen between a stop and its releases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ManagedLease<I, V> {
    /// The state machine.
    pub lease: Lease<I, V>,
    /// When it is renewed.
    pub schedule: Schedule<I>,
    /// Its fencing token, if it gets one.
    pub fencing: Option<Fencing>,
}

impl<I: Instant, V: Copy> ManagedLease<I, V> {
    /// When to pass [`Schedule::input`] to [`handle`](Self::handle).
    pub fn deadline(&self) -> Option<I> {
        self.lease.deadline().into_iter().chain(self.schedule.next()).min()
    }

    /// Handles an input at `now`. Returns the commands to send, and the event for the user.
    ///
    /// `call` must pass its input to [`Lease::handle`], and may record that. It runs up to three times.
    /// `random` is that of [`Schedule::note`].
    #[inline]
    pub fn handle(
        &mut self,
        config: &Config,
        now: I,
        input: Input<V>,
        random: u32,
        mut call: impl FnMut(&mut Lease<I, V>, Input<V>) -> Output<I>,
    ) -> Output<I> {
        let ManagedLease { lease, schedule, fencing } = self;
        let Output { mut commands, mut event } = call(lease, input);
        schedule.note(config, lease, now, event, random);
        if let Some(fencing) = fencing {
            event = event.and_then(|event| fencing.handle(config, now, event, schedule));
        }
        if matches!(event, Some(Event::Denied(_))) && lease.phase() == Phase::Held {
            // The fencing token could not be stored.
            let _ = call(lease, Input::Stop);
        }
        if lease.phase() == Phase::Stopping && !lease.is_handing_over() {
            // The releases are due now. If they waited for the next input, a new `SET` of the same key
            // could be sent before them.
            let released = call(lease, Input::Tick);
            commands.release = released.commands.release;
            event = event.or(released.event);
        }
        Output { commands, event }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Answer, Command, Micros, Moment, NodeSet, Settings};

    #[test]
    fn a_lease_that_cannot_store_its_token_is_denied_and_released_at_once() {
        let config = Config::new(Settings::defaults(2, 10_000_000)).unwrap();
        let fencing = Some(Fencing::default());
        let mut managed = ManagedLease::<Micros, u32> { fencing, ..ManagedLease::default() };
        let mut handle = |input| {
            let (now, reachable) = (Micros(0), NodeSet::all(2));
            let moment = Moment { now, reachable, guarded: NodeSet::EMPTY };
            managed.handle(&config, now, input, 0, |it, input| it.handle(&config, moment, input))
        };
        let reply = |node, command, answer| Input::Answer { node, command, answer };
        let [done, refused] = [Answer::Done, Answer::Refused];
        for input in [
            Input::Start(7),
            reply(0, Command::Set, done),
            reply(1, Command::Set, done),
            Input::Renew,
            reply(0, Command::Extend, done),
            reply(1, Command::Extend, refused),
            Input::Renew,
        ] {
            assert_eq!(handle(input).event, None, "{input:?}");
        }
        let denied = handle(reply(0, Command::Extend, refused));
        assert!(matches!(denied.event, Some(Event::Denied(_))), "{denied:?}");
        assert_eq!(denied.commands.release, NodeSet::all(2));
    }
}
