//! Opens sessions with the servers behind the URL of a node.

use leasehold::NodeError;
use leasehold::conformance::{Locator, Target};

use super::link::Link;
use super::{LiveError, Session};

/// Opens a session with each server that stores keys of the node: one, except in a cluster.
pub(super) fn open_sessions(node: &Locator, prefix: &str) -> Result<Vec<Session>, LiveError> {
    let cluster_scheme = node.name().split_once("+cluster://").map(|(scheme, _)| scheme);
    if cluster_scheme.is_some() && prefix.contains('{') {
        return Err(LiveError::HashTag);
    }
    let open = |server: Target| {
        let name = match cluster_scheme {
            Some(scheme) => format!("{scheme}://{}", server.address()),
            None => node.name().to_owned(),
        };
        let info = Link::open(&server).and_then(|mut link| link.greet());
        if info.map_err(|why| unusable(&name, why))?.is_in_cluster && cluster_scheme.is_none() {
            return Err(unusable(&name, NodeError::Mode("cluster".to_owned())));
        }
        // The hash tag keeps the keys of one lock together, also behind a proxy with shards.
        let prefix = server.key(prefix.trim_end_matches(':')) + ":";
        Session::open(&name, server, prefix).map_err(|why| unusable(&name, why))
    };
    node.locate().map_err(|why| unusable(node.name(), why))?.into_iter().map(open).collect()
}

fn unusable(server: &str, why: impl ToString) -> LiveError {
    LiveError::Unusable { server: server.to_owned(), why: why.to_string() }
}
