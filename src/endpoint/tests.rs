use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proptest::prelude::*;
use redis::{ConnectionAddr, IntoConnectionInfo, RedisConnectionInfo};

use super::{Discovery, Endpoint, IntoEndpoint};

#[test]
fn a_password_in_the_url_takes_precedence() {
    for (url, password) in [
        ("redis://me@h", "other"),
        ("redis://:secret@h", "secret"),
        ("redis+sentinel://h/mymaster", "other"),
    ] {
        let endpoint = Endpoint::parse(url).unwrap();
        let name = endpoint.name().to_owned();
        let endpoint = endpoint.with_password("other");
        assert_eq!(endpoint.connection_info().redis_settings().password(), Some(password));
        assert_eq!(endpoint.name(), name);
    }
}

#[test]
fn passwords_are_never_shown() {
    let node = Endpoint::parse("redis://me:secret@10.0.0.1:7000/2").unwrap();
    assert_eq!(node.name(), "redis://10.0.0.1:7000");
    assert!(!format!("{node:?}").contains("secret"), "{node:?}");
    let error = Endpoint::parse("redis://me:secret@h:port").err().unwrap();
    assert!(!error.to_string().contains("secret"), "{error}");
}

#[test]
fn names_are_normalized() {
    for (url, name) in [
        ("redis://h", "redis://h:6379"),
        ("valkey://h", "redis://h:6379"),
        ("valkey+sentinel://h/a%20#b/1", "valkey+sentinel://h:26379/a%20#b"),
        ("redis://[::1]:7", "redis://[::1]:7"),
        ("unix:///run/s?pass=secret&db=1", "unix:///run/s"),
    ] {
        assert_eq!(Endpoint::parse(url).unwrap().name(), name);
    }
}

#[test]
fn sentinels_share_the_login_and_have_their_own_default_port() {
    let url = "redis+sentinel://me:secret@a,b:7,[::1],[::2]:7/mymaster/3";
    let node = Endpoint::parse(url).unwrap();
    assert_eq!(node.name(), "redis+sentinel://a:26379,b:7,[::1]:26379,[::2]:7/mymaster");
    let login = node.info.redis_settings();
    assert_eq!((login.password(), login.db()), (Some("secret"), 3));
    let Discovery::Sentinel { sentinels, primary } = node.discovery else { panic!() };
    assert_eq!(sentinels[3], ConnectionAddr::Tcp("::2".to_owned(), 7));
    assert_eq!((sentinels.len(), primary.as_str()), (4, "mymaster"));
}

#[test]
fn a_cluster_is_named_by_its_servers() {
    let node = Endpoint::parse("redis+cluster://me:secret@a,b:7/").unwrap();
    assert_eq!(node.name(), "redis+cluster://a:6379,b:7");
    assert_eq!(node.info.redis_settings().password(), Some("secret"));
}

#[test]
fn tls_urls_need_the_feature() {
    let parsed = Endpoint::parse("rediss://me:secret@h:7/1");
    if cfg!(feature = "tls") {
        let node = parsed.unwrap();
        assert_eq!(node.name(), "rediss://h:7");
        assert_eq!(node.info.redis_settings().db(), 1);
        assert!(matches!(node.info.addr(), ConnectionAddr::TcpTls { port: 7, .. }));
    } else {
        assert!(parsed.err().unwrap().to_string().contains("feature `tls`"));
    }
}

#[test]
fn a_redis_client_is_converted_with_its_login() {
    let client = redis::Client::open("redis://me:secret@h/3").unwrap();
    let node = client.into_endpoint().unwrap();
    assert_eq!(node.name(), "redis://h:6379");
    assert_eq!(node.info.redis_settings().password(), Some("secret"));
}

#[test]
fn errors_show_the_scheme_and_the_hosts() {
    for (url, shown) in [
        ("redis://me:sec@ret@h:7?db=3", "redis://***@h:7?***"),
        ("redis+sentinel://a,b:7/", "redis+sentinel://a,b:7/"),
        ("h:6379", "h:6379"),
        ("me:secret@h", "***"),
        ("unix://:@/secret@/s", "unix://***@/***"),
    ] {
        assert_eq!(Endpoint::parse(url).unwrap_err().url, shown);
    }
}

#[test]
fn options_may_repeat_what_the_url_says() {
    for (url, database) in [("redis://h?db=0&ssl=False", 0), ("redis://h/3?db=3", 3)] {
        assert_eq!(Endpoint::parse(url).unwrap().info.redis_settings().db(), database);
    }
}

