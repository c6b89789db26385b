//! Every form of a log gives the report of the clean one, or a refusal that names the line.

use leasehold_history::monitor::{self, Input, Logs, Reading, Text};
use leasehold_history::{Cause, Mark, Options, RECORDING, RECORDING_VERSION, Report, SAVED_CAVEAT};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::{found, log, simulated};

type Files = Vec<(String, String)>;

/// A lease expires, and another client takes the lock.
const TAKEN: &str =
    "0 a lock; 300 a renew; 2500 b lock; 2600 b renew; 2700 a unlock!; 4000 b unlock!";

fn options() -> Options {
    Options { leases: usize::MAX, ..Options::default() }
}

fn try_read(files: &[(impl AsRef<str>, impl AsRef<str>)]) -> Result<Reading, String> {
    let texts = files
        .iter()
        .map(|(name, text)| Text { name: name.as_ref().into(), bytes: text.as_ref().as_bytes() });
    let texts: Vec<Text<'_>> = texts.collect();
    let inputs: Vec<&dyn Input> = texts.iter().map(|text| text as &dyn Input).collect();
    monitor::read(&inputs, options())
        .map_err(|refusal| format!("{}: {}", refusal.name, refusal.error))
}

fn read(text: &str) -> Reading {
    try_read(&[("a.log", text)]).unwrap()
}

fn refusal(text: &str) -> String {
    try_read(&[("a.log", text)]).map(|reading| reading.names).unwrap_err()
}

fn clean(logs: &[String]) -> Report {
    Logs::read(&logs.iter().map(String::as_bytes).collect::<Vec<_>>(), options()).0
}

fn marks(report: &Report) -> impl Iterator<Item = Mark> {
    let examples = report.findings.iter().flat_map(|finding| &finding.examples);
    let waits = report.keys.iter().flat_map(|key| &key.longest_wait);
    examples.flat_map(|example| &example.evidence).chain(waits).map(|evidence| evidence.mark)
}

/// All that depends neither on the numbers of lines nor on the day.
fn essence(report: &Report) -> String {
    let origin = report
        .nodes
        .iter()
        .filter(|node| node.requests > 0)
        .map(|node| node.first)
        .min()
        .unwrap_or(0);
    let nodes: Vec<_> =
        report.nodes.iter().map(|node| (node.requests, node.gaps, node.clock_offset)).collect();
    let marks: Vec<_> =
        marks(report).map(|mark| (mark.node, mark.at - origin, mark.command())).collect();
    let mut keys = report.keys.clone();
    for key in &mut keys {
        key.longest_wait.clear();
        key.all_waits.silence = 0..key.all_waits.longest_silence();
    }
    format!("{:?}\n{nodes:?}\n{marks:?}\n{keys:?}", found(report))
}

/// Writes the time of each record anew, from its seconds and microseconds.
fn with_times(log: &str, time: impl Fn(i64, i64) -> String) -> String {
    each_line(log, |line| match line.split_once(" [") {
        Some((old, rest)) => {
            let (seconds, micros) = old.split_once('.').unwrap();
            format!("{} [{rest}", time(seconds.parse().unwrap(), micros.parse().unwrap()))
        }
        None => line.to_owned(),
    })
}

fn each_line(log: &str, mut change: impl FnMut(&str) -> String) -> String {
    log.lines().map(|line| change(line) + "\n").collect()
}

