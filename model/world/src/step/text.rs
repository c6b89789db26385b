//! The text form of steps.

use std::fmt;
use std::str::FromStr;

use leasehold_protocol::Span;
use strum::VariantArray;

use super::{Step, TaskMove};
use crate::scope::Scope;
use crate::time::WorldTime;

impl<I: WorldTime, const N: usize, const C: usize> fmt::Display for Step<I, N, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, (N, C))
    }
}

impl<I: WorldTime, const N: usize, const C: usize> Step<I, N, C> {
    /// The text of the step in a trace of `scope`, which may have fewer nodes and clients than the
    /// world has room for.
    pub fn to_line(&self, scope: &Scope) -> String {
        let mut line = String::new();
        // Writing to a string cannot fail.
        let _ = self.write(&mut line, (scope.config.nodes().into(), scope.clients()));
        line
    }

    /// Parses a step in a trace of `scope`.
    ///
    /// # Errors
    /// The line is not a step, or names a node or client that the scope does not have.
    pub fn parse(line: &str, scope: &Scope) -> Result<Self, ParseStepError> {
        Self::read(line, (scope.config.nodes().into(), scope.clients()))
    }

    fn write(
        &self,
        f: &mut impl fmt::Write,
        (nodes_used, clients_used): (usize, usize),
    ) -> fmt::Result {
        match self {
            Step::Start(c) => write!(f, "start c{c}"),
            Step::Tick(c) => write!(f, "tick c{c}"),
            Step::Stop(c) => write!(f, "stop c{c}"),
            Step::HandOver(c) => write!(f, "handover c{c}"),
            Step::Adopt(c) => write!(f, "adopt c{c}"),
            Step::Task(c, task) => write!(f, "{} c{c}", task.name()),
            Step::Stall(c) => write!(f, "stall c{c}"),
            Step::Pause(c) => write!(f, "pause c{c}"),
            Step::Resume(c) => write!(f, "resume c{c}"),
            Step::Run { client, node, index } => write!(f, "run c{client} n{node} #{index}"),
            Step::Reply { client, node, index } => write!(f, "reply c{client} n{node} #{index}"),
            Step::Reset { client, node } => write!(f, "reset c{client} n{node}"),
            Step::Connect { client, node } => write!(f, "connect c{client} n{node}"),
            Step::Crash { node, keeps: true } => write!(f, "crash n{node}"),
            Step::Crash { node, keeps: false } => write!(f, "amnesia n{node}"),
            Step::Restart(node) => write!(f, "restart n{node}"),
            Step::FailOver(node) => write!(f, "failover n{node}"),
            Step::Promote(node) => write!(f, "promote n{node}"),
            Step::Follow { client, node } => write!(f, "follow c{client} n{node}"),
            Step::Replicate(node) => write!(f, "replicate n{node}"),
            Step::Resend { client, node, index } => write!(f, "resend c{client} n{node} #{index}"),
            Step::Refuse { client, node, index } => write!(f, "refusal c{client} n{node} #{index}"),
            Step::LoseScripts(node) => write!(f, "scripts n{node}"),
            Step::MeetRival { client, node, index } => {
                write!(f, "rival c{client} n{node} #{index}")
            }
            Step::LoadScripts(node) => write!(f, "load n{node}"),
            Step::Heal(c) => write!(f, "heal c{c}"),
            Step::Advance { nodes, clients } => {
                f.write_str("advance n")?;
                nodes.iter().take(nodes_used).try_for_each(|by| write!(f, " {}", by.offset()))?;
                f.write_str(" c")?;
                clients.iter().take(clients_used).try_for_each(|by| write!(f, " {}", by.offset()))
            }
        }
    }
}

/// Why a line is not a step.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ParseStepError {
    /// The first word is not the name of a step.
    #[error("{0:?} is not a step; the manual lists the steps of traces")]
    UnknownVerb(String),
    /// A word is missing.
    #[error("{0:?}: {1} is missing")]
    Missing(String, &'static str),
    /// A word is invalid.
    #[error("{0:?} is not {1}")]
    Bad(String, &'static str),
    /// There are more words than expected.
    #[error("unexpected {0:?} at the end of the line")]
    TooMuch(String),
}

struct Words<'a> {
    line: &'a str,
    rest: std::str::SplitWhitespace<'a>,
}

