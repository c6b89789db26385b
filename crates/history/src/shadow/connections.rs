//! Which connections have ended. A log shows that only by their silence.

use crate::Map;
use crate::client::Client;

const MAX_WATCHED: usize = 10_000;

/// For each watched connection, whether it has sent a request since the watch began.
#[derive(Clone, Debug, Default)]
pub(crate) struct Connections(Map<Client, bool>);

impl Connections {
    /// Begins to watch whether a connection is used again. A client that sends a release twice because it has lost the
    /// reply never uses the first connection again.
    pub(crate) fn watch(&mut self, client: Client) {
        if self.0.len() < MAX_WATCHED {
            self.0.entry(client).or_insert(false);
        }
    }

    /// Records that a connection is still in use, if it is watched.
    #[inline]
    pub(crate) fn note_command(&mut self, client: Client) {
        if !self.0.is_empty()
            && let Some(has_sent) = self.0.get_mut(&client)
        {
            *has_sent = true;
        }
    }

    /// Whether a watched connection has sent nothing since the watch began. A log shows no other sign of its end.
    pub(crate) fn has_ended(&self, client: Client) -> bool {
        self.0.get(&client) == Some(&false)
    }
}
