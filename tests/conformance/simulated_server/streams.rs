//! Compares streams and their consumer groups. The clock of the real server moves only when a test
//! moves it, so ids, idle times and timeouts must be equal too.

use super::data::{FOR_ANY_TYPE, Step, Via, compare_steps, forms, redis_7_0, send};
use super::*;

const SEQUENCES: u64 = 1_000;

/// Each sequence begins with these, so that most commands find a group with pending entries.
const FIRST: &str = "xgroup create a g 0 mkstream, xgroup create b g $ mkstream, xadd a 1-1 f 1, \
     xadd a 1-2 f 2, xadd a 1-3 f 3, xadd b 1-1 f 4, xreadgroup group g c count 2 streams a >";

/// What a queue sends. A word in capitals stands for one of the [words](stream_words).
pub(super) const USUAL: &str = "xadd K NEW F M, xadd a NEW F M F M, xadd a 1-* F M, xdel K ID ID, \
     xreadgroup group G WHO count C streams K >, xreadgroup group G WHO streams K K FROM FROM, \
     xreadgroup group G WHO count C streams K FROM, xack K G ID ID, xpending K G, \
     xpending K G LOW HIGH C, xpending K G idle MS - + 9 WHO, xclaim K G WHO MS ID ID, \
     xclaim K G WHO MS ID HOW HOW, xclaim K G WHO 0 ID SETTING MS HOW, xautoclaim K G WHO MS LOW, \
     xautoclaim K G WHO MS LOW count C HOW, xinfo groups K, xinfo consumers K G";

pub(super) const RARE: &str = "xadd K nomkstream NEW F M, xadd K maxlen SIGN C NEW F M, \
     xadd K minid ID NEW F M, xadd K limit C NEW F M, xadd K LOW F M, xlen K, xrange K LOW HIGH, \
     xrange K LOW HIGH count C, xrevrange K HIGH LOW count C, xtrim K maxlen C, xtrim K limit C, \
     xtrim K minid SIGN ID, xtrim K maxlen SIGN C limit C, xtrim K maxlen C minid ID, \
     xread streams K FROM, xread count C streams K K ID FROM, xread block MS streams K FROM, \
     xread noack streams K ID, xread group G WHO streams K ID, xreadgroup count C noack streams K >, \
     xreadgroup group G WHO noack streams K >, xreadgroup group G WHO block MS streams K FROM, \
     xgroup create K G FROM, xgroup create K G FROM mkstream entriesread C, xgroup setid K G FROM, \
     xgroup setid K G LOW entriesread C, xgroup destroy K G, xgroup createconsumer K G WHO, \
     xgroup delconsumer K G WHO, xclaim K G WHO MS ID lastid ID, set K M";

const LAST_ID: &str = "18446744073709551615-18446744073709551615";

pub(super) fn stream_words(kind: &str) -> &'static [&'static str] {
    match kind {
        "G" => &["g", "g", "g", "g", "g", "h"],
        "WHO" => &["c", "c", "d", "e"],
        "NEW" => &["1-*", "1-*", "1-*", "1-*", "1-5", "2", "2-*", "*", "1-1-*"],
        "ID" => &["1-1", "1-1", "1-2", "1-2", "1-3", "1-4", "1-5", "2", "2-1", "0", "-"],
        "FROM" => &[">", ">", "0", "0", "0-0", "1-1", "1-3", "$", "1-"],
        "LOW" => &["-", "-", "0", "1", "1-2", "(1-1", "(1", "+", "(-"],
        "HIGH" => &["+", "+", "+", "1", "1-2", "(1-3", "(2", "(0-0", "x", LAST_ID],
        "MS" => &["0", "0", "0", "1", "2", "3", "5", "-1", "3000000000000", "x"],
        "HOW" => &["justid", "JUSTID", "force"],
        "SETTING" => &["idle", "time", "retrycount"],
        "SIGN" => &["~", "="],
        _ => words(kind),
    }
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let state = prop::sample::select(&[State::OutOfMemory, State::Replica]);
    let step = prop_oneof![
        120 => send(forms(USUAL)),
        60 => send(forms(RARE)),
        6 => send(forms(FOR_ANY_TYPE)),
        20 => (1..3_000_u64).prop_map(|by_us| Step::Other(Op::Advance { by_us })),
        1 => state.prop_map(|state| Step::Other(Op::SetState(state))),
        6 => Just(Step::Other(Op::SetState(State::Normal))),
    ];
    let fixed = |form: &str| Step::Send {
        connection: 0,
        command: form.replace(' ', "|"),
        via: Via::Request,
    };
    vec(step, 1..80).prop_map(move |rest| FIRST.split(", ").map(fixed).chain(rest).collect())
}

