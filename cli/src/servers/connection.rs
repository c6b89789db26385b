//! The options that say how to connect to the nodes, shared by `run`, `doctor`, `diagnose` and `validate`.

mod tls;

use std::time::Duration;

use leasehold::{Builder, Client, Endpoint};
use regex::{Captures, regex};

pub(crate) use tls::TlsArgs;

use crate::duration::positive_duration;
use crate::help::CONNECTION;

/// The default of the library.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

// A doc comment would become the help of the command.
#[derive(clap::Args, Debug)]
pub(crate) struct ConnectionArgs {
    /// How long an attempt or a renewal waits for a server [default: a twentieth of the TTL, from
    /// 50ms to 500ms]
    #[arg(long, value_name = "TIME", value_parser = positive_duration, help_heading = CONNECTION)]
    pub(crate) node_timeout: Option<Duration>,
    /// How long to wait for connections to a majority of the servers [default: 3s]
    #[arg(long, value_name = "TIME", value_parser = positive_duration, help_heading = CONNECTION)]
    pub(crate) connect_timeout: Option<Duration>,
    /// Connect to REACHABLE where Sentinels or a cluster announce ANNOUNCED, as behind NAT. Each is
    /// host:port or a host; repeat for each server
    #[arg(long = "map-address", value_name = "ANNOUNCED=REACHABLE", help_heading = CONNECTION)]
    mappings: Vec<String>,
    #[command(flatten)]
    tls: TlsArgs,
}

impl ConnectionArgs {
    /// Whether any of the options is on the command line.
    pub(crate) fn is_given(&self) -> bool {
        self.node_timeout.or(self.connect_timeout).is_some()
            || !self.mappings.is_empty()
            || self.tls.is_given()
    }

    pub(crate) fn connect_timeout(&self) -> Duration {
        self.connect_timeout.unwrap_or(CONNECT_TIMEOUT)
    }

    /// A builder with these options and nodes. The error names the invalid option.
    pub(crate) fn builder(&self, nodes: &[Endpoint]) -> Result<Builder, String> {
        let mut builder =
            Client::builder().nodes(nodes.to_vec()).connect_timeout(self.connect_timeout());
        if let Some(timeout) = self.node_timeout {
            builder = builder.node_timeout(timeout);
        }
        if let Some(config) = self.tls.config(nodes)? {
            builder = builder.tls(config);
        }
        for (number, mapping) in (1..).zip(&self.mappings) {
            // The value is not shown, because it may be a URL with a password.
            let pair = mapping.split_once('=').filter(|_| !mapping.contains(['/', '@', ',', '?']));
            let (announced, reachable) = pair.ok_or_else(|| {
                format!(
                    "value {number} of --map-address is not ANNOUNCED=REACHABLE; write two \
                     addresses, as in 172.18.0.2:6379=localhost:7001"
                )
            })?;
            builder = builder.map_address(announced, reachable);
        }
        Ok(builder)
    }
}

/// Replaces the names of the builder's methods with those of the options. Keys and labels stay as they are: the
/// library puts them in double quotes.
pub(crate) fn with_option_names(text: &str) -> String {
    let quote_or_name = regex!(r#""(\\.|[^"\\])*"|Builder::[a-z_]+"#);
    let replaced = quote_or_name.replace_all(text, |found: &Captures<'_>| {
        let option = match &found[0] {
            "Builder::tls" => "--tls-ca",
            "Builder::map_address" => "--map-address",
            "Builder::internal_prefix" => "--internal-prefix",
            "Builder::allow_eviction" => "--allow-eviction",
            other => other,
        };
        option.to_owned()
    });
    replaced.into_owned()
}

/// The library's message, with remedies for a shell instead of those for Rust code.
pub(crate) fn with_shell_remedy(error: &impl ToString) -> String {
    let text = with_option_names(&error.to_string());
    let remedy = shell_remedy(&text);
    text + remedy
}

/// What to append to a message that contains the name of the node.
pub(crate) fn shell_remedy(text: &str) -> &'static str {
    let has = |part| text.contains(part);
    let was_closed = has("closed the connection") || has("reset by peer") || has("Broken pipe");
    if has("NOAUTH") {
        "; set the password in the variable REDISCLI_AUTH"
    } else if was_closed && !has("rediss") && !has("unix://") {
        if has("TLS") { "" } else { "; if the port is for TLS, write rediss://" }
    } else if has("fatal alert") || (was_closed && has("rediss")) {
        "; if the server wants a client certificate, pass --tls-cert and --tls-key"
    } else {
        ""
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::with_option_names;

    proptest! {
        #[test]
        fn a_key_is_never_taken_for_a_method(key in r#"(Builder::tls|allow_eviction|["\\ ]){0,5}"#) {
            let text = |option| format!("{key:?} was not acquired; use {option}, says {key:?}");
            let replaced = with_option_names(&text("Builder::allow_eviction"));
            prop_assert_eq!(replaced, text("--allow-eviction"));
        }
    }
}
