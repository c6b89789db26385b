//! Describes a step in one sentence.

use std::fmt::Write;

use leasehold_protocol::{Answer, Command, LossCause, NodeSet};

use crate::effects::{Effects, Executed, Report};
use crate::step::{Step, TaskMove};
use crate::time::WorldTime;
use crate::two_commands::Half;

/// Describes `step` and its `effects`, for example "c0 receives n1's reply to SET: OK".
pub fn narrate<I: WorldTime, const N: usize, const C: usize>(
    step: &Step<I, N, C>,
    effects: &Effects<I>,
) -> String {
    let mut parts = vec![step_text(step, effects)];
    if let Some(executed) = &effects.executed {
        parts.push(execution(executed, effects));
    }
    if let (Step::Reply { client, node, .. }, Some((command, answer))) = (step, effects.heard) {
        let is_plain = answer == Answer::Done && effects.half != Some(Half::Get);
        let result = if is_plain { "OK" } else { result_text(command, answer, effects) };
        let verb = effects.verb(command);
        parts.push(format!("c{client} receives n{node}'s reply to {verb}: {result}"));
    }
    if let Some(report) = &effects.report {
        parts.push(report_text(report));
    }
    for (command, nodes) in effects.sent.in_order() {
        if !nodes.is_empty() {
            parts.push(format!("sends {} to {}", effects.sent_verb(command), names(nodes)));
        }
    }
    if let Some(clause) = effects.broken_clause {
        parts.push(format!("VIOLATES the clause {:?}", clause.name()));
    }
    parts.retain(|part| !part.is_empty());
    parts.join("; ")
}

fn step_text<I: WorldTime, const N: usize, const C: usize>(
    step: &Step<I, N, C>,
    effects: &Effects<I>,
) -> String {
    match step {
        Step::Start(c) => format!("c{c} tries to acquire the lock"),
        Step::Tick(c) if effects.sent.extend.is_empty() => format!("c{c}'s timer fires"),
        Step::Tick(c) => format!("c{c} renews the lease"),
        Step::Stop(c) if effects.cancels_acquisition => {
            format!("c{c}'s caller abandons the acquisition, and will not release the lock")
        }
        Step::Stop(c) => format!("c{c} stops: it no longer believes that it holds the lock"),
        Step::HandOver(c) => {
            format!("c{c} hands over: it no longer believes that it holds the lock")
        }
        Step::Adopt(c) => format!("c{c} tries to adopt the lock"),
        Step::Task(c, task) => match task {
            TaskMove::Timeout => format!("c{c}'s round times out"),
            TaskMove::Unlock => format!("c{c} unlocks"),
            TaskMove::WakeUp => format!("c{c}'s renewer wakes up"),
            TaskMove::Check => format!("c{c}'s renewer reads the held flag"),
            TaskMove::CheckDeadline => format!("c{c}'s renewer reads the clock"),
            TaskMove::Send => format!("c{c}'s renewer continues"),
            TaskMove::Quit => format!("c{c}'s renewer sees the cancel flag and ends"),
            TaskMove::Cancel => format!("c{c} sets the cancel flag"),
            TaskMove::Join => format!("c{c} has waited until its renewer ended"),
            TaskMove::TakeMutex => format!("c{c} takes the mutex"),
            TaskMove::DropMutex => format!("c{c} drops the mutex"),
            TaskMove::RenewerTakesMutex => format!("c{c}'s renewer takes the mutex"),
            TaskMove::RenewerDropsMutex => format!("c{c}'s renewer drops the mutex"),
            TaskMove::Abort => format!("c{c} gives up its work and stops"),
            TaskMove::Retry => format!("c{c} tries again with the same token"),
        },
        Step::Stall(c) => format!("c{c}'s renewer stalls"),
        Step::Pause(c) => format!("c{c} is paused; its clock keeps running"),
        Step::Resume(c) => format!("c{c} resumes"),
        Step::Run { .. } | Step::Reply { .. } => String::new(),
        Step::Reset { client, node } => {
            format!(
                "c{client}'s connection to n{node} fails; n{node} may still run commands sent on it"
            )
        }
        Step::Connect { client, node } => format!("c{client} reconnects to n{node}"),
        Step::Crash { node, keeps: true } => format!("n{node} crashes and keeps its data"),
        Step::Crash { node, keeps: false } => format!("n{node} crashes and loses its data"),
        Step::Restart(node) => format!("n{node} restarts"),
        Step::FailOver(node) => format!("n{node} fails, and a replica takes over"),
        Step::Promote(node) => {
            format!("a replica of n{node} is promoted; the old primary keeps running")
        }
        Step::Follow { client, node } => format!("c{client} leaves the old primary of n{node}"),
        Step::Replicate(node) => format!("all replicas of n{node} receive its data"),
        Step::Resend { client, node, .. } => {
            format!(
                "c{client}'s client library stops waiting for n{node} and sends the command again"
            )
        }
        Step::Refuse { client, node, .. } => {
            format!("n{node} replies to a command of c{client} with an error")
        }
        Step::LoseScripts(node) => format!("n{node} loses its script cache"),
        Step::MeetRival { node, .. } => format!("a rival has the key at n{node} for a moment"),
        Step::LoadScripts(node) => format!("a rival loads the scripts at n{node}"),
        Step::Heal(c) => match effects.calm {
            None => format!("all faults end; only c{c} keeps running"),
            Some(NodeSet::EMPTY) => format!("all faults and all work end; c{c} starts afresh"),
            Some(silent) => {
                format!("all work ends; c{c} starts afresh; silent from now on: {}", names(silent))
            }
        },
        Step::Advance { nodes, clients } => time_text(nodes, clients),
    }
}

