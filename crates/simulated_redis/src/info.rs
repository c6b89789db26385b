//! Commands about the server itself.

use super::arguments::{integer, is, matches};
use super::command_table::COMMANDS;
use super::connection::Connection;
use super::keyspace::DATABASES;
use super::reply::{Reply, Text};
use super::version::Product;
use super::{Server, State, errors};

impl Server {
    /// In bytes; 0 for no limit.
    fn maxmemory(&self) -> u64 {
        match self.state {
            State::OutOfMemory => 1 << 20,
            _ if self.may_evict => 2 << 20,
            State::Normal
            | State::Loading
            | State::Busy
            | State::Replica
            | State::MasterDown
            | State::NoReplicas => 0,
        }
    }

    fn maxmemory_policy(&self) -> &'static str {
        if self.may_evict { "allkeys-lru" } else { "noeviction" }
    }

    fn server_section(&self) -> String {
        let uptime_s = self.wall_us.div_euclid(1_000_000).saturating_sub(self.process.started_s);
        let version = self.version;
        let (versions, mode) = match version.product() {
            Product::Redis => (format!("redis_version:{version}"), "redis_mode"),
            Product::Valkey => {
                let names = "redis_version:7.2.4\r\nserver_name:valkey";
                (format!("{names}\r\nvalkey_version:{version}"), "server_mode")
            }
        };
        let value = if self.slots.is_some() { "cluster" } else { "standalone" };
        format!(
            "# Server\r\n{versions}\r\n{mode}:{value}\r\narch_bits:64\r\nprocess_id:1\r\n\
             run_id:{}\r\ntcp_port:6379\r\nserver_time_usec:{}\r\nuptime_in_seconds:{uptime_s}\r\n\
             uptime_in_days:{}\r\nhz:10\r\n",
            self.process.run_id,
            self.wall_us,
            uptime_s / 86_400,
        )
    }

    fn memory_section(&self) -> String {
        format!(
            "# Memory\r\nused_memory:{}\r\nmaxmemory:{}\r\nmaxmemory_policy:{}\r\n",
            2 << 20,
            self.maxmemory(),
            self.maxmemory_policy(),
        )
    }

    fn persistence_section(&self) -> String {
        let loading = u8::from(self.state == State::Loading);
        format!("# Persistence\r\nloading:{loading}\r\naof_enabled:0\r\n")
    }

    fn stats_section(&self) -> String {
        format!("# Stats\r\nevicted_keys:{}\r\n", self.process.evicted_keys)
    }

    fn replication_section(&self) -> String {
        let role = if self.is_replica() {
            let status = if self.state == State::MasterDown { "down" } else { "up" };
            format!(
                "role:slave\r\nmaster_host:127.0.0.1\r\nmaster_port:6380\r\n\
                 master_link_status:{status}\r\nslave_read_only:1"
            )
        } else {
            "role:master".to_owned()
        };
        let run_id = &self.process.run_id;
        // Each promotion begins a new history of the data.
        let id = |promotions: u32| match promotions {
            0 => run_id.clone(),
            _ => format!("{run_id:.32}{promotions:08x}"),
        };
        let promotions = self.replication.promotions;
        let previous = promotions.checked_sub(1).map(|it| format!("master_replid2:{}\r\n", id(it)));
        format!(
            "# Replication\r\n{role}\r\nconnected_slaves:{}\r\nmaster_replid:{}\r\n\
             {}master_repl_offset:0\r\n",
            self.replication.acknowledged.len(),
            id(promotions),
            previous.unwrap_or_default(),
        )
    }

    fn cluster_section(&self) -> String {
        format!("# Cluster\r\ncluster_enabled:{}\r\n", u8::from(self.slots.is_some()))
    }

    fn keyspace_section(&self) -> String {
        let database = |database| {
            let expires = self.keys.iter(database).filter(|(.., at_ms)| at_ms.is_some()).count();
            let keys = self.keys.len(database);
            let line = format!("db{database}:keys={keys},expires={expires},avg_ttl=0\r\n");
            (keys > 0).then_some(line)
        };
        format!("# Keyspace\r\n{}", (0..DATABASES).filter_map(database).collect::<String>())
    }
}

/// The sections in the order in which they are written.
const SECTIONS: [(&str, fn(&Server) -> String); 7] = [
    ("server", Server::server_section),
    ("memory", Server::memory_section),
    ("persistence", Server::persistence_section),
    ("stats", Server::stats_section),
    ("replication", Server::replication_section),
    ("cluster", Server::cluster_section),
    ("keyspace", Server::keyspace_section),
];

