//! The user's words for what happens in a step. Pictures and lanes share them.

use leasehold_protocol::{Answer, Command, LossCause};
use leasehold_world::lifecycle::Operation;
use leasehold_world::step::TaskMove;
use leasehold_world::{Effects, Executed, Report, Scope, Step, Transition, WorldTime};

use crate::scene::{Label, LabelKind, Lane};

/// The labels of a step, in the order in which they happen.
pub(crate) fn step_labels<I: WorldTime, const N: usize, const C: usize>(
    scope: &Scope,
    transition: &Transition<I, N, C>,
) -> Vec<Label> {
    use LabelKind::{Action, Fault, Request};
    let Transition { step, effects, .. } = transition;
    let client = |c, kind, text: &str| vec![Label::new(Lane::Client(c), kind, text)];
    let node = |n, kind, text: &str| vec![Label::new(Lane::Node(n), kind, text)];
    let to = |n| if scope.config.nodes() > 1 { format!(" to n{n}") } else { String::new() };
    let mut labels = match *step {
        Step::Start(c) => client(c, Request, "locks"),
        Step::Tick(c) if !effects.sent.extend.is_empty() => client(c, Request, "renews"),
        Step::Tick(c) => client(c, Action, "its timer fires"),
        Step::HandOver(c) => client(c, Action, "hands over"),
        Step::Adopt(c) => client(c, Request, "adopts"),
        Step::Stop(c) if effects.cancels_acquisition => client(c, Fault, "caller gives up"),
        Step::Stop(c)
            if cancels_at_once(scope, c)
                && scope.tasks().stop.get(1) == Some(&Operation::Sleep) =>
        {
            client(c, Action, "done; cancels, sleeps")
        }
        Step::Stop(c) if cancels_at_once(scope, c) => client(c, Action, "done; cancels renewer"),
        Step::Stop(c) => client(c, Action, "is done"),
        Step::Task(c, task @ (TaskMove::Unlock | TaskMove::Send | TaskMove::Retry)) => {
            client(c, Request, task_name(task))
        }
        Step::Task(c, task) => client(c, Action, task_name(task)),
        Step::Stall(c) => client(c, Fault, "stalls"),
        Step::Pause(c) => client(c, Fault, "process is paused"),
        Step::Resume(c) => client(c, Action, "process resumes"),
        Step::Run { .. } | Step::Reply { .. } | Step::MeetRival { .. } => Vec::new(),
        Step::Reset { client: c, node } => {
            client(c, Fault, &format!("connection{} fails", to(node)))
        }
        Step::Connect { client: c, node } => client(c, Action, &format!("reconnects{}", to(node))),
        Step::Crash { node: n, keeps: true } => node(n, Fault, "crashes, keeps data"),
        Step::Crash { node: n, keeps: false } => node(n, Fault, "crashes, loses data"),
        Step::Restart(n) => node(n, Fault, "restarts"),
        Step::FailOver(n) if scope.settings().replica_clock_ahead > 0 => {
            node(n, Fault, "failover, clock ahead")
        }
        Step::FailOver(n) => node(n, Fault, "fails: replica takes over"),
        Step::Promote(n) => node(n, Fault, "second primary"),
        Step::Follow { client: c, .. } => client(c, Action, "leaves old primary"),
        Step::Replicate(n) => node(n, Action, "replicates"),
        Step::Resend { client: c, .. } => client(c, Request, "sends it again"),
        Step::Refuse { node: n, .. } => node(n, Fault, "refuses a command"),
        Step::LoseScripts(n) => node(n, Fault, "loses its scripts"),
        Step::LoadScripts(n) => node(n, Action, "a rival loads scripts"),
        Step::Heal(c) if effects.calm.is_some() => {
            let silent =
                scope.silent_nodes().into_iter().flat_map(|n| node(n, Fault, "stays silent"));
            silent.chain(client(c, Fault, "starts afresh")).collect()
        }
        Step::Heal(c) => client(c, Fault, "all faults end"),
        Step::Advance { nodes, clients } => {
            let (nodes, clients) =
                (&nodes[..scope.config.nodes().into()], &clients[..scope.clients()]);
            [clock_labels(nodes, clients, scope.config.ttl()), expiry_labels(scope, transition)]
                .concat()
        }
    };
    // After a crash among several clients, the effects don't say which one has reported.
    let reporter = step.client().or((scope.clients() == 1).then_some(0));
    if let (Some(c), Some(report)) = (reporter, &effects.report) {
        let now = transition.after.clients[usize::from(c)].now;
        labels.extend(client(c, LabelKind::Result, &report_text(report, now, scope)));
    }
    labels
}

