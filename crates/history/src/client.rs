//! Who has sent a command.

use crate::fingerprint;

/// A connection. The default is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Client(u64);

impl Client {
    /// An address without a port, such as that of a unix socket, counts as one host with all others like it.
    pub(crate) fn of(address: &[u8]) -> Client {
        let host = &address[..address.iter().rposition(|byte| *byte == b':').unwrap_or(0)];
        Client(fingerprint(host) << 40 | fingerprint(address) >> 24)
    }

    /// Whether both come from one machine, as the connections of a pool do.
    pub(crate) fn shares_host(self, other: Client) -> bool {
        self.0 >> 40 == other.0 >> 40
    }
}