pub(super) fn info(
    server: &mut Server,
    _: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let wanted = &arguments[1..];
    let all = |name: &&[u8]| ["default", "all", "everything"].iter().any(|all| is(name, all));
    let everything = wanted.is_empty() || wanted.iter().any(all);
    let is_known = |name: &&[u8]| all(name) || SECTIONS.iter().any(|(known, _)| is(name, known));
    if !wanted.iter().all(is_known) {
        server.unsupported.omit("INFO with a section such as clients or cpu");
    }
    let sections = SECTIONS
        .iter()
        .filter(|(name, _)| everything || wanted.iter().any(|wanted| is(wanted, name)))
        .map(|(_, write)| write(server));
    let text = sections.collect::<Vec<_>>().join("\r\n");
    let is_shown = |line: &&str| !server.hidden_info.iter().any(|field| line.starts_with(field));
    Ok(Reply::bulk(text.split_inclusive('\n').filter(is_shown).collect::<String>()))
}

pub(super) fn config_get(
    server: &mut Server,
    _: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    let maxmemory = server.maxmemory().to_string();
    let settings = [
        ("appendfsync", "everysec"),
        ("appendonly", "no"),
        ("databases", "16"),
        ("maxclients", "10000"),
        ("maxmemory", &maxmemory),
        ("maxmemory-policy", server.maxmemory_policy()),
        ("save", ""),
        ("timeout", "0"),
    ];
    if !arguments[2..].iter().all(|name| settings.iter().any(|(known, _)| is(name, known))) {
        server.unsupported.omit("CONFIG GET with a pattern or an unknown setting");
    }
    let is_wanted = |name: &str| {
        let name = name.as_bytes();
        arguments[2..].iter().any(|pattern| matches(&pattern.to_ascii_lowercase(), name))
    };
    let found = settings.into_iter().filter(|(name, _)| is_wanted(name));
    Ok(Reply::Array(found.flat_map(|(name, value)| [name, value].map(Reply::bulk)).collect()))
}

pub(super) fn role(server: &mut Server, _: &mut Connection, _: &[&[u8]]) -> Result<Reply, Text> {
    Ok(Reply::Array(if server.is_replica() {
        let is_down = server.state == State::MasterDown;
        vec![
            Reply::bulk("slave"),
            Reply::bulk("127.0.0.1"),
            Reply::Integer(6380),
            Reply::bulk(if is_down { "connect" } else { "connected" }),
            Reply::Integer(if is_down { -1 } else { 0 }),
        ]
    } else {
        vec![Reply::bulk("master"), Reply::Integer(0), Reply::Array(Vec::new())]
    }))
}

pub(super) fn time(server: &mut Server, _: &mut Connection, _: &[&[u8]]) -> Result<Reply, Text> {
    let parts = [server.wall_us.div_euclid(1_000_000), server.wall_us.rem_euclid(1_000_000)];
    Ok(Reply::Array(parts.map(|part| Reply::bulk(part.to_string())).into()))
}

/// A `WAIT` that does not block; see [`Server::blocking_wait`].
pub(super) fn wait(
    server: &mut Server,
    connection: &mut Connection,
    arguments: &[&[u8]],
) -> Result<Reply, Text> {
    if server.is_replica() {
        return Err(errors::wait_on_replica(server.version.product()));
    }
    integer(arguments[1])?;
    if integer(arguments[2]).map_err(|_| errors::TIMEOUT_NOT_AN_INTEGER)? < 0 {
        return Err(errors::NEGATIVE_TIMEOUT);
    }
    Ok(Reply::Integer(server.replication.confirmed(connection)))
}

/// `COMMAND` and `COMMAND DOCS`: no descriptions.
pub(super) fn command(server: &mut Server, _: &mut Connection, _: &[&[u8]]) -> Result<Reply, Text> {
    server.unsupported.omit("COMMAND");
    Ok(Reply::Array(Vec::new()))
}

pub(super) fn command_count(
    server: &mut Server,
    _: &mut Connection,
    _: &[&[u8]],
) -> Result<Reply, Text> {
    let count = COMMANDS.iter().filter(|command| command.is_in(server.version)).count();
    Ok(Reply::Integer(count as i64))
}
