//! The messages in transit between one client and one node.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

use leasehold_protocol::{Answer, Command};

/// The value of a key: it identifies the client and the lease that set it. Each value is used only
/// once.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Value(u16);

impl Value {
    /// No value, for a key that does not exist.
    pub const NONE: Value = Value(0);

    /// The value of any of the [rivals](crate::rivals). No node stores it between two steps.
    pub const RIVAL: Value = Value(u16::MAX);

    /// The value of lease number `generation` (starting at 1) of `client`.
    #[inline]
    pub fn new(client: u8, generation: u8) -> Value {
        Value(u16::from(client) << 8 | u16::from(generation))
    }

    #[inline]
    pub fn is_none(self) -> bool {
        self == Value::NONE
    }

    /// The value of the same lease number of another client.
    #[inline]
    #[must_use]
    pub fn relabel(self, client: u8) -> Value {
        if self.is_none() { self } else { Value::new(client, self.generation()) }
    }

    /// The client that set it.
    #[inline]
    pub fn client(self) -> u8 {
        (self.0 >> 8) as u8
    }

    /// The number of the client's lease.
    #[inline]
    pub fn generation(self) -> u8 {
        self.0 as u8
    }
}

impl std::fmt::Debug for Value {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.is_none() {
            f.write_str("-")
        } else if *self == Value::RIVAL {
            f.write_str("a rival's value")
        } else {
            write!(f, "c{}/{}", self.client(), self.generation())
        }
    }
}

/// A command on its way to a node, or its reply on the way back.
///
/// The bits are: command 3, state 3, age 2, generation 8. Zero means "no message".
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Message(u16);

/// The command for each value of the lowest bits. The constants below name the special forms.
const COMMANDS: [Command; 8] = [
    Command::Set,
    Command::Set,
    Command::Extend,
    Command::Release,
    Command::Kill,
    Command::Set,
    Command::Set,
    Command::Release,
];
/// Such a message is not zero, because generations start at 1.
const EXPIRE: u16 = 0;
const EXCHANGE: u16 = 5;
const ABANDONED_SET: u16 = 6;
const DEL: u16 = 7;
const ANSWERS: [Answer; 7] = [
    Answer::Done,
    Answer::Missing,
    Answer::Foreign,
    Answer::Refused,
    Answer::NotSent,
    Answer::Unknown,
    Answer::Unconfirmed,
];
/// The bits of the reply.
const ANSWER: u16 = 7 << 3;
/// The largest age. All older connections have this one too.
const OLDEST: u16 = 3;

impl Message {
    /// A command of lease `generation`, just sent on the current connection.
    #[inline]
    pub fn new(command: Command, generation: u8) -> Message {
        Message((command as u16 + 1) | u16::from(generation) << 8)
    }

    /// The `SET` of a lease that adopts a [ticket](crate::tickets), just sent on the current connection.
    pub fn exchange(generation: u8) -> Message {
        Message(EXCHANGE | u16::from(generation) << 8)
    }

    /// Whether it is an [`exchange`](Self::exchange), or the reply to one.
    #[inline]
    pub fn is_exchange(self) -> bool {
        self.0 & 7 == EXCHANGE
    }

    /// The second of the [two commands](crate::two_commands) of the call that this message began.
    pub(crate) fn second_half(self) -> Message {
        let form = if self.command() == Command::Set { EXPIRE } else { DEL };
        Message(form | u16::from(self.generation()) << 8)
    }

    /// Whether it is a [`second_half`](Self::second_half), or the reply to one.
    pub(crate) fn is_second_half(self) -> bool {
        matches!(self.0 & 7, EXPIRE | DEL)
    }

    /// Whether it is the `SET` of an earlier try, whose reply nobody reads.
    #[inline]
    pub(crate) fn is_abandoned(self) -> bool {
        self.0 & 7 == ABANDONED_SET
    }

    #[inline]
    pub fn command(self) -> Command {
        COMMANDS[usize::from(self.0 & 7)]
    }

    /// The number of the lease that sent the command.
    #[inline]
    pub fn generation(self) -> u8 {
        (self.0 >> 8) as u8
    }

