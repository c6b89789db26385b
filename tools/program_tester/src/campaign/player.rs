//! What runs the program for a campaign.

use std::sync::Mutex;

use super::runner::{Progress, locked};
use crate::log::{End, Log};
use crate::scheduler::Order;

/// Runs the program.
pub trait Player: Sync {
    /// Why the program could not be run.
    type Error: Send;

    /// Runs the program once on fresh servers. Calls `started` when its start-up no longer needs a core.
    ///
    /// # Errors
    /// If the servers or the program cannot be started.
    fn play(&self, order: &Order, started: &mut dyn FnMut()) -> Result<Log, Self::Error>;

    /// Shows how far the test has come.
    fn show(&self, progress: Progress<'_>);
}

/// A [`Player`] without the type of its error, so that campaigns are compiled once for all players.
pub(crate) trait AnyPlayer: Sync {
    /// Like [`Player::play`]. After an error, the run ends as interrupted.
    fn play(&self, order: &Order, started: &mut dyn FnMut()) -> Log;

    /// See [`Player::show`].
    fn show(&self, progress: Progress<'_>);
}

/// Makes an [`AnyPlayer`] of a player, and keeps its first error.
pub(crate) struct ErrorKeeper<'a, P: Player> {
    player: &'a P,
    error: Mutex<Option<P::Error>>,
}

impl<'a, P: Player> ErrorKeeper<'a, P> {
    pub(crate) fn new(player: &'a P) -> Self {
        ErrorKeeper { player, error: Mutex::new(None) }
    }

    /// The first error, if there was one.
    pub(crate) fn finish(self) -> Result<(), P::Error> {
        locked(&self.error).take().map_or(Ok(()), Err)
    }
}

impl<P: Player> AnyPlayer for ErrorKeeper<'_, P> {
    fn play(&self, order: &Order, started: &mut dyn FnMut()) -> Log {
        self.player.play(order, started).unwrap_or_else(|error| {
            locked(&self.error).get_or_insert(error);
            Log { end: End::Interrupted, ..Log::default() }
        })
    }

    fn show(&self, progress: Progress<'_>) {
        self.player.show(progress);
    }
}
