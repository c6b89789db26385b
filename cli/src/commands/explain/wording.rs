//! Recognizes a symptom in a user's own words.
//!
//! A term is a list of phrases with the same meaning, separated by `|`. A phrase that ends in `*`
//! may have any ending, and a word that begins with `!` must closely follow a negation. A rule
//! applies if the text has each of its terms, in any order.

use super::symptoms::{LOST_UPDATE, NEVER_GRANTED, RAN_TWICE, STUCK, Symptom, TWO_AT_ONCE};

/// A longer text is a log, in which the terms of a rule would meet by chance.
const MOST_WORDS: usize = 30;
/// A negation applies to so many words after it, as in "not able to acquire".
const NEGATED_WORDS: usize = 3;

const LOCK: &str = "lock|locks|locked|locking|mutex*|lease|leases|redlock|rlock|trylock|setnx";
const NOT: &str = "not|never|no|nobody|none|cannot|cant|couldnt|wont|doesnt|dont|didnt|isnt|arent|\
                   wasnt|unable|fail|fails|failed|failing";
const GET: &str = "acqui*|obtain*|grant*|get|gets|getting|got|take|takes|taken|took";
const HOLD: &str = "hold*|held|own|owns|leader*|owner*|same lock|have the lock|had the lock";
const WORK: &str = "run|runs|running|ran|execut*|process*|job*|task*|cron*|work*|schedul*|fire*|\
                    trigger*|charg*|bill*|pay*|paid|order*|sent|send*|email*|messag*|handl*|\
                    record*|rows|insert*|event*|notif*|book*";
const SEVERAL: &str = "two|2|both|multiple|several|many|more than one|second|different";
const CLIENTS: &str = "thread*|process*|worker*|client*|instance*|pod*|server*|node*|replica*|\
                       goroutine*|request*|holder*|owner*|job*|task*|both";
const AT_ONCE: &str = "at once|same time|simultaneous*|concurrent*|parallel";
const AGAIN: &str = "twice|double*|duplicat*|more than once|two times|2 times|multiple times|\
                     several times|repeated";
const DATA: &str = "update*|write|writes|change*|increment*|count|counter*|balance*|stock|\
                    inventory|total*|data";

/// The first rule that applies decides, so the more specific ones come first.
const RULES: &[(&Symptom, &[&str])] = &[
    (
        &LOST_UPDATE,
        &[DATA, "lost|lose*|losing|missing|overwr*|wrong|incorrect|inconsisten*|stale|negative"],
    ),
    (&LOST_UPDATE, &["oversold|oversell*|race condition*"]),
    (&TWO_AT_ONCE, &[WORK, AT_ONCE]),
    (&TWO_AT_ONCE, &["overlap*|mutual exclusion|not exclusive|two leaders|split brain"]),
    (&TWO_AT_ONCE, &[SEVERAL, "critical section"]),
    (&RAN_TWICE, &[WORK, AGAIN]),
    (&STUCK, &[LOCK, "!freed|!delet*|!remov*|!clear*|release fail*|always locked|still locked"]),
    (&STUCK, &["!releas*|!unlock*|!expir*|!ttl|deadlock*|dead lock*"]),
    (&NEVER_GRANTED, &[LOCK, "!acqui*|!obtain*|!grant*|!get*|!got|!take*|cannot lock|cant lock"]),
    (&NEVER_GRANTED, &["acqui*|trylock", "always|never|hang*|forever|timeout|times out|timed out"]),
    (&NEVER_GRANTED, &[LOCK, "always|every time", "fail*|false|denied|busy|taken|null|nil"]),
    (&NEVER_GRANTED, &[LOCK, "wait*", "forever|for ever|stuck|hang*|timeout|times out|timed out"]),
    (&NEVER_GRANTED, &["never granted|starvation"]),
    (&STUCK, &["stuck"]),
    (&STUCK, &[LOCK, "stale|forever|for ever|stay*|remain*|hang*|orphan*|left behind|still held"]),
    (&TWO_AT_ONCE, &[LOCK, AT_ONCE]),
    (&TWO_AT_ONCE, &[LOCK, GET, AGAIN]),
    (&TWO_AT_ONCE, &[SEVERAL, CLIENTS, LOCK, GET]),
    (&TWO_AT_ONCE, &[SEVERAL, CLIENTS, HOLD]),
    (&TWO_AT_ONCE, &[LOCK, "expir*|releas*|lost", "early|soon|while|during|before"]),
    (&TWO_AT_ONCE, &[LOCK, "!work|!working|!prevent*|!block*|!effect"]),
    (&RAN_TWICE, &[SEVERAL, CLIENTS, WORK, "same|run|runs|running|ran|execut*"]),
    (&RAN_TWICE, &[WORK, "on every|on each|on all|on both"]),
];

/// The symptom that `text` describes.
pub(super) fn symptom_in(text: &str) -> Option<&'static Symptom> {
    let text = text.to_lowercase().replace(['\'', '’'], "");
    let words = text.split(|letter: char| !letter.is_alphanumeric() && !"_.".contains(letter));
    // An identifier, such as `never_releasd` or `java.util.concurrent`, describes nothing.
    let words: Vec<&str> = words
        .map(|word| word.trim_matches('.'))
        .filter(|word| !word.is_empty() && !word.contains(['_', '.']))
        .collect();
    if words.len() > MOST_WORDS {
        return None;
    }
    let clauses = words.split(|word| NOT.split('|').any(|not| not == *word)).skip(1);
    let negated: Vec<&str> =
        clauses.flat_map(|it| it.iter().take(NEGATED_WORDS)).copied().collect();
    let text = format!(" {} !{} ", words.join(" "), negated.join(" !"));
    let applies = |terms: &[&str]| terms.iter().all(|term| has_term(&text, term));
    RULES.iter().find(|(_, terms)| applies(terms)).map(|(symptom, _)| *symptom)
}

/// `words` are in lower case, each between two spaces.
pub(super) fn has_term(words: &str, term: &str) -> bool {
    places(words, term).next().is_some()
}

/// Where the phrases of a term begin among such words.
pub(super) fn places<'a>(words: &'a str, term: &'a str) -> impl Iterator<Item = usize> + 'a {
    term.split('|').flat_map(|phrase| {
        let phrase = format!(" {phrase} ");
        Vec::from_iter(words.match_indices(phrase.trim_end_matches("* ")).map(|(place, _)| place))
    })
}
