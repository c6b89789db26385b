//! Recognises steps of work, and the keys that they belong to.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;
use serde::{Deserialize, Serialize};

use crate::guesses::template::{is_clock, is_in_id, mask, matches, runs, template, units, words};
use crate::guesses::thresholds::{BEAT, GRACE, OUTPUT_LAG, STEPS};
use crate::log::quoting::{masked, shortened};
use crate::log::{Event, Micros};

/// How a program's work shows.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Work {
    /// The templates of lines, with `#` for numbers and `*` for words that change.
    pub lines: BTreeSet<String>,
    /// Writes to other keys: a signature and the pattern of a key.
    pub writes: BTreeSet<String>,
    /// The kinds of lines and writes that come only under a lock, but are too rare to be taken for work. With each:
    /// whether it is sure to show the locked section, because it recurs and is not the renewer's.
    #[serde(skip)]
    pub(crate) left_out: BTreeMap<String, bool>,
    /// A line that repeats after a release, and is not known to be work.
    #[serde(skip)]
    pub(crate) after_release: Option<String>,
    /// The lines that would be work, had a denied copy not printed them too.
    #[serde(skip)]
    pub(crate) of_waiters: Vec<String>,
    /// Whether every guessed step comes with a renewal.
    #[serde(skip)]
    pub(crate) follows_renewals: bool,
    /// The first line of each kind of work.
    #[serde(skip)]
    pub(crate) first_lines: BTreeMap<String, String>,
    /// The words in the templates of the steps that have a pattern.
    #[serde(default)]
    pub(crate) vocabulary: BTreeSet<String>,
    /// The user's expression for lines, in place of all these.
    pub regex: Option<String>,
    /// Why the user's expression is not used.
    pub problem: Option<String>,
    /// Whether lines have arrived under the lock all the same, so that another expression might do.
    #[serde(skip)]
    pub(crate) has_other_lines: bool,
    /// All templates with a `*`, also those that are no work.
    pub(crate) patterns: BTreeSet<String>,
    /// Whether each step tells its key.
    pub(crate) names_keys: bool,
    /// The usual time between two steps of a kind.
    pub(crate) gap: Micros,
    /// The usual time between two steps, for the slowest kind of line of a leader, which may come from a thread of its
    /// own. Otherwise 0.
    pub(crate) slowest_gap: Micros,
    /// In virtual time: the longest time between two steps of a kind. In real time, the machine decides that.
    #[serde(default)]
    pub(crate) longest_step: Option<Micros>,
    /// The most leases that were held at once. Each may have a step in flight.
    pub(crate) workers: usize,
    /// The usual time between two beats of the slowest kind.
    pub(crate) pace: Micros,
    /// Whether these lines go on after the release. That they are work is then a guess, until two copies print
    /// them at once for the same items.
    pub(crate) trails: bool,
    /// With `trails`: those lines of the undisturbed runs, and whether each has only come under a lease.
    #[serde(default)]
    pub(crate) trailing_lines: BTreeMap<String, bool>,
    /// For each kind of line, the positions of the words that only tell processes apart.
    pub(crate) process_words: BTreeSet<(String, usize)>,
}

impl Work {
    /// Whether `test` has guessed which lines and writes are work, because the user has not named them with `--work`.
    pub(crate) fn is_guessed(&self) -> bool {
        self.regex.is_none()
    }

    /// Whether lines of work have arrived one by one, and not all at once from a buffer.
    pub(crate) fn has_live_lines(&self) -> bool {
        self.pace > 0 && (self.regex.is_some() || !self.lines.is_empty())
    }

    /// Whether it is only a guess that lines after the release are work.
    pub(crate) fn may_trail(&self) -> bool {
        self.trails && self.is_guessed()
    }

    /// Whether a step shows a job that needs the lock. If its kind also comes without the lock when all is well, only
    /// the very same line tells.
    pub(crate) fn needs_lock(&self, event: &Event) -> bool {
        let line = event.line().filter(|_| self.trails);
        line.is_none_or(|line| self.trailing_lines.get(line) == Some(&true))
    }