    /// The reply, if the node has run the command.
    #[inline]
    pub fn answer(self) -> Option<Answer> {
        let state = (self.0 >> 3) & 7;
        (state > 0).then(|| ANSWERS[usize::from(state - 1)])
    }

    /// How many connections ago it was sent; 0 for the current one.
    #[inline]
    pub fn age(self) -> u8 {
        ((self.0 >> 6) & 3) as u8
    }

    #[inline]
    fn answered(self, answer: Answer) -> Message {
        Message(self.0 & !ANSWER | (answer as u16 + 1) << 3)
    }

    #[inline]
    fn aged(self) -> Message {
        let age = (self.0 >> 6 & 3) + 1;
        Message(self.0 & !(3 << 6) | age.min(OLDEST) << 6)
    }
}

impl std::fmt::Debug for Message {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}/{}", self.command(), self.generation())?;
        if self.age() > 0 {
            write!(f, " (stray)")?;
        }
        self.answer().map_or(Ok(()), |answer| write!(f, " -> {answer:?}"))
    }
}

/// The largest number of messages in transit between one client and one node.
pub const CAPACITY: usize = 8;

/// The state of the connection from a client to a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Link {
    /// Connected.
    #[default]
    Up,
    /// Connected, and the server has refused a release. The client will send it again.
    ReleaseRefused,
    /// The connection failed, and the server process is still the same.
    Down,
    /// The server crashed. The next connection will be to a new process.
    DownWithServer,
    /// Connected to the primary from before a planned failover.
    OldPrimary,
}

impl Link {
    #[inline]
    pub fn is_up(self) -> bool {
        matches!(self, Link::Up | Link::ReleaseRefused | Link::OldPrimary)
    }
}

/// The messages in transit between one client and one node, in the order of sending.
///
/// Commands of a failed connection stay here with a greater age. They are called *strays*: the node
/// may still run them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pipe {
    messages: [u16; CAPACITY],
    /// The state of the connection.
    pub link: Link,
}

/// Compares message by message, but without a loop.
impl Ord for Pipe {
    #[inline(always)]
    fn cmp(&self, other: &Pipe) -> Ordering {
        let (mine, theirs) = (self.bits(), other.bits());
        if mine == theirs {
            return self.link.cmp(&other.link);
        }
        let first = ((mine ^ theirs).trailing_zeros() / u16::BITS) as usize % CAPACITY;
        self.messages[first].cmp(&other.messages[first])
    }
}

impl PartialOrd for Pipe {
    #[inline]
    fn partial_cmp(&self, other: &Pipe) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Hashes four messages at a time.
impl Hash for Pipe {
    #[inline(always)]
    fn hash<H: Hasher>(&self, state: &mut H) {
        let bits = self.bits();
        state.write_u64(bits as u64);
        state.write_u64((bits >> 64) as u64);
        state.write_u8(self.link as u8);
    }
}

impl Pipe {
    #[inline]
    pub fn len(&self) -> usize {
        // There are no gaps, so the last message gives the length.
        CAPACITY - (self.bits().leading_zeros() / u16::BITS) as usize
    }

    #[inline]
    fn bits(&self) -> u128 {
        self.messages.iter().rev().fold(0, |word, &bits| word << 16 | u128::from(bits))
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.messages[0] == 0
    }

    #[inline]
    pub fn get(&self, index: usize) -> Option<Message> {
        let bits = *self.messages.get(index)?;
        (bits != 0).then_some(Message(bits))
    }

    /// The messages, in the order of sending.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = Message> + '_ {
        self.messages.iter().take_while(|&&bits| bits != 0).map(|&bits| Message(bits))
    }

    /// Whether this command of lease `generation`, or its reply, is in transit on the current
    /// connection.
    #[inline]
    pub fn carries(&self, command: Command, generation: u8) -> bool {
        let wanted = Message::new(command, generation);
        self.iter().any(|message| message.0 & !ANSWER == wanted.0)
    }

    /// Adds a message. Returns false and drops it if the pipe is full.
    #[inline]
    #[must_use]
    pub fn push(&mut self, message: Message) -> bool {
        let end = self.len();
        if end == CAPACITY {
            return false;
        }
        self.messages[end] = message.0;
        true
    }

