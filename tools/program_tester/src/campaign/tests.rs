//! The verdicts of a campaign, for a program whose runs are scripted.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::log::{Event, MS, Micros, Request, SECOND, Stored};
use crate::{
    End, Fault, Harness, Hazard, Log, Options, Order, Player, Progress, Role, Scope, Task, Verdict,
    test,
};

/// What happens in a run with the plan `steal release#1`.
#[derive(Clone, Copy, PartialEq)]
enum Course {
    DeletesRival,
    SparesRival,
    StallsAndSparesRival,
    NeverReleases,
}

/// Plays these courses in turn, and then the last again.
struct Scripted(&'static [Course], AtomicUsize);

fn request(
    at: Micros,
    signature: &str,
    before: Option<u32>,
    after: Option<u32>,
) -> (Micros, Request) {
    let stored = |token| Stored {
        tokens: vec![token],
        content: token.into(),
        expires: 2 * SECOND,
        is_deadline: false,
    };
    let request = Request {
        key: "job".to_owned(),
        signature: signature.to_owned(),
        is_conditional: true,
        token: Some(1),
        before: before.map(stored),
        after: after.map(stored),
        dump: vec![1],
        arrived: at,
        ..Request::default()
    };
    (at, request)
}

impl Player for Scripted {
    type Error = ();

    fn play(&self, order: &Order, _: &mut dyn FnMut()) -> Result<Log, ()> {
        let event = |(at, request), role: Option<Role>| {
            (at, Event::Request(Box::new(Request { part: role.map(|role| (0, role)), ..request })))
        };
        let acquire = request(MS, "SET NX", None, Some(1));
        let mut events = Vec::new();
        match &order.play {
            None => {
                events = vec![
                    event(acquire, None),
                    event(request(SECOND, "script", Some(1), None), None),
                ]
            }
            Some(play) if play.wanted == [Hazard::DeletedByAnothersRelease] => {
                let course = self.0[self.1.fetch_add(1, Ordering::Relaxed).min(self.0.len() - 1)];
                let key = || "job".to_owned();
                events.push(event(acquire, Some(Role::Acquire)));
                if course != Course::NeverReleases {
                    let (fault, role) = (Fault::Steal, Role::Release);
                    events.push((
                        SECOND,
                        Event::Fault {
                            step: 0,
                            lock: 0,
                            fault,
                            role,
                            node: Some(0),
                            key: key(),
                            request: None,
                        },
                    ));
                    events.push((SECOND, Event::Rival { node: 0, key: key(), database: 0 }));
                    let after = (course != Course::DeletesRival).then_some(2);
                    events.push(event(request(SECOND, "script", Some(2), after), Some(role)));
                }
                events.extend(
                    (course == Course::StallsAndSparesRival)
                        .then_some((SECOND, Event::Stalled(500 * MS))),
                );
            }
            Some(_) => {}
        }
        let sure_locks = vec!["job".to_owned()];
        Ok(Log { sure_locks, until: SECOND, end: End::Exited(Some(0)), ..Log::of(events) })
    }

    fn show(&self, _: Progress<'_>) {}
}

fn options() -> Options {
    Options {
        task: Task::Scenarios,
        pose: None,
        fails_fast: false,
        plays_all_holds: false,
        has_virtual_time: false,
        growing: crate::Growing::default(),
        harness: Harness::default(),
        keys: Vec::new(),
        work: None,
        allowed: Vec::new(),
        command: String::new(),
        patience: SECOND,
        servers: 1,
        jobs: 1,
        service_time: None,
        timeout: 60 * SECOND,
    }
}

#[track_caller]
fn assert_verdict(courses: &'static [Course], verdict: Verdict, reason: &str) {
    let results = test(&Scripted(courses, AtomicUsize::new(0)), &options()).unwrap();
    let outcome = &results.outcomes[&(Hazard::DeletedByAnothersRelease, Scope::Program)];
    assert_eq!((outcome.verdict, outcome.reason.as_str()), (verdict, reason));
}

/// The user ends the test during its first run with copies.
struct EndedAtMeeting;

impl Player for EndedAtMeeting {
    type Error = ();

    fn play(&self, order: &Order, started: &mut dyn FnMut()) -> Result<Log, ()> {
        let log = Scripted(&[], AtomicUsize::new(0)).play(order, started)?;
        Ok(if order.copies() > 1 { Log { end: End::Interrupted, ..log } } else { log })
    }

    fn show(&self, _: Progress<'_>) {}
}

#[test]
fn an_interrupted_meeting_says_nothing_about_copies() {
    let results = test(&EndedAtMeeting, &Options { jobs: 2, ..options() }).unwrap();
    assert_eq!(
        results.outcomes[&(Hazard::TwoHolders, Scope::Program)].reason,
        "the test was interrupted"
    );
}

#[test]
fn a_finding_must_recur() {
    use Course::{DeletesRival, SparesRival};
    let seen = "its release deleted a rival's key";
    assert_verdict(&[DeletesRival], Verdict::Found, seen);
    assert_verdict(&[DeletesRival, SparesRival, SparesRival, DeletesRival], Verdict::Found, seen);
    assert_verdict(
        &[DeletesRival, SparesRival],
        Verdict::Inconclusive,
        &format!("seen in 1 of 4 runs: {seen}"),
    );
}

#[test]
fn a_run_in_which_the_fault_never_hit_is_repeated_and_is_not_clean() {
    assert_verdict(&[Course::NeverReleases, Course::SparesRival], Verdict::Clean, "");
    assert_verdict(&[Course::NeverReleases], Verdict::Inconclusive, "the fault hit in 0 of 4 runs");
}

#[test]
fn a_run_in_which_the_machine_stalled_is_repeated_and_is_not_clean() {
    assert_verdict(&[Course::StallsAndSparesRival, Course::SparesRival], Verdict::Clean, "");
    assert_verdict(
        &[Course::StallsAndSparesRival],
        Verdict::Inconclusive,
        "the machine stalled in 4 of 4 runs",
    );
}
