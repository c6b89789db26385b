//! Converts recordings of version 1 to version 2, line by line, so that errors name the right line.
//!
//! Version 1 did not record when a round began or whom it asked. Those fields come from a replay;
//! every field that was recorded is kept, and `conform` compares it as usual.

use std::collections::BTreeMap;

use leasehold_protocol::{Config, Input, Lease, Micros};
use leasehold_record::{Line, RecordedToken, Step, is_blank_or_comment};
use serde_json::{Value, json};

/// Returns the recording in version 2, or `None` if it is not one of version 1. Invalid lines are
/// left for the reader to report. The error says why a valid recording cannot be replayed.
pub(crate) fn upgrade(text: &str) -> Result<Option<String>, String> {
    let first = text.lines().find(|line| !is_blank_or_comment(line)).unwrap_or_default();
    if !serde_json::from_str::<Value>(first).is_ok_and(|line| line["begin"]["version"] == 1) {
        return Ok(None);
    }
    let mut converter = Converter::default();
    let mut upgraded = String::new();
    for (text, number) in text.split_inclusive('\n').zip(1_u64..) {
        match serde_json::from_str(text) {
            Ok(mut line) => {
                converter.line(&mut line).map_err(|reason| format!("line {number}: {reason}"))?;
                upgraded += &format!("{line}\n");
            }
            Err(_) => upgraded += text,
        }
    }
    Ok(Some(upgraded))
}

#[derive(Default)]
struct Converter {
    leases: BTreeMap<u64, OldLease>,
    /// The number of each token. Tokens are shorter now, and only their equality matters.
    tokens: BTreeMap<String, usize>,
    /// The nodes that have answered `CLIENT KILL` on this connection, and the result.
    kill_results: BTreeMap<u64, String>,
}

struct OldLease {
    config: Config,
    machine: Lease<Micros, RecordedToken>,
    /// From when on a tick starts a renewal.
    renews_from: Option<i64>,
}

impl Converter {
    fn line(&mut self, line: &mut Value) -> Result<(), String> {
        if let Some(version) = line.pointer_mut("/begin/version") {
            *version = json!(2);
        } else if let Some(Value::Object(config)) = line.pointer_mut("/lease/config") {
            config.insert("min_validity_us".to_owned(), json!(0));
            if let Ok(Line::Lease(start)) = serde_json::from_value(line.clone()) {
                let lease =
                    OldLease { config: start.config, machine: Lease::default(), renews_from: None };
                self.leases.insert(start.lease, lease);
            }
        } else if let Some(node) = line["node"]["node"].as_u64() {
            match line["node"]["what"]["killed"].as_str() {
                Some(_) if self.kill_results.get(&node).is_some_and(|it| it == "refused") => {}
                Some(answer) => drop(self.kill_results.insert(node, answer.to_owned())),
                None => drop(self.kill_results.remove(&node)),
            }
        } else if let Some(step) = line.get_mut("step").filter(|step| step.is_object()) {
            convert_hand_over(step);
            self.input(&mut step["input"]);
            if let Some(lease) = step["lease"].as_u64().and_then(|it| self.leases.get_mut(&it)) {
                lease.step(step)?;
            }
        }
        Ok(())
    }

    fn input(&mut self, input: &mut Value) {
        if let Some(Value::String(token)) = input.get_mut("start") {
            let next = self.tokens.len();
            *token = format!("{:016}", self.tokens.entry(token.clone()).or_insert(next));
        }
        // If a connection could not be killed, a lease with a harmless extend on it was told "missing".
        let answer = &input["answer"];
        if answer["command"] == "kill" && answer["answer"] == "missing" {
            match answer["node"].as_u64().and_then(|node| self.kill_results.get(&node)) {
                Some(result) if result == "missing" => {}
                Some(_) => input["answer"]["answer"] = json!("refused"),
                None => input["answer"]["answer"] = json!("not_sent"),
            }
        }
    }
}

