//! Builds the explanation of a failure: the steps that led to it, each with a sentence.

use leasehold_protocol::{Answer, Command, NodeSet};
use leasehold_world::{Executed, Value};

use crate::cause::Cause;
use crate::event_log::{EventLog, LogEntry, LogEvent};
use crate::explain::Reason;
use crate::stats::ReportKind;

/// A "lock already taken" error or a lost lease to explain.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FailureDetails {
    /// What the client reported.
    pub(crate) report: ReportKind,
    /// The step in which it was reported, counted from 1.
    pub(crate) step: usize,
    pub(crate) cause: Cause,
    /// The value of the lease.
    pub(crate) value: Value,
    /// The nodes whose denials prove the cause.
    pub(crate) denying_nodes: NodeSet,
    /// The nodes that extended the lease in time.
    pub(crate) extended_at: NodeSet,
    /// Whether the client itself is the reason that the lease was not renewed.
    pub(crate) caused_by_client: bool,
}

/// Returns the steps that led to the failure, in order. The last one is the step in which it was
/// reported.
pub(crate) fn chain(log: &EventLog, failure: &FailureDetails) -> Vec<Reason> {
    let mut chain = Chain { log, failure, reasons: Vec::new() };
    match failure.report {
        ReportKind::LostExpired => chain.explain_expired_lease(),
        ReportKind::AlreadyTaken | ReportKind::LostGone | ReportKind::LostTaken => {
            chain.explain_denial()
        }
        ReportKind::Acquired
        | ReportKind::Denied
        | ReportKind::Extended
        | ReportKind::RenewalFailed
        | ReportKind::Released
        | ReportKind::Unsettled
        | ReportKind::HandedOver => {}
    }
    chain.into_reasons()
}

struct Chain<'a> {
    log: &'a EventLog,
    failure: &'a FailureDetails,
    reasons: Vec<Reason>,
}