mod streams_agree_with {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn redis() {
        let reads =
            ["xrange|K|-|+", "xinfo|groups|K", "xinfo|consumers|K|g", "xpending|K|g|-|+|99"];
        compare_steps(SEQUENCES, steps(), &reads);
    }
}

/// What random commands cannot compare, and every version does alike: readers that block.
fn blocking_reads(program: Program) {
    if !is_installed(program) {
        return;
    }
    let mut real = Real::start(program);
    let mut run = Run::start(&mut real);

    // Every reader gets an entry, unless it waits for a later one.
    run.check(1, "XREAD BLOCK 0 STREAMS b a $ $; XLEN b");
    run.check(2, "XREAD BLOCK 0 STREAMS a 0");
    run.check(0, "SET a x; DEL a; XADD a 1 f v");
    run.check(1, "XREAD BLOCK 0 STREAMS a 0; XREAD BLOCK 0 STREAMS a 2");
    run.check(0, "XADD a 2 f v; XADD a 3 f v; XGROUP CREATE a g $");

    // In a group, the first to wait gets it.
    run.check(2, "XREADGROUP GROUP g c BLOCK 0 STREAMS a >");
    run.check(1, "XREADGROUP GROUP g d COUNT 1 BLOCK 0 STREAMS a >");
    run.check(0, "XADD a 4 f v; MULTI; XADD a 5 f v; XADD a 6 f v; EXEC; XPENDING a g");
    run.check(0, "XREADGROUP GROUP g e BLOCK 0 STREAMS a 0; XREADGROUP GROUP g e STREAMS a >");

    // After a timeout, others take over.
    run.check(1, "XREADGROUP GROUP g d BLOCK 500 STREAMS a >");
    run.check(2, "XREAD BLOCK 500 STREAMS a $");
    run.execute(&Op::Advance { by_us: 501_000 }).unwrap();
    run.check(0, "XDEL a 5; XREADGROUP GROUP g d STREAMS a 0; XCLAIM a g d 501 4");
    run.check(2, "XAUTOCLAIM a g c 501 0; XPENDING a g - + 9; XACK a g 4 5 6; XPENDING a g");
    run.finish().unwrap();
}

test_on_each_server!(blocking_reads_agree_with, super::blocking_reads, from_7);

/// Readers whose group changes while they block, long streams, and the last id.
mod special_cases_of_streams_agree_with {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn redis() {
        let Some(mut real) = redis_7_0() else { return };
        let mut run = Run::start(&mut real);
        for change in [
            "DEL a",
            "SET a x",
            "FLUSHALL",
            "RENAME a b",
            "XGROUP DESTROY a g",
            "XGROUP SETID a g 0; XPENDING a g; XADD a 2 f v",
            "XADD a MAXLEN 0 2 f v",
        ] {
            run.check(0, "DEL a; XADD a 1 f v; XGROUP CREATE a g $");
            run.check(1, "XREADGROUP GROUP g streams BLOCK 0 STREAMS a >");
            run.check(0, &format!("XINFO CONSUMERS a g; {change}; XINFO GROUPS a"));
        }

        (1..=450).for_each(|id| run.check(0, &format!("XADD a 3-{id} f v")));
        run.check(0, "XREADGROUP GROUP g c STREAMS a >; XAUTOCLAIM a g d 9 0 COUNT 2");
        run.check(0, "XAUTOCLAIM a g d 0 0 JUSTID; XDEL a 3-7 3-200; XTRIM a MAXLEN ~ 400");
        run.check(0, "XTRIM a MINID ~ 3-200; XTRIM a MAXLEN ~ 0 LIMIT 150; XTRIM a MAXLEN ~ 99");
        run.check(0, &format!("XADD a {LAST_ID} f v; XADD a * f v; XRANGE a ({LAST_ID} +"));
        run.finish().unwrap();
    }
}