impl OldLease {
    fn step(&mut self, step: &mut Value) -> Result<(), String> {
        let answer = &step["input"]["answer"];
        let key_is_missing = answer["command"] == "extend" && answer["answer"] == "missing";
        if key_is_missing && self.config.settings().repair && self.machine.valid_until().is_some() {
            return Err(
                "the lease repairs a lost key, which the client now does at another step; \
                        record again, or check it with the version that wrote it"
                    .to_owned(),
            );
        }
        // Renewals had no input of their own, and their timer was a deadline of the state machine.
        let now = step["moment"]["now"].as_i64();
        let is_due = self.renews_from.is_some_and(|from| now >= Some(from));
        let is_held = now.is_some_and(|now| self.machine.believes(Micros(now)));
        if step["input"] == "tick" && is_due && is_held {
            step["input"] = json!("renew");
        }
        self.renews_from = None;
        if let Some([time, timer]) = step["after"]["due"].as_array().map(Vec::as_slice) {
            self.renews_from = time.as_i64().filter(|_| *timer == "renew");
            let due = if self.renews_from.is_some() { &step["after"]["until"] } else { time };
            step["after"]["due"] = due.clone();
        }
        let replayed = self.replay(step).unwrap_or_default();
        let is_waiting = step["after"]["phase"] == "stopping";
        if is_waiting && self.machine.is_handed_over() && !self.machine.pending().is_empty() {
            return Err("the hand-over waits for a renewal, which the client no longer does; \
                        record again, or check it with the version that wrote it"
                .to_owned());
        }
        if let Some(event) = step.pointer_mut("/output/tell") {
            complete_event(event, &replayed["output"]["tell"]);
        }
        Ok(())
    }

    /// Returns the step with the output of today's state machine.
    fn replay(&mut self, step: &Value) -> Option<Value> {
        let mut step = step.clone();
        step["output"] = json!({});
        let mut step: Step = serde_json::from_value(step).ok()?;
        let mut nodes = step.moment.reachable.or(step.moment.guarded).iter().chain(node_of(&step));
        // `conform` reports such a line; the state machine must not see it.
        if nodes.any(|node| node >= self.config.nodes()) {
            return None;
        }
        step.output = step.replay(&mut self.machine, &self.config);
        serde_json::to_value(step).ok()
    }
}

/// A hand-over had inputs, phases, a command and an event of its own.
fn convert_hand_over(step: &mut Value) {
    if let Some(token) = step.pointer("/input/adopt/token").cloned() {
        (step["input"], step["transfers"]) = (json!({ "start": token }), json!(true));
    } else if step["input"] == "hand_over" {
        (step["input"], step["transfers"]) = (json!("stop"), json!(true));
    }
    for (field, old, new) in [
        ("/input/answer/command", "adopt", "set"),
        ("/after/phase", "handing_over", "stopping"),
        ("/after/phase", "handed_over", "released"),
    ] {
        if let Some(value) = step.pointer_mut(field).filter(|value| *value == old) {
            *value = json!(new);
        }
    }
    if let Some(Value::Object(commands)) = step.pointer_mut("/output/send")
        && let Some(nodes) = commands.remove("adopt")
    {
        commands.insert("set".to_owned(), nodes);
    }
    if step.pointer("/output/tell/handed_over").is_some() {
        step["output"]["tell"] = json!({ "released": { "unsettled": [] } });
    }
}

fn node_of(step: &Step) -> Option<u8> {
    match step.input {
        Input::Answer { node, .. } | Input::Reset { node } | Input::Connected { node, .. } => {
            Some(node)
        }
        Input::Start(_) | Input::Renew | Input::Tick | Input::Stop => None,
    }
}

/// Adds the fields that version 1 did not have. If the replay has another event, they are empty.
fn complete_event(event: &mut Value, replayed: &Value) {
    let Value::Object(event) = event else { return };
    for (kind, fields) in event {
        let replayed = replayed.get(kind);
        let empty_round = || json!({ "t0": 0, "tally": {} });
        match kind.as_str() {
            "acquired" | "extended" if fields.is_object() => {
                fields["began"] = replayed.map_or(json!(0), |it| it["began"].clone());
            }
            "denied" | "renewal_failed" => {
                let mut round = replayed.map_or_else(empty_round, Value::clone);
                round["tally"] = fields.take();
                *fields = round;
            }
            "lost" => {
                let round = replayed.map_or_else(empty_round, |it| it["round"].clone());
                *fields = json!({ "cause": fields.take(), "round": round });
            }
            _ => {}
        }
    }
}
