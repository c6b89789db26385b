//! The entry for requests: tells scripts, plain commands and commands for the whole server apart.

use super::History;
use super::fields::WHOLE_KEY;
use super::node::{Gap, Loss, NodeEvent};
use super::outcome::{has_effect, has_found_key};
use super::scores::commands_on_scores;
use super::slot::Source;
use super::state::CLEAN_UP_WITHIN;
use crate::cause::Cause;
use crate::classify::access::{Access, accesses};
use crate::classify::roles::PLAIN;
use crate::classify::{Operation, plain};
use crate::client::Client;
use crate::names::text;
use crate::note::Note;
use crate::reply::Reply;
use crate::report::Mark;
use crate::request::{Command, Request, number};
use crate::verb::Verb;

const MAX_QUESTIONS: usize = 256;

impl History {
    /// Updates the history with a request that a node has run. Returns whether the request may concern a lock, so that
    /// a recording can leave out all others.
    pub fn request(&mut self, node: usize, request: &Request) -> bool {
        let Some(command) = request.commands().next() else { return false };
        let mut mark = self.mark(node, Some(request.at), request.line);
        if let Some(note) = Note::of(request) {
            self.note(&note, mark);
            return false;
        }
        mark.verbs[0] = Some(command.verb);
        let reply = request.reply.as_ref();
        let source = self.source_of(request, mark.at);
        self.has_found_holder = false;
        self.nodes[node].request(mark, source.client, command.word(0));
        if reply.is_some_and(Reply::is_redirection) {
            // The server has not run the command, and the client will send it again.
            return false;
        }
        let is_error = matches!(reply, Some(Reply::Error(_)));
        let mut concerns_lock = !is_error && self.on_server(command, mark, source);
        // Some locks look whether the key is free, and then store their token without `NX`.
        if matches!(command.verb, Verb::Exists | Verb::Watch)
            && self.is_named_as_lock(command.word(1))
        {
            let name = (command.database, command.word(1));
            concerns_lock |=
                self.on_key(name, request, mark, source, |_, _| Some(Operation::Check));
        }
        let has_scores = commands_on_scores(request).next().is_some();
        concerns_lock |= has_scores && self.change_scores(request, mark);
        concerns_lock |= if command.verb.is_script() {
            self.on_script(request, command, mark, source)
        } else if matches!(command.verb, Verb::Get | Verb::Watch) {
            self.on_get_or_watch(request, command, mark, source)
        } else {
            self.on_plain_command(request, command, mark, source)
        };
        if has_scores {
            self.score_new_holders(request, mark);
        }
        // Waiters may poll the key instead of making attempts.
        if matches!(command.verb, Verb::Exists | Verb::Get | Verb::Ttl | Verb::PTtl)
            && reply.is_none_or(|reply| has_found_key(command, reply))
        {
            for key in command.words_from(1) {
                concerns_lock |= self.poll((command.database, key), mark, source);
            }
        }
        if concerns_lock {
            self.nodes[node].silences.note_last_is_on_lock();
        }
        concerns_lock |= self.follow_waits(command, mark, source.client);
        self.retire_old_leases();
        concerns_lock
    }

