//! Servers that speak the protocol of Redis, but differ from its current versions.

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, Version};
use leasehold::{Client, Event, Risk};
use tokio::time::{sleep, timeout};

use crate::ms;

fn node(version: Version) -> Nodes {
    Nodes::with_options([Options { version, ..Options::default() }])
}

fn answer(nodes: &Nodes, request: &[&str], reply: Option<&str>) {
    nodes.server(0, |server, _| server.answer(request, reply));
}

/// Like Redis 6.2.
#[tokio::test(start_paused = true)]
async fn a_demoted_primary_is_recognized_in_the_error_of_a_script() {
    let nodes = node(Version::REDIS_7_0);
    let client = Client::connect(&nodes).await.unwrap();
    let _guard = client.acquire("k").await.unwrap();
    let error = "-ERR Error running script (call to f_0): @user_script:11: @user_script: 11: \
                 -READONLY You can't write against a read only replica.  \r\n";
    answer(&nodes, &["EVALSHA"], Some(error));
    let connections = nodes.calls("client|id");
    sleep(ms(5_000)).await;
    assert!(nodes.calls("client|id") > connections);
}

/// Without `INFO`, the client asks `HELLO`, and without that `ROLE`. A round trip takes 0.6 s, and may take a second.
#[tokio::test(start_paused = true)]
async fn each_further_question_of_a_handshake_gets_its_own_time_limit() {
    for (refused, questions_for_role) in [(&["INFO"][..], 0), (&["INFO", "HELLO"], 1)] {
        let nodes = node(Version::REDIS_7_0);
        for command in refused {
            answer(&nodes, &[command], Some("-ERR unknown command\r\n"));
        }
        nodes.set_delay(|_| ms(300));
        Client::connect(&nodes).await.unwrap();
        assert_eq!(nodes.calls("role"), questions_for_role, "{refused:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_limit_with_a_policy_that_evicts_is_a_risk() {
    for (limit, policy, evicts) in
        [(0, "allkeys-lru", false), (9, "noeviction", false), (9, "allkeys-lru", true)]
    {
        let nodes = node(Version::REDIS_7_0);
        let client = Client::connect(&nodes).await.unwrap();
        let info = format!("maxmemory:{limit}\r\nmaxmemory_policy:{policy}\r\n");
        answer(&nodes, &["INFO", "memory"], Some(&format!("${}\r\n{info}\r\n", info.len())));
        let mut events = client.events();
        nodes.reset_connections(0);
        let mut is_warned = false;
        while let Ok(event) = timeout(ms(1_000), events.next()).await {
            is_warned |=
                matches!(event, Some(Event::LocksAtRisk { risk: Risk::Eviction { .. }, .. }));
        }
        assert_eq!(is_warned, evicts, "{limit} {policy}");
    }
}
