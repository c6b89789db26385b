//! The sets of ACL rules that the manual advises or has advised, and what a server has been sent.

use leasehold_protocol::permissions::{CommandSet, Feature, Needs};
use redis::Value;

use crate::Server;

/// The keys and channels of the user `app`, as the manual advises them for locks that begin with `lock:`.
pub const KEYS: &str = "~lock:* ~leasehold:fencing* &leasehold:released:*";

/// The rules with which these features work on every server.
pub fn rules_for(features: impl IntoIterator<Item = Feature>) -> String {
    let needs = features.into_iter().map(|feature| feature.portable_way().needs);
    needs.fold(CommandSet::default(), CommandSet::or).to_string()
}

/// The rules of the user that the manual creates.
pub fn advised_rules() -> String {
    let others = [Feature::Status, Feature::CachedScript, Feature::Uptime, Feature::Kill];
    rules_for(Needs::ORDINARY.to_start().chain(others))
}

/// Each set of rules from the manual of this or an earlier release, without the commands that `server` lacks.
pub fn sets_of_rules(server: &Server) -> Vec<Vec<String>> {
    let optional = [Feature::WakeUp, Feature::Fencing, Feature::Replicas, Feature::Database];
    let sets = [
        &format!("{} {} +delex +delifeq +msetex", advised_rules(), rules_for(optional)),
        &advised_rules(),
        &rules_for(Needs::ORDINARY.to_start()),
        "+set +delifeq",
        "+set +delifeq +msetex",
        "+@all -@dangerous",
        "+@all -@scripting",
        // The rules that 0.1.6 advised: its usual user, the fewest for Redis 8.4, and those with scripts added.
        "+set +get +del +pexpire +pttl +@scripting +info +client|id +client|kill",
        "+set +delex",
        "+set +delex +msetex +@scripting +get +pexpire",
    ];
    let is_known = |rule: &&str| {
        let is_newer = ["+delex", "+delifeq", "+msetex"].contains(rule);
        !is_newer || server.query::<Vec<Value>>(&["COMMAND", "INFO", &rule[1..]]) != [Value::Nil]
    };
    let mut known: Vec<Vec<String>> = Vec::new();
    for set in sets {
        let rules = set.split(' ').filter(is_known).map(str::to_owned).collect();
        if !known.contains(&rules) {
            known.push(rules);
        }
    }
    known
}

/// Gives the user `app` only these rules. Returns its URL.
pub fn create_user(server: &Server, rules: &str) -> String {
    permit(server, &format!("reset resetchannels on >secret {rules}"));
    format!("{}?user=app&pass=secret", server.url())
}

/// Adds rules to those of the user `app`.
pub fn permit(server: &Server, rules: &str) {
    let command = format!("ACL SETUSER app {rules}");
    server.query::<()>(&command.split_whitespace().collect::<Vec<_>>());
}

/// A connection that runs `MONITOR`.
pub struct Monitor(redis::Connection);

impl Monitor {
    /// Sees every command from now on, also those that scripts call.
    pub fn start(server: &Server) -> Monitor {
        let mut connection = redis::Client::open(server.url()).unwrap().get_connection().unwrap();
        redis::cmd("MONITOR").exec(&mut connection).unwrap();
        Monitor(connection)
    }

    /// The lines since the last call.
    pub fn lines(&mut self, server: &Server) -> Vec<String> {
        const END: &str = "the end of the log";
        server.query::<()>(&["ECHO", END]);
        let next = || redis::from_redis_value::<String>(self.0.recv_response().unwrap()).unwrap();
        std::iter::repeat_with(next).take_while(|line| !line.contains(END)).collect()
    }

    /// The lines since the last call with a `SET` that compares the value of its key.
    pub fn conditional_sets(&mut self, server: &Server) -> Vec<String> {
        let is_conditional = |line: &String| {
            let line = line.to_uppercase();
            let options = ["\"IFEQ\"", "\"IFNE\"", "\"IFDEQ\"", "\"IFDNE\""];
            line.contains("] \"SET\" ") && options.iter().any(|option| line.contains(option))
        };
        self.lines(server).into_iter().filter(is_conditional).collect()
    }
}
