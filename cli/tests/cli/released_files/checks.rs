//! What must hold for the files of each release.

#[cfg(feature = "servers")]
use leasehold_program_tester::{Fault, Plan, Role};
use serde_json::{Value, json};

use super::{Files, assert_read};

/// The values of some fields, for each element of an array.
pub(super) fn columns(array: &Value, names: &[&str]) -> Value {
    let row = |element: &Value| Value::from_iter(names.iter().map(|name| element[name].clone()));
    array.as_array().unwrap().iter().map(row).collect()
}

/// The properties for which a description fails.
pub(super) fn errors(result: &Value) -> Vec<&str> {
    let findings = result["findings"].as_array().unwrap().iter();
    let errors = findings.filter(|finding| finding["severity"] == "error");
    errors.map(|finding| finding["property"].as_str().unwrap()).collect()
}

pub(super) fn stored(files: &Files, name: &str) -> Value {
    files.read(name).parse().unwrap()
}

/// The results of one campaign come out of a merge as they went in.
pub(super) fn campaign_is_read(files: &Files, name: &str, expected_code: i32) {
    let (code, merged) = files.json(&format!("merge {name}"));
    assert_eq!(code, expected_code, "{name}: {merged}");
    assert_read(&stored(files, name), &merged);
}

/// Asserts that two shards merge with `expected_code`, and that one alone does not pass.
pub(super) fn merge_shards(files: &Files, campaign: &str, expected_code: i32) -> Value {
    let (code, part) = files.json(&format!("merge {campaign}-shard-2.json"));
    let incomplete_code = if expected_code == 0 { 3 } else { expected_code };
    assert_eq!((code, &part["missing"]), (incomplete_code, &json!(["part 1/2 is missing"])));
    let (code, merged) =
        files.json(&format!("merge {campaign}-shard-2.json {campaign}-shard-1.json"));
    assert_eq!((code, &merged["truncated"]), (expected_code, &json!(false)), "{merged}");
    merged
}

/// Two shards give the results that the release had for the whole campaign.
pub(super) fn shards_add_up(files: &Files, campaign: &str, expected_code: i32) {
    let merged = merge_shards(files, campaign, expected_code);
    let whole = stored(files, &format!("{campaign}-campaign.json"));
    for field in ["seeds", "failed", "digest_hex", "stats"] {
        assert_read(&whole[field], &merged[field]);
    }
}

/// Two shards of a scope keep the result of each search.
pub(super) fn searches_are_merged(files: &Files, scope: &str, searches: usize) {
    let merged = merge_shards(files, scope, 0);
    let verdicts = merged["verdicts"].as_array().unwrap();
    assert_eq!((verdicts.len(), &merged["mismatches"]), (searches, &json!([])), "{scope}");
    for shard in 1..=2 {
        let results = stored(files, &format!("{scope}-shard-{shard}.json"));
        for verdict in results["verdicts"].as_array().unwrap() {
            let read = verdicts.iter().find(|read| read["case"] == verdict["case"]).unwrap();
            for field in ["states", "broken", "settings", "confirmed"] {
                assert_read(&verdict[field], &read[field]);
            }
        }
    }
}

/// Every setting is read, and the search finds `violation`: a property and its number of steps.
pub(super) fn settings_are_searched(files: &Files, name: &str, violation: &Value) {
    let (code, result) = files.json(&format!("check --settings {name}"));
    let verdict = &result["verdicts"][0];
    assert_eq!(code, 1, "{name}: {result}");
    assert_read(&stored(files, name), &verdict["settings"]);
    let broken = columns(&verdict["broken"], &["property", "steps"]);
    assert!(broken.as_array().unwrap().contains(violation), "{name}: {broken}");
}

/// A description is that of `lock`, and fails for just these properties. Returns the exit code.
pub(super) fn description_fails(files: &Files, name: &str, lock: &str, expected: &[&str]) -> i32 {
    let (code, checked) = files.json(&format!("check {name}"));
    let result = &checked["files"][0];
    assert_eq!((code, &errors(result)[..]), (i32::from(!expected.is_empty()), expected), "{name}");
    assert!(result["lock"].as_str().unwrap().starts_with(lock), "{result}");
    code
}

/// Every field of a plan of `sim --client` is read, and its run passes and has `situation`.
#[cfg(feature = "servers")]
pub(super) fn client_plan_is_replayed(files: &Files, name: &str, situation: &str) {
    let (code, replayed) = files.json(&format!("replay {name}"));
    let outcome = &replayed["outcome"];
    assert_eq!((code, &outcome["violations"]), (0, &json!([])), "{name}");
    assert_read(&stored(files, name), &replayed["plan"]);
    assert!(outcome["stats"]["situations"][situation].is_object(), "{name}: no {situation}");
}

/// What the giver of a ticket has left on the server: the keys, and their value.
#[cfg(feature = "servers")]
pub(super) struct Left<'a> {
    pub(super) keys: &'a [&'a str],
    pub(super) value: &'a str,
    pub(super) is_fenced: bool,
}

