//! When servers delete a key. The safety of a lock depends on it.

use std::thread;

use leasehold_protocol::Micros;
use leasehold_protocol::validity::key_ttl_ms;
use leasehold_tests::{Clock, Server, done, eventually, ms, programs};
use leasehold_world::WorldTime;

/// No server deletes a key before the model does. Redis 8 deletes it at the same time, the others a
/// millisecond later.
#[test]
#[ignore = "needs other programs"]
fn every_key_lives_as_long_as_in_the_model() {
    for program in programs() {
        // Active expiry runs every 2 ms.
        let server = Server::start_with_clock(program, &["--hz", "500"]);
        let version = done(server.version());
        for (phase_us, ttl_us) in [(0, 5_000), (1, 5_000), (999, 5_000), (999, 1_000)] {
            let context = format!("{version}, {phase_us} {ttl_us}");
            let set_at = Micros(Clock::START_US + phase_us);
            let gone_at = set_at.key_gone_at(ttl_us);
            done(server.clock().set(set_at.0));
            server.query::<()>(&["SET", "k", "token", "PX", &key_ttl_ms(ttl_us).to_string()]);
            done(server.clock().set(gone_at.0 - 1));
            thread::sleep(ms(20));
            assert!(server.get("k").is_some(), "{context}: too early");
            done(server.clock().set(gone_at.0));
            if version.starts_with("redis 8") {
                assert!(eventually(|| server.get("k").is_none()), "{context}: not early");
            } else {
                thread::sleep(ms(20));
                assert!(server.get("k").is_some(), "{context}: early");
            }
            done(server.clock().set(gone_at.0 + 1_000));
            assert!(server.get("k").is_none(), "{context}: too late");
        }
    }
}