fn time_of_day(seconds: i64) -> String {
    let seconds = seconds.rem_euclid(86_400);
    format!("{:02}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60)
}

/// The simulated runs begin two seconds before the year ends.
fn date_and_time(seconds: i64, separator: char) -> String {
    let seconds = seconds - 1_800_000_002;
    let date = if seconds < 0 { "2026-12-31" } else { "2027-01-01" };
    format!("{date}{separator}{}", time_of_day(seconds))
}

fn escaped(line: &str) -> String {
    line.replace('\\', "\\\\").replace('"', "\\\"")
}

const TIMES: [fn(i64, i64) -> String; 9] = [
    |seconds, micros| format!("{seconds}.{micros:06}"),
    |seconds, micros| format!("{seconds},{micros:06}"),
    |seconds, micros| format!("{seconds}{micros:06}"),
    |seconds, micros| format!("{}.{micros:06}", time_of_day(seconds - 1_800_000_002)),
    |seconds, micros| format!("{}.{micros:06}000Z", date_and_time(seconds, 'T')),
    |seconds, micros| format!("{},{micros:06}", date_and_time(seconds, ' ')),
    |seconds, micros| format!("{}.{micros:06}+05:30", date_and_time(seconds + 19_800, 'T')),
    |seconds, micros| format!("[{}.{micros:06} -0800]", date_and_time(seconds - 28_800, ' ')),
    // Dragonfly.
    |seconds, micros| format!("{seconds}.{micros}6"),
];

/// The header, and a line of a server with its number. From [`FIRST_WITH_SERVER`] on, lines name the server.
const WRAPPERS: [(&str, fn(&str, usize, usize) -> String); 18] = [
    ("", |line, _, _| line.to_owned()),
    ("", |line, _, _| format!("2024-05-06T07:08:09.123456789Z {line}")),
    ("", |line, _, _| format!("May  6 07:08:09 {line}\r")),
    ("", |line, _, number| format!("{number:6}\t{line}")),
    ("", |line, _, _| line.replace("\"k\"", "\"\x1b[01;31m\x1b[Kk\x1b[m\x1b[K\"")),
    ("", |line, _, _| format!("\"{}\"", escaped(line))),
    ("", |line, _, _| format!("\"{}\"", line.replace('"', "\\\\\""))),
    ("", |line, _, _| format!(r#"{{"log":"{}\n","stream":"stdout"}}"#, escaped(line))),
    ("Id;Zeit;Nachricht\n", |line, _, number| {
        format!("{number};06.05.2024 07:08:09;\"{}\"", line.replace('"', "\"\""))
    }),
    ("", |line, node, _| format!("\x1b[3{node}mredis{node}-1  | \x1b[0m{line}")),
    ("", |line, node, _| format!("[pod/redis-{node}/redis] 2024-05-06T07:08:09Z {line}")),
    ("", |line, node, _| format!("logs/node{node}.log:{line}")),
    ("", |line, node, number| format!("node{node}.log:{number}:{line}")),
    ("", |line, node, _| format!("May 06 07:08:09 db{node} redis-cli[81]: {line}")),
    ("", |line, node, _| format!("10.0.0.1:638{node} | {line}")),
    ("id,message,host\n", |line, node, number| {
        format!("x{number},\"{}\",db{node}", line.replace('"', "\"\""))
    }),
    ("time\tserver\tmessage\n", |line, node, _| format!("2024-05-06 07:08:09\tdb{node}\t{line}")),
    ("", |line, node, number| {
        format!(
            r#"{{"id":"x{number}","host":{{"name":"db{node}"}},"message":"{}"}}"#,
            escaped(line)
        )
    }),
];
const FIRST_WITH_SERVER: usize = 9;

/// One form of the logs of a run.
struct Form {
    random: ChaCha8Rng,
    time: usize,
    wrapper: usize,
}

impl Form {
    fn new(seed: u64) -> Form {
        let mut form = Form { random: ChaCha8Rng::seed_from_u64(seed), time: 0, wrapper: 0 };
        form.time = form.below(2) * form.below(TIMES.len());
        form.wrapper = form.below(3).min(1) * form.below(WRAPPERS.len());
        form
    }

    fn below(&mut self, limit: usize) -> usize {
        self.random.next_u32() as usize % limit
    }

    fn shuffle<T>(&mut self, items: &mut [T]) {
        (1..items.len()).for_each(|index| items.swap(index, self.below(index + 1)));
    }

    /// A file with lines of these servers.
    fn file<'a>(&self, lines: impl Iterator<Item = (usize, &'a str)>) -> String {
        let (header, wrap) = WRAPPERS[self.wrapper];
        let lines = lines.zip(1..).map(|((node, line), number)| wrap(line, node, number) + "\n");
        header.to_owned() + &lines.collect::<String>()
    }

    /// Up to four parts, the oldest first. Each also has the first `overlap` lines of the next. No cut is
    /// beside `OK` or `...`: after `cat`, nothing tells to which part they belong.
    fn rotate<'a>(&mut self, log: &'a str, overlap: usize) -> Vec<Vec<&'a str>> {
        let lines: Vec<&str> = log.lines().collect();
        let length = (lines.len() / (2 + self.below(3)) + 1).max(30);
        let may_cut =
            |&index: &usize| lines[index - 1..=index].iter().all(|line| line.contains('['));
        let cut = |index: usize| match index {
            _ if index >= lines.len() => lines.len(),
            _ => (1..=index).rfind(may_cut).unwrap_or(0),
        };
        let starts = (0..lines.len()).step_by(length);
        starts.map(|start| lines[cut(start)..cut(start + length + overlap)].to_vec()).collect()
    }

    fn files(&mut self, logs: &[String]) -> (&'static str, Files) {
        let logs: Vec<String> = logs.iter().map(|log| with_times(log, TIMES[self.time])).collect();
        let lines = |node: usize| logs[node].lines().map(move |line| (node, line));
        let nodes = 0..logs.len();
        let one = |text: String| vec![("all.log".to_owned(), text)];
        match self.below(8) {
            0 | 1 => {
                let mut files = Vec::new();
                let overlap = self.below(2) * self.below(20);
                for node in nodes {
                    let mut parts: Vec<_> =
                        self.rotate(&logs[node], overlap).into_iter().rev().enumerate().collect();
                    self.shuffle(&mut parts);
                    files.extend(parts.into_iter().map(|(age, part)| {
                        let name = format!("node{node}.log.{age}");
                        (name, self.file(part.into_iter().map(|line| (node, line))))
                    }));
                }
                ("rotated", files)
            }
            2 => {
                let join = |node: usize| {
                    let mut parts = self.rotate(&logs[node], 0);
                    self.shuffle(&mut parts);
                    (
                        format!("node{node}.log"),
                        self.file(parts.concat().into_iter().map(|line| (node, line))),
                    )
                };
                ("parts in one file", nodes.map(join).collect())
            }
            3 => {
                let twice =
                    |node| (format!("node{node}.log"), self.file(lines(node).chain(lines(node))));
                ("twice", nodes.map(twice).collect())
            }
            4 => ("cat", one(self.file(nodes.flat_map(lines)))),
            5 => {
                let section =
                    |node| format!("==> node{node}.log <==\n{}\n", self.file(lines(node)));
                ("tail", one(nodes.map(section).collect()))
            }
            6 if self.wrapper >= FIRST_WITH_SERVER => {
                let mut all: Vec<_> = nodes.flat_map(|node| lines(node).enumerate()).collect();
                all.sort_by_key(|(index, _)| *index);
                ("interleaved", one(self.file(all.into_iter().map(|(_, line)| line))))
            }
            _ => (
                "separate",
                nodes.map(|node| (format!("node{node}.log"), self.file(lines(node)))).collect(),
            ),
        }
    }
}

