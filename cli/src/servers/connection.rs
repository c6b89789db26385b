//! The options that say how to connect to the nodes, shared by `run`, `doctor` and `validate`.

mod tls;

use std::time::Duration;

use leasehold::{Builder, Client, Endpoint};

use tls::TlsArgs;

use crate::duration::positive_duration;

/// The default of the library.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

// A doc comment would become the help of the command.
#[derive(clap::Args, Debug)]
pub(super) struct ConnectionArgs {
    /// How long an attempt or a renewal waits for a server [default: a twentieth of the TTL, from
    /// 50ms to 500ms]
    #[arg(long, value_name = "TIME", value_parser = positive_duration, requires = "nodes")]
    pub(super) node_timeout: Option<Duration>,
    /// How long to wait for connections to a majority of the servers [default: 3s]
    #[arg(long, value_name = "TIME", value_parser = positive_duration, requires = "nodes")]
    connect_timeout: Option<Duration>,
    #[command(flatten)]
    tls: TlsArgs,
}

impl ConnectionArgs {
    pub(super) fn connect_timeout(&self) -> Duration {
        self.connect_timeout.unwrap_or(CONNECT_TIMEOUT)
    }

    /// A builder with these options and nodes. The error names the invalid option.
    pub(super) fn builder(&self, nodes: &[Endpoint]) -> Result<Builder, String> {
        let mut builder =
            Client::builder().nodes(nodes.to_vec()).connect_timeout(self.connect_timeout());
        if let Some(timeout) = self.node_timeout {
            builder = builder.node_timeout(timeout);
        }
        if let Some(config) = self.tls.config(nodes)? {
            builder = builder.tls(config);
        }
        Ok(builder)
    }
}

/// The library's message, with remedies for a shell instead of those for Rust code.
pub(super) fn with_shell_remedy(error: &impl ToString) -> String {
    let text = error.to_string().replace("Builder::tls", "--tls-ca");
    let has = |part| text.contains(part);
    let was_closed = has("closed the connection") || has("reset by peer") || has("Broken pipe");
    let remedy = if has("NOAUTH") {
        "; set the password in the variable REDISCLI_AUTH"
    } else if was_closed && !has("rediss") && !has("unix://") {
        if has("TLS") { "" } else { "; if the port is for TLS, write rediss://" }
    } else if has("fatal alert") || (was_closed && has("rediss")) {
        "; if the server wants a client certificate, pass --tls-cert and --tls-key"
    } else {
        ""
    };
    text + remedy
}
