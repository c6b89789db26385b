//! Checks the answers of all servers, and reports what makes them unsuitable for locks.

use std::fmt;
use std::time::Duration;

use leasehold::conformance::{MissingPermission, counter_pattern, explain_reply, key_pattern};
use leasehold_protocol::permissions::{Feature, Lack};
use leasehold_protocol::restart_guard::{certain_uptime_s, quorum_counts_in};
use leasehold_protocol::tenure::TERM;
use leasehold_protocol::{Drift, Span, quorum};
use serde::Serialize;

use super::members::{Member, Skew, skews};
use super::probe::{Node, is_redirection};
use super::server_info::{Persistence, Role};
use crate::report::Level;
use crate::servers::connection::shell_remedy;

/// The settings of the clients, which determine what the servers must provide.
#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    /// In microseconds, like the drift allowance.
    pub(super) ttl: Span,
    pub(super) drift: Drift,
    pub(super) node_timeout: Duration,
    /// The longest TTL of any client, if the clients use the restart guard.
    pub(super) restart_guard: Option<Duration>,
    /// How many replicas the clients wait for.
    pub(super) replicas: u64,
    /// Whether permissions were checked for a key that the clients may have no reason to access.
    pub(super) is_default_key: bool,
}

impl Settings {
    pub(super) fn drift_allowance_us(&self) -> f64 {
        self.drift.allowance(self.ttl) as f64
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    pub(super) level: Level,
    /// The name of the check. It is stable, so that scripts can use it.
    pub(super) check: &'static str,
    /// The numbers of the servers, from 1 on. Empty if the finding is about how many there are.
    pub(super) nodes: Vec<usize>,
    pub(super) text: String,
    pub(super) advice: String,
}

pub(super) fn finding(
    level: Level,
    check: &'static str,
    text: impl Into<String>,
    advice: impl Into<String>,
) -> Finding {
    Finding { level, check, nodes: Vec::new(), text: text.into(), advice: advice.into() }
}

/// Runs the checks that do not depend on the trial lock. The most serious findings come first.
pub(super) fn check(nodes: &[Node], settings: &Settings) -> Vec<Finding> {
    let mut findings: Vec<Finding> = distinct(nodes);
    findings.extend(count(nodes.len()));
    findings.extend(check_each(nodes, |server| check_server(server, nodes, settings)));
    findings.extend(uptime(nodes, settings));
    findings.sort_by_key(|finding| finding.level);
    findings
}

/// Checks every shard of every node, and merges equal findings.
fn check_each(nodes: &[Node], check: impl Fn(&Node) -> Vec<Finding>) -> Vec<Finding> {
    let mut findings: Vec<Finding> = Vec::new();
    for (number, node) in (1..).zip(nodes) {
        for finding in check_shards(node, &check) {
            let same =
                |known: &&mut Finding| (known.check, &known.text) == (finding.check, &finding.text);
            match findings.iter_mut().find(same) {
                Some(known) => known.nodes.push(number),
                None => findings.push(Finding { nodes: vec![number], ..finding }),
            }
        }
    }
    findings
}

/// Each finding names the shards that it applies to, if the node has several.
fn check_shards(node: &Node, check: impl Fn(&Node) -> Vec<Finding>) -> Vec<Finding> {
    let mut found: Vec<(Finding, Vec<&str>)> = Vec::new();
    for shard in node.shards() {
        for finding in check(shard) {
            // Findings about offsets name their servers themselves.
            let name = shard.shard.as_deref().filter(|_| finding.check != "clock-offset");
            match found.iter_mut().find(|(known, _)| *known == finding) {
                Some((_, names)) => names.extend(name),
                None => found.push((finding, name.into_iter().collect())),
            }
        }
    }
    let named = |(finding, names): (Finding, Vec<&str>)| {
        let subject = match names.as_slice() {
            [] => return finding,
            [name] => format!("shard {name}"),
            _ if names.len() == node.shards().count() => "every shard".to_owned(),
            _ => format!("shards {}", names.join(", ")),
        };
        Finding { text: format!("{subject}: {}", finding.text), ..finding }
    };
    found.into_iter().map(named).collect()
}

fn check_server(node: &Node, nodes: &[Node], settings: &Settings) -> Vec<Finding> {
    // With one of these problems the others do not matter.
    if let Some(finding) = mode(node).or(reachable(node)).or(replica(node, nodes)) {
        return vec![finding];
    }
    let checks = [
        replicas(node, settings),
        wait(node),
        fencing(node),
        eviction(node, settings.restart_guard),
        persistence(node, settings.restart_guard.is_some(), nodes.len()),
        fsync(node, settings.restart_guard.is_some()),
        version(node),
        conditional_set(node),
        clock(node, settings),
        round_trips(node, nodes, settings.node_timeout),
    ];
    let (missing, refused) = (missing_permissions(node, settings), refusals(node, settings));
    let offsets = clock_offsets(node, settings);
    checks.into_iter().flatten().chain(offsets).chain(missing).chain(refused).collect()
}

/// Finds servers that are listed more than once, and would count as several nodes of a lock.
fn distinct(nodes: &[Node]) -> Vec<Finding> {
    let same = |a: &Node, b: &Node| {
        a.url == b.url || a.info.run_id.is_some() && a.info.run_id == b.info.run_id
    };
    let mut findings = Vec::new();
    for (index, node) in nodes.iter().enumerate() {
        let is_first = !nodes[..index].iter().any(|before| same(before, node));
        let numbers: Vec<usize> =
            (1..).zip(nodes).filter(|(_, other)| same(node, other)).map(|it| it.0).collect();
        if is_first && numbers.len() > 1 {
            let advice = "list each server once; the nodes of a lock must fail independently";
            let text = "one server listed several times";
            findings.push(Finding {
                nodes: numbers,
                ..finding(Level::Error, "distinct", text, advice)
            });
        }
    }
    findings
}

fn count(nodes: usize) -> Option<Finding> {
    let (text, advice) = match nodes {
        1 => (
            "with a single server, no lock can be acquired while it is down",
            "if that is not acceptable, use 3 or 5 independent servers",
        ),
        _ if nodes.is_multiple_of(2) => (
            "an even number of nodes tolerates only as many failures as one node less",
            "use 3 or 5 independent servers",
        ),
        _ => return None,
    };
    Some(finding(Level::Note, "count", text, advice))
}

fn reachable(node: &Node) -> Option<Finding> {
    let error = node.error.as_deref()?;
    let hint = shell_remedy(&format!("{} {error}", node.url)).strip_prefix("; ");
    let (error, remedy) = match error.split_once("; ") {
        Some((error, remedy)) => (error, Some(remedy)),
        None => explain_reply(error),
    };
    let advice =
        hint.or(remedy).unwrap_or("check that it is running, and check its URL and the firewall");
    Some(finding(Level::Error, "reachable", format!("cannot be used: {error}"), advice))
}

fn mode(node: &Node) -> Option<Finding> {
    let is_cluster_url = node.url.contains("+cluster://");
    let expected = if is_cluster_url { "cluster" } else { "standalone" };
    let mode = node.info.mode.as_ref().filter(|mode| *mode != expected)?;
    let advice = match mode.as_str() {
        "standalone" => "write its URL as redis://host:port",
        "sentinel" => {
            "write redis+sentinel://host:port/name; `SENTINEL MASTERS` lists the names of primaries"
        }
        _ => "write its URL as redis+cluster://host:port",
    };
    Some(finding(Level::Error, "mode", format!("runs in {mode} mode"), advice))
}

fn replica(node: &Node, nodes: &[Node]) -> Option<Finding> {
    let Some(Role::Replica { of }) = &node.info.role else { return None };
    let is_primary = |other: &&Node| {
        matches!(other.info.role, Some(Role::Primary { .. }))
            && other.info.replication_id == node.info.replication_id
    };
    let (primary, advice) = match nodes.iter().find(is_primary) {
        Some(primary) => (
            format!("{}, which is also a node", primary.url),
            "use an independent server instead".to_owned(),
        ),
        None => (of.clone(), format!("use its primary instead: --node redis://{of}")),
    };
    Some(finding(Level::Error, "replication", format!("is a replica of {primary}"), advice))
}

/// Finds primaries with fewer replicas than clients wait for. If the trial lock has passed, that
/// is only a warning: a managed service may have more replicas than it reports.
pub(super) fn missing_replicas(
    nodes: &[Node],
    settings: &Settings,
    has_locked: bool,
) -> Vec<Finding> {
    let level = if has_locked { Level::Warning } else { Level::Error };
    check_each(nodes, |server| {
        let replicas = match server.info.role {
            Some(Role::Primary { replicas }) if replicas < settings.replicas => replicas,
            Some(_) | None => return Vec::new(),
        };
        let text = format!(
            "reports fewer replicas ({replicas}) than clients wait for ({}): without them, no lock \
             can be acquired or renewed",
            settings.replicas
        );
        let advice = "start the missing replicas, or let all clients wait for those that exist";
        vec![finding(level, "replication", text, advice)]
    })
}

fn replicas(node: &Node, settings: &Settings) -> Option<Finding> {
    let Some(Role::Primary { replicas }) = node.info.role else { return None };
    let (text, advice) = match settings.restart_guard {
        _ if replicas <= settings.replicas => return None,
        Some(_) if node.has_witnesses() => return None,
        Some(_) => (
            "has replicas: if one is promoted while this server still runs, both grant locks",
            "use a URL of Sentinel or Cluster, or let all clients wait for all replicas (`Builder::replicas`)",
        ),
        None => (
            "has replicas: after a failover, locks may be missing on the new primary",
            "keep the restart guard on in all clients, or let them wait for all replicas (`Builder::replicas`)",
        ),
    };
    Some(finding(Level::Warning, "replication", text, advice))
}

fn wait(node: &Node) -> Option<Finding> {
    let error = node.wait_error.as_ref()?;
    let advice = if error.contains("NOPERM") {
        permit(node, Feature::Replicas.portable_way().needs)
    } else if error.contains("refused") {
        "disable failover, or use 3 or 5 independent servers".to_owned()
    } else {
        "check the state and lag of the replicas in `INFO replication`".to_owned()
    };
    let text = format!("clients could not wait for all replicas: {error}");
    Some(finding(Level::Warning, "wait", text, advice))
}

fn fencing(node: &Node) -> Option<Finding> {
    let (error, remedy) = explain_reply(node.fencing_error.as_ref()?);
    let keys = counter_pattern(&node.counter);
    let advice = if is_about_key(error) {
        format!(
            "to use them: {}, or give all clients another --internal-prefix",
            permit(node, keys)
        )
    } else if error.contains("NOPERM") {
        let grant = permit(node, Feature::Fencing.portable_way().needs);
        format!("to use them: {grant}, and `{keys}` unless the user has all keys")
    } else if error.contains("WRONGTYPE") {
        "other data has this key; give all clients another --internal-prefix".to_owned()
    } else {
        remedy.unwrap_or("only fenced locks need this command").to_owned()
    };
    Some(finding(Level::Note, "fencing", format!("cannot count fencing tokens: {error}"), advice))
}

/// Whether an error reply says that the user may not access a key.
pub(super) fn is_about_key(reply: &str) -> bool {
    reply.contains("NOPERM") && reply.contains("to access")
}

fn eviction(node: &Node, restart_guard: Option<Duration>) -> Option<Finding> {
    let info = &node.info;
    let policy = info.maxmemory_policy.as_deref().unwrap_or_default();
    let advice = "`CONFIG SET maxmemory-policy noeviction`, and set it in the configuration file";
    let (level, text) = match (info.evicts(), info.has_evicting_policy()) {
        (Some(true), _) => {
            let text = format!("evicts locks when its memory is full ({policy})");
            match restart_guard {
                Some(wait) => {
                    (Level::Warning, format!("{text}, and then grants none for {wait:?}"))
                }
                None => (Level::Error, text),
            }
        }
        (None, _) => {
            let advice =
                "run `doctor` as a user with +info, or ask your provider for the eviction policy";
            let text = "does not report whether it evicts keys";
            return Some(finding(Level::Warning, "eviction", text, advice));
        }
        (Some(false), Some(true)) => {
            (Level::Note, format!("would evict locks ({policy}) if maxmemory were set"))
        }
        (Some(false), _) => return None,
    };
    Some(finding(level, "eviction", text, advice))
}

fn persistence(node: &Node, restart_guard: bool, nodes: usize) -> Option<Finding> {
    let text = match node.info.persistence {
        Some(Persistence::All) => return None,
        Some(Persistence::Most) => "can lose the locks of the last seconds when it crashes",
        Some(Persistence::Few) => "loses locks when it crashes",
        None => "does not report whether it loses locks when it crashes",
    };
    if restart_guard {
        let advice = "keep the restart guard on in all clients";
        return Some(finding(Level::Note, "persistence", text, advice));
    }
    let is_error = node.info.persistence == Some(Persistence::Few) && nodes > 1;
    let level = if is_error { Level::Error } else { Level::Warning };
    let advice = "`CONFIG SET appendonly yes` and `CONFIG SET appendfsync always`, also in the \
                  configuration file; or enable the restart guard in all clients";
    Some(finding(level, "persistence", text, advice))
}

fn fsync(node: &Node, restart_guard: bool) -> Option<Finding> {
    let text = "can lose locks in a power loss while it saves (no-appendfsync-on-rewrite yes)";
    let (level, advice) = if restart_guard {
        (Level::Note, "keep the restart guard on in all clients")
    } else {
        let advice = "`CONFIG SET no-appendfsync-on-rewrite no`, also in the configuration file; \
                      or enable the restart guard in all clients";
        (Level::Warning, advice)
    };
    node.info.suspends_fsync.then(|| finding(level, "persistence", text, advice))
}

fn version(node: &Node) -> Option<Finding> {
    let version = node.info.version.as_deref().unwrap_or_default();
    let is_old = node.info.version_number().is_some_and(|number| number < (6, 2));
    let text = format!("runs {version}, which is not tested");
    is_old.then(|| finding(Level::Warning, "version", text, "use Redis 6.2 or newer, or Valkey"))
}

/// Leasehold sends no such command to Redis, but it cannot know what other clients send.
fn conditional_set(node: &Node) -> Option<Finding> {
    let is_redis = node.info.version.as_deref()?.starts_with("redis ");
    let text = "a SET with IFEQ or IFNE from any client can destroy a lock in the same database, or \
                crash the server (Redis 8.4 and later)";
    let advice = "keep locks on a server whose clients send neither; Leasehold did up to 0.1.6";
    (is_redis && node.info.version_number()? >= (8, 4))
        .then(|| finding(Level::Note, "conditional-set", text, advice))
}

fn clock(node: &Node, settings: &Settings) -> Option<Finding> {
    let clock = node.clock.as_ref()?;
    if clock.step_us != 0.0 {
        let text = format!("its clock jumped by {:+.3} s", clock.step_us / 1e6);
        let advice =
            "configure its time service to slew the clock: a jump ahead expires keys early";
        return Some(finding(Level::Warning, "clock", text, advice));
    }
    // Both clocks, the server's and this machine's, may be off by the tolerated drift.
    let allowed_ppm = 2.0 * settings.drift.tolerated_ppb(settings.ttl) as f64 / 1e3;
    if clock.drift_ppm.abs() - clock.uncertainty_ppm <= allowed_ppm {
        return None;
    }
    // With a slow clock keys only live longer than necessary. With a fast one they expire early.
    let level = if clock.drift_ppm > 0.0 { Level::Error } else { Level::Warning };
    let text = format!(
        "its clock differs from this machine's by {:+.0} ppm; the drift allowance covers {:.0} ppm",
        clock.drift_ppm, allowed_ppm
    );
    let advice =
        "synchronise both clocks (chrony, ntpd), or raise the drift allowance of all clients";
    Some(finding(level, "clock", text, advice))
}

fn clock_offsets(node: &Node, settings: &Settings) -> Vec<Finding> {
    let allowed_us = settings.drift_allowance_us();
    let allowance = format!("the drift allowance of {:.3} s", allowed_us / 1e6);
    let skewed = |Skew { ahead, behind, by_us }: Skew| {
        let text = format!(
            "the clock of {} is {:.3} s ahead of {}, more than {allowance}: locks that it takes \
             over expire early",
            ahead.name(),
            by_us / 1e6,
            behind.name()
        );
        let advice = "synchronise both clocks (chrony, ntpd) before a failover or slot move";
        finding(Level::Warning, "clock-offset", text, advice)
    };
    let unknown = |member: &Member| {
        let error = member.error.as_ref()?;
        let text = format!("the clock of {} could not be read: {error}", member.name());
        let advice = format!("check that it differs from the others by less than {allowance}");
        Some(finding(Level::Note, "clock-offset", text, advice))
    };
    let skewed = skews(&node.members, allowed_us).into_iter().map(skewed);
    skewed.chain(node.members.iter().filter_map(unknown)).collect()
}

fn round_trips(node: &Node, nodes: &[Node], node_timeout: Duration) -> Option<Finding> {
    let timeout_ms = node_timeout.as_secs_f64() * 1e3;
    let round_trips = node.round_trips.filter(|times| times.max_ms > timeout_ms)?;
    let is_usual = round_trips.median_ms > timeout_ms;
    let is_timely = |it: &Node| it.round_trips.is_some_and(|it| it.median_ms <= timeout_ms);
    let has_timely_majority =
        nodes.iter().filter(|it| it.shards().all(is_timely)).count() > nodes.len() / 2;
    let level = if is_usual && !has_timely_majority { Level::Error } else { Level::Warning };
    let how_often = if is_usual { "usually" } else { "sometimes" };
    let text = format!("{how_often} answers later than the node timeout of {node_timeout:?}");
    let advice = "raise the node timeout (to at most a quarter of the TTL), or use a closer server";
    Some(finding(level, "latency", text, advice))
}

pub(super) fn permit(node: &Node, rules: impl fmt::Display) -> String {
    format!("`ACL SETUSER {} {rules}`", node.user)
}

/// What clients lose because the user may not run some commands.
fn missing_permissions(node: &Node, settings: &Settings) -> Vec<Finding> {
    let guard = settings.restart_guard.is_some();
    let missing = node.hello.iter().flat_map(|hello| hello.missing_permissions(guard));
    let finding = |it: MissingPermission| {
        let level = if it.refuses_locks { Level::Error } else { Level::Warning };
        match it.lack {
            Lack::Forbidden(rules) => {
                finding(level, "permissions", it.to_string(), permit(node, rules))
            }
            Lack::Absent(_) => {
                finding(level, "refused", it.to_string(), "use a server that has this command")
            }
        }
    };
    missing.map(finding).collect()
}

/// The commands that the server refuses: because the user may not run them, or for another reason.
fn refusals(node: &Node, settings: &Settings) -> Vec<Finding> {
    let check = |(command, error): &(&'static str, String)| {
        let (error, remedy) = explain_reply(error);
        let text = format!("refuses {command}: {error}");
        // Clients do not use these commands, and managed services often remove them.
        let by_hand = match *command {
            "CONFIG GET" => Some("check maxmemory-policy and appendonly yourself"),
            "TIME" => Some("check the clocks of the server and its replicas yourself"),
            "CLUSTER NODES" if settings.restart_guard.is_none() => {
                Some("compare the clocks of all shards yourself")
            }
            _ => None,
        };
        if !error.starts_with("NOPERM") {
            if let Some(advice) = by_hand {
                return finding(Level::Note, "refused", text, advice);
            }
            let advice = remedy.unwrap_or("locks need this command");
            return finding(Level::Error, "refused", text, advice);
        }
        // The user may only have access to certain keys.
        if settings.is_default_key && is_about_key(error) {
            let advice = "check a key that clients lock: --key NAME";
            return finding(Level::Warning, "permissions", text, advice);
        }
        let mut rules = format!("+{}", command.to_lowercase().replace(' ', "|"));
        // With selectors, a user may have the command and the key, but not both together.
        if is_about_key(error) {
            rules = format!("{rules} {}", key_pattern(&node.key));
        }
        let grant = permit(node, rules);
        let (level, advice) = match by_hand {
            Some(by_hand) => (Level::Note, format!("{grant}, or {by_hand}")),
            None => (Level::Error, grant),
        };
        finding(level, "permissions", text, advice)
    };
    // Another shard of the cluster owns the key. Without INFO, other findings say what is not known.
    let is_reported =
        |(command, error): &&(&str, String)| *command != "INFO" && !is_redirection(error);
    node.refused.iter().filter(is_reported).map(check).collect()
}

/// The seconds for which the restart guard still ignores this server.
fn ignored_for_s(node: &Node, max_ttl: Duration) -> Option<i64> {
    let max_ttl_s = i64::try_from(max_ttl.as_millis().div_ceil(1_000)).unwrap_or(i64::MAX);
    let term_s = if node.has_witnesses() { TERM / 1_000_000 } else { 0 };
    Some(max_ttl_s.saturating_add(term_s).saturating_sub(certain_uptime_s(node.uptime_s()?)).max(0))
}

/// The seconds until the restart guard accepts a majority of the servers. `None` without the
/// restart guard, or if too few servers report their uptime.
pub(super) fn leases_can_start_in_s(nodes: &[Node], settings: &Settings) -> Option<i64> {
    let max_ttl = settings.restart_guard?;
    let mut waits: Vec<i64> =
        nodes.iter().filter_map(|node| ignored_for_s(node, max_ttl)).collect();
    quorum_counts_in(&mut waits, quorum(u8::try_from(nodes.len()).unwrap_or(u8::MAX)))
}

fn uptime(nodes: &[Node], settings: &Settings) -> Option<Finding> {
    let max_ttl = settings.restart_guard?;
    let is_ignored = |node: &Node| ignored_for_s(node, max_ttl).is_some_and(|wait| wait > 0);
    let ignored: Vec<usize> =
        (1..).zip(nodes).filter(|(_, node)| is_ignored(node)).map(|it| it.0).collect();
    let start = match leases_can_start_in_s(nodes, settings) {
        _ if ignored.is_empty() => return None,
        Some(0) => "the others are a majority".to_owned(),
        Some(wait) => format!("leases can start in {wait} s"),
        None => "too few servers report their uptime".to_owned(),
    };
    let text = format!("started less than {max_ttl:?} ago; {start}");
    let advice =
        "wait: the restart guard ignores a server as long as it may have lost locks in a restart";
    Some(Finding { nodes: ignored, ..finding(Level::Note, "uptime", text, advice) })
}

#[cfg(test)]
mod tests {
    use super::super::clock::{measure, tests::samples};
    use super::super::probe::RoundTrips;
    use super::*;
    use proptest::prelude::*;