/// Valid URLs of every kind.
const BASES: &str =
    "redis://h(:7)?(/1)?|redis\\+sentinel://a,b/m(/1)?|redis\\+cluster://a,b/?|unix:///s";

fn encode(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

fn user_and_password(login: &RedisConnectionInfo) -> Option<(&str, &str)> {
    login.username().zip(login.password())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    /// Only the secret contains the letter `Ж`, or `QQ`, or `99`.
    #[test]
    #[ignore = "slow"]
    fn no_url_reveals_a_part_of_its_password(
        scheme in "((rediss?|http|unix|redis-sentinel|redis\\+(sentinel|cluster))://)?",
        secret in "(QQ|99|Ж|[@/?#&=:,;% +]|://){1,8}",
        place in "(h|h:7|h:x|a,b|)(/m|/1|/m/1|/|)",
        option in "([?,;&# ]|\\?db=0&)(pass|[pP]assword|sentinel_password)",
    ) {
        for url in [
            format!("{scheme}me:{secret}@{place}"),
            format!("{scheme}:{secret}@{place}"),
            format!("{scheme}{place}{option}={secret}"),
            format!("{scheme}me:{secret}@{place}{option}={secret}"),
        ] {
            let text = match Endpoint::parse(&url) {
                Ok(node) => format!("{node:?}"),
                Err(error) => format!("{error} {error:?}"),
            };
            prop_assert!(!["QQ", "99", "Ж"].iter().any(|it| text.contains(it)), "{url}: {text}");
        }
    }

    #[test]
    #[ignore = "slow"]
    fn every_kind_of_url_carries_any_login(user in ".{1,8}", password in ".{1,8}") {
        let expected = Some((user.as_str(), password.as_str()));
        let (user, password) = (encode(&user), encode(&password));
        for url in [
            format!("redis://{user}:{password}@h"),
            format!("redis+sentinel://{user}:{password}@a,b/m"),
            format!("redis+cluster://{user}:{password}@a,b"),
            format!("unix:///s?user={user}&pass={password}"),
        ] {
            let node = Endpoint::parse(&url)?;
            prop_assert_eq!(user_and_password(node.info.redis_settings()), expected);
        }
        let query = format!("sentinel_username={user}&sentinel_password={password}");
        let node = Endpoint::parse(&format!("redis+sentinel://a/m?{query}"))?;
        prop_assert_eq!(node.sentinel_login.as_ref().and_then(user_and_password), expected);
        prop_assert_eq!(node.info.redis_settings().password(), None);
    }

    #[test]
    #[ignore = "slow"]
    fn an_added_part_changes_the_endpoint_or_is_refused(
        base in BASES,
        part in "[?#/;&,]((db|ssl|protocol|user|pass|(sentinel_)?(username|password)|[a-z]{1,4})=)?(3|true|x)",
    ) {
        let meaning = |node: Endpoint| {
            let login = node.info.redis_settings();
            let login = (login.username(), login.password(), login.db(), login.protocol());
            format!("{node:?} {login:?} {}", node.sentinel_login.is_some())
        };
        if let Ok(node) = Endpoint::parse(&format!("{base}{part}")) {
            prop_assert_ne!(meaning(node), meaning(Endpoint::parse(&base)?));
        }
    }

    /// Older clients parse URLs with the redis crate, and must find the same locks.
    #[test]
    #[ignore = "slow"]
    fn urls_mean_what_they_mean_to_the_redis_crate(
        server in " ?(redis|valkey|REDIS)://([a-z]{0,2}:([a-z@:+=,;&! é]|%2F|%z){1,6}@)?([a-zA-Z_.-]{1,5}|10\\.0\\.0\\.1|\\[0::A\\])(:[0-9]{0,4})?(/([0-9]{1,2}/?)?)?(\\?(protocol=(resp)?[23])?)?\n?",
        socket in "((redis|valkey)\\+)?unix:(//(localhost)?)?(/([a-z.@:]|%20){1,4}){1,3}\\?(db=[0-9]&)?((user=a&)?pass=([a-z@:/?+=]|%26){0,6})?",
    ) {
        for url in [server, socket] {
            let ours = Endpoint::parse(&url)?.info;
            let theirs = url.into_connection_info()?;
            prop_assert_eq!(ours.addr(), theirs.addr());
            let [ours, theirs] = [ours.redis_settings(), theirs.redis_settings()]
                .map(|it| (it.username(), it.password(), it.db(), it.protocol()));
            prop_assert_eq!(ours, theirs);
        }
    }
}
