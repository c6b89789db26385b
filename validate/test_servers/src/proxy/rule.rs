//! Fault rules: which fault applies to which requests.

use std::str::FromStr;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

/// The syntax of a [`Rule`], for `--help`.
pub const SYNTAX: &str = "\
A fault is  WHAT [TIME] [COMMAND,...] [with=ARGUMENT] [#N | /N | P%] [@FROM..UNTIL]

  delay TIME           the request arrives later; TIME may be a range, 1ms..5ms
  reply_delay TIME     the reply arrives later
  loss [TIME]          the request is lost, and everything after it on that connection; the
                       connection is reset after TIME, if given
  reply_loss [TIME]    the same with the reply: the request is executed
  late_execution TIME  the connection ends for the client; the request arrives after TIME
  reset                the connection is reset on both sides; the request is lost
  partition [refuse]   nothing passes; new connections hang, or are refused

  COMMAND       SET, EVALSHA, CLIENT|KILL; all commands if none is named
  with=X        only requests with the argument X: a key, the digest of a script
  #N            only the N-th such request
  /N            every N-th
  P%            with this probability
  @FROM..UNTIL  only in this time after the start: @10s..20s, @5s..
  TIME          a whole number with a unit: 500us, 50ms, 2s, 1m";

/// A fault and the requests to which it applies, parsed from a text such as `delay 50ms SET`. See
/// [`SYNTAX`].
#[derive(Clone, Debug, PartialEq)]
pub struct Rule {
    text: String,
    pub(super) fault: Fault,
    /// Command names in capitals. If empty, the rule applies to all commands.
    commands: Vec<String>,
    argument: Option<String>,
    selection: Selection,
    from: Duration,
    pub(super) until: Option<Duration>,
}

/// A fault of a request, its reply or its connection. As with TCP, the messages on one connection
/// stay in order and have no gaps: if one is delayed or lost, so are the later ones.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Fault {
    Delay(Range),
    DelayReply(Range),
    /// The connection is reset after this time, if there is one.
    Drop(Option<Range>),
    DropReply(Option<Range>),
    HalfOpen(Range),
    Reset,
    Partition {
        refuses: bool,
    },
}

/// A range from which a random duration is chosen for each request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Range {
    min: Duration,
    max: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Selection {
    All,
    /// Matching requests are counted over all connections, starting at 1.
    Nth(u64),
    EveryNth(u64),
    Probability(f64),
}

/// A text could not be parsed as a [`Rule`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("fault \"{rule}\": {problem}")]
pub struct RuleError {
    rule: String,
    problem: String,
}

impl FromStr for Rule {
    type Err = RuleError;

    fn from_str(text: &str) -> Result<Rule, RuleError> {
        parse(text).map_err(|problem| RuleError { rule: text.to_owned(), problem })
    }
}

fn parse(text: &str) -> Result<Rule, String> {
    let mut words = text.split_whitespace().peekable();
    let name = words.next().unwrap_or_default();
    let is_time =
        |word: &&str| word.starts_with(|c: char| c.is_ascii_digit()) && !word.ends_with('%');
    let time = words.next_if(is_time).map(str::parse::<Range>).transpose()?;
    let required = || time.ok_or_else(|| format!("a time is missing, as in {name} 50ms"));
    let fault = match name {
        "delay" => Fault::Delay(required()?),
        "reply_delay" => Fault::DelayReply(required()?),
        "loss" => Fault::Drop(time),
        "reply_loss" => Fault::DropReply(time),
        "late_execution" => Fault::HalfOpen(required()?),
        "reset" => Fault::Reset,
        "partition" => Fault::Partition { refuses: words.next_if_eq(&"refuse").is_some() },
        _ => {
            return Err(format!(
                "\"{name}\" is not a fault; choose one of delay, reply_delay, loss, reply_loss, \
                 late_execution, reset, partition"
            ));
        }
    };
    let mut rule = Rule {
        text: text.to_owned(),
        fault,
        commands: Vec::new(),
        argument: None,
        selection: Selection::All,
        from: Duration::ZERO,
        until: None,
    };
    for word in words {
        let number = |digits: &str| {
            let number = digits.parse().ok().filter(|number| *number > 0);
            number.ok_or_else(|| format!("\"{word}\" needs a whole number above 0"))
        };
        if let Some(window) = word.strip_prefix('@') {
            let (from, until) = window.split_once("..").ok_or("a time window is @FROM..UNTIL")?;
            rule.from = duration(from)?;
            rule.until = (!until.is_empty()).then(|| duration(until)).transpose()?;
        } else if matches!(rule.fault, Fault::Partition { .. }) {
            return Err(format!("a partition affects all requests, so \"{word}\" is not allowed"));
        } else if let Some(argument) = word.strip_prefix("with=") {
            rule.argument = Some(argument.to_owned());
        } else if let Some(digits) = word.strip_prefix('#') {
            rule.selection = Selection::Nth(number(digits)?);
        } else if let Some(digits) = word.strip_prefix('/') {
            rule.selection = Selection::EveryNth(number(digits)?);
        } else if let Some(percent) = word.strip_suffix('%') {
            let percent = percent.parse().ok().filter(|percent| (0.0..=100.0).contains(percent));
            let percent: f64 = percent.ok_or_else(|| format!("\"{word}\" is not a probability"))?;
            rule.selection = Selection::Probability(percent / 100.0);
        } else if word.chars().all(|c| c.is_ascii_alphanumeric() || "|,._-".contains(c)) {
            rule.commands = word.to_ascii_uppercase().split(',').map(str::to_owned).collect();
        } else {
            return Err(format!("\"{word}\" is not a command"));
        }
    }
    Ok(rule)
}

