//! Random scripts, settings and times for a lease. Most inputs fit its state.

use std::collections::BTreeSet;
use std::format;
use std::string::String;
use std::vec;

use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::*;

/// An input, chosen by the state of the lease when the script reaches it.
#[derive(Clone, Copy, Debug)]
pub(super) enum ScriptInput {
    /// A tick at the deadline.
    AtDeadline,
    /// A renewal.
    Renew,
    /// A reply to a pending `SET` or extend.
    Reply(u8, Answer),
    /// A reply to a release.
    ReleaseReply(u8, Answer),
    /// This input, in any state.
    Any(Input<u32>),
}

/// One step of a script.
#[derive(Clone, Copy, Debug)]
pub(super) struct ScriptStep {
    /// The time since the last step, in sixteenths of the TTL.
    after: i64,
    reachable: u16,
    guarded: u16,
    input: ScriptInput,
}

fn any_answer() -> impl Strategy<Value = Answer> {
    prop_oneof![
        6 => Just(Answer::Done),
        2 => Just(Answer::Missing),
        2 => Just(Answer::Foreign),
        1 => Just(Answer::Refused),
        1 => Just(Answer::NotSent),
        1 => Just(Answer::Unknown),
        1 => Just(Answer::Unconfirmed),
    ]
}

pub(super) fn any_input() -> impl Strategy<Value = Input<u32>> {
    let commands = [Command::Set, Command::Extend, Command::Release, Command::Kill];
    let node = || 0u8..16;
    let answers = (node(), prop::sample::select(commands.to_vec()), any_answer());
    prop_oneof![
        1 => any::<u32>().prop_map(Input::Start),
        4 => answers.prop_map(|(node, command, answer)| Input::Answer { node, command, answer }),
        1 => Just(Input::Renew),
        2 => Just(Input::Tick),
        1 => Just(Input::Stop),
        2 => node().prop_map(|node| Input::Reset { node }),
        2 => (node(), any::<bool>())
            .prop_map(|(node, new_process)| Input::Connected { node, new_process }),
    ]
}

fn any_step() -> impl Strategy<Value = ScriptStep> {
    let input = prop_oneof![
        2 => Just(ScriptInput::AtDeadline),
        3 => Just(ScriptInput::Renew),
        8 => (any::<u8>(), any_answer())
            .prop_map(|(pick, answer)| ScriptInput::Reply(pick, answer)),
        2 => (any::<u8>(), any_answer())
            .prop_map(|(pick, answer)| ScriptInput::ReleaseReply(pick, answer)),
        4 => any_input().prop_map(ScriptInput::Any),
    ];
    let after = prop_oneof![6 => Just(0i64), 3 => 0i64..4, 1 => 0i64..24];
    let reachable = prop_oneof![4 => Just(u16::MAX), 1 => any::<u16>()];
    let guarded = prop_oneof![9 => Just(0), 1 => any::<u16>()];
    (after, reachable, guarded, input).prop_map(|(after, reachable, guarded, input)| ScriptStep {
        after,
        reachable,
        guarded,
        input,
    })
}

/// A script that mostly begins with an acquisition.
pub(super) fn any_script() -> impl Strategy<Value = Vec<ScriptStep>> {
    let first_step = |input| ScriptStep {
        after: 0,
        reachable: u16::MAX,
        guarded: 0,
        input: ScriptInput::Any(input),
    };
    let first = prop_oneof![9 => Just(Some(first_step(Input::Start(7)))), 1 => Just(None)];
    (first, prop::collection::vec(any_step(), 0..40))
        .prop_map(|(first, rest)| first.into_iter().chain(rest).collect())
}

/// Valid settings, with TTLs in the range `ttl`.
pub(super) fn any_config(ttl: core::ops::RangeInclusive<i64>) -> impl Strategy<Value = Config> {
    let names = (
        prop::sample::select(vec![Extend::Touch, Extend::TouchOrSet]),
        prop::sample::select(vec![Transport::Fifo, Transport::Pooled]),
    );
    // Durations are fractions of the TTL, in 256ths.
    let nodes = prop_oneof![9 => 1u8..=5, 1 => 6u8..=16];
    (nodes, ttl, any::<[u8; 5]>(), names).prop_map(|(nodes, ttl, parts, (extend, transport))| {
        let part = |whole: i64, index: usize| 1 + (whole - 1) * i64::from(parts[index]) / 256;
        let floor = ttl / 4 * i64::from(parts[0]) / 255;
        let settings = Settings {
            nodes,
            ttl,
            drift: Drift { factor_ppm: 0, floor },
            renew_every: Some(part(ttl - floor - 1, 1)),
            renew_retry: part(ttl, 2),
            node_timeout: part(ttl, 3),
            release_within: part(ttl, 4),
            min_validity: 0,
            max_hold: (parts[4] % 8 == 0).then(|| part(2 * ttl, 3)),
            extend,
            transport,
            max_ttl: None,
            repair: parts[0] % 2 == 1,
        };
        Config::new(settings).unwrap()
    })
}

