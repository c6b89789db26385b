//! The commands of the program, each with its reply and its lines of `MONITOR`.

use std::collections::BTreeMap;

use leasehold_history::monitor::{Item, Parser, write};
use leasehold_history::words::key_name;
use leasehold_history::{Reply, Request};
use leasehold_program_tester::kept::{self, Exchange};
use leasehold_program_tester::{Micros, Traffic};
use leasehold_test_servers::proxy::resp;
use redis::Value;

pub(super) type Words = Vec<Vec<u8>>;

/// What the runtime itself sends, apart from probes.
const OWN_VERBS: [&str; 6] = ["COMMAND", "SELECT", "DEL", "RESTORE", "SCRIPT", "DISCARD"];

/// One command. Those of a transaction have the times of its `EXEC`.
#[derive(Clone, Debug)]
pub(super) struct Command {
    pub(super) node: usize,
    /// The address of its connection.
    pub(super) client: String,
    pub(super) database: u32,
    pub(super) words: Words,
    /// That of its request in the event log.
    pub(super) arrived: Micros,
    pub(super) sent: Micros,
    pub(super) reply: Option<(Micros, Reply)>,
    /// When it ran, and what the server has printed for it and its calls. `None` if it has not run.
    pub(super) shown: Option<(Micros, Vec<String>)>,
}

impl Command {
    /// The words of its script's calls.
    pub(super) fn calls(&self) -> impl Iterator<Item = Words> {
        let lines = self.shown.iter().flat_map(|(_, lines)| &lines[1..]);
        lines.filter_map(|line| Some(parse(line)?.1))
    }
}

/// The word of a command that is the key of a request.
pub(super) fn key_in<'a>(command: &'a Command, request: &kept::Request) -> Option<&'a Vec<u8>> {
    let is_key =
        |word: &&Vec<u8>| key_name(&String::from_utf8_lossy(word), request.database) == request.key;
    command.words.iter().find(is_key)
}

/// The commands of a request in the event log that name its key. A transaction may have several.
pub(super) fn sent_for<'a>(
    request: &kept::Request,
    all: &'a [Command],
) -> impl Iterator<Item = &'a Command> {
    all.iter().filter(|command| {
        (command.node, command.arrived) == (request.node, request.arrived)
            && key_in(command, request).is_some()
    })
}

/// What `MONITOR` prints for a command and its calls.
pub(super) fn lines(at: Micros, client: &str, database: u32, commands: &[Words]) -> Vec<String> {
    let mut request = Request::default();
    request.at = at;
    request.client.extend(client.bytes());
    commands.iter().for_each(|words| request.push(database, words));
    // A server does not escape apostrophes.
    let text = write(&request, |_, _, word| word.to_vec()).replace("\\'", "'");
    text.lines().map(str::to_owned).collect()
}

pub(super) fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

pub(super) fn of(traffic: &Traffic) -> Result<Vec<Command>, String> {
    let mut commands = Vec::new();
    let mut transactions: BTreeMap<(usize, u32), Vec<Command>> = BTreeMap::new();
    for exchange in &traffic.exchanges {
        let value =
            exchange.reply.as_ref().and_then(|(_, bytes)| redis::parse_redis_value(bytes).ok());
        let command = command(exchange, value.as_ref());
        let connection = (exchange.copy, exchange.link);
        if matches!(&value, Some(Value::SimpleString(status)) if status == "QUEUED") {
            transactions.entry(connection).or_default().push(command);
            continue;
        }
        let queued = transactions.remove(&connection).unwrap_or_default();
        for (index, queued) in queued.into_iter().enumerate() {
            let own = match &value {
                Some(Value::Array(replies)) => replies.get(index),
                Some(error @ Value::ServerError(_)) => Some(error),
                // It was discarded, or a watched key has changed.
                Some(_) => continue,
                None => None,
            };
            commands.push(Command { words: queued.words, ..self::command(exchange, own) });
        }
        commands.push(command);
    }
    for (node, lines) in traffic.monitors.iter().enumerate() {
        let mut open: Vec<_> = commands.iter_mut().filter(|command| command.node == node).collect();
        for lines in lines.chunk_by(|_, next| source(next) == "lua") {
            attribute(lines, &mut open)?;
        }
    }
    Ok(commands)
}

fn command(exchange: &Exchange, reply: Option<&Value>) -> Command {
    Command {
        node: exchange.node,
        client: format!("10.0.{}.1:{}", exchange.copy, 10_000 + exchange.link % 50_000),
        database: exchange.database,
        words: exchange.words.clone(),
        arrived: exchange.arrived,
        sent: exchange.sent,
        reply: exchange.reply.as_ref().map(|(at, _)| *at).zip(reply.map(resp::reply)),
        shown: None,
    }
}

/// Gives lines to the command that has their words and was on its way at their time. On a unix socket, the
/// server has one name for all clients.
fn attribute(lines: &[String], open: &mut Vec<&mut Command>) -> Result<(), String> {
    let unknown = || format!("nobody has sent this line of MONITOR: {:.200}", lines[0]);
    let (at, words) = parse(&lines[0]).ok_or_else(unknown)?;
    let is_same = |shown: (&Vec<u8>, &Vec<u8>)| shown.0 == shown.1 || shown.0 == b"(redacted)";
    let replied = |command: &Command| command.reply.as_ref().map_or(Micros::MAX, |(at, _)| *at);
    let sent = open.iter().take_while(|command| command.sent <= at).enumerate();
    let senders = sent.filter(|(_, command)| {
        at <= replied(command)
            && command.words.len() == words.len()
            && words.iter().zip(&command.words).all(is_same)
    });
    // Two copies may send the same words at once.
    let Some((sender, _)) = senders.min_by_key(|(_, command)| replied(command)) else {
        let is_own = OWN_VERBS.iter().any(|verb| words[0] == verb.as_bytes());
        return if is_own { Ok(()) } else { Err(unknown()) };
    };
    let command = open.remove(sender);
    let mut lines = lines.to_vec();
    lines[0] = lines[0].replacen(source(&lines[0]), &command.client, 1);
    command.shown = Some((at, lines));
    Ok(())
}

/// The client of a line, or `lua`.
fn source(line: &str) -> &str {
    line.split(' ').nth(2).unwrap_or_default().trim_end_matches(']')
}

/// The time and the words of a line.
fn parse(line: &str) -> Option<(Micros, Words)> {
    let mut parsed = None;
    let mut sink = |item: Item<'_>| {
        if let Item::Request(request) = item {
            let words = request.commands().flat_map(|command| command.words().map(<[u8]>::to_vec));
            parsed = Some((request.at, words.collect()));
        }
    };
    let mut parser = Parser::default();
    // Alone, the call of a script would be skipped.
    parser.line(line.replacen(source(line), "client", 1).as_bytes(), &mut sink);
    parser.flush(&mut sink);
    parsed
}