impl Chain<'_> {
    /// Adds a sentence about `step`, if there is such a step.
    fn add(&mut self, step: Option<usize>, sentence: impl FnOnce() -> String) {
        if let Some(step) = step {
            self.reasons.push(Reason { step, sentence: sentence() });
        }
    }

    /// Sorts the sentences by step, and merges those about the same step.
    fn into_reasons(mut self) -> Vec<Reason> {
        self.reasons.sort_by_key(|reason| reason.step);
        let mut merged: Vec<Reason> = Vec::with_capacity(self.reasons.len());
        for reason in self.reasons {
            match merged.last_mut() {
                Some(last) if last.step == reason.step => {
                    if !last.sentence.contains(&reason.sentence) {
                        last.sentence += "; ";
                        last.sentence += &reason.sentence;
                    }
                }
                Some(_) | None => merged.push(reason),
            }
        }
        merged
    }

    fn last(&self, to: usize, is_it: impl Fn(&LogEvent) -> bool) -> Option<usize> {
        self.log.last(to, is_it)
    }

    fn client(&self) -> u8 {
        self.failure.value.client()
    }

    /// The step in which the lease was last acquired or extended.
    fn last_held(&self) -> Option<usize> {
        let lease = self.failure.value;
        self.last(self.failure.step, |event| *event == LogEvent::LeaseHeld(lease))
    }

    // ---- denied renewals ---------------------------------------------------------------------

    fn explain_denial(&mut self) {
        let (value, client) = (self.failure.value, self.client());
        let reported = self.failure.step;
        let sent = self.last(reported, |event| is_renewal_of(event, value));
        let from = sent.unwrap_or(1);
        if self.failure.cause.may_involve_own_release() {
            let stop = self.last(reported, |event| *event == LogEvent::StopAccepted(value));
            self.add(stop, || format!("c{client} has finished its work under {value:?}"));
            let stall = self.last(from, |event| *event == LogEvent::RenewerPaused(client));
            let stall = stall.filter(|&stall| self.last_held().is_some_and(|held| held < stall));
            self.add(stall, || format!("c{client}'s renewal task is delayed"));
        } else {
            self.add_pause();
        }
        self.add(sent, || format!("c{client} sends the renewal of {value:?}"));
        for node in self.failure.denying_nodes {
            self.explain_denial_at(node, from);
        }
        let sentence = if self.failure.report.is_loss() {
            format!("c{client} reports that {value:?} is {}", self.failure.report.name())
        } else {
            format!("c{client} reports \"{}\"", self.failure.report.name())
        };
        self.add(Some(reported), || sentence);
    }

    /// Explains why one node denied the renewal: what happened to the key, and what the renewal
    /// found.
    fn explain_denial_at(&mut self, node: u8, sent: usize) {
        let value = self.failure.value;
        let is_renewal = |event: &LogEvent| {
            execution_at(event, node).is_some_and(|(executed, _)| {
                (executed.command, executed.value) == (Command::Extend, value)
                    && executed.answer.denies()
            })
        };
        let Some(step) = self.last(self.failure.step, is_renewal) else { return };
        let found = self.log.between(step, step).find_map(|entry| execution_at(&entry.event, node));
        let Some((executed, before)) = found else { return };
        self.explain_missing_key(node, step);
        if !before.is_none() {
            let stored = self.last(step - 1, |event| is_stored_by(event, node, before));
            self.add(stored, || format!("n{node} stores {before:?}"));
        }
        let client = self.client();
        let again = self.last(step, |event| *event == LogEvent::CommandResent { client, node });
        let again = again.filter(|&again| again > sent);
        self.add(again, || format!("c{client}'s client library resends it to n{node}"));
        let stray = if executed.stray { "stray " } else { "" };
        let result = if before.is_none() {
            "the key is missing".to_owned()
        } else {
            format!("the key holds {before:?}")
        };
        self.add(Some(step), || {
            format!("n{node} runs the {stray}renewal sent in step {sent}: {result}")
        });
    }

    /// Explains how the key disappeared from a node before `step`.
    fn explain_missing_key(&mut self, node: u8, step: usize) {
        let value = self.failure.value;
        let before = step - 1;
        let released = self.last(before, |event| {
            execution_at(event, node).is_some_and(|(executed, _)| {
                (executed.command, executed.value) == (Command::Release, value)
            })
        });
        let stored = self.last(before, |event| is_stored_by(event, node, value));
        let own = self.failure.cause.may_involve_own_release();
        if let Some(released) = released.filter(|&released| own && stored < Some(released)) {
            return self.add(Some(released), || format!("n{node} runs the release of {value:?}"));
        }
        let Some(stored) = stored else {
            return self.add(Some(step), || format!("{value:?} was never stored at n{node}"));
        };
        self.add(Some(stored), || format!("n{node} stores {value:?} for the last time"));
        let gone = self.log.between(stored, before).find_map(|entry| {
            self.describe_removal(&entry.event, node, stored, entry.step)
                .map(|sentence| (entry.step, sentence))
        });
        if let Some((step, sentence)) = gone {
            self.add(Some(step), || sentence);
        }
    }

    /// Describes how the key stored in step `stored` was removed, if `event` removed it.
    fn describe_removal(
        &self,
        event: &LogEvent,
        node: u8,
        stored: usize,
        step: usize,
    ) -> Option<String> {
        let lease = self.failure.value;
        if *event == (LogEvent::KeyExpired { node, value: lease }) {
            return Some(self.describe_expiry(node, stored, step));
        }
        if *event == (LogEvent::NodeCrashed { node, keeps: false, value: lease }) {
            return Some(format!("n{node} crashes and loses {lease:?}"));
        }
        let (executed, before) = execution_at(event, node)?;
        let other = executed.value;
        let deletes = executed.command == Command::Release
            && executed.answer == Answer::Done
            && other != lease
            && before == lease;
        deletes.then(|| format!("n{node} runs the release of {other:?}, which deletes {lease:?}"))
    }

    fn describe_expiry(&self, node: u8, stored: usize, step: usize) -> String {
        let (value, client) = (self.failure.value, self.client());
        let expires = format!("{value:?} expires at n{node}");
        if self.failure.cause != Cause::NodeClockAhead {
            return expires;
        }
        let (of_node, of_client) = self.log.clock_advances(node, client, stored, step);
        format!(
            "{expires}: since step {stored} its clock has advanced by {of_node}, c{client}'s by \
             {of_client}"
        )
    }

    // ---- expired leases ----------------------------------------------------------------------

    fn explain_expired_lease(&mut self) {
        let (value, client) = (self.failure.value, self.client());
        let reported = self.failure.step;
        let held = self.last_held();
        let from = held.unwrap_or(1);
        self.add(held, || format!("c{client} reports that it holds {value:?}"));
        let ended = self.last(reported, |event| *event == LogEvent::ValidityEnded(value));
        self.add(ended, || format!("the validity of {value:?} ends"));
        let sent = self.last(reported, |event| is_renewal_of(event, value));
        let sent = sent.filter(|&sent| sent > from);
        let mut end = format!("c{client} reports that {value:?} is {}", self.failure.report.name());
        if self.failure.caused_by_client {
            self.add_pause();
            if self.failure.cause == Cause::TakenByAnother {
                self.add_new_holder();
            }
        }
        match sent {
            None if self.failure.caused_by_client => end += "; it has sent no renewal since",
            None => {
                let mut failed = self.log.between(from, reported);
                let failed = failed.find(|entry| entry.event == LogEvent::RenewalFailed(value));
                self.add(failed.map(|entry| entry.step), || {
                    format!("c{client} has no node to send the renewal of {value:?} to")
                });
            }
            Some(sent) => {
                let silent = self.explain_renewal(sent);
                if !silent.is_empty() {
                    end += &format!("; {} did not run the renewal", names(silent));
                }
            }
        }
        if !self.failure.caused_by_client {
            self.add_outages(from);
        }
        self.add(Some(reported), || end);
    }

    /// Explains what happened to the renewal sent in step `sent`. Returns the nodes that have not
    /// executed it.
    fn explain_renewal(&mut self, sent: usize) -> NodeSet {
        let (value, client, reported) = (self.failure.value, self.client(), self.failure.step);
        let nodes = self.log.between(sent, sent).find_map(|entry| renewal_nodes(&entry.event));
        let nodes = nodes.unwrap_or(NodeSet::EMPTY);
        let others = self.log.nodes().without(nodes);
        self.add(Some(sent), || {
            let renewal = format!("c{client} sends the renewal of {value:?}");
            match (nodes.is_empty(), others.is_empty()) {
                (true, _) => format!("c{client} has no node to send the renewal of {value:?} to"),
                (false, true) => format!("{renewal} to {}", names(nodes)),
                (false, false) => {
                    format!("{renewal} to {}, but not to {}", names(nodes), names(others))
                }
            }
        });
        let mut silent = NodeSet::EMPTY;
        for node in nodes.without(self.failure.extended_at) {
            let run = self.log.between(sent, reported).find_map(|entry| {
                let (executed, before) = execution_at(&entry.event, node)?;
                let same = (executed.command, executed.value) == (Command::Extend, value);
                same.then_some((entry.step, executed.answer, before))
            });
            let Some((step, answer, before)) = run else {
                silent.insert(node);
                continue;
            };
            if answer.denies() {
                self.explain_missing_key(node, step);
            }
            let result = match answer {
                Answer::Done => "its answer does not arrive in time".to_owned(),
                Answer::Missing => "the key is missing".to_owned(),
                Answer::Foreign => format!("the key holds {before:?}"),
                Answer::Refused | Answer::NotSent | Answer::Unknown => "refused".to_owned(),
                Answer::Unconfirmed => "too few replicas have confirmed it".to_owned(),
            };
            let sentence = format!("n{node} runs the renewal sent in step {sent}: {result}");
            self.add(Some(step), || sentence);
        }
        silent
    }

    /// Adds the last pause of the client since it last acquired or extended the lease.
    fn add_pause(&mut self) {
        let client = self.client();
        let from = self.last_held().unwrap_or(1);
        let entries = self.log.between(from, self.failure.step);
        let last = |event: LogEvent| entries.clone().rev().find(|entry| entry.event == event);
        let (pause, resume) =
            (last(LogEvent::ClientPaused(client)), last(LogEvent::ClientResumed(client)));
        let (pause, resume) = (pause.map(|entry| entry.step), resume.map(|entry| entry.step));
        self.add(pause, || format!("c{client} is paused"));
        self.add(resume, || format!("c{client} resumes"));
    }

    /// Adds the acquisition of the lock by another client.
    fn add_new_holder(&mut self) {
        let client = self.client();
        let by_other =
            |event: &LogEvent| matches!(event, LogEvent::LeaseHeld(by) if by.client() != client);
        let entries = self.log.between(1, self.failure.step);
        let acquisition = entries.rev().find(|entry| by_other(&entry.event));
        if let Some(LogEntry { step, event: LogEvent::LeaseHeld(value) }) = acquisition {
            let other = value.client();
            self.add(Some(*step), || format!("c{other} reports that it holds {value:?}"));
        }
    }

    /// Adds failed connections and crashed nodes since step `from`, for nodes that did not extend
    /// the lease.
    fn add_outages(&mut self, from: usize) {
        let (client, extended_at) = (self.client(), self.failure.extended_at);
        let mut last: Vec<(u8, usize, String)> = Vec::new();
        // The restart guard may still exclude a node that crashed earlier.
        let guarded = self.failure.cause == Cause::NodeLostState;
        for entry in self.log.between(if guarded { 1 } else { from }, self.failure.step) {
            let Some((node, sentence)) = describe_outage(&entry.event, client) else { continue };
            last.retain(|(known, _, _)| *known != node);
            last.push((node, entry.step, sentence));
        }
        for (_, step, sentence) in
            last.into_iter().filter(|(node, ..)| !extended_at.contains(*node))
        {
            self.add(Some(step), || sentence);
        }
    }
}