#[test]
#[ignore = "slow"]
fn every_form_keeps_the_report_of_the_clean_log() {
    let seeds = leasehold_test_size::sized(40, 300);
    let (mut wrong, mut places) = (Vec::new(), 0);
    for seed in 0..seeds {
        // No connection goes to two servers.
        let own_clients = |(node, log): (usize, &String)| {
            let log =
                log.trim_start_matches("...\n").trim_end_matches(['O', 'K', '.', '\n']).to_owned()
                    + "\n";
            log.replace("] \"", &format!(":{node}] \"")).replace(&format!("lua:{node}]"), "lua]")
        };
        let logs: Vec<String> = simulated::logs(seed).iter().enumerate().map(own_clients).collect();
        let expected = clean(&logs);
        let mut form = Form::new(seed);
        let (name, files) = form.files(&logs);
        let case = format!(
            "seed {seed}, {name}, {} servers, time {}, wrapper {}",
            logs.len(),
            form.time,
            form.wrapper
        );
        let reading = match try_read(&files) {
            Ok(reading) if essence(&reading.report) == essence(&expected) => reading,
            other => {
                let outcome =
                    other.map(|reading| (reading.names, reading.warnings, reading.layout.notes));
                wrong.push(format!("{case}: {outcome:?}"));
                continue;
            }
        };
        // An expiry and the end of the log have no line.
        let pairs = marks(&reading.report).zip(marks(&expected));
        for (mark, clean_mark) in pairs.filter(|(_, clean_mark)| clean_mark.line > 0) {
            let node = usize::from(mark.node);
            let (name, number) = reading.layout.locate(mark, &reading.names[node]);
            let text = &files.iter().find(|file| file.0 == name).unwrap().1;
            let line = text.lines().nth(number as usize - 1).unwrap();
            let clean_line = logs[node].lines().nth(clean_mark.line as usize - 1).unwrap();
            let start = with_times(clean_line, TIMES[form.time]);
            assert!(
                line.contains(start.split('"').next().unwrap().trim()),
                "{case}: {line} for {clean_line}"
            );
            places += 1;
        }
    }
    assert!(wrong.is_empty(), "{} forms differ: {wrong:#?}", wrong.len());
    assert!(places > seeds);
}

