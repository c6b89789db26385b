//! `leasehold run`: runs a command while holding a lock.
#![allow(clippy::result_large_err, reason = "a failure is returned once, and ends the program")]

mod failure;
mod hidden;
mod label;
mod nesting;
mod output;
mod supervisor;

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use leasehold::{
    AcquireError, Builder, Client, ConnectError, Endpoint, Event, Events, Guard, KeyState,
    ReleaseError,
};
use leasehold_processes::job::guarded::GuardedJob;
use leasehold_processes::job::signals::{SUSPENDING, Signals};

pub(crate) use hidden::{GuardianArgs, WakerArgs, guard, wake_parent};

use failure::{Cause, Failure, Stop, exit_code};
use nesting::LockName;
use output::print_error;
use supervisor::{Supervisor, time_until_kill};

use crate::duration::{parse_duration, positive_duration};
use crate::progress::now;
use crate::servers::connection::{ConnectionArgs, with_option_names, with_shell_remedy};
use crate::servers::{endpoints, parse_key};

/// `run` does not say why it waits, for the lock or for leftovers, if the wait is shorter than this.
const SILENT_WAIT: Duration = Duration::from_secs(1);

/// Options of `leasehold run`.
#[derive(clap::Args, Debug)]
pub(crate) struct RunArgs {
    /// The Redis servers of the lock, each as redis://host:port or unix:///path. Redlock usually
    /// has 3 or 5
    #[arg(long = "node", value_name = "URL", num_args = 1.., required = true)]
    nodes: Vec<String>,
    /// The key of the lock
    #[arg(long, value_parser = parse_key)]
    key: String,
    /// The time after which the lock expires if it is not renewed: 500ms, 10s, 2m
    #[arg(long, default_value = "10s", value_parser = parse_duration, value_name = "TIME")]
    ttl: Duration,
    /// Wait for the lock without a time limit; this is the default
    #[arg(long, conflicts_with_all = ["timeout", "no_wait"])]
    wait: bool,
    /// Wait for the lock for at most this time, which includes repeated attempts to connect
    #[arg(long, value_name = "TIME", value_parser = parse_duration, conflicts_with = "no_wait")]
    timeout: Option<Duration>,
    /// Do not wait if another client holds the lock
    #[arg(long)]
    no_wait: bool,
    /// Tell others who holds the lock, in at most 64 bytes; `status` and a denied `run` show it
    /// [default: the host and the process id, such as "web-3 pid 4711"]
    #[arg(long, value_name = "LABEL")]
    label: Option<String>,
    /// Store no label with the lock
    #[arg(long, conflicts_with = "label")]
    no_label: bool,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
    /// How long before the lock expires the command receives SIGTERM [default: a quarter of the TTL
    /// or of --max-hold, at most 2s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration, help_heading = "The command")]
    grace: Option<Duration>,
    /// Keep the key locked for at least this time from the start of the command; `run` still exits
    /// when the command does. With --no-wait, hosts that start a little later skip the job
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    #[arg(help_heading = "The command")]
    min_hold: Option<Duration>,
    /// Hold the lock for at most this time; the command receives SIGTERM at --grace before that
    #[arg(long, value_name = "TIME", value_parser = positive_duration)]
    #[arg(help_heading = "The command")]
    max_hold: Option<Duration>,
    /// When the command ends, stop the processes that it leaves behind, instead of waiting for them
    #[arg(long, help_heading = "The command")]
    stop_leftovers: bool,
    /// When the command ends, release the lock at once; the processes that it leaves behind go on
    /// WITHOUT the lock
    #[arg(long, conflicts_with = "stop_leftovers", help_heading = "The command")]
    leave_leftovers: bool,
    /// Set the variable FENCING_TOKEN for the command: a number that grows from holder to holder.
    /// After a failover or a loss of data it can repeat or be smaller; the manual says when
    #[arg(long, help_heading = "Fencing tokens")]
    fenced: bool,
    /// Each server runs the commands of a connection in order, which saves --fenced a round trip.
    /// True of Redis and Valkey; NOT safe with a proxy that hides several shards
    #[arg(long, requires = "fenced", help_heading = "Fencing tokens")]
    ordered_commands: bool,
    /// The counter of --fenced is the key <PREFIX>fencing. Another prefix starts a new counter, so
    /// all clients must use the same [default: leasehold:]
    #[arg(long, value_name = "PREFIX", help_heading = "Fencing tokens")]
    internal_prefix: Option<String>,
    /// The longest TTL that any client uses. After a restart, a failover or an eviction, a server grants
    /// no lock for this time [default: 30s with three or more servers; else --ttl, but at least 10s]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    #[arg(help_heading = "Servers that fail or restart")]
    max_ttl: Option<Duration>,
    /// With one or two servers, too, let --max-ttl default to 30s and refuse a longer --ttl
    #[arg(long, help_heading = "Servers that fail or restart")]
    restart_guard: bool,
    /// Use a server at once after a restart, a failover or an eviction. The lock can then have TWO holders
    #[arg(long, conflicts_with = "restart_guard", help_heading = "Servers that fail or restart")]
    no_restart_guard: bool,
    /// Use a server that keeps evicting keys, such as a full cache. The lock can then have TWO holders
    #[arg(long, help_heading = "Servers that fail or restart")]
    allow_eviction: bool,
    /// No lock has been held on these servers yet, so the first one need not wait
    #[arg(long, help_heading = "Servers that fail or restart")]
    fresh_servers: bool,
    /// How many replicas of a server must store the lock; all clients should wait for the same number
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    #[arg(help_heading = "Servers that fail or restart")]
    replicas: u8,
    /// With each renewal, set the key again on servers that lack it, so that the job survives the
    /// failure of another server; this is the default
    #[arg(long, help_heading = "Servers that fail or restart")]
    repair: bool,
    /// Do not set the key again on servers that lack it
    #[arg(long, conflicts_with = "repair", help_heading = "Servers that fail or restart")]
    no_repair: bool,
    #[command(flatten)]
    connection: ConnectionArgs,
}

