//! The runtime's side of one copy's processes: their output and exit, and the signals for them.

use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::mpsc;

use super::proxy::Proxy;
use crate::log::{Event, Micros};
use crate::scheduler::{Control, Exit};

const MAX_LINE: usize = 500;
/// A line of JSON must be whole to be read.
const MAX_JSON_LINE: usize = 16_000;

const MAX_WHOLE_LINE: usize = 1 << 20;

/// The ports of one proxy.
#[derive(Clone, Debug)]
pub struct Endpoints {
    /// One for each Redis server.
    pub redis: Vec<SocketAddr>,
    /// One on 127.0.0.1 for each [`Backend`](super::Backend).
    pub backends: Vec<u16>,
}

/// What the owner of one copy's processes needs.
pub struct CopyHandle {
    pub(super) proxy: Rc<Proxy>,
    pub(super) endpoints: Endpoints,
    /// Whether `--once` needs whole lines.
    pub(super) keeps_long_lines: bool,
    pub(super) controls: mpsc::UnboundedReceiver<Control>,
    pub(super) partial_line: Vec<u8>,
}

impl CopyHandle {
    /// Where this copy connects.
    pub fn endpoints(&self) -> &Endpoints {
        &self.endpoints
    }

    /// A further handle without controls, for output that is logged for this copy, such as its web server's.
    pub fn for_output(&self) -> CopyHandle {
        CopyHandle {
            proxy: Rc::clone(&self.proxy),
            endpoints: self.endpoints.clone(),
            keeps_long_lines: self.keeps_long_lines,
            controls: mpsc::unbounded_channel().1,
            partial_line: Vec::new(),
        }
    }

    /// Waits for the next thing to do. This is cancel safe.
    pub async fn control(&mut self) -> Control {
        self.controls.recv().await.unwrap_or(Control::End)
    }

    /// Lets a schedule call `read` before it logs a request, for as long as `read` lives. Output and requests come by
    /// different ways, so a line could otherwise be logged after the request that has followed it.
    pub fn before_each_request(&self, read: &Rc<dyn Fn()>) {
        self.proxy.readers.borrow_mut().push(Rc::downgrade(read));
    }

    /// The copy has printed these bytes.
    pub fn output(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            if byte != b'\n' && byte != b'\r' {
                let limit = if self.keeps_long_lines {
                    MAX_WHOLE_LINE
                } else if self.partial_line.starts_with(b"{") {
                    MAX_JSON_LINE
                } else {
                    MAX_LINE
                };
                self.partial_line.extend((self.partial_line.len() < limit).then_some(byte));
                continue;
            }
            let line = std::mem::take(&mut self.partial_line);
            if is_binary(&line) {
                continue;
            }
            let line = anstream::adapter::strip_str(&String::from_utf8_lossy(&line)).to_string();
            if !line.trim().is_empty() {
                self.proxy.record(Event::Line(line.trim_end().to_owned()));
            }
        }
    }

    /// Returns once polling is of any use. In virtual time, it is not while the run waits for a distant deadline.
    pub async fn awake(&self) {
        self.proxy.driver.awake().await;
    }

    /// For this long since the last call, one of its threads has been running or ready to run. After the first call,
    /// the copy counts as silent only up to the latest one, so keep calling this.
    pub fn was_busy(&self, time: Duration) {
        self.proxy.update(|_, run, copy| run.note_sample(copy, time.as_micros() as Micros));
    }

    /// The web server or worker that has crashed with this copy is ready again.
    pub fn recovered(&self) {
        self.proxy.update(|_, run, copy| run.copies[copy].is_down = false);
    }

    /// The copy's command has ended, with this code unless by a signal. Processes that it has left may still work.
    pub fn exited(&mut self, code: Option<i32>, has_left_processes: bool) {
        self.proxy.update(|_, run, copy| {
            run.copies[copy].exit = Some(Exit { at: run.now(), code, has_left_processes })
        });
        self.proxy.record(Event::Exited(code));
    }
}

/// Text in an old encoding is no UTF-8 either, but has no control characters that a terminal would not know.
fn is_binary(line: &[u8]) -> bool {
    str::from_utf8(line).is_err()
        && line.iter().any(|byte| matches!(byte, 0..=6 | 14..=26 | 28..=31))
}