/// Each line of `tickets.txt` is written as it was read, and gives the lock once.
#[cfg(feature = "servers")]
pub(super) fn tickets_are_adopted_once(files: &Files, all_left: &[Left<'_>]) {
    use leasehold::blocking::Client;
    use leasehold::{AcquireError, Ticket};
    use leasehold_tests::{servers, urls};

    let tickets = files.read("tickets.txt");
    assert_eq!(tickets.lines().count(), all_left.len());
    let servers = servers(1);
    let client = Client::connect(urls(&servers)).unwrap();
    for (text, left) in tickets.lines().zip(all_left) {
        let ticket: Ticket = text.parse().unwrap();
        assert_eq!(ticket.keys().collect::<Vec<_>>(), left.keys);
        assert_eq!(ticket.to_string(), text);

        for key in left.keys {
            servers[0].query::<()>(&["SET", key, left.value, "PX", "600000"]);
        }
        let guard = client.adopt(&ticket).unwrap();
        assert_eq!(guard.keys().collect::<Vec<_>>(), left.keys);
        assert_eq!(guard.try_fencing_token().is_some(), left.is_fenced, "{text}");
        guard.release().unwrap();
        assert!(matches!(client.adopt(&ticket), Err(AcquireError::TicketExpired { .. })));
    }
}

/// Each command of `exit-codes.txt` ends with its code.
#[cfg(all(feature = "servers", target_os = "linux"))]
pub(super) fn commands_keep_their_exit_codes(files: &Files) {
    let server = leasehold_tests::Server::start();
    server.query::<()>(&["SET", "taken", "a", "PX", "3600000"]);
    for row in files.read("exit-codes.txt").lines().skip(1).filter(|row| !row.is_empty()) {
        let (code, line) = row.split_once(' ').unwrap();
        let ended = files.run(&line.replace("URL", &server.url()));
        assert_eq!(ended.code.to_string(), code, "{line}: {ended:?}");
    }
}

/// Each command in the `digests.txt` of a release gives its digest.
pub(super) fn seeds_are_the_same_runs(commit: &str) {
    let files = Files::of_all_releases();
    for row in files.read(&format!("{commit}/digests.txt")).lines().skip(1) {
        let (digest, line) = row.split_once(' ').unwrap();
        // The digest of the complete client covers every byte that it sends, and its probes have changed.
        if line.contains("--client") {
            continue;
        }
        let (_, simulated) = files.json(line);
        assert_eq!(simulated.get("digest_hex").unwrap_or(&simulated["digest"]), digest, "{line}");
    }
}

/// Each name in a row of `failure-names.txt` leads to the first.
pub(super) fn failures_keep_their_names(files: &Files) {
    use leasehold_failures::LockFailure;

    for row in files.read("failure-names.txt").lines() {
        let id = row.split(", ").next().unwrap();
        for name in row.split(", ") {
            assert!(LockFailure::all_named(name).any(|failure| failure.id() == id), "{name}");
        }
    }
}

/// Each step of a plan of `test` has this fault and role, and its text has this end.
#[cfg(feature = "servers")]
pub(super) fn steps_are(plan: &Plan, expected: &[(Fault, Role, &str)]) {
    let steps = &plan.steps;
    assert_eq!(steps.len(), expected.len());
    for (step, &(fault, role, end)) in steps.iter().zip(expected) {
        assert_eq!((step.fault, step.role), (fault, role));
        assert!(step.to_string().ends_with(end), "{step}");
    }
}

/// Each plan in `replays.json` is written as it was read. So the release can replay today's plans,
/// unless they have something new.
#[cfg(all(feature = "servers", target_os = "linux"))]
pub(super) fn plans_are_written_the_same(files: &Files) {
    use leasehold_program_tester::PlanFile;

    let without_comments =
        |text: &str| text.lines().filter(|line| !line.starts_with('#')).collect::<String>();
    for test in stored(files, "replays.json").as_object().unwrap().keys() {
        let text = files.read(&format!("plans/{test}.toml"));
        let read: PlanFile = text.parse().unwrap();
        let work = read.work.as_deref();
        let written = PlanFile::new(read.hazard, read.nodes, &read.lock, work, &read.plan())
            .for_service(read.service_time)
            .with_patience(read.patience);
        assert_eq!(without_comments(&written.to_string()), without_comments(&text));
    }
}

/// Replays the plan of one test of the project file, and compares with the release's answer in
/// `replays.json`. Returns the output.
#[cfg(all(feature = "servers", target_os = "linux"))]
pub(super) fn assert_same_finding(files: &Files, test: &str) -> Value {
    let stored = &stored(files, "replays.json")[test];
    let (code, output) = files.json(&format!("test {test} --quiet --replay plans/{test}.toml"));
    assert_eq!(stored["code"], code, "{output}");
    let mut hazards = output["hazards"].as_array().unwrap().iter();
    let hazard = hazards.find(|hazard| hazard["name"] == stored["hazard"]["name"]);
    assert_read(&stored["hazard"], hazard.unwrap_or_else(|| panic!("{output}")));
    // If the plan no longer fitted, all schedules would be played, and find the race too.
    let schedules = ["played", "lost_keys", "servers"].map(|name| &output["schedules"][name]);
    assert_eq!(stored["schedules"], json!(schedules), "{test}");
    output
}
