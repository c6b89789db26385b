//! The answer to an error reply of Redis, as any client library prints it.

use leasehold_failures::LockFailure;
use leasehold_failures::log::{Message, words_of};
use serde::Serialize;
use serde_json::{Value, json};

use super::symptoms::{DOCTOR, STATUS, TEST};
use super::wording::has_term;
use super::{Entry, add_briefly, message};
use crate::report::Report;

#[derive(Serialize)]
struct ServerError {
    /// The first word of the reply.
    code: &'static str,
    /// A term, as in `wording`, for the server's sentence and the clients' own words for it.
    /// Some clients, such as redis-py, remove the code.
    #[serde(skip)]
    phrases: &'static str,
    meaning: &'static str,
    remedy: &'static str,
    #[serde(skip)]
    next_step: (&'static str, &'static str),
}

const CHECK_SERVER: (&str, &str) =
    ("Check the server, with the URL that your program uses:", DOCTOR);

/// Other software prints these codes, too, as in "OOM killed".
const COMMON_WORDS: [&str; 5] = ["OOM", "READONLY", "BUSY", "LOADING", "MOVED"];
/// What clients and `INFO` print just before a code.
const BEFORE_CODE: [&str; 5] =
    ["reply error", "response error", "redis error", "redis exception", "errorstat"];
/// The words that may surround a code in a question such as "Redis returns an OOM error".
const FILLERS: &str = "redis|valkey|error*|err|reply|returns|says|from|a|an";
/// These words are clear as a whole question, but not within a log.
const SHORT_FORMS: [(&str, &str); 4] = [
    ("same slot", "CROSSSLOT"),
    ("no matching script", "NOSCRIPT"),
    ("read only error", "READONLY"),
    ("no permission error", "NOPERM"),
];

