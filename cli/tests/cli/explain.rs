//! One name per failure: `leasehold explain`, and the pages that are generated from it.

use std::fs;
use std::path::Path;

use leasehold_client_sim::ViolationKind;
use leasehold_failures::LockFailure;
use leasehold_failures::log::Message;
use leasehold_history::Cause;
use leasehold_model::fencing::TOKENS_GROW;
use leasehold_program_tester::Hazard;
use leasehold_tests::command::{Ended, command, leasehold};
use leasehold_world::{Named, Property, Trace, failure_of};
use serde::Deserialize;
use serde_json::{Value, json};
use strum::{IntoEnumIterator, VariantArray};

#[derive(Deserialize)]
struct Entry {
    failure: String,
    group: String,
    sentence: String,
    remedy: String,
    steps: Vec<String>,
    found_by: Vec<String>,
    language: Option<String>,
    code: Option<String>,
    in_recipes: bool,
}

#[derive(Deserialize)]
struct Symptom {
    name: String,
    wordings: Vec<String>,
    causes: Vec<LikelyCause>,
    next_steps: Vec<NextStep>,
}

#[derive(Deserialize)]
struct LikelyCause {
    failure: String,
    text: String,
}

#[derive(Deserialize)]
struct NextStep {
    text: String,
    command: String,
}

pub(crate) fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}

fn run(folder: &Path, line: &str) -> Ended {
    leasehold(folder, &line.split(' ').collect::<Vec<_>>())
}

fn entries(words: &str) -> Vec<Entry> {
    let (_, output) = run(root(), format!("explain --json {words}").trim_end()).quiet();
    serde_json::from_value(serde_json::from_str::<Value>(&output).unwrap()["failures"].take())
        .unwrap()
}

fn symptoms() -> Vec<Symptom> {
    let mut list: Value = run(root(), "explain --json").stdout.parse().unwrap();
    serde_json::from_value(list["symptoms"].take()).unwrap()
}

fn in_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn every_failure_that_a_command_can_print_has_an_entry() {
    let entries = entries("");
    let check = |failure: LockFailure, commands: &[&str]| {
        let entry = entries.iter().find(|entry| entry.failure == failure.id()).unwrap();
        assert!(entry.steps.len() >= 2, "{failure:?}");
        assert_eq!(
            entry.code.is_none(),
            entry.remedy.contains("Leasehold") || entry.failure == "model_too_small",
            "{failure:?}"
        );
        let is_listed = entry.found_by.iter().any(|command| commands.contains(&command.as_str()));
        assert!(is_listed, "{failure:?} is found by one of {commands:?}");
    };
    for &cause in Cause::VARIANTS {
        assert_eq!(json!(cause), cause.failure().id());
        check(cause.failure(), &["diagnose", "fake"]);
    }
    for hazard in Hazard::iter() {
        assert_eq!(json!(hazard), hazard.failure().id());
        check(hazard.failure(), &["test"]);
    }
    for &property in Property::VARIANTS {
        let finder =
            if leasehold_world::PropertySet::PROGRESS.contains(property) { "sim" } else { "check" };
        assert_eq!(json!(property), property.name());
        assert_eq!(Property::named(property.name()), Some(property));
        for &failure in property.failures() {
            check(failure, &[finder]);
            assert!(Property::all_named(failure.id()).any(|named| named == property));
        }
    }
    for cause in Named::CAUSES {
        check(cause, &["check"]);
    }
    for cause in leasehold_sim::Cause::VARIANTS {
        assert_eq!(json!(cause), cause.failure().id());
        check(cause.failure(), &["sim"]);
    }
    for kind in ViolationKind::VARIANTS {
        assert_eq!(json!(kind), kind.failure().id());
        check(kind.failure(), &["sim --client"]);
    }
    for cause in leasehold_client_sim::Cause::VARIANTS {
        assert_eq!(json!(cause), cause.failure().id());
        check(cause.failure(), &["sim --client"]);
    }
    assert_eq!(TOKENS_GROW, LockFailure::FencingTokenTooSmall.id());
    check(LockFailure::FencingTokenTooSmall, &["check"]);
}

