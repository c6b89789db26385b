//! What stays the same when a line is printed again, in plain text, JSON and logfmt.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::thresholds::{
    ID_FIELD_LENGTH, LONGEST_GAP, PATTERNS, PROCESS_ID_LENGTH, SAMPLE, STEPS, UUID_LENGTH,
    VARIANTS, WIDER_PATTERN,
};
use super::words::{ID_ENDINGS, LEVELS, MESSAGES, OTHER_IDS};
use crate::Log;
use crate::log::Events;

/// The words of a line. A field is one word, `name=value`, unless it is the message.
pub(crate) fn words(line: &str) -> Vec<String> {
    let (mut words, mut fields) = (Vec::new(), Vec::new());
    let mut rest = line.trim();
    while !rest.is_empty() {
        if rest.starts_with("{\"")
            && let Ok(object) = serde_json::from_str(rest)
        {
            flatten("", &object, &mut words, &mut fields);
            break;
        }
        let (word, after) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
        rest = match quoted_field(word, rest) {
            Some((name, value, after)) => {
                flatten(name, &value, &mut words, &mut fields);
                words.append(&mut fields);
                after
            }
            None => {
                words.push(word.to_owned());
                after
            }
        }
        .trim_start();
    }
    words.append(&mut fields);
    words
}

/// The name and value of `name="some text"` at the start of `text`, whose first word is `word`, and what follows.
fn quoted_field<'a>(word: &'a str, text: &'a str) -> Option<(&'a str, Value, &'a str)> {
    let (name, _) = word.split_once("=\"")?;
    let quoted = &text[name.len() + 1..];
    let mut values = serde_json::Deserializer::from_str(quoted).into_iter();
    let value = values.next()?.ok()?;
    Some((name, value, &quoted[values.byte_offset()..]))
}

fn flatten(name: &str, value: &Value, message: &mut Vec<String>, fields: &mut Vec<String>) {
    if let Value::Object(object) = value {
        return object.iter().for_each(|(name, value)| flatten(name, value, message, fields));
    }
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    if MESSAGES.iter().any(|known| known.eq_ignore_ascii_case(name)) {
        message.extend(text.split_whitespace().map(str::to_owned));
    } else {
        fields.push(format!("{name}={text}").replace(char::is_whitespace, "_"));
    }
}

/// The words of a line, with `#` for numbers and random parts.
pub fn template(line: &str) -> String {
    let masked = mask(&words(line).join(" "), '#');
    let words = masked.split(' ').map(|word| match word.split_once('=') {
        // A measured value has a fraction in only some lines, and Sidekiq's `tid` a digit in only some runs.
        Some((name, value)) if value.starts_with('#') || is_id(name) => format!("{name}=#"),
        Some(_) | None => word.to_owned(),
    });
    words.collect::<Vec<_>>().join(" ")
}

/// `text` with `wildcard` for each word that has a digit, and for each UUID.
pub(crate) fn mask(text: &str, wildcard: char) -> String {
    let has_digit = |word: &str| word.contains(|letter: char| letter.is_ascii_digit());
    let mut masked = String::new();
    for chunk in runs(text, |letter| letter.is_ascii_hexdigit() || letter == '-') {
        let is_id = chunk.len() >= UUID_LENGTH && has_digit(chunk);
        masked += if is_id && chunk.contains('-') { "0" } else { chunk };
    }
    let mut result = String::new();
    let mut separator = "";
    for word in runs(&masked, is_in_id) {
        if !has_digit(word) {
            result += word;
            separator = word;
            continue;
        }
        // A hash has a sign in only some runs.
        if separator
            .strip_suffix('-')
            .is_some_and(|start| start.ends_with(|c: char| !c.is_alphabetic()))
        {
            result.pop();
        }
        result.push(wildcard);
    }
    result
}

/// Whether a character can be part of a number or a random ID. Scripts without spaces put whole sentences beside those.
pub(crate) fn is_in_id(letter: char) -> bool {
    letter.is_ascii_alphanumeric()
}

/// Splits `text` wherever `class` changes.
pub(crate) fn runs(mut text: &str, class: impl Fn(char) -> bool) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let first = class(text.chars().next()?);
        let (run, rest) =
            text.split_at(text.find(|next| class(next) != first).unwrap_or(text.len()));
        text = rest;
        Some(run)
    })
}

/// Test runners such as Jest and Mocha end a line with its duration only if the test was slow.
static DURATION: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r" \([0-9.]+ ?m?s\)$").ok());

