//! `leasehold advise`: how often leases are lost, and which settings lose few enough.

use std::path::PathBuf;
use std::time::Duration;

use indicatif::ProgressBar;
use leasehold_model::description::{Description, format_duration};
use leasehold_model::verdict::summary;
use leasehold_protocol::Span;
use leasehold_sim::Quantiles;
use leasehold_sim::advise::{Advice, Estimate, Request, Setting};

use crate::duration::parse_duration;
use crate::exit::{ExitStatus, Failure};
use crate::layout::counted_as;
use crate::lock;
use crate::report::Report;

/// The longest time that an option accepts.
const HOUR: Duration = Duration::from_secs(3_600);

/// The round-trip time that is assumed for a file.
const LATENCY: &str = "1ms,20ms,500ms";

/// The most steps that are simulated without --max-hours. They take about a minute.
const MAX_STEPS: u64 = 100_000_000;

/// Options of `leasehold advise`.
#[derive(clap::Args, Debug)]
#[command(allow_negative_numbers = true)]
pub(crate) struct AdviseArgs {
    /// The description of your lock, as `leasehold init` writes it
    #[arg(conflicts_with_all = ["ttl", "renew_every", "node_timeout", "nodes"])]
    file: Option<PathBuf>,
    /// The TTL to start from: the one that you use or plan to use
    #[arg(long, value_name = "TIME", value_parser = microseconds, required_unless_present = "file")]
    ttl: Option<Span>,
    /// The renewal interval to start from [default: a third of the TTL]
    #[arg(long, value_name = "TIME", value_parser = microseconds)]
    renew_every: Option<Span>,
    /// How long a renewal waits for servers that do not answer [default: that of the library]
    #[arg(long, value_name = "TIME", value_parser = microseconds)]
    node_timeout: Option<Span>,
    /// The number of servers
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    #[arg(value_name = "N")]
    nodes: u8,
    /// How many locks may be lost per day of holding one
    #[arg(long, value_name = "N", default_value_t = 1.0, value_parser = positive)]
    target_loss_per_day: f64,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
    /// The round trip to a server: median, 99th percentile and maximum, or one constant [default
    /// with FILE: 1ms,20ms,500ms]
    #[arg(long, value_name = "P50,P99,MAX", value_parser = distribution,
        allow_hyphen_values = true, required_unless_present = "file")]
    #[arg(help_heading = "Your network and your pauses")]
    latency: Option<Quantiles>,
    /// Lost messages per million, for instance because a firewall has forgotten the connection
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u32).range(0..=500_000))]
    #[arg(value_name = "PPM", help_heading = "Your network and your pauses")]
    loss_ppm: u32,
    /// How long a pause of the client lasts, for instance for garbage collection
    #[arg(long, value_name = "P50,P99,MAX", value_parser = distribution, allow_hyphen_values = true,
        requires = "pauses_per_hour")]
    #[arg(help_heading = "Your network and your pauses")]
    pause: Option<Quantiles>,
    /// Number of pauses of the client per hour
    #[arg(long, value_name = "N", value_parser = positive, requires = "pause")]
    #[arg(help_heading = "Your network and your pauses")]
    pauses_per_hour: Option<f64>,
    /// Simulate each setting for this many hours at most, rounded up to eight runs
    /// [default: enough to prove the target, but at most 100 million steps in all]
    #[arg(long, value_name = "HOURS", value_parser = positive, help_heading = "Simulation")]
    max_hours: Option<f64>,
    /// The seed of the simulation; the same seed and options give the same result
    #[arg(long, default_value_t = 0, help_heading = "Simulation")]
    seed: u64,
}