#[test]
fn any_spelling_is_explained_and_a_mistake_gets_suggestions() {
    for words in ["renewal after own release", "[Renewal-After-Own-Release]", "no_revival"] {
        assert_eq!(entries(words)[0].failure, "renewal_after_own_release");
    }
    for (words, suggestion) in [
        ("two_holdres", "two_holders"),
        ("no orphan", "acquired_after_own_release"),
        ("pause", "works_after_pause"),
    ] {
        let ended = run(root(), &format!("explain {words}"));
        assert!(ended.code == 2 && ended.stderr.contains(suggestion), "{ended:?}");
    }
    assert!(run(root(), "explain redsync").quiet().1.contains("func WithLock"));
}

#[test]
#[ignore = "slow"]
fn commands_agree_on_issue_158() {
    let folder = tempfile::tempdir().unwrap();
    let lock = "library = 'go-redsync'\nnodes = 1\nttl = '8s'\noptions.tries = 1\n\
                lifecycle.stop = ['cancel', 'release']";
    fs::write(folder.path().join("lock.toml"), lock).unwrap();
    for (name, scenario) in [
        ("late", "03-tick-wins-tie-with-cancel"),
        ("overtaken", "02-release-overtakes-renewal-in-flight"),
    ] {
        let from = root().join(format!("tests/scenarios/{scenario}.trace"));
        let text = fs::read_to_string(from).unwrap();
        let text = text.replacen("\n   1 ", "\nbreaks renewal_after_own_release\n   1 ", 1);
        fs::write(folder.path().join(format!("{name}.trace")), text).unwrap();
    }
    let failure = LockFailure::RenewalAfterOwnRelease;
    for line in [
        "check lock.toml",
        "sim lock.toml --seeds 0..300",
        "sim --lifecycle detached --seeds 0..300",
        "replay late.trace",
        "replay overtaken.trace",
        "shrink late.trace",
    ] {
        let output = in_one_line(&run(folder.path(), line).stdout);
        for text in
            [failure.sentence(), failure.remedy(), "[renewal_after_own_release]", &failure.hint()]
        {
            assert!(output.contains(text), "{line} lacks {text}: {output}");
        }
        assert!(!output.contains("stray ") && !output.contains("late or repeated"), "{output}");
    }
}

#[test]
fn a_cause_is_named_only_if_the_trace_shows_it() {
    for (scenario, cause) in [
        ("13-restart-while-held", Some(LockFailure::RestartedEmpty)),
        ("19-shared-object-deletes-the-others-lease", Some(LockFailure::DeletedByAnothersRelease)),
        ("node-clock-runs-ahead", Some(LockFailure::ClockJumped)),
        ("../../reports/mutants/believes-at-end", None),
    ] {
        let path = root().join(format!("tests/scenarios/{scenario}.trace"));
        let trace: Trace = fs::read_to_string(path).unwrap().parse().unwrap();
        assert_eq!(failure_of(Property::ValidityBacked, &trace).cause, cause, "{scenario}");
    }
}

#[test]
fn the_best_known_message_is_explained() {
    let names: Vec<String> =
        entries("lock already taken").into_iter().map(|entry| entry.failure).collect();
    assert_eq!(names, ["renewal_after_own_release", "expired_nobody_holds", "taken_after_expiry"]);
}

#[test]
fn a_line_of_a_log_is_explained_however_it_is_passed() {
    let line = "--- 10:00 -0500 [main] -> redis-cli -h db -- LockNotOwnedError";
    let (code, text) = leasehold(root(), &["explain", line]).quiet();
    assert!(code == 0 && text.contains("taken_after_expiry"), "{text}");
    assert_eq!(run(root(), &format!("explain {line}")).stdout, text);
    let json: Value = run(root(), &format!("explain {line} --json")).stdout.parse().unwrap();
    assert!(text.contains(json["message"]["command"].as_str().unwrap()));
    let log = tempfile::NamedTempFile::new().unwrap();
    fs::write(&log, [b"Traceback \xff\n", line.as_bytes()].concat()).unwrap();
    let piped = command(root(), &["explain", "-"]).stdin(log.reopen().unwrap()).output();
    assert_eq!(Ended::from(piped.unwrap()).stdout, text);
    assert!(run(root(), "explain no_ttl --help").stdout.contains("Usage:"));
    assert_eq!(entries("warning: \"lock already taken\" [false_lock_taken]").len(), 1);
}

#[test]
fn no_part_of_a_line_is_repeated() {
    for secret in ["redis://ann:swordfish@db", "AUTH swordfish", "{\"pw\":\"swordfish\"}"] {
        for (error, code) in [("lock already taken", 0), ("disk full", 2)] {
            let ended = run(root(), &format!("explain {secret} {error}"));
            let all = ended.stdout + &ended.stderr;
            assert!(ended.code == code && all.contains("leasehold diagnose"), "{all}");
            assert!(!all.contains("swordfish"), "{all}");
        }
    }
}

