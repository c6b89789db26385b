//! Numbers with nouns, for messages.

use std::fmt::Display;

/// `count` and `noun`, which gets an "s" unless there is one: "1 node", "3 nodes".
pub fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    let ending = if count == "1" { "" } else { "s" };
    format!("{count} {noun}{ending}")
}