    fn settings(restart_guard: bool) -> Settings {
        Settings {
            ttl: 10_000_000,
            drift: Drift { factor_ppm: 10_000, floor: 2_000 },
            node_timeout: Duration::from_millis(500),
            restart_guard: restart_guard.then_some(Duration::from_secs(30)),
            replicas: 0,
            is_default_key: true,
        }
    }

    /// Servers without problems, each changed by `change`.
    fn nodes(count: usize, change: impl Fn(usize, &mut Node)) -> Vec<Node> {
        let node = |index: usize| {
            let mut node = Node { url: format!("redis://h{index}:6379"), ..Node::default() };
            node.info.run_id = Some(index.to_string());
            node.info.version = Some("redis 7.0.15".to_owned());
            node.info.mode = Some("standalone".to_owned());
            node.info.uptime_s = Some(86_400);
            node.info.role = Some(Role::Primary { replicas: 0 });
            node.info.maxmemory = Some(0);
            node.info.maxmemory_policy = Some("noeviction".to_owned());
            node.info.persistence = Some(Persistence::All);
            change(index, &mut node);
            node
        };
        (0..count).map(node).collect()
    }

    fn found(nodes: &[Node], settings: &Settings) -> Vec<(Level, &'static str, Vec<usize>)> {
        check(nodes, settings).into_iter().map(|it| (it.level, it.check, it.nodes)).collect()
    }

