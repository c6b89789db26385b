//! The logs of one run, in all forms.

use leasehold_history::monitor::write;
use leasehold_history::{HiddenKeys, Recorder, Reply, Request};
use leasehold_program_tester::{Micros, Traffic};

use super::commands::{Command, lines};

/// The tokens of a test are no secret, and equal ones must have equal hashes on all servers.
const SALT: u128 = 0;
/// The address of what the runtime sends.
const RUNTIME: &str = "10.0.0.3:10000";

/// The path and the text of each log. `loaded` are the scripts that the servers had from the start.
pub(super) fn files(
    traffic: &Traffic,
    loaded: &[&Vec<u8>],
    commands: &[Command],
) -> Vec<(String, String)> {
    let mut files = Vec::new();
    for node in 0..traffic.monitors.len() {
        let loads: Vec<_> = loaded.iter().map(|script| load(node, traffic.epoch, script)).collect();
        let own =
            commands.iter().filter(|command| command.node == node && command.sent <= traffic.until);
        let all: Vec<_> = loads.iter().chain(own).collect();
        let cached = &all[loads.len()..];
        let raw = requests(&all, traffic)
            .into_iter()
            .map(|request| write(&request, |_, _, word| word.to_vec()));
        let forms = [
            ("monitor", monitor(&all, traffic)),
            ("recording", recording(&all, traffic)),
            ("monitor-cached", monitor(cached, traffic)),
            ("recording-cached", recording(cached, traffic)),
            ("raw", raw.collect()),
        ];
        files.extend(forms.map(|(form, text)| (format!("{form}/node{node}.log"), text)));
    }
    files
}

fn load(node: usize, at: Micros, script: &[u8]) -> Command {
    let words = vec![b"SCRIPT".to_vec(), b"LOAD".to_vec(), script.to_vec()];
    let digest = sha1_smol::Sha1::from(script).digest().to_string();
    Command {
        node,
        client: RUNTIME.to_owned(),
        database: 0,
        arrived: 0,
        sent: at,
        reply: Some((at, Reply::Value(digest.into_bytes()))),
        shown: Some((at, lines(at, RUNTIME, 0, std::slice::from_ref(&words)))),
        words,
    }
}

/// As `redis-cli monitor` prints them.
fn monitor(commands: &[&Command], traffic: &Traffic) -> String {
    let mut shown: Vec<_> = commands.iter().filter_map(|command| command.shown.as_ref()).collect();
    shown.retain(|(at, _)| *at <= traffic.until);
    shown.sort_by_key(|(at, _)| *at);
    let end = lines(traffic.until, RUNTIME, 0, &[vec![b"PING".to_vec()]]);
    let all = shown.iter().flat_map(|(_, lines)| lines).chain(&end);
    ["OK"].into_iter().chain(all.map(String::as_str)).flat_map(|line| [line, "\n"]).collect()
}

/// As `proxy --save` records them.
fn recording(commands: &[&Command], traffic: &Traffic) -> String {
    let mut recorder = Recorder::new(SALT, Vec::new());
    recorder.start(traffic.epoch);
    requests(commands, traffic).into_iter().for_each(|request| recorder.request(request));
    let (lines, locks) = recorder.finish(traffic.until);
    Recorder::header() + &HiddenKeys::new(SALT, &[]).readable(locks).revealed(&lines)
}

/// In the order of their replies.
fn requests(commands: &[&Command], traffic: &Traffic) -> Vec<Request> {
    let request = |command: &&Command| {
        let mut request = Request::default();
        let reply = command.reply.clone().filter(|(at, _)| *at <= traffic.until);
        request.at = reply.as_ref().map_or(traffic.until, |(at, _)| *at);
        request.leeway = request.at - command.sent;
        request.reply = reply.map(|(_, reply)| reply);
        request.client.extend(command.client.bytes());
        request.push(command.database, &command.words);
        request
    };
    let mut requests: Vec<Request> = commands.iter().map(request).collect();
    requests.sort_by_key(|request| request.at);
    requests
}
