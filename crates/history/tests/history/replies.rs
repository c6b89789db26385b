//! Replies as evidence, and the recordings of a proxy.

use leasehold_history::Cause::{self, *};
use leasehold_history::monitor::{Item, Parser};
use leasehold_history::{HiddenKeys, Options, Reason, Recorder, Reply, Report, Request};

use crate::{expect, found, log, read, report};

const START: i64 = 1_700_000_000_000_000;

/// A request that was sent and answered at these microseconds.
fn exchange(times: (i64, i64), client: &str, words: &[&str], reply: Reply) -> Request {
    let mut request = Request::default();
    request.at = START + times.1;
    request.leeway = times.1 - times.0;
    request.client = client.into();
    request.push(0, words);
    request.reply = Some(reply);
    request
}

fn record(requests: impl IntoIterator<Item = Request>) -> (String, Report) {
    let mut recorder = Recorder::new(7, Vec::new());
    requests.into_iter().for_each(|request| recorder.request(request));
    let (lines, locks) = recorder.finish(START + 5_000_000);
    let text = Recorder::header() + &HiddenKeys::new(7, &[]).readable(locks).revealed(&lines);
    let report = read(std::slice::from_ref(&text), Options::default());
    (text, report)
}

fn causes(report: &Report) -> Vec<Cause> {
    report.findings.iter().map(|finding| finding.cause).collect()
}

#[test]
fn replies_show_what_monitor_hides() {
    expect(
        "100 a SET lock $ NX PX 1000 => 1",
        &[
            ("200 a PEXPIRE lock 1000 => 1; 300 a DEL lock => 1", &[]),
            ("200 a DEL lock => 0", &[GoneEarly]),
            ("200 a PEXPIRE lock 1000 => 0", &[GoneEarly]),
            ("200 b SET lock $ NX PX 1000 => 1", &[GoneEarly]),
            ("200 a SET lock $ IFEQ $ PX 1000 => nil", &[GoneEarly]),
            ("200 a DELEX lock IFEQ $ => error OOM", &[WriteRefused]),
            ("200 a DELEX lock IFEQ $ => error ERR; 201 a DEL lock => 1", &[]),
            ("200 x FLUSHALL => error NOPERM; 300 a DEL lock => 1", &[]),
        ],
    );
    expect(
        "0 z PING",
        &[(
            "100 a SET lock $ NX PX 1000 => nil; 101 a DELEX lock IFEQ $ => error WRONGTYPE; 200 a SET lock $ NX PX 1000 => error WRONGTYPE",
            &[KeyHoldsData],
        )],
    );
}

#[test]
fn the_text_of_a_script_tells_what_its_reply_means() {
    let get = "redis.call('get', KEYS[1])";
    let del = "redis.call('del', KEYS[1])";
    for (text, done, refused) in [
        (
            format!("if {get} == ARGV[1] then return {del} else return 0 end"),
            Reply::One,
            Reply::Zero,
        ),
        (
            format!("if {get} ~= ARGV[1] then return 1 else {del} return 0 end"),
            Reply::Zero,
            Reply::One,
        ),
        (
            format!("if {get} == ARGV[1] then {del}; return nil end; return -1"),
            Reply::Nil,
            Reply::Negative,
        ),
        (
            format!("local n = 0 if {get} == ARGV[1] then n = {del} end return n"),
            Reply::One,
            Reply::Zero,
        ),
    ] {
        for (reply, expected) in [(done, vec![]), (refused, vec![GoneEarly])] {
            let (recording, report) = record([
                exchange(
                    (0, 100),
                    "a",
                    &["SET", "k", "secret-token", "NX", "PX", "1000"],
                    Reply::One,
                ),
                exchange(
                    (500_000, 500_100),
                    "a",
                    &["EVAL", &text, "1", "k", "secret-token"],
                    reply,
                ),
            ]);
            assert_eq!(
                (causes(&report), report.unexplained.len()),
                (expected, 0),
                "{text}\n{recording}"
            );
            assert_eq!(report.keys[0].unknown_outcomes, 0);
            assert!(!recording.contains("secret") && !recording.contains("KEYS"), "{recording}");
        }
    }
}

/// The causes and the number of unexplained commands if the holder of a lease of 1 s runs a script after `at` µs. In
/// its text, `v` is the key's value, and `DEL` and `RENEW` stand for calls.
fn judged(text: &str, at: i64, reply: Reply) -> (Vec<Cause>, usize) {
    let text = format!("local v = redis.call('get', KEYS[1])\n{text}")
        .replace("DEL", "redis.call('del', KEYS[1])")
        .replace("RENEW", "redis.call('pexpire', KEYS[1], 9000)");
    let (_, report) = record([
        exchange((0, 100), "a", &["SET", "k", "secret-token", "NX", "PX", "1000"], Reply::One),
        exchange((at, at + 100), "a", &["EVAL", &text, "1", "k", "secret-token"], reply),
    ]);
    (causes(&report), report.unexplained.len())
}

