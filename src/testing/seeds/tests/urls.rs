//! The data server, through its URL.

use std::io::Write;
use std::os::unix::net::UnixStream;

use redis::AsyncCommands;
use redis::aio::MultiplexedConnection;

use super::*;

async fn connect(url: &str) -> redis::RedisResult<MultiplexedConnection> {
    redis::Client::open(url)?.get_multiplexed_async_connection().await
}

/// The test fails at its end, so that there is a report.
fn report_of<R>(main: fn(Process) -> R) -> String
where
    R: Future<Output = TestResult> + Send + 'static,
{
    alone(seeds(1), main).unwrap_err().to_string()
}

#[test]
fn the_tries_of_a_waiter_do_not_push_a_script_and_its_key_out_of_the_report() {
    let report = report_of(|process| async move {
        let mut data = connect(&process.redis_url()).await?;
        let script = "if redis.call('get', KEYS[1]) then return 0 end return redis.call('set', KEYS[1], ARGV[1])";
        redis::cmd("EVAL").arg((script, 1, "report", "mine")).exec_async(&mut data).await?;
        for number in 0..40 {
            redis::cmd("SET").arg(("report", number, "NX")).exec_async(&mut data).await?;
        }
        Err("the end".into())
    });
    for expected in ["EVAL <get, set> 1 report mine", "SET report 0 NX -> nil (39 more like it"] {
        assert!(report.contains(expected), "{report}");
    }
}

#[test]
fn the_clock_never_jumps_over_a_message() {
    let report = report_of(|process| async move {
        let began = crate::testing::network::now();
        for number in 1..=20 {
            let mut data = connect(&process.redis_url()).await?;
            assert_eq!(data.incr::<_, _, i64>("count", 1).await?, number);
        }
        // Far more than a socket holds, in both directions.
        let large = "x".repeat(2_000_000);
        let mut data = connect(&process.redis_url()).await?;
        let () = data.set("large", &large).await?;
        assert!(data.get::<_, String>("large").await? == large);
        // Each of the 22 requests takes at most 5 ms. The next timer is a client's timeout.
        assert!(began.elapsed() <= ms(110), "{:?}", began.elapsed());
        Err("the end".into())
    });
    assert!(report.contains("the end") && report.contains("To replay it"), "{report}");
    assert!(report.contains("process 0 runs INCRBY count 1 -> 20\n"), "{report}");
    assert!(!report.contains("SETINFO"), "{report}");
}

fn increments(seeds: Seeds, retries: bool) -> Result<Coverage, Failure> {
    check(seeds, None, move |sim| async move {
        for _ in 0..2 {
            sim.process(move |process| async move {
                let Ok(mut data) = connect(&process.redis_url()).await else { return Ok(()) };
                let Ok(_guard) = process.client().acquire("counter").await else { return Ok(()) };
                if data.incr::<_, _, ()>("count", 1).await.is_err() && retries {
                    let _ = data.incr::<_, _, ()>("count", 1).await;
                }
                Ok(())
            });
        }
        sim.finished().await;
        let count: Option<i64> = sim.redis().await.get("count").await?;
        assert!(count <= Some(2), "counted twice");
        Ok(())
    })
}

#[test]
#[ignore = "slow"]
fn faults_hit_requests_on_the_url_and_the_report_shows_the_timeout() {
    let report = increments(seeds(200), true).unwrap_err().to_string();
    for expected in ["counted twice", "NO REPLY after 0.50", "(a timeout?) to INCRBY count 1"] {
        assert!(report.contains(expected), "{report}");
    }
    assert!(report.contains("To replay it"), "{report}");
    assert_eq!(increments(seeds(200), true).unwrap_err().to_string(), report);

    let coverage = increments(seeds(200), false).unwrap();
    assert_eq!(increments(seeds(200), false).unwrap(), coverage);
    assert!(coverage.to_string().contains("opens no other socket"), "{coverage}");
}

