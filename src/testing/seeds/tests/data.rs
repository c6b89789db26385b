//! The data server, through the crate `redis`.

use redis::AsyncCommands;
use redis::aio::MultiplexedConnection;

use super::*;

/// Two processes run `work` under a lock. The sum of both accounts must stay 0.
fn transfers<R>(seeds: Seeds, work: fn(MultiplexedConnection) -> R) -> Result<Coverage, Failure>
where
    R: Future<Output = redis::RedisResult<()>> + Send + 'static,
{
    check(seeds, None, move |sim| async move {
        for _ in 0..2 {
            sim.process(move |process| async move {
                let mut data = process.redis().await;
                // So that only the loss of the lease can end the work.
                data.set_response_timeout(ms(3_600_000));
                let _ = process.client().with_lock("ledger", |_| work(data)).await;
                Ok(())
            });
        }
        sim.finished().await;
        let balances: [Option<i64>; 2] = sim.redis().await.mget(&["ann", "bob"]).await?;
        assert_eq!(balances.into_iter().flatten().sum::<i64>(), 0, "money has vanished");
        Ok(())
    })
}

#[test]
#[ignore = "slow"]
fn a_slow_request_lets_short_work_lose_its_lease() {
    let in_two_steps = |mut data: MultiplexedConnection| async move {
        let _: i64 = data.decr("ann", 10).await?;
        data.incr("bob", 10).await
    };
    let report = transfers(seeds(100), in_two_steps).unwrap_err().to_string();
    for expected in [
        "money has vanished",
        "the data server",
        "runs DECRBY ann 10, LATE: it was sent at 0.",
        "DROPS its work",
    ] {
        assert!(report.contains(expected), "{report}");
    }
    assert_eq!(transfers(seeds(100), in_two_steps).unwrap_err().to_string(), report);

    let at_once = |mut data: MultiplexedConnection| async move {
        redis::pipe().atomic().decr("ann", 10).incr("bob", 10).exec_async(&mut data).await
    };
    let coverage = transfers(seeds(100), at_once).unwrap();
    assert!(coverage.lost_leases() > 0 && coverage.gaps().is_empty(), "{coverage}");
}

#[test]
fn a_request_that_has_timed_out_has_run_when_the_test_looks() {
    let timeouts = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&timeouts);
    let result = check(seeds(60), None, move |sim| {
        let timeouts = Arc::clone(&counted);
        async move {
            sim.process(|process| async move {
                let mut data = process.redis().await;
                let _guard = process.client().acquire("key").await;
                let result: redis::RedisResult<()> = data.set("sent", true).await;
                timeouts.fetch_add(result.is_err_and(|it| it.is_timeout()).into(), Relaxed);
                Ok(())
            });
            sim.finished().await;
            assert!(sim.redis().await.get::<_, bool>("sent").await?);
            Ok(())
        }
    });
    result.unwrap();
    assert!(timeouts.load(Relaxed) > 0);
}

#[test]
fn each_connection_watches_for_itself() {
    let result = check(seeds(10), None, |sim| async move {
        sim.process(|it| async move { Ok(it.client().acquire("key").await.is_ok()) }).await?;
        let (mut first, mut second) = (sim.redis().await, sim.redis().await);
        redis::cmd("WATCH").arg("stock").exec_async(&mut first).await?;
        second.set::<_, _, ()>("stock", 1).await?;
        let set = redis::pipe().atomic().set("stock", 2).clone();
        assert_eq!(set.query_async::<Option<((),)>>(&mut first).await?, None);
        Ok(())
    });
    assert!(result.unwrap().gaps().iter().any(|gap| gap.contains("no process used it")));
}

#[test]
fn a_missing_command_fails_the_test_even_if_the_service_hides_the_error() {
    let alone = transfers(seeds(5), |mut data| async move {
        redis::cmd("GEOADD").arg(&["places", "13", "38", "here"]).exec_async(&mut data).await
    });
    assert_fails(alone, "the simulated data server lacks GEOADD");
    let caught = transfers(seeds(5), |mut data| async move {
        let script = "redis.pcall('GEOPOS', 'places') return 1";
        redis::cmd("EVAL").arg(script).arg(0).exec_async(&mut data).await
    });
    assert_fails(caught, "the simulated data server lacks GEOPOS");
    let as_on_redis =
        transfers(
            seeds(5),
            |mut data| async move { redis::cmd("GET").exec_async(&mut data).await },
        );
    as_on_redis.unwrap();
}

#[test]
fn the_history_has_the_replies() {
    let report = alone(seeds(1), |process| async move {
        let mut data = process.redis().await;
        let _: Option<i64> = data.get("count").await?;
        redis::pipe().atomic().set("count", 7).get("count").exec_async(&mut data).await?;
        let _ = data.lpush::<_, _, ()>("count", 1).await;
        data.set_response_timeout(ms(5_000));
        let _: Option<[String; 2]> = data.blpop("jobs", 1.0).await?;
        Err("the end".into())
    });
    let report = report.unwrap_err().to_string();
    for expected in [
        "runs GET count -> nil\n",
        "runs MULTI; SET count 7; GET count; EXEC -> OK; [OK, \"7\"]\n",
        "runs LPUSH count 1 -> error WRONGTYPE",
        "gets a reply after 1.00",
        "BLPOP jobs 1.0 -> nil\n",
    ] {
        assert!(report.contains(expected), "{report}");
    }
}

#[test]
fn many_requests_for_data_leave_the_locks_in_the_history_and_no_password() {
    let report = alone(seeds(1), |process| async move {
        let mut data = process.redis().await;
        let _guard = process.client().acquire("ledger").await?;
        for _ in 0..50 {
            let _: i64 = data.incr("count", 1).await?;
        }
        let _ = redis::cmd("AUTH").arg("hunter2").exec_async(&mut data).await;
        Err("the end".into())
    });
    let report = report.unwrap_err().to_string();
    for expected in ["without some requests", "gets the lock ledger", "runs AUTH -> "] {
        assert!(report.contains(expected), "{report}");
    }
}
