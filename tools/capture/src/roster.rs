//! Which servers are to be watched, and how that has changed. All threads of a capture share it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use leasehold::conformance::Target;
use leasehold_failures::counted;
use leasehold_history::MAX_NODES;

use crate::guard::Guard;
use crate::now;
use crate::questions::Question;
use crate::server::{Problem, Server};

/// Later ones are only counted.
const MAX_NAMED_FAILOVERS: usize = 10;
/// For each server. Further ones are not asked.
const MAX_QUESTIONS: usize = 10_000;
/// If nobody has named the primaries for this long, a failover may have been missed.
const MAX_UNANSWERED: Duration = Duration::from_secs(3);

const LATE_START: &str = "the first commands on the new primary may be missing";

pub(crate) struct Roster {
    started: Instant,
    guard: Guard,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// In the order of the nodes of the history.
    members: Vec<Member>,
    /// The last members, for as long as they have no watcher.
    newcomers: Vec<Server>,
    /// New primaries that cannot be watched, by address, with the reason.
    unwatched: BTreeMap<String, String>,
    failovers: Vec<String>,
    moved_slots: BTreeSet<usize>,
    /// For those who name primaries: their last answer, and their longest silence.
    answers: BTreeMap<String, (Instant, Duration)>,
}

struct Member {
    target: Target,
    /// A server may be announced under several addresses.
    addresses: Vec<String>,
    run_id: String,
    /// Clients are no longer sent here, so it is no loss if the server goes away.
    is_superseded: bool,
    questions: VecDeque<Question>,
}

impl Member {
    fn new(server: &Server) -> Member {
        Member {
            target: server.target.clone(),
            addresses: vec![server.target.address()],
            run_id: server.sample.run_id.clone(),
            is_superseded: false,
            questions: VecDeque::new(),
        }
    }
}

impl State {
    fn node_at(&self, address: &str) -> Option<usize> {
        self.members.iter().position(|member| member.addresses.iter().any(|known| known == address))
    }
}

