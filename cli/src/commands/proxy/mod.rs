//! `leasehold proxy`: injects network faults between clients and Redis servers, and records their
//! lock traffic.

mod save;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use leasehold::Endpoint;
use leasehold_history::MAX_NODES;
use leasehold_test_servers::proxy::{Counts, FaultCount, Route, Upstream};
use leasehold_test_servers::{Proxy, TestServerError};
use leasehold_world::counted;
use redis::ConnectionAddr;
use serde::Serialize;

use crate::duration::parse_duration;
use crate::exit::{ExitStatus, Failure, print_notice};
use crate::help::OUTPUT;
use crate::layout::{counted_as, printable, shell_argument};
use crate::report::Report;
use crate::servers::connection::TlsArgs;
use crate::servers::faults::{log_faults, parse_rules};
use crate::servers::saved_logs;
use crate::servers::shutdown::{Signals, wait};
use save::{Log, Saved};

/// Options of `leasehold proxy`.
#[derive(clap::Args, Debug)]
pub(crate) struct ProxyArgs {
    /// The Redis servers, each as redis://host:port, rediss://host:port or unix:///path
    #[arg(long, value_name = "URL", num_args = 1.., required = true)]
    to: Vec<String>,
    /// The address to listen on, and the next ports for further servers; port 0 selects free ports
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:0")]
    listen: SocketAddr,
    /// A fault to inject, such as 'reply_loss EVALSHA #3'; repeat for each. --help shows the syntax
    #[arg(long = "fault", value_name = "FAULT")]
    faults: Vec<String>,
    /// The seed for faults with a probability or a time range
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Stop after this time: 500ms, 10s, 2m
    #[arg(long = "for", value_name = "TIME", value_parser = parse_duration)]
    duration: Option<Duration>,
    /// Record the lock traffic with its replies for `diagnose`, in this new or empty directory;
    /// tokens and values are hashed
    #[arg(long, value_name = "DIR", help_heading = OUTPUT)]
    save: Option<PathBuf>,
    /// Record only these keys as locks, such as 'orders:*'. * is any text, ? one character. Repeat
    /// for each pattern
    #[arg(long = "key", value_name = "PATTERN", requires = "save", help_heading = OUTPUT)]
    keys: Vec<String>,
    /// Do not log a line for each injected fault
    #[arg(long, help_heading = OUTPUT)]
    quiet: bool,
    /// Print JSON instead of text
    #[arg(long, help_heading = OUTPUT)]
    json: bool,
    #[command(flatten)]
    tls: TlsArgs,
}

/// What is printed as JSON.
#[derive(Serialize)]
struct ProxyResult {
    /// The first server.
    to: String,
    seed: u64,
    /// Of all servers together.
    #[serde(flatten)]
    counts: Counts,
    servers: Vec<ServerResult>,
}

#[derive(Serialize)]
struct ServerResult {
    /// For clients.
    url: String,
    to: String,
    #[serde(flatten)]
    counts: Counts,
    saved: Option<Saved>,
}

/// Runs the command.
pub(crate) fn run(args: &ProxyArgs) -> Result<ExitStatus, Failure> {
    let (names, routes) = routes(args)?;
    let addresses = addresses(args.listen, routes.len())?;
    let rules = parse_rules(&args.faults)?;
    args.save.as_deref().map(saved_logs::check).transpose()?;
    if !args.quiet {
        log_faults();
    }
    let failed = |error| Failure::from(TestServerError::System { what: "signals", error });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(failed)?;
    // Signals are handled before the address is printed, so that a program that reads the address
    // can stop the proxy at once.
    let signals = runtime.block_on(async { Signals::new() })?;
    let logs = args.save.as_deref().map(|folder| save::start(folder, routes.len(), &args.keys));
    let logs = logs.transpose()?.unwrap_or_default();
    let listen = |(server, route): (usize, Route)| {
        let route = match logs.get(server) {
            Some(log) => route.recorded(&log.recording),
            None => route,
        };
        // With one seed, all servers would get their faults at once.
        let seed = args.seed.wrapping_add(server as u64);
        Proxy::listen_with_route(addresses[server], route, rules.clone(), seed)
    };
    let proxies: Vec<Proxy> = match routes.into_iter().enumerate().map(listen).collect() {
        Ok(proxies) => proxies,
        Err(error) => {
            logs.into_iter().for_each(Log::discard);
            return Err(error.into());
        }
    };
    for (proxy, to) in proxies.iter().zip(&names) {
        let (url, to, seed) = (proxy.url(), printable(to), args.seed);
        print_notice(&format!("leasehold proxy: {url} forwards to {to}, seed {seed}"));
    }
    runtime.block_on(wait(signals, args.duration.unwrap_or(Duration::MAX)));

    // This drops the proxies, which completes their recordings.
    let stop = |(proxy, to): (Proxy, String)| ServerResult {
        url: proxy.url(),
        to,
        counts: proxy.counts(),
        saved: None,
    };
    let mut servers: Vec<ServerResult> = proxies.into_iter().zip(names).map(stop).collect();
    let (saved, first_failure) = save::finish(logs);
    for (server, saved) in servers.iter_mut().zip(saved) {
        server.saved = Some(saved);
    }
    report(args, servers).print(args.json)?;
    first_failure.map_or(Ok(ExitStatus::Success), Err)
}

