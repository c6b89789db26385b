//! Carries commands to the nodes, and handles a connection that fails.

use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use leasehold::testing::{Process, TestResult};
use redis::aio::MultiplexedConnection;
use redis::{Cmd, RedisResult};
use tokio::sync::{mpsc, oneshot};

use crate::observation::Reply;
use crate::parse::{Connection, OnDisconnect};
use crate::run::Run;

struct Request {
    command: Cmd,
    /// Dropping it gives the caller an error.
    caller: oneshot::Sender<Reply>,
}

type Queue = mpsc::UnboundedSender<Request>;

/// The connections of one client.
pub(crate) struct Connections {
    run: Arc<Run>,
    process: Process,
    /// One for each node, or none with a pool.
    single: Vec<Queue>,
}

impl Connections {
    pub(crate) fn new(run: &Arc<Run>, process: &Process) -> Connections {
        let count = match run.description.calls.connection {
            Connection::Pool => 0,
            Connection::Single => run.description.nodes,
        };
        let single = (0..count).map(|_| open(run, process)).collect();
        Connections { run: Arc::clone(run), process: process.clone(), single }
    }

    /// Queues the command at once, so a single connection keeps the order of these calls. It may run
    /// even if the receiver is dropped, but is then not sent again.
    pub(crate) fn send(&self, node: usize, command: Cmd) -> oneshot::Receiver<Reply> {
        let queue = self.single.get(node).cloned();
        let queue = queue.unwrap_or_else(|| open(&self.run, &self.process));
        let (caller, reply) = oneshot::channel();
        let _ = queue.send(Request { command, caller });
        reply
    }
}

fn open(run: &Arc<Run>, process: &Process) -> Queue {
    let (queue, requests) = mpsc::unbounded_channel();
    run.spawn(process, serve(Arc::clone(run), process.clone(), requests));
    queue
}

/// Writes requests in order, without waiting for earlier replies, until its queue is dropped.
async fn serve(
    run: Arc<Run>,
    process: Process,
    mut requests: mpsc::UnboundedReceiver<Request>,
) -> TestResult {
    let mut again = Vec::new();
    loop {
        let mut redis = process.redis().await;
        // Longer than any run: the calls have timeouts of their own.
        redis.set_response_timeout(run.description.longest_wait() * 100);
        let mut under_way: FuturesOrdered<_> =
            again.drain(..).map(|request| ask(redis.clone(), request)).collect();
        let mut is_broken = false;
        while !(is_broken && under_way.is_empty()) {
            tokio::select! {
                biased;
                Some((request, result)) = under_way.next() => match result {
                    Ok(reply) => drop(request.caller.send(reply)),
                    // The server has rejected the command, which is a mistake of this program.
                    Err(error) if error.code().is_some() => return Err(error.into()),
                    Err(_) => {
                        is_broken = true;
                        again.push(request);
                    }
                },
                Some(request) = requests.recv(), if !is_broken => {
                    under_way.push_back(ask(redis.clone(), request));
                }
                else => return Ok(()),
            }
        }
        let resends = match run.description.calls.on_disconnect {
            OnDisconnect::Resend => true,
            OnDisconnect::Fail => false,
            // Open: which of the two, for each connection that fails.
            OnDisconnect::Either => run.one_in(2),
        };
        again.retain(|request| resends && !request.caller.is_closed());
    }
}

async fn ask(mut redis: MultiplexedConnection, request: Request) -> (Request, RedisResult<Reply>) {
    let result = request.command.query_async(&mut redis).await;
    (request, result.map(|(effect, entry): (String, usize)| Reply::new(&effect, entry)))
}