#[test]
fn every_library_of_the_report_card_has_messages() {
    let card = fs::read_to_string(root().join("reports/report_card.md")).unwrap();
    let rows = card.split("\n## ").next().unwrap().lines();
    let libraries: Vec<_> =
        rows.filter_map(|row| row.strip_prefix("| [")?.split(']').next()).collect();
    assert!(libraries.len() >= 16);
    for library in libraries {
        assert!(Message::all().any(|message| message.libraries.contains(&library)), "{library}");
    }
}

#[test]
fn the_errors_of_our_own_library_are_explained() {
    use leasehold::{AcquireError, ExtendError, Loss, ReleaseError};
    let losses =
        [Loss::Expired, Loss::Gone, Loss::Taken, Loss::HeldTooLong, Loss::Released, Loss::Closed];
    let lost =
        losses.map(|loss| ExtendError::Lost { key: "k".into(), loss, last: None }.to_string());
    let others = [
        AcquireError::Occupied { key: "k".into(), ahead: 1 }.to_string(),
        AcquireError::Closed.to_string(),
        ExtendError::Closed.to_string(),
        ReleaseError::Closed.to_string(),
    ];
    for line in lost.iter().chain(&others) {
        assert_eq!(Message::find(line).map(|it| it.libraries[0]), Some("leasehold"), "{line}");
    }
}

fn explained(text: &str) -> Value {
    let ended = leasehold(root(), &["explain", "--json", text]);
    ended.stdout.parse().unwrap_or_default()
}

#[test]
#[ignore = "slow"]
fn a_symptom_is_recognized_in_everyday_words() {
    let wordings = [
        "Cron job executed multiple times|customers were double-charged|task fires on every pod|\
         same job picked up by two workers",
        "lost updates|the counter is wrong despite the lock|writes overwrite each other",
        "two pods hold the same lock|it runs twice at the same time|mutex obtained by 2 goroutines|\
         lock does not work, two clients acquire it|lock expired while the job was running",
        "Lock isn't released after a crash|key never expires|stale lock|stays locked forever|\
         the lock is never released and nothing runs|the holder is gone but the lock is stuck|\
         lock never expired and nothing runs",
        "can’t get a lock|tryLock always returns false|both workers wait forever for the lock|\
         not able to acquire the lock after a release",
        "nobody holds the lock, yet no job starts|the key is gone but the workers still wait|\
         the lock was released but the next job didn't run|scheduler hangs after a failover|\
         cron no longer fires|never recovers from an outage|never reacquires the lock|\
         it keeps renewing a lost lease|no instance becomes leader|\
         the report hasn't run since the outage|consumers died after a failover|\
         the lock's free, workers idle|never takes the lock again after an outage",
    ];
    let (symptoms, list) = (symptoms(), run(root(), "explain").stdout);
    assert_eq!(symptoms.len(), wordings.len());
    for (symptom, more) in symptoms.iter().zip(wordings) {
        assert!(list.contains(&symptom.name));
        let shown = symptom.wordings.iter().chain([&symptom.name]).map(String::as_str);
        for words in shown.chain(more.split('|')) {
            assert_eq!(explained(words)["symptom"]["name"], symptom.name, "{words}");
        }
        let (code, text) = leasehold(root(), &["explain", &symptom.name, "swordfish"]).quiet();
        assert!(code == 0 && text.lines().count() < 24 && !text.contains("swordfish"), "{text}");
        assert!(symptom.causes.iter().all(|cause| text.contains(&cause.failure)), "{text}");
        assert!(symptom.next_steps.iter().all(|step| text.contains(&step.command)), "{text}");
    }
}

fn causes(text: &str) -> Vec<String> {
    entries(text).into_iter().map(|entry| entry.failure).collect()
}