/// Equal for lines with equal templates, apart from a duration at the end.
pub(crate) fn digest(line: &str) -> u64 {
    let duration = DURATION.as_ref().and_then(|it| it.find(line));
    let line = duration.map_or(line, |it| &line[..it.start()]);
    BuildHasherDefault::<DefaultHasher>::default().hash_one(template(line))
}

fn is_id(field: &str) -> bool {
    (field.len() <= ID_FIELD_LENGTH && field.ends_with("id"))
        || ID_ENDINGS.iter().any(|end| field.ends_with(end))
}

/// Whether a word may be a date or the time of day.
pub(crate) fn is_clock(word: &str) -> bool {
    let masked = mask(word, '#');
    let is_unix_time = |digits: &str| digits.len() == 10 && digits.starts_with(['1', '2']);
    ["#:#:#", "#/#/#"].iter().any(|clock| masked.contains(clock))
        || masked.trim_start_matches('[') == "#-#-#"
        || word.split(|letter: char| !letter.is_alphanumeric()).any(is_unix_time)
}

/// Whether a word has a random part that is longer than a process ID, and is not labelled as that of something else.
pub(crate) fn may_name_job(word: &str) -> bool {
    let is_other = word.split_once('=').is_some_and(|(field, _)| OTHER_IDS.are_in(field));
    // The template has one character for that part.
    !is_other && word.len() + 1 > template(word).len() + PROCESS_ID_LENGTH
}

/// For how many lines a number goes up by one, if one does.
pub(crate) fn counted_lines(lines: &[&str]) -> Option<usize> {
    let numbers = lines.iter().map(|line| {
        let number = |word: &String| {
            word.split(|letter: char| !letter.is_ascii_digit())
                .find_map(|digits| digits.parse().ok())
        };
        words(line).iter().map(number).collect::<Vec<Option<u32>>>()
    });
    let numbers: Vec<_> = numbers.collect();
    let lengths = numbers.first()?.iter().enumerate().filter_map(|(position, first)| {
        let expected = numbers.iter().zip((*first)?..=u32::MAX);
        Some(expected.take_while(|(line, next)| line.get(position) == Some(&Some(*next))).count())
    });
    lengths.filter(|length| *length >= STEPS).min()
}

/// Templates with `*` for the words that change, such as a customer's name. Those are the words that are rarer than
/// the rest of their line.
pub(crate) fn patterns<'a>(runs: impl Iterator<Item = &'a Log>) -> BTreeSet<String> {
    let mut templates: BTreeMap<String, [usize; 2]> = BTreeMap::new();
    for (run, log) in runs.enumerate() {
        log.lines()
            .for_each(|(_, line)| templates.entry(template(line)).or_default()[run.min(1)] += 1);
    }
    let sample = templates.iter().step_by(templates.len() / SAMPLE + 1);
    // Two runs show only two values of a word that changes with each run.
    let weights = sample.clone().map(|(_, counts)| {
        if counts.contains(&0) && counts.iter().any(|count| *count >= STEPS) {
            VARIANTS / 2
        } else {
            1
        }
    });
    let sample: Vec<Vec<&str>> = sample.map(|(line, _)| line.split(' ').collect()).collect();
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for word in sample.iter().flat_map(BTreeSet::from_iter) {
        *counts.entry(word).or_default() += 1;
    }
    // For each line, from the closest to the widest.
    let choices = sample.iter().map(|words| {
        let levels: BTreeSet<usize> = words.iter().map(|word| counts[word]).collect();
        let at_level = |level| without(words, |word| counts[word] < level);
        levels.into_iter().skip(1).filter_map(at_level).collect::<Vec<String>>()
    });
    let choices: Vec<Vec<String>> = choices.collect();
    let mut variants: BTreeMap<&String, usize> = BTreeMap::new();
    for (patterns, weight) in choices.iter().zip(weights.clone()) {
        patterns.iter().for_each(|pattern| *variants.entry(pattern).or_default() += weight);
    }
    let best =
        choices.iter().map(|patterns| {
            let common = patterns.iter().filter(|pattern| variants[pattern] >= VARIANTS);
            common.reduce(|close, wide| {
                if variants[wide] >= WIDER_PATTERN * variants[close] { wide } else { close }
            })
        });
    // A line that is alone of its kind would bring in a pattern that hides the others.
    let mut votes: BTreeMap<Option<&String>, usize> = BTreeMap::new();
    best.zip(weights).for_each(|(pattern, weight)| *votes.entry(pattern).or_default() += weight);
    let mut votes = Vec::from_iter(votes.into_iter().filter(|(_, count)| *count >= VARIANTS));
    votes.sort_by_key(|(_, count)| *count);
    votes.into_iter().rev().filter_map(|(pattern, _)| pattern.cloned()).take(PATTERNS).collect()
}

