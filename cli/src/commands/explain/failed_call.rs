//! Recognizes a line that no known library prints, but that says which call on a lock has failed.
//!
//! Terms are written as in `wording`.

use leasehold_failures::log::{DENIED, LOST, NOT_RELEASED, NOT_RENEWED, Symptom, words_of};

use super::wording::{has_term, places};

/// Further words of one kind in a line are ignored.
const MOST_PLACES: usize = 20;

const LOCK: &str = "lock|locks|locked|locking|unlock*|relock*|redlock*|rlock|trylock|mutex*|lease|leases|\
                    semaphore*|setnx";
const FAILED: &str = "fail*|unable|cannot|cant|can not|could not|couldnt|error*|err|exception|\
                      unsuccessful*|refused|rejected|denied|gave up|giving up|timeout|timed out|\
                      exceed*|exhausted|not able|not possible|did not|didnt|attempt to|tried to|trying to|\
                      not successful|returned false|returned 0";
const RENEW: &str = "renew*|extend*|extension|refresh*|prolong*|reacquir*|keep alive|keepalive|heartbeat|\
                     expiration";
const RELEASE: &str = "releas*|unlock*|un lock|free|freeing|delet*|remov*";
const ACQUIRE: &str = "acqui*|aquir*|obtain*|get|getting|take|taking|grab*|claim*|wait*|to lock|not lock|\
                       cannot lock|cant lock|couldnt lock|try lock|trylock|locking|set lock|attempts|retries";
const NOT_OWNED: &str = "lost|expired|stolen|no longer|not held|not hold*|not own*|dont own|doesnt own|\
                         not the owner|not locked by|mismatch|missing lock";
const TAKEN: &str = "already locked|already held|already acquired|already taken|already exists|is locked|\
                     locked by|held by|is held|is taken|busy|in use|not acquired|not obtained|\
                     not granted|not available|unavailable|conflict*";

/// Logs of successful calls have the first few. The rest are Chinese.
const REPLACEMENTS: [(&str, &str); 12] = [
    (" err nil ", ""),
    (" error nil ", ""),
    (" error null ", ""),
    ("加锁", "acquire lock"),
    ("解锁", "unlock"),
    ("锁", "lock"),
    ("获取", "acquire"),
    ("释放", "release"),
    ("续期", "renew"),
    ("失败", "failed"),
    ("超时", "timeout"),
    ("异常", "exception"),
];

const CALLS: [(&Symptom, &str); 3] =
    [(&NOT_RENEWED, RENEW), (&NOT_RELEASED, RELEASE), (&DENIED, ACQUIRE)];
/// For lines that name no call.
const STATES: [(&Symptom, &str); 4] = [
    (&NOT_RENEWED, "not renewed|not extended|not refreshed"),
    (&LOST, NOT_OWNED),
    (&DENIED, TAKEN),
    (&DENIED, "lock fail*|lock timeout|lock timed out|lock error|lock exception|lock contention"),
];

/// What some lines of a log seem to say about a lock. A lost lock matters more than a denied one.
pub(super) fn failed_call_in(log: &str) -> Option<&'static Symptom> {
    let lines = Vec::from_iter(log.lines().map(words_of).map(in_plain_words));
    let of_locks = lines.iter().filter(|line| has_term(line, LOCK));
    of_locks.filter_map(|line| failed_call(line)).min_by_key(|symptom| **symptom == DENIED)
}

/// Replaces what would be misread, or not read at all.
fn in_plain_words(line: String) -> String {
    let replace = |line: String, (from, to): &(&str, &str)| line.replace(from, &format!(" {to} "));
    REPLACEMENTS
        .iter()
        .fold(line, replace)
        .split_whitespace()
        .fold(" ".to_owned(), |all, word| all + word + " ")
}

/// The call whose verb is closest to a word for a failure. Other verbs may name the job.
fn failed_call(line: &str) -> Option<&'static Symptom> {
    let closest = |failure: &str, calls: &[(&'static Symptom, &str)]| {
        let failures = Vec::from_iter(places(line, failure).take(MOST_PLACES));
        let distances = calls.iter().filter_map(|(symptom, verbs)| {
            let verbs = places(line, verbs).take(MOST_PLACES);
            let distances = verbs.flat_map(|verb| failures.iter().map(move |it| it.abs_diff(verb)));
            Some((distances.min()?, *symptom))
        });
        distances.min_by_key(|(distance, _)| *distance).map(|(_, symptom)| symptom)
    };
    // "Failed to delete the user: it is locked" is about no release.
    let names_call = |verbs| {
        places(line, verbs).take(MOST_PLACES).any(|place| {
            let mut after = line[place..].split_whitespace().skip(1).filter(|word| *word != "the");
            let mut beside =
                after.next().into_iter().chain(line[..place].split_whitespace().next_back());
            beside.any(|word| has_term(&format!(" {word} "), LOCK))
        })
    };
    if has_term(line, TAKEN)
        && !has_term(line, "unlock*")
        && !names_call(RENEW)
        && !names_call(RELEASE)
    {
        return Some(&DENIED);
    }
    // Only a holder's calls find that the lock is not theirs.
    let call = closest(FAILED, &CALLS).or_else(|| closest(NOT_OWNED, &CALLS[..2]));
    call.or_else(|| {
        STATES.iter().find(|(_, term)| has_term(line, term)).map(|(symptom, _)| *symptom)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_failed_call_is_found_in_lines_of_unknown_programs() {
        for (line, expected) in [
            ("LockError: Unable to fully release the lock on resource \"a\".", Some(&NOT_RELEASED)),
            ("releaseLock: token mismatch", Some(&NOT_RELEASED)),
            ("LockError: Exceeded 10 attempts to lock the resource \"a\".", Some(&DENIED)),
            ("Illuminate\\Contracts\\Cache\\LockTimeoutException", Some(&DENIED)),
            ("could not get the mutex for job 7", Some(&DENIED)),
            ("job refresh-prices: failed to acquire lock", Some(&DENIED)),
            ("Failed to delete user 7: resource is locked", Some(&DENIED)),
            ("Failed to release the lock: it is held by another client", Some(&NOT_RELEASED)),
            ("释放锁失败", Some(&NOT_RELEASED)),
            ("released lock order:7 err=nil", None),
            ("order 7 is locked by another process", Some(&DENIED)),
            ("{\"msg\":\"lease renewal failed\",\"key\":\"a\"}", Some(&NOT_RENEWED)),
            ("the lock has expired", Some(&LOST)),
            ("failed to release the block", None),
            ("acquired the lock\nfailed to get the invoice", None),
        ] {
            assert_eq!(failed_call_in(line), expected, "{line}");
        }
    }
}
