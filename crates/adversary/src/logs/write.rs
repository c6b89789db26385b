//! The logs of one server.

use leasehold_history::monitor::write;
use leasehold_history::{Recorder, Request};

use super::commands::Command;
use crate::trace::{Micros, SECOND};

/// The tokens of a test are no secret, and equal ones must have equal hashes on all servers.
const SALT: u128 = 0;

/// The traffic of one server, in three forms.
#[derive(Clone, Debug)]
pub struct ServerLogs {
    /// As `redis-cli monitor` prints it.
    pub monitor: String,
    /// All commands with their replies, and nothing hashed.
    pub raw: String,
    /// As `proxy --save` records it.
    pub recording: String,
}

/// The run has ended at `until`.
pub(super) fn logs(commands: &[&Command], until: Micros) -> ServerLogs {
    let mut shown: Vec<_> = commands.iter().filter_map(|command| command.shown.as_ref()).collect();
    shown.retain(|(at, _)| *at <= until);
    shown.sort_by_key(|(at, _)| *at);
    let mut monitor = "OK\n".to_owned();
    monitor.extend(shown.iter().flat_map(|(_, lines)| lines).flat_map(|line| [line, "\n"]));
    monitor += &format!("{}.{:06} [0 10.0.0.3:10000] \"PING\"\n", until / SECOND, until % SECOND);

    let sent = commands.iter().filter(|command| command.sent <= until);
    let mut requests: Vec<Request> = sent.map(|command| request(command, until)).collect();
    requests.sort_by_key(|request| request.at);
    let raw = requests.iter().map(|request| write(request, |_, _, word| word.to_vec())).collect();
    let mut recorder = Recorder::new(SALT, Vec::new());
    requests.into_iter().for_each(|request| recorder.request(request));
    ServerLogs { monitor, raw, recording: Recorder::header() + &recorder.finish(until) }
}

fn request(command: &Command, until: Micros) -> Request {
    let mut request = Request::default();
    let reply = command.reply.clone().filter(|(at, _)| *at <= until);
    request.at = reply.as_ref().map_or(until, |(at, _)| *at);
    request.leeway = request.at - command.sent;
    request.reply = reply.map(|(_, reply)| reply);
    request.client.extend(command.client.bytes());
    request.push(command.database, &command.words);
    request
}
