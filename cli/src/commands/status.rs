//! `leasehold status`: tells whether a key is locked and by whom, without taking it.

use std::process::ExitCode;
use std::time::Duration;

use leasehold::blocking::Client;
use leasehold::{ConnectError, KeyAtNode, KeyState, NodeError};
use serde::Serialize;

use crate::duration::positive_duration;
use crate::exit::{self, ExitStatus, Failure, print_line, print_verbatim};
use crate::layout::printable;
use crate::servers::connection::{ConnectionArgs, with_shell_remedy};
use crate::servers::{endpoints, parse_key};

/// The default of the library. Here it only determines the default node timeout.
const TTL: Duration = Duration::from_secs(10);

/// Options of `leasehold status`.
#[derive(clap::Args, Debug)]
pub(crate) struct StatusArgs {
    /// The Redis servers of the lock, each as redis://host:port or unix:///path
    #[arg(long = "node", value_name = "URL", num_args = 1.., required = true)]
    nodes: Vec<String>,
    /// The key of the lock
    #[arg(long, value_parser = parse_key)]
    key: String,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
    /// The longest TTL that any client uses. For this time after a restart, a failover or an eviction, a server may
    /// have forgotten the key [default: 30s with three or more servers, else 10s]
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    #[arg(help_heading = "Servers that restart")]
    max_ttl: Option<Duration>,
    /// With one or two servers, too, let --max-ttl default to 30s
    #[arg(long, help_heading = "Servers that restart")]
    restart_guard: bool,
    /// The servers are new and have not restarted, so they cannot have forgotten the key
    #[arg(long, help_heading = "Servers that restart")]
    fresh_servers: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// The name and answer of each node.
type Answers = Vec<(String, KeyAtNode)>;

/// Runs the command and returns the exit code for this process.
pub(crate) fn run(args: &StatusArgs) -> ExitCode {
    // Without a subscriber, the library would print advice on acquiring locks before the answer.
    tracing_subscriber::fmt().with_writer(std::io::sink).init();
    let printed = ask(args).and_then(|(state, nodes)| print(args, &state, &nodes).map(|()| state));
    let answer = match printed {
        Ok(KeyState::Free) => 0,
        Ok(KeyState::Unknown) => 69,
        Ok(KeyState::Locked { .. }) => 73,
        Err(failure) => return exit::code(Err(failure)),
    };
    let output = exit::code(Ok(ExitStatus::Success));
    if output == ExitCode::SUCCESS { ExitCode::from(answer) } else { output }
}

fn ask(args: &StatusArgs) -> Result<(KeyState, Answers), Failure> {
    let nodes = endpoints(&args.nodes)
        .map_err(|error| Failure::Argument(format!("--node {}", with_shell_remedy(&error))))?;
    let builder = args.connection.builder(&nodes).map_err(Failure::Argument)?;
    let builder = match args.max_ttl {
        Some(max_ttl) => builder.ttl(TTL.min(max_ttl)).max_ttl(max_ttl),
        None => builder,
    };
    let builder = if args.restart_guard { builder.restart_guard(true) } else { builder };
    let builder = if args.fresh_servers { builder.fresh_servers(true) } else { builder };
    match Client::connect_with(builder) {
        Ok(client) => {
            let status = client.status(&args.key);
            Ok((status.state, status.nodes))
        }
        Err(ConnectError::Unreachable { nodes, .. }) => {
            let answers = nodes.into_iter().map(|(name, error)| (name, not_asked(error.as_ref())));
            Ok((KeyState::Unknown, answers.collect()))
        }
        Err(error @ (ConnectError::NoThread(_) | ConnectError::NoRandomness(_))) => {
            Err(Failure::Server(error.to_string()))
        }
        Err(error) => Err(Failure::Argument(with_shell_remedy(&error))),
    }
}

fn not_asked(error: Option<&NodeError>) -> KeyAtNode {
    let why = error.map_or_else(
        || "not asked, because no majority can be reached".to_owned(),
        with_shell_remedy,
    );
    KeyAtNode::Unknown { why }
}

fn print(args: &StatusArgs, state: &KeyState, nodes: &Answers) -> Result<(), Failure> {
    if args.json {
        let json = StatusJson::new(&args.key, state, nodes);
        print_verbatim(serde_json::to_string_pretty(&json).map_err(Failure::Json)?);
        return Ok(());
    }
    print_line(state);
    for (name, answer) in nodes {
        print_line(printable(&format!("  {name}  {answer}")));
    }
    // Other commands take a pattern for --key, and "free" would seem to be about all its keys.
    if matches!(state, KeyState::Free) && args.key.contains(['*', '?']) {
        print_line("note: `status` reads one key, and takes no pattern; `diagnose --node` does");
    }
    Ok(())
}

#[derive(Serialize)]
struct StatusJson<'a> {
    key: &'a str,
    state: &'static str,
    expires_in_ms: Option<u128>,
    lease_id: Option<&'a str>,
    label: Option<&'a str>,
    nodes: Vec<NodeJson<'a>>,
}

impl<'a> StatusJson<'a> {
    fn new(key: &'a str, state: &'a KeyState, nodes: &'a Answers) -> StatusJson<'a> {
        let (state, expires_in, lease_id, label) = match state {
            KeyState::Free => ("free", None, None, None),
            KeyState::Locked { expires_in, lease_id, label, .. } => {
                ("locked", *expires_in, lease_id.as_deref(), label.as_deref())
            }
            KeyState::Unknown => ("unknown", None, None, None),
        };
        let expires_in_ms = expires_in.map(|time| time.as_millis());
        let nodes = nodes.iter().map(|(name, answer)| NodeJson::new(name, answer)).collect();
        StatusJson { key, state, expires_in_ms, lease_id, label, nodes }
    }
}

#[derive(Serialize)]
struct NodeJson<'a> {
    node: &'a str,
    state: &'static str,
    expires_in_ms: Option<u128>,
    lease_id: Option<&'a str>,
    label: Option<&'a str>,
    why: Option<&'a str>,
}

impl<'a> NodeJson<'a> {
    fn new(node: &'a str, answer: &'a KeyAtNode) -> NodeJson<'a> {
        let (state, lease_id, why) = match answer {
            KeyAtNode::Free => ("free", None, None),
            KeyAtNode::Taken(holder) if holder.is_other_type => ("other_type", None, None),
            KeyAtNode::Taken(holder) => ("taken", Some(holder.lease_id.as_str()), None),
            KeyAtNode::Unknown { why } => ("unknown", None, Some(why.as_str())),
        };
        let expires_in_ms = answer.holder().and_then(|it| Some(it.expires_in?.as_millis()));
        let label = answer.holder().and_then(|holder| holder.label.as_deref());
        NodeJson { node, state, expires_in_ms, lease_id, label, why }
    }
}
