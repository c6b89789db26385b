//! The reduction: what it skips, and what it must not. `laws` compares it with a search that skips nothing.

use super::Program;
use super::tests::{EARLY_READ, LATE_WRITE};
use crate::results::Verdict;
use crate::{Disturbance, Hazard};

#[test]
#[ignore = "slow"]
fn reads_of_data_that_nobody_writes_are_not_held() {
    let script = "repeat 300 db look, lock, db load, db store, unlock, repeat 300 db look";
    let tested = Program::new(script).test("framework");
    tested.has_passed();
    assert!(!tested.runs.contains("settings"), "{}", tested.runs);
    assert_eq!(tested.results.coverage.unwrap().skipped, 600);
}

#[test]
fn a_long_section_needs_only_the_holds_at_its_ends() {
    let tested = Program::new("lock, db load, repeat 250 db store, unlock").test("long_section");
    tested.has_passed();
    assert_eq!(tested.results.coverage.unwrap().skipped, 250);
}

#[test]
fn a_request_that_cannot_be_read_conflicts_with_all_of_its_server() {
    let tested =
        Program::new("db secret, db look, db look, lock, load, store, unlock").test("secret");
    tested.has_run("hold \"select from settings\" #2", &[]).has_passed();
}

#[test]
fn a_section_is_held_where_it_changes_what_a_denied_copy_has_read() {
    // In the middle of the section, the count is too high.
    let script = "db load, lock, if unset db load, db note, db store, db note, db store, unlock";
    let tested = Program::new(script).test("read_while_denied");
    tested.has_run("hold \"update count\" #2", &["Denied"]);
    assert!(!tested.runs.contains("hold \"insert into notes\" #2 at DB:"), "{}", tested.runs);
}

#[test]
fn a_task_that_nobody_waits_for_is_found_although_its_last_request_is_harmless() {
    let script = "lock, db load, & db store + db look, sleep 500, db look, unlock, join";
    Program::new(script).test("await_of_a_task").is(Verdict::Found, "");
}

#[test]
fn a_wait_with_a_timeout_does_not_pass_for_a_wait() {
    let script = "lock, db load, db note, & db store, join 100, unlock, join";
    Program::new(script).test("join_with_timeout").is(Verdict::Found, "");
}

#[test]
fn nor_does_it_if_the_holder_then_writes_something_else() {
    let script = "lock, db load, db look, & db store, join 80, db note, unlock, join";
    Program::new(script).test("join_with_timeout_then_write").is(Verdict::Found, "");
}

#[test]
#[ignore = "slow"]
fn holds_without_room_are_a_doubt_if_no_request_shows_the_data() {
    let tested = Program::new("lock, file load, sleep 20, file store, unlock, repeat 220 db look")
        .test("no_room");
    assert!(tested.check().is_in_doubt && tested.check().reason.contains("more than 200 holds"));
}

#[test]
fn unreadable_requests_of_an_idle_server_are_a_doubt() {
    let program = Program::new("lock, db secret, load, store, unlock").served();
    let tested = program.with(|it| it.heartbeat = Some("db secret")).test("unreadable_heartbeat");
    assert!(tested.check().is_in_doubt && tested.check().reason.contains("cannot be read"));
}

#[test]
fn a_hold_that_stops_both_copies_stands_for_none_at_another_server() {
    // As if both had one connection to Redis.
    let script =
        "accept, load, leave, sleep 20, db load, db look, accept, lock, leave, db store, unlock";
    let tested = Program::new(script).single_instance().test("shared_connection");
    tested.is_found("hold \"select from settings\" #1 at DB", "Read again");
}

#[test]
fn where_no_request_shows_the_data_every_request_is_held() {
    let script = "lock, unlock, db look, file load, db look, file store, db look";
    Program::new(script).test("file").is(Verdict::Found, "");
}

#[test]
fn disturbances_are_not_reduced() {
    let script = "lock, repeat 5 db look, db load, if unset db charge once, db store, unlock";
    let program = Program::new(script).surviving(Disturbance::Crash);
    let tested =
        program.with(|it| it.verify = |data, _| data["charges"] == 1).test("crash_anywhere");
    // Before and after ten requests.
    assert_eq!(tested.results.coverage.unwrap().disturbed[&Disturbance::Crash], 20);
}