fn cancels_at_once(scope: &Scope, client: u8) -> bool {
    scope.role(client).renewals > 0 && scope.tasks().stop.first() == Some(&Operation::Cancel)
}

/// Whether what a client does in this step is up to its renewer, and not its main task.
pub(crate) fn is_of_renewer<I: WorldTime, const N: usize, const C: usize>(
    Transition { step, effects, before, after, .. }: &Transition<I, N, C>,
) -> bool {
    let renewing = |c: u8| [before, after].map(|world| world.clients[usize::from(c)].renewing());
    if let Step::Task(c, task) = *step {
        let is_timeout_of_renewal = task == TaskMove::Timeout && renewing(c) == [true, false];
        is_timeout_of_renewal
            || TaskMove::OF_TURN.contains(&task)
            || matches!(task, TaskMove::WakeUp | TaskMove::Quit)
    } else if let Step::Resend { client, node, index } = *step {
        let message = before.pipes[usize::from(client)][usize::from(node)].get(index.into());
        message.is_some_and(|it| it.command() == Command::Extend)
    } else if let Some((command, _)) = effects.heard {
        command == Command::Extend
    } else if let Step::Tick(c) | Step::Reset { client: c, .. } = *step {
        renewing(c).contains(&true)
    } else {
        matches!(step, Step::Stall(_))
    }
}

fn task_name(task: TaskMove) -> &'static str {
    match task {
        TaskMove::Timeout => "times out",
        TaskMove::Unlock => "unlocks",
        TaskMove::WakeUp => "wakes up",
        TaskMove::Check => "checks the flag",
        TaskMove::CheckDeadline => "checks the time",
        TaskMove::Send => "renews",
        TaskMove::Quit => "ends",
        TaskMove::Cancel => "cancels renewer",
        TaskMove::Join => "has joined renewer",
        TaskMove::TakeMutex | TaskMove::RenewerTakesMutex => "takes the mutex",
        TaskMove::DropMutex | TaskMove::RenewerDropsMutex => "drops the mutex",
        TaskMove::Abort => "gives up its work",
        TaskMove::Retry => "locks, same token",
    }
}

/// The name of a request that is sent in a step with these effects. Half of a call has the name of its command.
pub(crate) fn request_name<I>(effects: &Effects<I>, command: Command) -> &'static str {
    match effects.sent_verb(command) {
        "SET" => "lock",
        "extend" => "renewal",
        "release" => "unlock",
        other => other,
    }
}

/// What a server has done with the request that it has run in this step.
pub(crate) fn result_text<I, const N: usize, const C: usize>(
    executed: Executed,
    transition: &Transition<I, N, C>,
) -> &'static str {
    let stored = transition.before.nodes[usize::from(executed.node)].key;
    let is_foreign = !stored.is_none() && stored != executed.value;
    match (executed.answer, transition.effects.verb(executed.command)) {
        (Answer::Done | Answer::Missing, "KILL") => "old connection closed",
        (Answer::Done, "SETNX") => "key set, no TTL",
        (Answer::Done, "EXPIRE") => "TTL set",
        (Answer::Done, "GET") => "token matches",
        (Answer::Done, "extend") if stored.is_none() => "key set AGAIN",
        (Answer::Done, "extend") if is_foreign => "OTHER'S key renewed",
        (Answer::Done, "extend") => "key renewed",
        (Answer::Done, "release" | "DEL") if is_foreign => "OTHER'S key deleted",
        (Answer::Done, "release" | "DEL") => "key deleted",
        (Answer::Done, _) => "key set",
        (Answer::Missing, _) => "no such key",
        (Answer::Foreign, _) if stored == executed.value => "own key exists",
        (Answer::Foreign, _) => "denied: taken",
        (Answer::Unconfirmed, _) => "not replicated",
        (Answer::Refused | Answer::NotSent | Answer::Unknown, _) => "error",
    }
}

