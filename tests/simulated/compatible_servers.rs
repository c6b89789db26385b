//! Servers that speak the protocol of Redis, but differ from its current versions.

use leasehold::Client;
use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, Version};
use tokio::time::sleep;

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