#[test]
fn a_release_that_also_agrees_without_its_key_proves_nothing() {
    let rest = "if v == ARGV[1] then return DEL end return -1";
    let count_down = "if redis.call('hincrby', KEYS[1], ARGV[1], -1) > 0 then return 0 end";
    for (text, reply) in [
        (&*format!("if not v then return redis.status_reply('OK') end {rest}"), Reply::One),
        (&format!("if not v then return {{ ok = 'OK' }} end {rest}"), Reply::One),
        (&format!("if not v then return 'OK' end {rest}"), Reply::Value(b"OK".to_vec())),
        (&format!("if not v then return 1 end {count_down} DEL return 1"), Reply::One),
        (
            "if not v then return true elseif v ~= ARGV[1] then return -1 end DEL return 1",
            Reply::One,
        ),
        ("if not v then return 0 elseif v ~= ARGV[1] then return -1 end DEL return 0", Reply::Zero),
        ("if v == ARGV[1] then return DEL elseif v then return -1 else return 1 end", Reply::One),
        ("if v and v ~= ARGV[1] then return -1 end if v then DEL end return 1", Reply::One),
        ("if v == ARGV[1] then return DEL end if v then return -1 end return 1", Reply::One),
        (
            &format!("local function f() if not v then return 1 end {rest} end return f()"),
            Reply::One,
        ),
        (
            &format!("local f = function() if not v then return 1 end {rest} end return f()"),
            Reply::One,
        ),
        ("local function f() return DEL end if v then return f() end return 1", Reply::One),
        (&format!(r"local s = 'it\'s' if not v then return 1 end {rest}"), Reply::One),
    ] {
        assert_eq!(judged(text, 1_200_000, reply.clone()), (vec![ExpiredNobodyHolds], 0), "{text}");
        assert_eq!(judged(text, 500_000, reply), (vec![], 1), "{text}");
        assert_eq!(judged(text, 500_000, Reply::Negative), (vec![GoneEarly], 0), "{text}");
    }
    let refuses_with_0 = "if not v then return 1 elseif v == ARGV[1] then return DEL end return 0";
    assert_eq!(judged(refuses_with_0, 500_000, Reply::Zero), (vec![GoneEarly], 0));
}

#[test]
fn a_script_that_agrees_only_with_its_token_is_believed() {
    for text in [
        "if v ~= ARGV[1] then return 0 else DEL return 1 end",
        "if v ~= ARGV[1] then return 0 end if ARGV[2] then RENEW end return 1",
        "-- return 1 if it was ours\nif v ~= ARGV[1] then return 0 end DEL return 1",
        "--[[ else\nreturn 1 ]] if v ~= ARGV[1] then return {err='return 1'} end DEL return 1",
        "if v ~= ARGV[1] then return 0 end if ARGV[2] then RENEW else DEL end return 1",
        "if v ~= ARGV[1] then return 0 end for i = 1, #KEYS do DEL end return 1",
        "local function own() if v == ARGV[1] then return true end end if own() then DEL return 1 end",
        "if v ~= ARGV[1] then return 0 end local function f() DEL end f() return 1",
        "local function f() if v ~= ARGV[1] then return 0 end DEL return 1 end return f()",
        "if v ~= ARGV[1] then return 0 end DEL -- never return 0 here\nreturn 1",
    ] {
        assert_eq!(judged(text, 500_000, Reply::One), (vec![], 0), "{text}");
    }
}

#[test]
fn a_success_after_the_ttl_is_never_a_clean_pass() {
    for text in [
        "if v and v ~= ARGV[1] then return 0 end DEL return 1",
        "if v and v ~= ARGV[1] then return 0 end RENEW return 1",
        "local n = 1 if v == ARGV[1] then n = DEL end return n",
    ] {
        assert_eq!(judged(text, 1_200_000, Reply::One), (vec![], 1), "{text}");
        assert_eq!(judged(text, 1_010_000, Reply::One), (vec![], 0), "{text}");
    }
}

#[test]
fn without_the_text_a_first_reply_of_0_may_mean_either() {
    let lease = |at: u64, client: &str, reply: &str| {
        format!(
            "{at} {client} SET k $ NX PX 1000 => 1; {} {client} EVALSHA u 1 k $ => {reply}",
            at + 10
        )
    };
    let unclear = report(&lease(100, "a", "0"));
    assert_eq!((found(&unclear), unclear.unexplained[0].reason), (vec![], Reason::UnclearReply));
    expect(
        &lease(0, "h", "1"),
        &[(&lease(100, "a", "1"), &[]), (&lease(100, "a", "0"), &[GoneEarly])],
    );
}

#[test]
fn a_release_is_recorded_before_the_grant_that_it_made_possible() {
    let set = |token| ["SET", "lock", token, "NX", "PX", "1000"];
    let (recording, report) = record([
        exchange((0, 100), "a", &set("token-of-a"), Reply::One),
        exchange((9_000, 9_200), "b", &set("token-of-b"), Reply::One),
        exchange((9_050, 9_300), "a", &["DEL", "lock"], Reply::One),
        exchange((20_000, 20_100), "b", &["DEL", "lock"], Reply::One),
    ]);
    assert_eq!((report.verdict(&[]).0, report.keys[0].holds.count), (None, 2), "{recording}");
}

