//! The example with a property of the reader's own gives a trace that `replay` and `validate` accept.

#[path = "../../../model/examples/own_property.rs"]
#[expect(dead_code, reason = "its main function only prints the trace")]
mod example;

use crate::own_lock::Folder;

#[test]
fn its_trace_is_replayed_and_repeated_on_redis() {
    let folder = Folder::with("split-vote.trace", example::counterexample().unwrap().to_string());
    for client in ["c0", "c1"] {
        folder.expect(
            "replay split-vote.trace --verbose",
            0,
            &format!("runs SET of {client}/1: key set"),
        );
    }
    folder.expect("validate split-vote.trace", 0, "behaved as in the trace");
}
