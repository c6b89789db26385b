//! Recognizes a symptom in a user's own words.
//!
//! A term is a list of phrases with the same meaning, separated by `|`. A phrase that ends in `*`
//! may have any ending, and a word that begins with `!` must closely follow a negation. A rule
//! applies if the text has each of its terms, in any order.

use leasehold_failures::log::words_of;

use super::symptoms::{
    LOST_UPDATE, NEVER_GRANTED, NOTHING_RUNS, RAN_TWICE, STUCK, Symptom, TWO_AT_ONCE,
};

/// A longer text is a log, in which the terms of a rule would meet by chance.
const MOST_WORDS: usize = 30;
/// A negation applies to so many words after it, as in "not able to acquire".
const NEGATED_WORDS: usize = 3;

const LOCK: &str = "lock|locks|locked|locking|mutex*|lease|leases|redlock|rlock|trylock|setnx";
const LOCK_OR_KEY: &str = "lock*|unlocked|mutex*|lease*|redlock|semaphore*|key|keys|redis";
const NOT: &str = "not|never|no|nobody|none|cannot|cant|couldnt|wont|doesnt|dont|didnt|isnt|arent|\
                   wasnt|unable|fail|fails|failed|failing|hasnt|havent|werent";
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
const FREE: &str = "is free|was free|are free|as free|looks free|lock free|free lock|is available|\
                    lock available|is unlocked|is released|was released|been released|\
                    lock released|expired|gone|is empty|no lock|no locks|no key|no keys|no holder|\
                    no owner|!exist*|!hold*|!held|!owns|!locked|nobody has|no one has|not there|\
                    isnt there|not taken|not set|nil|missing|absent|cleared|deleted";
const BUT: &str =
    "but|yet|although|though|despite|still|and nothing|and nobody|and no|why|even|however";
const WORKER: &str = "job*|task*|cron*|worker*|schedul*|consumer*|service*|leader*|processing|\
                      queue*|poll*|loop|daemon*|instance*|pod*|thread*|client*|waiter*|nothing|\
                      everything|work";
const IDLE: &str = "nothing|idle*|stall*|halt*|silent|quiet|froze*|freez*|stop|stopped|stops|\
                    ceased|skip*|backlog|piling up|pile up|piles up|growing|!run|!runs|!running|\
                    !ran|!start*|!execut*|!process*|!pick*|!fire*|!firing|!trigger*|!resum*|\
                    !progress*|!wake*|!schedul*|!consum*|!proceed*|any work|anything|no work|\
                    no job*|no task*|died|dies|dead|quit|quits|dormant|inactive|!happen*|!begin*";
const WAITS: &str = "hang*|hung|stuck|block*|wait*";
const FAULT: &str = "outage*|failover*|fail over|failed over|reconnect*|disconnect*|blip|hiccup|\
                     downtime|redis|valkey|sentinel|connection|network";
const AFTER: &str = "after|afterwards|since|following|once|when|then|now";
const FOR_GOOD: &str = "anymore|any more|no longer|never|for good|forever|for ever|until|\
                        permanent*|silently|stopped running|stops running|alive|healthy|\
                        ever again|just stop*|stopped doing|suddenly";
/// With these words, the lock is not free or the work goes on, whatever else a text says.
const HELD_OR_WORKING: &str = "!releas*|!unlock*|!expir*|!free*|never stop*|not stop*|didnt stop|\
                               doesnt stop|wont stop|lock is stuck|stuck lock|stale lock|\
                               still held|still locked|lock is held|lock is still there|\
                               lock remains|lock stays";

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
    (&NOTHING_RUNS, &[LOCK_OR_KEY, FREE, BUT, IDLE]),
    (&NOTHING_RUNS, &[LOCK_OR_KEY, FREE, BUT, WORKER, WAITS]),
    (&NOTHING_RUNS, &[LOCK_OR_KEY, FREE, BUT, "!acqui*|!obtain*|!get*|!take*"]),
    (&STUCK, &[LOCK, "!freed|!delet*|!remov*|!clear*|release fail*|always locked|still locked"]),
    (&STUCK, &["!releas*|!unlock*|!expir*|!ttl|deadlock*|dead lock*"]),
    (
        &NOTHING_RUNS,
        &["no leader|leaderless|without a leader|without any leader|no new leader|split vote*"],
    ),
    (
        &NOTHING_RUNS,
        &[
            "leader*|follower*|standby",
            "!elect*|!reelect*|!becom*|!regain*|!over|nobody is|no one is",
        ],
    ),
    (&NOTHING_RUNS, &[LOCK, "never|doesnt|does not", "!reacqui*|!re|!tries|!try|!retries|!ask*"]),
    (&NOTHING_RUNS, &[LOCK, "never", "!acqui*|!take*|!get*", "again", FAULT]),
    (&NOTHING_RUNS, &[LOCK, "stops trying|stopped trying|stops asking|stopped asking"]),
    (&NOTHING_RUNS, &["keeps renewing|keeps extending|still renew*", "lost|gone|expired"]),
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
    (&NOTHING_RUNS, &[LOCK, FREE, WORKER, IDLE]),
    // Work also stops if its lock is stuck, so these rules come last: they do not say that it is free.
    (&NOTHING_RUNS, &[WORKER, IDLE, FAULT, AFTER]),
    (&NOTHING_RUNS, &[WORKER, WAITS, FAULT, AFTER]),
    (&NOTHING_RUNS, &["!run|!runs|!ran|!execut*|!fire*", FAULT, AFTER]),
    (&NOTHING_RUNS, &[WORKER, IDLE, FOR_GOOD]),
    (&NOTHING_RUNS, &[FAULT, "!recover*|!resum*"]),
    (&NOTHING_RUNS, &[WORKER, "have to|had to|must|need*|requir*|only", "restart*|redeploy*"]),
    (&NOTHING_RUNS, &["nothing runs|nothing is running"]),
];

/// The symptom that `text` describes.
pub(super) fn symptom_in(text: &str) -> Option<&'static Symptom> {
    let text = text.to_lowercase().replace('’', "'").replace("'s ", " is ").replace('\'', "");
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
    let is_ruled_out =
        |symptom: &Symptom| symptom.name == NOTHING_RUNS.name && has_term(&text, HELD_OR_WORKING);
    RULES
        .iter()
        .find(|(symptom, terms)| applies(terms) && !is_ruled_out(symptom))
        .map(|(symptom, _)| *symptom)
}

/// Whether `text` says that a state lasts or is surprising, which the log line of one failed call does not.
pub(super) fn is_complaint(text: &str) -> bool {
    let words = words_of(text);
    has_term(&words, BUT) || has_term(&words, "never|keeps|until|since|for good")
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
