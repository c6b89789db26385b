//! Waits, and two laws on what a report claims. The truth comes from a model of one key, which writes the logs.

use std::ops::Range;

use leasehold_history::Cause::*;
use leasehold_history::monitor::{Item, Parser};
use leasehold_history::{Clue, History, Meaning, Note, Options, Report};
use proptest::prelude::*;
use proptest::sample::select;

use crate::{HEALTHY, at, log, named, report};

const TTL: u64 = 1_000;
const LENGTH: u64 = 6_000;
const EPOCH: i64 = 1_700_000_000_000_000;

/// How many waits have got the lock, have given up, and have not ended.
fn ends(report: &Report) -> [u64; 3] {
    let waits = &report.keys[0].all_waits;
    [waits.granted, waits.gave_up, waits.open]
}

fn timeline(report: &Report) -> Vec<Meaning> {
    report.keys[0].longest_wait.iter().map(|line| line.meaning).collect()
}

#[test]
fn a_wait_ends_with_its_grant_its_last_try_or_the_log() {
    let tries = at((200..=600).step_by(100), |ms| format!("b SET k token-{ms} NX PX 1000"));
    for (steps, expected) in [
        ("650 a unlock; 700 b lock; 800 b unlock", [1, 0, 0]),
        ("650 a unlock; 2000 x PING", [0, 1, 0]),
        ("610 x PING", [0, 0, 1]),
    ] {
        let report = report(&format!("{HEALTHY}; 100 a lock; {tries}; {steps}"));
        assert_eq!(ends(&report), expected, "{steps}");
        assert_eq!(report.keys[0].waits.count, expected[0]);
        assert!(report.findings.is_empty(), "{:?}", report.findings);
    }
}

#[test]
fn calls_that_give_up_at_once_are_waits_of_their_own_and_no_failure() {
    let burst =
        |ms| format!("a lock; {} b SET k token-{ms} NX PX 1000; {} a unlock", ms + 1, ms + 50);
    let report = report(&format!("{}; 9000 x PING", at((0..6_000).step_by(1_500), burst)));
    assert_eq!((ends(&report), report.findings.len()), ([0, 4, 0], 0));
}

#[test]
fn a_waiter_for_a_signal_has_not_given_up() {
    for (sleep, wakes) in
        [("b BLPOP signal 0", "b PING"), ("s SUBSCRIBE signal", "s UNSUBSCRIBE signal")]
    {
        let steps =
            format!("{HEALTHY}; 100 a lock; 200 b lock; 201 {sleep}; 900 a unlock; 9000 x PING");
        let asleep = report(&steps);
        assert_eq!((ends(&asleep), asleep.keys[0].all_waits.longest), ([0, 0, 1], 8_900_000));
        assert_eq!(
            timeline(&asleep)[2..],
            [Meaning::WaiterSleeps, Meaning::Released, Meaning::LogEnds]
        );
        assert_eq!(ends(&report(&format!("{steps}; 9001 {wakes}"))), [0, 1, 0]);
    }
}

#[test]
fn a_timeline_keeps_a_sleep_that_has_ended() {
    use Meaning::*;
    let steps = "100 a lock; 200 b lock; 300 a unlock; 600 b BLPOP signal 1; 1600 b lock";
    let woken = report(&format!("{HEALTHY}; {steps}; 1700 b unlock"));
    assert_eq!(timeline(&woken), [Acquired, WaitBegins, Released, WaiterSleeps, WaiterAcquires]);
}

#[test]
fn any_request_of_a_holder_shows_life_but_no_try_on_its_connection() {
    let silence = |waiter: &str, work: &str| {
        let tries = |times: Range<u64>| {
            at(times.step_by(100), |ms| format!("{waiter} SET k token-{ms} NX PX 1000"))
        };
        let steps = format!(
            "{HEALTHY}; 100 a lock; {}; 450 {work}; {}",
            tries(200..500),
            tries(500..1_300)
        );
        let report = report(&steps);
        (report.keys[0].all_waits.longest_silence(), report.keys[0].all_waits.may_be_merged)
    };
    assert_eq!(silence("b", "x GET order"), (900_000, false));
    assert_eq!(silence("b", "a GET order"), (650_000, false));
    assert_eq!(silence("a", "x GET order"), (900_000, true));
}