/// The first error that a text has counts.
const ERRORS: &[ServerError] = &[
    ServerError {
        code: "OOM",
        phrases: "oom command not allowed|when used memory maxmemory|\
                  exceptions out of memory error|redis out of memory",
        meaning: "The server has reached `maxmemory`, and refuses commands that need more memory.",
        remedy: "Free some memory, or raise the limit. Do not switch to a policy that evicts \
                 keys: it can evict a held lock.",
        next_step: CHECK_SERVER,
    },
    ServerError {
        code: "READONLY",
        phrases: "write against a read only|write flag on readonly replica|\
                  exceptions read only error|redis read only",
        meaning: "The client wrote to a replica. After a failover, that is often the old primary.",
        remedy: "Connect to the primary, and let the client look it up and connect again after \
                 this error.",
        next_step: CHECK_SERVER,
    },
    ServerError {
        code: "MISCONF",
        phrases: "configured to save rdb snapshots|errors writing to the aof file|\
                  configured to persist data to aof|stop writes on bgsave error",
        meaning: "The server could not save its data to disk, and refuses writes until it can.",
        remedy: "Read the server's log. Look for a full disk, a directory that it may not write \
                 to, or too little memory for a fork.",
        next_step: CHECK_SERVER,
    },
    ServerError {
        code: "NOREPLICAS",
        phrases: "not enough good replicas|not enough good slaves",
        meaning: "The server refuses writes, because fewer replicas keep up with it than \
                  `min-replicas-to-write` demands.",
        remedy: "Find the missing or slow replicas with INFO replication. If a failover has \
                 replaced this server, connect to the new primary.",
        next_step: CHECK_SERVER,
    },
    ServerError {
        code: "WRONGTYPE",
        phrases: "wrongtype|key holding the wrong kind of value",
        meaning: "The key holds another type of value than the command expects.",
        remedy: "If it is the key of a lock, use it for nothing else, and with only one lock \
                 library.",
        next_step: ("Look at the key:", STATUS),
    },
    ServerError {
        code: "BUSY",
        phrases: "busy running a script|busy running a module|redis busy exception|\
                  jedis busy exception",
        meaning: "A slow script or module keeps the server from running other commands, so no \
                  lock can be renewed.",
        remedy: "SCRIPT KILL or FUNCTION KILL ends a script that has not written yet. Afterwards, \
                 find it with SLOWLOG GET.",
        next_step: CHECK_SERVER,
    },
    ServerError {
        code: "CROSSSLOT",
        phrases: "keys must in same slot|keys must be in the same slot|\
                  hash to the same slot|map to the same slot|belong to the same slot*|\
                  same key slot|same hashslot|same hash slot|keys have different slots|\
                  must involve a single slot|cross slot|non local key in a cluster",
        meaning: "In a cluster, all keys of one command or script must be in the same slot, and \
                  these were not.",
        remedy: "Give the keys the same hash tag, the part in braces: {order:7}:lock and \
                 {order:7}:stock. Pass every key of a script in KEYS.",
        next_step: ("Compare the slots of the keys:", "redis-cli -h HOST CLUSTER KEYSLOT KEY"),
    },
    ServerError {
        code: "NOPERM",
        phrases: "has no permissions to run the|has no permissions to access|\
                  no permissions to access a key|no permissions to access a channel|\
                  user executing the script cant|acl failure in script",
        meaning: "The server's ACL denies this user a command, a key or a channel.",
        remedy: "Allow the lock's keys, channels and commands, including EVAL, EVALSHA and the \
                 commands in its scripts.",
        next_step: ("As an administrator, see what was denied:", "redis-cli -h HOST ACL LOG"),
    },
    ServerError {
        code: "WRONGPASS",
        phrases: "invalid username password pair",
        meaning: "The user or the password is wrong, or the user is disabled.",
        remedy: "Correct them in the settings of the lock's client.",
        next_step: CHECK_SERVER,
    },
    ServerError {
        code: "NOAUTH",
        phrases: "redis exceptions authentication error|hello must be called with the client",
        meaning: "The server needs a password, and this connection has not logged in.",
        remedy: "Put the user and the password into the settings of the lock's client.",
        next_step: CHECK_SERVER,
    },
    ServerError {
        code: "LOADING",
        phrases: "is loading the dataset in memory|busy loading error|redis loading exception",
        meaning: "The server is loading its data, after a restart or as a replica.",
        remedy: "Try again after a delay, and do not work without the lock meanwhile.",
        next_step: ("Check whether a restart can lose locks:", DOCTOR),
    },
    ServerError {
        code: "MASTERDOWN",
        phrases: "link with master is down|master down error",
        meaning: "The client asked a replica that has lost the connection to its primary.",
        remedy: "Send all commands of a lock to the primary.",
        next_step: CHECK_SERVER,
    },
    ServerError {
        code: "CLUSTERDOWN",
        phrases: "hash slot not served|cluster down error",
        meaning: "A slot of the cluster has no working primary, or this server cannot reach most \
                  primaries.",
        remedy: "Try again after a delay, and do not work without the lock meanwhile.",
        next_step: ("If it lasts, look for failed servers:", "redis-cli -h HOST CLUSTER NODES"),
    },
    ServerError {
        code: "MOVED",
        phrases: "exceptions moved error|jedis moved data exception",
        meaning: "Another server of the cluster has the key, and the client did not follow it \
                  there.",
        remedy: "Give the lock one cluster client. The servers of a cluster are not the \
                 independent servers that Redlock needs.",
        next_step: ("See which server has which slots:", "redis-cli -h HOST CLUSTER NODES"),
    },
    ServerError {
        code: "TRYAGAIN",
        phrases: "during rehashing of slot",
        meaning: "The cluster is moving a slot, and this server has only some of the command's keys.",
        remedy: "Try again after a delay, and do not work without the lock meanwhile.",
        next_step: ("If it lasts, look for an unfinished move:", "redis-cli -h HOST CLUSTER NODES"),
    },
    // NOSCRIPT is last, because a traceback also shows it if the client has handled it and then met another error.
    ServerError {
        code: "NOSCRIPT",
        phrases: "noscript no matching|error no matching script|please use eval|no script error|\
                  no script exception",
        meaning: "The server does not have the script that EVALSHA names. A restart, a failover \
                  or SCRIPT FLUSH can cause that.",
        remedy: "Send the script with EVAL after this error. If your client does so already, the \
                 error is harmless.",
        next_step: ("See whether your program survives the loss of its scripts:", TEST),
    },
];