/// Returns the command that `node` executed, and the value that it stored before.
fn execution_at(event: &LogEvent, node: u8) -> Option<(&Executed, Value)> {
    if let LogEvent::CommandExecuted { executed, before } = event
        && executed.node == node
    {
        return Some((executed, *before));
    }
    None
}

/// Whether `node` sets or extends `key`.
fn is_stored_by(event: &LogEvent, node: u8, key: Value) -> bool {
    execution_at(event, node).is_some_and(|(executed, _)| {
        let sets = matches!(executed.command, Command::Set | Command::Extend);
        sets && executed.value == key && executed.answer.succeeded()
    })
}

fn is_renewal_of(event: &LogEvent, lease: Value) -> bool {
    matches!(event, LogEvent::RenewalSent { value, .. } if *value == lease)
}

/// Returns the nodes that a renewal is sent to.
fn renewal_nodes(event: &LogEvent) -> Option<NodeSet> {
    if let LogEvent::RenewalSent { nodes, .. } = event { Some(*nodes) } else { None }
}

/// Describes an event that makes a node unreachable for `client`.
fn describe_outage(event: &LogEvent, client: u8) -> Option<(u8, String)> {
    if let LogEvent::NodeCrashed { node, keeps, .. } = event {
        let how = if *keeps { "keeps" } else { "loses" };
        return Some((*node, format!("n{node} crashes and {how} its data")));
    }
    if let LogEvent::ConnectionFailed { client: c, node } = event
        && *c == client
    {
        return Some((*node, format!("the connection of c{client} to n{node} fails")));
    }
    None
}

fn names(nodes: NodeSet) -> String {
    nodes.iter().map(|node| format!("n{node}")).collect::<Vec<_>>().join(" ")
}
