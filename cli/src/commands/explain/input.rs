//! The text to explain: arguments that may look like options, or standard input.

use std::ffi::OsString;
use std::io::Read;

use crate::exit::Failure;
use crate::input::{check_encoding, decoded};

/// The most that is read from standard input.
const MAX_MIB: usize = 4;

/// Puts `--` before the words of `leasehold explain`, because a log has words such as `---` and `->`.
/// With clap's `allow_hyphen_values`, a `--json` at the end would be one of the words.
pub(crate) fn mark_words(mut arguments: Vec<OsString>) -> Vec<OsString> {
    if arguments.get(1).is_none_or(|command| command != "explain") {
        return arguments;
    }
    let given = arguments[2..].iter().map(|word| word.to_string_lossy().into_owned());
    let (flags, words): (Vec<_>, Vec<_>) =
        given.partition(|word| word == "--json" || word == "--code");
    let is_option = |word: &String| {
        let name = word.strip_prefix("--").or(word.strip_prefix('-'));
        word == "--"
            || !word.contains(' ') && name.is_some_and(|it| it.starts_with(char::is_alphabetic))
    };
    let wants_help =
        words.last().is_some_and(|word| ["-h", "--help", "--help-all"].contains(&word.as_str()));
    if !wants_help && !words.first().is_some_and(is_option) {
        arguments.truncate(2);
        arguments
            .extend(flags.into_iter().chain(["--".to_owned()]).chain(words).map(OsString::from));
    }
    arguments
}

/// The words as one text, or standard input for `-`.
pub(super) fn text(words: &[String]) -> Result<String, Failure> {
    if words != ["-"] {
        return Ok(words.join(" "));
    }
    let refused = |reason| Failure::Input { path: "standard input".into(), reason };
    let mut bytes = Vec::new();
    let mut input = decoded(std::io::stdin()).take((MAX_MIB << 20) as u64 + 1);
    input.read_to_end(&mut bytes).map_err(|error| refused(error.to_string()))?;
    if bytes.len() > MAX_MIB << 20 {
        return Err(refused(format!("it exceeds {MAX_MIB} MiB; pass only the lines of the error")));
    }
    check_encoding(&bytes).map_err(|reason| refused(reason.to_owned()))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