    #[inline]
    pub fn remove(&mut self, index: usize) {
        // A few moves in place are faster than a function call.
        for at in index + 1..CAPACITY {
            self.messages[at - 1] = self.messages[at];
        }
        self.messages[CAPACITY - 1] = 0;
    }

    /// Stores the node's reply in message `index`. Nobody receives the reply to a stray, so that
    /// one is removed.
    #[inline]
    pub fn answer(&mut self, index: usize, answer: Answer) {
        if let Some(message) = self.get(index) {
            if message.age() > 0 {
                self.remove(index);
            } else {
                self.messages[index] = message.answered(answer).0;
            }
        }
    }

    /// The replicas of the node have caught up, and confirm what it has run.
    pub fn confirm(&mut self) {
        for bits in self.messages.iter_mut().take_while(|bits| **bits != 0) {
            let message = Message(*bits);
            if message.answer() == Some(Answer::Unconfirmed) {
                *bits = message.answered(Answer::Done).0;
            }
        }
    }

    /// Whether the node may run message `index` next. With `ordered`, commands of one connection
    /// run in order; in a pool, they run in any order.
    #[inline]
    pub fn may_run(&self, index: usize, ordered: bool) -> bool {
        let Some(message) = self.get(index) else { return false };
        let blocks =
            |earlier: Message| earlier.answer().is_none() && earlier.age() == message.age();
        message.answer().is_none() && !(ordered && self.iter().take(index).any(blocks))
    }

    /// Whether the node may refuse message `index` next. A stray would only be lost.
    #[inline]
    pub fn may_refuse(&self, index: usize, ordered: bool) -> bool {
        self.may_run(index, ordered) && self.get(index).is_some_and(|message| message.age() == 0)
    }

    /// Whether the client may receive the reply in message `index` next.
    #[inline]
    pub fn may_arrive(&self, index: usize, ordered: bool) -> bool {
        let Some(message) = self.get(index) else { return false };
        let precedes = |earlier: Message| earlier.age() == 0;
        message.answer().is_some() && !(ordered && self.iter().take(index).any(precedes))
    }

