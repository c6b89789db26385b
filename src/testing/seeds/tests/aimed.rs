//! Aimed faults: when they end, and what a pass says about them.

use std::collections::BTreeSet;

use redis::AsyncCommands;

use super::super::aim::fault_at;
use super::super::draw::Stream;
use super::super::fault::{End, Kind};
use super::super::table::{Column, Until};
use super::*;
use crate::testing::Direction;

const TTL_MS: u64 = 2_000;

/// Two processes poll for a key, and delete it after short work.
pub(super) async fn take_turns(sim: Sim) -> TestResult {
    for name in ["a", "b"] {
        sim.process(move |process| async move {
            let mut data = process.redis().await;
            let set = redis::cmd("SET").arg(("lock", name, "NX", "PX", TTL_MS)).take();
            while set.query_async(&mut data).await != Ok(true) {
                sleep(ms(100)).await;
            }
            sleep(ms(250)).await;
            let _ = data.del::<_, ()>("lock").await;
            Ok(())
        });
    }
    sim.finished().await;
    Ok(())
}

#[test]
fn a_held_request_is_let_go_at_the_event_of_its_column() {
    let config = seeds(1).validate().unwrap();
    let search = Search::new(seeds(1), config, Arc::default(), take_turns);
    for seed in 0..10 {
        let calm = search.run(seed, Lock::Client, &[]);
        let limits = Limits::new(&search.seeds, &search.config, Lock::Other, &calm).unwrap();
        let release = calm.sent.iter().position(|sent| &*sent.name == "DEL lock").unwrap();
        for until in [Until::Granted, Until::BeforeExpiry, Until::AfterExpiry] {
            let column = Column { kind: Kind::Slow(Direction::Request), until };
            let fault = fault_at(&calm, release, column, &limits, &mut Stream::Aim.of(seed));
            let run = search.run(seed, Lock::Other, &[fault]);
            let (held, expiry_ms) = (&run.injected[0], run.ttls[0].at_ms + TTL_MS);
            let aim_ms = match held.end {
                End::Granted(ms) => run.ttls[1].at_ms + ms,
                End::BeforeExpiry(ms) => expiry_ms - ms,
                End::AfterExpiry(ms) => expiry_ms + ms,
                End::Fixed | End::NextRequest(_) => unreachable!("not among the columns"),
            };
            assert!(held.has_ended_as_aimed, "{held:?}");
            assert!((held.at_ms + held.lasts_ms).abs_diff(aim_ms) <= 1, "{aim_ms}: {held:?}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn some_reply_comes_just_before_its_sender_gives_up() {
    let waits_ms = Arc::new(std::sync::Mutex::new(BTreeSet::new()));
    let noted = Arc::clone(&waits_ms);
    let result = check(seeds(60), None, move |sim| {
        let waits_ms = Arc::clone(&noted);
        async move {
            let process = sim.process(|process| async move {
                let mut data = process.redis().await;
                data.set_response_timeout(ms(1_234));
                let began = crate::testing::network::now();
                if data.pset_ex::<_, _, ()>("lock", 1, 100_000).await.is_ok() {
                    waits_ms.lock().unwrap().insert(began.elapsed().as_millis());
                }
                Ok(())
            });
            Ok(process.await?)
        }
    });
    result.unwrap();
    let waits_ms = waits_ms.lock().unwrap();
    assert!(waits_ms.range(1_224..1_234).next().is_some(), "{waits_ms:?}");
}

#[test]
#[ignore = "slow"]
fn a_pass_names_the_requests_that_no_fault_has_reached() {
    let few = check(seeds(1), None, take_turns).unwrap();
    let gap = few.gaps().into_iter().find(|gap| gap.contains("no aimed fault has reached"));
    assert!(gap.is_some_and(|gap| gap.contains("\n  SET lock ")), "{few}");

    let many = check(seeds(100), None, take_turns).unwrap();
    assert_eq!(many.gaps(), [""; 0]);
    assert!(many.to_string().contains("kinds of request 3 of 3"), "{many}");
    assert!(many.aimed_cells() > 10 * few.aimed_cells(), "{few}\n{many}");
}

#[test]
fn a_cell_whose_event_never_comes_does_not_count() {
    use FaultKind::{Partition, Pause};
    let main = |process: Process| async move {
        Ok(drop(process.redis().await.pset_ex::<_, _, ()>("lock", 1, TTL_MS).await))
    };
    let coverage = alone(seeds(40).without(Partition).without(Pause), main).unwrap();
    // The test ends with its timeout, so only the two holds that end before that meet their event.
    assert!(coverage.to_string().contains("cells 2 of 10, kinds of request 1 of 1"), "{coverage}");
}