    /// A line of each kind, in quotes.
    pub fn examples(&self) -> impl Iterator<Item = String> {
        self.first_lines.values().map(|line| quoted_line(line))
    }

    /// The words of a step that only a `*` has matched, and that no undisturbed run has had there. The pattern
    /// `billing: *` also matches "billing: still waiting".
    pub(crate) fn new_words(&self, kind: &str, event: &Event) -> Vec<String> {
        let line = event.line().filter(|_| self.patterns.contains(kind)).map(template);
        let words = line.iter().flat_map(|line| line.split(' '));
        words.filter(|word| !self.vocabulary.contains(*word)).map(str::to_owned).collect()
    }

    /// Whether the lines of two copies differ in a word that may name their job.
    pub(crate) fn are_different_jobs(&self, kind: &str, lines: &[Vec<&str>; 2]) -> bool {
        differences(lines)
            .any(|position| !self.process_words.contains(&(kind.to_owned(), position)))
    }

    /// The template of a line, or the pattern that stands for it.
    pub(crate) fn kind_of(&self, line: &str) -> String {
        let template = template(line);
        let patterns = self.patterns.iter().filter(|pattern| matches(pattern, &template));
        patterns.max_by_key(|pattern| pattern.len()).cloned().unwrap_or(template)
    }

    /// The step that an event would be, if its kind were work.
    pub(crate) fn candidate<'e>(&self, event: &'e Event) -> Option<WorkStep<'e>> {
        if let Event::Line(line) = event {
            Some(WorkStep { kind: self.kind_of(line), clue: Clue::Line(line) })
        } else if let Event::Write { signature, key } = event {
            Some(WorkStep {
                kind: format!("{signature} {}", mask(key, '*')),
                clue: Clue::Written(key),
            })
        } else {
            None
        }
    }

    /// Whether a step may be work under this key. Any may, unless steps name their keys.
    pub(crate) fn may_belong_to(&self, step: &WorkStep<'_>, key: &str) -> bool {
        !self.names_keys || step.names(key)
    }

    /// How long work must go on without a lease to be noticed.
    pub(crate) fn time_to_notice(&self) -> Micros {
        let gap = self.gap.max(self.slowest_gap);
        GRACE.max(self.steps_to_notice() as Micros * gap) + gap
    }

    /// Whether so many steps without a lease, over this time, are more than those in flight.
    pub(crate) fn is_noticed(&self, steps: usize, time: Micros) -> bool {
        steps >= self.steps_to_notice() && time > GRACE
    }

    /// Whether so many late steps have gone on for longer than a step that has begun in time can. Each worker may have
    /// one of those. Only virtual time can tell.
    pub(crate) fn outlasts_a_step(&self, steps: usize, time: Micros) -> bool {
        steps > self.workers.max(1) && self.longest_step.is_some_and(|it| time > it + OUTPUT_LAG)
    }

    pub(crate) fn steps_to_notice(&self) -> usize {
        STEPS + self.workers.saturating_sub(1)
    }
}

/// Checks the value of `--work` or `--once`.
///
/// # Errors
/// What is wrong with it.
pub fn check_work_regex(text: &str) -> Result<(), String> {
    Regex::new(text).map(drop).map_err(|error| {
        let error = error.to_string();
        let rule = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
        format!("{rule}; write a regular expression for lines of output, such as '^charging order'")
    })
}

/// One step of work.
pub(crate) struct WorkStep<'a> {
    /// The template of its line or write.
    pub(crate) kind: String,
    clue: Clue<'a>,
}

