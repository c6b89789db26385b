//! Semaphores in sorted sets, against a model of what Redis does with their scores.

use leasehold_history::Cause;
use proptest::prelude::*;
use proptest::sample::select;

use crate::{named, report};

const EPOCH: u64 = 1_700_000_000_000;
/// How long a member lasts.
const LIFETIME: u64 = 1_000;

proptest! {
    #[test]
    fn a_lease_is_lost_exactly_if_a_trim_removes_its_member(
        // A score is the time of the write, or the deadline.
        ahead in select(vec![0, LIFETIME]),
        key_ttl in select(vec!["", " | PEXPIRE k 60000"]),
        option in select(vec!["", "XX ", "NX ", "GT ", "LT ", "XX CH ", "CH NX "]),
        bound in select(vec!["", "("]),
        rival in (6..20_u64).prop_map(|tenths| tenths * 100),
    ) {
        let trim = |ms: u64| format!("ZREMRANGEBYSCORE k -inf {bound}{}", EPOCH + ms + ahead - LIFETIME);
        let add = |ms: u64, option: &str| format!(" | ZADD k {option}{} ${key_ttl}", EPOCH + ms + ahead);
        let attempt = |ms: u64| format!("EVALSHA t 1 k $ | {} | ZCARD k", trim(ms));
        let is_renewed = !option.contains("NX") && !option.contains("LT");
        let end = LIFETIME + if is_renewed { 500 } else { 0 };
        let is_trimmed = rival > end || rival == end && bound.is_empty();
        let steps = [
            format!("0 a {}{}", attempt(0), add(0, "")),
            format!("500 a EVALSHA r 1 k $ | {} | ZSCORE k ${}", trim(500), add(500, option)),
            format!("{rival} b {}{}", attempt(rival), if is_trimmed { add(rival, "") } else { String::new() }),
            format!("{} a ZREM k $", rival + if is_trimmed { 50 } else { 0 }),
        ];
        let report = report(&steps.join("; "));
        let cause = if is_renewed { Cause::TakenAfterExpiry } else { Cause::ExpiresDespiteRenewals };
        let causes = Vec::from_iter(report.findings.iter().map(|it| it.cause));
        prop_assert_eq!(causes, Vec::from_iter(is_trimmed.then_some(cause)), "{:#?}", steps);
        prop_assert!(report.unexplained.is_empty() && report.keys.len() == 1, "{:?}", report.unexplained);
    }
}

#[test]
fn a_trim_is_exact_however_close_the_lines_are() {
    let attempt = |ms: u64| {
        let (trim, score) = (EPOCH + ms - LIFETIME, EPOCH + ms);
        format!("EVALSHA t 1 k $ | ZREMRANGEBYSCORE k -inf {trim} | ZCARD k | ZADD k {score} $")
    };
    let renewal = |ms: u64| {
        format!("{ms} a EVALSHA r 1 k $ | ZSCORE k $ | ZADD k NX {} $ | PEXPIRE k 1000", EPOCH + ms)
    };
    let (first, renewals, second) = (attempt(0), [700, 1_500].map(renewal), attempt(1_501));
    let steps = format!("0 a {first}; {}; 1501 b {second}; 1501 a ZREM k $", renewals.join("; "));
    let causes = Vec::from_iter(report(&steps).findings.iter().map(|it| it.cause));
    assert_eq!(causes, [Cause::ExpiresDespiteRenewals]);
}

#[test]
fn a_trim_by_other_scores_than_times_is_unexplained() {
    let take = "EVALSHA t 1 k $ 60000 | ZCARD k | ZADD k 7 $ | PEXPIRE k 60000";
    let report = named(&format!("0 a {take}; 100 b ZREMRANGEBYSCORE k 0 9; 200 a ZREM k $"));
    assert_eq!(report.unexplained[0].command, "ZREMRANGEBYSCORE");
}
