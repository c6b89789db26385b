//! Users: their passwords, and the commands, keys and channels that they may use.

use std::collections::BTreeSet;

use super::arguments::matches;
use super::command_table::{Access, COMMANDS, Command, category, flag};
use super::errors::error;
use super::reply::Text;
use super::version::{Since, Version};

/// A user of a server.
#[derive(Clone, Debug)]
pub struct User {
    pub(super) name: String,
    is_enabled: bool,
    accepts_any_password: bool,
    passwords: Vec<String>,
    /// The names of the commands that the user may not run.
    forbidden: BTreeSet<&'static str>,
    keys: Vec<Vec<u8>>,
    channels: Vec<Vec<u8>>,
}

/// A rule that `ACL SETUSER` would refuse, or that simulated servers do not know.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown ACL rule `{0}`")]
pub struct UnknownRule(String);

/// What a user may not do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Denied<'a> {
    Command,
    Key(&'a [u8]),
    Channel(&'a [u8]),
}

impl User {
    /// A user with the rules of `ACL SETUSER`, for instance `on >password ~lock:* +@all
    /// -@dangerous`. A user called `default` replaces the one that needs no password.
    ///
    /// # Errors
    /// With the first rule that is not known.
    pub fn new(name: &str, rules: &str) -> Result<User, UnknownRule> {
        let mut user = User {
            name: name.to_owned(),
            is_enabled: false,
            accepts_any_password: false,
            passwords: Vec::new(),
            forbidden: COMMANDS.iter().map(|command| command.name).collect(),
            keys: Vec::new(),
            channels: Vec::new(),
        };
        for rule in rules.split_whitespace() {
            user.apply(rule).ok_or_else(|| UnknownRule(rule.to_owned()))?;
        }
        Ok(user)
    }

    /// The user `default` of a new Redis server, with a password if there is one.
    pub(super) fn default_user(password: Option<String>) -> User {
        User {
            name: "default".to_owned(),
            is_enabled: true,
            accepts_any_password: password.is_none(),
            passwords: password.into_iter().collect(),
            forbidden: BTreeSet::new(),
            keys: vec![b"*".to_vec()],
            channels: vec![b"*".to_vec()],
        }
    }

    fn apply(&mut self, rule: &str) -> Option<()> {
        match rule {
            "on" => self.is_enabled = true,
            "off" => self.is_enabled = false,
            "nopass" => self.accepts_any_password = true,
            "allkeys" => self.keys = vec![b"*".to_vec()],
            "resetkeys" => self.keys.clear(),
            "allchannels" => self.channels = vec![b"*".to_vec()],
            "resetchannels" => self.channels.clear(),
            "allcommands" => self.apply("+@all")?,
            "nocommands" => self.apply("-@all")?,
            _ => match rule.split_at_checked(1)? {
                (">", password) => self.passwords.push(password.to_owned()),
                ("~", pattern) => self.keys.push(pattern.into()),
                ("&", pattern) => self.channels.push(pattern.into()),
                ("+", "@all") => self.forbidden.clear(),
                ("+", commands) => self.forbidden = &self.forbidden - &select(commands)?,
                ("-", commands) => self.forbidden.extend(select(commands)?),
                _ => return None,
            },
        }
        Some(())
    }

    pub(super) fn needs_password(&self) -> bool {
        !(self.is_enabled && self.accepts_any_password)
    }

    pub(super) fn accepts(&self, password: &[u8]) -> bool {
        self.is_enabled
            && (self.accepts_any_password
                || self.passwords.iter().any(|known| known.as_bytes() == password))
    }

    /// Checks a command with its arguments.
    pub(super) fn check<'a>(
        &self,
        command: &Command,
        arguments: &[&'a [u8]],
    ) -> Result<(), Denied<'a>> {
        if self.forbidden.contains(command.name) && !command.is(flag::NO_AUTH) {
            return Err(Denied::Command);
        }
        let matches_any = |patterns: &[Vec<u8>], name: &[u8]| {
            patterns.iter().any(|pattern| matches(pattern, name))
        };
        match command.access {
            Access::Nothing => Ok(()),
            Access::Channel | Access::Channels => {
                let denied = |name: &&&[u8]| !matches_any(&self.channels, name);
                let count = if command.access == Access::Channel { 1 } else { usize::MAX };
                let denied = arguments.iter().skip(1).take(count).find(denied);
                denied.map_or(Ok(()), |name| Err(Denied::Channel(name)))
            }
            // Only patterns that are permitted literally.
            Access::Patterns => {
                let permitted = |name: &[u8]| {
                    self.channels.iter().any(|pattern| pattern == b"*" || pattern == name)
                };
                let denied = arguments.iter().skip(1).find(|name| !permitted(name));
                denied.map_or(Ok(()), |name| Err(Denied::Channel(name)))
            }
            Access::Key
            | Access::SecondKey
            | Access::Streams
            | Access::TwoKeys
            | Access::KeyAndCountedKeys
            | Access::Keys
            | Access::KeysAndTimeout
            | Access::KeysAndValues
            | Access::CountedKeys { .. } => {
                let denied =
                    command.access.keys(arguments).find(|key| !matches_any(&self.keys, key));
                denied.map_or(Ok(()), |key| Err(Denied::Key(key)))
            }
        }
    }
}