/// For each `--to`, its name without a password, and how to reach it.
fn routes(args: &ProxyArgs) -> Result<(Vec<String>, Vec<Route>), Failure> {
    let invalid = |problem: String| Failure::Argument(format!("--to: {problem}"));
    if args.to.len() > MAX_NODES {
        return Err(invalid(format!("{} servers, but the limit is {MAX_NODES}", args.to.len())));
    }
    let mut endpoints: Vec<Endpoint> = Vec::new();
    for url in &args.to {
        let endpoint = Endpoint::parse(url).map_err(|bad| {
            let forms = "redis://host:port, rediss://host:port or unix:///path";
            invalid(format!("cannot forward to \"{}\": write {forms}", bad.url))
        })?;
        if endpoints.iter().any(|earlier| earlier.name() == endpoint.name()) {
            return Err(invalid(format!(
                "{} is named twice; name each server once",
                endpoint.name()
            )));
        }
        endpoints.push(endpoint);
    }
    let uses_tls = endpoints.iter().any(|endpoint| endpoint.name().starts_with("rediss"));
    if args.tls.is_given() && !uses_tls {
        let text = "TLS files are given, but no --to uses TLS; write rediss://";
        return Err(Failure::Argument(text.to_owned()));
    }
    let tls = uses_tls.then(|| args.tls.read()).transpose().map_err(Failure::Argument)?;
    let tls = tls.map(Arc::new);
    let route = |(url, endpoint): (&String, &Endpoint)| {
        let route = match (endpoint.connection_info().addr(), &tls) {
            (ConnectionAddr::TcpTls { host, port, .. }, Some(config))
                if endpoint.name().starts_with("rediss://") =>
            {
                Route::over_tls(host, *port, Arc::clone(config))
            }
            _ => Upstream::parse(url).map(Route::new),
        };
        let name = if url.contains(['@', '?']) { endpoint.name() } else { url };
        Ok((name.to_owned(), route.map_err(|error| invalid(error.to_string()))?))
    };
    args.to.iter().zip(&endpoints).map(route).collect()
}

/// The address to listen on for each server.
fn addresses(first: SocketAddr, servers: usize) -> Result<Vec<SocketAddr>, Failure> {
    let address = |server| {
        let step = if first.port() == 0 { 0 } else { server };
        let mut address = first;
        address.set_port(u16::try_from(usize::from(first.port()) + step).ok()?);
        Some(address)
    };
    (0..servers).map(address).collect::<Option<_>>().ok_or_else(|| {
        Failure::Argument(format!(
            "--listen {first}: {servers} servers need as many ports up to 65535; choose a lower port"
        ))
    })
}

fn report(args: &ProxyArgs, servers: Vec<ServerResult>) -> Report<ProxyResult> {
    let counts = servers.iter().map(|server| server.counts.clone()).reduce(sum).unwrap_or_default();
    let gaps: Vec<String> =
        servers.iter().flat_map(|server| &server.saved).flat_map(Saved::gaps).collect();
    let Counts { connections, requests, replies, faults } = counts.clone();
    let to = servers[0].to.clone();
    let mut report = Report::new(ProxyResult { to, seed: args.seed, counts, servers });
    let row =
        |count: FaultCount| [count.fault, count.matched.to_string(), count.injected.to_string()];
    report.table(["fault", "matched", "injected"], faults.into_iter().map(row));
    report.text(format!(
        "{}, {}, {}",
        counted(connections, "connection"),
        counted(requests, "request"),
        counted_as(replies, "reply", "replies")
    ));
    gaps.into_iter().for_each(|gap| report.text(gap));
    if let Some(folder) = &args.save {
        let keys = args.keys.iter().map(|key| format!(" --key {}", shell_argument(key)));
        report.text("To diagnose the recording:");
        report.code(saved_logs::diagnose_command(folder) + &keys.collect::<String>());
    }
    report
}

/// Both have the same rules.
fn sum(mut total: Counts, more: Counts) -> Counts {
    total.connections += more.connections;
    total.requests += more.requests;
    total.replies += more.replies;
    for (total, more) in total.faults.iter_mut().zip(more.faults) {
        total.matched += more.matched;
        total.injected += more.injected;
    }
    total
}