#[test]
#[ignore = "slow"]
fn every_server_error_in_an_article_leads_to_that_article() {
    // Any other word in capitals counts as an error, so that a new one cannot be overlooked.
    let no_errors = "ACL AND ARGV BLPOP CLIENT DEL DOCTOR EVAL EVALSHA EXPIRE FLUSH FLUSHALL FLUSHDB \
                     GET GETSET INFO KEY KEYS LATENCY LIST MONITOR PEXPIRE PTTL SCRIPT SET SETNX \
                     SETUSER SLOWLOG SWAPDB TIME TOKEN TTL TYPE UPDATE URL WAIT WHERE";
    let mut checked = 0;
    for Entry { failure, sentence, remedy, steps, code, .. } in entries("") {
        let text = [sentence, remedy, steps.join(" "), code.unwrap_or_default()].join(" ");
        for word in text.split(|letter: char| !letter.is_alphabetic()) {
            let is_in_capitals = word.len() > 2 && word.chars().all(char::is_uppercase);
            if is_in_capitals && !no_errors.split(' ').any(|known| known == word) {
                assert!(causes(word).contains(&failure), "{failure} names {word}");
                checked += 1;
            }
        }
    }
    assert!(checked >= 7);
}

#[test]
#[ignore = "slow"]
fn a_server_error_is_explained_with_or_without_its_code() {
    for (reply, expected) in [
        ("NOSCRIPT No matching script. Please use EVAL.", "needs_script_cache"),
        ("NOSCRIPT No matching script.", "needs_script_cache"),
        ("OOM command not allowed when used memory > 'maxmemory'.", "write_refused"),
        ("READONLY You can't write against a read only replica.", "write_refused"),
        ("MISCONF Errors writing to the AOF file: No space left on device", "write_refused"),
        ("NOREPLICAS Not enough good replicas to write.", "write_refused"),
        ("BUSY Valkey is busy running a script.", "server_stalled"),
        (
            "WRONGTYPE Operation against a key holding the wrong kind of value",
            "overwritten key_holds_data",
        ),
        ("CROSSSLOT Keys in request don't hash to the same slot", ""),
        ("NOPERM this user has no permissions to run the 'evalsha' command", ""),
        ("LOADING Redis is loading the dataset in memory", ""),
    ] {
        let (code, sentence) = reply.split_once(' ').unwrap();
        for line in [
            format!("ResponseError: {sentence}"),
            format!("Failed to lock mutex at swordfish: {reply}"),
        ] {
            assert_eq!(explained(&line)["server_error"]["code"], code, "{line}");
            assert_eq!(causes(&line).join(" "), expected, "{line}");
            let text = leasehold(root(), &["explain", &line]).stdout;
            assert!(text.lines().count() < 24 && !text.contains("swordfish"), "{text}");
        }
    }
}

#[test]
fn a_redirection_is_known_by_its_slot_and_address() {
    assert_eq!(explained("no lock: MOVED 866 10.0.0.3:6379")["server_error"]["code"], "MOVED");
    assert!(explained("MOVED 866 files").is_null());
}

#[test]
fn a_handled_server_error_hides_no_other_error() {
    assert_eq!(causes("NoScriptError\nredis.exceptions.ReadOnlyError"), ["write_refused"]);
    assert!(causes("NoScriptError\nLockNotOwnedError").contains(&"taken_after_expiry".to_owned()));
}

#[test]
fn the_words_of_other_software_are_no_server_error() {
    for text in [
        "redis pod was OOM killed",
        "java.lang.OutOfMemoryError",
        "SQLITE_BUSY",
        "SQLITE_READONLY",
        "unexpected tag <noscript>",
        "two meetings in the same slot",
    ] {
        assert_eq!(leasehold(root(), &["explain", text]).code, 2, "{text}");
    }
}

#[test]
fn lock_already_taken_suggests_a_test_with_several_servers() {
    for (line, is_redlock) in [
        ("lock already taken", true),
        ("failed to acquire lock: lock already taken", true),
        ("LockNotOwnedError", false),
    ] {
        let text = leasehold(root(), &["explain", line]).stdout;
        assert_eq!(text.contains("leasehold test --nodes 3"), is_redlock, "{text}");
    }
}

#[test]
fn an_ambiguous_symptom_gets_both_readings() {
    let causes = causes("lock not released after an error");
    for cause in ["never_released", "taken_after_expiry"] {
        assert!(causes.iter().any(|it| it == cause), "{causes:?}");
    }
}

#[test]
fn a_match_by_words_is_marked_as_a_guess() {
    for text in ["Unable to fully release the lock on swordfish", "two pods hold the same lock"] {
        let (code, answer) = leasehold(root(), &["explain", text]).quiet();
        assert!(code == 0 && answer.contains("guess") && !answer.contains("swordfish"), "{answer}");
        assert_eq!(explained(text)["guess"], true);
    }
    assert_eq!(explained("the lock is stuck")["guess"], false);
}