    /// What is known about the sender of a request before its commands are looked at. A reply without any calls marks
    /// the request as recorded by a proxy, since `MONITOR` shows calls but no replies.
    #[inline]
    fn source_of<'a>(&self, request: &'a Request, now: i64) -> Source<'a> {
        let client = Client::of(&request.client);
        let (last_client, attempted_at) = self.last_attempt;
        Source {
            address: &request.client,
            client,
            script: PLAIN,
            field: WHOLE_KEY,
            stated_ttl: None,
            has_effect: None,
            is_from_proxy: request.reply.is_some() && request.commands().len() == 1,
            follows_attempt: last_client == client && now - attempted_at < CLEAN_UP_WITHIN,
        }
    }

    /// Handles `GET` and `WATCH`, with which a holder may check its token without a script. This function ignores a key
    /// that is not followed yet. Returns whether the key is followed.
    #[inline]
    fn on_get_or_watch(
        &mut self,
        request: &Request,
        command: Command<'_>,
        mark: Mark,
        source: Source<'_>,
    ) -> bool {
        let name = (command.database, command.word(1));
        let (Some(mut view), _) = self.view(name, WHOLE_KEY, mark, false) else { return false };
        view.leeway = request.leeway;
        if command.verb == Verb::Get {
            view.read(source.client, request.reply.as_ref());
        } else {
            view.key.habits.is_watched = true;
        }
        true
    }

    /// Applies any other command outside a script to each of its keys. Reads of a whole key change nothing, but `MGET`
    /// counts against the key being a lock, because caches are read like that. Returns whether any key may be a lock.
    #[inline]
    fn on_plain_command(
        &mut self,
        request: &Request,
        command: Command<'_>,
        mark: Mark,
        source: Source<'_>,
    ) -> bool {
        let has_effect = request.reply.as_ref().and_then(|reply| has_effect(command, reply));
        let mut concerns_lock = false;
        accesses(command, request.at, |key, access| {
            let name = (command.database, key);
            if command.verb == Verb::MGet {
                self.note_lookup(name);
            }
            if matches!(access, Access::ReadValue | Access::ReadSize | Access::ReadTtl) {
                return;
            }
            self.note_field_ttl(name, access, std::iter::empty());
            let (field, access) = self.by_field(name, access);
            let source = Source { field, has_effect, ..source };
            concerns_lock |= self.on_key(name, request, mark, source, |view, _| {
                if access == Access::ReadValue {
                    // This is `HGET` of a field that is followed like a key, so it counts like `GET`.
                    Some(Operation::Query(b""))
                } else {
                    let rewrite =
                        view.as_ref().and_then(|view| view.as_rewrite(access, source.client));
                    rewrite.or_else(|| plain(access, view))
                }
            });
        });
        concerns_lock
    }

    /// Counts a read of a key that may exist, if its client may be waiting for a lock. Returns whether the read counts
    /// as such a poll.
    fn poll(&mut self, name: (u32, &[u8]), mark: Mark, source: Source<'_>) -> bool {
        let view = self.view(name, WHOLE_KEY, mark, false).0;
        let Some(mut view) = view.filter(|view| view.is_poll(source)) else { return false };
        if view.poll(source) {
            self.ask_for_ttl(name, mark);
        }
        true
    }

    /// Queues a key whose `PTTL` a live capture should ask for, because the commands alone do not show whether a key
    /// from before the log is blocking the lock.
    pub(super) fn ask_for_ttl(&mut self, (database, key): (u32, &[u8]), mark: Mark) {
        if self.questions.len() < MAX_QUESTIONS {
            self.questions.push((mark.node.into(), database, key.to_vec()));
        }
    }

    /// Applies what a live capture has found out about a server, apart from its commands.
    fn note(&mut self, note: &Note, mark: Mark) {
        self.nodes[usize::from(mark.node)].note(note, mark.at);
        if let Note::Found { database, key, ttl_ms } = note {
            self.inspect((*database, key), *ttl_ms, mark);
        }
    }

    /// Handles the commands that concern a whole server: `SCRIPT LOAD`, whose text tells what a later `EVALSHA` does,
    /// and those that remove every lock of a database. `SWAPDB` also brings in keys that we know nothing about, so it
    /// counts as a gap too. Returns whether the command is one of these.
    pub(super) fn on_server(
        &mut self,
        command: Command<'_>,
        mark: Mark,
        source: Source<'_>,
    ) -> bool {
        if command.verb == Verb::Script && command.word(1).eq_ignore_ascii_case(b"LOAD") {
            self.roles.load(command.word(2));
            return true;
        }
        if !matches!(command.verb, Verb::FlushAll | Verb::FlushDb | Verb::SwapDb) {
            return false;
        }
        self.forget_unused_keys();
        let node = &mut self.nodes[usize::from(mark.node)];
        let loss = Loss {
            culprit: Some(text(source.address)),
            client: source.client,
            ..Loss::new(Cause::Flushed, mark)
        };
        if command.verb == Verb::SwapDb {
            for database in
                command.words_from(1).take(2).filter_map(|it| u32::try_from(number(it)?).ok())
            {
                node.add(NodeEvent::Emptied { database: Some(database), loss: loss.clone() });
            }
            node.add(NodeEvent::Gap(Gap { mark, may_be_restart: false }));
        } else {
            node.add(NodeEvent::Emptied {
                database: (command.verb == Verb::FlushDb).then_some(command.database),
                loss,
            });
        }
        true
    }
}
