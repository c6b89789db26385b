//! Runs a capture, and tells its cost and its progress on standard error. Standard output is for the verdict.

use std::time::Duration;

use humantime::format_duration;
use indicatif::HumanBytes;
use leasehold::conformance::Locator;
use leasehold_capture::{Deployment, Load, Progress, Settings, Wording, capture};
use leasehold_history::Options;
use leasehold_world::counted;

use super::{Captured, LiveArgs};
use crate::commands::diagnose::TRUNCATED;
use crate::exit::{Failure, print_notice};
use crate::layout::{bar, printable};
use crate::servers::connection::with_shell_remedy;
use crate::servers::{endpoints, saved_logs};

const DEFAULT_DURATION: Duration = Duration::from_secs(60);
/// A reader that gets no lines takes this long to notice that it must close.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

const WORDING: Wording =
    Wording { with_remedy: |text| with_shell_remedy(&text), printable, truncated: TRUNCATED };

pub(super) fn run(args: &LiveArgs, history: Options) -> Result<Captured, Failure> {
    let save = args.save.as_deref();
    save.map(saved_logs::check).transpose()?;
    let deployment = Deployment::find(&locators(args)?, args.risk_eviction, WORDING)?;
    let duration = args.duration.unwrap_or(DEFAULT_DURATION);
    if let Some(statement) = deployment.statement() {
        print_notice(statement);
    }
    state_cost(&deployment, duration);

    let settings = Settings { duration, save, saves_values: args.save_values, history };
    let bar = bar(duration.as_secs(), "capturing {bar:10} {pos} of {len} s", false);
    let captured = capture(deployment, settings, |progress| match progress {
        Progress::Tick => bar.set_position(bar.elapsed().as_secs()),
        Progress::NewPrimary(name) => {
            bar.suspend(|| print_notice(&format!("Also capturing the new primary {name}.")));
        }
    });
    bar.finish_and_clear();
    let leasehold_capture::Captured { reading, saved } = captured?;
    if let (Some(folder), Ok(())) = (save, &saved) {
        let command = saved_logs::diagnose_command(folder);
        print_notice(&format!("Saved the lock traffic. To read it again: {command}"));
    }
    Ok(Captured { reading, saved: saved.map_err(Failure::from) })
}

fn locators(args: &LiveArgs) -> Result<Vec<Locator>, Failure> {
    let endpoints = endpoints(&args.nodes).map_err(|error| Failure::Argument(error.to_string()))?;
    let builder = args.connection.builder(&endpoints).map_err(Failure::Argument)?;
    Locator::all(&builder, args.connection.node_timeout.unwrap_or(REPLY_TIMEOUT))
        .map_err(|error| Failure::Argument(with_shell_remedy(&error)))
}

fn state_cost(deployment: &Deployment, duration: Duration) {
    let count = counted(deployment.loads().len() as u64, "server");
    print_notice(&format!(
        "Capturing {count} for {}; Ctrl-C ends early.",
        format_duration(duration)
    ));
    print_notice(
        "MONITOR sends every command here. That can double a server's CPU time, and more with large values.",
    );
    for Load { name, commands_per_second, bytes_per_second, headroom } in deployment.loads() {
        let memory = headroom.map_or("no maxmemory".to_owned(), |free| {
            format!("{} below maxmemory", HumanBytes(free))
        });
        print_notice(&format!(
            "  {name}: {}/s, {}/s, {memory}",
            counted(commands_per_second, "command"),
            HumanBytes(bytes_per_second)
        ));
    }
    print_notice(
        "Unread output can evict locks, so the capture disconnects if it falls behind, and on Ctrl-Z.",
    );
    print_notice(
        "It cannot do that after SIGSTOP, or if this machine sleeps or loses its network.",
    );
}
