//! The steps of the model, with a text form that can be parsed again:
//!
//! ```text
//! start c0          c0 starts to acquire the lock    choose c0        its renewer wakes up
//! tick c0           c0's timer fires                 check c0         ... reads the held flag
//! stop c0           c0 stops                         send c0          ... sends the renewal
//! timeout c0        a round of c0 times out          quit c0          ... ends
//! unlock c0         c0's main task releases          stall c0         ... is not scheduled
//! take c0, drop c0  ... takes or drops the mutex     enter c0         ... takes the mutex
//! cancel c0         ... sets the cancel flag         leave c0         ... drops it
//! join c0           ... has waited for the renewer   abort c0         c0 stops after a failure
//! retry c0          ... tries again with its token   clock c0         its renewer reads the clock
//! handover c0       c0 hands its lease over          adopt c1         c1 starts with the ticket
//! run c0 n1 #0      n1 runs message 0 from c0        reply c0 n1 #0   c0 receives its reply
//! reset c0 n1       the connection fails             connect c0 n1    c0 reconnects to n1
//! crash n1          n1 crashes, and keeps its data   restart n1       n1 restarts
//! amnesia n1        n1 crashes, and loses its data
//! replicate n1      n1's replicas get its data       failover n1      one of them takes over
//! promote n1        one becomes a second primary     follow c0 n1     c0 leaves the old primary
//! refusal c0 n1 #0  n1 replies to it with an error
//! pause c0          c0's process is paused           resume c0        c0's process resumes
//! resend c0 n1 #0   c0's library sends it again      scripts n1       n1 loses its scripts
//! rival c0 n1 #0    n1 runs it on a rival's key      load n1          a rival loads them
//! heal c1           all faults end, and only c1 keeps running
//! advance n 1 1 1 c 1 1                              each clock moves by its own amount
//! ```

use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

mod text;

pub use text::ParseStepError;

/// A step of the model. `I` is the type of clocks, `N` the number of nodes, `C` that of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step<I, const N: usize, const C: usize> {
    /// A client starts to acquire the lock.
    Start(u8),
    /// A deadline of a client is handled (only with the library's state machine).
    Tick(u8),
    /// The user of a client stops the lease.
    Stop(u8),
    /// A task of a [`TaskClient`](crate::task_client::TaskClient) runs.
    Task(u8, TaskMove),
    /// A renewer that has woken up is not scheduled for a while.
    Stall(u8),
    /// The process of a client is paused. Its clock keeps running.
    Pause(u8),
    /// The process of a client resumes.
    Resume(u8),
    /// A node runs a command.
    Run {
        /// The client that sent it.
        client: u8,
        node: u8,
        /// The index of the message between this client and node.
        index: u8,
    },
    /// A client receives a reply.
    Reply {
        /// The client that sent it.
        client: u8,
        node: u8,
        /// The index of the message between this client and node.
        index: u8,
    },
    /// A connection fails.
    Reset { client: u8, node: u8 },
    /// A client reconnects to a node.
    Connect { client: u8, node: u8 },
    /// A server crashes.
    Crash {
        node: u8,
        /// Whether the server keeps its data.
        keeps: bool,
    },
    /// A server restarts.
    Restart(u8),
    /// A client library stops waiting for a reply and sends the command again.
    Resend {
        /// The client that sent it.
        client: u8,
        node: u8,
        /// The index of the message between this client and node.
        index: u8,
    },
    /// A server loses its script cache.
    LoseScripts(u8),
    /// All faults end, and all clients but this one stop for good. From then on, every message is
    /// delivered before time passes.
    Heal(u8),
    /// Time passes. Each clock moves by its own amount.
    Advance {
        /// The nodes' wall clocks.
        nodes: [I; N],
        /// The clients' clocks.
        clients: [I; C],
    },
    /// All replicas of a server receive its data.
    Replicate(u8),
    /// A server fails, and a replica takes over.
    FailOver(u8),
    /// A node replies to a command with an error, instead of running it.
    Refuse {
        /// The client that sent it.
        client: u8,
        node: u8,
        /// The index of the message between this client and node.
        index: u8,
    },
    /// A replica becomes a primary, and the old primary keeps running.
    Promote(u8),
    /// A client learns of a promotion, and closes its connection to the old primary.
    Follow { client: u8, node: u8 },
    /// A node runs a command while it stores the value of a [rival](crate::rivals).
    MeetRival {
        /// The client that sent it.
        client: u8,
        node: u8,
        /// The index of the message between this client and node.
        index: u8,
    },
    /// A rival loads the scripts that a server has lost.
    LoadScripts(u8),
    /// The user of a client hands the lease over.
    HandOver(u8),
    /// A client starts to adopt the last [ticket](crate::tickets).
    Adopt(u8),
}

impl<I, const N: usize, const C: usize> Step<I, N, C> {
    /// The client that takes the step or whose message it is about, if any.
    pub fn client(&self) -> Option<u8> {
        match *self {
            Step::Start(client)
            | Step::Tick(client)
            | Step::Stop(client)
            | Step::HandOver(client)
            | Step::Adopt(client)
            | Step::Task(client, _)
            | Step::Stall(client)
            | Step::Pause(client)
            | Step::Resume(client)
            | Step::Run { client, .. }
            | Step::Reply { client, .. }
            | Step::Reset { client, .. }
            | Step::Connect { client, .. }
            | Step::Resend { client, .. }
            | Step::Refuse { client, .. }
            | Step::Follow { client, .. }
            | Step::MeetRival { client, .. }
            | Step::Heal(client) => Some(client),
            Step::Crash { .. }
            | Step::Restart(_)
            | Step::FailOver(_)
            | Step::Promote(_)
            | Step::Replicate(_)
            | Step::LoseScripts(_)
            | Step::LoadScripts(_)
            | Step::Advance { .. } => None,
        }
    }
}

/// A step of a task of a [`TaskClient`](crate::task_client::TaskClient).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[derive(IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum TaskMove {
    /// A round times out.
    Timeout,
    /// The main task sends the releases.
    Unlock,
    /// The renewer's timer fires.
    #[strum(serialize = "choose")]
    WakeUp,
    /// The renewer reads the held flag.
    Check,
    /// The renewer sends the renewal.
    Send,
    /// The renewer sees the cancel flag and ends.
    Quit,
    /// The main task sets the cancel flag.
    Cancel,
    /// The main task's wait for the renewer returns.
    Join,
    /// The main task takes the mutex.
    #[strum(serialize = "take")]
    TakeMutex,
    /// The main task drops the mutex.
    #[strum(serialize = "drop")]
    DropMutex,
    /// The renewer takes the mutex.
    #[strum(serialize = "enter")]
    RenewerTakesMutex,
    /// The renewer drops the mutex.
    #[strum(serialize = "leave")]
    RenewerDropsMutex,
    /// The main task gives up its work after a failed renewal.
    Abort,
    /// The library tries again to acquire the lock, with the same token.
    Retry,
    /// The renewer compares its clock with the end of the lease.
    #[strum(serialize = "clock")]
    CheckDeadline,
}

impl TaskMove {
    /// Its word in traces.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The steps within a turn of the renewer. It can stall before each.
    pub const OF_TURN: [TaskMove; 5] = [
        Self::Check,
        Self::Send,
        Self::RenewerTakesMutex,
        Self::RenewerDropsMutex,
        Self::CheckDeadline,
    ];
}
