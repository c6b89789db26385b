//! The serial runs, in which one copy starts when the other has ended. They show what each command does alone.

use std::collections::BTreeSet;

use super::instances::Turns;
use super::reduction::Holds;
use super::repeatable;
use super::search::Search;
use crate::Schedule;
use crate::campaign::refusal::telling_output;
use crate::campaign::runner::Progress;
use crate::campaign::tally::ROUNDS;
use crate::inference::baseline::solo;
use crate::log::{Admission, End, Event, Events, Log, calls};
use crate::oracles::void::Void;
use crate::profile::baseline::Baseline;
use crate::results::Refusal;

impl Search<'_> {
    /// Plays a serial run with each command as the leader, and returns the holds at the messages that it has sent.
    /// `first` and `last` are undisturbed runs. The test is refused if even this order cannot be judged. If the reason
    /// is that a command fails alone, `output` gets the lines that say why.
    pub(super) fn serial_runs(
        &mut self,
        first: &Log,
        last: &Log,
        output: &mut Vec<String>,
    ) -> Result<Holds, Refusal> {
        let harness = &self.campaign.options.harness;
        if calls(&first.entries).next().is_none() {
            return Err(Refusal::NoRequest);
        }
        let leaders = 0..=usize::from(harness.has_other);
        self.show(Progress::Phase("serial runs", leaders.clone().count()));
        self.profile.baselines.fill(Baseline::new(&self.profile.locks, last, last));
        let mut holds = Holds::default();
        let mut used_servers = BTreeSet::new();
        for leader in leaders.rev() {
            let serial = Schedule::new(Admission::Serial, leader);
            // The command of `--other` has had no undisturbed run, so it gets an extra one here. We need two runs to
            // tell what a command always does.
            let mut extra = (leader == 1).then(|| self.play_once(serial.clone()));
            let earlier = extra.as_ref().map_or(last, |extra| &extra.log);
            let mut latest = self.play(&serial);
            if let Some(end) = leader_failure(&latest.log, leader) {
                let alone = Log { entries: solo(&latest.log).to_vec(), ..latest.log };
                *output = telling_output(&[alone]);
                return Err(Refusal::Failed(end));
            }
            let refusal = match leader {
                0 => repeatable::refusal(harness, first, last, &latest.log),
                _ => repeatable::repeated_alone(harness, [earlier, &latest.log]),
            };
            refusal.map_or(Ok(()), Err)?;
            self.learn_baseline(leader, earlier, &latest.log);
            if let Some(void) = latest.void.filter(|void| *void != Void::NoMatch) {
                let reason = format!("{} ({serial})", void.reason());
                return Err(Refusal::NoSchedule(reason, void.hint()));
            }
            self.serial_runs.insert(leader, Turns::of(&latest.log, &self.profile));
            self.confirm(&mut latest, ROUNDS);
            self.coverage.notes.extend(follower_failure(&latest.log));
            used_servers.extend(calls(&latest.log.entries).map(|call| call.server.clone()));
            holds.add(leader, solo(earlier), solo(&latest.log), self.profile.is_service());
            extra.iter().chain([&latest]).for_each(|run| holds.add_footprints(run));
            extra.iter_mut().for_each(|extra| self.confirm(extra, ROUNDS));
            self.show(Progress::Done);
        }
        for variable in harness.via.iter().filter(|it| !used_servers.contains(*it)) {
            let hint =
                "let the program take the address from that variable, or leave out its --via";
            self.not_checked.push((format!("no request went through {variable}"), hint));
        }
        if self.profile.is_service() {
            self.coverage.notes.insert("a service is held only in its first round".to_owned());
        }
        Ok(holds)
    }

    /// Records what the leader's command has done alone in two runs, by which later runs are timed and judged. Without
    /// `--other`, all copies run that command, so both baselines are set.
    fn learn_baseline(&mut self, leader: usize, earlier: &Log, latest: &Log) {
        let baseline = Baseline::new(&self.profile.locks, earlier, latest);
        let commands = leader..=if self.campaign.options.harness.has_other { leader } else { 1 };
        self.profile.baselines[commands.clone()].fill(baseline);
        self.solo_runs[commands].fill(vec![solo(earlier).to_vec(), solo(latest).to_vec()]);
    }
}

/// A note for the user if a copy has failed that ran after another. That is no finding, since only the user's checks
/// judge. The exit code of a service that we have stopped with SIGTERM means nothing.
fn follower_failure(serial: &Log) -> Option<String> {
    serial.entries.iter().skip(solo(serial).len()).find_map(|entry| {
        let Event::Exited(code @ (None | Some(1..))) = entry.event else { return None };
        let is_stopped =
            serial.of_copy(entry.copy).time_of(|it| matches!(it, Event::Shutdown)).is_some();
        let end = code.map_or("a signal".to_owned(), |code| format!("exit code {code}"));
        (!is_stopped)
            .then(|| format!("copy {} ended with {end} when it ran after another", entry.copy + 1))
    })
}

/// How the leader of a serial run has failed, if it has. A job succeeds by exiting with 0, and a service by running
/// until its SIGTERM. If the leader has not ended at all, the end of the run is the reason.
fn leader_failure(log: &Log, leader: usize) -> Option<End> {
    let end = log
        .of_copy(leader)
        .events()
        .find(|(_, event)| matches!(event, Event::Exited(_) | Event::Shutdown));
    match end {
        Some((_, Event::Exited(code))) if *code != Some(0) => Some(End::Exited(*code)),
        Some(_) => None,
        None => Some(log.end),
    }
}
