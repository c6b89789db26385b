//! A running step program. `tests/interop/README.md` describes the steps.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use leasehold_tests::TIMEOUT;

use super::nodes::{KEY, Nodes};
use super::programs::Library;

pub(super) struct Client {
    child: Child,
    answers: Receiver<String>,
}

impl Client {
    pub(super) fn start(library: &Library, nodes: &Nodes, ttl: Duration) -> Client {
        let mut command = library.program.command();
        command.args([KEY, &ttl.as_millis().to_string(), library.option]).args(nodes.urls());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let (sender, answers) = mpsc::channel();
        thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Client { child, answers }
    }

    /// Starts a client and runs one lease without faults. After that it has one connection to each
    /// node and its scripts are loaded, so each call is one request per node.
    pub(super) fn warmed_up(library: &Library, nodes: &Nodes, ttl: Duration) -> Client {
        let mut client = Client::start(library, nodes, ttl);
        client.acquire(nodes);
        client.run("renew");
        client.run("join");
        client.release(nodes);
        nodes.wait_for_replies();
        client
    }

    /// Acquires the lock and waits for every node, because a library may return at a quorum.
    pub(super) fn acquire(&mut self, nodes: &Nodes) {
        self.run("acquire");
        nodes.wait_until_all(Option::is_some);
    }

    /// Acquires the lock and starts a renewal, which stays in transit until [`Nodes::deliver`].
    pub(super) fn acquire_and_delay_a_renewal(&mut self, nodes: &Nodes) {
        self.acquire(nodes);
        nodes.hold();
        self.run("renew");
        nodes.wait_for_unanswered(1);
    }

    /// Releases the lock and waits for every node.
    pub(super) fn release(&mut self, nodes: &Nodes) {
        self.run("release");
        nodes.wait_until_all(Option::is_none);
    }

    /// Runs a step that must succeed.
    #[track_caller]
    pub(super) fn run(&mut self, step: &str) {
        self.send(step);
        assert_eq!(self.answer(), "ok", "{step}");
    }

    /// Runs a step that must fail with an error that contains `text`.
    #[track_caller]
    pub(super) fn assert_fails(&mut self, step: &str, text: &str) {
        self.send(step);
        let answer = self.answer();
        assert!(answer.starts_with("error ") && answer.contains(text), "{step}: {answer}");
    }

    pub(super) fn send(&mut self, step: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{step}").unwrap();
    }

    #[track_caller]
    pub(super) fn answer(&self) -> String {
        // go-redis alone takes 12 s to give up on a silent node.
        self.answers.recv_timeout(2 * TIMEOUT).unwrap()
    }

    /// Asserts that the program neither answers nor exits.
    #[track_caller]
    pub(super) fn assert_blocked_for(&self, time: Duration) {
        assert_eq!(self.answers.recv_timeout(time), Err(RecvTimeoutError::Timeout));
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        // These only fail if the process has already ended.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