#[test]
fn what_an_idle_server_sends_is_not_held_and_not_shown() {
    let beating = |script| Program::new(script).served().with(|it| it.heartbeat = Some("db note"));
    let tested = beating("lock, load, sleep 100, store, unlock").test("idle");
    tested.has_passed();
    assert!(!tested.runs.contains("notes") && tested.results.coverage.unwrap().idle > 0);
    let tested = beating(EARLY_READ).test("idle_in_timeline");
    let moments = &tested.check().finding.as_ref().unwrap().timeline.moments;
    assert!(moments.iter().all(|moment| !moment.text.contains("notes")));
}

#[test]
fn the_timeline_has_the_stale_read_and_its_change_among_many_requests() {
    let script =
        "repeat 9 db look, db load, repeat 9 db look, lock, db look, db store, db look, unlock";
    let tested = Program::new(script).test("stale_among_many");
    let moments = &tested.check().finding.as_ref().unwrap().timeline.moments;
    let marked = moments.iter().filter(|it| it.is_about_stale_value()).map(|it| it.sentence());
    assert_eq!(
        Vec::from_iter(marked),
        ["copy 1: select n from count <- STALE?", "copy 2: update count <- makes it STALE?"]
    );
    assert!(moments.iter().all(|moment| !moment.text.contains("settings")));
}

#[test]
fn a_specific_remedy_needs_its_cause_in_the_timeline() {
    let remedy =
        |script, name| Program::new(script).test(name).check().finding.clone().unwrap().remedy;
    assert!(remedy("load, store", "no_lock_on_data").contains("Let one request do both"));
    // Reading again would not help, and there is nothing to commit.
    let general = Hazard::VerifyFailed.remedy();
    assert_eq!(remedy("db load, db store, lock, db look, unlock", "all_before_lock"), general);
    assert!(
        remedy(
            "& lock + sleep 200 + unlock, sleep 5, db load, sleep 100, db store, join",
            "lock_not_awaited"
        )
        .contains("Await the")
    );
}

#[test]
fn a_write_that_a_server_makes_late_is_not_taken_for_an_early_read() {
    // Under load, the other request writes only after the hold of the acquisition has ended.
    let late = "lock, db load, unlock, if early db store, if early exit 0, sleep 1500, db store";
    let tested = Program::new(late).served().test("late_write_of_server");
    let finding = tested.check().finding.as_ref().unwrap();
    assert!(finding.plan.schedule.as_ref().unwrap().to_string().starts_with("hold \"SET NX"));
    assert!(!finding.remedy.contains("Read again"), "{}", finding.remedy);
}

#[test]
fn a_release_that_overtakes_a_held_request_is_the_leaders_also_in_a_server() {
    let script = "lock, db load, & db store, sleep 90, unlock, join";
    let tested = Program::new(script).served().test("await_in_server");
    let finding = tested.check().finding.as_ref().unwrap();
    let release = finding.timeline.moments.iter().find(|it| it.text.starts_with("releases"));
    assert_eq!(release.unwrap().copy, Some(0));
    assert!(finding.remedy.contains("Await every request"), "{}", finding.remedy);
}

#[test]
fn fail_fast_ends_the_test_at_an_error_that_is_not_allowed() {
    let program = || Program::new(LATE_WRITE).with(|it| it.options.fails_fast = true);
    let results = program().test("fail_fast").results;
    let mut rest = results.outcomes.iter().filter(|((hazard, _), _)| !hazard.is_users_check());
    assert!(!results.is_interrupted && rest.all(|(_, it)| it.reason.contains("--fail-fast")));
    let allowed = program().with(|it| it.options.allowed = vec!["verify_failed".parse().unwrap()]);
    let results = allowed.test("fail_fast_allowed").results;
    assert!(results.outcomes.values().all(|it| !it.reason.contains("--fail-fast")));
}
