//! What a server answers in the role of a Sentinel. The simulation decides when it names another primary.

use std::time::Duration;

use super::Server;
use super::arguments::is;
use super::reply::Reply;

/// What a Sentinel knows about its primary.
#[derive(Clone, Debug)]
pub struct Monitored {
    /// The host in `SENTINEL GET-MASTER-ADDR-BY-NAME`.
    pub announced: String,
    /// The host in `SENTINEL MASTER`. At the leader of a failover, that is the old primary until `+switch-master`.
    pub host: String,
    pub epoch: usize,
    pub other_sentinels: usize,
}

/// The state of a Sentinel.
#[derive(Debug)]
pub(super) struct Sentinel {
    monitored: Monitored,
    /// Since when it has monitored this host, on its wall clock.
    since_us: i64,
}

impl Server {
    /// Makes the server a Sentinel, or changes what it knows. It has monitored its first primary since its start.
    #[doc(hidden)]
    pub fn monitor(&mut self, now: Duration, monitored: Monitored) {
        let since_us = match &self.sentinel {
            None => i64::MIN,
            Some(before) if before.monitored.host == monitored.host => before.since_us,
            Some(_) => self.clock.now_us(now),
        };
        self.sentinel = Some(Sentinel { monitored, since_us });
    }

    /// `None` unless the server is a Sentinel, and the request is a question to it.
    pub(super) fn sentinel_reply(&self, arguments: &[&[u8]]) -> Option<Reply> {
        let (Some(Sentinel { monitored, since_us }), [command, question, ..]) =
            (&self.sentinel, arguments)
        else {
            return None;
        };
        let texts = |texts: &[&str]| Reply::bulks(texts.iter().copied());
        if !is(command, "sentinel") {
            None
        } else if is(question, "myid") {
            Some(Reply::bulk(self.host.as_str()))
        } else if is(question, "get-master-addr-by-name") {
            Some(texts(&[&monitored.announced, "6379"]))
        } else if is(question, "master") {
            let since_us = self.process.started_s.saturating_mul(1_000_000).max(*since_us);
            let fields = [
                ["ip", &monitored.host],
                ["port", "6379"],
                ["role-reported", "master"],
                ["role-reported-time", &((self.wall_us - since_us) / 1_000).to_string()],
                ["config-epoch", &monitored.epoch.to_string()],
                ["num-other-sentinels", &monitored.other_sentinels.to_string()],
            ];
            Some(texts(fields.as_flattened()))
        } else {
            None
        }
    }
}