impl ServerError {
    fn find(text: &str) -> Option<&'static ServerError> {
        let words = words_of(text);
        ERRORS.iter().find(|error| error.is_in(text, &words))
    }

    fn is_in(&self, text: &str, words: &str) -> bool {
        self.has_code_in(text, words)
            || has_term(words, self.phrases)
            || SHORT_FORMS.contains(&(words.trim(), self.code))
    }

    fn has_code_in(&self, text: &str, words: &str) -> bool {
        let code = self.code.to_lowercase();
        if !has_term(words, &code) {
            return false;
        }
        let is_marked = !COMMON_WORDS.contains(&self.code)
            || self.code == "MOVED" && has_redirection(text)
            || BEFORE_CODE.iter().any(|before| has_term(words, &format!("{before} {code}")));
        let is_alone = words
            .split_whitespace()
            .all(|word| word == code || has_term(&format!(" {word} "), FILLERS));
        is_marked && text.contains(self.code) || is_alone
    }

    fn causes(&self) -> Vec<LockFailure> {
        // The data may also have come after the lock, and replaced it.
        let overwritten = (self.code == "WRONGTYPE").then_some(LockFailure::Overwritten);
        overwritten.into_iter().chain(LockFailure::of_error_reply(self.code)).collect()
    }

    fn add_to(&self, report: &mut Report<Value>) {
        report.heading(1, format!("{}, an error of the Redis server", self.code));
        report.text(self.meaning);
        let entries = Vec::from_iter(self.causes().into_iter().map(Entry::of));
        if !entries.is_empty() {
            add_briefly(report, "What it can mean for a lock", &entries);
        }
        report.heading(2, "What to do");
        report.text(self.remedy);
        let (purpose, command) = self.next_step;
        report.text(purpose);
        report.verbatim(command);
    }
}

/// Whether `text` has a reply such as `MOVED 866 10.0.0.3:6379`, which has no sentence to know it by.
fn has_redirection(text: &str) -> bool {
    text.split("MOVED ").skip(1).any(|rest| {
        let mut words = rest.split(' ');
        words.next().is_some_and(|slot| slot.parse::<u16>().is_ok())
            && words.next().is_some_and(|address| address.contains(':'))
    })
}

/// Explains the server's error in `text`, if there is one.
pub(super) fn report(text: &str) -> Option<Report<Value>> {
    let error = ServerError::find(text)?;
    // A library's message on the line of the error only wraps it. On another line, it may be about another call.
    let found = Message::find(text);
    let message = found.filter(|_| {
        let line_of_error = text.lines().find(|line| error.is_in(line, &words_of(line)));
        line_of_error.and_then(Message::find).map(|it| it.text) != found.map(|it| it.text)
    });
    let mut causes = error.causes();
    let further = message.iter().flat_map(|message| message.symptom.causes);
    causes.extend(further.filter(|cause| !error.causes().contains(cause)));
    let (next_step, command) = error.next_step;
    let mut data = found.map(message::data).unwrap_or_else(|| {
        json!({
            "version": 1,
            "message": {
                "text": error.code, "libraries": [], "meaning": error.meaning, "note": null,
                "harmless": null, "next_step": next_step, "command": command, "recipe": null,
                "command_for_several_servers": null,
            },
        })
    });
    data["failures"] = json!(Vec::from_iter(causes.into_iter().map(Entry::of)));
    data["server_error"] = json!(error);
    data["guess"] = false.into();
    let mut report = Report::new(data);
    error.add_to(&mut report);
    if let Some(message) = message {
        message::add(&mut report, message);
    }
    Some(report)
}
