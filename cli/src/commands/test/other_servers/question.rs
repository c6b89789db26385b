//! Asks the person at the terminal.

use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(20);

/// A process in the background would be stopped if it read from its terminal.
pub(super) fn can_ask() -> bool {
    let is_in_background = rustix::termios::tcgetpgrp(io::stdin())
        .is_ok_and(|group| group != rustix::process::getpgrp());
    io::stdin().is_terminal()
        && io::stderr().is_terminal()
        && !is_in_background
        && std::env::var_os("CI").is_none()
}

/// Only "y" or "yes" agrees. `stop` is set by Ctrl-C.
pub(super) fn agrees(stop: &AtomicBool) -> bool {
    if write!(io::stderr(), "Go on? [y/N] ").is_err() {
        return false;
    }
    let answer = std::thread::spawn(|| io::stdin().lines().next());
    while !answer.is_finished() {
        if stop.load(Ordering::Relaxed) {
            return false;
        }
        std::thread::sleep(POLL);
    }
    matches!(answer.join(), Ok(Some(Ok(line))) if ["y", "yes"].contains(&&*line.trim().to_lowercase()))
}
