//! Replays traces and violates assumptions of the lock on real servers, directly and with
//! `leasehold validate`. See `docs/internals/conformance.md`.
#![expect(clippy::print_stdout, reason = "durations are printed with --nocapture")]

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use leasehold_protocol::Transport;
use leasehold_sim::{Options, Profile, record};
use leasehold_tests::command::{Ended, command, leasehold};
use leasehold_tests::{Program, binary, is_installed, now, program_path};
use leasehold_validate::replay::{Replayer, ServerReplay, breaks_a_script};
use leasehold_validate::violations::{CASES, Setup};
use leasehold_world::{Lifecycle, Trace, replay};

/// Mutants of the client. They don't change what servers do.
const CLIENT_MUTANTS: [&str; 30] = [
    "acquired-too-late",
    "adopt-on-trust",
    "believes-after-hand-over",
    "believes-at-end",
    "deny-without-release",
    "extend-after-expiry",
    "foreign-is-granted",
    "from-first-answer",
    "from-round-end",
    "guard-own-ttl",
    "hand-over-undrained",
    "late-answers-count",
    "loss-told-late",
    "missing-is-foreign",
    "no-drift",
    "no-kill-after-reset",
    "no-retry-after-failure",
    "quorum-half",
    "quorum-less-one",
    "refused-kill-is-done",
    "release-after-hand-over",
    "release-before-drain",
    "release-only-once",
    "release-without-limit",
    "released-too-early",
    "renew-while-stopping",
    "renews-twice",
    "silence-is-no",
    "stop-without-release",
    "unsettled-is-empty",
];

/// Mutants of a script. Each with its answer, or the key that it leaves, and that of the real script.
const SCRIPT_MUTANTS: [(&str, (&str, &str)); 6] = [
    ("adopt-any-value", ("done", "foreign (0)")),
    ("adopt-recreates", ("done", "missing (-1)")),
    ("extend-adds-ttl", ("c0/1 10999 ms", "c0/1 5999 ms")),
    ("extend-any-value", ("done", "foreign (0)")),
    ("extend-recreates", ("done", "missing (-1)")),
    ("release-any-value", ("done", "foreign (0)")),
];

fn root() -> PathBuf {
    fs::canonicalize(Path::new(env!("CARGO_MANIFEST_DIR")).join("..")).unwrap()
}

/// The traces in a folder and its subfolders, by path.
fn traces(folder: &Path) -> BTreeMap<PathBuf, Trace> {
    let mut found = BTreeMap::new();
    for entry in walkdir::WalkDir::new(folder) {
        let path = entry.unwrap().into_path();
        if path.extension().is_some_and(|extension| extension == "trace") {
            let trace = fs::read_to_string(&path).unwrap().parse();
            found.insert(path.clone(), trace.unwrap_or_else(|error| panic!("{path:?}: {error}")));
        }
    }
    found
}

fn programs() -> impl Iterator<Item = Program> {
    [Program::Redis, Program::Valkey].into_iter().filter(|program| is_installed(*program))
}

/// Replays `traces` on every kind of server.
fn replay_all(traces: &BTreeMap<PathBuf, Trace>, check: impl Fn(&Path, &ServerReplay)) {
    for program in programs() {
        let started = now();
        let mut replayer = Replayer::start(program).unwrap();
        for (path, trace) in traces {
            let replayed = replayer.replay(trace).unwrap();
            check(path, &replayed);
            if replayed.difference.is_none() {
                assert_eq!(replayed.steps.len(), trace.steps.len(), "{path:?}");
                let violations = replay(trace).unwrap().broken.into_iter();
                let violations: Vec<_> = violations.map(|(step, it)| (step, it.name())).collect();
                assert_eq!(replayed.violations, violations, "{path:?}");
            }
        }
        println!("{}: {} traces in {:.1?}", replayer.version(), traces.len(), started.elapsed());
    }
}

