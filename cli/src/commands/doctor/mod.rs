//! `leasehold doctor`: checks whether Redis servers are suitable for locks.

mod checks;
mod clock;
mod deployment;
mod members;
mod probe;
mod server_info;
mod tenure;
mod trial;

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::thread;
use std::time::Duration;

use leasehold::conformance::Locator;
use leasehold::{Builder, ConnectError, Endpoint};
use leasehold_protocol::tenure::MaxTtl;
use leasehold_protocol::{Drift, Settings as ClientSettings, Span};
use serde::Serialize;

use checks::{Finding, Settings};
use deployment::Deployment;
use probe::{Node, ProbeOptions, probe};
use trial::Trial;

use crate::duration::positive_duration;
use crate::exit::{ExitStatus, Failure};
use crate::help::CONNECTION;
use crate::report::{Level, Report, coloured};
use crate::servers::connection::{ConnectionArgs, with_shell_remedy};
use crate::servers::endpoints;

/// The maximum number of nodes of a lock.
const MAX_NODES: usize = 16;

/// The key for which permissions are checked without --key and --prefix.
const DEFAULT_KEY: &str = "leasehold-doctor";

/// Options of `leasehold doctor`.
#[derive(clap::Args, Debug)]
pub(crate) struct DoctorArgs {
    /// The Redis servers of the lock, each as redis://host:port or unix:///path
    #[arg(long = "node", value_name = "URL", num_args = 1.., required = true)]
    nodes: Vec<String>,
    /// How long to measure the servers' clocks; at most 10m
    #[arg(long = "for", value_name = "TIME", default_value = "3s",
        value_parser = positive_duration)]
    sample_for: Duration,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
    /// The TTL of their locks, such as 500ms, 10s or 2m
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = positive_duration)]
    #[arg(help_heading = "How your clients lock")]
    ttl: Duration,
    /// The longest TTL that any client uses; the restart guard waits for this time [default: 30s with 3 or more
    /// servers; else --ttl, but at least 10s]
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    #[arg(help_heading = "How your clients lock")]
    max_ttl: Option<Duration>,
    /// With 1 or 2 servers, too, let --max-ttl default to 30s and refuse a longer --ttl
    #[arg(long, conflicts_with = "no_restart_guard", help_heading = "How your clients lock")]
    restart_guard: bool,
    /// Clients have turned the restart guard off
    #[arg(long, help_heading = "How your clients lock")]
    no_restart_guard: bool,
    /// How many replicas the clients wait for (`Builder::replicas`)
    #[arg(long, value_name = "COUNT", default_value_t = 0, help_heading = "How your clients lock")]
    replicas: u8,
    /// The drift allowance of the clients, in millionths of the TTL; they add 2 ms to it
    #[arg(long, value_name = "PPM", default_value_t = 10_000,
        value_parser = clap::value_parser!(u32).range(0..=900_000))]
    #[arg(help_heading = "How your clients lock")]
    drift_ppm: u32,
    /// The clients' prefix for the counter of fencing tokens [default: leasehold:]
    #[arg(long, value_name = "PREFIX", help_heading = "How your clients lock")]
    internal_prefix: Option<String>,
    /// A key that clients lock. It is not written
    #[arg(long, help_heading = "For a Redis user that may only access certain keys")]
    key: Option<String>,
    /// The beginning of the key that is locked as a trial; a random part follows [default: --key
    /// and a colon, or nothing]
    #[arg(long, value_name = "TEXT")]
    #[arg(help_heading = "For a Redis user that may only access certain keys")]
    prefix: Option<String>,
    /// How long to wait for each answer about settings and clocks [default: 2s, or more if
    /// --node-timeout or --connect-timeout allow it]
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    #[arg(help_heading = CONNECTION)]
    timeout: Option<Duration>,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// What is printed as JSON.
#[derive(Serialize)]
struct Diagnosis {
    suitable: bool,
    /// What `doctor` could not look at. Unless this is empty, the servers are not called suitable.
    not_checked: Vec<&'static str>,
    leases_can_start_in_s: Option<i64>,
    lock: Trial,
    fencing_works: Option<bool>,
    findings: Vec<Finding>,
    deployment: Option<Deployment>,
    nodes: Vec<Node>,
}