#[test]
fn dates_are_read_as_the_times_that_they_are() {
    for (time, micros) in [
        ("2023-11-14T22:13:20Z", 0),
        ("2023-11-14 23:13:20,5 +01:00", 500_000),
        ("2023-11-14T17:13:20.25-0500", 250_000),
        ("20231114T221320Z", 0),
        ("14 Nov 2023 10:13:20.001 PM UTC", 1_000),
        ("2024-02-29T22:13:20Z", 107 * 86_400_000_000),
        ("1700000000123", 123_000),
        ("2001-01-01T00:00:00Z 1700000000.000007", 7),
    ] {
        let report = read(&format!("{time} [0 h:1] \"PING\"")).report;
        assert_eq!(report.nodes[0].first, 1_700_000_000_000_000 + micros, "{time}");
    }
}

#[test]
fn a_column_gives_the_time_to_a_record_without_one() {
    let text = log(TAKEN);
    let table = each_line(&text, |line| match line.split_once(' ') {
        Some((time, record)) => format!("\"{}\",{time}", record.replace('"', "\"\"")),
        None => "message,time".to_owned(),
    });
    assert_eq!(essence(&read(&table).report), essence(&clean(&[text])));
}

#[test]
fn a_log_that_begins_with_its_newest_line_is_turned_round() {
    let text = log(TAKEN);
    let reading = read(&text.lines().rev().flat_map(|line| [line, "\n"]).collect::<String>());
    assert_eq!(essence(&reading.report), essence(&clean(std::slice::from_ref(&text))));
    let first = marks(&reading.report).next().unwrap();
    assert_eq!(reading.layout.locate(first, ""), ("a.log", text.lines().count() as u64 - 1));
}

#[test]
fn an_absolute_time_in_a_command_needs_the_zone_of_the_log() {
    let text = log("0 a SET k $ NX PXAT 1700000001000; 2500 b lock; 2600 b unlock; 2700 a unlock!");
    let in_zone = |zone: &str| {
        with_times(&text, |seconds, micros| {
            format!("2023-11-14 {}.{micros:06}{zone}", time_of_day(seconds + 3_600))
        })
    };
    let expected = essence(&clean(std::slice::from_ref(&text)));
    assert_eq!(essence(&read(&in_zone("+01:00")).report), expected);
    let reason = refusal(&in_zone(""));
    assert!(reason.contains("line 2: the command names an absolute time"), "{reason}");
}

#[test]
fn delimiters_in_a_command_do_not_split_its_row() {
    let text = log(TAKEN).replace("\"k\"", "\"k,1;2\"");
    let expected = essence(&clean(std::slice::from_ref(&text)));
    let rows: [(&str, fn(&str) -> String); 6] = [
        ("host,message,level", |line| format!("db,\"{}\",info", line.replace('"', "\"\""))),
        ("host; message", |line| format!("db; \"{}\"", line.replace('"', "\"\""))),
        ("host,message,level", |line| format!("db,{line},info")),
        ("host\tmessage\tlabels", |line| format!("db\t{line}\t\"a\"")),
        ("host,message", |line| format!("db,\"{}\"", escaped(line))),
        // A greeting above a paste looks like a header.
        ("Hello, this is my log, thanks", str::to_owned),
    ];
    for (header, row) in rows {
        let table = format!("{header}\n{}", each_line(&text, row));
        assert_eq!(essence(&read(&table).report), expected, "{table}");
    }
}

