//! Hazards that the user accepts.

use std::fmt;
use std::str::FromStr;

use wildmatch::WildMatch;

use crate::{Hazard, Lock, Outcome, Scope};

/// A value of `--allow`: `works_after_pause`, or `works_after_pause@cache:*` for some locks only.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Allowance {
    pub hazard: Hazard,
    /// The pattern of the locks that it is limited to.
    pub lock: Option<String>,
}

impl Allowance {
    /// Whether the allowance is limited to a pattern that covers all keys of this lock. One key is tested for all.
    pub fn names(&self, lock: &Lock) -> bool {
        self.lock.as_ref().is_some_and(|pattern| WildMatch::new(pattern).matches(lock.name()))
    }
}

/// The hazards that the user accepts at this lock in particular.
pub(crate) fn allowed_at(allowed: &[Allowance], lock: &Lock) -> Vec<Hazard> {
    allowed.iter().filter(|it| it.names(lock)).map(|it| it.hazard).collect()
}

/// Whether the user accepts an outcome: its hazard at every lock, or at the locks that it is about.
pub(crate) fn is_allowed(
    allowed: &[Allowance],
    (hazard, scope): (Hazard, Scope),
    outcome: &Outcome,
) -> bool {
    scope == Scope::AllowedLocks
        || outcome.finding.as_ref().is_some_and(|found| found.is_allowed)
        || allowed.iter().any(|allowance| allowance.hazard == hazard && allowance.lock.is_none())
}

impl FromStr for Allowance {
    type Err = String;

    fn from_str(text: &str) -> Result<Allowance, String> {
        let (name, lock) = match text.split_once('@') {
            Some((name, "")) => {
                return Err(format!("no lock follows the @; write {name}, or {name}@orders:*"));
            }
            Some((name, lock)) => (name, Some(lock.trim().to_owned())),
            None => (text, None),
        };
        Ok(Allowance { hazard: name.parse()?, lock })
    }
}

impl fmt::Display for Allowance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.hazard)?;
        self.lock.iter().try_for_each(|lock| write!(f, "@{lock}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_key_does_not_stand_for_a_lock_with_several() {
        let several = Lock { pattern: "orders:*".to_owned(), ..Lock::default() };
        let one = Lock { example: "orders:42".to_owned(), ..several.clone() };
        let names =
            |text: &str| [&one, &several].map(|it| text.parse::<Allowance>().unwrap().names(it));
        assert_eq!(names("no_ttl@orders:*"), [true, true]);
        assert_eq!(names("no_ttl@orders:42"), [true, false]);
        assert_eq!(names("no_ttl@cache:*"), [false, false]);
    }
}
