//! Reads the user's files, however an editor or a shell has saved them.

mod encoding;
mod folder;
mod kind;

use std::fs::File;
use std::io::Read;
use std::path::Path;

use json_comments::StripComments;
use leasehold_record::is_blank_or_comment;
use serde::de::DeserializeOwned;

use crate::exit::Failure;
use encoding::start_bytes;
pub(crate) use encoding::{check_encoding, decoded, is_utf16, start_of};
pub(crate) use folder::files_below;
pub(crate) use kind::InputKind;

/// The size limit of a file, in MiB.
const MAX_MIB: u64 = 64;

/// The size limit of a trace or a recording, in MiB. They grow with the length of a run.
const MAX_HISTORY_MIB: u64 = 4096;

/// Reads a file of up to [`MAX_MIB`] in UTF-8 or UTF-16. The text has no byte order mark, and its
/// lines end with `\n`.
pub(crate) fn read_text(path: &Path) -> Result<String, Failure> {
    read_up_to(path, MAX_MIB)
}

/// Reads a trace or a recording like [`read_text`], up to [`MAX_HISTORY_MIB`], and parses it. If its first line lacks
/// the `sign` of that kind, `parse` gets to refuse its start, so that a large file of another kind is never read whole.
pub(crate) fn read_history<T>(
    path: &Path,
    sign: &str,
    parse: impl Fn(&str) -> Result<T, Failure>,
) -> Result<T, Failure> {
    // Pipes and devices tell no size, so only a low limit refuses an endless one quickly.
    if !path.is_file() {
        return parse(&read_text(path)?);
    }
    let start = start_bytes(path).map_err(|error| Failure::Read { path: path.into(), error })?;
    let start = text_of(path, start)?;
    let first = start.lines().find(|line| !is_blank_or_comment(line));
    if first.is_some_and(|line| !line.contains(sign)) {
        parse(&start)?;
    }
    parse(&read_up_to(path, MAX_HISTORY_MIB)?)
}

/// Reads JSON, which may have `#`, `//` and `/* */` comments.
///
/// An error reads "FILE: line 2, column 9: invalid `what`: field NAME: REASON; `remedy`", so `what`
/// is a noun without an article, such as "settings".
pub(crate) fn read_json<T: DeserializeOwned>(
    path: &Path,
    what: &str,
    remedy: &str,
) -> Result<T, Failure> {
    parse_json(path, &read_text(path)?, what, remedy)
}

/// Like [`read_json`], for a file that was read already.
pub(crate) fn parse_json<T: DeserializeOwned>(
    path: &Path,
    text: &str,
    what: &str,
    remedy: &str,
) -> Result<T, Failure> {
    let json = without_comments(text);
    if json.trim_ascii().is_empty() {
        return Err(invalid(path, format!("line 1: invalid {what}: the file is empty; {remedy}")));
    }
    let failed = |field: &str, error: &serde_json::Error| {
        let (line, column) = (error.line(), error.column());
        let reason = error.to_string().replace(&format!(" at line {line} column {column}"), "");
        let place = format!("line {line}, column {column}");
        invalid(path, format!("{place}: invalid {what}: {field}{reason}; {remedy}"))
    };
    let mut parser = serde_json::Deserializer::from_slice(&json);
    let value = serde_path_to_error::deserialize(&mut parser).map_err(|error| {
        // "." is the whole file, and "?" a name that could not be read.
        let field = match error.path().to_string().trim_end_matches(['.', '?']) {
            "" => String::new(),
            field => format!("field `{field}`: "),
        };
        failed(&field, error.inner())
    })?;
    parser.end().map_err(|error| failed("", &error))?;
    Ok(value)
}

fn invalid(path: &Path, reason: String) -> Failure {
    Failure::Input { path: path.to_owned(), reason }
}

fn read_up_to(path: &Path, max_mib: u64) -> Result<String, Failure> {
    let failed = |error| Failure::Read { path: path.to_owned(), error };
    let too_large = || {
        let remedy = "check that it is the right file, or create a smaller one";
        invalid(path, format!("larger than the limit of {max_mib} MiB; {remedy}"))
    };
    let max_bytes = max_mib << 20;
    let file = File::open(path).map_err(failed)?;
    if file.metadata().map_err(failed)?.len() > max_bytes {
        return Err(too_large());
    }
    let mut bytes = Vec::new();
    decoded(file).take(max_bytes + 1).read_to_end(&mut bytes).map_err(failed)?;
    if bytes.len() as u64 > max_bytes {
        return Err(too_large());
    }
    text_of(path, bytes)
}

fn text_of(path: &Path, bytes: Vec<u8>) -> Result<String, Failure> {
    check_encoding(&bytes).map_err(|reason| invalid(path, reason.to_owned()))?;
    let text = utf8(bytes)
        .map_err(|reason| invalid(path, format!("{reason}; save the file as UTF-8 text")))?;
    Ok(if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n") } else { text })
}

fn utf8(bytes: Vec<u8>) -> Result<String, String> {
    String::from_utf8(bytes).or_else(|error| {
        // The recording of a killed process may end in the middle of a character.
        if error.utf8_error().error_len().is_none() {
            return Ok(String::from_utf8_lossy(error.as_bytes()).into_owned());
        }
        let (valid, rest) = error.as_bytes().split_at(error.utf8_error().valid_up_to());
        let line = valid.split(|&byte| byte == b'\n').count();
        Err(format!("line {line}: the byte {:#04x} is not valid UTF-8", rest[0]))
    })
}

/// Replaces comments by spaces, so that the rest keeps its line and column. A malformed comment
/// stays, for the parser to point at.
fn without_comments(text: &str) -> Vec<u8> {
    let mut json = text.as_bytes().to_vec();
    let mut stripper = StripComments::new(text.as_bytes());
    let mut byte = [0];
    // Byte by byte, because the library's errors have no position.
    for at in 0..json.len() {
        if stripper.read_exact(&mut byte).is_err() {
            // The slash before this byte begins no comment.
            json[at.saturating_sub(1)] = b'/';
            return json;
        }
        if json[at] != b'\n' {
            json[at] = byte[0];
        }
    }
    if stripper.read(&mut byte).is_err() {
        let unclosed = text.rfind("/*").filter(|&at| !text[at + 2..].contains("*/"));
        if let Some(at) = unclosed.or(text.strip_suffix('/').map(str::len)) {
            json[at] = b'/';
        }
    }
    json
}