#[test]
fn a_clock_that_steps_back_is_reported_and_keeps_the_order() {
    for step in [5, 800, 4_000] {
        let renewals: String = (1..20).map(|count| format!("{} a renew;", 500 * count)).collect();
        let again: String =
            (0..12).map(|count| format!("{} a renew;", 9_500 - step + 499 * count)).collect();
        let text = log(&format!("0 a lock; {renewals} {again} {} a unlock", 15_100 - step));
        let reading = read(&text);
        assert_eq!(essence(&reading.report), essence(&clean(&[text])), "{step}");
        assert!(reading.warnings[0].contains("at a.log:60;"), "{:?}", reading.warnings);
    }
}

#[test]
fn what_is_ambiguous_is_refused_with_its_line() {
    let pings = |client: &str, times: std::ops::Range<u64>| {
        times
            .map(|count| crate::record(count * 100 + client.len() as u64, client, "PING"))
            .collect::<String>()
    };
    let text = refusal(&(pings("a", 0..100) + &pings("bb", 70..200)));
    assert!(text.contains("line 101: time goes back by 2.9s"), "{text}");

    let of_day = |text: &str| {
        with_times(text, |seconds, micros| format!("{}.{micros:06}", time_of_day(seconds)))
    };
    let text = refusal(&(pings("a", 0..2) + &of_day(&pings("a", 2..4))));
    assert!(text.contains("line 3: it has only a time of day"), "{text}");

    let days = [("a.log", of_day(&pings("a", 0..9))), ("a.log.1", of_day(&pings("bb", 0..9)))];
    assert!(try_read(&days).unwrap_err().contains("no dates to order them by"));

    let parts = [
        ("w", pings("a", 0..9)),
        ("x", pings("bb", 0..9)),
        ("y", pings("ccc", 10..19)),
        ("z", pings("dddd", 10..19)),
    ];
    assert!(try_read(&parts).unwrap_err().contains("not clear which one it continues"));
}

#[test]
fn a_failover_is_joined_with_a_note_unless_it_was_saved() {
    let [old, new] = [log("0 a lock; 100 a renew"), log("500 a renew!")];
    let reading = try_read(&[("new.log", &new), ("old.log", &old)]).unwrap();
    assert_eq!(found(&reading.report), [(Cause::RestartedEmpty, 1, 0)]);
    assert!(reading.layout.notes[0].ends_with("one server, in this order: old.log, new.log"));

    let saved = [old, new].map(|text| format!("{RECORDING}1: replies\n{text}"));
    assert_eq!(try_read(&[("0.log", &saved[0]), ("1.log", &saved[1])]).unwrap().names.len(), 2);
    assert_eq!(read(&saved.concat()).names.len(), 2);
}

#[test]
fn servers_that_share_some_records_stay_apart() {
    let [first, second] = [log("0 a lock; 9 a renew; 20 a unlock"), log("0 a lock; 20 a unlock")];
    assert_eq!(try_read(&[("a.log", &first), ("b.log", &second)]).unwrap().names.len(), 2);
    let cut = &first[..first.len() - 4];
    assert_eq!(try_read(&[("a.log", &*first), ("b.log", cut)]).unwrap().names.len(), 1);
}

#[test]
fn a_late_note_of_a_capture_is_no_step_back() {
    let text = log("0 a lock; 900 a renew; 1800 a renew; 100 leasehold-1 WATCHING; 1900 a unlock");
    let reading = read(&text);
    assert_eq!((reading.warnings, reading.layout.notes), (vec![], vec![]));
    assert_eq!(essence(&reading.report), essence(&clean(&[text])));
}

#[test]
fn a_missing_part_is_a_gap() {
    let part = |steps| log(steps).replace("OK\n", "");
    let reading =
        try_read(&[("a.log.1", part("5000 a unlock")), ("a.log.3", part("0 a lock"))]).unwrap();
    assert_eq!(reading.report.nodes[0].gaps, 1);
    assert_eq!(reading.warnings, ["a part of the rotated log is missing before a.log.1"]);
}

#[test]
fn prefixes_hide_no_gap_and_no_saved_caveat() {
    let text = log("0 a lock; ...; 100 a renew; OK; 200 a renew!") + SAVED_CAVEAT + "cut short\n";
    for (header, wrap) in WRAPPERS {
        let reading = read(&(header.to_owned() + &each_line(&text, |line| wrap(line, 1, 1))));
        let example = wrap("OK", 1, 1);
        assert_eq!(
            essence(&reading.report),
            essence(&clean(std::slice::from_ref(&text))),
            "{example}"
        );
        assert_eq!(
            (reading.counts[0].unreadable, reading.warnings),
            (0, vec!["cut short".into()]),
            "{example}"
        );
    }
}