/// The pattern without the rare words, unless too little of the message would be left.
fn without(words: &[&str], is_rare: impl Fn(&str) -> bool) -> Option<String> {
    let parts = words.iter().map(|word| match word.split_once('=') {
        _ if !is_rare(word) => (*word).to_owned(),
        Some((name, _)) if !MESSAGES.contains(&name) => format!("{name}=*"),
        Some(_) | None => "*".to_owned(),
    });
    let mut parts: Vec<String> = parts.collect();
    if parts.windows(LONGEST_GAP + 1).any(|gap| gap.iter().all(|part| part == "*")) {
        return None;
    }
    parts.dedup_by(|next, part| next == "*" && part == "*");
    let gaps = parts.iter().filter(|part| *part == "*").count();
    Some(parts.join(" ")).filter(|pattern| message(pattern).len() >= gaps)
}

/// The plain words of a template after its level. What comes before is the same in all lines of a logger.
pub(crate) fn message(template: &str) -> Vec<&str> {
    let is_level = |word: &str| {
        let letters = word.trim_start_matches('[').split([']', '/', ':']).next().unwrap_or(word);
        // Python's default, `INFO:root:paying`, has no space before its message.
        LEVELS.iter().any(|level| level.eq_ignore_ascii_case(letters))
            && word.matches(':').count() < 2
    };
    let is_plain = |word: &&str| {
        let letters = word.trim_end_matches([':', ',']).rsplit(':').next().unwrap_or(word);
        !letters.is_empty() && letters.chars().all(char::is_alphabetic)
    };
    let header = template.split(' ').position(is_level).map_or(0, |level| level + 1);
    template.split(' ').skip(header).filter(is_plain).collect()
}

/// Whether a template has most words of a known one, and some of its message.
pub(crate) fn resembles(template: &str, known: &str) -> bool {
    let shared = units(known).filter(|unit| units(template).any(|other| other == *unit));
    let message = message(known).join(" ");
    let is_related =
        message.is_empty() || shared.clone().any(|unit| units(&message).any(|word| word == unit));
    is_related && shared.count() > units(known).count() / 2
}

/// Words, or single characters in the East Asian scripts, which have no spaces.
pub(crate) fn units(text: &str) -> impl Iterator<Item = &str> + Clone {
    text.split(' ').flat_map(|word| word.split_inclusive(|letter| letter >= '\u{2e80}'))
}

/// A regular expression for a line and others of its `kind`. It has only letters from the line, so it is safe in
/// single quotes.
pub(crate) fn expression(kind: &str, line: &str) -> String {
    let message = message(kind).join(" ");
    let wanted: Vec<&str> =
        runs(if message.is_empty() { kind } else { &message }, char::is_alphabetic).collect();
    let mut text = String::from("^");
    for part in runs(&mask(line, '#'), char::is_alphabetic) {
        if part.starts_with(char::is_alphabetic) && wanted.contains(&part) {
            text += part;
        } else if !text.ends_with(".*") {
            text += if part == " " { " " } else { ".*" };
        }
    }
    if !text.contains(char::is_alphabetic) {
        // It has only numbers, or its letters are escaped.
        let parts = runs(line, |letter| letter.is_ascii_digit());
        let parts = parts.map(|part| {
            if part.starts_with(|c: char| c.is_ascii_digit()) {
                r"\d+".to_owned()
            } else {
                regex::escape(part)
            }
        });
        return format!("^{}$", parts.collect::<String>().replace('\'', "."));
    }
    let text = text.trim_start_matches("^.*");
    text.strip_suffix(".*").map_or_else(|| format!("{text}$"), str::to_owned)
}