#[test]
fn a_symptom_replaces_no_other_answer() {
    assert!(matches!(&entries("ran twice")[..], [entry] if entry.failure == "ran_twice"));
    let plain = run(root(), "explain ran_twice").stdout;
    let text = run(root(), "explain ran twice").stdout;
    assert!(text.strip_prefix(&plain).unwrap().contains("Likely causes if"), "{text}");
    assert!(explained("job ran twice: LockNotOwnedError")["message"].is_object());
    let log = format!("job started\n{}duplicate header", "GET /health 200\n".repeat(20));
    for text in [
        "never_releasd",
        "duplicate symbol",
        "job never stops",
        "cannot get the clock",
        "job: java.util.concurrent.Oops",
        &log,
    ] {
        assert_eq!(leasehold(root(), &["explain", text]).code, 2, "{text}");
    }
}

#[test]
fn only_the_code_is_printed_on_request() {
    for (name, file) in [
        ("redsync", "go/recipe/recipe.go"),
        ("redis-py", "python/recipe.py"),
        ("redis-py-asyncio", "python/recipe_asyncio.py"),
        ("redis.asyncio", "python/recipe_asyncio.py"),
        ("node-redlock", "node/recipe.js"),
        ("Redisson", "java/Recipe.java"),
    ] {
        let code = fs::read_to_string(root().join("tests/card").join(file)).unwrap();
        assert_eq!(run(root(), &format!("explain {name} --code")).quiet(), (0, code));
    }
    let fix = entries("no_ttl").remove(0).code.unwrap();
    assert_eq!(run(root(), "explain --code no_ttl").stdout, fix + "\n");
    for (words, error) in [
        ("--code", "needs the name of a library"),
        ("--code AUTH swordfish", "needs the name of a library"),
        ("--code rslock", "no recipe for"),
        ("--code model_too_small", "no code for model_too_small"),
        ("--code redis-py --json", "cannot be used with"),
    ] {
        let ended = run(root(), &format!("explain {words}"));
        assert!(ended.code == 2 && ended.stdout.is_empty(), "{ended:?}");
        let said = in_one_line(&ended.stderr);
        assert!(said.contains(error) && !said.contains("swordfish"), "{said}");
    }
}

/// Compares a file with what it must contain, or rewrites it.
pub(crate) fn assert_generated(path: &str, text: &str) {
    let file = root().join(path);
    if std::env::var_os("LEASEHOLD_UPDATE_DOCS").is_some_and(|value| value == "1") {
        fs::write(&file, text).unwrap();
    }
    let is_current = fs::read_to_string(file).unwrap().replace("\r\n", "\n") == text;
    assert!(is_current, "{path} is outdated; run this test with LEASEHOLD_UPDATE_DOCS=1");
}

#[test]
fn the_generated_page_of_recipes_in_the_program_is_up_to_date() {
    let page = fs::read_to_string(root().join("docs/recipes.md")).unwrap().replace("\r\n", "\n");
    for library in ["go-redsync", "redis-py", "redis-py-asyncio", "node-redlock", "Redisson"] {
        let (_, section) = page.split_once(&format!("\n## {library}\n")).unwrap();
        let blocks = section.split("```").skip(1).step_by(2);
        for (block, suffix) in blocks.zip(["", "-use"]) {
            let path =
                format!("cli/src/commands/explain/recipes/{}{suffix}.txt", library.to_lowercase());
            assert_generated(&path, block.split_once('\n').unwrap().1);
        }
    }
}

const SYMPTOMS: &str = "\
# Start from a symptom

<!-- Generated from `leasehold explain --json` by cli/tests/cli/explain.rs. Do not edit. -->

A lock often fails without an error. Find what you have noticed in the table, or describe it in a few words:

```sh
leasehold explain 'job runs twice'
```

Then run the command beside it, and follow the link of the cause that it names. `COMMAND` starts your program, `HOST` is your Redis
server, and `KEY` is the key of the lock. [`test`](test.md) runs your program many times on a Redis server of its own, so give it only
test data. [`diagnose`](diagnose.md) watches a real server, so the symptom must occur while it runs.

| symptom | likely causes | to tell them apart |
|---|---|---|
";