    #[test]
    fn nothing_is_found_at_healthy_servers() {
        assert_eq!(found(&nodes(3, |_, _| ()), &settings(true)), []);
    }

    #[test]
    fn missing_persistence_is_less_serious_with_the_restart_guard() {
        for (persistence, guarded, alone) in [
            (Some(Persistence::All), None, None),
            (Some(Persistence::Most), Some(Level::Note), Some(Level::Warning)),
            (Some(Persistence::Few), Some(Level::Note), Some(Level::Error)),
            (None, Some(Level::Note), Some(Level::Warning)),
        ] {
            let nodes = nodes(3, |_, node| node.info.persistence = persistence);
            let level = |guard| check(&nodes, &settings(guard)).first().map(|it| it.level);
            assert_eq!((level(true), level(false)), (guarded, alone), "{persistence:?}");
        }
        // A single server is only a warning: it is probably for development.
        let one = nodes(1, |_, node| node.info.persistence = Some(Persistence::Few));
        assert_eq!(check(&one, &settings(false))[0].level, Level::Warning);
    }

    #[test]
    fn only_old_versions_are_reported() {
        for (version, is_old) in
            [("redis 6.0.16", true), ("redis 6.2.14", false), ("valkey 9.1.2", false), ("x", false)]
        {
            let nodes = nodes(3, |_, node| node.info.version = Some(version.to_owned()));
            assert_eq!(!found(&nodes, &settings(true)).is_empty(), is_old, "{version}");
        }
    }