impl RunArgs {
    fn grace(&self) -> Duration {
        let lease = self.ttl.min(self.max_hold.unwrap_or(Duration::MAX));
        self.grace.unwrap_or((lease / 4).min(Duration::from_secs(2)))
    }

    /// The first renewal starts after a third of the TTL. A longer grace would stop the command
    /// before a renewal could fail.
    fn check(&self) -> Result<(), Failure> {
        let grace = self.grace();
        if grace > self.ttl / 2 {
            return Err(Failure::Grace { grace, ttl: self.ttl });
        }
        if let Some(max_hold) = self.max_hold.filter(|max_hold| grace >= *max_hold) {
            return Err(Failure::Argument(format!(
                "--grace {grace:?} is not less than --max-hold {max_hold:?}: the command would be \
                 stopped at once; choose a shorter --grace or a longer --max-hold"
            )));
        }
        Ok(())
    }

    fn builder(&self, nodes: &[Endpoint]) -> Result<Builder, Failure> {
        let builder = self.connection.builder(nodes).map_err(Failure::Argument)?;
        let builder = builder.ttl(self.ttl).ordered_commands(self.ordered_commands);
        let mut builder = builder.replicas(self.replicas).allow_eviction(self.allow_eviction);
        if self.fresh_servers {
            builder = builder.fresh_servers(true);
        }
        if let Some(max_ttl) = self.max_ttl {
            builder = builder.max_ttl(max_ttl);
        }
        if let Some(prefix) = &self.internal_prefix {
            builder = builder.internal_prefix(prefix);
        }
        if self.restart_guard || self.no_restart_guard {
            builder = builder.restart_guard(self.restart_guard);
        }
        if self.repair || self.no_repair {
            builder = builder.repair(self.repair);
        }
        if !self.no_label {
            builder = builder.label(&self.label.clone().unwrap_or_else(label::of_this_process));
        }
        Ok(builder)
    }

    /// What remains of `--timeout`. A timeout of 0 is no time limit, but means a single attempt.
    fn time_left(&self, started: Instant) -> Option<Duration> {
        let timeout = self.timeout.filter(|timeout| !timeout.is_zero())?;
        Some(timeout.saturating_sub(started.elapsed()))
    }

