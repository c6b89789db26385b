//! Tells a run as a row of events: who does what, and which request that sends or runs.

use std::time::Duration;

use leasehold_protocol::Command;

use crate::scene::{LabelKind, Lane, Message, Scene};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Actor {
    Main(u8),
    Renewer(u8),
    Redis,
    /// Only time passes.
    Time,
}

impl Actor {
    pub(crate) fn client(self) -> Option<u8> {
        match self {
            Actor::Main(client) | Actor::Renewer(client) => Some(client),
            Actor::Redis | Actor::Time => None,
        }
    }
}

/// The messages of one kind that a client sends in one step, to any number of servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) client: u8,
    pub(crate) name: &'static str,
    step: usize,
}

impl Request {
    fn of(message: &Message) -> Request {
        Request { client: message.client, name: message.verb, step: message.sent }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) actor: Actor,
    text: String,
    /// The servers at which it happens, if the run has several.
    servers: Vec<u8>,
    /// What a client sends, or Redis runs.
    pub(crate) request: Option<Request>,
    /// Its last step.
    pub(crate) step: usize,
}

impl Event {
    fn new(actor: Actor, text: &str, step: usize) -> Event {
        Event { actor, text: text.to_owned(), servers: Vec::new(), request: None, step }
    }

    /// What happens, and at which servers.
    pub(crate) fn words(&self) -> String {
        let servers = Vec::from_iter(self.servers.iter().map(|node| format!("n{node}")));
        if servers.is_empty() {
            self.text.clone()
        } else {
            format!("{}: {}", servers.join(" "), self.text)
        }
    }

    /// The event with its actor, for a reader without lanes.
    pub(crate) fn sentence(&self, name_of: impl Fn(u8) -> String) -> String {
        let words = self.words();
        match (self.actor, self.request) {
            (Actor::Main(client), _) => format!("{}: {words}", name_of(client)),
            (Actor::Renewer(client), _) => format!("{}'s renewer: {words}", name_of(client)),
            (Actor::Redis, Some(it)) => {
                format!("Redis runs {}'s {}: {words}", name_of(it.client), it.name)
            }
            (Actor::Redis, None) => format!("Redis: {words}"),
            (Actor::Time, _) => words,
        }
    }

    /// Whether `next` is the same event at a further server.
    fn is_continued_by(&self, next: &Event) -> bool {
        (self.actor, &self.text, self.request) == (next.actor, &next.text, next.request)
            && next.servers.first().is_some_and(|node| !self.servers.contains(node))
    }
}

/// All events of a run. Steps in which only time passes are one event.
pub(crate) fn events(scene: &Scene) -> Vec<Event> {
    let mut events: Vec<Event> = Vec::new();
    let mut passed = 0_i64;
    for (index, step) in scene.steps.iter().enumerate() {
        // A simulated run begins with steps that only set the clocks.
        passed = passed.saturating_add(step.passed.filter(|_| !events.is_empty()).unwrap_or(0));
        let of_step = of_step(scene, index);
        if !of_step.is_empty() || index + 1 == scene.steps.len() {
            let time = time_text(std::mem::take(&mut passed), scene.in_ticks);
            events.extend(time.map(|text| Event::new(Actor::Time, &text, index - 1)));
        }
        for mut event in of_step {
            if is_late_reply(scene, &event, &events) {
                event.text = format!("late reply: {}", event.text);
            }
            match events.last_mut() {
                Some(last) if last.is_continued_by(&event) => last.servers.extend(event.servers),
                Some(_) | None => events.push(event),
            }
        }
    }
    events
}

/// Whether `event` is the first reaction to a reply, and something else has happened since its server sent that.
fn is_late_reply(scene: &Scene, event: &Event, earlier: &[Event]) -> bool {
    let reply = scene.delivered_in(event.step).filter(|it| it.replied == Some(event.step));
    reply.zip(earlier.last()).is_some_and(|(reply, last)| {
        last.step < event.step && last.request != Some(Request::of(reply))
    })
}

/// `None` for less than a millisecond. Ticks have no length, so they get no number.
fn time_text(passed: i64, in_ticks: bool) -> Option<String> {
    if in_ticks {
        return (passed > 0).then(|| "(time passes)".to_owned());
    }
    (passed >= 1_000)
        .then(|| format!("({:?} pass)", Duration::from_millis(passed.unsigned_abs() / 1_000)))
}

fn of_step(scene: &Scene, index: usize) -> Vec<Event> {
    let step = &scene.steps[index];
    let task = if step.is_of_renewer { Actor::Renewer } else { Actor::Main };
    let at_server = |node, text: &str| Event {
        servers: Vec::from_iter((scene.nodes > 1).then_some(node)),
        ..Event::new(Actor::Redis, text, index)
    };
    let mut events = Vec::new();
    if let Some(message) = scene.delivered_in(index)
        && let Some(execution) = message.execution.filter(|it| it.step == index)
    {
        let place = if execution.at_old_primary { " at the old primary" } else { "" };
        let event = at_server(message.node, &format!("{}{place}", execution.result));
        events.push(Event { request: Some(Request::of(message)), ..event });
    }
    let mut sent: Vec<&Message> = Vec::new();
    for message in scene.sent_in(index) {
        if sent.iter().all(|known| Request::of(known) != Request::of(message)) {
            sent.push(message);
        }
    }
    for label in &step.labels {
        let mut event = match label.lane {
            Lane::Client(client) => Event::new(task(client), &label.text, index),
            Lane::Node(node) => at_server(node, &label.text),
        };
        if label.kind == LabelKind::Request && !sent.is_empty() {
            let message = sent.remove(0);
            event.request = Some(Request::of(message));
            event.text.extend(is_half_a_call(message).then(|| format!(": {}", message.verb)));
        }
        events.push(event);
    }
    for message in sent {
        let text = match message.command {
            _ if is_half_a_call(message) => format!("sends {}", message.verb),
            Command::Set => "sets the key again".to_owned(),
            Command::Extend => "renews".to_owned(),
            Command::Release if step.is_of_renewer || scene.believes(message.client, index) => {
                "unlocks".to_owned()
            }
            Command::Release => "unlocks to clean up".to_owned(),
            Command::Kill => "sends CLIENT KILL".to_owned(),
        };
        events.push(Event {
            request: Some(Request::of(message)),
            ..Event::new(task(message.client), &text, index)
        });
    }
    events
}

fn is_half_a_call(message: &Message) -> bool {
    matches!(message.verb, "SETNX" | "EXPIRE" | "GET" | "DEL")
}

/// What happens in one step of a picture.
pub(crate) fn sentence(scene: &Scene, index: usize) -> String {
    let reply = scene.delivered_in(index).filter(|it| it.replied == Some(index));
    let reply = reply.map(|it| format!("n{} answers c{}'s {}", it.node, it.client, it.verb));
    let events = of_step(scene, index)
        .into_iter()
        .map(|event| event.sentence(|client| format!("c{client}")));
    Vec::from_iter(reply.into_iter().chain(events)).join("; ")
}