    #[test]
    fn the_conditional_set_is_a_risk_from_redis_8_4_on() {
        for (version, is_risky) in [
            ("redis 8.2.3", false),
            ("redis 8.4.0", true),
            ("redis 9.0.0", true),
            ("valkey 9.1.2", false),
        ] {
            let nodes = nodes(3, |_, node| node.info.version = Some(version.to_owned()));
            let expected = is_risky.then_some((Level::Note, "conditional-set", vec![1, 2, 3]));
            assert_eq!(found(&nodes, &settings(true)), Vec::from_iter(expected), "{version}");
        }
    }

    /// A cluster also refuses scripts for keys in other slots. That must not be reported as a
    /// missing permission.
    #[test]
    fn of_a_cluster_only_the_mode_is_reported() {
        let nodes = nodes(3, |_, node| {
            node.info.mode = Some("cluster".to_owned());
            node.refused = vec![("EVALSHA", "MOVED 1 h:1".to_owned())];
        });
        assert_eq!(found(&nodes, &settings(true)), [(Level::Error, "mode", vec![1, 2, 3])]);
    }

    #[test]
    fn for_a_server_that_is_loading_the_advice_is_to_wait() {
        let error = "LOADING Redis is loading the dataset in memory";
        let nodes = nodes(3, |_, node| node.error = Some(error.to_owned()));
        assert!(check(&nodes, &settings(true))[0].advice.contains("wait until"));
    }

