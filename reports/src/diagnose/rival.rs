//! The commands by which another instance of the program would have done what the runtime does with `RESTORE`.

use leasehold_history::Reply;
use leasehold_program_tester::kept::{self, Effect, Events, MS, Rival};
use leasehold_program_tester::{Lock, Micros, SECOND};

use super::LoggedRun;
use super::commands::{Command, Words, is, key_in, lines, sent_for};

/// The TTL of a rival who stays.
const DAY: Micros = 86_400 * SECOND;
/// Words that a TTL follows: as options, and as commands. With its unit, and whether it is a deadline.
const TTLS: [(&str, &[&str], Micros, bool); 4] = [
    ("PX", &["PEXPIRE", "PSETEX"], MS, false),
    ("EX", &["EXPIRE", "SETEX"], SECOND, false),
    ("PXAT", &["PEXPIREAT"], MS, true),
    ("EXAT", &["EXPIREAT"], SECOND, true),
];

/// The lease of an undisturbed run whose key is restored for the rival.
pub(super) struct Instance {
    key: Vec<u8>,
    /// With the command that sets the first TTL, if that is another.
    acquisition: Vec<Command>,
    release: Vec<Command>,
}

impl Instance {
    pub(super) fn find(lock: &Lock, runs: &[LoggedRun<'_>]) -> Result<Instance, String> {
        let has_dump = |(_, request): &(Micros, &kept::Request)| request.dump == lock.rival;
        let found = runs.iter().find_map(|run| {
            let mut requests = run.log.requests();
            Some((&run.commands, requests.find(has_dump)?.1, requests))
        });
        let (all, first, later) = found.ok_or("no undisturbed run has the rival's key")?;
        let later = later.map(|(_, request)| request);
        let later =
            later.filter(|request| (request.node, &request.key) == (first.node, &first.key));
        let sent = |request| {
            sent_for(request, all).map(|command| as_if_cached(command, all)).collect::<Vec<_>>()
        };
        let mut effects = later.filter(|request| request.effect() != Effect::None).peekable();
        let arming = effects.next_if(|request| request.effect() == Effect::Armed);
        let acquisition: Vec<_> = [first].into_iter().chain(arming).flat_map(sent).collect();
        let release = effects.find(|request| request.effect() == Effect::Removed).map(sent);
        let key = acquisition.iter().find_map(|command| key_in(command, first)).cloned();
        let key = key.ok_or("the request that has created the rival's key was not kept")?;
        // A rival who leaves must not seem to have lost its key, even if the program never releases.
        let release = release.unwrap_or_else(|| {
            let words = vec![b"DEL".to_vec(), key.clone()];
            let reply = Some((0, Reply::One));
            vec![Command { words, reply, shown: None, ..acquisition[0].clone() }]
        });
        Ok(Instance { acquisition, release, key })
    }

    pub(super) fn commands(&self, rival: &Rival) -> Vec<Command> {
        let mut changes = self.ttls(rival);
        changes.push((self.key.clone(), rival.key.clone()));
        let acquisition =
            self.acquisition.iter().map(|command| moved(command, rival, rival.came, &changes));
        let key = &changes[changes.len() - 1..];
        let release = rival.left.into_iter().flat_map(|left| {
            self.release.iter().map(move |command| moved(command, rival, left, key))
        });
        acquisition.chain(release).collect()
    }

    /// The words of the acquisition that are the key's TTL, each with that of the rival.
    fn ttls(&self, rival: &Rival) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut changes = Vec::new();
        for command in &self.acquisition {
            for words in with_calls(command).iter().filter(|words| words.get(1) == Some(&self.key))
            {
                for (option, verbs, unit, is_deadline) in TTLS {
                    let is_verb = verbs.iter().any(|verb| is(&words[0], verb));
                    let before = if is_verb {
                        Some(1)
                    } else {
                        words.iter().position(|word| is(word, option))
                    };
                    let Some(word) = before.and_then(|before| words.get(before + 1)) else {
                        continue;
                    };
                    let old: Micros = String::from_utf8_lossy(word).parse().unwrap_or(0);
                    let new = match (rival.is_brief, is_deadline) {
                        (true, false) => old,
                        (true, true) => old + (rival.came - command.sent) / unit,
                        (false, false) => DAY / unit,
                        (false, true) => (rival.came + DAY) / unit,
                    };
                    changes.push((word.clone(), new.to_string().into_bytes()));
                }
            }
        }
        changes
    }
}

/// The command by its script's digest, if the program has sent the text only to a server that lacked it.
fn as_if_cached(command: &Command, all: &[Command]) -> Command {
    let mut command = command.clone();
    if let [verb, script, ..] = &command.words[..]
        && is(verb, "EVAL")
    {
        let digest = sha1_smol::Sha1::from(script).digest().to_string().into_bytes();
        let by_digest = all.iter().find(|other| other.words.get(1) == Some(&digest));
        if let Some(other) = by_digest {
            command.words[..2].clone_from_slice(&other.words[..2]);
        }
    }
    command
}

fn with_calls(command: &Command) -> Vec<Words> {
    [command.words.clone()].into_iter().chain(command.calls()).collect()
}

/// The command as the rival sends it `at` a time, with some words replaced.
fn moved(command: &Command, rival: &Rival, at: Micros, changes: &[(Vec<u8>, Vec<u8>)]) -> Command {
    let mut all = with_calls(command);
    for words in &mut all {
        // The third word of a script's call counts its keys.
        let first = if words[0].to_ascii_uppercase().starts_with(b"EVAL") { 3 } else { 1 };
        for word in words.iter_mut().skip(first) {
            if let Some((_, new)) = changes.iter().find(|(old, _)| old == word) {
                word.clone_from(new);
            }
        }
    }
    let client = format!("10.0.0.2:{}", 10_000 + rival.node);
    let shown = lines(at, &client, rival.database, &all);
    Command {
        node: rival.node,
        client,
        database: rival.database,
        words: all.swap_remove(0),
        arrived: 0,
        sent: at,
        reply: command.reply.clone().map(|(_, reply)| (at, reply)),
        shown: Some((at, shown)),
    }
}
