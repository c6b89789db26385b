//! Tasks from `tokio::spawn` and `JoinSet`.

use tokio::task::JoinSet;

use super::*;

async fn hold_briefly(client: Client) {
    let Ok(guard) = client.acquire("key").await else { return };
    sleep(ms(600)).await;
    drop(guard);
}

#[test]
#[ignore = "slow"]
fn a_process_whose_client_a_plain_task_uses_is_not_paused() {
    let test = |sim: Sim| async move {
        sim.process(|process| async move {
            let mut tasks = JoinSet::new();
            tasks.spawn(hold_briefly(process.client().clone()));
            tasks.join_all().await;
            Ok(())
        });
        sim.process(|process| async move {
            hold_briefly(process.client().clone()).await;
            Ok(())
        });
        sim.finished().await;
        Ok(())
    };
    let coverage = check(seeds(20).long_pauses(true), None, test).unwrap().to_string();
    assert!(coverage.contains("not tested: pauses of process 0, because"), "{coverage}");
    assert!(coverage.contains("tasks from `tokio::spawn` are not paused"), "{coverage}");

    let seeds = seeds(1).long_pauses(true);
    let config = seeds.validate().unwrap();
    let search = Search::new(seeds, config, Arc::default(), Test::new(test));
    let injected = (0..40).flat_map(|seed| {
        let calm = search.run(seed, Lock::Client, &[]);
        let limits = Limits::new(&search.seeds, &search.config, Lock::Client, &calm).unwrap();
        let faults = draw::faults(seed, &limits);
        search.run(seed, Lock::Client, &faults).injected
    });
    // Before its first request, nobody knows who will use the client.
    let pauses = injected.filter(|it| it.kind == fault::Kind::Pause && it.at_ms > 100);
    let paused: std::collections::BTreeSet<usize> = pauses.map(|it| it.process).collect();
    assert_eq!(Vec::from_iter(paused), [1]);
}

#[test]
fn the_test_may_use_the_client_of_a_process() {
    let result = check(seeds(10), None, |sim| async move {
        let client = sim.process(|process| async move { Ok(process.client().clone()) }).await?;
        hold_briefly(client).await;
        Ok(())
    });
    assert!(result.unwrap().gaps().iter().any(|gap| gap.starts_with("pauses of process 0")));
}

#[test]
fn the_panic_of_a_plain_task_fails_the_test_at_once() {
    let report = alone(seeds(1), |_| async {
        tokio::spawn(async {
            sleep(ms(1_000)).await;
            panic!("no disk");
        });
        pending().await
    });
    let report = report.unwrap_err().to_string();
    assert!(report.starts_with("Seed 0 failed at 1.0") && report.contains("no disk"), "{report}");
}

#[test]
fn a_plain_task_is_dropped_when_the_test_ends() {
    let alive = Arc::new(());
    let shared = Arc::downgrade(&alive);
    let result = check(seeds(3), None, move |sim| {
        let alive = shared.upgrade();
        async move {
            tokio::spawn(async move {
                let _alive = alive;
                pending::<()>().await;
            });
            sim.process(|it| async move { Ok(it.client().acquire("key").await.is_ok()) }).await?;
            Ok(())
        }
    });
    result.unwrap();
    assert_eq!(Arc::strong_count(&alive), 1);
}

#[test]
fn threads_and_sockets_are_refused_with_a_remedy() {
    let blocks = |_| async { Ok(tokio::task::spawn_blocking(|| ()).await?) };
    assert_fails(alone(seeds(1), blocks), "has started a thread");
    let listens = |_| async { Ok(tokio::net::TcpListener::bind("127.0.0.1:0").await.map(drop)?) };
    assert_fails(alone(seeds(1), listens), "`Process::redis`");
}