#[test]
fn a_slow_reply_does_not_make_an_expiry_look_early() {
    let set = |token| ["SET", "lock", token, "NX", "PX", "1000"];
    let (_, report) = record([
        exchange((0, 400_000), "a", &set("token-of-a"), Reply::One),
        exchange((1_100_000, 1_100_100), "b", &set("token-of-b"), Reply::One),
        exchange((1_200_000, 1_200_100), "b", &["DEL", "lock"], Reply::One),
    ]);
    assert_eq!(causes(&report), [NeverReleased]);
}

#[test]
fn a_recording_keeps_near_misses_and_deadlines_but_no_values() {
    let steps = "100 a SET k 's:16:0f8fad5bd9cb469f' NX PX 1000 => 1; 200 a EVALSHA u 1 k 0f8fad5bd9cb469f => nil
        300 x SET customer secret => 1; 301 x GET customer => value secret; 302 x GET k => value 's:16:0f8fad5bd9cb469f'
        400 c SETNX job 1700000003111 => 1; 500 d SETNX job 1700000004111 => 0; 501 d GETSET job 1700000004111 => value 1700000003111";
    let mut requests = Vec::new();
    let mut parser = Parser::default();
    for line in log(steps).lines() {
        parser.line(line.as_bytes(), &mut |item| {
            if let Item::Request(request) = item {
                requests.push(request.clone());
            }
        });
    }
    let (recording, report) = record(requests);
    assert_eq!(causes(&report), [Overwritten, ReleaseRefused], "{recording}");
    for secret in ["0f8fad5b", "secret", "customer", "3111", "4111"] {
        assert!(!recording.contains(secret), "{secret} in {recording}");
    }
}

#[test]
fn a_script_may_answer_in_words_and_have_its_ttl_in_its_text() {
    let text =
        "if redis.call('set',KEYS[1],ARGV[1],'NX','PX',300) then return 'OK' end return 'BUSY'";
    let release =
        "if redis.call('get',ARGV[1])==ARGV[2] then return redis.call('del',ARGV[1]) end return 0";
    let word = |word: &str| Reply::Value(word.into());
    let (recording, report) = record([
        exchange((0, 100), "a", &["EVAL", text, "1", "k", "token-of-a"], word("OK")),
        exchange((1_000, 1_100), "b", &["EVAL", text, "1", "k", "token-of-b"], word("BUSY")),
        exchange((500_000, 500_100), "a", &["EVAL", release, "0", "k", "token-of-a"], Reply::Zero),
    ]);
    assert_eq!(
        (causes(&report), report.keys[0].denials),
        (vec![ExpiredNobodyHolds], 1),
        "{recording}"
    );
}

#[test]
fn replies_that_make_most_leases_look_lost_have_been_misread() {
    let lease = |at: u64| {
        format!(
            "{at} c{at} EVALSHA t 1 lock $ 1000 => 1; {at} c{at} EVALSHA u 1 lock $ => negative"
        )
    };
    let report = report(&(0..5).map(lease).collect::<Vec<_>>().join("; "));
    assert_eq!((found(&report), report.unexplained[0].reason), (vec![], Reason::UnclearReply));
}

#[test]
fn a_number_that_a_holder_passes_to_a_script_is_not_recorded() {
    let (recording, _) = record([
        exchange((0, 100), "a", &["SET", "k", "token-of-a", "NX", "PX", "1000"], Reply::One),
        exchange(
            (500, 600),
            "a",
            &["EVALSHA", "pay", "2", "k", "salary", "token-of-a", "84250"],
            Reply::One,
        ),
    ]);
    assert!(recording.contains("EVALSHA") && !recording.contains("84250"), "{recording}");
}

#[test]
fn a_stored_recording_of_version_1_is_read_whole() {
    let (report, counts) = leasehold_history::monitor::Logs::read(
        &[include_bytes!("recording-1.log")],
        Options::default(),
    );
    assert_eq!(
        (causes(&report), counts[0].unreadable),
        (vec![TakenAfterExpiry, DeletedByAnothersRelease], 0)
    );
    assert_eq!((report.keys[0].ttls.max, report.unexplained.len()), (300_000, 0));
}

#[test]
fn a_renewal_that_stores_the_key_again_does_not_hide_a_second_holder() {
    let (renew, unlock) = ("SET lock $ IFEQ $ PX 1000", "DELEX lock IFEQ $");
    let steps = format!(
        "100 a SET lock $ NX PX 1000 => 1; 300 b SET lock $ NX PX 1000 => 1; 310 a {renew} => nil; \
         320 b {unlock} => 1; 600 a {renew} => 1; 700 a {unlock} => 1"
    );
    assert_eq!(causes(&report(&steps)), [GoneEarly]);
}
