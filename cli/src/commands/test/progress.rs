//! Shows how far a test has come: as a bar on a terminal, and otherwise as lines.

use std::fmt::Write;
use std::io::{self, IsTerminal};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressState};
use leasehold_adversary::{CommandWords, Finding, Progress, SECOND};

use super::race;
use super::selection::Test;
use super::text::shown;
use crate::exit::print_notice;
use crate::layout::bar;
use crate::secrets::program::masked_line;

/// An undisturbed run that is this late may never end.
const LONG: Duration = Duration::from_secs(10);

pub(super) struct Display {
    bar: ProgressBar,
    is_quiet: bool,
    service_time: Option<Duration>,
    /// When the test is expected to end, in seconds since its start.
    end: Arc<AtomicU64>,
    suggestion: Once,
}

impl Display {
    pub(super) fn new(test: &Test, is_quiet: bool) -> Display {
        let settings = &test.settings;
        let bar = bar(0, "{bar:10} {pos}/{len}  {elapsed}{left}  {msg}", is_quiet);
        let end = Arc::new(AtomicU64::new(0));
        let expected = Arc::clone(&end);
        bar.set_style(bar.style().with_key(
            "left",
            move |state: &ProgressState, text: &mut dyn Write| {
                if let seconds @ 1.. =
                    expected.load(Ordering::Relaxed).saturating_sub(state.elapsed().as_secs())
                {
                    let _ = write!(text, ", {}", left(seconds));
                }
            },
        ));
        let display = Display {
            bar,
            is_quiet,
            service_time: settings.service_time,
            end,
            suggestion: Once::new(),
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
            Progress::Found(hazard, race) => {
                self.say(&format!("found: {} [{hazard}]", hazard.description()));
                race.inspect(|finding| self.show_race(finding));
            }
            Progress::Passed(hazard) => {
                self.say(&format!("no race found; the lock itself is tested next [{hazard}]"))
            }
            Progress::Phase(name, tasks) if io::stderr().is_terminal() => {
                self.bar.set_length(tasks as u64);
                self.bar.set_position(0);
                self.bar.set_message(name.to_owned());
                self.bar.enable_steady_tick(Duration::from_secs(1));
            }
            Progress::Phase(name, tasks) => self.say(&format!("{name}: {tasks}")),
        }
    }

    /// The secrets in the program's keys are not known to the output yet.
    fn show_race(&self, finding: &Finding) {
        let mut timeline = finding.timeline.clone();
        timeline.moments.iter_mut().for_each(|moment| moment.text = masked_line(&moment.text));
        let table = race::columns(&timeline, race::text_width());
        let lines = [finding.text.clone(), format!("→ {}", finding.remedy)];
        let lines = lines.iter().map(|line| format!("  {}", shown(&masked_line(line))));
        let lines = Vec::from_iter(lines.chain(table.lines().map(|line| format!("    {line}"))));
        if !self.is_quiet {
            self.bar.suspend(|| lines.iter().for_each(|line| print_notice(line)));
        }
        self.say("the test goes on; with --fail-fast it would end here");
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
        self.suggestion.call_once(|| self.say(text));
    }

    /// Takes the bar off the screen while `talk` runs.
    pub(super) fn hidden<T>(&self, talk: impl FnOnce() -> T) -> T {
        self.bar.suspend(talk)
    }

    fn expect(&self, seconds: u64) {
        self.end.store(self.bar.elapsed().as_secs() + seconds, Ordering::Relaxed);
        if !io::stderr().is_terminal() {
            self.say(&left(seconds));
        }
    }

    fn say(&self, text: &str) {
        if !self.is_quiet {
            self.bar.suspend(|| print_notice(&format!("leasehold test: {text}")));
        }
    }
}

impl Drop for Display {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

fn left(seconds: u64) -> String {
    format!(
        "about {} left",
        humantime::format_duration(Duration::from_secs(seconds.next_multiple_of(5)))
    )
}