#[test]
fn a_client_that_changes_its_token_may_wait_for_its_own_key() {
    let tries = at((100..1_100).step_by(100), |ms| format!("a SET k token-{ms} NX PX 1000"));
    let steps = format!("{HEALTHY}; {tries}; 1200 a lock; 1300 a unlock");
    assert_eq!(crate::clue(&steps), Some(Clue::OwnConnection));
}

#[test]
fn a_holder_may_count_its_heartbeats_in_its_value() {
    let beat =
        |ms| format!("a GET k => value {ms}:token-of-a; {} a SET k {}:$ PX 1000", ms + 1, ms + 900);
    let report = named(&format!(
        "0 a SET k 1200:$ NX PX 2000 => 1; {}",
        at((1_200..4_000).step_by(900), beat)
    ));
    assert!(report.findings.is_empty(), "{:?}", report.findings);
}

/// A holder, and some clients that wait for it.
#[derive(Clone, Debug)]
struct Scene {
    /// Whether the log begins after the grant, and if so, whether a capture has read the key at its start.
    begins_late: Option<bool>,
    /// The commands of a renewal, or none.
    renewal: Option<&'static str>,
    /// When the holder stops, and whether it releases then.
    end: (u64, bool),
    /// For each waiter: the time between its tries, how many it makes, and whether it keeps its token.
    waiters: Vec<(u64, u64, bool)>,
    /// The commands of a try.
    attempt: &'static str,
}

fn scenes() -> impl Strategy<Value = Scene> {
    let renewals = [
        "PEXPIRE k 1000",
        "EVALSHA r 1 k $ 1000 | GET k | PEXPIRE k 1000",
        "SET k $ XX PX 1000",
        "SET k $ PX 1000",
        "GET k; PEXPIRE k 1000",
    ];
    let waiters = prop::collection::vec((50..400_u64, 1..40_u64, any::<bool>()), 1..4);
    let attempts = select(&["SET k $ NX PX 1000", "EVALSHA t 1 k $ 1000 | EXISTS k"][..]);
    let renewal = prop::option::weighted(0.8, select(renewals.to_vec()));
    (any::<Option<bool>>(), renewal, (100..2 * LENGTH, any::<bool>()), waiters, attempts).prop_map(
        |(begins_late, renewal, end, waiters, attempt)| Scene {
            begins_late,
            renewal,
            end,
            waiters,
            attempt,
        },
    )
}

/// What has really happened.
#[derive(Debug, Default)]
struct Truth {
    /// The time, the client and the commands of each request.
    requests: Vec<(u64, usize, String)>,
    /// When a holder has shown life.
    life: Vec<u64>,
    /// Whether the first holder has renewed or released, and whether its key has expired.
    is_attended: bool,
    has_expired: bool,
    granted: u64,
    waits: u64,
}

impl Scene {
    /// Client 0 is the holder. A waiter that gets the lock releases it at once.
    fn play(&self) -> Truth {
        let mut truth = Truth::default();
        let grant = |token: &str| match self.attempt.split_once(" | ") {
            Some(_) => format!("{} | SET k $ PX 1000", self.attempt).replace('$', token),
            None => self.attempt.replace('$', token),
        };
        let release = |token: &str| format!("EVALSHA u 1 k {token} | GET k | DEL k");
        truth.requests.extend(self.begins_late.is_none().then(|| (0, 0, grant("token-of-holder"))));
        let mut expires = Some(TTL);
        let mut tries_left = Vec::from_iter(self.waiters.iter().map(|waiter| waiter.1));
        for ms in 1..LENGTH {
            truth.has_expired |= expires.take_if(|at| *at < ms).is_some();
            let commands = match self.renewal {
                _ if expires.is_none() || ms > self.end.0 => None,
                _ if ms == self.end.0 && self.end.1 => expires.take().map(|_| release("$")),
                Some(renewal) if ms % 300 == 0 => {
                    expires.replace(ms + TTL).map(|_| renewal.to_owned())
                }
                Some(_) | None => None,
            };
            for command in commands.iter().flat_map(|it| it.split("; ")) {
                truth.requests.push((ms, 0, command.replace('$', "token-of-holder")));
                truth.life.push(ms);
                truth.is_attended = true;
            }
            for (index, &(pause, tries, keeps_token)) in self.waiters.iter().enumerate() {
                // So close to an expiry, a log cannot tell a grant from a denial.
                let is_unclear = expires.is_some_and(|at| at < ms + 3);
                if ms % pause != 7 || tries_left[index] == 0 || is_unclear {
                    continue;
                }
                let is_first = tries_left[index] == tries;
                tries_left[index] -= 1;
                let token = format!("token-{index}-of-{}", if keeps_token { 0 } else { ms });
                if expires.is_some() {
                    truth.waits += u64::from(is_first);
                    truth.requests.push((ms, index + 1, self.attempt.replace('$', &token)));
                } else {
                    truth.granted += u64::from(!is_first);
                    tries_left[index] = 0;
                    truth
                        .requests
                        .extend([grant(&token), release(&token)].map(|it| (ms, index + 1, it)));
                    truth.life.push(ms);
                }
            }
        }
        truth
    }

