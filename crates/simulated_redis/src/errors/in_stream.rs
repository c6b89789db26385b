//! The errors of commands on streams, as Redis 7.0 words them.

use super::{Text, constant, error};

pub(crate) const INVALID_ID: Text =
    constant("ERR Invalid stream ID specified as stream command argument");
pub(crate) const INVALID_START: Text = constant("ERR invalid start ID for the interval");
pub(crate) const INVALID_END: Text = constant("ERR invalid end ID for the interval");
pub(crate) const ID_TOO_SMALL: Text =
    constant("ERR The ID specified in XADD is equal or smaller than the target stream top item");
pub(crate) const ID_ZERO: Text = constant("ERR The ID specified in XADD must be greater than 0-0");
pub(crate) const EXHAUSTED: Text =
    constant("ERR The stream has exhausted the last possible ID, unable to add more items");

pub(crate) const NEGATIVE_MAXLEN: Text = constant("ERR The MAXLEN argument must be >= 0.");
pub(crate) const NEGATIVE_LIMIT: Text = constant("ERR The LIMIT argument must be >= 0.");
pub(crate) const EXACT_LIMIT: Text =
    constant("ERR syntax error, LIMIT cannot be used without the special ~ option");
pub(crate) const LIMIT_ALONE: Text =
    constant("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
pub(crate) const NO_STRATEGY: Text =
    constant("ERR syntax error, XTRIM must be called with a trimming strategy");
pub(crate) const TWO_STRATEGIES: Text =
    constant("ERR syntax error, MAXLEN and MINID options at the same time are not compatible");

pub(crate) const UNBALANCED: Text = constant(
    "ERR Unbalanced XREAD list of streams: for each stream key an ID or '$' must be specified.",
);
pub(crate) const MISSING_GROUP: Text = constant("ERR Missing GROUP option for XREADGROUP");
pub(crate) const LAST_WITH_GROUP: Text = constant(
    "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of \
     this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID \
     would just return an empty result set.",
);
pub(crate) const NEW_WITHOUT_GROUP: Text = constant(
    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> \
     <consumer> option.",
);
pub(crate) const KEY_GONE: Text = constant("UNBLOCKED the stream key no longer exists");
pub(crate) const GROUP_GONE: Text =
    constant("NOGROUP the consumer group this client was blocked on no longer exists");

pub(crate) const NO_KEY: Text = constant(
    "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to \
     use the MKSTREAM option to create an empty stream automatically.",
);
pub(crate) const GROUP_EXISTS: Text = constant("BUSYGROUP Consumer Group name already exists");
pub(crate) const ENTRIES_READ: Text = constant("ERR value for ENTRIESREAD must be positive or -1");
pub(crate) const NO_COUNT: Text = constant("ERR COUNT must be > 0");

pub(crate) fn no_group(key: &[u8], group: &[u8]) -> Text {
    let key = String::from_utf8_lossy(key);
    let group = String::from_utf8_lossy(group);
    error(format!("NOGROUP No such consumer group '{group}' for key name '{key}'"))
}

pub(crate) fn no_key_or_group(key: &[u8], group: &[u8], ending: &str) -> Text {
    let key = String::from_utf8_lossy(key);
    let group = String::from_utf8_lossy(group);
    error(format!("NOGROUP No such key '{key}' or consumer group '{group}'{ending}"))
}

pub(crate) fn needs_group(option: &str) -> Text {
    error(format!(
        "ERR The {option} option is only supported by XREADGROUP. You called XREAD instead."
    ))
}

pub(crate) fn blocks_in_script(command: &[u8]) -> Text {
    let command = String::from_utf8_lossy(command);
    error(format!("ERR {command} command is not allowed with BLOCK option from scripts"))
}

pub(crate) fn xgroup_syntax(name: &[u8]) -> Text {
    let name = String::from_utf8_lossy(name);
    error(format!(
        "ERR unknown subcommand or wrong number of arguments for '{name}'. Try XGROUP HELP."
    ))
}

pub(crate) fn xclaim_option(name: &[u8]) -> Text {
    let name = String::from_utf8_lossy(name);
    error(format!("ERR Unrecognized XCLAIM option '{name}'"))
}

pub(crate) fn invalid_argument(name: &str, command: &str) -> Text {
    error(format!("ERR Invalid {name} argument for {command}"))
}