    #[test]
    fn clocks_are_compared_with_the_drift_allowance() {
        // The drift allowance covers 5126 ppm for each clock.
        for (ppm, level) in [
            (0.0, None),
            (10_000.0, None),
            (-10_000.0, None),
            (-20_000.0, Some(Level::Warning)),
            (10_700.0, Some(Level::Error)),
        ] {
            let clock = measure(&samples(ppm, &[(3e4, 30.0, 30.0); 100]));
            let nodes = nodes(3, |_, node| node.clock = clock);
            let found = check(&nodes, &settings(true));
            assert_eq!(found.first().map(|it| it.level), level, "{ppm} ppm: {found:?}");
        }
    }

    #[test]
    fn late_answers_are_reported() {
        let text = |median_ms, max_ms| {
            let round_trips = Some(RoundTrips { median_ms, max_ms });
            let nodes = nodes(3, |_, node| node.round_trips = round_trips);
            check(&nodes, &settings(true)).first().map(|it| it.text.clone())
        };
        assert_eq!(text(400.0, 499.0), None);
        assert!(text(1.0, 501.0).unwrap().starts_with("sometimes answers later"));
        assert!(text(501.0, 501.0).unwrap().starts_with("usually answers later"));
    }

    #[test]
    fn late_answers_are_an_error_without_a_timely_majority() {
        for (late, level) in [(1, Level::Warning), (2, Level::Error)] {
            let nodes = nodes(3, |index, node| {
                let ms = if index < late { 600.0 } else { 1.0 };
                node.round_trips = Some(RoundTrips { median_ms: ms, max_ms: ms });
            });
            assert_eq!(check(&nodes, &settings(true))[0].level, level);
        }
    }