#[test]
#[ignore = "needs other programs"]
fn real_servers_confirm_counterexamples_and_seeds() {
    let reports = root().join("reports");
    let mut traces_in_reports = traces(&reports.join("counterexamples"));
    traces_in_reports.extend(traces(&reports.join("topologies")));
    traces_in_reports.extend(traces(&reports.join("seeds")));
    assert!(traces_in_reports.len() > 100, "{}", traces_in_reports.len());
    replay_all(&traces_in_reports, |path, replayed| {
        let trace = &traces_in_reports[path];
        assert_eq!(replayed.difference, None, "{path:?}");
        let violation = (trace.steps.len(), trace.breaks.unwrap().name());
        assert!(replayed.violations.contains(&violation), "{path:?}: {:?}", replayed.violations);
    });
}

#[test]
#[ignore = "needs other programs"]
fn real_servers_confirm_the_scenarios() {
    let scenarios = traces(&root().join("tests/scenarios"));
    assert!(scenarios.len() > 20, "{}", scenarios.len());
    replay_all(&scenarios, |path, replayed| {
        // Here one task deletes the lease of another. The model does that with a script that does
        // not compare the value.
        let shared = path.ends_with("19-shared-object-deletes-the-others-lease.trace");
        assert_eq!(
            replayed.confirms(&scenarios[path]),
            !shared,
            "{path:?}: {:?}",
            replayed.difference
        );
        assert_eq!(breaks_a_script(&scenarios[path].scope), shared, "{path:?}");
    });
}

#[test]
#[ignore = "needs other programs"]
fn real_servers_refute_only_mutants_of_scripts() {
    let mutants = traces(&root().join("reports/mutants"));
    let name = |path: &Path| path.file_stem().unwrap().to_str().unwrap().to_owned();
    let mut known: Vec<&str> = CLIENT_MUTANTS.to_vec();
    known.extend(SCRIPT_MUTANTS.map(|(name, _)| name));
    known.sort_unstable();
    assert_eq!(mutants.keys().map(|path| name(path)).collect::<Vec<_>>(), known);
    replay_all(&mutants, |path, replayed| {
        let name = name(path);
        let of_script = SCRIPT_MUTANTS.iter().find(|(known, _)| *known == name);
        assert_eq!(breaks_a_script(&mutants[path].scope), of_script.is_some(), "{name}");
        match (&replayed.difference, of_script) {
            (None, None) => assert!(replayed.confirms(&mutants[path]), "{name}"),
            (Some(difference), Some((_, results))) => {
                let actual = (&*difference.expected, &*difference.actual);
                assert_eq!(actual, *results, "{name}: {difference}");
            }
            (difference, _) => panic!("{name}: {difference:?}"),
        }
    });
}

#[test]
#[ignore = "needs other programs"]
fn real_servers_confirm_random_seeds() {
    let mut seeds = BTreeMap::new();
    for profile in Profile::all() {
        for lifecycle in [Lifecycle::Joined, Lifecycle::Detached] {
            for transport in [Transport::Fifo, Transport::Pooled] {
                let options = Options { profile, lifecycle, transport, ..Options::default() };
                let name = format!("{} {lifecycle} {}", profile.name(), transport.name());
                seeds.insert(PathBuf::from(name), record(0, &options).1);
            }
        }
    }
    replay_all(&seeds, |name, replayed| {
        assert!(replayed.confirms(&seeds[name]), "{name:?}: {:?}", replayed.difference);
    });
}

#[test]
#[ignore = "needs other programs"]
fn violations_happen_if_and_only_if_they_are_expected() {
    for program in programs() {
        let holder = vec![binary().into(), "worker".into(), "holder".into()];
        let setup = Setup { program, holder };
        for case in CASES {
            let started = now();
            let outcome = case.run(&setup).unwrap_or_else(|error| panic!("{}: {error}", case.name));
            println!("{} {} {outcome:?} {:.1?}", program.name(), case.name, started.elapsed());
            assert_eq!(outcome.happened, case.expected, "{}: {outcome:?}", case.name);
        }
    }
}

fn validate(arguments: &[&str]) -> Output {
    let mut command = Command::new(fs::canonicalize(binary()).unwrap());
    let command = command.current_dir(root()).arg("validate").args(arguments);
    command.stdin(Stdio::null()).output().unwrap()
}

