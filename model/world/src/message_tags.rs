//! Data attached to messages, without being part of the state.

use leasehold_protocol::Command;

use crate::message::{CAPACITY, Message};
use crate::step::Step;
use crate::world::World;

/// A tag for every message in transit. A message keeps its tag when its index changes. A new
/// message has the default tag.
#[derive(Clone, Copy, Debug)]
pub struct MessageTags<T, const N: usize, const C: usize>([[[T; CAPACITY]; N]; C]);

impl<T: Copy + Default, const N: usize, const C: usize> Default for MessageTags<T, N, C> {
    fn default() -> Self {
        MessageTags([[[T::default(); CAPACITY]; N]; C])
    }
}

impl<T: Copy + Default, const N: usize, const C: usize> MessageTags<T, N, C> {
    /// The tag of message `index` between `client` and `node`.
    pub fn get(&mut self, client: u8, node: u8, index: usize) -> &mut T {
        &mut self.0[usize::from(client)][usize::from(node)][index]
    }

    /// The tags of all messages in transit, and default tags.
    pub fn iter(&self) -> impl Iterator<Item = T> + '_ {
        self.0.iter().flatten().flatten().copied()
    }

    /// Updates the tags for a step that is about to be applied to `world`.
    pub fn prepare<I>(&mut self, world: &World<I, N, C>, step: &Step<I, N, C>) {
        match *step {
            Step::Run { client, node, index } | Step::MeetRival { client, node, index } => {
                let pipe = &world.pipes[usize::from(client)][usize::from(node)];
                if let Some(run) = pipe
                    .get(index.into())
                    .filter(|run| run.age() > 0 || run.command() == Command::Kill)
                {
                    // `CLIENT KILL` removes the commands of older connections. A stray is removed
                    // when it runs, because nobody receives its reply.
                    let killed = |message: Message| {
                        run.command() == Command::Kill && message.age() > run.age()
                    };
                    self.retain(world, client, node, |at, message| {
                        !killed(message) && (run.age() == 0 || at != usize::from(index))
                    });
                }
            }
            Step::Reply { client, node, index } => {
                self.retain(world, client, node, |at, _| at != usize::from(index));
            }
            Step::Reset { client, node } => {
                self.retain(world, client, node, |_, message| message.answer().is_none());
            }
            Step::Crash { node, .. } | Step::FailOver(node) => {
                (0..C as u8).for_each(|client| self.retain(world, client, node, |_, _| false));
            }
            Step::Follow { client, node } => self.retain(world, client, node, |_, _| false),
            Step::Resend { client, node, index } => {
                self.retain(world, client, node, |at, message| {
                    message.answer().is_none() || at != usize::from(index)
                });
            }
            Step::Start(_)
            | Step::Tick(_)
            | Step::Stop(_)
            | Step::HandOver(_)
            | Step::Adopt(_)
            | Step::Task(..)
            | Step::Stall(_)
            | Step::Pause(_)
            | Step::Resume(_)
            | Step::Connect { .. }
            | Step::Restart(_)
            | Step::Replicate(_)
            | Step::Promote(_)
            | Step::Refuse { .. }
            | Step::LoseScripts(_)
            | Step::LoadScripts(_)
            | Step::Heal(_)
            | Step::Advance { .. } => {}
        }
    }

    /// Removes the tags of the messages for which `keeps` returns false.
    fn retain<I>(
        &mut self,
        world: &World<I, N, C>,
        client: u8,
        node: u8,
        keeps: impl Fn(usize, Message) -> bool,
    ) {
        let pipe = &world.pipes[usize::from(client)][usize::from(node)];
        let tags = &mut self.0[usize::from(client)][usize::from(node)];
        let mut kept = 0;
        for (at, message) in pipe.iter().enumerate() {
            if keeps(at, message) {
                tags[kept] = tags[at];
                kept += 1;
            }
        }
        tags[kept..].fill(T::default());
    }
}
