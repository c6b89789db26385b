//! Servers and their directories are removed after a test, even if the test panics.

use std::path::PathBuf;
use std::thread;

use leasehold_test_servers::{Program, Server, eventually};

#[test]
#[ignore = "slow"]
fn servers_of_forty_tests_are_killed_and_their_directories_removed() {
    let test = |number: usize| {
        let servers: Vec<Server> =
            (0..5).map(|_| Server::start(Program::Redis, &[]).unwrap()).collect();
        let started: Vec<(u32, PathBuf)> =
            servers.iter().map(|one| (one.process(), one.directory().to_owned())).collect();
        let failing = thread::spawn(move || {
            servers[number % 5].pause().unwrap();
            assert_ne!(number % 10, 0, "one test in ten fails");
        });
        (started, failing.join().is_err())
    };
    // Eight tests run in parallel.
    let run = move |thread: usize| (thread..40).step_by(8).map(test).collect::<Vec<_>>();
    let threads: Vec<_> = (0..8).map(|thread| thread::spawn(move || run(thread))).collect();
    let tests: Vec<_> = threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect();
    assert_eq!(tests.iter().filter(|(_, failed)| *failed).count(), 4);
    for (process, directory) in tests.into_iter().flat_map(|(started, _)| started) {
        let process = PathBuf::from(format!("/proc/{process}"));
        assert!(eventually(|| !process.exists()), "{} still runs", process.display());
        assert!(!directory.exists(), "{} was not removed", directory.display());
    }
}