/// Runs the command.
pub(crate) fn run(args: &DoctorArgs) -> Result<ExitStatus, Failure> {
    let endpoints =
        endpoints(&args.nodes).map_err(|error| Failure::Argument(format!("--node {error}")))?;
    let settings = args.settings()?;
    let builder = args.builder(&endpoints, &settings)?;
    let nodes = args.probe(&endpoints, &builder, &settings)?;
    let mut findings = checks::check(&nodes, &settings);
    let lock = Trial::run(builder.clone(), &nodes, &findings, &settings);
    let mut leases_can_start_in_s = checks::leases_can_start_in_s(&nodes, &settings);
    if matches!(lock, Trial::Passed) {
        let are_servers_old = leases_can_start_in_s == Some(0);
        match tenure::check(builder, &nodes, &settings, are_servers_old) {
            Ok(None) => {}
            Ok(Some((note, wait_s))) => {
                findings.push(note);
                leases_can_start_in_s = Some(wait_s);
            }
            Err(error) => {
                findings.push(error);
                leases_can_start_in_s = None;
            }
        }
    }
    findings.extend(checks::missing_replicas(&nodes, &settings, matches!(lock, Trial::Passed)));
    findings.extend(lock.finding(&nodes, &args.trial_name(), args.prefix.is_some()));
    findings.sort_by_key(|finding| finding.level);
    let fencing_works = lock.fencing_works(&nodes);
    let has_error = findings.iter().any(|finding| finding.level == Level::Error);
    let not_checked = if has_error { Vec::new() } else { not_checked(&nodes, &lock) };
    let status = if has_error {
        ExitStatus::Unsuitable
    } else {
        ExitStatus::of(true, !not_checked.is_empty())
    };
    // What follows from a failure is of interest only once the locks work.
    let deployment = Deployment::new(&nodes, &settings).filter(|_| !has_error);
    let diagnosis = Diagnosis {
        suitable: status == ExitStatus::Success,
        not_checked,
        leases_can_start_in_s,
        lock,
        fencing_works,
        findings,
        deployment,
        nodes,
    };
    report(&diagnosis).print(args.json)?;
    Ok(status)
}

fn not_checked(nodes: &[Node], lock: &Trial) -> Vec<&'static str> {
    let servers = || nodes.iter().flat_map(Node::shards);
    let gaps = [
        (!matches!(lock, Trial::Passed), "whether a lock can be taken"),
        (servers().any(|it| it.info.evicts().is_none()), "whether the servers evict keys"),
    ];
    gaps.into_iter().filter_map(|(is_open, what)| is_open.then_some(what)).collect()
}

impl DoctorArgs {
    /// The settings of the client for the trial.
    fn builder(&self, endpoints: &[Endpoint], settings: &Settings) -> Result<Builder, Failure> {
        // A URL that is listed twice is a finding, not an invalid argument.
        let mut names = BTreeSet::new();
        let distinct: Vec<_> =
            endpoints.iter().filter(|&it| names.insert(it.name())).cloned().collect();
        let builder = self.connection.builder(&distinct).map_err(Failure::Argument)?;
        let floor = Duration::from_micros(settings.drift.floor.unsigned_abs());
        let builder = builder.ttl(self.ttl).drift(self.drift_ppm, floor).replicas(self.replicas);
        // The default interval is too long for the largest --drift-ppm.
        let builder = builder.renew_every(self.ttl / 20);
        // The key is new, so no restart can have lost it.
        let builder = builder.restart_guard(false);
        Ok(match &self.internal_prefix {
            Some(prefix) => builder.internal_prefix(prefix),
            None => builder,
        })
    }

    /// The key of the trial lock, up to its random part.
    fn trial_name(&self) -> String {
        let prefix = self.prefix.clone().or(self.key.as_ref().map(|key| format!("{key}:")));
        prefix.unwrap_or_default() + DEFAULT_KEY
    }

    fn probe(
        &self,
        endpoints: &[Endpoint],
        builder: &Builder,
        settings: &Settings,
    ) -> Result<Vec<Node>, Failure> {
        let client_timeout = settings.node_timeout.max(self.connection.connect_timeout() / 3);
        let timeout = self.timeout.unwrap_or(client_timeout.max(Duration::from_secs(2)));
        let locators = match Locator::all(builder, timeout) {
            Ok(locators) => locators,
            Err(error @ ConnectError::Trust(_)) => {
                let unusable = |it: &Endpoint| Node {
                    url: it.name().to_owned(),
                    error: Some(with_shell_remedy(&error)),
                    ..Node::default()
                };
                return Ok(endpoints.iter().map(unusable).collect());
            }
            Err(error) => return Err(Failure::Argument(with_shell_remedy(&error))),
        };
        let name = self.trial_name();
        let options = ProbeOptions {
            sample_for: self.sample_for,
            replica_timeout: settings.node_timeout.min(timeout / 2),
            replicas: settings.replicas,
            trial_name: &format!("{name}:{:016x}", RandomState::new().hash_one(0)),
            key: self.key.as_deref().unwrap_or(&name),
        };
        Ok(probe_all(endpoints, &locators, &options))
    }

