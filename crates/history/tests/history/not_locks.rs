//! Caches, rate limiters and the like use the same commands as locks.

use leasehold_history::Options;

use crate::{found, log, read, report};

#[test]
fn other_uses_of_the_same_commands_are_no_locks() {
    for steps in [
        "0 a SET k 0 NX EX 1; 1 a INCR k; 2 b SET k 0 NX EX 1; 3 b INCR k",
        "0 a SET k $ NX EX 1; 1 a SET k result XX EX 1",
        "0 a SET k html NX EX 1; 1 a GET k; 1500 a DEL k",
        "0 a SET k $ NX EX 1; 1500 b SET k $ NX EX 1",
        "0 a EVALSHA s 1 k $ | HGET k $ | HINCRBY k $ 1 | EXPIRE k 1; 1 a EVALSHA s 1 k $ | HGET k $",
        "0 a EVALSHA s 1 k version-1 version-2 | GET k | SET k version-2 EX 1
         1 a EVALSHA s 1 k version-2 version-3 | GET k | SET k version-3 EX 1
         2 b EVALSHA s 1 k version-2 version-4 | GET k",
    ] {
        let steps = format!("{steps}; 5000 x PING");
        assert_eq!(report(&steps).keys.len(), 0, "{steps}");
        let assumed = read(&[log(&steps)], Options { assume_locks: true, ..Options::default() });
        assert_eq!(found(&assumed), [], "{steps}");
    }
}

#[test]
fn without_a_token_only_the_name_tells() {
    let of = |key: &str| report(&format!("0 a SET {key} 1 NX EX 1; 1 a DEL {key}"));
    assert_eq!(of("lock:order:17").keys[0].holds.count, 1);
    assert_eq!(of("block:17").other_keys, [("block:*".to_owned(), 1)]);
}
