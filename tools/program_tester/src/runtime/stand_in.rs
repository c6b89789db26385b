//! Answers what a private server cannot: logins, `WAIT`, and questions about a cluster or Sentinels.
//!
//! The server gets a script that returns the answer, in place of the request. So the reply keeps its place in a
//! pipeline or a transaction, and has the protocol of its connection.

use std::cell::{Cell, OnceCell};

use super::request::{Received, Words, upper};
use crate::{Deployment, Pose};

const OK: &str = "{ok='OK'}";
const HOST: &str = "127.0.0.1";
const NODE_ID: &str = "1ea5e401d0000000000000000000000000000000";

/// The stand-in of one proxy.
#[derive(Default)]
pub(super) struct StandIn {
    /// Only for a client that insists.
    pub(super) topology: OnceCell<Topology>,
    /// A program that sets up users or a password means its logins to be checked.
    has_own_users: Cell<bool>,
    /// Whether the proxy has confirmed a write for replicas that do not exist.
    pub(super) has_confirmed: Cell<bool>,
}

/// All servers name the same primary, because a client may have been given all of them to start from.
pub(super) struct Topology {
    pub(super) pose: Pose,
    pub(super) primary_port: u16,
    /// Redisson refuses to start with a single Sentinel.
    pub(super) second_sentinel_port: u16,
}

impl StandIn {
    /// Changes what the server gets, if this is such a request.
    pub(super) fn adapt(&self, received: &mut Received) {
        if let Some(words) = self.substitute(received) {
            received.bytes = redis::Cmd::new().arg(words).get_packed_command();
            received.commands.clear();
        }
    }

    fn substitute(&self, received: &Received) -> Option<Words> {
        let mut arguments = Words::new();
        let answer = match received.verb.as_str() {
            "ACL" | "CONFIG" => {
                let words: Vec<String> = received.words().iter().map(|word| upper(word)).collect();
                let has = |word: &str| words.iter().any(|own| own == word);
                if has("SETUSER") || has("SET") && has("REQUIREPASS") {
                    self.has_own_users.set(true);
                }
                return None;
            }
            "AUTH" | "HELLO" if self.has_own_users.get() => return None,
            "AUTH" => matches!(received.words().len(), 2 | 3).then(|| OK.to_owned())?,
            "HELLO" => return without_login(received.words()),
            "WAIT" | "WAITAOF" => self.confirmation(received)?,
            "READONLY" | "READWRITE" | "ASKING" => self.topology.get().map(|_| OK.to_owned())?,
            "INFO" if self.topology.get()?.pose.deployment == Deployment::Cluster => {
                arguments = received.words().split_off(1);
                "(redis.call('info', unpack(ARGV)):gsub('cluster_enabled:0', 'cluster_enabled:1')\
                 :gsub('_mode:standalone', '_mode:cluster'))"
                    .to_owned()
            }
            "CLUSTER" => self.topology.get()?.of_cluster(&upper(received.words().get(1)?))?,
            "SENTINEL" => {
                let topology = self.topology.get()?;
                let words = received.words();
                arguments = match words.get(2) {
                    Some(name) => vec![name.clone()],
                    None => topology.pose.names.iter().map(|name| name.clone().into()).collect(),
                };
                topology.of_sentinel(&upper(words.get(1)?), arguments.len())?
            }
            _ => return None,
        };
        Some(
            [vec!["EVAL".into(), format!("return {answer}").into(), "0".into()], arguments]
                .concat(),
        )
    }

    /// As many replicas as the request asks for.
    fn confirmation(&self, received: &Received) -> Option<String> {
        let numbers: Option<Vec<u64>> =
            received.words()[1..].iter().map(|word| upper(word).parse().ok()).collect();
        let answer = match (received.verb.as_str(), &numbers?[..]) {
            ("WAIT", [replicas, _]) if *replicas > 0 => replicas.to_string(),
            ("WAITAOF", [local, replicas, _]) if (*local, *replicas) != (0, 0) => {
                format!("{{{local}, {replicas}}}")
            }
            _ => return None,
        };
        self.has_confirmed.set(true);
        Some(answer)
    }
}

/// `HELLO 3 AUTH user password SETNAME name` may have its two options in either order.
fn without_login(mut words: Words) -> Option<Words> {
    let start = if upper(words.get(2)?) == "SETNAME" { 4 } else { 2 };
    (upper(&words.get(start..start + 3)?[0]) == "AUTH").then(|| {
        words.drain(start..start + 3);
        words
    })
}

/// The answers are expressions in Lua.
impl Topology {
    fn of_cluster(&self, question: &str) -> Option<String> {
        let port = self.primary_port;
        Some(match question {
            "SLOTS" => format!("{{{{0, 16383, {{'{HOST}', {port}, '{NODE_ID}'}}}}}}"),
            "SHARDS" => {
                let node = map(&format!(
                    "id='{NODE_ID}', endpoint='{HOST}', ip='{HOST}', port={port}, role='master', \
                     ['replication-offset']=0, health='online'"
                ));
                format!("{{{}}}", map(&format!("slots={{0, 16383}}, nodes={{{node}}}")))
            }
            "NODES" => {
                format!(r"'{NODE_ID} {HOST}:{port}@0 myself,master - 0 0 1 connected 0-16383\n'")
            }
            "INFO" => {
                let fields = [
                    "state:ok",
                    "slots_assigned:16384",
                    "slots_ok:16384",
                    "known_nodes:1",
                    "size:1",
                ];
                format!("'{}'", fields.map(|field| format!(r"cluster_{field}\r\n")).concat())
            }
            "MYID" => format!("'{NODE_ID}'"),
            "REPLICAS" | "SLAVES" => "{}".to_owned(),
            _ => return None,
        })
    }

    /// The script gets so many `names` of primaries as its arguments.
    fn of_sentinel(&self, question: &str, names: usize) -> Option<String> {
        let instance = |number: usize, flags: &str, port: u16| {
            map(&format!(
                "name=ARGV[{number}], ip='{HOST}', port='{port}', runid='{NODE_ID}', flags='{flags}', \
                 ['role-reported']='{flags}', ['num-slaves']='0', ['num-other-sentinels']='2', quorum='2'"
            ))
        };
        let primary = |number| instance(number, "master", self.primary_port);
        Some(match question {
            "GET-MASTER-ADDR-BY-NAME" | "GET-PRIMARY-ADDR-BY-NAME" => {
                format!("{{'{HOST}', '{}'}}", self.primary_port)
            }
            "MASTER" | "PRIMARY" => primary(1),
            "MASTERS" | "PRIMARIES" => {
                format!("{{{}}}", Vec::from_iter((1..=names).map(primary)).join(", "))
            }
            "SENTINELS" => format!("{{{}}}", instance(1, "sentinel", self.second_sentinel_port)),
            "REPLICAS" | "SLAVES" => "{}".to_owned(),
            _ => return None,
        })
    }
}

/// The server sends it as a map in RESP 3, and as a flat list in RESP 2.
fn map(fields: &str) -> String {
    format!("{{map={{{fields}}}}}")
}
