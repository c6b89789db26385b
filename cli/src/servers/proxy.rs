//! `leasehold proxy`: injects network faults between clients and a Redis server.

use std::io::{self, IsTerminal};
use std::net::SocketAddr;
use std::time::Duration;

use leasehold_rig::proxy::{Counts, Rule, SYNTAX, Upstream};
use leasehold_rig::{Proxy, RigError};
use leasehold_world::counted;
use serde::Serialize;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::sleep;
use tracing_subscriber::fmt::time::uptime;

use crate::duration::parse_duration;
use crate::exit::{ExitStatus, Failure};
use crate::layout::counted_as;
use crate::report::Report;

const HELP: &str = "\
Examples:
  leasehold proxy --listen 127.0.0.1:6390 --to redis://10.0.0.1 --fault 'delay 50ms SET'
  leasehold proxy --to unix:///run/redis.sock --fault 'reply_loss EVALSHA #3' --fault 'reset 1%'
  leasehold proxy --to redis://10.0.0.1 --fault 'partition @10s..20s' --seed 7 --for 1m --json

The proxy runs until Ctrl-C or SIGTERM, and then prints how often each fault was injected. See
the manual's page on the proxy.

Exit codes:
  0  stopped by Ctrl-C, SIGTERM or --for
  2  an argument is invalid
  4  the address is in use";

/// Options of `leasehold proxy`.
#[derive(clap::Args, Debug)]
#[command(after_help = HELP, after_long_help = format!("{SYNTAX}\n\n{HELP}"))]
pub(crate) struct ProxyArgs {
    /// The Redis server: redis://host:port or unix:///path
    #[arg(long, value_name = "URL")]
    to: String,
    /// The address to listen on; port 0 selects a free port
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
    /// Do not log a line for each injected fault
    #[arg(long)]
    quiet: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// What is printed as JSON.
#[derive(Serialize)]
struct ProxyResult<'a> {
    to: &'a str,
    seed: u64,
    #[serde(flatten)]
    counts: Counts,
}

/// Runs the command.
pub(crate) fn run(args: &ProxyArgs) -> Result<ExitStatus, Failure> {
    let invalid = |error: RigError| Failure::Argument(format!("--to: {error}"));
    let upstream = Upstream::parse(&args.to).map_err(invalid)?;
    let rules = parse_rules(&args.faults)?;
    if !args.quiet {
        log_faults();
    }
    let failed = |error| Failure::from(RigError::System { what: "signals", error });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let proxy = runtime.map_err(failed)?.block_on(async {
        // Signals are handled before the address is printed, so that a program that reads the
        // address can stop the proxy at once.
        let signals = Signals::new()?;
        let proxy = Proxy::listen(args.listen, upstream, rules, args.seed)?;
        let (url, to, seed) = (proxy.url(), &args.to, args.seed);
        anstream::eprintln!("leasehold proxy: {url} forwards to {to}, seed {seed}");
        wait(signals, args.duration.unwrap_or(Duration::MAX)).await;
        Ok::<Proxy, Failure>(proxy)
    })?;
    report(ProxyResult { to: &args.to, seed: args.seed, counts: proxy.counts() })
        .print(args.json)?;
    Ok(ExitStatus::Success)
}

/// Parses the values of `--fault`.
pub(crate) fn parse_rules(faults: &[String]) -> Result<Vec<Rule>, Failure> {
    let rule = |text: &String| {
        text.parse().map_err(|error| Failure::Argument(format!("--fault: {error}")))
    };
    faults.iter().map(rule).collect()
}

/// Logs a line to standard error for each injected fault, and what scripts of `leasehold fake` log.
pub(crate) fn log_faults() {
    let logger = tracing_subscriber::fmt().with_writer(io::stderr).with_timer(uptime());
    let logger = logger.with_ansi(io::stderr().is_terminal()).with_level(false);
    let logger =
        logger.with_target(false).with_env_filter("off,leasehold_rig=info,leasehold_fake=info");
    // This fails only if a logger is already set.
    let _ = logger.try_init();
}

/// The signals that end a command.
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    /// From now on these signals do not end the process.
    pub(crate) fn new() -> Result<Signals, Failure> {
        let catch =
            |kind| signal(kind).map_err(|error| RigError::System { what: "signals", error });
        let (interrupt, terminate) = (SignalKind::interrupt(), SignalKind::terminate());
        Ok(Signals { interrupt: catch(interrupt)?, terminate: catch(terminate)? })
    }
}

/// Waits for a signal, or until the time is over.
pub(crate) async fn wait(mut signals: Signals, duration: Duration) {
    tokio::select! {
        _ = signals.interrupt.recv() => {}
        _ = signals.terminate.recv() => {}
        () = sleep(duration) => {}
    }
}

fn report(result: ProxyResult<'_>) -> Report<ProxyResult<'_>> {
    let Counts { connections, requests, replies, faults } = result.counts.clone();
    let mut report = Report::new(result);
    let row = |it: leasehold_rig::proxy::FaultCount| {
        [it.fault, it.matched.to_string(), it.injected.to_string()]
    };
    report.table(["fault", "matched", "injected"], faults.into_iter().map(row));
    report.text(format!(
        "{}, {}, {}",
        counted(connections, "connection"),
        counted(requests, "request"),
        counted_as(replies, "reply", "replies")
    ));
    report
}