const AFTER_SYMPTOMS: &str = "
[Find races in transactions](races.md) explains `--once` and `--verify`, and the [recipes](recipes.md) are safe locks to copy.
If you do have an error message, of your lock library or of Redis itself, [start from that](diagnose.md#start-from-an-error-message).
";

#[test]
fn the_generated_page_of_symptoms_is_up_to_date() {
    let mut page = SYMPTOMS.to_owned();
    for Symptom { name, wordings, causes, next_steps } in symptoms() {
        let causes =
            causes.iter().map(|it| format!("[`{0}`](causes.md#{0}): {1}", it.failure, it.text));
        let steps = next_steps.iter().map(|step| format!("{} `{}`", step.text, step.command));
        page += &format!(
            "| **{name}**<br>\"{}\" | {} | {} |\n",
            wordings.join("\"<br>\""),
            causes.collect::<Vec<_>>().join("<br>"),
            steps.collect::<Vec<_>>().join("<br>")
        );
    }
    assert_generated("docs/symptoms.md", &(page + AFTER_SYMPTOMS));
}

const INTRODUCTION: &str = "\
# Failures and their fixes

<!-- Generated from `leasehold explain --json` by cli/tests/cli/explain.rs. Do not edit. -->

Each failure has one name, which every command prints in brackets. Look it up here, or in the terminal:

```sh
leasehold explain renewal_after_own_release
```

`explain` also takes [an error from your own log](diagnose.md#start-from-an-error-message).

`replay` and `shrink` show the failures that `check` and `sim` have found. Where a command gives a failure a fixed severity, it stands
beside the command. In a [description](description.md), that depends on the library, and on `allow` and `deny`.

The failures are grouped by their fix. A, B and C are clients that want the same lock. Code is pseudo-code unless its language is named.
";

const DEFECTS: &str = "\
# Defects that our own checks look for

<!-- Generated from `leasehold explain --json` by cli/tests/cli/explain.rs. -->

The tests of Leasehold's own client and model look for these. The [failures of your lock](../causes.md) have a page of their own.

Unless your settings plant one of these defects, report it to Leasehold with the trace or the seed.
";

fn section(entry: &Entry) -> String {
    let failure = LockFailure::named(&entry.failure).unwrap();
    let in_logs = Cause::VARIANTS.iter().find(|cause| cause.failure() == failure);
    let in_test = entry.failure.parse::<Hazard>().ok();
    let found_by = entry.found_by.iter().map(|command| {
        let severity = match command.as_str() {
            "diagnose" => in_logs.map(|cause| cause.severity()),
            "test" => in_test.map(Hazard::severity),
            _ => None,
        };
        let severity = severity.map(|severity| format!(" ({})", json!(severity).as_str().unwrap()));
        format!("`{command}`{}", severity.unwrap_or_default())
    });
    let steps = (1..).zip(&entry.steps).map(|(number, step)| format!("{number}. {step}\n"));
    let mut text = format!(
        "\n### {}\n\n{}\n\n{}\n**Fix.** {}\n",
        entry.failure,
        entry.sentence,
        steps.collect::<String>(),
        entry.remedy
    );
    if let Some((language, code)) = entry.language.as_ref().zip(entry.code.as_ref()) {
        if language != "pseudo-code" {
            text += &format!("\nIn {language}:\n");
        }
        text += &format!("\n```text\n{code}\n```\n");
    }
    if entry.in_recipes {
        text += "\nThe [recipes](recipes.md) have this fix.\n";
    }
    text += &format!("\nFound by {}.", found_by.collect::<Vec<_>>().join(", "));
    text + "\n"
}

#[test]
#[ignore = "slow"]
fn the_generated_page_of_failures_is_up_to_date() {
    let (yours, ours): (Vec<Entry>, Vec<Entry>) =
        entries("").into_iter().partition(|entry| entry.code.is_some());
    let mut page = INTRODUCTION.to_owned();
    for group in yours.chunk_by(|one, next| one.group == next.group) {
        page += &format!("\n## {}\n", group[0].group);
        page.extend(group.iter().map(section));
    }
    assert_generated("docs/causes.md", &page);
    let mut page = DEFECTS.to_owned();
    // Nearly all have this fix, which the introduction gives once.
    let usual_fix = "\n**Fix.** Unless your settings plant this defect, report it to Leasehold with the trace or the seed.\n";
    let sections = ours.iter().map(|entry| section(entry).replace(usual_fix, ""));
    page.extend(sections.map(|text| text.replacen("###", "##", 1)));
    assert_generated("docs/internals/defects.md", &page);
}