/// The commands of a category such as `@read`, a command with its subcommands, or one subcommand.
fn select(name: &str) -> Option<BTreeSet<&'static str>> {
    let is_selected: Box<dyn Fn(&Command) -> bool> = match name.strip_prefix('@') {
        Some("all") => Box::new(|_| true),
        Some(name) => Box::new(category(name)?),
        // Commands that simulated servers do not have may be named as well.
        None => Box::new(|command| {
            let rest = command.name.strip_prefix(name);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('|'))
        }),
    };
    Some(COMMANDS.iter().filter(|command| is_selected(command)).map(|it| it.name).collect())
}

impl Denied<'_> {
    /// The error of a command from a connection.
    pub(super) fn error(self, version: Version, user: &str, command: &str) -> Text {
        error(if version.has(Since::REDIS_7_2) {
            match self {
                Denied::Command => {
                    format!("NOPERM User {user} has no permissions to run the '{command}' command")
                }
                Denied::Key(_) => "NOPERM No permissions to access a key".to_owned(),
                Denied::Channel(_) => "NOPERM No permissions to access a channel".to_owned(),
            }
        } else {
            let what = match self {
                Denied::Command => format!("run the '{command}' command"),
                Denied::Key(_) => "access one of the keys used as arguments".to_owned(),
                Denied::Channel(_) => "access one of the channels used as arguments".to_owned(),
            };
            format!("NOPERM this user has no permissions to {what}")
        })
    }

    /// The error of a command from a script.
    pub(super) fn error_in_script(self, version: Version, user: &str, command: &str) -> Text {
        if version.has(Since::REDIS_7_2) {
            let error = self.error(version, user, command);
            let cause = error.strip_prefix(b"NOPERM ").unwrap_or(&error);
            return [b"ERR ACL failure in script: ", cause].concat().into();
        }
        let what = match self {
            Denied::Command => "run this command or subcommand",
            Denied::Key(_) => "access at least one of the keys mentioned in the command arguments",
            Denied::Channel(_) => "publish to the channel mentioned in the command",
        };
        error(format!("ERR The user executing the script can't {what}"))
    }

    /// The error of a command in a transaction that was permitted when it was queued.
    pub(super) fn error_in_transaction(self) -> Text {
        let reason = match self {
            Denied::Command => "no permission to execute the command or subcommand",
            Denied::Key(_) => "no permission to touch the specified keys",
            Denied::Channel(_) => "no permission to access one of the channels used as arguments",
        };
        error(format!(
            "NOPERM ACLs rules changed between the moment the transaction was accumulated and the \
             EXEC call. This command is no longer allowed for the following reason: {reason}"
        ))
    }

    /// What `ACL DRYRUN` answers.
    pub(super) fn explain(self, version: Version, user: &str, command: &str) -> String {
        let user =
            if version.has(Since::REDIS_7_2) { format!("User {user}") } else { "This user".into() };
        let what = match self {
            Denied::Command => format!("run the '{command}' command"),
            Denied::Key(key) => format!("access the '{}' key", String::from_utf8_lossy(key)),
            Denied::Channel(channel) => {
                format!("access the '{}' channel", String::from_utf8_lossy(channel))
            }
        };
        format!("{user} has no permissions to {what}")
    }
}

#[cfg(test)]
mod tests {
    use super::super::command_table::find;
    use super::*;

    fn check(user: &User, words: &[&str]) -> bool {
        let arguments: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        let command = find(&arguments, Version::REDIS_7_0).unwrap();
        user.check(command, &arguments).is_ok()
    }

    #[test]
    fn rules_apply_in_order() {
        let user = User::new("a", "on >p ~lock:* &c* +@all -@dangerous +client|kill").unwrap();
        assert!(user.accepts(b"p") && !user.accepts(b"q"));
        for (words, expected) in [
            (&["GET", "lock:a"][..], true),
            (&["GET", "other"], false),
            (&["MGET", "lock:a", "other"], false),
            (&["EVAL", "", "1", "lock:a", "other"], true),
            (&["EVAL", "", "2", "lock:a", "other"], false),
            (&["INFO"], false),
            (&["KEYS", "*"], false),
            (&["CLIENT", "KILL", "ID", "1"], true),
            (&["CLIENT", "LIST"], false),
            (&["PUBLISH", "c1", "other"], true),
            (&["PUBLISH", "d", ""], false),
            (&["PSUBSCRIBE", "c*"], true),
            (&["PSUBSCRIBE", "c1*"], false),
        ] {
            assert_eq!(check(&user, words), expected, "{words:?}");
        }
    }

    #[test]
    fn unknown_rules_are_errors() {
        assert!(User::new("a", "on +bgsave -@list").is_ok());
        assert_eq!(User::new("a", "on +@lists").unwrap_err(), UnknownRule("+@lists".into()));
        assert!(User::new("a", "maybe").is_err());
    }
}
