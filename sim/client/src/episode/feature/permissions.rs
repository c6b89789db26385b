//! A user who lacks some rules, and adds only those that an error asks for.

use std::collections::BTreeSet;

use leasehold::Builder;
use leasehold::testing::server::{Options, User};
use tokio::time::sleep;

use super::{Checked, KEY, ROUND_TRIP_MS, expect, millis};
use crate::episode::{Failure, Stage};
use crate::fault::server_options;
use crate::monitor::ViolationKind;

const PASSWORD: &str = "a-secret";

/// The user begins with some of these.
const RULES: [&str; 13] = [
    "+set",
    "+get",
    "+del",
    "+pexpire",
    "+eval",
    "+evalsha",
    "+script|load",
    "+xadd",
    "~leasehold:fencing*",
    "+info",
    "+client|id",
    "+client|kill",
    "+pttl",
];

/// The rules in a message, apart from the user's own patterns.
fn rules_in(message: &str) -> impl Iterator<Item = String> {
    let words = message.split(|letter: char| letter.is_whitespace() || "`,;()".contains(letter));
    let rules = words.filter(|word| word.starts_with(['+', '~']));
    rules.map(|rule| rule.trim_end_matches([':', '.']).to_owned())
}

impl Stage<'_> {
    pub(super) async fn permissions(&mut self) -> Checked {
        let some = RULES.into_iter().filter(|_| self.rng.percent(70));
        let mut rules: BTreeSet<String> = some.map(str::to_owned).collect();
        let (is_fenced, has_two_keys) = (self.rng.percent(50), self.rng.percent(30));
        let keys =
            Vec::from_iter((KEY..=KEY + u8::from(has_two_keys)).map(|it| self.plan().key_name(it)));
        let version_seed = self.rng.between(0, 1);
        self.give_user(&rules, version_seed)?;

        let error = self.login("another-secret").connect().await.err().map(|it| it.to_string());
        let is_told =
            error.as_ref().is_some_and(|it| it.contains("password") && !it.contains("secret"));
        expect(is_told, ViolationKind::Blame, || format!("the password is wrong: {error:?}"))?;

        let (_client, guard) = loop {
            let error = match self.login(PASSWORD).connect().await {
                Err(error) => error.to_string(),
                Ok(client) => {
                    let lock = client.lock_all(keys.clone());
                    match if is_fenced { lock.fenced() } else { lock }.try_acquire().await {
                        Ok(guard) => break (client, guard),
                        Err(error) => {
                            self.expect_no_key(&keys, &rules).await?;
                            error.to_string()
                        }
                    }
                }
            };
            let before = rules.len();
            rules.extend(rules_in(&error));
            expect(rules.len() > before, ViolationKind::Blame, || {
                format!("a user has {rules:?}, and is asked for nothing else: {error}")
            })?;
            self.give_user(&rules, version_seed)?;
        };
        let renewed = guard.extend().await;
        expect(renewed.is_ok(), ViolationKind::Lost, || {
            format!("a user with {rules:?} gets {}, but cannot renew it: {renewed:?}", guard.key())
        })?;
        self.release(guard).await?;
        self.expect_no_key(&keys, &rules).await
    }

    /// Replaces each server by one whose user `app` has these rules, and the keys of the locks.
    fn give_user(&self, rules: &BTreeSet<String>, version_seed: u64) -> Checked {
        let rules = Vec::from_iter(rules.iter().map(String::as_str)).join(" ");
        let user =
            User::new("app", &format!("on >{PASSWORD} ~key-* {rules}")).map_err(|error| {
                Failure(ViolationKind::Blame, format!("errors have asked for {rules}: {error}"))
            })?;
        for node in 0..self.plan().nodes {
            let options = server_options(false, version_seed + 2 * node as u64);
            self.monitor.nodes().fail_over(
                node,
                Options { users: vec![user.clone()], ..options },
                true,
            );
        }
        Ok(())
    }

    fn login(&self, password: &str) -> Builder {
        let host = self.monitor.spare_host();
        let endpoint = |node| host.endpoint(&format!("redis://app:{password}@node-{node}"));
        Builder::default().nodes((0..self.plan().nodes).flat_map(endpoint)).restart_guard(false)
    }

    async fn expect_no_key(&self, keys: &[String], rules: &BTreeSet<String>) -> Checked {
        sleep(millis(2 * ROUND_TRIP_MS)).await;
        let left = keys.iter().find(|key| self.monitor.nodes().holding(key) > 0);
        expect(left.is_none(), ViolationKind::KeyLeft, || {
            format!("a user with {rules:?} leaves {}", left.map_or("", String::as_str))
        })
    }
}