    /// The report if each client uses the connection with the number at its place.
    fn diagnose(&self, truth: &Truth, connections: &[usize]) -> Report {
        let steps = truth
            .requests
            .iter()
            .map(|(ms, client, it)| format!("{ms} host:{} {it}; ", connections[*client]));
        let text = log(&format!("{}{LENGTH} x PING", String::from_iter(steps)));
        let mut history =
            History::new(1, Options { keys: vec!["k".to_owned()], ..Options::default() });
        if self.begins_late == Some(true) {
            let found = Note::Found { database: 0, key: b"k".to_vec(), ttl_ms: TTL as i64 };
            history.request(0, &found.request(EPOCH));
        }
        let mut parser = Parser::default();
        let mut feed = |item: Item<'_>| {
            if let Item::Request(request) = item {
                history.request(0, request);
            }
        };
        text.lines().for_each(|line| parser.line(line.as_bytes(), &mut feed));
        parser.flush(&mut feed);
        history.finish()
    }
}

/// The first claim of a report that the truth refutes.
fn false_claim(report: &Report, truth: &Truth) -> Option<String> {
    let is_true = |cause, clue: &Option<Clue>| {
        // "Nobody renewed or released it", and "its holder has gone".
        let has_gone = !truth.is_attended || truth.has_expired && *clue != Some(Clue::Unattended);
        let claims = [
            (BlockedByOlderKey, has_gone),
            (NeverReleased, truth.has_expired),
            (LongHold, truth.is_attended),
            (Contention, truth.waits > truth.granted),
        ];
        claims.contains(&(cause, true))
    };
    let mut incidents = report.findings.iter().flat_map(|finding| &finding.examples);
    let incident = incidents.find(|it| !is_true(it.cause, &it.clue)).map(|it| format!("{it:?}"));
    let silence = &report.keys.first()?.all_waits.silence;
    let has_life =
        |ms: &&u64| (silence.start + 1..silence.end).contains(&(EPOCH + **ms as i64 * 1_000));
    incident.or_else(|| truth.life.iter().find(has_life).map(|ms| format!("no life at {ms} ms")))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(leasehold_test_size::sized(200, 5_000)))]

    #[test]
    fn putting_several_clients_on_one_connection_makes_no_claim_false(
        scene in scenes(),
        shared in prop::collection::vec(0..2_usize, 4),
    ) {
        let truth = scene.play();
        for connections in [&[0, 1, 2, 3][..], &[0; 4], &shared] {
            let claim = false_claim(&scene.diagnose(&truth, connections), &truth);
            prop_assert_eq!(claim, None, "{:?}", connections);
        }
    }

    #[test]
    fn each_client_with_a_connection_of_its_own_has_one_wait(scene in scenes()) {
        let scene = Scene { begins_late: None, renewal: scene.renewal.filter(|it| it.starts_with("EVAL")), ..scene };
        let truth = scene.play();
        let report = scene.diagnose(&truth, &[0, 1, 2, 3]);
        let waits = &report.keys[0].all_waits;
        prop_assert_eq!((waits.count(), waits.granted, waits.may_be_merged), (truth.waits, truth.granted, false));
    }
}

