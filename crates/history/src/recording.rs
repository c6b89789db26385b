//! Turns what a proxy has seen into a log: the lock traffic with its replies, in the order in which it ran.

use std::collections::BTreeMap;

use crate::{History, Options, Redactor, Request};

/// Begins a recording. The number that follows is the version of its format.
pub const RECORDING: &str = "# leasehold recording ";
/// The format that is written, and the latest that can be read.
pub const RECORDING_VERSION: u32 = 1;

/// Writes the recording of one server.
pub struct Recorder {
    /// Tells which requests concern locks.
    history: History,
    redactor: Redactor,
    /// By time and arrival; `None` is a gap.
    waiting: BTreeMap<(i64, u64), Option<Request>>,
    arrivals: u64,
    written_until: i64,
}

impl Recorder {
    /// `salt` is that of the [`Redactor`]. `keys` are those of [`Options`].
    pub fn new(salt: u128, keys: Vec<String>) -> Recorder {
        Recorder {
            history: History::new(1, Options { keys, ..Options::default() }),
            redactor: Redactor::new(salt, false),
            waiting: BTreeMap::new(),
            arrivals: 0,
            written_until: 0,
        }
    }

    /// The first line of the file.
    pub fn header() -> String {
        format!("{RECORDING}{RECORDING_VERSION}: lock traffic with replies, and values hashed\n")
    }

    /// Takes one command when its reply has come, or can no longer come. `at` is that time, and `leeway`
    /// the time since it was sent.
    pub fn request(&mut self, request: Request) {
        if self.history.request(0, &request) {
            self.wait(request.at, Some(request));
        } else if let Some(load) = self.redactor.new_script(&request) {
            self.wait(request.at - request.leeway, Some(load));
        }
    }

    /// Requests were lost `at` this time.
    pub fn gap(&mut self, at: i64) {
        self.wait(at, None);
    }

    fn wait(&mut self, at: i64, entry: Option<Request>) {
        self.arrivals += 1;
        self.waiting.insert((at.max(self.written_until), self.arrivals), entry);
    }

    /// The lines until a time. Stay a second behind, because a later reply may belong to an earlier request.
    pub fn lines(&mut self, until: i64) -> String {
        let mut text = String::new();
        while let Some(entry) = self.waiting.first_entry().filter(|entry| entry.key().0 <= until) {
            let ((at, _), entry) = entry.remove_entry();
            self.written_until = at;
            match entry {
                Some(mut request) => {
                    request.at = at;
                    text += &self.redactor.write(&request);
                }
                None => text += "...\n",
            }
        }
        text
    }

    /// The last lines of a recording that ends `at` this time.
    pub fn finish(mut self, at: i64) -> String {
        let end = crate::Note::Watching.request(at.max(self.written_until));
        self.lines(i64::MAX) + &crate::monitor::write(&end, |_, _, word| word.to_vec())
    }
}
