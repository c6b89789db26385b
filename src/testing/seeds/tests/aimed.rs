//! Aimed faults: when they end, and what a pass says about them.

use std::collections::BTreeSet;

use redis::AsyncCommands;

use super::super::aim::fault_at;
use super::super::draw::Stream;
use super::super::fault::{End, Fault, Kind};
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
    let search = Search::new(seeds(1), config, Arc::default(), Test::new(take_turns));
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
        let _ = process.redis().await.pset_ex::<_, _, ()>("lock", 1, TTL_MS).await;
        Ok(())
    };
    let coverage = alone(seeds(40).without(Partition).without(Pause), main).unwrap();
    // The test ends with its timeout, so only the two holds that end before that meet their event.
    let counts = "kinds of request 1 of 1, pairs of request and fault 2 of 10";
    assert!(coverage.to_string().contains(counts), "{coverage}");
}

fn hold(until: Until) -> Column {
    Column { kind: Kind::Slow(Direction::Request), until }
}

/// Plays a column at the first request with this name, and returns whether its event has come.
fn ends_as_aimed<R: Future<Output = TestResult> + 'static>(
    test: fn(Sim) -> R,
    name: &str,
    column: Column,
) -> bool {
    let config = seeds(1).validate().unwrap();
    let search = Search::new(seeds(1), config, Arc::default(), Test::new(test));
    let calm = search.run(0, Lock::Client, &[]);
    let limits = Limits::new(&search.seeds, &search.config, Lock::Client, &calm).unwrap();
    let number = calm.sent.iter().position(|sent| &*sent.name == name).unwrap();
    let fault = fault_at(&calm, number, column, &limits, &mut Stream::Aim.of(0));
    search.run(0, Lock::Client, &[fault]).injected[0].has_ended_as_aimed
}

/// Two processes write under a lock each, for longer than its TTL and without a timeout.
async fn write_under<const IS_SHARED: bool>(sim: Sim) -> TestResult {
    for (own, start_ms) in [("first", 0), ("second", 750)] {
        sim.process(move |process| async move {
            let mut data = process.redis().await;
            data.set_response_timeout(ms(60_000));
            sleep(ms(start_ms)).await;
            let work = async |_lease| {
                let _ = data.incr::<_, _, ()>("count", 1).await;
                sleep(ms(600)).await;
            };
            let _ = process.client().with_lock(if IS_SHARED { "first" } else { own }, work).await;
            Ok(())
        });
    }
    sim.finished().await;
    Ok(())
}

#[test]
fn a_lease_that_is_renewed_meanwhile_is_no_expiry() {
    for until in [Until::BeforeExpiry, Until::AfterExpiry] {
        assert!(
            ends_as_aimed(
                write_under::<true>,
                "renew first",
                Column { kind: Kind::Partition, until }
            ),
            "{until:?}"
        );
        assert!(!ends_as_aimed(write_under::<true>, "INCRBY count", hold(until)), "{until:?}");
    }
}

#[test]
fn the_grant_of_another_lock_does_not_end_the_hold_of_a_release() {
    assert!(ends_as_aimed(write_under::<true>, "release first", hold(Until::Granted)));
    assert!(!ends_as_aimed(write_under::<false>, "release first", hold(Until::Granted)));
}

#[test]
fn only_a_sender_that_gives_up_has_a_timeout() {
    let config = seeds(1).validate().unwrap();
    let search = Search::new(seeds(1), config, Arc::default(), Test::new(write_under::<true>));
    let calm = search.run(0, Lock::Client, &[]);
    let limits = Limits::new(&search.seeds, &search.config, Lock::Client, &calm).unwrap();
    let number = calm.sent.iter().position(|sent| !sent.is_from_client()).unwrap();
    let column = Column { kind: Kind::Slow(Direction::Reply), until: Until::BeforeTimeout };
    let fault = fault_at(&calm, number, column, &limits, &mut Stream::Aim.of(0));
    let run = search.run(0, Lock::Client, &[fault]);
    assert_eq!(super::super::aim::timeout_ms(&run, number, &run.injected[0]), None);
}

#[test]
fn the_timeout_of_leaseholds_client_is_that_of_the_lock() {
    let test = |sim: Sim| async move {
        let lock = |it: Process| async move {
            Ok(it.client().lock("key").ttl(ms(100)).acquire().await.is_ok())
        };
        Ok(sim.process(lock).await.map(drop)?)
    };
    let config = Seeds::new(0..1).validate().unwrap();
    let calm = Search::new(Seeds::new(0..1), config, Arc::default(), Test::new(test)).run(
        0,
        Lock::Client,
        &[],
    );
    assert_eq!(calm.sent[0].timeout_ms, Some(25));
}

#[test]
#[ignore = "slow"]
fn a_pass_names_a_request_that_only_two_faults_provoke() {
    let main = |process: Process| async move {
        for key in ["lock", "fallback", "last resort"] {
            if process.redis().await.pset_ex::<_, _, ()>(key, 1, TTL_MS).await.is_ok() {
                break;
            }
        }
        Ok(())
    };
    let coverage = alone(seeds(30).without(FaultKind::Partition), main).unwrap().to_string();
    assert!(
        coverage.contains("another fault:\n           PSETEX last resort as the last request\n"),
        "{coverage}"
    );
}

#[test]
fn the_hold_of_a_request_does_not_cancel_that_of_an_earlier_reply() {
    let test = |sim: Sim| async move {
        let process = sim.process(|process| async move {
            let mut data = process.redis().await;
            let mut same = data.clone();
            let () = data.pset_ex("lock", 1, TTL_MS).await?;
            let later = async {
                sleep(ms(20)).await;
                same.exists::<_, bool>("count").await
            };
            Ok(tokio::join!(data.blpop::<_, ()>("jobs", 0.05), later).0?)
        });
        Ok(process.await?)
    };
    let config = seeds(1).validate().unwrap();
    let search = Search::new(seeds(1), config, Arc::default(), Test::new(test));
    let calm = search.run(0, Lock::Client, &[]);
    let limits = Limits::new(&search.seeds, &search.config, Lock::Other, &calm).unwrap();
    let hold = |number, direction, lasts_ms| {
        let column = Column { kind: Kind::Slow(direction), until: Until::Soon };
        Fault { lasts_ms, ..fault_at(&calm, number, column, &limits, &mut Stream::Aim.of(0)) }
    };
    let faults = [hold(1, Direction::Reply, 900), hold(2, Direction::Request, 10)];
    let run = search.run(0, Lock::Other, &faults);
    assert_eq!(run.injected.len(), 2);
    assert!(run.problem.is_some(), "the reply has come in time");
}
