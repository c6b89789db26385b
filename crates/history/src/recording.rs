//! Turns what a proxy has seen into a log: the lock traffic with its replies, in the order in which it ran.
//!
//! A proxy only knows that a request ran between its sending and its reply. One that has found its holder gets
//! the first of these times, and any other the second. So a release comes before the grant that it made possible.

use std::collections::{BTreeMap, BTreeSet};

use crate::monitor::write;
use crate::{HiddenKeys, History, Note, Options, Redactor, Request};

/// Begins a recording. The number that follows is the version of its format.
pub const RECORDING: &str = "# leasehold recording ";
/// The format that is written, and the latest that can be read.
pub const RECORDING_VERSION: u32 = 1;

/// Writes the recording of one server.
pub struct Recorder {
    /// Tells which requests concern locks.
    history: History,
    redactor: Redactor,
    /// By time and arrival.
    waiting: BTreeMap<(i64, u64), Entry>,
    arrivals: u64,
    written_until: i64,
    is_in_gap: bool,
}

enum Entry {
    Request(Request),
    Watching,
    Gap,
    Reconnected,
}

impl Recorder {
    /// `salt` is that of the [`HiddenKeys`]. `keys` are those of [`Options`].
    pub fn new(salt: u128, keys: Vec<String>) -> Recorder {
        Recorder {
            redactor: Redactor::new(HiddenKeys::new(salt, &keys), false),
            history: History::new(
                1,
                Options { keys, lists_compared_keys: true, ..Options::default() },
            ),
            waiting: BTreeMap::new(),
            arrivals: 0,
            written_until: 0,
            is_in_gap: false,
        }
    }

    /// The first line of the file.
    pub fn header() -> String {
        format!(
            "{RECORDING}{RECORDING_VERSION}: lock traffic with replies; values are hashed, and so are keys that may be private\n"
        )
    }

    /// The recording begins `at` this time.
    pub fn start(&mut self, at: i64) {
        self.wait(at, Entry::Watching);
    }

    /// Takes one command when its reply has come, or can no longer come. `at` is that time, and `leeway`
    /// the time since it was sent.
    pub fn request(&mut self, mut request: Request) {
        let sent = request.at - request.leeway;
        if self.arrivals == 0 {
            self.start(sent);
        }
        // The calls of a script without a reply are missing.
        request.may_be_cut = request.reply.is_none();
        if self.history.request(0, &request) {
            if self.history.has_found_holder {
                request.at = sent;
                request.leeway = 0;
            }
            let is_unanswered_script = request.reply.is_none() && request.is_script();
            let at = request.at;
            self.wait(at, if is_unanswered_script { Entry::Gap } else { Entry::Request(request) });
        } else if let Some(load) = self.redactor.new_script(&request) {
            self.wait(sent, Entry::Request(load));
        }
    }

    /// Requests were lost `at` this time.
    pub fn gap(&mut self, at: i64) {
        self.wait(at, Entry::Gap);
    }

    /// The server accepts connections again, so it may have restarted.
    pub fn reconnected(&mut self, at: i64) {
        self.wait(at, Entry::Reconnected);
    }

    fn wait(&mut self, at: i64, entry: Entry) {
        self.arrivals += 1;
        self.waiting.insert((at.max(self.written_until), self.arrivals), entry);
    }

    /// The lines until a time. Stay a second behind, because a later reply may belong to an earlier request.
    pub fn lines(&mut self, until: i64) -> String {
        let mut text = String::new();
        while let Some(entry) = self.waiting.first_entry().filter(|entry| entry.key().0 <= until) {
            let ((at, _), entry) = entry.remove_entry();
            self.written_until = at;
            let was_in_gap = std::mem::replace(&mut self.is_in_gap, matches!(entry, Entry::Gap));
            match entry {
                Entry::Request(mut request) => {
                    request.leeway += (at - request.at).max(0);
                    request.at = at;
                    text += &self.redactor.write(&request);
                }
                Entry::Watching => {
                    text += &write(&Note::Watching.request(at), |_, _, word| word.to_vec())
                }
                Entry::Gap if was_in_gap => {}
                Entry::Gap => text += "...\n",
                Entry::Reconnected => text += "OK\n",
            }
        }
        text
    }

    /// The last lines of a recording that ends `at` this time, and the keys to make [readable](HiddenKeys::readable).
    pub fn finish(mut self, at: i64) -> (String, BTreeSet<Vec<u8>>) {
        let last = self.waiting.last_key_value().map_or(at, |((last, _), _)| at.max(*last));
        self.wait(last, Entry::Watching);
        (self.lines(i64::MAX), self.history.finish().compared_keys)
    }
}