    /// Why a lease that lasts for `duration` in total is about to end.
    fn cause_of_expiry(&self, duration: Duration) -> Cause {
        // The maximum hold time began with the attempt, a little before the command.
        let attempt = self.connection.node_timeout.unwrap_or(Duration::from_millis(500));
        let reached = self.max_hold.filter(|max_hold| duration + attempt >= *max_hold);
        reached.map_or(Cause::Expiring, Cause::MaxHold)
    }
}

/// Runs the command and returns the exit code for this process.
pub(crate) fn run(args: RunArgs) -> ExitCode {
    let code = output::write_during(|| {
        output::start_log();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(Failure::System);
        runtime.and_then(|runtime| runtime.block_on(hold_and_run(&args))).unwrap_or_else(
            |failure| {
                print_error(&failure);
                failure.code()
            },
        )
    });
    ExitCode::from(code.map_err(Failure::System).unwrap_or_else(|failure| {
        output::print_directly(&failure);
        failure.code()
    }))
}

async fn hold_and_run(args: &RunArgs) -> Result<u8, Failure> {
    args.check()?;
    let mut signals = Signals::listen().map_err(Failure::System)?;
    signals.add_faults().map_err(Failure::System)?;
    let nodes = endpoints(&args.nodes).map_err(|error| Failure::Connect(error.into()))?;
    let name = LockName::new(&args.key, &nodes);
    if let Some(holder) = name.outer_holder() {
        return Err(Failure::Nested { key: args.key.clone(), holder });
    }
    let started = now();
    let client = tokio::select! {
        connected = connect(args, &nodes, started) => connected?,
        received = signals.next() => return Err(Failure::Interrupted(received.number())),
    };
    let outcome = match acquire(&client, args, started, &mut signals).await {
        Ok(guard) => run_holding(guard, args, &name, &mut signals).await,
        Err(failure) => Err(failure),
    };
    let unsettled = client.shutdown().await.map_or(Vec::new(), |released| released.unsettled);
    // After a failure it does not matter that a key expires a little later.
    if outcome.is_ok() && !unsettled.is_empty() {
        let nodes = unsettled.join(", ");
        print_error(format_args!(
            "the release was not acknowledged by {nodes}; the key expires there after its TTL"
        ));
    }
    outcome
}

/// Connects, and tries again until `--timeout`. One long attempt would not do: the client derives
/// the time limit of each later connection from it.
async fn connect(args: &RunArgs, nodes: &[Endpoint], started: Instant) -> Result<Client, Failure> {
    let mut previous_error = None;
    loop {
        let time_left = args.time_left(started).unwrap_or(Duration::MAX);
        let limit = args.connection.connect_timeout().min(time_left);
        let builder = args.builder(nodes)?.connect_timeout(limit);
        let attempt = now();
        let error = match builder.connect().await {
            Ok(client) => return Ok(client),
            Err(error) => error,
        };
        // The client gives up early only if waiting cannot help, as with a wrong password.
        let gave_up_early = attempt.elapsed() < limit.mul_f64(0.9);
        if gave_up_early || !matches!(error, ConnectError::Unreachable { .. }) {
            return Err(Failure::Connect(error));
        }
        if args.time_left(started).is_none_or(|left| left.is_zero()) {
            // The last attempt may have been too short to learn the cause.
            return Err(Failure::Connect(previous_error.unwrap_or(error)));
        }
        if previous_error.is_none() {
            print_error(format_args!("waiting: {}", with_shell_remedy(&error)));
        }
        previous_error = Some(error);
    }
}

async fn acquire(
    client: &Client,
    args: &RunArgs,
    started: Instant,
    signals: &mut Signals,
) -> Result<Guard, Failure> {
    let lock = client.lock(&args.key);
    let lock = if args.fenced { lock.fenced() } else { lock };
    let lock = if let Some(time) = args.max_hold { lock.max_hold(time) } else { lock };
    let lock = if let Some(time) = args.min_hold { lock.min_hold(time) } else { lock };
    let acquiring = async {
        let mut acquired = match args.time_left(started).or(args.timeout) {
            _ if args.no_wait => lock.try_acquire().await,
            Some(Duration::ZERO) => lock.try_acquire().await,
            Some(time) => lock.acquire_within(time).await,
            None => lock.acquire().await,
        };
        if let Err(AcquireError::TimedOut { waited, .. }) = &mut acquired {
            // The user has also waited for the connections.
            *waited = args.timeout.unwrap_or(*waited);
        }
        acquired
    };
    let events = client.events();
    let explaining = async {
        explain_wait(client, events, &args.key, started).await;
        std::future::pending().await
    };
    tokio::select! {
        acquired = acquiring => acquired.map_err(Failure::Acquire),
        received = signals.next() => Err(Failure::Interrupted(received.number())),
        never = explaining => never,
    }
}