/// Runs the command.
pub(crate) fn run(args: &AdviseArgs) -> Result<ExitStatus, Failure> {
    let description = description(args)?;
    let lock = description.as_ref().map(|description| description.scope.settings());
    let default = match lock {
        Some(lock) => Setting {
            ttl: lock.ttl,
            renew_every: lock.renew_every,
            node_timeout: lock.renewal_timeout.unwrap_or(lock.node_timeout),
        },
        None => Setting::default_for(args.ttl.unwrap_or_default()),
    };
    let target = args.target_loss_per_day;
    let request = Request {
        lock,
        nodes: lock.map_or(args.nodes, |lock| lock.nodes),
        round_trip: args
            .latency
            .map_or_else(|| distribution(LATENCY), Ok)
            .map_err(Failure::Argument)?,
        loss_ppm: args.loss_ppm,
        pause_every: args
            .pauses_per_hour
            .map_or(0, |rate| (HOUR.as_micros() as f64 / rate) as Span),
        pause_length: args.pause.unwrap_or(Quantiles::constant(0)),
        given: Setting {
            renew_every: args.renew_every.unwrap_or(default.renew_every),
            node_timeout: args.node_timeout.unwrap_or(default.node_timeout),
            ..default
        },
        max_losses_per_day: target,
        // Three days without a loss prove a rate below one a day. Four times as long leaves room
        // for a few losses.
        max_hours: args.max_hours.unwrap_or(4.0 * 3.0 * 24.0 / target),
        max_steps: if args.max_hours.is_some() { u64::MAX } else { MAX_STEPS },
        seed: args.seed,
    };
    let spinner = if args.json { ProgressBar::hidden() } else { ProgressBar::new_spinner() };
    let advice = request.advise(&|estimate: &Estimate| {
        let (ttl, hours) = (format_duration(estimate.setting.ttl), estimate.lease_hours);
        let losses = counted_as(estimate.losses, "loss", "losses");
        spinner.set_message(format!("TTL {ttl}: {losses} in {hours:.0} h"));
        spinner.tick();
    });
    spinner.finish_and_clear();
    let advice = advice.map_err(|error| {
        Failure::Argument(format!(
            "invalid --ttl or --renew-every (values in microseconds): {error}"
        ))
    })?;
    let assumptions = assumptions(args, description.as_ref());
    let mut report = Report::new(Advised { advice: &advice, assumptions: &assumptions });
    description.iter().for_each(|description| report.heading(1, summary(description)));
    let times_out = lock.is_none_or(|lock| lock.tasks.is_none() || lock.renewal_timeout.is_some());
    add_table(&mut report, &advice, request.given, times_out);
    report.text(recommendation(&advice, target, times_out));
    report.text(format!("This assumes {}.", assumptions.join(", ")));
    report.print(args.json)?;
    Ok(ExitStatus::of(advice.recommended.is_some() || advice.truncated, advice.truncated))
}

#[derive(serde::Serialize)]
struct Advised<'a> {
    #[serde(flatten)]
    advice: &'a Advice,
    assumptions: &'a [String],
}

/// Reads the file, if there is one, and refuses what cannot be estimated.
fn description(args: &AdviseArgs) -> Result<Option<Description>, Failure> {
    let Some(path) = &args.file else { return Ok(None) };
    let description = lock::read_description(path)?;
    let problem = if !description.scope.renews() {
        "a lock that is never renewed only needs a TTL longer than the work; set renew_every to get advice"
    } else if description.scope.config.ttl() > HOUR.as_micros() as Span {
        "advise takes a ttl of at most 1h; start from that"
    } else if description.scope.is_custom() && args.loss_ppm > 0 {
        "--loss-ppm depends on how a library reconnects, which is modelled for Leasehold only; leave it out"
    } else {
        return Ok(Some(description));
    };
    Err(Failure::Argument(format!("{}: {problem}", path.display())))
}

/// What the estimate takes for granted because the user has not said otherwise.
fn assumptions(args: &AdviseArgs, description: Option<&Description>) -> Vec<String> {
    let latency = format!("round trips of {LATENCY} (see --latency)");
    let has_faults = description.is_some_and(|it| !it.faults.is_empty());
    let has_max_hold = description.is_some_and(|it| it.scope.settings().max_hold.is_some());
    let is_fixed =
        description.and_then(Description::built_in).is_some_and(|it| it.has_fixed_schedule);
    let all = [
        (is_fixed, "that you renew by yourself (the library's `using` takes no interval)"),
        (args.pause.is_none(), "no pauses of the client (see --pause)"),
        (args.latency.is_none(), latency.as_str()),
        (args.loss_ppm == 0, "no lost messages"),
        (has_faults, "none of the file's faults (they have no rates)"),
        (has_max_hold, "no max_hold"),
        (true, "no failing servers and no clock drift"),
    ];
    all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
}

