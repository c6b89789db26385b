//! Which connections have ended. A log shows that only by their silence.

use crate::Map;
use crate::client::Client;

const MAX_WATCHED: usize = 10_000;

/// For each watched connection, whether it has sent a request since then.
#[derive(Clone, Debug, Default)]
pub(crate) struct Connections(Map<Client, bool>);

impl Connections {
    pub(crate) fn watch(&mut self, client: Client) {
        if self.0.len() < MAX_WATCHED {
            self.0.entry(client).or_insert(false);
        }
    }

    #[inline]
    pub(crate) fn note_command(&mut self, client: Client) {
        if !self.0.is_empty()
            && let Some(has_sent) = self.0.get_mut(&client)
        {
            *has_sent = true;
        }
    }

    /// Whether it is watched, and has been silent since.
    pub(crate) fn has_ended(&self, client: Client) -> bool {
        self.0.get(&client) == Some(&false)
    }
}