/// Each command that writes and is followed, with all options that Redis 8.6 and Valkey 9 have for it: those that are
/// followed, and the others. `@` is their place.
const OPTIONS: [(&str, &[&str], &[&str]); 14] = [
    (
        "SET k $ @",
        &[
            "NX",
            "XX PX 1000",
            "XX GET EX 1",
            "XX KEEPTTL",
            "XX PXAT 1700000001200",
            "XX EXAT 1700000002",
            "IFEQ $ PX 1000",
        ],
        &["IFNE $", "IFDNE 0123456789abcdef", "IFDEQ 0123456789abcdef", "IFEQ other", "LATER"],
    ),
    ("MSETEX 1 k $ @", &["NX PX 1000", "XX EX 1", "XX KEEPTTL"], &["LATER"]),
    ("EXPIRE k 1 @", &[], &["NX", "XX", "GT", "LT", "XX GT"]),
    ("PEXPIRE k 1000 @", &[], &["NX", "XX", "GT", "LT"]),
    ("EXPIREAT k 1700000002 @", &[], &["NX", "XX", "GT", "LT"]),
    ("PEXPIREAT k 1700000001200 @", &[], &["NX", "XX", "GT", "LT"]),
    ("GETEX k @", &[], &["EX 1", "PX 1000", "EXAT 1700000002", "PXAT 1700000001200", "PERSIST"]),
    (
        "DELEX k @",
        &["IFEQ other", "IFDEQ 0123456789abcdef"],
        &["IFNE $", "IFDNE 0123456789abcdef", "LATER"],
    ),
    ("HEXPIRE k 1 @ FIELDS 1 $", &[], &["NX", "XX", "GT", "LT"]),
    ("HPEXPIRE k 1000 @ FIELDS 1 $", &[], &["NX", "XX", "GT", "LT"]),
    ("HEXPIREAT k 1700000002 @ FIELDS 1 $", &[], &["NX", "XX", "GT", "LT"]),
    ("HPEXPIREAT k 1700000001200 @ FIELDS 1 $", &[], &["NX", "XX", "GT", "LT"]),
    (
        "HSETEX k @ FIELDS 1 $ 1",
        &["FNX PX 1000", "FXX EX 1", "FXX KEEPTTL"],
        &["NX PX 1000", "XX PX 1000", "LATER"],
    ),
    ("ZADD k @ 1700000000200 $", &["NX", "XX", "GT", "LT", "CH"], &["INCR", "LATER"]),
];

#[test]
fn an_option_that_is_not_followed_makes_the_result_unexplained() {
    let forms = [
        "@",
        "EVALSHA s 1 k $ 1000 | GET k | @",
        "EVALSHA s 1 k $ 1000 | GET k | @ | PEXPIRE k 1000",
    ];
    let mut wrong = Vec::new();
    for ((command, followed, others), form) in
        OPTIONS.iter().flat_map(|it| forms.map(|form| (it, form)))
    {
        for option in followed.iter().chain(*others) {
            let step = form.replace('@', &command.replace('@', option));
            let report = named(&format!("{HEALTHY}; 100 a lock; 200 a {step}; 300 a unlock"));
            let blames_option = report.unexplained.iter().any(|it| it.command.contains("option"));
            let is_right = if others.contains(option) {
                !report.unexplained.is_empty()
            } else {
                !blames_option
            };
            wrong.extend((!is_right).then_some(step));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn the_time_in_which_a_waiter_leaves_the_lock_free_is_counted() {
    for (steps, free_ms) in [
        ("500 a unlock; 501 b BLPOP signal 2; 1900 b lock", 1_400),
        ("1900 b lock", 900),
        ("300 a unlock; 400 c lock; 500 c unlock; 900 b lock", 400),
        ("500 a unlock; 500 b lock", 0),
    ] {
        let report = named(&format!("0 a lock; 100 b lock; {steps}; 2000 b unlock"));
        assert_eq!(report.keys[0].all_waits.longest_free, free_ms * 1_000, "{steps}");
    }
}
