//! Describes the parts of a recorded step in words, for error messages.

use leasehold_protocol::{
    Answer, Command, Event, Input, LossCause, Micros, NodeSet, Output, Phase, Round, Tally,
};

use super::line::{After, RecordedToken};

pub(super) fn nodes(nodes: NodeSet) -> String {
    let names: Vec<String> = nodes.iter().map(|node| format!("n{node}")).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(" ") }
}

pub(super) fn command(command: Command) -> &'static str {
    match command {
        Command::Set => "SET",
        Command::Extend => "extend",
        Command::Release => "release",
        Command::Kill => "KILL",
    }
}

pub(super) fn answer(answer: Answer) -> &'static str {
    match answer {
        Answer::Done => "done",
        Answer::Missing => "missing",
        Answer::Foreign => "foreign",
        Answer::Refused => "refused",
        Answer::NotSent => "not sent",
        Answer::Unknown => "unknown",
        Answer::Unconfirmed => "unconfirmed",
    }
}

pub(super) fn phase(phase: Phase) -> &'static str {
    match phase {
        Phase::Idle => "idle",
        Phase::Acquiring => "acquiring",
        Phase::Held => "held",
        Phase::Stopping => "stopping",
        Phase::Draining => "draining",
        Phase::Releasing => "releasing",
        Phase::Released => "released",
        Phase::Lost => "lost",
    }
}

/// Leaves out the token of a start, with which anyone could release the lease.
pub(super) fn input(input: &Input<RecordedToken>) -> String {
    match input {
        Input::Start(_) => "a start".to_owned(),
        Input::Renew => "a renewal".to_owned(),
        Input::Tick => "a tick".to_owned(),
        Input::Stop => "a stop".to_owned(),
        Input::Answer { node, .. } => format!("an answer of n{node}"),
        Input::Reset { node } => format!("a failed connection to n{node}"),
        Input::Connected { node, .. } => format!("a new connection to n{node}"),
    }
}

pub(super) fn output(output: &Output<Micros>) -> String {
    let sent = output.commands.in_order().into_iter();
    let mut parts: Vec<String> =
        sent.filter_map(|(sent, to)| labelled(&format!("send {} to", command(sent)), to)).collect();
    parts.extend(output.event.map(event));
    if parts.is_empty() { "nothing".to_owned() } else { parts.join("; ") }
}

pub(super) fn state(state: &After) -> String {
    let mut parts = vec![phase(state.phase).to_owned()];
    parts.extend(state.until.map(|until| format!("valid until {until} us")));
    parts.extend(state.due.map(|due| format!("deadline at {due} us")));
    parts.extend(labelled("waits for", state.unresolved));
    parts.extend(labelled("owes a release to", state.owed));
    parts.join(", ")
}

fn event(event: Event<Micros>) -> String {
    match event {
        Event::Acquired { began, valid_until } => {
            format!("acquired from {} until {} us", began.0, valid_until.0)
        }
        Event::Extended { began, valid_until } => {
            format!("extended from {} until {} us", began.0, valid_until.0)
        }
        Event::Denied(last) => format!("denied ({})", round(last)),
        Event::RenewalFailed(last) => format!("renewal failed ({})", round(last)),
        Event::Lost { cause, round: last } => {
            let cause = match cause {
                LossCause::Expired => "expired",
                LossCause::HeldTooLong => "held too long",
                LossCause::Gone => "gone",
                LossCause::Taken => "taken",
            };
            format!("lost: {cause} ({})", round(last))
        }
        Event::Released { unsettled } => labelled("released, not acknowledged by", unsettled)
            .unwrap_or_else(|| "released".to_owned()),
    }
}

fn round(round: Round<Micros>) -> String {
    let Tally { done, missing, foreign, failed } = round.tally;
    let mut parts = vec![format!("asked {} at {} us", nodes(round.asked), round.t0.0)];
    parts.extend(labelled("done on", done));
    parts.extend(labelled("missing on", missing));
    parts.extend(labelled("foreign on", foreign));
    parts.extend(labelled("failed on", failed));
    parts.join(", ")
}

/// `label` and the nodes, unless there are none.
fn labelled(label: &str, set: NodeSet) -> Option<String> {
    (!set.is_empty()).then(|| format!("{label} {}", nodes(set)))
}