    fn settings(&self) -> Result<Settings, Failure> {
        let refuse = |message: String| Err(Failure::Argument(message));
        let (ttl, count) = (self.ttl, self.nodes.len());
        if count > MAX_NODES {
            return refuse(format!(
                "--node is given {count} times: a lock has at most {MAX_NODES} nodes; use 3 or 5"
            ));
        }
        let span_of = |time: Duration| Span::try_from(time.as_micros()).unwrap_or(Span::MAX);
        let ttl_us = span_of(ttl);
        let guard = (self.restart_guard || self.no_restart_guard).then_some(self.restart_guard);
        let max_ttl = MaxTtl::of_options(count, guard, self.max_ttl.map(span_of))
            .map(|it| Duration::from_micros(it.awaited_by(ttl_us).unsigned_abs()));
        if let Some(max_ttl) = max_ttl.filter(|max_ttl| ttl > *max_ttl) {
            return refuse(format!(
                "--ttl {ttl:?} exceeds --max-ttl {max_ttl:?}, the longest TTL that any client may \
                 use; choose a shorter --ttl, or a longer --max-ttl for all clients"
            ));
        }
        if self.sample_for > Duration::from_secs(600) {
            let time = self.sample_for;
            return refuse(format!(
                "--for {time:?} is longer than ten minutes; choose a shorter time"
            ));
        }
        let defaults = ClientSettings::defaults(u8::try_from(count).unwrap_or(u8::MAX), ttl_us);
        let drift = Drift { factor_ppm: self.drift_ppm, ..defaults.drift };
        if drift.allowance(ttl_us) >= ttl_us {
            return refuse(format!(
                "--ttl {ttl:?} is not longer than the drift allowance; choose a longer --ttl or a \
                 smaller --drift-ppm"
            ));
        }
        let node_timeout = Duration::from_micros(defaults.node_timeout.unsigned_abs());
        Ok(Settings {
            ttl: ttl_us,
            drift,
            node_timeout: self.connection.node_timeout.unwrap_or(node_timeout),
            restart_guard: max_ttl,
            replicas: self.replicas.into(),
            is_default_key: self.key.is_none(),
        })
    }
}

/// Probes all servers at the same time.
fn probe_all(endpoints: &[Endpoint], locators: &[Locator], options: &ProbeOptions) -> Vec<Node> {
    thread::scope(|scope| {
        let probes: Vec<_> = endpoints
            .iter()
            .filter_map(|one| {
                let locator = locators.iter().find(|it| it.name() == one.name())?;
                Some(scope.spawn(move || probe(one, locator, options)))
            })
            .collect();
        // `join` fails only if a probe panics, which it does not.
        probes.into_iter().map(|probe| probe.join().unwrap_or_default()).collect()
    })
}

fn report(diagnosis: &Diagnosis) -> Report<&Diagnosis> {
    let mut report = Report::new(diagnosis);
    for (number, node) in (1..).zip(&diagnosis.nodes) {
        report.text(format!("{number}  {}", node.url));
    }
    let header = ["node", "server", "up", "evicts", "round trip ms", "clock drift ppm"];
    let reachable =
        (1..).zip(&diagnosis.nodes).filter(|(_, node)| node.shards().all(|it| it.error.is_none()));
    report.table(header, reachable.map(|(number, node)| row(number, node)));
    for Finding { level, nodes, text, advice, .. } in &diagnosis.findings {
        let numbers: Vec<String> = nodes.iter().map(usize::to_string).collect();
        let subject = match numbers.as_slice() {
            [] => String::new(),
            [number] => format!("node {number}: "),
            _ => format!("nodes {}: ", numbers.join(", ")),
        };
        report.finding(*level, format!("{subject}{text}"), advice);
    }
    if let Some(works) = diagnosis.fencing_works {
        let would = if works { "would" } else { "would NOT" };
        report.text(format!("Acquired, renewed and released a lock. Fencing tokens {would} work."));
    }
    if let Some(deployment) = &diagnosis.deployment {
        report.text(deployment.text());
    }
    report.text(if !diagnosis.not_checked.is_empty() {
        let open = diagnosis.not_checked.join(", and ");
        coloured(Level::Warning, &format!("NOT CHECKED: {open}. Follow the warnings above."))
    } else if diagnosis.deployment.as_ref().is_some_and(Deployment::has_avoidable_risk) {
        coloured(Level::Warning, "Locks work, but can have TWO HOLDERS.")
    } else if diagnosis.suitable {
        coloured(Level::Ok, "Suitable for locks.")
    } else {
        coloured(Level::Error, "NOT suitable for locks.")
    });
    report
}

/// Of a cluster, each column shows the worst shard.
fn row(number: usize, node: &Node) -> [String; 6] {
    let or_unknown = |text: Option<String>| text.unwrap_or_else(|| "?".to_owned());
    let infos = node.shards().map(|shard| &shard.info);
    let oldest = infos.clone().min_by_key(|info| info.version_number());
    let evicts = if infos.clone().any(|info| info.evicts() == Some(true)) {
        Some("yes".to_owned())
    } else {
        infos.clone().all(|info| info.evicts().is_some()).then(|| "no".to_owned())
    };
    let medians = node.shards().filter_map(|shard| Some(shard.round_trips?.median_ms));
    let round_trip = medians.max_by(f64::total_cmp).map(|ms| format!("{ms:.2}"));
    let clocks = node.shards().filter_map(|shard| shard.clock);
    let clock = clocks.max_by(|a, b| a.drift_ppm.abs().total_cmp(&b.drift_ppm.abs()));
    let drift = |clock: clock::Clock| {
        format!("{:+.0} ± {:.0}", clock.drift_ppm, clock.uncertainty_ppm.max(1.0))
    };
    [
        number.to_string(),
        or_unknown(oldest.and_then(|info| info.version.clone())),
        or_unknown(node.uptime_s().map(|uptime| format!("{uptime} s"))),
        or_unknown(evicts),
        or_unknown(round_trip),
        or_unknown(clock.map(drift)),
    ]
}