    /// The index of each message that [may run](Self::may_run) or [arrive](Self::may_arrive) next, and
    /// whether it is a reply. One pass finds them all.
    #[inline]
    pub fn deliverable(&self, ordered: bool) -> impl Iterator<Item = (u8, bool)> + '_ {
        // By age: the connections with an earlier message, and with one that has not run.
        let (mut used, mut waiting) = (0u8, 0u8);
        self.iter().zip(0..).filter_map(move |(message, index)| {
            let is_reply = message.answer().is_some();
            let connection = 1 << message.age();
            let is_blocked = if is_reply { used & 1 } else { waiting & connection } != 0;
            used |= connection;
            waiting |= if is_reply { 0 } else { connection };
            (!(ordered && is_blocked)).then_some((index, is_reply))
        })
    }

    /// The connection fails. Replies are lost; commands that have not run become strays.
    pub fn reset(&mut self) {
        self.link = Link::Down;
        self.retain(|message| message.answer().is_none());
        for bits in self.messages.iter_mut().take_while(|bits| **bits != 0) {
            *bits = Message(*bits).aged().0;
        }
    }

    /// The client stops waiting for its `SET`s. They keep their place, and may still run.
    pub(crate) fn abandon_sets(&mut self) {
        for bits in self.messages.iter_mut().take_while(|bits| **bits != 0) {
            let message = Message(*bits);
            if message.command() == Command::Set && message.age() == 0 {
                *bits = *bits & !7 | ABANDONED_SET;
            }
        }
    }

    /// Whether the client library may send message `index` again.
    pub fn may_resend(&self, index: usize) -> bool {
        let is_awaited = |message: Message| message.age() == 0 && !message.is_abandoned();
        self.get(index).is_some_and(is_awaited) && self.len() < CAPACITY
    }

    /// The client library stops waiting for the reply to message `index` and sends the command
    /// again. The first one becomes a stray.
    pub fn resend(&mut self, index: usize) {
        let Some(message) = self.get(index) else { return };
        if message.answer().is_some() {
            self.remove(index);
        } else {
            self.messages[index] = message.0 | OLDEST << 6;
        }
        let again = Message(message.0 & !ANSWER);
        let _ = self.push(again);
    }

    /// The server crashes: all messages are lost.
    pub fn die(&mut self) {
        *self = Pipe { link: Link::DownWithServer, ..Pipe::default() };
    }

    /// Runs message `index`, a `CLIENT KILL ID`: commands on connections older than its own are
    /// removed. Returns whether there were any, and the new index of the message.
    pub fn kill_older(&mut self, index: usize) -> (bool, usize) {
        let age = self.get(index).map_or(0, Message::age);
        let older = |message: &Message| message.age() > age;
        let removed_before = self.iter().take(index).filter(older).count();
        let before = self.len();
        self.retain(|message| message.age() <= age);
        (self.len() < before, index - removed_before)
    }

    /// Sorts the messages. In a pool, their order has no effect, so the checker merges states that
    /// differ only in it.
    #[inline]
    pub fn sort(&mut self) {
        // A step moves at most one message, and the rest is in order.
        for end in 1..self.len() {
            let mut at = end;
            while at > 0 && self.messages[at - 1] < self.messages[at] {
                self.messages.swap(at - 1, at);
                at -= 1;
            }
        }
    }

    fn retain(&mut self, keep: impl Fn(Message) -> bool) {
        let mut kept = 0;
        for index in 0..self.len() {
            let bits = self.messages[index];
            if keep(Message(bits)) {
                self.messages[kept] = bits;
                kept += 1;
            }
        }
        self.messages[kept..].fill(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pipe(commands: &[Command]) -> Pipe {
        let mut pipe = Pipe::default();
        for &command in commands {
            assert!(pipe.push(Message::new(command, 1)));
        }
        pipe
    }

    #[test]
    fn a_message_returns_its_parts() {
        for command in COMMANDS {
            for answer in ANSWERS {
                let message = Message::new(command, 200).aged().answered(answer);
                assert_eq!(message.command(), command);
                assert_eq!(message.generation(), 200);
                assert_eq!(message.answer(), Some(answer));
                assert_eq!(message.age(), 1);
            }
        }
    }

    #[test]
    fn one_connection_keeps_order_and_a_pool_does_not() {
        let mut pipe = pipe(&[Command::Set, Command::Release]);
        assert!(pipe.may_run(0, true) && !pipe.may_run(1, true));
        assert!(pipe.may_run(1, false));
        pipe.answer(1, Answer::Missing);
        assert!(pipe.may_arrive(1, false) && !pipe.may_arrive(1, true));
    }

    #[test]
    fn strays_run_in_order_but_independently_of_the_new_connection() {
        let mut pipe = pipe(&[Command::Set, Command::Extend]);
        pipe.reset();
        assert!(pipe.push(Message::new(Command::Kill, 1)));
        assert!(pipe.may_run(0, true) && !pipe.may_run(1, true) && pipe.may_run(2, true));
        pipe.answer(0, Answer::Done);
        assert_eq!(pipe.len(), 2, "nobody receives the reply to a stray");
        assert_eq!(pipe.kill_older(1), (true, 0));
        assert_eq!(pipe.len(), 1);
        assert_eq!(pipe.kill_older(0), (false, 0));
    }

    #[test]
    fn a_kill_affects_only_connections_older_than_its_own() {
        let mut pipe = pipe(&[Command::Set]);
        pipe.reset();
        assert!(pipe.push(Message::new(Command::Kill, 1)));
        assert!(pipe.push(Message::new(Command::Set, 2)));
        pipe.reset();
        assert!(pipe.push(Message::new(Command::Kill, 2)));
        let (any, at) = pipe.kill_older(1);
        pipe.answer(at, Answer::Done);
        assert_eq!((any, pipe.len()), (true, 2));
        assert!(pipe.may_run(0, true) && pipe.get(1).unwrap().answer().is_none());
        assert_eq!(pipe.kill_older(1), (true, 0));
    }

    #[test]
    fn a_full_pipe_rejects_messages() {
        let mut pipe = pipe(&[Command::Set; CAPACITY]);
        assert!(!pipe.push(Message::new(Command::Set, 1)));
        assert_eq!(pipe.len(), CAPACITY);
    }
}
