//! The prefix of the library's own keys and channels.

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, User};
use leasehold::{Client, ConnectError, Retry};
use tokio::time::sleep;

use crate::ms;

fn restricted_node() -> Nodes {
    let users = vec![User::new("default", "on nopass ~shop:* &shop:* +@all").unwrap()];
    Nodes::with_options([Options { users, ..Options::default() }])
}

#[tokio::test(start_paused = true)]
async fn a_restricted_user_gets_fencing_tokens_and_notifications() {
    let nodes = restricted_node();
    let retry = Retry { attempts: None, delay_min: ms(60_000), delay_max: ms(60_000) };
    let builder =
        Client::builder().nodes(&nodes).internal_prefix("shop:").wake_up(true).retry(retry);
    let first = builder.clone().connect().await.unwrap().lock("shop:1").fenced();
    let second = builder.connect().await.unwrap().lock("shop:1").fenced();
    let guard = first.acquire().await.unwrap();
    let token = guard.fencing_token();
    let release = async {
        sleep(ms(100)).await;
        drop(guard);
    };
    let (next, ()) = tokio::join!(second.acquire_within(ms(200)), release);
    assert!(next.unwrap().fencing_token() > token);
    assert_eq!((nodes.holding("shop:fencing"), nodes.holding("leasehold:fencing")), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_refusal_names_the_counter_only_if_that_is_the_cause() {
    let nodes = restricted_node();
    let client = Client::connect(&nodes).await.unwrap();
    for (key, is_cause) in [("shop:1", true), ("other", false)] {
        let error = client.lock(key).fenced().acquire().await.unwrap_err().to_string();
        assert_eq!(error.contains("XADD on leasehold:fencing"), is_cause, "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_counters_of_a_cluster_stay_in_the_slots_of_their_locks() {
    let nodes = Nodes::start(3);
    nodes.form_cluster();
    let builder =
        Client::builder().node(nodes.host(1, 0).endpoint("redis+cluster://node-0").unwrap());
    for prefix in ["", "{shop}:", "shop{", "{}"] {
        let error = builder.clone().internal_prefix(prefix).connect().await.unwrap_err();
        assert!(matches!(error, ConnectError::Settings(_)), "{prefix}: {error}");
    }
    let client = builder.internal_prefix("shop:").connect().await.unwrap();
    for key in ["0", "1", "2", "3"] {
        let _guard = client.lock(key).fenced().try_acquire().await.unwrap();
        assert_eq!(nodes.holding(&format!("shop:fencing:{{{key}}}")), 1);
    }
}
