//! One identifier, one sentence and one remedy for each way in which a lock fails.
//!
//! The lock history, `test`, the model and the simulators each find failures in their own way, and
//! map them to a [`LockFailure`] to talk about them. The long texts of `leasehold explain` are in
//! `cli/src/commands/explain`, so that editing them rebuilds only the program.

pub mod durations;
pub mod former;
pub mod log;
mod paste;
mod plural;
mod syntax;
mod table;

use strum::VariantArray;

pub use paste::remedy_for_pasted;
pub use plural::counted;
pub use syntax::remedy_for_syntax;
pub use table::LockFailure;

impl LockFailure {
    /// The failure with this identifier, in [any spelling](is_same_name).
    pub fn named(name: &str) -> Option<LockFailure> {
        LockFailure::VARIANTS.iter().copied().find(|failure| is_same_name(failure.id(), name))
    }

    /// The known cause of a server's raw error reply to a command on a lock, such as
    /// `NOSCRIPT No matching script. Please use EVAL.`
    ///
    /// The caller must know that the command was the lock's, and that the client did not recover:
    /// most clients answer `NOSCRIPT` by sending the script.
    pub fn of_error_reply(reply: &str) -> Option<LockFailure> {
        let reply = reply.trim_start_matches('-');
        // Before Redis 7, the error of a command in a script follows the place in that script.
        let is_from_script = reply.starts_with("ERR Error running script");
        let mut errors = reply.split(": ").take(if is_from_script { usize::MAX } else { 1 });
        errors.find_map(|error| match error.split_whitespace().next()?.trim_start_matches('-') {
            "NOSCRIPT" => Some(LockFailure::NeedsScriptCache),
            "OOM" | "READONLY" | "MISCONF" | "NOREPLICAS" => Some(LockFailure::WriteRefused),
            "WRONGTYPE" => Some(LockFailure::KeyHoldsData),
            "BUSY" => Some(LockFailure::ServerStalled),
            _ => None,
        })
    }

    /// The sentence, followed by the identifier in brackets.
    pub fn labelled(self) -> String {
        format!("{} [{}]", self.sentence(), self.id())
    }

    /// The line that ends the output of a command that has found it.
    pub fn hint(self) -> String {
        format!("More: leasehold explain {}", self.id())
    }
}

/// Whether two names differ only in case, spaces and punctuation.
pub fn is_same_name(one: &str, other: &str) -> bool {
    letters(one).eq(letters(other))
}

/// The letters and digits of a name, in lower case.
pub fn letters(name: &str) -> impl Iterator<Item = char> {
    name.chars().filter(|letter| letter.is_alphanumeric()).flat_map(char::to_lowercase)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_identifier_names_one_failure() {
        for &failure in LockFailure::VARIANTS {
            assert_eq!(LockFailure::named(failure.id()), Some(failure));
            assert!(failure.sentence().ends_with('.') && failure.remedy().ends_with('.'));
            assert!(!failure.sentence().contains('\n'), "{failure:?}");
        }
    }

    #[test]
    fn only_the_code_of_an_error_reply_names_a_cause() {
        for (reply, cause) in [
            ("NOSCRIPT No matching script. Please use EVAL.", Some("needs_script_cache")),
            ("-MISCONF Errors writing to the AOF file: No space\r\n", Some("write_refused")),
            ("ERR Error running script (call to f_1): @user_script:1: -OOM", Some("write_refused")),
            ("ERR unknown command 'READONLY', with args beginning with: OOM", None),
            ("BUSYKEY Target key name already exists.", None),
            ("MOVED 3999 127.0.0.1:6381", None),
            ("", None),
        ] {
            assert_eq!(LockFailure::of_error_reply(reply).map(LockFailure::id), cause, "{reply}");
        }
    }

    #[test]
    fn spelling_does_not_matter() {
        for name in ["[renewal after own release]", "Renewal-After-Own-Release"] {
            assert_eq!(LockFailure::named(name), Some(LockFailure::RenewalAfterOwnRelease));
        }
        assert_eq!(LockFailure::named("[]"), None);
    }
}
