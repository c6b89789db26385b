//! The wording of errors, as Redis and Valkey have it.

pub(super) mod in_stream;

use std::borrow::Cow;
use std::fmt::Write;

use super::reply::Text;
use super::version::{Product, Since, Version};

const fn constant(text: &'static str) -> Text {
    Cow::Borrowed(text.as_bytes())
}

pub(super) fn error(text: String) -> Text {
    Cow::Owned(text.into_bytes())
}

pub(super) const WRONG_TYPE: Text =
    constant("WRONGTYPE Operation against a key holding the wrong kind of value");
pub(super) const SYNTAX: Text = constant("ERR syntax error");
pub(super) const NOT_AN_INTEGER: Text = constant("ERR value is not an integer or out of range");
pub(super) const NOT_AN_I32: Text =
    constant("ERR value is out of range, value must between -2147483648 and 2147483647");
pub(super) const OVERFLOW: Text = constant("ERR increment or decrement would overflow");
pub(super) const DECREMENT_OVERFLOW: Text = constant("ERR decrement would overflow");
pub(super) const HASH_VALUE_NOT_AN_INTEGER: Text = constant("ERR hash value is not an integer");
pub(super) const DATABASE_OUT_OF_RANGE: Text = constant("ERR DB index is out of range");
pub(super) const INVALID_CURSOR: Text = constant("ERR invalid cursor");