impl<'a> Words<'a> {
    fn next(&mut self, what: &'static str) -> Result<&'a str, ParseStepError> {
        self.rest.next().ok_or_else(|| ParseStepError::Missing(self.line.to_owned(), what))
    }

    /// Parses a word like `c0`, `n12` or `#3` with a number below `limit`.
    fn index(
        &mut self,
        sigil: char,
        limit: usize,
        what: &'static str,
    ) -> Result<u8, ParseStepError> {
        let word = self.next(what)?;
        let digits = word.strip_prefix(sigil).and_then(|digits| digits.parse::<u8>().ok());
        digits
            .filter(|&index| usize::from(index) < limit)
            .ok_or_else(|| ParseStepError::Bad(word.to_owned(), what))
    }

    fn literal(&mut self, wanted: &'static str) -> Result<(), ParseStepError> {
        let word = self.next(wanted)?;
        if word == wanted { Ok(()) } else { Err(ParseStepError::Bad(word.to_owned(), wanted)) }
    }

    /// Parses one duration for each clock in use.
    fn spans<I: WorldTime, const K: usize>(
        &mut self,
        used: usize,
    ) -> Result<[I; K], ParseStepError> {
        let mut spans = [I::default(); K];
        for span in spans.iter_mut().take(used) {
            let what = "an amount of time for each clock";
            let word = self.next(what)?;
            let bad = || ParseStepError::Bad(word.to_owned(), what);
            let amount = word.parse::<Span>().map_err(|_| bad())?;
            *span = I::at(amount);
            if span.offset() != amount {
                return Err(bad());
            }
        }
        Ok(spans)
    }
}

impl<I: WorldTime, const N: usize, const C: usize> FromStr for Step<I, N, C> {
    type Err = ParseStepError;

