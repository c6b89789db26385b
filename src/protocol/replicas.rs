//! Which answers of a node count, if its replicas must confirm them (`WAIT`).
//!
//! While a server runs `WAIT`, it reads nothing else from that connection. With one `WAIT` for each
//! command, a replica that is down would delay the last of many commands by as many timeouts. So
//! there is never more than one unanswered `WAIT`. It covers all commands sent before it, and the
//! next one covers all those sent since.

use alloc::vec::Vec;

use crate::answer::{Answer, Command};

/// The answers on one connection that wait for replicas. `L` identifies a lease.
#[derive(Clone, Debug)]
pub struct Confirmations<L> {
    needed: u8,
    /// Whether a command was sent that no `WAIT` covers.
    is_due: bool,
    is_waiting: bool,
    /// The results that the next reply to `WAIT` confirms, and the replies that followed them:
    /// leases get all replies in order.
    held_back: Vec<(L, Command, Answer)>,
}

impl<L: Copy> Confirmations<L> {
    /// `needed` replicas must confirm each `SET` and extend. With 0, nothing waits.
    pub fn new(needed: u8) -> Self {
        Confirmations { needed, is_due: false, is_waiting: false, held_back: Vec::new() }
    }

    /// How many replicas must confirm a command.
    pub fn needed(&self) -> u8 {
        self.needed
    }

    /// Call this for every command of a lease that is sent.
    pub fn sent(&mut self, command: Command) {
        self.is_due |= self.needed > 0 && command.is_of_round();
    }

    /// Whether the caller must send a `WAIT` now.
    pub fn start_wait(&mut self) -> bool {
        let starts = self.is_due && !self.is_waiting;
        if starts {
            self.is_due = false;
            self.is_waiting = true;
        }
        starts
    }

    /// Whether a `WAIT` is unanswered.
    pub fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    /// Whether this reply must not reach its lease before the next reply to `WAIT`.
    pub fn hold_back(&mut self, lease: L, command: Command, answer: Answer) -> bool {
        let needs_replicas = answer != answer.with_replicas(command, 0, self.needed);
        let is_held_back = needs_replicas || !self.held_back.is_empty();
        if is_held_back {
            self.held_back.push((lease, command, answer));
        }
        is_held_back
    }

    /// Handles the reply to `WAIT`: `confirmed` replicas have everything sent before it. Returns the
    /// replies that were held back.
    pub fn answered(&mut self, confirmed: u64) -> Vec<(L, Command, Answer)> {
        self.is_waiting = false;
        for (_, command, answer) in &mut self.held_back {
            *answer = answer.with_replicas(*command, confirmed, self.needed);
        }
        core::mem::take(&mut self.held_back)
    }

    /// Drops the replies to leases that are at another node now.
    pub fn forget_leases(&mut self, is_here: impl Fn(L) -> bool) {
        self.held_back.retain(|(lease, ..)| is_here(*lease));
    }

    /// Call this when the connection has failed. For the leases, the replies that were held back
    /// are missing. Returns whether one of them was to a `SET` or extend.
    pub fn disconnected(&mut self) -> bool {
        let any = self.held_back.iter().any(|(_, command, _)| command.is_of_round());
        *self = Confirmations::new(self.needed);
        any
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use proptest::prelude::*;

    use super::*;

    /// A connection to a server with two replicas. Commands are numbered from 0.
    #[derive(Default)]
    struct Server {
        /// `None` is a `WAIT`.
        requests: VecDeque<Option<Command>>,
        executed: usize,
        replicated: usize,
        delivered: usize,
    }

    impl Server {
        fn reply(&mut self, client: &mut Confirmations<usize>, confirmed: u64) {
            let mut answers = Vec::new();
            match self.requests.pop_front() {
                Some(Some(command)) => {
                    if !client.hold_back(self.executed, command, Answer::Done) {
                        answers.push((self.executed, command, Answer::Done));
                    }
                    self.executed += 1;
                }
                Some(None) => {
                    if confirmed == 2 {
                        self.replicated = self.executed;
                    }
                    answers = client.answered(confirmed);
                }
                None => {}
            }
            for (number, command, answer) in answers {
                assert_eq!(number, self.delivered);
                let counts = command == Command::Release || number < self.replicated;
                assert_eq!(answer == Answer::Done, counts);
                self.delivered += 1;
            }
            self.requests.extend(client.start_wait().then_some(None));
            assert!(self.requests.iter().filter(|it| it.is_none()).count() <= 1);
        }
    }

    proptest! {
        #[test]
        fn answers_arrive_in_order_and_count_if_replicated(steps in prop::collection::vec(0..6u8, 0..40)) {
            let mut client = Confirmations::new(2);
            let mut server = Server::default();
            for step in steps {
                match [Command::Set, Command::Extend, Command::Release].get(usize::from(step)) {
                    Some(&command) => {
                        client.sent(command);
                        server.requests.push_back(Some(command));
                    }
                    None => server.reply(&mut client, u64::from(step - 3)),
                }
            }
            while !server.requests.is_empty() {
                server.reply(&mut client, 2);
            }
            assert_eq!(server.delivered, server.executed);
        }
    }
}