/// What a step says about its key.
enum Clue<'a> {
    /// The user's group has matched the key, or a part of it.
    Group(&'a str),
    /// The line may contain the key.
    Line(&'a str),
    /// The written key may have the same numbers, as `order-data:42` and `orders:42`.
    Written(&'a str),
}

impl WorkStep<'_> {
    pub(crate) fn names(&self, key: &str) -> bool {
        match self.clue {
            Clue::Group(part) => contains_words(key, part),
            Clue::Line(line) => contains_words(line, key),
            Clue::Written(written) => {
                numbers(key).next().is_some() && numbers(key).eq(numbers(written))
            }
        }
    }
}

/// Whether `part` is in `text`, and does not begin or end inside a word.
fn contains_words(text: &str, part: &str) -> bool {
    let is_boundary = |letter: Option<char>| letter.is_none_or(|letter| !is_in_id(letter));
    !part.is_empty()
        && text.match_indices(part).any(|(start, _)| {
            is_boundary(text[..start].chars().next_back())
                && is_boundary(text[start + part.len()..].chars().next())
        })
}

fn numbers(key: &str) -> impl Iterator<Item = &str> {
    runs(key, is_in_id).filter(|word| word.contains(|c: char| c.is_ascii_digit()))
}

/// The words that all these lines have, by their position. Clocks are left out.
pub(crate) fn constant_words(lines: &[&str]) -> Vec<Option<String>> {
    let mut all =
        lines.iter().map(|line| Vec::from_iter(units(&words(line).join(" ")).map(str::to_owned)));
    let first = all.next().unwrap_or_default().into_iter();
    let mut constant: Vec<_> = first.map(|word| (!is_clock(&word)).then_some(word)).collect();
    for words in all {
        for (position, word) in constant.iter_mut().enumerate() {
            word.take_if(|word| words.get(position) != Some(word));
        }
    }
    constant
}

/// The positions at which each group of lines has a constant word, and not the same.
pub(crate) fn differences([one, other]: &[Vec<&str>; 2]) -> impl Iterator<Item = usize> + use<> {
    let pairs = constant_words(one).into_iter().zip(constant_words(other)).enumerate();
    pairs.filter_map(|(position, (one, other))| (one? != other?).then_some(position))
}

/// A line or a write, to show it to the user.
pub(crate) fn quoted(event: &Event) -> String {
    if let Event::Write { signature, key } = event {
        format!("{signature} {:.60}", masked(key))
    } else {
        event.line().map(quoted_line).unwrap_or_default()
    }
}

pub(crate) fn quoted_line(line: &str) -> String {
    // Clocks and random IDs would leave no room for the message.
    let is_noise = |word: &String| is_clock(word) || word.len() > template(word).len() + 20;
    let mut message = words(&masked(line));
    if !message.iter().all(is_noise) {
        message.retain(|word| !is_noise(word));
    }
    format!("\"{}\"", shortened(&message.join(" ")))
}

/// The first step of each beat.
pub(crate) fn beats(steps: impl IntoIterator<Item = Micros>) -> Vec<Micros> {
    let mut beats = Vec::from_iter(steps);
    beats.dedup_by(|next, first| *next - *first < BEAT);
    beats
}

/// Finds the steps among the events of a run.
pub(crate) struct Recogniser {
    work: Work,
    regex: Option<Regex>,
    /// The longest word of each kind of line. A run is judged again and again, and most lines have none of them.
    keywords: Vec<String>,
}

impl Recogniser {
    pub(crate) fn new(work: &Work) -> Self {
        let keywords = work.lines.iter().map(|kind| {
            let words = kind.split(|letter: char| !letter.is_ascii_alphabetic());
            words.max_by_key(|word| word.len()).unwrap_or_default().to_owned()
        });
        Recogniser {
            keywords: keywords.collect(),
            work: work.clone(),
            regex: work.regex.as_deref().and_then(|text| Regex::new(text).ok()),
        }
    }

    pub(crate) fn step<'e>(&self, event: &'e Event) -> Option<WorkStep<'e>> {
        let Some(regex) = &self.regex else {
            let is_line = matches!(event, Event::Line(_));
            let kinds = if is_line { &self.work.lines } else { &self.work.writes };
            let lacks_keyword = |line: &str| !self.keywords.iter().any(|word| line.contains(word));
            if kinds.is_empty() || event.line().is_some_and(lacks_keyword) {
                return None;
            }
            return self.work.candidate(event).filter(|step| kinds.contains(&step.kind));
        };
        let Event::Line(line) = event else { return None };
        let groups = regex.captures(line)?;
        let group = groups.name("key").or_else(|| groups.get(1));
        let clue = group.map_or(Clue::Line(line), |group| Clue::Group(group.as_str()));
        Some(WorkStep { kind: String::new(), clue })
    }
}
