//! A client connects to another server process than before, which may lack its keys.

use leasehold::testing::Nodes;
use leasehold::{Client, Loss};
use tokio::time::sleep;

use crate::{ms, settle, ttl};

#[tokio::test(start_paused = true)]
async fn a_lease_whose_key_is_gone_is_restored_or_lost_at_once() {
    for (is_renewed, is_guarded) in [(true, true), (true, false), (false, true), (false, false)] {
        let nodes = Nodes::start(1);
        let client =
            Client::builder().nodes(&nodes).restart_guard(is_guarded).connect().await.unwrap();
        let lock = if is_renewed { client.lock("k") } else { client.lock("k").no_renewal() };
        let guard = lock.acquire().await.unwrap();
        nodes.restart(0, false);
        sleep(ms(100)).await;
        let expected = if is_guarded { Ok(()) } else { Err(Loss::Gone) };
        assert_eq!(guard.ensure_held(), expected, "renewed: {is_renewed}");
        assert_eq!(nodes.holding("k"), usize::from(is_guarded), "renewed: {is_renewed}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lease_without_renewal_is_not_prolonged_while_nobody_can_get_its_lock() {
    let nodes = Nodes::start(3);
    let client = Client::connect(&nodes).await.unwrap();
    let guard = client.lock("k").ttl(ms(5_000)).no_renewal().acquire().await.unwrap();
    settle().await;
    sleep(ms(1_000)).await;
    nodes.restart(0, false);
    nodes.reset_connections(1);
    sleep(ms(1_000)).await;
    assert!(guard.is_held() && ttl(&nodes, 2, "k") <= Some(ms(3_000)));
}