fn add_table(report: &mut Report<Advised<'_>>, advice: &Advice, given: Setting, times_out: bool) {
    let row = |estimate: &Estimate| {
        let Estimate { setting, losses, losses_while_paused, confidence: (low, high), .. } =
            estimate;
        let role = match setting {
            setting if Some(*setting) == advice.recommended => "recommended",
            setting if *setting == given => "given",
            _ => "",
        };
        let per_day = match losses {
            _ if estimate.lease_hours == 0.0 => "never acquired".to_owned(),
            0 => format!("less than {}", number(*high)),
            _ => {
                let mean = number(estimate.losses_per_day);
                format!("{mean} ({} to {})", number(*low), number(*high))
            }
        };
        [
            format_duration(setting.ttl),
            format_duration(setting.renew_every),
            if times_out { format_duration(setting.node_timeout) } else { "-".to_owned() },
            format!("{:.0}", estimate.lease_hours),
            losses.to_string(),
            losses_while_paused.to_string(),
            per_day,
            role.to_owned(),
        ]
    };
    let header =
        ["TTL", "renewal", "timeout", "hours", "lost", "in pauses", "lost per day (95 %)", ""];
    report.table(header, advice.estimates.iter().map(row));
}

fn recommendation(advice: &Advice, target: f64, times_out: bool) -> String {
    let target = format!("at most {target} a day");
    if advice.truncated {
        return format!(
            "TRUNCATED: the simulation reached its limit before a setting was certain to lose {target}. \
             Raise --target-loss-per-day, start from a longer TTL, or lift the limit with --max-hours."
        );
    }
    let Some(Setting { ttl, renew_every, node_timeout }) = advice.recommended else {
        return format!(
            "No setting tried is certain to lose {target}. Remove the cause of the losses, raise \
             --target-loss-per-day, or start from a longer TTL."
        );
    };
    format!(
        "Recommended: a TTL of {}, renewed every {}{}. It is the shortest \
         TTL tried that loses {target}. If a client crashes, the others wait for its lock for up \
         to the TTL.",
        format_duration(ttl),
        format_duration(renew_every),
        if times_out {
            format!(", with a node timeout of {}", format_duration(node_timeout))
        } else {
            String::new()
        },
    )
}

/// A number with two significant digits.
fn number(number: f64) -> String {
    let decimals = if number > 0.0 { (1.0 - number.log10().floor()).clamp(0.0, 9.0) } else { 0.0 };
    format!("{number:.*}", decimals as usize)
}

/// Parses a duration such as `500ms` into microseconds.
fn microseconds(text: &str) -> Result<Span, String> {
    match parse_duration(text)? {
        duration if duration <= HOUR => Ok(duration.as_micros() as Span),
        _ => Err("must be at most 1h".to_owned()),
    }
}

/// Parses `TIME` or `P50,P99,MAX`.
fn distribution(text: &str) -> Result<Quantiles, String> {
    let parts: Vec<Span> = text.split(',').map(microseconds).collect::<Result<_, _>>()?;
    match *parts {
        [constant] => Ok(Quantiles::constant(constant)),
        [p50, p99, max] => Quantiles::of_summary(p50, p99, max).map_err(|error| error.to_string()),
        _ => Err("expected one time or P50,P99,MAX, for instance 1ms,20ms,500ms".to_owned()),
    }
}

fn positive(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(number) if number > 0.0 && number <= 1e6 => Ok(number),
        _ => Err("expected a number above 0 and at most 1000000, for instance 0.5".to_owned()),
    }
}
