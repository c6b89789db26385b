//! The labels that each kind of step puts next to the lanes.

use leasehold_protocol::LossCause;
use leasehold_world::step::TaskMove;
use leasehold_world::{Effects, Report, Scope, Step, World, WorldTime};

use crate::scene::{Label, Lane};

/// Returns the labels of `step` in `scope`, which had these `effects` and led to the world `after`.
pub(crate) fn step_labels<I: WorldTime, const N: usize, const C: usize>(
    scope: &Scope,
    step: &Step<I, N, C>,
    effects: &Effects<I>,
    after: &World<I, N, C>,
) -> Vec<Label> {
    let label = |lane, text: &str, bold| vec![Label { lane, text: text.to_owned(), bold }];
    let client = |c, text: &str| (label(Lane::Client(c), text, false), Some(c));
    let client_fault = |c, text: &str| (label(Lane::Client(c), text, true), Some(c));
    let node_fault = |n, text: &str| (label(Lane::Node(n), text, true), None);
    // The second value is the client that may report something to its user in this step.
    let (mut labels, reporter) = match *step {
        Step::Start(c) => client(c, "acquire"),
        Step::Tick(c) if !effects.sent.extend.is_empty() => client(c, "renew"),
        Step::Tick(c) if !effects.sent.release.is_empty() => client(c, "release"),
        Step::Tick(c) => client(c, "deadline"),
        Step::HandOver(c) => client(c, "hand over"),
        Step::Adopt(c) => client(c, "adopt"),
        Step::Stop(c) if effects.cancels_acquisition => client_fault(c, "caller gives up"),
        Step::Stop(c) => client(c, "stop"),
        Step::Task(c, task) => client(c, task_name(task)),
        Step::Stall(c) => client_fault(c, "renewer stalls"),
        Step::Pause(c) => client_fault(c, "pauses"),
        Step::Resume(c) => client(c, "resumes"),
        Step::Run { node, .. } if effects.executed.is_some_and(|it| it.at_old_primary) => {
            (label(Lane::Node(node), "old primary", false), None)
        }
        Step::Run { .. } => (vec![], None),
        Step::Reply { client, .. } => (vec![], Some(client)),
        Step::Reset { client, node } => client_fault(client, &format!("n{node}: connection fails")),
        Step::Connect { client: c, node } => client(c, &format!("n{node}: reconnects")),
        Step::Crash { node, keeps } => {
            let text = if keeps { "crashes, keeps data" } else { "crashes, loses data" };
            // With several clients, the effects don't say which one reported.
            (label(Lane::Node(node), text, true), (scope.clients() == 1).then_some(0))
        }
        Step::Restart(node) => node_fault(node, "restarts"),
        Step::FailOver(node) if scope.settings().replica_clock_ahead > 0 => {
            node_fault(node, "failover, clock ahead")
        }
        Step::FailOver(node) => node_fault(node, "fails: replica takes over"),
        Step::Promote(node) => node_fault(node, "second primary"),
        Step::Follow { client: c, node } => client(c, &format!("n{node}: leaves old primary")),
        Step::Replicate(node) => (label(Lane::Node(node), "replicates", false), None),
        Step::Resend { client, .. } => client_fault(client, "library resends"),
        Step::Refuse { node, .. } => node_fault(node, "refuses a command"),
        Step::LoseScripts(node) => node_fault(node, "loses its scripts"),
        Step::MeetRival { .. } => (vec![], None),
        Step::LoadScripts(node) => (label(Lane::Node(node), "a rival loads scripts", false), None),
        Step::Heal(c) if effects.calm.is_some() => {
            let silent =
                scope.silent_nodes().into_iter().flat_map(|n| node_fault(n, "stays silent").0);
            (silent.chain(client_fault(c, "starts afresh").0).collect(), None)
        }
        Step::Heal(c) => client_fault(c, "all faults end"),
        Step::Advance { nodes, clients } => {
            (clock_labels(&nodes, &clients, scope.config.ttl()), None)
        }
    };
    if let (Some(c), Some(report)) = (reporter, &effects.report) {
        let text = report_text(report, after.clients[usize::from(c)].now);
        labels.push(Label { lane: Lane::Client(c), text, bold: true });
    }
    labels
}