    #[test]
    fn leases_can_start_when_a_majority_has_been_up_for_the_longest_ttl() {
        let young = |count: usize| {
            nodes(5, move |index, node| {
                node.info.uptime_s = Some(if index < count { 4 } else { 99 })
            })
        };
        let wait = |count| leases_can_start_in_s(&young(count), &settings(true));
        // 30 s, and one more because the reported uptime may be up to a second too long.
        assert_eq!((wait(2), wait(3)), (Some(0), Some(27)));
        assert_eq!(found(&young(2), &settings(true)), [(Level::Note, "uptime", vec![1, 2])]);
        assert_eq!(leases_can_start_in_s(&young(5), &settings(false)), None);
    }

    proptest! {
        #[test]
        fn exactly_the_servers_with_the_same_run_id_are_reported(
            identities in proptest::collection::vec(0..4_u8, 1..9),
        ) {
            let nodes = nodes(identities.len(), |index, node| {
                node.info.run_id = Some(identities[index].to_string());
            });
            let mut reported = vec![0; identities.len()];
            let findings = found(&nodes, &settings(true));
            for (_, _, numbers) in findings.iter().filter(|it| it.1 == "distinct") {
                let first = identities[numbers[0] - 1];
                prop_assert!(numbers.iter().all(|n| identities[n - 1] == first));
                numbers.iter().for_each(|n| reported[n - 1] += 1);
            }
            for (index, identity) in identities.iter().enumerate() {
                let shared = identities.iter().filter(|other| *other == identity).count() > 1;
                prop_assert_eq!(reported[index], usize::from(shared));
            }
        }
    }
}