/// Labels every clock that advances differently from the first client's. In microseconds each clock
/// runs at its own rate, so only jumps are labelled.
fn clock_labels<I: WorldTime>(nodes: &[I], clients: &[I], ttl: i64) -> Vec<Label> {
    let usual = if I::IN_TICKS { 1 } else { clients[0].offset() };
    let nodes = nodes.iter().zip(0..).map(|(by, n)| (Lane::Node(n), by.offset()));
    let clients = clients.iter().zip(0..).map(|(by, c)| (Lane::Client(c), by.offset()));
    let label = |(lane, by): (Lane, i64)| {
        let ahead = by.saturating_sub(usual);
        let text = if I::IN_TICKS {
            (ahead != 0).then(|| {
                if ahead > 0 { "its clock jumps ahead" } else { "its clock lags" }.to_owned()
            })
        } else {
            let is_jump = ahead.saturating_abs() > (usual / 4).max(ttl / 100);
            is_jump.then(|| format!("its clock jumps {:+} ms", ahead / 1000))
        };
        Some(Label::new(lane, LabelKind::Fault, &text?))
    };
    nodes.chain(clients).filter_map(label).collect()
}

/// The leases and keys that end while time passes.
fn expiry_labels<I: WorldTime, const N: usize, const C: usize>(
    scope: &Scope,
    Transition { before, after, .. }: &Transition<I, N, C>,
) -> Vec<Label> {
    let mut labels = Vec::new();
    for ((before, after), c) in before.clients.iter().zip(&after.clients).zip(0..) {
        if before.believes() && !after.believes() {
            let text = if after.works(scope) { "lease ends; WORKS ON" } else { "lease ends" };
            labels.push(Label::new(Lane::Client(c), LabelKind::Result, text));
        }
    }
    for ((stored, node), n) in before.nodes.iter().map(|node| node.key).zip(&after.nodes).zip(0..) {
        if !stored.is_none() && node.key.is_none() {
            // A small drift has no label of its own, so this one must show that the two clocks differ.
            let owner = &after.clients[usize::from(stored.client())];
            let is_early = scope.config.nodes() == 1
                && owner.believes()
                && owner.generation == stored.generation();
            let text = if is_early { "the key expires EARLY" } else { "the key expires" };
            labels.push(Label::new(Lane::Node(n), LabelKind::Result, text));
        }
    }
    labels
}

/// What the client reports to its user; `now` is the client's clock.
fn report_text<I: WorldTime>(report: &Report<I>, now: I, scope: &Scope) -> String {
    let error = scope.tasks().calls.error.as_deref().unwrap_or("lock already taken");
    match report {
        Report::Acquired { valid_until } if *valid_until <= now => "TAKES AN EXPIRED LOCK",
        Report::Acquired { .. } => "HOLDS THE LOCK",
        Report::Denied { taken: true } => "is denied",
        Report::Denied { taken: false } => "fails to lock",
        Report::Extended { .. } => "has renewed",
        Report::HandedOver => "has handed over",
        Report::RenewalFailed => "fails to renew",
        Report::AlreadyTaken => return format!("logs \"{}\"", escaped(error)),
        Report::Lost(LossCause::Expired | LossCause::HeldTooLong) => "LOST: expired",
        Report::Lost(LossCause::Gone) => "LOST: keys are gone",
        Report::Lost(LossCause::Taken) => "LOST: taken",
        Report::Released { unsettled } if unsettled.is_empty() => "has unlocked",
        Report::Released { .. } => "unlock is unconfirmed",
    }
    .to_owned()
}

/// Escapes the characters that XML forbids, and those that control a terminal or the direction of writing.
pub(crate) fn escaped(text: &str) -> String {
    let escape = |it: char| {
        let reorders = matches!(it, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{206f}');
        if it.is_control() || reorders || matches!(it, '\u{fffe}' | '\u{ffff}') {
            format!("\\u{:04x}", u32::from(it))
        } else {
            it.to_string()
        }
    };
    text.chars().map(escape).collect()
}