fn time_text<I: WorldTime>(nodes: &[I], clients: &[I]) -> String {
    let amounts = || nodes.iter().chain(clients).map(|by| by.offset());
    let usual = clients.first().map_or(0, |by| by.offset());
    let mut text = if I::IN_TICKS && usual == 1 {
        "1 tick passes".to_owned()
    } else {
        format!("{usual} {} pass", I::UNIT)
    };
    if amounts().any(|by| by != usual) && I::IN_TICKS {
        for (kind, clocks) in [('n', nodes), ('c', clients)] {
            for (index, by) in clocks.iter().enumerate() {
                if by.offset() != usual {
                    let _ = write!(text, ", {} on {kind}{index}'s clock", by.offset());
                }
            }
        }
    }
    text
}

fn execution<I>(executed: &Executed, effects: &Effects<I>) -> String {
    let Executed { node, command, value, answer, stray, .. } = *executed;
    let connection = if stray { " from an abandoned connection" } else { "" };
    let result = result_text(command, answer, effects);
    let server = if executed.at_old_primary { "the old primary of " } else { "" };
    format!("{server}n{node} runs {} of {value:?}{connection}: {result}", effects.verb(command))
}

/// The result of a command that a node has run.
fn result_text<I>(command: Command, answer: Answer, effects: &Effects<I>) -> &'static str {
    let is_exchange = effects.exchanges;
    match (command, answer) {
        (_, Answer::Done) if effects.half == Some(Half::Setnx) => "key set, without a TTL",
        (_, Answer::Done) if effects.half == Some(Half::Expire) => "key has the full TTL",
        (_, Answer::Done) if effects.half == Some(Half::Get) => "key holds its token",
        (Command::Set, Answer::Done) if is_exchange => "key holds the new value",
        (Command::Set, Answer::Foreign) if is_exchange => "key holds another value",
        (Command::Set, Answer::Done) => "key set",
        (Command::Set, Answer::Foreign) => "key already exists",
        (Command::Extend, Answer::Done) => "key has the full TTL",
        (Command::Release, Answer::Done) => "key deleted",
        (Command::Set | Command::Extend | Command::Release, Answer::Missing) => {
            "key does not exist"
        }
        (Command::Extend | Command::Release, Answer::Foreign) => "key holds another value",
        (Command::Set, Answer::Unconfirmed) => "key set, not yet confirmed by enough replicas",
        (Command::Kill, Answer::Done) => "commands of failed connections will not run any more",
        (Command::Kill, Answer::Missing) => "no command of a failed connection is left",
        (_, Answer::Refused) => "an error",
        (_, other) => said(other),
    }
}

fn report_text<I: WorldTime>(report: &Report<I>) -> String {
    match report {
        Report::Acquired { valid_until } => {
            format!("ACQUIRED, valid until {} on its clock", valid_until.offset())
        }
        Report::Denied { taken: true } => "DENIED: taken by another lease".to_owned(),
        Report::Denied { taken: false } => "DENIED: no quorum in time".to_owned(),
        Report::Extended { valid_until } => {
            format!("EXTENDED, valid until {} on its clock", valid_until.offset())
        }
        Report::HandedOver => "HANDED OVER".to_owned(),
        Report::RenewalFailed => "renewal failed".to_owned(),
        Report::AlreadyTaken => "ERROR \"lock already taken\"".to_owned(),
        Report::Lost(LossCause::Expired) => "LOST: expired".to_owned(),
        Report::Lost(LossCause::HeldTooLong) => "LOST: max_hold reached".to_owned(),
        Report::Lost(LossCause::Gone) => "LOST: the keys are gone".to_owned(),
        Report::Lost(LossCause::Taken) => "LOST: taken by another lease".to_owned(),
        Report::Released { unsettled } if unsettled.is_empty() => "RELEASED".to_owned(),
        Report::Released { unsettled } => {
            format!("RELEASED, not acknowledged by {}", names(*unsettled))
        }
    }
}

/// The name of a command in sentences and diagrams.
pub fn verb(command: Command) -> &'static str {
    match command {
        Command::Set => "SET",
        Command::Extend => "extend",
        Command::Release => "release",
        Command::Kill => "KILL",
    }
}

impl<I> Effects<I> {
    /// The [`verb`] for a command that was run or answered in this step.
    pub fn verb(&self, command: Command) -> &'static str {
        self.half.map_or(self.whole_verb(command), Half::verb)
    }

    /// The [`verb`] for a command that was sent in this step.
    pub fn sent_verb(&self, command: Command) -> &'static str {
        self.sent_half.map_or(self.whole_verb(command), Half::verb)
    }

    fn whole_verb(&self, command: Command) -> &'static str {
        if self.exchanges && command == Command::Set { "exchange" } else { verb(command) }
    }
}

/// The name of a reply in comparisons with real servers.
pub fn said(answer: Answer) -> &'static str {
    match answer {
        Answer::Done => "done",
        Answer::Missing => "missing",
        Answer::Foreign => "foreign",
        Answer::Refused => "refused",
        Answer::NotSent => "not sent",
        Answer::Unknown => "unknown",
        Answer::Unconfirmed => "not confirmed by enough replicas",
    }
}

fn names(nodes: NodeSet) -> String {
    nodes.iter().map(|node| format!("n{node}")).collect::<Vec<_>>().join(" ")
}
