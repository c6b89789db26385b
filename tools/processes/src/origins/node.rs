//! Makes Node load `node.cjs`, which notes the origin of each write to a socket.

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use super::inquiry::inherited;

const FILE: &str = "node.cjs";

pub(super) fn install(folder: &Path) -> io::Result<()> {
    fs::write(folder.join(FILE), include_str!("node.cjs"))
}

pub(super) fn prepare(folder: &Path, command: &mut Command) {
    let quoted = serde_json::Value::from(folder.join(FILE).to_string_lossy());
    let own = inherited(command, "NODE_OPTIONS");
    command.env("NODE_OPTIONS", format!("{own} --require {quoted}"));
}