#[test]
fn other_services_and_remarks_are_no_servers() {
    let text = log(TAKEN);
    let mut count = 0;
    for changed in [
        each_line(&text, |line| format!("redis-1 | {line}\napp-1   | working")),
        each_line(&text, |line| {
            if line.contains("SET") {
                format!("client {}: {line}", line.len())
            } else {
                line.into()
            }
        }),
        "is-1 | 1.0 [0 lua] \"PING\"\n".to_owned()
            + &each_line(&text, |line| format!("redis-1 | {line}")),
        each_line(&text, |line| {
            count += 1;
            format!("id{count} {line}")
        }),
    ] {
        assert_eq!(
            essence(&read(&changed).report),
            essence(&clean(std::slice::from_ref(&text))),
            "{changed}"
        );
    }
}

#[test]
fn a_damaged_object_is_no_server() {
    let object = |line: &str| format!(r#"{{"host":"a","log":"{}"}}"#, escaped(line));
    let reading = read(&each_line(&log(TAKEN), object).replacen(r#"\""}"#, r#"\"",}"#, 1));
    assert_eq!((reading.names.len(), reading.counts[0].first_unreadable), (1, Some(2)));
}

#[test]
fn a_recording_is_read_up_to_the_known_version() {
    let lines = "1.0 [0 h:1] \"SET\" \"k\" \"t\" \"NX\"\n1.0 [0 reply] \"nil\" \"\" \"0\"\n";
    let counts = read(&format!("{RECORDING}{RECORDING_VERSION}: replies\n{lines}")).counts[0];
    assert_eq!((counts.records, counts.unreadable), (1, 0));
    let next = RECORDING_VERSION + 1;
    let text = refusal(&format!("{RECORDING}{next}: replies\n{lines}"));
    assert!(text.contains(&format!("line 1: the recording has version {next}")), "{text}");
}

#[test]
fn a_json_document_is_refused_with_the_remedy() {
    let record = escaped("1.0 [0 h:1] \"PING\"");
    for text in
        [format!("[\n{{\n\"log\": \"{record}\"\n}}\n]"), format!("[{{\"log\":\"{record}\"}}]")]
    {
        assert!(refusal(&text).contains("jq -c"), "{text}");
    }
}

#[test]
fn a_log_without_a_command_is_refused() {
    for text in [
        "",
        "OK\n",
        "time,message\n",
        "1.0 [0 lua] \"GET\" \"k\"\n",
        "1.0 [0 h:1] \"GET\" \"k",
        "1.0 [0 h:1] \"\"GET\"\"",
    ] {
        assert!(refusal(text).contains("no record like"), "{text}");
    }
}

/// What copying does to a row of a terminal of some width.
const COPIES: [fn(&str, usize) -> String; 7] = [
    |row, _| format!("{row}\n"),
    |row, _| format!("{}\n", row.trim_end()),
    |row, _| format!("{}\r\n", row.trim_end()),
    |row, width| format!("{row:width$}\r\n"),
    |row, width| format!("{row:width$}  \n"),
    |row, _| format!("    {row}\n"),
    |row, _| format!("> {}\n", row.replace('"', "”")),
];

fn wrapped(text: &str, width: usize, copy: fn(&str, usize) -> String) -> String {
    let rows = text.lines().flat_map(|line| line.as_bytes().chunks(width));
    rows.map(|row| copy(str::from_utf8(row).unwrap(), width)).collect()
}

#[test]
#[ignore = "slow"]
fn wrapped_lines_keep_the_report_and_their_numbers_at_any_width() {
    let key = r#""lock of  \"a\\b\"\x00\n        # OK ... 1700000000.000000""#;
    let text = log(&format!("{TAKEN}; 4100 c GET {}", "x".repeat(300)))
        .replace("\"k\"", key)
        .replace(" a]", " [2001:db8:85a3:8d3:1319:8a2e:370:7348]:50001]")
        .replace(" b]", " 192.168.100.200:50002]");
    let expected = clean(std::slice::from_ref(&text));
    assert!(marks(&expected).count() > 0);
    for (prefix, widths) in [("", 40..210), ("2024-05-06T07:08:09.123456789Z ", 40..60)] {
        let text = each_line(&text, |line| format!("{prefix}{line}"));
        for (width, copy) in widths.flat_map(|width| COPIES.map(|copy| (width, copy))) {
            let pasted = wrapped(&text, width, copy);
            let reading = read(&pasted);
            assert_eq!(reading.counts[0].unreadable, 0, "{pasted}");
            assert_eq!(essence(&reading.report), essence(&expected), "{pasted}");
            for (mark, clean_mark) in marks(&reading.report).zip(marks(&expected)) {
                let before = text.lines().take(clean_mark.line as usize - 1);
                let rows: usize = before.map(|line| line.len().div_ceil(width)).sum();
                assert_eq!(reading.layout.locate(mark, "").1, rows as u64 + 1, "{pasted}");
            }
        }
    }
}

#[test]
fn wrapped_logs_may_be_reversed_repeated_or_of_two_widths() {
    let text = log(TAKEN);
    let expected = found(&read(&text).report);
    let reversed: String = text.split_inclusive('\n').rev().collect();
    let (early, late) = text.split_at(text.find("1700000002.6").unwrap());
    for width in 40..80 {
        let wrap = |text, width| wrapped(text, width, COPIES[1]);
        for pasted in [
            wrap(&reversed, width),
            wrapped(&text.repeat(2), width, COPIES[0]),
            wrap(early, 43) + &wrap(late, width + 10),
        ] {
            let reading = read(&pasted);
            assert_eq!(found(&reading.report), expected, "{pasted}");
            assert_eq!((reading.names.len(), reading.counts[0].unreadable), (1, 0), "{pasted}");
        }
    }
}

#[test]
fn other_text_is_not_joined_to_wrapped_lines() {
    let text =
        log("0 a lock; 2500 b lock; 2600 a DEL k; 2700 b DEL k").replace("\"k\"", "\"lock\"");
    for other in
        ["$ exit", "\"SET\" is odd", "...", "OK", "Here the lock is taken by the next worker:"]
    {
        let expected = read(&each_line(&text, |line| format!("{line}\n{other}")));
        for width in 40..80 {
            let pasted = each_line(&text, |line| wrapped(line, width, COPIES[1]) + other);
            let reading = read(&pasted);
            assert_eq!(essence(&reading.report), essence(&expected.report), "{pasted}");
            assert_eq!(reading.counts[0].unreadable, expected.counts[0].unreadable, "{pasted}");
        }
    }
    // A longer record shows that no terminal has ended this one.
    let quotation = log("0 a lock; 1 a GET a-rather-long-key; \"why?\"");
    assert_eq!(read(&quotation).counts[0].first_unreadable, Some(4));
}

#[test]
#[ignore = "slow"]
fn a_wrapped_record_is_read_whole_or_not_at_all() {
    let start = r#"1700000000.000000 [0 a] "SET" "lock" "token""#;
    let row = |start: &str| format!("{start:x<44}\n");
    for (rest, is_whole) in [
        ("\"NX\" \"PX\" \"2000\"".to_owned(), true),
        (" \"NX\" \"PX\" \"2000\"  <- here".to_owned(), true),
        (" \"NX\" \"PX\" \"20".to_owned(), false),
        (row(" \"") + "...\nxx\"", false),
        (row(" \"") + &row("").repeat(100_000) + "\"", false),
    ] {
        let counts =
            read(&format!("{start}\n{rest}\n1700000001.000000 [0 a] \"PING\"\n")).counts[0];
        let expected = if is_whole { (2, None) } else { (1, Some(1)) };
        assert_eq!((counts.records, counts.first_unreadable), expected, "{rest:.99}");
    }
}

#[test]
fn a_recording_without_a_command_is_refused_but_a_saved_capture_is_not() {
    let notes = "1700000000.000000 [0 leasehold-1] \"WATCHING\"\n";
    let error = refusal(&format!("{RECORDING}{RECORDING_VERSION}: lock traffic\n{notes}"));
    assert!(error.contains("the recording has no command"), "{error}");
    assert!(read(&format!("# leasehold 1: lock traffic\n{notes}")).report.keys.is_empty());
}
