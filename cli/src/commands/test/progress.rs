//! Shows how far a test has come: as a bar on a terminal, and otherwise as lines.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::io::{self, IsTerminal};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressState};
use leasehold_program_tester::{CommandWords, Progress, SECOND};

use super::selection::Test;
use super::virtual_time;
use crate::exit::print_notice;
use crate::layout::bar;

/// An undisturbed run that is this late may never end.
const LONG: Duration = Duration::from_secs(10);
/// A test in real time that expects to take more seconds than this suggests virtual time.
const SLOW: u64 = 60;

pub(super) struct Display {
    is_virtual: bool,
    bar: ProgressBar,
    /// The name with which lines begin, or `None` with `--quiet`.
    command: Option<&'static str>,
    service_time: Option<Duration>,
    /// When the test is expected to end, in seconds since its start.
    end: Arc<AtomicU64>,
    /// The subjects of the lines so far.
    said: Mutex<BTreeSet<String>>,
}

impl Display {
    pub(super) fn new(test: &Test, command: Option<&'static str>) -> Display {
        let settings = &test.settings;
        let bar = bar(0, "{bar:10} {pos}/{len}  {elapsed}{left}  {prefix}{msg}", command.is_none());
        let end = Arc::new(AtomicU64::new(0));
        let expected = Arc::clone(&end);
        bar.set_style(bar.style().with_key(
            "left",
            move |state: &ProgressState, text: &mut dyn Write| {
                let words = match seconds_left(&expected, state.elapsed()) {
                    // The schedules only show what else must be played, so the whole test has no estimate yet.
                    0 if state.eta().as_secs() > 0 => {
                        left(state.eta().as_secs()) + " in this stage"
                    }
                    seconds => left(seconds),
                };
                let _ = text.write_str(&words);
            },
        ));
        let display = Display {
            is_virtual: settings.virtual_time,
            bar,
            command,
            service_time: settings.service_time,
            end,
            said: Mutex::default(),
        };
        let manner = if settings.jobs() == 1 || settings.harness().takes_turns() {
            "one run at a time"
        } else {
            "also in parallel"
        };
        let what = test.name.as_deref().unwrap_or("the command");
        display.say(&format!("{what} will run many times, {manner}, and be paused and killed"));
        if let Some((runner, advice)) = CommandWords::new(&test.command_line()).missing_flag() {
            display.say(&format!(
                "{} will hold output back, which hides hazards; {advice}",
                runner.name()
            ));
        }
        if let Some(time) = settings.service_time {
            // As with a short TTL, until the real one is known.
            display.expect((3 * time + settings.patience()).as_secs());
        }
        display
    }

    pub(super) fn show(&self, progress: Progress<'_>) {
        match progress {
            Progress::Done => self.bar.inc(1),
            Progress::Left(micros) => self.expect((micros / SECOND) as u64 + 1),
            Progress::Tasks(count) => self.bar.set_length(count as u64),
            Progress::Found(hazard) if io::stderr().is_terminal() => {
                if self.bar.prefix().is_empty() {
                    self.bar.set_prefix(format!("found {hazard}; "));
                }
            }
            Progress::Found(hazard) => self.say_once(&format!("found {hazard}"), ""),
            Progress::LeftOut(reason, hint) => self.say_once(
                &format!("a schedule is left out, because {reason}"),
                &format!("; {hint}"),
            ),
            Progress::Phase(name, tasks) if io::stderr().is_terminal() => {
                self.bar.set_length(tasks as u64);
                self.bar.set_position(0);
                self.bar.reset_eta();
                self.bar.set_message(name.to_owned());
                self.bar.enable_steady_tick(Duration::from_secs(1));
            }
            Progress::Phase(name, tasks) => {
                self.say_once(
                    name,
                    &format!(": {tasks}{}", left(seconds_left(&self.end, self.bar.elapsed()))),
                );
            }
        }
    }

    /// An undisturbed run has lasted this long, with or without a request on a key.
    pub(super) fn still_running(&self, time: Duration, has_requests: bool) {
        let text = match self.service_time {
            None if time > LONG => {
                "the command is still running; if it never exits, press Ctrl-C and add --for 10s"
            }
            Some(length) if time > length + LONG && !has_requests => {
                "the command has not used $REDIS_URL yet; it may have another address, or wait for a request"
            }
            Some(_) | None => return,
        };
        self.say_once(text, "");
    }

    /// Takes the bar off the screen while `talk` runs.
    pub(super) fn hidden<T>(&self, talk: impl FnOnce() -> T) -> T {
        self.bar.suspend(talk)
    }

    fn expect(&self, seconds: u64) {
        // The estimates are times of sleep, which virtual time skips.
        if self.is_virtual {
            return;
        }
        self.end.store(self.bar.elapsed().as_secs() + seconds, Ordering::Relaxed);
        if seconds > SLOW && virtual_time::IS_SUPPORTED {
            self.say_once(
                "this will take more than a minute; --virtual-time skips the waiting",
                "",
            );
        }
    }

    fn say_once(&self, subject: &str, rest: &str) {
        if self.said.lock().unwrap_or_else(PoisonError::into_inner).insert(subject.to_owned()) {
            self.say(&format!("{subject}{rest}"));
        }
    }

    fn say(&self, text: &str) {
        if let Some(command) = self.command {
            self.bar.suspend(|| print_notice(&format!("leasehold {command}: {text}")));
        }
    }
}

impl Drop for Display {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

fn seconds_left(end: &AtomicU64, elapsed: Duration) -> u64 {
    end.load(Ordering::Relaxed).saturating_sub(elapsed.as_secs())
}

/// The time left, to follow a count. Empty if it is unknown.
fn left(seconds: u64) -> String {
    let rounded = Duration::from_secs(seconds.next_multiple_of(5));
    if seconds == 0 {
        String::new()
    } else {
        format!(", about {} left", humantime::format_duration(rounded))
    }
}