fn printed(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

/// In both traces, the work ends while a renewal is on its way, on a pool of connections.
#[test]
fn real_redis_shows_issue_158_and_its_fix() {
    let mut replayer = Replayer::start(Program::Redis).unwrap();
    let mut replay = |path: &str| {
        let trace: Trace = fs::read_to_string(root().join(path)).unwrap().parse().unwrap();
        let replayed = replayer.replay(&trace).unwrap();
        assert_eq!((&replayed.difference, replayed.steps.len()), (&None, trace.steps.len()));
        let replies = replayed.steps.iter().filter(|step| !step.reply.is_empty());
        (replies.map(|step| step.reply.clone()).collect::<Vec<_>>(), replayed.violations)
    };
    // The release overtakes the renewal, which finds no key.
    let (replies, violations) =
        replay("tests/scenarios/02-release-overtakes-renewal-in-flight.trace");
    assert_eq!(replies, ["ok", "1", "-1"]);
    assert!(violations.contains(&(12, "renewal_after_own_release")), "{violations:?}");
    // The release waits for the renewal's reply.
    let (replies, violations) =
        replay("validate/src/violations/traces/renewal-at-stop-pooled.trace");
    assert_eq!(replies, ["ok", "1", "1"]);
    assert_eq!(violations, []);
}

#[test]
fn a_replay_shows_the_replies_of_the_servers() {
    let trace =
        "reports/counterexamples/hazards-detached-touch-pooled-acquired_after_own_release.trace";
    let output = validate(&[trace, "--verbose"]);
    let text = printed(&output);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(
        text.contains("step 6: An attempt") && text.contains("[acquired_after_own_release]"),
        "{text}"
    );
    assert!(text.contains("n0 runs SET of c0/1: key set"), "{text}");
    assert!(text.contains("c0/1 5999 ms"), "{text}");
}

#[test]
fn a_trace_that_the_servers_refute_is_an_error() {
    let trace = "reports/mutants/extend-any-value.trace";
    let output = validate(&[trace]);
    let text = printed(&output).split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let difference =
        "error: step 12, n0, extend of c0/1: expected done, the server says foreign (0)";
    assert!(text.contains(difference), "{text}");
    let found: serde_json::Value =
        serde_json::from_slice(&validate(&[trace, "--json"]).stdout).unwrap();
    assert_eq!(found[0]["confirmed"], false);
    assert_eq!(found[0]["difference"]["step"], 12);
    assert_eq!(found[0]["steps"].as_array().unwrap().len(), 12);
}

#[test]
fn invalid_arguments_are_refused() {
    let code = |arguments: &[&str], text: &str| {
        let output = validate(arguments);
        let error = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(error.contains(text), "{error}");
        output.status.code()
    };
    assert_eq!(code(&["README.md"], "not a trace file"), Some(2));
    assert_eq!(code(&["nowhere.trace"], "cannot read nowhere.trace"), Some(4));
    assert_eq!(code(&["--server", "other"], "choose redis or valkey"), Some(2));
    assert_eq!(code(&["unix:///nowhere"], "validate --node URL"), Some(2));
    assert_eq!(code(&["--prefix", "a"], "--node"), Some(2));
    assert_eq!(code(&["--from", "src"], "cannot read src/counterexamples"), Some(4));
}

#[test]
fn a_missing_server_is_reported_with_the_command_that_installs_it() {
    let mut command = Command::new(fs::canonicalize(binary()).unwrap());
    let trace = "reports/mutants/no-drift.trace";
    let command = command.current_dir(root()).args(["validate", trace]);
    let output = command.env("PATH", "/nowhere").env_remove("LEASEHOLD_REDIS_SERVER").output();
    let output = output.unwrap();
    let told = String::from_utf8_lossy(&output.stderr).into_owned();
    let wanted = "redis-server is missing; install it: apt-get install redis-server";
    assert!(told.contains(wanted), "{told}");
    assert_eq!(output.status.code(), Some(4));
}

#[test]
fn no_trace_is_missing_from_the_built_in_ones() {
    let mut stored = traces(&root().join("tests/scenarios"));
    stored.extend(traces(&root().join("validate/src")));
    let built_in = leasehold_validate::built_in_traces().unwrap();
    for path in stored.keys() {
        let is_listed = built_in.iter().any(|(name, _)| name.file_name() == path.file_stem());
        assert!(is_listed, "add {path:?} to validate/src/built_in.rs");
    }
    assert_eq!(built_in.len(), stored.len());
}

#[test]
#[ignore = "needs other programs"]
fn installed_it_replays_the_built_in_traces() {
    let folder = tempfile::tempdir().unwrap();
    // Other projects have such a directory, too.
    fs::create_dir(folder.path().join("reports")).unwrap();
    let (code, text) =
        leasehold(folder.path(), &["validate", "--server", "redis", "--json"]).quiet();
    assert_eq!(code, 0, "{text}");
    let found: serde_json::Value = serde_json::from_str(&text).unwrap();
    assert_eq!(found["built_in"], true);
    let count = leasehold_validate::built_in_traces().unwrap().len();
    assert_eq!(found["traces"].as_array().unwrap().len(), count);
}

#[test]
fn installed_it_replays_directories_but_no_empty_ones() {
    let folder = tempfile::tempdir().unwrap();
    let inner = folder.path().join("mine/inner");
    fs::create_dir_all(&inner).unwrap();
    symlink("..", inner.join("cycle")).unwrap();
    let run = || leasehold(folder.path(), &["validate", "mine"]);
    let empty = run();
    assert!(empty.code == 2 && empty.stderr.contains("nothing would be checked"), "{empty:?}");
    fs::copy(root().join("reports/mutants/no-drift.trace"), inner.join("a.trace")).unwrap();
    assert_eq!(run().quiet(), (0, "ok: mine/inner/a.trace: reproduced two_holders\n".to_owned()));
    fs::copy(root().join("reports/mutants/extend-any-value.trace"), inner.join("b.trace")).unwrap();
    let refuted = run();
    assert!(refuted.code == 1 && refuted.stdout.contains("confirmed 1 of 2"), "{refuted:?}");
}

/// Replays a trace on this kind of server, with one environment variable set.
fn replay_with(folder: &Path, server: &str, variable: &str, value: &str) -> Ended {
    let mut command = command(folder, &["validate", "--server", server]);
    command.arg(root().join("reports/mutants/no-drift.trace")).env_remove("VALKEY_SERVER");
    command.env(variable, value).output().unwrap().into()
}

#[test]
#[ignore = "needs other programs"]
fn installed_it_runs_no_server_from_the_build_directory() {
    if is_installed(Program::Valkey) {
        let ended = replay_with(&root(), "valkey", "PATH", "/nowhere");
        assert!(ended.code == 4 && ended.stderr.contains("valkey-server is missing"), "{ended:?}");
    }
}

#[test]
fn installed_it_runs_the_configured_server_or_none() {
    let folder = tempfile::tempdir().unwrap();
    for (server, variable) in [("redis", "LEASEHOLD_REDIS_SERVER"), ("valkey", "VALKEY_SERVER")] {
        let ended = replay_with(folder.path(), server, variable, "./server");
        let message = format!("{variable}=\"./server\" does not run");
        assert!(ended.code == 4 && ended.stderr.contains(&message), "{ended:?}");
    }
    let ended = replay_with(folder.path(), "redis", "LEASEHOLD_REDIS_SERVER", "true");
    assert!(ended.code == 4 && ended.stderr.contains("it is not a server"), "{ended:?}");
    let redis = program_path(Program::Redis).expect("install redis-server");
    let path = std::env::var_os("PATH").unwrap();
    let redis = std::env::split_paths(&path).map(|it| it.join(redis)).find(|it| it.exists());
    symlink(redis.unwrap(), folder.path().join("server")).unwrap();
    let ended = replay_with(folder.path(), "redis", "LEASEHOLD_REDIS_SERVER", "./server");
    assert_eq!(ended.code, 0, "{ended:?}");
}