pub(super) const NOT_A_FLOAT: Text = constant("ERR value is not a valid float");
pub(super) const HASH_VALUE_NOT_A_FLOAT: Text = constant("ERR hash value is not a float");
pub(super) const NOT_FINITE: Text = constant("ERR increment would produce NaN or Infinity");
pub(super) const INFINITE_INCREMENT: Text = constant("ERR value is NaN or Infinity");
pub(super) const NO_SUCH_KEY: Text = constant("ERR no such key");
pub(super) const SAME_KEY: Text = constant("ERR source and destination objects are the same");
pub(super) const INDEX_OUT_OF_RANGE: Text = constant("ERR index out of range");
pub(super) const OFFSET_OUT_OF_RANGE: Text = constant("ERR offset is out of range");
pub(super) const STRING_TOO_LONG: Text =
    constant("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
pub(super) const NO_KEYS: Text = constant("ERR numkeys should be greater than 0");
pub(super) const NO_COUNT: Text = constant("ERR count should be greater than 0");
pub(super) const RANK_ZERO: Text = constant(
    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use \
     negative to start from the end of the list",
);
pub(super) const TOO_MANY_DRAWN: Text =
    constant("ERR this simulated server draws at most a million elements");

pub(super) const ZADD_NX_XX: Text =
    constant("ERR XX and NX options at the same time are not compatible");
pub(super) const ZADD_GT_LT_NX: Text =
    constant("ERR GT, LT, and/or NX options at the same time are not compatible");
pub(super) const ZADD_INCR_PAIRS: Text =
    constant("ERR INCR option supports a single increment-element pair");
pub(super) const SCORE_IS_NAN: Text = constant("ERR resulting score is not a number (NaN)");
pub(super) const SCORE_RANGE: Text = constant("ERR min or max is not a float");
pub(super) const MEMBER_RANGE: Text = constant("ERR min or max not valid string range item");
pub(super) const WEIGHT_NOT_A_FLOAT: Text = constant("ERR weight value is not a float");
pub(super) const LIMIT_BY_RANK: Text = constant(
    "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
);
pub(super) const SCORES_BY_MEMBER: Text =
    constant("ERR syntax error, WITHSCORES not supported in combination with BYLEX");

pub(super) const NO_AUTH: Text = constant("NOAUTH Authentication required.");
pub(super) const WRONG_PASSWORD: Text =
    constant("WRONGPASS invalid username-password pair or user is disabled.");
pub(super) const NO_PASSWORD_SET: Text = constant(
    "ERR AUTH <password> called without any password configured for the default user. Are you \
     sure your configuration is correct?",
);
pub(super) const NO_PROTOCOL: Text = constant("NOPROTO unsupported protocol version");
pub(super) const PROTOCOL_NOT_AN_INTEGER: Text =
    constant("ERR Protocol version is not an integer or out of range");
pub(super) const CLIENT_NAME: Text =
    constant("ERR Client names cannot contain spaces, newlines or special characters.");
pub(super) const CLIENT_ID: Text = constant("ERR client-id should be greater than 0");
pub(super) const NO_SUCH_CLIENT: Text = constant("ERR No such client");

pub(super) const OUT_OF_MEMORY: Text =
    constant("OOM command not allowed when used memory > 'maxmemory'.");
pub(super) const READ_ONLY: Text =
    constant("READONLY You can't write against a read only replica.");
pub(super) const MASTER_DOWN: Text =
    constant("MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.");
pub(super) const CROSS_SLOT: Text =
    constant("CROSSSLOT Keys in request don't hash to the same slot");
pub(super) const NO_CLUSTER: Text = constant("ERR This instance has cluster support disabled");
pub(super) const TRY_AGAIN: Text =
    constant("TRYAGAIN Multiple keys request during rehashing of slot");
pub(super) const NO_REPLICAS: Text = constant("NOREPLICAS Not enough good replicas to write.");

pub(super) const TIMEOUT_NOT_AN_INTEGER: Text =
    constant("ERR timeout is not an integer or out of range");
pub(super) const TIMEOUT_NOT_A_FLOAT: Text = constant("ERR timeout is not a float or out of range");
pub(super) const TIMEOUT_OUT_OF_RANGE: Text = constant("ERR timeout is out of range");
pub(super) const NOT_POSITIVE: Text = constant("ERR value is out of range, must be positive");
pub(super) const UNBLOCKED: Text = constant(
    "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)",
);
pub(super) const NEGATIVE_TIMEOUT: Text = constant("ERR timeout is negative");

pub(super) const NESTED_MULTI: Text = constant("ERR MULTI calls can not be nested");
pub(super) const WATCH_IN_MULTI: Text = constant("ERR WATCH inside MULTI is not allowed");
pub(super) const EXEC_WITHOUT_MULTI: Text = constant("ERR EXEC without MULTI");
pub(super) const DISCARD_WITHOUT_MULTI: Text = constant("ERR DISCARD without MULTI");
pub(super) const EXEC_ABORTED: Text =
    constant("EXECABORT Transaction discarded because of previous errors.");

pub(super) const NEGATIVE_KEY_COUNT: Text = constant("ERR Number of keys can't be negative");
pub(super) const TOO_MANY_KEYS: Text =
    constant("ERR Number of keys can't be greater than number of args");
pub(super) const SCRIPT_FLUSH_OPTION: Text =
    constant("ERR SCRIPT FLUSH only support SYNC|ASYNC option");

pub(super) const EXPIRE_NX: Text =
    constant("ERR NX and XX, GT or LT options at the same time are not compatible");
pub(super) const EXPIRE_GT_LT: Text =
    constant("ERR GT and LT options at the same time are not compatible");

pub(super) const MSETEX_COUNT_REDIS: Text = constant("ERR invalid numkeys value");
pub(super) const MSETEX_COUNT_VALKEY: Text = constant("ERR invalid numkeys value or out of range");
pub(super) const MSETEX_PAIRS: Text = constant("ERR wrong number of key-value pairs");
pub(super) const DELEX_CONDITION: Text =
    constant("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
pub(super) const DELEX_TYPE: Text =
    constant("ERR Key should be of string type if conditions are specified");

pub(super) const REDIRECT_MISSING: Text =
    constant("ERR The client ID you want redirect to does not exist");
pub(super) const PREFIX_WITHOUT_BCAST: Text =
    constant("ERR PREFIX option requires BCAST mode to be enabled");
pub(super) const ONLY_BCAST: Text =
    constant("ERR this simulated server supports CLIENT TRACKING only with BCAST");

pub(super) fn wrong_arity(command: &str) -> Text {
    error(format!("ERR wrong number of arguments for '{command}' command"))
}

pub(super) fn invalid_expiry(command: &str) -> Text {
    error(format!("ERR invalid expire time in '{command}' command"))
}

pub(super) fn negative(option: &str) -> Text {
    error(format!("ERR {option} can't be negative"))
}

pub(super) fn no_input_key(command: &[u8]) -> Text {
    let command = quoted(command).to_ascii_lowercase();
    error(format!("ERR at least 1 input key is needed for '{command}' command"))
}

pub(super) fn hello_option(option: &[u8]) -> Text {
    error(format!("ERR Syntax error in HELLO option '{}'", quoted(option)))
}

pub(super) fn unrecognized_option(option: &[u8]) -> Text {
    error(format!("ERR Unrecognized option '{}'", quoted(option)))
}

pub(super) fn client_info(option: &[u8]) -> Text {
    let option = quoted(option);
    error(format!("ERR {option} cannot contain spaces, newlines or special characters."))
}

pub(super) fn user_not_found(name: &[u8]) -> Text {
    error(format!("ERR User '{}' not found", quoted(name)))
}

pub(super) fn command_not_found(name: &[u8]) -> Text {
    error(format!("ERR Command '{}' not found", quoted(name)))
}

pub(super) fn unsupported_option(option: &[u8]) -> Text {
    [b"ERR Unsupported option ", option].concat().into()
}

/// At most this much of a name or of the arguments is repeated.
const QUOTED_MAX: usize = 128;

fn quoted(text: &[u8]) -> Cow<'_, str> {
    // As in C, a string ends at the first zero.
    let text = text.split(|byte| *byte == 0).next().unwrap_or(text);
    String::from_utf8_lossy(&text[..text.len().min(QUOTED_MAX)])
}

pub(super) fn unknown_command(version: Version, arguments: &[&[u8]]) -> Text {
    let (name, arguments) = arguments.split_at(arguments.len().min(1));
    let name = quoted(name.first().copied().unwrap_or_default());
    if arguments.is_empty() && version.has(Since::SHORT_UNKNOWN_COMMAND) {
        return error(format!("ERR unknown command '{name}'"));
    }
    let mut beginning = String::new();
    for argument in arguments {
        if beginning.len() >= QUOTED_MAX {
            break;
        }
        let room = QUOTED_MAX - beginning.len();
        let argument = quoted(&argument[..argument.len().min(room)]);
        // Writing to a string does not fail.
        let _ = write!(beginning, "'{argument}' ");
    }
    error(format!("ERR unknown command '{name}', with args beginning with: {beginning}"))
}

pub(super) fn unknown_subcommand(container: &str, subcommand: &[u8]) -> Text {
    let (subcommand, container) = (quoted(subcommand), container.to_ascii_uppercase());
    error(format!("ERR unknown subcommand '{subcommand}'. Try {container} HELP."))
}

pub(super) fn not_while_subscribed(command: &str) -> Text {
    error(format!(
        "ERR Can't execute '{command}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / \
         RESET are allowed in this context"
    ))
}

pub(super) fn not_subscribed(command: &str) -> Text {
    error(format!("NOSUB '{command}' command executed not in subscribed mode"))
}

pub(super) fn wait_on_replica(product: Product) -> Text {
    let since = match product {
        Product::Redis => "since Redis 4.0 ",
        Product::Valkey => "",
    };
    error(format!(
        "ERR WAIT cannot be used with replica instances. Please also note that {since}if a replica \
         is configured to be writable (which is not the default) writes to replicas are just local \
         and are not propagated."
    ))
}

pub(super) fn not_in_transaction(version: Version, command: &str) -> Text {
    if version.has(Since::VALKEY_9_1) {
        return error(format!("ERR Command '{command}' not allowed inside a transaction"));
    }
    constant("ERR Command not allowed inside a transaction")
}

/// The reply to `EXEC` when the server refuses to run it at all.
pub(super) fn exec_refused(cause: &[u8]) -> Text {
    let cause = cause.strip_prefix(b"ERR ").unwrap_or(cause);
    [b"EXECABORT Transaction discarded because of: ", cause].concat().into()
}

pub(super) fn loading(product: Product) -> Text {
    match product {
        Product::Redis => constant("LOADING Redis is loading the dataset in memory"),
        Product::Valkey => constant("LOADING Valkey is loading the dataset in memory"),
    }
}

pub(super) fn busy(product: Product) -> Text {
    let name = product.name();
    error(format!(
        "BUSY {name} is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
    ))
}

pub(super) fn no_script(product: Product) -> Text {
    match product {
        Product::Redis => constant("NOSCRIPT No matching script. Please use EVAL."),
        Product::Valkey => constant("NOSCRIPT No matching script."),
    }
}

pub(super) fn hello_without_auth(version: Version) -> Text {
    let protocol = if version.has(Since::REDIS_7_2) { "<proto> " } else { "" };
    error(format!(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO \
         {protocol}AUTH <user> <pass> option can be used to authenticate the client and select \
         the RESP protocol version at the same time"
    ))
}

/// Errors of commands that scripts call.
pub(super) mod in_script {
    use super::{Product, Since, Text, Version, constant, error, quoted};

    /// Real servers do not name the command. Here the script may be right and the server lacking.
    pub(crate) fn unknown_command(product: Product, name: &[&[u8]]) -> Text {
        let start = match product {
            Product::Redis => "ERR Unknown Redis command called from script",
            Product::Valkey => "ERR Unknown command called from script",
        };
        error(format!("{start} (this simulated server has no '{}')", quoted(&name.join(&b' '))))
    }

    pub(crate) fn wrong_arity(product: Product) -> Text {
        match product {
            Product::Redis => {
                constant("ERR Wrong number of args calling Redis command from script")
            }
            Product::Valkey => constant("ERR Wrong number of args calling command from script"),
        }
    }

    pub(crate) fn not_allowed(version: Version) -> Text {
        if version.has(Since::VALKEY_9_1) {
            constant("ERR This Valkey command is not allowed from script")
        } else {
            constant("ERR This Redis command is not allowed from script")
        }
    }
}