impl Roster {
    pub(crate) fn new(servers: &[Server], guard: Guard) -> Roster {
        let state =
            State { members: servers.iter().map(Member::new).collect(), ..State::default() };
        Roster { started: now(), guard, state: Mutex::new(state) }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The server of a node. In Redlock it changes with a failover.
    pub(crate) fn target(&self, node: usize) -> Target {
        self.state().members[node].target.clone()
    }

    pub(crate) fn has_moved(&self, node: usize, from: &Target) -> bool {
        self.state().members[node].target.address() != from.address()
    }

    pub(crate) fn is_superseded(&self, node: usize) -> bool {
        self.state().members[node].is_superseded
    }

    /// Servers that need a watcher, in the order of their nodes.
    pub(crate) fn take_newcomers(&self) -> Vec<Server> {
        std::mem::take(&mut self.state().newcomers)
    }

    /// The Sentinels of the URL `name` have a new primary. It replaces the server of the node that `moves`, or
    /// else is added. Returns false if it cannot be watched yet.
    pub(crate) fn fail_over(&self, name: &str, primary: &Target, moves: Option<usize>) -> bool {
        let old = match moves {
            Some(node) => {
                if !self.has_moved(node, primary) {
                    return true;
                }
                let Some(server) = self.open(primary) else { return false };
                let member = &mut self.state().members[node];
                let is_new = member.run_id != server.sample.run_id;
                is_new.then(|| std::mem::replace(member, Member::new(&server)).target)
            }
            None => {
                let Some(node) = self.admit(primary) else { return false };
                let mut old = None;
                for (other, member) in self.state().members.iter_mut().enumerate() {
                    let was_superseded =
                        std::mem::replace(&mut member.is_superseded, other != node);
                    if other != node && !was_superseded {
                        old.get_or_insert_with(|| member.target.clone());
                    }
                }
                old
            }
        };
        if let Some(old) = old {
            let consequence = match moves {
                Some(_) => "its log moved there, and lacks what the old primary ran afterwards",
                None => LATE_START,
            };
            self.describe_failover(name, &old.address(), &primary.address(), consequence);
        }
        true
    }

    /// These are all primaries of the cluster.
    pub(crate) fn set_primaries(&self, primaries: &[Target]) {
        let nodes: Vec<usize> =
            primaries.iter().filter_map(|primary| self.admit(primary)).collect();
        for (node, member) in self.state().members.iter_mut().enumerate() {
            member.is_superseded = !nodes.contains(&node);
        }
    }

    /// The node of a primary, which is added if it is new. `None` if it cannot be watched yet.
    fn admit(&self, primary: &Target) -> Option<usize> {
        let address = primary.address();
        if let Some(node) = self.state().node_at(&address) {
            return Some(node);
        }
        let server = self.open(primary)?;
        let mut state = self.state();
        if let Some(node) =
            state.members.iter().position(|member| member.run_id == server.sample.run_id)
        {
            state.members[node].addresses.push(address);
            return Some(node);
        }
        if state.members.len() == MAX_NODES {
            state.unwatched.insert(address, format!("the limit is {MAX_NODES} servers"));
            return None;
        }
        // It is superseded until the caller has looked at the others.
        state.members.push(Member { is_superseded: true, ..Member::new(&server) });
        state.newcomers.push(server);
        Some(state.members.len() - 1)
    }

    /// `None` unless the server is a primary that can bear a monitor.
    fn open(&self, primary: &Target) -> Option<Server> {
        let address = primary.address();
        let server = Server::open(address.clone(), primary.clone(), self.guard);
        let unwatched = &mut self.state().unwatched;
        match &server {
            // Whoever has named it is behind, or the promotion is not complete.
            Err(Problem::Replica { .. }) => None,
            Err(problem) => unwatched.insert(address, problem.to_string()),
            Ok(_) => unwatched.remove(&address),
        };
        server.ok().map(|server| Server { is_followed: true, ..server })
    }

    pub(crate) fn note_failover(&self, name: &str, old: &str, new: &str) {
        self.describe_failover(name, old, new, LATE_START);
    }

    fn describe_failover(&self, name: &str, old: &str, new: &str, consequence: &str) {
        let seconds = self.started.elapsed().as_secs_f64();
        let text =
            format!("{name} failed over from {old} to {new} after {seconds:.1}s; {consequence}");
        self.state().failovers.push(text);
    }

    pub(crate) fn note_moved_slots(&self, slots: Vec<usize>) {
        self.state().moved_slots.extend(slots);
    }

    /// Notes whether `name` has answered the question for its primaries.
    pub(crate) fn note_answer(&self, name: &str, has_answered: bool) {
        let mut state = self.state();
        let (last, silence) =
            state.answers.entry(name.to_owned()).or_insert((self.started, Duration::ZERO));
        if has_answered {
            *last = now();
        }
        *silence = last.elapsed().max(*silence);
    }

    pub(crate) fn ask(&self, node: usize, question: Question) {
        let questions = &mut self.state().members[node].questions;
        if questions.len() < MAX_QUESTIONS {
            questions.push_back(question);
        }
    }

    /// Passes a question on to the server at this address, if that is watched.
    pub(crate) fn redirect(&self, address: &str, question: Question) {
        let node = self.state().node_at(address);
        if let Some(node) = node {
            self.ask(node, question);
        }
    }

    /// The oldest questions for a node, as long as they concern one database.
    pub(crate) fn take_questions(&self, node: usize, limit: usize) -> Vec<Question> {
        let questions = &mut self.state().members[node].questions;
        let database = questions.front().map(|question| question.database);
        let alike =
            questions.iter().take(limit).take_while(|question| Some(question.database) == database);
        let count = alike.count();
        questions.drain(..count).collect()
    }

    /// Why the capture is not complete.
    pub(crate) fn absences(&self) -> Vec<String> {
        let absence =
            |(address, reason)| format!("the new primary {address} was not watched: {reason}");
        self.state().unwatched.iter().map(absence).collect()
    }

    pub(crate) fn caveats(&self) -> Vec<String> {
        let State { failovers, moved_slots, answers, .. } = &*self.state();
        let mut caveats: Vec<String> =
            failovers.iter().take(MAX_NAMED_FAILOVERS).cloned().collect();
        if failovers.len() > MAX_NAMED_FAILOVERS {
            caveats.push(format!("there were {} failovers in all", failovers.len()));
        }
        if !moved_slots.is_empty() {
            let slots = counted(moved_slots.len() as u64, "slot");
            caveats.push(format!(
                "{slots} of the cluster moved to another shard during the capture; a new shard is watched only \
                 from its first slot on"
            ));
        }
        for (name, (_, silence)) in
            answers.iter().filter(|(_, (_, silence))| *silence > MAX_UNANSWERED)
        {
            let seconds = silence.as_secs();
            caveats.push(format!(
                "{name} named no primary for {seconds}s, so a failover may have been missed"
            ));
        }
        caveats
    }
}
