//! Locks that are not Leasehold's.

use redis::AsyncCommands;

use super::*;

const TTL_MS: u64 = 2_000;

async fn send<T: redis::FromRedisValue>(url: &str, words: &[&str]) -> redis::RedisResult<T> {
    let mut server = redis::Client::open(url)?.get_multiplexed_async_connection().await?;
    redis::cmd(words[0]).arg(&words[1..]).query_async(&mut server).await
}

/// Two processes work under a lock on all of `urls`, for half of its TTL.
fn contend(
    seeds: Seeds,
    urls: fn(&Process) -> Vec<String>,
    checks_time: bool,
) -> Result<Coverage, Failure> {
    const RELEASE: &str =
        "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end";
    check(seeds, None, move |sim| async move {
        let printer = Arc::new(tokio::sync::Mutex::new(()));
        for name in ["a", "b"] {
            let printer = Arc::clone(&printer);
            sim.process(move |process| async move {
                let (urls, ttl) = (urls(&process), TTL_MS.to_string());
                for round in 0..4 {
                    let token = &format!("{name}{round}");
                    let (began, mut grants) = (crate::testing::network::now(), 0);
                    for url in &urls {
                        let Ok(mut server) = patient(url).await else { continue };
                        let set = redis::cmd("SET").arg(("lock", token, "NX", "PX", &ttl)).take();
                        grants += usize::from(set.query_async(&mut server).await == Ok(true));
                    }
                    if 2 * grants > urls.len() && (!checks_time || began.elapsed() < ms(100)) {
                        let _in_use = printer.try_lock().map_err(|_| "two holders")?;
                        sleep(ms(TTL_MS / 2)).await;
                    }
                    for url in &urls {
                        let _ = send::<()>(url, &["EVAL", RELEASE, "1", "lock", token]).await;
                    }
                    sleep(ms(600)).await;
                }
                Ok(())
            });
        }
        sim.finished().await;
        Ok(())
    })
}

async fn patient(url: &str) -> redis::RedisResult<redis::aio::MultiplexedConnection> {
    let config = redis::AsyncConnectionConfig::new().set_response_timeout(None);
    redis::Client::open(url)?.get_multiplexed_async_connection_with_config(&config).await
}

#[test]
#[ignore = "slow"]
fn a_lock_on_any_server_loses_leases_but_only_as_the_settings_allow() {
    for urls in [|process: &Process| vec![process.redis_url()], Process::node_urls] {
        let coverage = contend(seeds(50), urls, true).unwrap();
        assert!(coverage.expired_keys() > 0 && coverage.gaps().is_empty(), "{coverage}");
        assert_eq!(coverage.warning(), None);
        assert!(coverage.to_string().contains("Keys:    lock: stored"), "{coverage}");
        assert_fails(contend(seeds(300), urls, false), "two holders");
        assert_fails(contend(seeds(300).long_pauses(true), urls, true), "is paused");
    }
    let seeds = seeds(500).nodes(1).unguarded_data_loss(true);
    assert_fails(contend(seeds, Process::node_urls, true), "loses the locks");
}

#[test]
#[ignore = "slow"]
fn only_a_ttl_that_a_process_sets_in_place_of_using_its_client_is_a_lock() {
    let run = |words: &'static [&'static str], takes_client: bool| {
        check(seeds(if takes_client { 10 } else { 1 }), None, move |sim| async move {
            let () = sim.redis().await.set_ex("of the test", 1, 5).await?;
            let takes_client = takes_client && sim.random(0..2) == 0;
            sim.process(move |process| async move {
                let _client = takes_client.then(|| process.client());
                Ok(send::<()>(&process.redis_url(), words).await.is_ok())
            });
            sim.finished().await;
            Ok(())
        })
    };
    assert_fails(run(&["SET", "key", "1"], false), "never acquired a lock");
    assert_fails(run(&["INCR", "of the test"], false), "never acquired a lock");
    assert_fails(run(&["SET", "key", "1", "EX", "5"], true), "never acquired a lock");
    let coverage = run(&["SET", "\x1b", "1", "EX", "9000000000000000"], false).unwrap().to_string();
    for expected in ["Keys:    \\u{1b}: stored", "no such key expired", "more than 10 minutes"] {
        assert!(coverage.contains(expected), "{coverage}");
    }
}

#[test]
fn a_command_that_a_node_lacks_fails_the_test() {
    let main = |process: Process| async move {
        let _ = send::<()>(&process.node_urls()[1], &["GEOPOS", "key"]).await;
        Ok(())
    };
    assert_fails(alone(seeds(1), main), "node lacks GEOPOS");
}

#[test]
fn a_client_with_a_real_clock_fails_the_test_even_if_its_error_is_ignored() {
    let main = |process: Process| async move {
        let _guard = process.client().acquire("key").await;
        let _ = Client::connect([process.redis_url()]).await;
        Ok(())
    };
    assert_fails(alone(seeds(5), main), "`process.client()`");
}

#[test]
fn a_cache_that_expires_does_not_stand_in_for_a_lock_that_never_does() {
    let main = |process: Process| async move {
        let mut data = process.redis().await;
        for order in 0..6 {
            let _ = data.set_ex::<_, _, ()>(format!("lock:{order}-beef"), 1, 900).await;
            let _ = data.pset_ex::<_, _, ()>("cache", 1, 50).await;
            sleep(ms(100)).await;
        }
        Ok(())
    };
    let gaps = alone(seeds(3), main).unwrap().gaps();
    assert!(matches!(&gaps[..], [gap] if gap.contains(" lock:*-*, ")), "{gaps:?}");
}

#[test]
fn no_pause_outlasts_a_lease_whose_request_follows_a_longer_ttl() {
    let main = |process: Process| async move {
        let mut data = process.redis().await;
        let _ = data.set_ex::<_, _, ()>("session", 1, 3_600).await;
        data.set_response_timeout(ms(60_000));
        let () = data.pset_ex("lock", 1, TTL_MS).await?;
        if data.exists("lock").await? { Ok(()) } else { Err("lost".into()) }
    };
    alone(seeds(60).without(FaultKind::SlowData), main).unwrap();
}

#[test]
fn a_failure_without_faults_shows_the_expiry() {
    let main = |process: Process| async move {
        let mut data = process.redis().await;
        let () = data.pset_ex("lock", 1, 50).await?;
        sleep(ms(100)).await;
        if data.exists("lock").await? { Ok(()) } else { Err("lost".into()) }
    };
    assert_fails(alone(seeds(1), main), "lock in time: the key has EXPIRED");
}
