//! How an expired lease differs from the healthy ones, and when a longer TTL is advised.

use leasehold_history::Difference::{self, *};
use leasehold_history::advice;

use crate::{at, named};

const RENEWED: &str = "0 a lock; 300 a renew; 600 a renew; 900 a renew";

fn explained(steps: &str) -> (Option<Difference>, String) {
    let finding = &named(steps).findings[0];
    (finding.examples[0].lateness.unwrap().difference(), advice(finding.cause, &[finding]))
}

#[test]
fn each_difference_is_named_and_none_gets_a_longer_ttl() {
    let busy = |client: &str| at((1050..3000).step_by(100), |_| format!("{client} INCR n"));
    for (rest, difference, words) in [
        (
            format!("950 a unlock; 1000 b lock; {}; 3000 b unlock!", busy("b")),
            NeverRenewed,
            "client itself went on",
        ),
        (
            "950 a unlock; 1000 b lock; 3000 b unlock!".to_owned(),
            NeverRenewed,
            "others were every 300ms",
        ),
        (format!("{}; 3000 a unlock!", busy("a")), RenewalsStopped, "client itself went on"),
        (format!("{}; 3000 a renew!", busy("a")), RenewalsSlowed, "then one took 2.1s"),
        (
            "1000 b lock; 1200 a renew; 4000 a renew!".to_owned(),
            RenewalsSlowed,
            "after a denied attempt",
        ),
        (format!("{}; 3000 a INCR n; 3001 a renew!", busy("b")), FellSilent, "blocked event loop"),
    ] {
        let (found, text) = explained(&format!("{RENEWED}; {rest}"));
        assert_eq!(found, Some(difference), "{rest}");
        assert!(text.contains(words) && !text.contains("TTL"), "{rest}: {text}");
    }
}

#[test]
fn denials_that_the_renewals_have_outlived_are_not_blamed() {
    let (_, text) = explained(
        "0 a lock; 50 b lock; 300 a renew; 600 a renew; 900 a renew; 950 b lock; 3000 a renew!",
    );
    assert!(!text.contains("denied"), "{text}");
}

/// The law: the same client does not fail with the TTL that was advised.
#[test]
fn an_advised_ttl_would_have_sufficed() {
    let clients: [fn(u64) -> (u64, &'static str); 5] = [
        |_| (1_700, "unlock!"),
        |_| (4_321, "unlock!"),
        |ttl| (ttl + 5, "unlock!"),
        |ttl| (ttl * 3 / 2, "renew!"),
        |ttl| (ttl + 300, "HEXISTS k $; 1301 a unlock!"),
    ];
    let advised = clients.map(|client| {
        let (back, command) = client(1_000);
        let (_, text) = explained(&format!("0 h lock; 0 h unlock; 0 a lock; {back} a {command}"));
        let Some((_, rest)) = text.split_once("A TTL of ") else { return text.contains("Raise") };
        let ttl = (rest.split('s').next().unwrap().parse::<f64>().unwrap() * 1e3) as u64;
        assert!(client(ttl).0 < ttl, "{text}");
        true
    });
    assert_eq!(advised, [true, true, false, false, false]);
}

#[test]
fn a_holder_is_not_blamed_for_a_silence_in_which_its_server_was_away() {
    for comeback in ["3000 a renew!", "3000 a unlock!", "2500 b lock; 3000 a renew!"] {
        for is_away in [false, true] {
            let reconnection = if is_away { "OK; " } else { "" };
            let finding = &named(&format!("{RENEWED}; {reconnection}{comeback}")).findings[0];
            let text = advice(finding.cause, &[finding]);
            assert_eq!(text.contains("why the server was away"), is_away, "{comeback}: {text}");
            assert_eq!(text.contains("Renewals came every"), !is_away, "{comeback}: {text}");
        }
    }
}

#[test]
fn the_first_ttl_does_not_change_the_cause_of_a_pause() {
    for comeback in ["2500 a renew!", "2500 a unlock!", "2200 b lock; 2500 a renew!"] {
        let cause = |first_ttl| {
            let steps = RENEWED.replace("a lock", &format!("a SET k $ NX PX {first_ttl}"));
            named(&format!("{steps}; {comeback}")).findings[0].cause
        };
        assert_eq!([2_000, 5_000, 60_000].map(cause), [cause(1_000); 3], "{comeback}");
    }
}
