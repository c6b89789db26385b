//! Logs as people paste them, and as nobody should.

use leasehold_history::monitor::{self, Input, Item, Logs, Parser, Text, write};
use leasehold_history::{Options, Request};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use crate::{HEALTHY, found, log, read};

/// The time and the words of each request.
fn parse(text: &str) -> Vec<(i64, Vec<Vec<u8>>)> {
    let mut requests = Vec::new();
    let mut sink = |item: Item<'_>| {
        if let Item::Request(it) = item {
            requests
                .push((it.at, it.commands().flat_map(|it| it.words()).map(Vec::from).collect()));
        }
    };
    let mut parser = Parser::default();
    text.split('\n').for_each(|line| parser.line(line.as_bytes(), &mut sink));
    parser.end(&mut sink);
    requests
}

#[test]
fn pasted_records_read_like_clean_ones() {
    for text in [
        r#"+17.500000 [0 10.0.0.1:1] "GET" "a\"b""#,
        r#"> 17.5000009 [0 [::1]:5]  "GET" "a\"b"`"#,
        r#"redis[1]> 17.5 [0 unix:/run/r.sock] "GET" "a\"b"   <- here"#,
        r#"17.500000 [0 h:1] "GET" "a\\"b""#,
        r#"{"log":"17.500000 [0 h:1] \"GET\" \"a\\\"b\"\n"}"#,
        "```\r\n$ redis-cli monitor\r\nOK\r\n17.500000\u{a0}[0 h:1] “GET” “a\\”b”\r\n```",
    ] {
        assert_eq!(parse(text), [(17_500_000, vec![b"GET".to_vec(), b"a\"b".to_vec()])], "{text}");
    }
    assert_eq!(parse(r#"1.0 [0 h:1] "PING" 2.0 [0 h:1] "PING"3.0 [0 h:1] "PING""#).len(), 3);
}

#[test]
fn unreadable_lines_are_counted() {
    let text =
        "0:1] \"GET\"\n\n[0 h:1] \"PING\"\n1.0 [0 h:1] \"GET\" \"k\n1.0 [0 lua] \"GET\" \"k\"";
    let counts = Logs::read(&[text.as_bytes()], Options::default()).1[0];
    assert_eq!((counts.unreadable, counts.first_unreadable), (2, Some(1)));
    assert_eq!((counts.records, counts.untimed, counts.skipped_calls), (2, 1, 1));
}

#[test]
fn a_healthy_log_has_no_findings_wherever_it_is_cut() {
    let text = log(&format!(
        "{HEALTHY}; 100 a lock; 150 b lock; 151 b unlock!; 700 a renew; 1400 a unlock"
    ));
    for cut in 0..text.len() {
        for part in [&text[..cut], &text[cut..]] {
            assert_eq!(found(&read(&[part.to_owned()], Options::default())), [], "{part}");
        }
    }
}

const COMMANDS: &[&str] = &[
    "lock",
    "renew",
    "renew!",
    "unlock",
    "unlock!",
    "DEL k",
    "FLUSHALL",
    "SET k $ XX",
    "SET k $ NX",
    "INCR k",
    "PEXPIRE k 999999999999999999",
    "EXPIREAT k -999999999999999999",
    "DELIFEQ k $",
    "SWAPDB 0 1",
    "ZADD",
    "MSETEX 9 k $ NX",
    "SET k $ IFEQ $ KEEPTTL",
    "EVALSHA r 1 k $ 9 | GET k | SET k $ NX PX 9",
    "EVALSHA h 1 k $ | EXISTS k | HSET k $ 1 | PEXPIRE k 500",
    "EVALSHA q 1 k $ -99999999999 | GET k",
    "EVALSHA d 1 k $ | HEXISTS k $ | HINCRBY k $ -1",
    "EVAL call( 99",
];

fn damaged_log() -> impl Strategy<Value = Vec<u8>> {
    let step = (0..3_000, select(&["a", "b"][..]), select(COMMANDS));
    (vec(step, 0..30), vec(any::<(Index, u8)>(), 0..6)).prop_map(|(steps, damage)| {
        let steps: String =
            steps.iter().map(|(ms, who, what)| format!("{ms} {who} {what};")).collect();
        let mut text = log(&steps).into_bytes();
        damage.into_iter().for_each(|(index, byte)| *index.get_mut(&mut text) = byte);
        text
    })
}

#[test]
fn an_empty_first_word_does_not_make_a_line_a_row_of_a_table() {
    for delimiter in [",", ";", "a,b"] {
        let line = format!("0.000000 [0 h:1] \"\" \"{delimiter}\"\n");
        assert_eq!(parse(&line), [(0, vec![vec![], delimiter.as_bytes().to_vec()])]);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(leasehold_test_size::sized(500, 3_000)))]

    #[test]
    fn any_words_are_read_back(words in vec(vec(any::<u8>(), 0..9), 1..5), at in 0..1_i64 << 52) {
        let mut request = Request::default();
        request.at = at;
        request.client = b"h:1".to_vec();
        request.push(0, &words);
        prop_assert_eq!(parse(&write(&request, |_, _, word| word.to_vec())), [(at, words)]);
    }

    #[test]
    #[ignore = "slow"]
    fn any_inputs_are_refused_or_give_real_places(logs in vec(damaged_log(), 1..4)) {
        let texts = logs.iter().enumerate().map(|(index, bytes)| Text { name: index.to_string(), bytes });
        let texts: Vec<Text<'_>> = texts.collect();
        let inputs: Vec<&dyn Input> = texts.iter().map(|text| text as &dyn Input).collect();
        let Ok(reading) = monitor::read(&inputs, Options::default()) else { return Ok(()) };
        let examples = reading.report.findings.iter().flat_map(|finding| &finding.examples);
        for evidence in examples.flat_map(|example| &example.evidence) {
            let name = &reading.names[usize::from(evidence.mark.node)];
            let (file, line) = reading.layout.locate(evidence.mark, name);
            let lines = logs[file.parse::<usize>().unwrap()].split(|&byte| byte == b'\n').count();
            prop_assert!((1..=lines as u64).contains(&line));
        }
    }

    #[test]
    #[ignore = "slow"]
    fn any_logs_give_findings_that_point_into_them(logs in vec(damaged_log(), 1..4)) {
        let texts: Vec<&[u8]> = logs.iter().map(Vec::as_slice).collect();
        let (report, counts) = Logs::read(&texts, Options { leases: 9, ..Options::default() });
        for evidence in report.findings.iter().flat_map(|it| &it.examples).flat_map(|it| &it.evidence) {
            prop_assert!((1..=counts[usize::from(evidence.mark.node)].lines).contains(&evidence.mark.line));
        }
    }
}
