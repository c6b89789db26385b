//! Follows every message from sending to reply.

use leasehold_world::{MessageTags, Step, Transition};

use crate::scene::{Execution, Message};
use crate::words::{request_name, result_text};

/// All messages so far, and which of them are in transit.
#[derive(Clone, Debug)]
pub(crate) struct MessageTracker<const N: usize, const C: usize> {
    messages: Vec<Message>,
    /// Indices into `messages`.
    in_transit: MessageTags<Option<usize>, N, C>,
}

impl<const N: usize, const C: usize> MessageTracker<N, C> {
    pub(crate) fn new() -> Self {
        MessageTracker { messages: Vec::new(), in_transit: MessageTags::default() }
    }

    /// Records a transition, number `index` of the trace. Returns the index of the message that it
    /// delivers.
    pub(crate) fn follow<I>(
        &mut self,
        index: usize,
        transition: &Transition<I, N, C>,
    ) -> Option<usize> {
        let Transition { step, effects, before, after, .. } = transition;
        let sent_before: Vec<usize> = self.in_transit.iter().flatten().collect();
        let mut delivered = None;
        if let Step::Run { client, node, index: place }
        | Step::MeetRival { client, node, index: place }
        | Step::Reply { client, node, index: place } = *step
            && let Some(number) = *self.in_transit.get(client, node, place.into())
        {
            let message = &mut self.messages[number];
            delivered = Some(number);
            let current = after.clients[usize::from(client)].generation;
            match effects.executed {
                Some(executed) => {
                    message.execution = Some(Execution {
                        step: index,
                        answer: executed.answer,
                        result: result_text(executed, transition),
                        at_old_primary: executed.at_old_primary,
                        stray: executed.stray,
                        outdated: message.generation != current,
                    });
                }
                None => message.replied = Some(index),
            }
        }
        self.in_transit.prepare(before, step);
        for number in sent_before {
            let message = &mut self.messages[number];
            // Nobody receives the reply to a stray.
            let is_over = message.replied.is_some()
                || message.execution.is_some_and(|execution| execution.stray);
            if !is_over && !self.in_transit.iter().any(|tag| tag == Some(number)) {
                message.dropped = Some(index);
            }
        }
        for (pipes, client) in after.pipes.iter().zip(0..) {
            for (pipe, node) in pipes.iter().zip(0..) {
                for (place, message) in pipe.iter().enumerate() {
                    let number = self.in_transit.get(client, node, place);
                    if number.is_none() {
                        *number = Some(self.messages.len());
                        self.messages.push(Message {
                            client,
                            node,
                            command: message.command(),
                            verb: request_name(effects, message.command()),
                            generation: message.generation(),
                            sent: index,
                            execution: None,
                            replied: None,
                            dropped: None,
                        });
                    }
                }
            }
        }
        delivered
    }

    /// Returns all messages in sending order.
    pub(crate) fn into_messages(self) -> Vec<Message> {
        self.messages
    }
}
