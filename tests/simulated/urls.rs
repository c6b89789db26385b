//! Every part of a URL is obeyed or refused, and no message shows a secret.

use leasehold::testing::Nodes;
use leasehold::testing::server::{Options, User};
use leasehold::{Client, ConnectError, Endpoint};

async fn connect(nodes: &Nodes, url: &str) -> Result<Client, ConnectError> {
    Client::connect([nodes.host(7, 0).endpoint(url)?]).await
}

fn with_user(name: &str, rules: &str) -> Options {
    Options { users: vec![User::new(name, rules).unwrap()], ..Options::default() }
}

fn with_password(password: &str) -> Options {
    Options { password: Some(password.to_owned()), ..Options::default() }
}

fn behind_sentinel(sentinel: Options, primary: Options) -> Nodes {
    let nodes = Nodes::with_options([sentinel, primary]);
    let address = "*2\r\n$6\r\nnode-1\r\n$4\r\n6379\r\n";
    let question = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME"];
    nodes.server(0, |server, _| server.answer(&question, Some(address)));
    nodes
}

#[test]
fn parts_that_cannot_be_obeyed_are_refused_with_a_remedy() {
    for (url, remedy) in [
        ("redis://h?db=3", "/3"),
        ("redis://h/2?db=3", "/3"),
        ("redis+sentinel://h/m/0?db=3", "/3"),
        ("redis+cluster://h?db=3", "only the database 0"),
        ("redis+cluster://h/1", "only the database 0"),
        ("redis://h/-1", "whole number"),
        ("redis://h/1/../2", "whole number"),
        ("redis://:SECRET@h?ssl=true", "rediss://"),
        ("rediss://h?tls=false", "rediss://"),
        ("rediss://h#insecure", "certificate"),
        ("redis://me:12#SECRET@h", "%23"),
        ("redis://me:12?SECRET@h", "%3F"),
        ("redis://:SECRET\n@h", "percent-encode"),
        ("redis://:%ffSECRET@h", "UTF-8"),
        ("redis://h?password=SECRET", "user:password@"),
        ("redis://h?socket_timeout=5", "socket_timeout"),
        ("redis://h?protocol=4", "resp2"),
        ("redis://h?sentinel_password=SECRET", "redis+sentinel://"),
        ("redis+sentinel://h/m?sentinel_password=a@SECRET", "%40"),
        ("redis+sentinel://h/m?sentinel_password=a&SECRET=b", "%26"),
        ("unix:///s?pass=a#SECRET", "%23"),
        ("unix:///s?db=1&db=2", "only once"),
        ("unix:///s?password=SECRET", "pass="),
        ("unix://me:SECRET@localhost/s", "pass="),
        ("unix:///s,redis://:SECRET@h", "several URLs"),
        ("h:6380,password=SECRET,ssl=True", "user:password@"),
        ("redis-sentinel://h:26379/m", "redis+sentinel://"),
        ("redis-cluster://h:7000", "redis+cluster://"),
        ("redis+sentinel://h:26379", "name of the primary"),
        ("redis+sentinel://h:26379/", "name of the primary"),
        ("redis+sentinel://h:port/m", "redis://"),
        ("http+sentinel://h/m", "redis+sentinel://"),
        ("redis://a:1,b:2", "one URL"),
        ("redis://0.0.0.0", "wildcard"),
        ("redis://me:SECRET", "redis://"),
        ("http://h", "redis://"),
        ("h:6379", "redis://"),
        ("SECRET", "redis://"),
        ("", "redis://"),
    ] {
        let error = Endpoint::parse(url).expect_err(url);
        assert!(error.to_string()[error.url.len()..].contains(remedy), "{url}: {error}");
        assert!(!format!("{error} {error:?}").contains("SECRET"), "{error:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_user_without_a_password_does_not_become_the_default_user() {
    let nodes = Nodes::with_options([with_user("app", "on nopass ~app:* &* +@all")]);
    let client = connect(&nodes, "redis://app@node-0").await.unwrap();
    assert!(client.acquire("app:k").await.unwrap().is_held());
    let error = client.acquire("k").await.unwrap_err().to_string();
    assert!(error.contains("NOPERM"), "{error}");
    let error = connect(&nodes, "redis://nobody@node-0").await.unwrap_err().to_string();
    assert!(error.contains("WRONGPASS"), "{error}");
    connect(&nodes, "redis://default@node-0").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn sentinels_and_their_primary_have_separate_logins() {
    let nodes = behind_sentinel(with_password("w@tch"), with_password("data"));
    let url = "redis+sentinel://:data@node-0/m?sentinel_password=w%40tch";
    let client = connect(&nodes, url).await.unwrap();
    assert_eq!(client.nodes(), ["redis+sentinel://node-0:26379/m"]);
    assert!(client.acquire("k").await.unwrap().is_held());
}

/// This Sentinel would also answer without a login.
#[tokio::test(start_paused = true)]
async fn sentinels_get_their_own_login_without_demanding_it() {
    let nodes = behind_sentinel(with_user("watcher", "on >right &* +@all"), Options::default());
    let url = "redis+sentinel://node-0/m/0?sentinel_username=watcher&sentinel_password=";
    connect(&nodes, &format!("{url}right")).await.unwrap();
    let error = connect(&nodes, &format!("{url}SECRET")).await.unwrap_err().to_string();
    assert!(error.contains("WRONGPASS") && error.contains("sentinel_password"), "{error}");
    let echo = "-ERR unknown command 'AUTH', with args beginning with: 'SECRET'\r\n";
    nodes.server(0, |server, _| server.answer(&["AUTH"], Some(echo)));
    let error = connect(&nodes, &format!("{url}SECRET")).await.unwrap_err();
    assert!(!format!("{error} {error:?}").contains("SECRET"), "{error:?}");
}