#[test]
#[ignore = "slow"]
fn without_slow_data_no_request_times_out() {
    let coverage = increments(seeds(200).without(FaultKind::SlowData), true).unwrap();
    assert!(coverage.to_string().contains("left out: slow data\n"), "{coverage}");
}

#[test]
fn a_task_that_outlives_a_kill_reaches_no_server() {
    let kills = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&kills);
    let result = check(seeds(60), None, move |sim| {
        let kills = Arc::clone(&counted);
        async move {
            let main = |process: Process| async move {
                let (url, key) = (process.redis_url(), format!("late:{}", process.restarts()));
                let mut old = connect(&url).await.ok();
                let _guard = process.client().acquire("key").await;
                let (ended, has_ended) = tokio::sync::oneshot::channel::<()>();
                tokio::spawn(async move {
                    if has_ended.await.is_err() {
                        let mut new = connect(&url).await.ok();
                        for data in old.iter_mut().chain(&mut new) {
                            let _ = data.set::<_, _, ()>(&key, 1).await;
                        }
                    }
                });
                sleep(ms(100)).await;
                let _ = ended.send(());
                Ok(process.restarts() as u64)
            };
            kills.fetch_add(sim.restartable_process(main).await?, Relaxed);
            sleep(ms(5_000)).await;
            assert_eq!(sim.redis().await.keys::<_, Vec<String>>("late:*").await?, [""; 0]);
            Ok(())
        }
    });
    result.unwrap();
    assert!(kills.load(Relaxed) > 0);
}

/// Opens a plain socket, and sends a command without waiting for its reply.
fn send(process: &Process, command: &redis::Cmd) -> std::io::Result<UnixStream> {
    let mut socket = UnixStream::connect(process.redis_url().replace("redis+unix://", ""))?;
    socket.write_all(&command.get_packed_command())?;
    Ok(socket)
}

/// A program that another thread starts has copies of all sockets between its `fork` and its `exec`.
#[test]
fn a_copy_of_a_closed_socket_does_not_change_a_run() {
    async fn main<const KEEPS_COPIES: bool>(process: Process) -> TestResult {
        let mut data = connect(&process.redis_url()).await?;
        let mut copies = Vec::new();
        // The close comes before the request has arrived, before the reply has, or after both.
        for open_ms in [0, 1, 2, 10] {
            let socket = send(&process, redis::cmd("INCR").arg("closed"))?;
            if KEEPS_COPIES {
                copies.push(socket.try_clone()?);
            }
            sleep(ms(open_ms)).await;
            drop(socket);
            for _ in 0..3 {
                let () = data.incr("count", 1).await?;
            }
        }
        Err("the end".into())
    }
    let report = report_of(main::<false>);
    assert!(report.contains("INCRBY count 1 -> 12\n"), "{report}");
    assert_eq!(report_of(main::<true>), report);
}

#[test]
fn a_client_that_has_closed_its_socket_pops_nothing() {
    let result = check(seeds(20).without(FaultKind::SlowData), None, |sim| async move {
        for open_ms in [0, 10] {
            sim.process(move |process| async move {
                let socket = send(&process, redis::cmd("BLPOP").arg("jobs").arg(0))?;
                sleep(ms(open_ms)).await;
                drop(socket);
                let _ = process.client().acquire("key").await;
                Ok(())
            });
        }
        sim.finished().await;
        sleep(ms(5_000)).await;
        let mut data = sim.redis().await;
        let () = data.rpush("jobs", "job").await?;
        assert_eq!(data.llen::<_, i64>("jobs").await?, 1);
        Ok(())
    });
    result.unwrap();
}

#[test]
fn the_sockets_are_removed() {
    let report = report_of(|process| async move { Err(process.redis_url().into()) });
    let path = report.split("redis+unix://").nth(1).unwrap().lines().next().unwrap();
    assert!(!std::path::Path::new(path).parent().unwrap().exists(), "{path}");
}
