//! An `extend` of rslock that misses its quorum unlocks all nodes, and then tries again. Until it
//! returns, the application only knows the validity of its lock, which has not run out.
//!
//! The two holders and their controls are staged by hand. The rival of a plan is only a key, so it
//! cannot show that the library gives a second client a valid lock.

use std::time::Duration;

use leasehold_tests::{LONG_TTL, ms};

use super::client::Client;
use super::nodes::Nodes;
use super::programs::Library;
use super::replay::Plan;

/// No node stores the value of a valid lock. The control pauses its work during the renewal, as
/// `using` does.
pub(super) fn deletes_a_valid_lock(library: Library) {
    // The first try fails at once, and the others wait for their timeouts.
    let plan =
        Plan { hazard: "works_after_expiry", faults: &["refusal renew#1", "partition renew#1"] };
    // A job with less than 1.5 s of work is too short for the verdict `clean`.
    let work = "work ".repeat(18);
    let steps = |join| format!("acquire {work} renew {join} valid release");
    let working = plan.play(&library, &steps("work-until-joined"));
    let control = plan.play(&library, &steps("join"));

    // The job works only until `join` answers, so it has not asked for this release, and has seen no error.
    // That answer may be in the log all the same: on a busy machine, a run outlasts its finding.
    let finding = working.found();
    finding.assert_timeline(&["it releases the lock", "it works without the lock"]);
    assert_eq!(finding.last_answer("renew"), "ok");

    let control = control.clean();
    control.assert_failed("join", library.renewal_error);
    assert_eq!(control.last_answer("valid"), "ok");
}

/// Two clients have a valid lock.
pub(super) fn admits_another_holder(library: Library) {
    let nodes = Nodes::start(library.nodes);
    let mut holder = Client::warmed_up(&library, &nodes, LONG_TTL);
    let mut other = Client::warmed_up(&library, &nodes, LONG_TTL);
    holder.acquire(&nodes);
    // Control: before the renewal, the lock keeps the other client out.
    other.assert_fails("acquire", "Resource is unavailable");

    renew_with_late_replies(&mut holder, &nodes);
    nodes.wait_until_all(Option::is_none);
    other.run("acquire");
    assert_was_unaware(&mut holder, &library);
    other.run("valid");
}

/// Starts a renewal and its `join`. The holder's requests still run, but it gets no more replies.
fn renew_with_late_replies(holder: &mut Client, nodes: &Nodes) {
    nodes.wait_for_replies();
    nodes.add_fault("reply_delay 60m EVALSHA #1");
    holder.run("renew");
    holder.send("join");
}

/// Asserts that the renewal has not returned yet, and that the validity outlasts it. After its
/// first unlock, `extend` still waits for five timeouts of 500 ms.
fn assert_was_unaware(holder: &mut Client, library: &Library) {
    holder.assert_blocked_for(ms(100));
    assert_eq!(holder.answer(), format!("error {}", library.renewal_error));
    holder.run("valid");
}

/// Control: a renewal that reaches its quorum unlocks nothing.
#[test]
#[ignore = "needs other programs"]
fn one_late_reply_of_three_keeps_the_lock() {
    let Some(library) = Library::build("rslock") else { return };
    let nodes = Nodes::start(library.nodes);
    let mut holder = Client::warmed_up(&library, &nodes, LONG_TTL);
    holder.acquire(&nodes);
    let held = nodes.values();
    nodes.proxies[0].add("reply_delay 60m EVALSHA #1".parse().unwrap());
    holder.run("renew");
    holder.run("join");
    nodes.wait_for_faults();
    assert_eq!(nodes.values(), held);
}

/// Control: the step `valid` can fail.
#[test]
#[ignore = "needs other programs"]
fn the_validity_ends_within_the_ttl() {
    const TTL: Duration = Duration::from_secs(3);
    let Some(library) = Library::build("rslock") else { return };
    let nodes = Nodes::start(library.nodes);
    let mut holder = Client::start(&library, &nodes, TTL);
    holder.run("acquire");
    nodes.pass(TTL);
    holder.assert_fails("valid", "TTL exceeded");
}