    fn from_str(line: &str) -> Result<Self, ParseStepError> {
        Self::read(line, (N, C))
    }
}

impl<I: WorldTime, const N: usize, const C: usize> Step<I, N, C> {
    fn read(line: &str, (nodes, clients): (usize, usize)) -> Result<Self, ParseStepError> {
        let mut words = Words { line, rest: line.split_whitespace() };
        let verb = words.next("a step")?;
        let client = |words: &mut Words<'_>| words.index('c', clients, "a client of this scope");
        let node = |words: &mut Words<'_>| words.index('n', nodes, "a node of this scope");
        let message =
            |words: &mut Words<'_>| words.index('#', crate::message::CAPACITY, "a message");
        let step = match verb {
            "start" => Step::Start(client(&mut words)?),
            "tick" => Step::Tick(client(&mut words)?),
            "stop" => Step::Stop(client(&mut words)?),
            "handover" => Step::HandOver(client(&mut words)?),
            "adopt" => Step::Adopt(client(&mut words)?),
            "stall" => Step::Stall(client(&mut words)?),
            "pause" => Step::Pause(client(&mut words)?),
            "resume" => Step::Resume(client(&mut words)?),
            "run" | "reply" | "resend" | "refusal" | "rival" => {
                let (client, node) = (client(&mut words)?, node(&mut words)?);
                let index = message(&mut words)?;
                match verb {
                    "run" => Step::Run { client, node, index },
                    "reply" => Step::Reply { client, node, index },
                    "refusal" => Step::Refuse { client, node, index },
                    "rival" => Step::MeetRival { client, node, index },
                    _ => Step::Resend { client, node, index },
                }
            }
            "reset" => Step::Reset { client: client(&mut words)?, node: node(&mut words)? },
            "connect" => Step::Connect { client: client(&mut words)?, node: node(&mut words)? },
            "crash" => Step::Crash { node: node(&mut words)?, keeps: true },
            "amnesia" => Step::Crash { node: node(&mut words)?, keeps: false },
            "restart" => Step::Restart(node(&mut words)?),
            "failover" => Step::FailOver(node(&mut words)?),
            "promote" => Step::Promote(node(&mut words)?),
            "follow" => Step::Follow { client: client(&mut words)?, node: node(&mut words)? },
            "replicate" => Step::Replicate(node(&mut words)?),
            "scripts" => Step::LoseScripts(node(&mut words)?),
            "load" => Step::LoadScripts(node(&mut words)?),
            "heal" => Step::Heal(client(&mut words)?),
            "advance" => {
                words.literal("n")?;
                let mut by_nodes: [I; N] = words.spans(nodes)?;
                words.literal("c")?;
                let mut by_clients: [I; C] = words.spans(clients)?;
                // Clocks that are not in use move like that of the first client.
                let usual = by_clients[0];
                by_nodes[nodes..].fill(usual);
                by_clients[clients..].fill(usual);
                Step::Advance { nodes: by_nodes, clients: by_clients }
            }
            _ => match TaskMove::VARIANTS.iter().copied().find(|task| task.name() == verb) {
                Some(task) => Step::Task(client(&mut words)?, task),
                None => return Err(ParseStepError::UnknownVerb(verb.to_owned())),
            },
        };
        match words.rest.next() {
            None => Ok(step),
            Some(word) => Err(ParseStepError::TooMuch(word.to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_protocol::{Micros, Ticks};
    use proptest::prelude::*;

    type Small = Step<Ticks, 3, 2>;

    fn any_step() -> impl Strategy<Value = Step<Micros, 3, 2>> {
        let client = 0u8..2;
        let node = 0u8..3;
        prop_oneof![
            client.clone().prop_map(Step::Start),
            client.clone().prop_map(Step::Tick),
            client.clone().prop_map(Step::Stop),
            client.clone().prop_map(Step::HandOver),
            client.clone().prop_map(Step::Adopt),
            client.clone().prop_map(Step::Stall),
            client.clone().prop_map(Step::Pause),
            client.clone().prop_map(Step::Resume),
            client.clone().prop_map(Step::Heal),
            (client.clone(), 0..TaskMove::VARIANTS.len())
                .prop_map(|(c, t)| Step::Task(c, TaskMove::VARIANTS[t])),
            (client.clone(), node.clone(), 0u8..8).prop_map(|(client, node, index)| Step::Run {
                client,
                node,
                index
            }),
            (client.clone(), node.clone(), 0u8..8).prop_map(|(client, node, index)| Step::Reply {
                client,
                node,
                index
            }),
            (client.clone(), node.clone(), 0u8..8).prop_map(|(client, node, index)| Step::Refuse {
                client,
                node,
                index
            }),
            (client.clone(), node.clone()).prop_map(|(client, node)| Step::Reset { client, node }),
            (client.clone(), node.clone()).prop_map(|(client, node)| Step::Follow { client, node }),
            node.clone().prop_map(Step::Promote),
            node.clone().prop_map(Step::LoadScripts),
            (node.clone(), 0u8..8).prop_map(|(node, index)| Step::MeetRival {
                client: 0,
                node,
                index
            }),
            (client, node.clone()).prop_map(|(client, node)| Step::Connect { client, node }),
            (node.clone(), any::<bool>()).prop_map(|(node, keeps)| Step::Crash { node, keeps }),
            node.clone().prop_map(Step::Restart),
            node.clone().prop_map(Step::FailOver),
            node.clone().prop_map(Step::Replicate),
            node.prop_map(Step::LoseScripts),
            (any::<[i64; 3]>(), any::<[i64; 2]>()).prop_map(|(nodes, clients)| Step::Advance {
                nodes: nodes.map(Micros),
                clients: clients.map(Micros),
            }),
        ]
    }

    proptest! {
        #[test]
        fn a_step_parses_back_to_itself(step in any_step()) {
            prop_assert_eq!(step.to_string().parse(), Ok(step));
        }

        #[test]
        fn garbage_is_refused_without_panic(line in ".{0,40}") {
            let _ = line.parse::<Small>();
        }

        #[test]
        fn near_misses_are_refused_without_panic(
            line in "(run|reply|advance|crash|tick) [cn#]?[0-9]{0,3} ?[cn#]?[0-9]? ?[#a-z0-9 ]{0,9}"
        ) {
            if let Ok(step) = line.parse::<Small>() {
                prop_assert_eq!(step.to_string().parse(), Ok(step));
            }
        }
    }

    #[test]
    fn errors_name_the_word() {
        let error = |line: &str| line.parse::<Small>().unwrap_err().to_string();
        assert_eq!(error("run c5 n0 #0"), "\"c5\" is not a client of this scope");
        assert_eq!(error("run c0 n0"), "\"run c0 n0\": a message is missing");
        assert_eq!(
            error("jump c0"),
            "\"jump\" is not a step; the manual lists the steps of traces"
        );
        assert_eq!(error("tick c0 now"), "unexpected \"now\" at the end of the line");
        assert_eq!(
            error("advance n 1 1 999 c 1 1"),
            "\"999\" is not an amount of time for each clock"
        );
    }
}