pub(super) fn set_of(bits: u16, nodes: u8) -> NodeSet {
    let mut set = NodeSet::EMPTY;
    (0..nodes).filter(|node| bits & (1 << node) != 0).for_each(|node| set.insert(node));
    set
}

/// One call of [`Lease::handle`], with the lease before and after it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transition<I> {
    pub(super) before: TestLease<I>,
    pub(super) moment: Moment<I>,
    pub(super) input: Input<u32>,
    pub(super) output: Output<I>,
    pub(super) after: TestLease<I>,
    /// The deadline after the call.
    pub(super) due: Option<I>,
}

/// Runs a script, with a mutant if there is one, and stops before the end of the clock's range.
pub(super) fn run_script<I: Instant>(
    mutant: Option<Mutant>,
    config: &Config,
    script: &[ScriptStep],
) -> Vec<Transition<I>> {
    let mutated_config = mutant.map_or(*config, |mutant| mutant.configure(*config));
    let deadline =
        |lease: &TestLease<I>| mutant.map_or(lease.deadline(), |mutant| mutant.deadline(lease));
    let mut lease = TestLease::<I>::default();
    let mut now = I::default();
    let end = now.plus(i64::MAX).plus(-3 * config.ttl());
    let mut steps: Vec<Transition<I>> = Vec::new();
    for step in script {
        now = now.plus(config.ttl() * step.after / 16);
        if let (ScriptInput::AtDeadline, Some(at)) = (step.input, deadline(&lease)) {
            now = now.max(at);
        }
        if now > end {
            break;
        }
        let input = input_of(config, &lease, step.input);
        let mut reachable = set_of(step.reachable, config.nodes());
        if let Input::Reset { node } = input {
            reachable.remove(node);
        }
        let moment = Moment { now, reachable, guarded: set_of(step.guarded, config.nodes()) };
        let before = lease;
        let output = match mutant {
            None => lease.handle(&mutated_config, moment, input),
            Some(mutant) => mutant.handle(&mut lease, &mutated_config, moment, input),
        };
        steps.push(Transition {
            before,
            moment,
            input,
            output,
            after: lease,
            due: deadline(&lease),
        });
    }
    steps
}

pub(super) fn input_of<I: Instant>(
    config: &Config,
    lease: &TestLease<I>,
    input: ScriptInput,
) -> Input<u32> {
    let acquiring = lease.phase() == Phase::Acquiring;
    let round = if acquiring { Command::Set } else { Command::Extend };
    let pick = |nodes: NodeSet, index: u8, command, answer| {
        let index = usize::from(index) % usize::from(nodes.len().max(1));
        nodes.iter().nth(index).map(|node| Input::Answer { node, command, answer })
    };
    let within = |node: u8| node % config.nodes();
    match input {
        ScriptInput::AtDeadline => Input::Tick,
        ScriptInput::Renew => Input::Renew,
        ScriptInput::Reply(index, answer) => {
            pick(lease.pending(), index, round, answer).unwrap_or(Input::Tick)
        }
        ScriptInput::ReleaseReply(index, answer) => {
            pick(lease.owed(), index, Command::Release, answer).unwrap_or(Input::Tick)
        }
        ScriptInput::Any(Input::Answer { node, command, answer }) => {
            Input::Answer { node: within(node), command, answer }
        }
        ScriptInput::Any(Input::Reset { node }) => Input::Reset { node: within(node) },
        ScriptInput::Any(Input::Connected { node, new_process }) => {
            Input::Connected { node: within(node), new_process }
        }
        ScriptInput::Any(input @ (Input::Start(_) | Input::Renew | Input::Tick | Input::Stop)) => {
            input
        }
    }
}

/// The properties would be meaningless if the scripts did not reach every event and phase.
#[test]
#[ignore = "slow"]
fn the_scripts_reach_every_event() {
    let mut runner = TestRunner::deterministic();
    let strategy = (any_config(2..=12), any_script());
    let mut events = BTreeSet::new();
    let mut phases = BTreeSet::new();
    for _ in 0..2000 {
        let (config, script) = strategy.new_tree(&mut runner).unwrap().current();
        for step in run_script::<Ticks>(None, &config, &script) {
            phases.insert(step.after.phase());
            let name = |event: Event<Ticks>| -> String {
                let full = format!("{event:?}");
                if let Event::Lost { cause, .. } = event {
                    return format!("Lost({cause:?})");
                }
                full.split([' ', '(']).next().unwrap_or_default().into()
            };
            events.extend(step.output.event.map(name));
        }
    }
    let wanted = [
        "Acquired",
        "Denied",
        "Extended",
        "Lost(Expired)",
        "Lost(Gone)",
        "Lost(HeldTooLong)",
        "Lost(Taken)",
        "Released",
        "RenewalFailed",
    ];
    assert_eq!(events.iter().map(String::as_str).collect::<Vec<_>>(), wanted);
    assert_eq!(phases.len(), 8, "{phases:?}");
}