/// Says once why the lock is denied: after [`SILENT_WAIT`], or at once if it will take long.
async fn explain_wait(client: &Client, mut events: Events, key: &str, started: Instant) {
    while let Some(event) = events.next().await {
        let Event::Denied { votes, .. } = event else { continue };
        let denial = with_option_names(&votes.to_string());
        // After an eviction, the denial names its own remedy.
        let hint = if denial.contains("--allow-eviction") {
            String::new()
        } else if votes.guarded_for().is_some() {
            "; if the servers are new, use --fresh-servers; if this happens on every start, permit \
             INFO with `ACL SETUSER <user> +info`"
                .to_owned()
        } else if started.elapsed() < SILENT_WAIT {
            continue;
        } else if votes.is_taken()
            && let state @ KeyState::Locked { .. } = client.status(key).await.state
        {
            format!("; {state}")
        } else {
            String::new()
        };
        return print_error(format_args!("waiting: {denial}{hint}"));
    }
}

async fn start_job(guard: &Guard, args: &RunArgs, lock: &LockName) -> Result<GuardedJob, Failure> {
    let time_left = time_until_kill(guard, args.grace());
    let starting = GuardedJob::start(&args.command, lock.line(), time_left, |command| {
        command.env(nesting::VARIABLE, lock.with_outer_locks());
        if args.fenced {
            command.env("FENCING_TOKEN", guard.fencing_token().to_string());
        }
    });
    tokio::select! {
        biased;
        started = starting => started.map_err(|error| {
            // Another host may be able to run the command. No exit code would show that nothing has run: a script
            // can end with 126 or 127 after it has done its work.
            guard.cancel_min_hold();
            Failure::Start { command: args.command.first().cloned().unwrap_or_default(), error }
        }),
        // Loading a program can hang, as on a network file system.
        loss = guard.lost() => Err(Failure::Lost {
            key: args.key.clone(),
            cause: Cause::Lost(loss),
            stop: Stop::Complete,
            last: guard.last_failure(),
        }),
    }
}

async fn run_holding(
    guard: Guard,
    args: &RunArgs,
    name: &LockName,
    signals: &mut Signals,
) -> Result<u8, Failure> {
    let started = now();
    signals.add(&SUSPENDING).map_err(Failure::System)?;
    let job = start_job(&guard, args, name).await?;
    let mut supervisor = Supervisor { job, guard: &guard, signals, grace: args.grace() };
    let mut outcome = supervisor.wait_for_command().await;
    if let Ok(ended) = &outcome
        && !(ended.was_interrupted || args.stop_leftovers || args.leave_leftovers)
    {
        outcome = supervisor.wait_for_leftovers().await.and(outcome);
    }
    if matches!(outcome, Err(Cause::Expiring)) {
        outcome = Err(args.cause_of_expiry(started.elapsed() + guard.remaining()));
    }
    let must_stop = match &outcome {
        Ok(ended) => {
            (ended.was_interrupted || args.stop_leftovers) && supervisor.outlives_command().await
        }
        Err(_) => true,
    };
    let stop = if must_stop || !guard.is_held() { supervisor.stop().await } else { Stop::Complete };
    let lost = |cause, stop, last| Failure::Lost { key: args.key.clone(), cause, stop, last };
    let status = match (outcome, stop) {
        (Err(cause), stop) => return Err(lost(cause, stop, guard.last_failure())),
        (Ok(_), Stop::Survivors(names)) => return Err(Failure::Survivors(names)),
        (Ok(ended), _) => ended.status,
    };
    supervisor.job.let_go();
    match guard.release().await {
        Err(ReleaseError::Lost { loss, last }) => {
            Err(lost(Cause::Lost(loss), Stop::Complete, last))
        }
        // `hold_and_run` reports the nodes that did not acknowledge the release.
        Ok(_) | Err(_) => Ok(exit_code(status)),
    }
}