fn task_name(task: TaskMove) -> &'static str {
    match task {
        TaskMove::Timeout => "round times out",
        TaskMove::Unlock => "unlock",
        TaskMove::WakeUp => "renewer wakes up",
        TaskMove::Check => "renewer reads flag",
        TaskMove::CheckDeadline => "renewer reads clock",
        TaskMove::Send => "renewer sends",
        TaskMove::Quit => "renewer ends",
        TaskMove::Cancel => "cancel",
        TaskMove::Join => "join returns",
        TaskMove::TakeMutex => "takes mutex",
        TaskMove::DropMutex => "drops mutex",
        TaskMove::RenewerTakesMutex => "renewer takes mutex",
        TaskMove::RenewerDropsMutex => "renewer drops mutex",
        TaskMove::Abort => "gives up its work",
        TaskMove::Retry => "tries again",
    }
}

/// Labels every clock that advances differently from the first client's. In microseconds each clock
/// runs at its own rate, so only jumps are labelled.
fn clock_labels<I: WorldTime>(nodes: &[I], clients: &[I], ttl: i64) -> Vec<Label> {
    let usual = clients.first().map_or(0, |by| by.offset());
    let nodes = nodes.iter().zip(0..).map(|(by, n)| (Lane::Node(n), by.offset()));
    let clients = clients.iter().zip(0..).map(|(by, c)| (Lane::Client(c), by.offset()));
    let label = |(lane, by): (Lane, i64)| {
        let ahead = by.saturating_sub(usual);
        let differs = if I::IN_TICKS {
            ahead != 0
        } else {
            ahead.saturating_abs() > (usual / 4).max(ttl / 100)
        };
        let text = if I::IN_TICKS {
            format!("its clock +{by}")
        } else {
            format!("its clock jumps {:+} ms", ahead / 1000)
        };
        differs.then_some(Label { lane, text, bold: true })
    };
    nodes.chain(clients).filter_map(label).collect()
}

/// What the client reports to its user; `now` is the client's clock.
fn report_text<I: WorldTime>(report: &Report<I>, now: I) -> String {
    // In microseconds the clocks show different times, so a duration says more.
    let validity = |until: &I| {
        if I::IN_TICKS {
            format!("until {}", until.offset())
        } else {
            format!("for {} ms", until.offset().saturating_sub(now.offset()) / 1000)
        }
    };
    match report {
        Report::Acquired { valid_until } => format!("ACQUIRED {}", validity(valid_until)),
        Report::Denied { taken: true } => "DENIED: taken".to_owned(),
        Report::Denied { taken: false } => "DENIED: no quorum".to_owned(),
        Report::Extended { valid_until } => format!("EXTENDED {}", validity(valid_until)),
        Report::HandedOver => "HANDED OVER".to_owned(),
        Report::RenewalFailed => "renewal failed".to_owned(),
        Report::AlreadyTaken => "\u{201c}lock already taken\u{201d}".to_owned(),
        Report::Lost(LossCause::Expired | LossCause::HeldTooLong) => "LOST: expired".to_owned(),
        Report::Lost(LossCause::Gone) => "LOST: keys are gone".to_owned(),
        Report::Lost(LossCause::Taken) => "LOST: taken".to_owned(),
        Report::Released { unsettled } if unsettled.is_empty() => "RELEASED".to_owned(),
        Report::Released { unsettled } => {
            let names: Vec<String> = unsettled.iter().map(|node| format!("n{node}")).collect();
            format!("RELEASED, no ack from {}", names.join(" "))
        }
    }
}
