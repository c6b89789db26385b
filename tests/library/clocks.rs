//! Tests of the controlled wall clock: a real server shows the time that the test sets, and its
//! keys expire on that clock.

use std::thread;
use std::time::Duration;

use leasehold_tests::{Clock, Server, done, now, programs};

const KEY: &str = "lock";

/// Starts a server of each installed kind.
fn servers() -> Vec<Server> {
    programs().map(|program| Server::start_with_clock(program, &[])).collect()
}

/// The time on the server's clock, in microseconds.
fn time_us(server: &Server) -> i64 {
    let [seconds, micros]: [i64; 2] = server.query(&["TIME"]);
    seconds * 1_000_000 + micros
}

fn set(server: &Server, ttl_ms: &str) -> bool {
    let set: Option<String> = server.query(&["SET", KEY, "mine", "NX", "PX", ttl_ms]);
    set.is_some()
}

fn pttl(server: &Server) -> i64 {
    server.query(&["PTTL", KEY])
}

#[test]
#[ignore = "needs other programs"]
fn a_frozen_clock_shows_exactly_the_time_that_was_set() {
    for server in servers() {
        assert_eq!(time_us(&server), Clock::START_US);
        assert!(set(&server, "10"));
        thread::sleep(Duration::from_millis(50));
        assert_eq!(pttl(&server), 10, "no time has passed");
        done(server.clock().step(1));
        assert_eq!(time_us(&server), Clock::START_US + 1);
        done(server.clock().set(Clock::START_US - 1));
        assert_eq!(time_us(&server), Clock::START_US - 1);
        assert_eq!(server.clock().now_us(), Clock::START_US - 1);
    }
}

#[test]
#[ignore = "needs other programs"]
fn keys_expire_on_the_wall_clock_so_jumps_shorten_or_prolong_their_life() {
    for server in servers() {
        assert!(set(&server, "10000"));
        done(server.clock().step(20_000_000));
        assert_eq!((pttl(&server), server.get(KEY)), (-2, None));
        assert!(set(&server, "10000"), "the second owner");
        done(server.clock().step(-20_000_000));
        assert_eq!(pttl(&server), 30_000, "the jump back prolongs its life by 20 s");
    }
}

#[test]
#[ignore = "needs other programs"]
fn a_clock_keeps_its_time_when_the_server_restarts() {
    for mut server in servers() {
        done(server.clock().step(5));
        server.restart();
        assert_eq!(time_us(&server), Clock::START_US + 5);
    }
}

/// Measures the life of keys, on this process's clock, while the server's clock runs 50 % too fast,
/// normally, and 50 % too slow.
#[test]
#[ignore = "needs other programs"]
fn a_drifting_clock_shortens_or_prolongs_the_life_of_keys() {
    for server in servers() {
        let mut shown_us = Vec::new();
        for ahead_ppm in [500_000, 0, -500_000] {
            server.flush();
            let (started, from_us) = (now(), time_us(&server));
            done(server.clock().run(ahead_ppm));
            assert!(set(&server, "150"));
            while server.get(KEY).is_some() {
                thread::sleep(Duration::from_millis(1));
            }
            done(server.clock().freeze());
            let took_us = i64::try_from(started.elapsed().as_micros()).unwrap();
            shown_us.push(time_us(&server) - from_us);
            // The rate determines the shortest possible life. The server counts in whole milliseconds, so
            // up to one may be missing. A busy machine may notice the end later.
            let least_us = 149_000 * 1_000_000 / (1_000_000 + ahead_ppm);
            assert!(took_us >= least_us, "{ahead_ppm}: {took_us}");
        }
        assert!(shown_us.iter().all(|&us| us > 149_000), "{shown_us:?}");
    }
}