impl FromStr for Range {
    type Err = String;

    fn from_str(text: &str) -> Result<Range, String> {
        let (min, max) = text.split_once("..").unwrap_or((text, text));
        let (min, max) = (duration(min)?, duration(max)?);
        if min > max {
            Err(format!("\"{text}\" ends before it begins"))
        } else {
            Ok(Range { min, max })
        }
    }
}

fn duration(text: &str) -> Result<Duration, String> {
    let longest = Duration::from_secs(24 * 60 * 60);
    let duration = humantime::parse_duration(text).ok().filter(|duration| *duration <= longest);
    duration.ok_or_else(|| format!("\"{text}\" is not a time such as 500us or 2s, at most 24h"))
}

impl Range {
    pub(super) fn random(self, rng: &mut ChaCha8Rng) -> Duration {
        crate::rng::duration(rng, self.min.as_micros() as u64..self.max.as_micros() as u64 + 1)
    }
}

impl Rule {
    /// The text from which the rule was parsed.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether the rule is in force when the proxy has run for `elapsed`.
    pub(super) fn is_active(&self, elapsed: Duration) -> bool {
        elapsed >= self.from && self.until.is_none_or(|until| elapsed < until)
    }

    /// Whether the rule's commands and argument match the request `words`.
    pub(super) fn matches(&self, words: &[&[u8]]) -> bool {
        let name = |count| {
            let name: Vec<&[u8]> = words.iter().take(count).copied().collect();
            String::from_utf8_lossy(&name.join(&b'|')).to_ascii_uppercase()
        };
        let is_named = self.commands.is_empty()
            || self.commands.contains(&name(1))
            || self.commands.contains(&name(2));
        let is_argument =
            |argument: &String| words.iter().skip(1).any(|it| *it == argument.as_bytes());
        is_named && self.argument.as_ref().is_none_or(is_argument)
    }

    /// Whether the fault is injected into the matching request number `number`.
    pub(super) fn selects(&self, number: u64, rng: &mut ChaCha8Rng) -> bool {
        match self.selection {
            Selection::All => true,
            Selection::Nth(nth) => number == nth,
            Selection::EveryNth(nth) => number.is_multiple_of(nth),
            Selection::Probability(probability) => {
                rng.next_u64() as f64 / u64::MAX as f64 <= probability
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use rand_chacha::rand_core::SeedableRng;

    fn rule(text: &str) -> Rule {
        text.parse().unwrap()
    }

    #[test]
    fn commands_and_arguments_limit_a_rule() {
        let matches = |text: &str, words: &str| {
            let words: Vec<&[u8]> = words.split(' ').map(str::as_bytes).collect();
            rule(text).matches(&words)
        };
        assert!(matches("reset", "GET k") && matches("reset set,get", "Get k"));
        assert!(!matches("reset set", "GET k"));
        assert!(matches("reset client|kill", "CLIENT KILL ID 3"));
        assert!(!matches("reset client|kill", "CLIENT ID"));
        assert!(matches("reset with=k", "SET k v") && !matches("reset with=k", "GET l"));
    }

    #[test]
    fn a_rule_selects_by_number_or_probability() {
        let mut rng = ChaCha8Rng::seed_from_u64(0);
        let mut selected = |text: &str| -> Vec<u64> {
            let rule = rule(text);
            (1..=1_000).filter(|number| rule.selects(*number, &mut rng)).collect()
        };
        assert_eq!(selected("reset #3"), [3]);
        assert_eq!(selected("reset /400"), [400, 800]);
        assert_eq!((selected("reset 0%").len(), selected("reset 100%").len()), (0, 1_000));
        assert!((70..130).contains(&selected("reset 10%").len()));
    }

    #[test]
    fn a_window_limits_a_rule_in_time() {
        let is_active = |text: &str, s| rule(text).is_active(Duration::from_secs(s));
        assert!(!is_active("reset @5s..7s", 4) && is_active("reset @5s..7s", 5));
        assert!(!is_active("reset @5s..7s", 7) && is_active("reset @5s..", 99));
    }

    #[test]
    fn syntax_errors_are_explained() {
        for (text, problem) in [
            ("", "\"\" is not a fault; choose one of delay, "),
            ("slow 50ms SET", "\"slow\" is not a fault"),
            ("delay SET", "a time is missing, as in delay 50ms"),
            ("delay 50 SET", "\"50\" is not a time"),
            ("delay 5ms..1ms", "\"5ms..1ms\" ends before it begins"),
            ("delay 2000h", "\"2000h\" is not a time such as 500us or 2s, at most 24h"),
            ("loss SET #0", "\"#0\" needs a whole number above 0"),
            ("loss SET 101%", "\"101%\" is not a probability"),
            ("loss S€T", "\"S€T\" is not a command"),
            ("reset @5s", "a time window is @FROM..UNTIL"),
            ("partition SET", "a partition affects all requests, so \"SET\" is not allowed"),
        ] {
            let error = text.parse::<Rule>().unwrap_err().to_string();
            assert!(error.starts_with(&format!("fault \"{text}\": {problem}")), "{error}");
        }
    }

    proptest! {
        #[test]
        fn no_text_panics(
            text in "[a-z0-9 .%#/@=,-]{0,40}|(delay|loss|reset) [0-9a-z.%#/@ ]{0,30}",
        ) {
            let _ = text.parse::<Rule>();
        }
    }
}