/// Whether a template has one of the [`patterns`].
pub(crate) fn matches(pattern: &str, template: &str) -> bool {
    if !pattern.split('*').all(|text| template.contains(text)) {
        return false;
    }
    let words: Vec<&str> = template.split(' ').collect();

    // How many words the parts so far can stand for.
    let mut ends = BTreeSet::from([0]);
    for part in pattern.split(' ') {
        let fits = |word: &&&str| match part.strip_suffix('*') {
            Some(name) => word.starts_with(name),
            None => **word == part,
        };
        let most = if part == "*" { LONGEST_GAP } else { 1 };
        let next =
            |end: usize| end + 1..=end + words[end..].iter().take(most).take_while(fits).count();
        ends = ends.into_iter().flat_map(next).collect();
    }
    ends.contains(&words.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: [&str; 6] = ["ash", "birch", "red cedar", "elm", "silver fir", "hazel"];

    /// `NAME` and `PLACE` change independently.
    fn learned(line: &str) -> Vec<String> {
        let places = ["north", "south", "east", "west", "abroad"];
        let lines = NAMES.iter().flat_map(|name| {
            places.map(|place| line.replace("NAME", name).replace("PLACE", place))
        });
        let lines: Vec<String> = lines.chain(["12:00:01 INFO app lock acquired".into()]).collect();
        patterns([run(&lines), run(&lines)].iter()).into_iter().collect()
    }

    fn run(lines: &[impl ToString]) -> Log {
        let events = lines.iter().map(|line| (0, crate::log::Event::Line(line.to_string())));
        Log::of(events)
    }

    #[test]
    fn numbers_and_random_parts_are_masked() {
        for (key, pattern) in [
            ("orders:42", "orders:*"),
            ("lock_user_7_cart", "lock_user_*_cart"),
            ("job:{3f2504e0-abcd-11d3-9a0c-0305e82c3301}:lock", "job:{*}:lock"),
            ("tutorial:MAGANRMJTF76IGHD", "tutorial:*"),
            ("lock:-4711:a-7", "lock:*:a-*"),
            ("dead-beef-größe", "dead-beef-größe"),
            ("订单-7号锁", "订单-*号锁"),
        ] {
            assert_eq!(mask(key, '*'), pattern);
        }
    }

    #[test]
    fn a_duration_at_its_end_does_not_make_a_line_new() {
        for ending in [" (7.333 s)", " (12 ms)", " (75ms)"] {
            assert_eq!(digest(&format!("PASS job{ending}")), digest("PASS job"), "{ending}");
        }
        for ending in [" (1)", " (lost)", " (2 s) late", " failed (2 s)"] {
            assert_ne!(digest(&format!("PASS job{ending}")), digest("PASS job"), "{ending}");
        }
    }

    #[test]
    fn a_word_that_changes_only_between_runs_becomes_a_gap() {
        let runs = [run(&["billing ash, row 1"; 3]), run(&["billing elm, row 1"; 3])];
        assert_eq!(Vec::from_iter(patterns(runs.iter())), ["billing * row #"]);
        assert_eq!(template("tid=gqx paid=no row 1"), "tid=# paid=no row #");
    }

    #[test]
    fn a_long_id_may_name_a_job_unless_its_label_says_otherwise() {
        let words = ["bill[3f2504e0abcd11d3]:", "[4194304]", "instance=3f2504e0abcd11d3"];
        assert_eq!(words.map(may_name_job), [true, false, false]);
    }

    #[test]
    fn the_expression_for_a_line_has_its_message() {
        for (line, wanted) in [
            ("charging order 7", "^charging order"),
            ("12:00:01 INFO it's paid", "paid$"),
            (r#"{"level":"info","msg":"paying","n":7}"#, "paying"),
            ("正在处理订单7号", "^正在处理订单.*号$"),
            ("[7'12]", r"^\[\d+.\d+\]$"),
        ] {
            assert_eq!(expression(&template(line), line), wanted);
        }
    }

    #[test]
    fn a_job_ends_where_its_counter_starts_again() {
        assert_eq!(
            counted_lines(&["7 row 0", "7 row 1", "7 row 2", "8 row 0", "8 row 1"]),
            Some(3)
        );
        assert_eq!(counted_lines(&["row 8", "row 3", "row 5", "row 6"]), None);
    }

    #[test]
    fn words_and_fields_that_change_become_gaps() {
        for (line, pattern) in [
            ("12:00:01 INFO app paying NAME", "#:#:# INFO app paying *"),
            ("INFO:root:paying NAME", "INFO:root:paying *"),
            ("invoice 7 of NAME was sent to PLACE", "invoice # of * was sent to *"),
            (r#"{"at": 1.5, "msg": "paying", "who": {"to": "NAME"}}"#, "paying at=# to=*"),
            (r#"{"level":"info","message":"paying NAME"}"#, "paying * level=info"),
            (r#"t=1ms msg="now paying" to="NAME" in=PLACE"#, "t=# now paying to=* in=*"),
        ] {
            assert_eq!(learned(line), [pattern]);
            let new = line.replace("NAME", "old oak").replace("PLACE", "home");
            assert!(matches(pattern, &template(&new)), "{new}");
        }
    }

    #[test]
    fn a_pattern_keeps_its_message_and_the_fields_that_never_changed() {
        assert_eq!(learned("12:00:01 INFO NAME"), [""; 0]);
        assert_eq!(learned(r#"{"level":"info","msg":"NAME"}"#), [""; 0]);
        assert!(!matches("tick leader=true to=*", "tick leader=false to=ash"));

        assert!(!matches("paying *", "paying is off for the day"));
    }
}
