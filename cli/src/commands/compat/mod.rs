//! Commands and options of the first release (commit 4f57b8e), as aliases of today's.
//! `CHANGELOG.md` has the same list for users.

use std::ffi::OsString;
use std::path::PathBuf;

use crate::exit::{ExitStatus, Failure, print_line, print_warning};
use crate::output::{check_folder, write};

/// What has become of an option.
#[derive(Clone, Copy)]
enum Change {
    /// It has this name now.
    Renamed(&'static str),
    /// It has this name now, and takes durations instead of numbers in this unit.
    Duration(&'static str, Unit),
    /// `sim --from`: the start of `--seeds`.
    FirstSeed,
    /// It is what the command always does.
    Default,
    /// Its mechanism is gone; this says what to do instead.
    Removed(&'static str),
}

/// The unit of a number: its suffix in a duration, and its length in microseconds.
#[derive(Clone, Copy)]
struct Unit(&'static str, f64);

const MILLISECONDS: Unit = Unit("ms", 1e3);
const SECONDS: Unit = Unit("s", 1e6);
const MINUTES: Unit = Unit("m", 60e6);

/// What has become of `option` of `command`, if it has changed.
fn change(command: &str, option: &str) -> Option<Change> {
    use Change::{Duration, Removed, Renamed};
    Some(match (command, option) {
        ("check", "--map") => Renamed("--sweep"),
        ("check" | "validate", "--reports") => Renamed("--write"),
        ("check", "--timeout") => Duration("--timeout", SECONDS),
        ("check", "--cell-timeout") => Duration("--case-timeout", SECONDS),
        ("replay" | "shrink", "--claim") => Renamed("--property"),
        ("shrink", "--out") | ("soak", "--keep") => Renamed("--save"),
        ("sim" | "soak", "--minutes") => Duration("--for", MINUTES),
        ("sim", "--from") => Change::FirstSeed,
        ("sim", "--causes") => Change::Default,
        ("sim", "--svg") => Removed("the table of root causes is always printed, and is in --json"),
        ("sim", "--steer") => Removed("use --profile hostile, or `leasehold check --sweep drift`"),
        ("sim", "--check-determinism") => {
            Removed("run the seeds twice, with different --threads, and compare the digests")
        }
        ("validate", "--foreign") => Renamed("--libraries"),
        ("validate", "--trial-ms") => Duration("--trial", MILLISECONDS),
        ("advise", "--ttl-ms") => Duration("--ttl", MILLISECONDS),
        ("advise", "--renew-every-ms") => Duration("--renew-every", MILLISECONDS),
        ("advise", "--node-timeout-ms") => Duration("--node-timeout", MILLISECONDS),
        ("advise", "--latency-ms") => Duration("--latency", MILLISECONDS),
        ("advise", "--pause-ms") => Duration("--pause", MILLISECONDS),
        ("advise", "--latency-file") => {
            Removed("give the median, 99th percentile and maximum as --latency 1ms,20ms,500ms")
        }
        ("advise", "--silence-ms" | "--reset-per-hour") => {
            Removed("describe failing connections with --loss-ppm")
        }
        ("advise", "--drift-ppm") => {
            Removed("check your clocks with `leasehold doctor --drift-ppm`")
        }
        ("advise", "--hold-hours" | "--lease-hours" | "--minutes") => {
            Removed("limit the simulated time with --max-hours")
        }
        ("advise", "--threads") => Removed("leave it out; the result does not depend on it"),
        ("covers", "--seeds" | "--only") => Removed("leave it out to check all small scopes"),
        ("covers" | "drift", "--json") => Removed("leave it out to get a Markdown table"),
        _ => return None,
    })
}

/// Replaces the options of the first release by today's, with a warning for each. Everything from
/// `--` on is left alone.
pub(crate) fn translate(arguments: Vec<OsString>) -> Result<Vec<OsString>, Failure> {
    let command = arguments.get(1).and_then(|it| it.to_str()).unwrap_or_default().to_owned();
    let is_timed = arguments
        .iter()
        .filter_map(|it| it.to_str())
        .any(|argument| matches!(argument.split('=').next(), Some("--minutes" | "--for")));
    let mut translated = Vec::new();
    let mut rest = arguments.into_iter().peekable();
    while let Some(argument) = rest.next_if(|argument| argument != "--") {
        let text = argument.to_str().unwrap_or_default();
        let (option, attached) = match text.split_once('=') {
            Some((option, value)) => (option, Some(value)),
            None => (text, None),
        };
        let value = attached.or_else(|| rest.peek()?.to_str()).map(str::to_owned);
        let (name, new_value) = match change(&command, option) {
            None => (option, None),
            Some(Change::Renamed(name)) => (name, None),
            Some(Change::Duration(name, unit)) => (name, value.and_then(|it| durations(&it, unit))),
            Some(Change::FirstSeed) => {
                // Without a time limit, the range would never end.
                let Some(seed) = value.and_then(|it| it.parse::<u64>().ok()).filter(|_| is_timed)
                else {
                    let text = "--from needs a seed and --minutes; write --seeds A..B instead";
                    return Err(Failure::Argument(text.to_owned()));
                };
                ("--seeds", Some(format!("{seed}..{}", u64::MAX)))
            }
            Some(Change::Default) => {
                print_warning(&format!("{option} is the default now; leave it out"));
                continue;
            }
            Some(Change::Removed(remedy)) => {
                return Err(Failure::Argument(format!(
                    "{command} no longer has {option}; {remedy}"
                )));
            }
        };
        if let Some(new_value) = new_value {
            if attached.is_none() {
                rest.next();
            }
            print_warning(&format!(
                "this form of {option} is deprecated; write {name} {new_value}"
            ));
            translated.push(format!("{name}={new_value}").into());
        } else if name != option {
            print_warning(&format!("{option} is deprecated; write {name}"));
            translated.push(text.replacen(option, name, 1).into());
        } else {
            translated.push(argument);
        }
    }
    translated.extend(rest);
    Ok(translated)
}

/// Converts numbers with commas between them to durations. `None` if one is not a number.
fn durations(numbers: &str, Unit(suffix, microseconds): Unit) -> Option<String> {
    let duration = |text: &str| match text.trim().parse::<u64>() {
        Ok(whole) => Some(format!("{whole}{suffix}")),
        Err(_) => {
            let number =
                text.trim().parse::<f64>().ok().filter(|it| it.is_finite() && *it >= 0.0)?;
            Some(format!("{:.0}us", number * microseconds))
        }
    };
    Some(numbers.split(',').map(duration).collect::<Option<Vec<_>>>()?.join(","))
}

/// Commands that each make one of the reports of `check --write`.
#[derive(clap::Subcommand, Debug)]
pub(crate) enum Command {
    /// Check that the model checker has visited every state that the simulator visits
    #[command(hide = true)]
    Covers(ReportArgs),
    /// Find the clock rate at which exclusion breaks, in continuous time
    #[command(hide = true)]
    Drift(ReportArgs),
}

/// Options of `leasehold covers` and `leasehold drift`.
#[derive(clap::Args, Debug)]
pub(crate) struct ReportArgs {
    /// Also write the report to DIR
    #[arg(long, value_name = "DIR")]
    reports: Option<PathBuf>,
}

/// Runs the command.
pub(crate) fn run(command: &Command) -> Result<ExitStatus, Failure> {
    let (Command::Covers(args) | Command::Drift(args)) = command;
    if let Some(folder) = &args.reports {
        check_folder(folder)?;
    }
    let (name, report) = match command {
        Command::Covers(_) => ("simulated_states.md", crate::commands::check::simulated_states()?),
        Command::Drift(_) => ("drift.md", leasehold_sim::threshold::report()?),
    };
    print_line(report.trim_end());
    if let Some(folder) = &args.reports {
        write(&folder.join(name), &report)?;
    }
    Ok(ExitStatus::Success)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    fn translated(line: &str) -> String {
        let words = ["leasehold"].into_iter().chain(line.split(' ')).map(OsString::from);
        let words = translate(words.collect()).unwrap();
        crate::Cli::try_parse_from(&words).unwrap_or_else(|error| panic!("{line}: {error}"));
        words[1..].join(" ".as_ref()).into_string().unwrap()
    }

    #[test]
    fn old_options_become_todays() {
        for (old, new) in [
            ("check --map drift --reports d", "check --sweep drift --write d"),
            ("check --timeout 60 --cell-timeout=5", "check --timeout=60s --case-timeout=5s"),
            ("check --timeout 2m", "check --timeout 2m"),
            ("shrink 7 --claim residue --out=a=b", "shrink 7 --property residue --save=a=b"),
            ("sim --minutes 0.5 --causes", "sim --for=30000000us"),
            ("sim --from 9 --minutes 2", "sim --seeds=9..18446744073709551615 --for=2m"),
            ("sim merge a.json --causes", "sim merge a.json"),
            (
                "advise --ttl-ms 9000 --renew-every-ms 3000 --node-timeout-ms 50 --latency-ms 1",
                "advise --ttl=9000ms --renew-every=3000ms --node-timeout=50ms --latency=1ms",
            ),
            (
                "advise --ttl 9s --latency-ms 0.25,20,500 --pause-ms 7 --pauses-per-hour 1",
                "advise --ttl 9s --latency=250us,20ms,500ms --pause=7ms --pauses-per-hour 1",
            ),
        ] {
            assert_eq!(translated(old), new);
        }
    }

    #[cfg(servers)]
    #[test]
    fn old_options_for_servers_become_todays() {
        for (old, new) in [
            ("validate --foreign --trial-ms 500", "validate --libraries --trial=500ms"),
            ("validate --from a --reports b", "validate --from a --write b"),
            ("soak --minutes 3 --keep d --report r.md", "soak --for=3m --save d --report r.md"),
        ] {
            assert_eq!(translated(old), new);
        }
    }

    #[cfg(servers)]
    #[test]
    fn a_users_command_and_file_names_are_left_alone() {
        for line in [
            "run --node redis://a --key k -- deploy --profile handover --minutes 3",
            "fake -- test --scope handover",
            "check -- --map",
        ] {
            assert_eq!(translated(line), line);
        }
    }
}
