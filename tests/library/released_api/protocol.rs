//! What a driver of the state machine and a reader of recordings use in release b36f5d9. These
//! types can be matched and built in full, so a new variant or field breaks such a program.

use leasehold_protocol::{
    Answer, Command, Commands, Config, ConfigError, Drift, Event, Extend, Fencing, Input, Lease,
    LossCause, ManagedLease, Micros, Moment, NodeSet, Output, Phase, Round, Schedule, Settings,
    Span, Transport,
};
use leasehold_record::{
    After, Begin, ClusterLine, End, LeaseStart, Line, NodeEvent, NodeLine, RecordedToken, Step,
};

use super::is;

type Machine = Lease<Micros, u64>;

fn configuring(settings: Settings) {
    is::<fn(u8, Span) -> Settings>(Settings::defaults);
    is::<Result<Config, ConfigError>>(Config::new(settings));
    let Settings {
        nodes,
        ttl,
        drift,
        renew_every,
        renew_retry,
        node_timeout,
        release_within,
        min_validity,
        max_hold,
        extend,
        transport,
        max_ttl,
        repair,
    } = settings;
    is::<(u8, Drift, bool)>((nodes, drift, repair));
    is::<[Span; 5]>([ttl, renew_retry, node_timeout, release_within, min_validity]);
    is::<[Option<Span>; 3]>([renew_every, max_hold, max_ttl]);
    let (Extend::Touch | Extend::TouchOrSet) = extend;
    let (Transport::Fifo | Transport::Pooled) = transport;
}

fn driving(mut managed: ManagedLease<Micros, u64>, config: &Config, now: Micros) {
    let moment = Moment { now, reachable: NodeSet::all(3), guarded: NodeSet::EMPTY };
    let call = |lease: &mut Machine, input| lease.handle(config, moment, input);
    let Output { commands, event } = managed.handle(config, now, Input::Tick, 0_u32, call);
    let Commands { kill, set, extend, release } = commands;
    is::<[NodeSet; 4]>([kill, set, extend, release]);
    is::<[(Command, NodeSet); 4]>(commands.in_order());
    is::<Option<Event<Micros>>>(event);
    is::<Option<Micros>>(managed.deadline());
    let ManagedLease { lease, schedule, fencing } = managed;
    is::<(Machine, Schedule<Micros>, Option<Fencing>)>((lease, schedule, fencing));
}

fn lease() {
    implements!(Machine: Copy, Default, Eq, Send, Sync);
    is::<fn(&Machine) -> Phase>(Machine::phase);
    is::<fn(&Machine) -> u64>(Machine::token);
    is::<fn(&Machine, Micros) -> bool>(Machine::believes);
    is::<fn(&Machine) -> Option<Micros>>(Machine::valid_until);
    is::<fn(&Machine) -> Option<Micros>>(Machine::deadline);
    is::<fn(&Machine) -> NodeSet>(Machine::pending);
    is::<fn(&Machine) -> NodeSet>(Machine::owed);
    is::<fn(&Machine) -> bool>(Machine::is_settled);
    is::<fn(&mut Machine)>(Machine::adopt_on_start);
    is::<fn(&mut Machine)>(Machine::hand_over_on_stop);
    is::<fn(&Machine) -> bool>(Machine::is_handed_over);
}

fn input(value: Input<u64>) {
    match value {
        Input::Start(token) => is::<u64>(token),
        Input::Answer { node, command, answer } => {
            is::<(u8, Command, Answer)>((node, command, answer))
        }
        Input::Reset { node } => is::<u8>(node),
        Input::Connected { node, new_process } => is::<(u8, bool)>((node, new_process)),
        Input::Renew | Input::Tick | Input::Stop => {}
    }
}

fn event(value: Event<Micros>) {
    match value {
        Event::Acquired { began, valid_until } | Event::Extended { began, valid_until } => {
            is::<[Micros; 2]>([began, valid_until])
        }
        Event::Denied(round) | Event::RenewalFailed(round) => is::<Round<Micros>>(round),
        Event::Lost { cause, round } => is::<(LossCause, Round<Micros>)>((cause, round)),
        Event::Released { unsettled } => is::<NodeSet>(unsettled),
    }
}

fn enums_without_fields(command: Command, answer: Answer, phase: Phase, cause: LossCause) {
    let (Command::Set | Command::Extend | Command::Release | Command::Kill) = command;
    let (Answer::Done
    | Answer::Missing
    | Answer::Foreign
    | Answer::Refused
    | Answer::NotSent
    | Answer::Unknown
    | Answer::Unconfirmed) = answer;
    let (Phase::Idle
    | Phase::Acquiring
    | Phase::Held
    | Phase::Stopping
    | Phase::Draining
    | Phase::Releasing
    | Phase::Released
    | Phase::Lost) = phase;
    let (LossCause::Expired | LossCause::HeldTooLong | LossCause::Gone | LossCause::Taken) = cause;
}

fn line(value: Line) {
    match value {
        Line::Begin(Begin { version, nodes }) => is::<(u32, Vec<String>)>((version, nodes)),
        Line::Lease(LeaseStart { lease, key, config }) => {
            is::<(u64, String, Config)>((lease, key, config))
        }
        Line::Step(Step { lease, moment, input, transfers, output, after }) => {
            is::<(u64, Moment<Micros>, Input<RecordedToken>)>((lease, moment, input));
            is::<(bool, Output<Micros>, After)>((transfers, output, after));
        }
        Line::Node(NodeLine { node, now, what }) => is::<(u8, i64, NodeEvent)>((node, now, what)),
        Line::Cluster(ClusterLine::Shard { shard, now, what }) => {
            is::<(usize, i64, NodeEvent)>((shard, now, what))
        }
        Line::Cluster(ClusterLine::Placed { lease, shard, importer }) => {
            is::<(u64, usize, bool)>((lease, shard, importer))
        }
        Line::Cluster(ClusterLine::Confirming { lease }) => is::<u64>(lease),
        Line::End(End { lines }) => is::<u64>(lines),
    }
}

fn node_event(value: NodeEvent) {
    match value {
        NodeEvent::Up { new_process } => is::<bool>(new_process),
        NodeEvent::Kills(inner) => is::<u32>(inner),
        NodeEvent::Killed(inner) => is::<Answer>(inner),
        NodeEvent::Down | NodeEvent::RetryReleases => {}
    }
}
