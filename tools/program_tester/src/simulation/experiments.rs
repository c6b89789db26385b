//! The experiments of `leasehold init`: each trait of a simulated job must show in its field.

use leasehold_compare::{Basis, Learned, learn};
use leasehold_model::description::{Description, Library};
use leasehold_program_tester as linked;
use strum::IntoEnumIterator;

use super::Program;
use super::caller::Caller;
use super::job::Job;
use super::machine::Load;
use super::mistakes::Mistake;
use crate::log::{MS, SECOND};

/// `leasehold-compare` links to a build of this crate without tests, whose types are others than ours. So orders and logs
/// pass as JSON, as they do to the processes of a real test.
impl linked::Player for Program {
    type Error = serde_json::Error;

    fn play(
        &self,
        order: &linked::Order,
        started: &mut dyn FnMut(),
    ) -> serde_json::Result<linked::Log> {
        let order = serde_json::from_str(&serde_json::to_string(order)?)?;
        let log = crate::Player::play(self, &order, started).unwrap();
        serde_json::from_str(&serde_json::to_string(&log)?)
    }

    fn show(&self, _: linked::Progress<'_>) {}
}

pub(super) fn correct() -> Job {
    Job {
        steps: 42,
        timeout: 30 * SECOND,
        tries_once: false,
        ..super::recovery::job(Caller::default())
    }
}

fn with(mistake: Mistake) -> Job {
    Job { mistake: Some(mistake), ..correct() }
}

fn tested(job: Job, servers: usize) -> linked::Results {
    // Without jitter, no virtual time would pass in a loop that spins on a refused connection.
    let spins = [job.mistake, job.second_mistake].contains(&Some(Mistake::Spins));
    let load = Load { jitter: if spins { MS } else { 0 }, ..Load::default() };
    played(&Program::of_job(job, servers, load), servers)
}

fn played(
    program: &impl linked::Player<Error = serde_json::Error>,
    servers: usize,
) -> linked::Results {
    let options = linked::Options {
        task: linked::Task::Scenarios,
        keys: Vec::new(),
        allowed: Vec::new(),
        command: String::new(),
        work: None,
        patience: 3 * SECOND,
        servers,
        jobs: 3,
        service_time: None,
        timeout: 300 * SECOND,
        harness: linked::Harness::default(),
        pose: None,
        fails_fast: false,
        plays_all_holds: false,
        has_virtual_time: false,
        growing: Default::default(),
    };
    linked::test(program, &options).unwrap()
}

pub(super) fn learned(job: Job, servers: usize, library: Library) -> Result<Learned, String> {
    learn(&tested(job, servers), library, &|hazard| Some(format!("{hazard}.toml")))
        .map_err(|(reason, _)| reason)
}

/// Asserts fields such as `stop=cancel,release`. An assumed value ends with `?`, and one that was not observed with `!`.
#[track_caller]
fn assert_fields(job: Job, servers: usize, expected: &str) {
    let Learned { text, fields, .. } = learned(job, servers, Library::Custom).unwrap();
    let fields = Vec::from_iter(fields.iter().map(|it| {
        let mark = match it.basis {
            Basis::Observed => "",
            Basis::Assumed => "?",
            Basis::NotObserved => "!",
        };
        let name = it.field.rsplit('.').next().unwrap();
        format!("{name}={}{mark}", it.value.replace(['"', ' ', '[', ']'], ""))
    }));
    let missing = Vec::from_iter(
        expected.split_whitespace().filter(|it| !fields.contains(&(*it).to_owned())),
    );
    assert!(missing.is_empty(), "{missing:?} with {:?}:\n{text}", job.mistake);
}

#[test]
#[ignore = "slow"]
fn a_correct_job_gets_the_safe_values_but_its_join_and_timeouts_are_only_assumed() {
    let fields = "nodes=1 ttl=2s renew_every=500ms work_ends=at_expiry? on_failure=continue
        token=unique? acquire=set_nx_px renewal=compare release=compare cancel=waits
        retries=none cleanup=each_try late_reply=rejected renewal_releases=never on_disconnect=fail
        stop=cancel,join,release? command=never? acquire=never?";
    assert_fields(correct(), 1, fields);
}

#[test]
#[ignore = "slow"]
fn each_mistake_in_a_command_shows_in_its_field() {
    for (mistake, fields) in [
        (Mistake::PlainDel, "release=del"),
        (Mistake::GetThenDel, "release=get_then_del"),
        (Mistake::ConstantToken, "token=constant release=del!"),
        (Mistake::BlindExpire, "renewal=expire"),
        (Mistake::Recreates, "renewal=acquire_again"),
        (Mistake::SeparateTtl, "acquire=setnx_then_expire"),
    ] {
        assert_fields(with(mistake), 1, fields);
    }
}

#[test]
#[ignore = "slow"]
fn tries_and_their_clean_ups_are_observed() {
    assert_fields(with(Mistake::ReusesToken), 1, "retries=acquire cleanup=each_try");
    assert_fields(with(Mistake::NoCleanup), 1, "retries=none cleanup=none");
    assert_fields(with(Mistake::CountsFromReply), 1, "late_reply=accepted");
}

#[test]
#[ignore = "slow"]
fn work_without_a_lease_never_counts_as_ending_at_the_expiry() {
    for (mistake, fields) in [
        (Mistake::NeverChecks, "work_ends=never"),
        (Mistake::IgnoresRefusal, "work_ends=never"),
        (Mistake::WorksAnyway, "work_ends=never"),
        (Mistake::TrustsErrors, "work_ends=never"),
        (Mistake::NoDeadline, "work_ends=on_failure work_during_renewal=runs"),
        (Mistake::ChecksBatches, "work_ends=on_failure"),
    ] {
        assert_fields(with(mistake), 1, fields);
    }
}

#[test]
#[ignore = "slow"]
fn a_short_timeout_is_not_taken_for_a_deadline() {
    let job = Job { timeout: 200 * MS, stops_at_error: true, ..with(Mistake::NoDeadline) };
    assert_fields(job, 1, "work_ends=at_expiry?");
}

#[test]
#[ignore = "slow"]
fn unseen_or_fenced_work_gets_the_unsafe_value() {
    assert_fields(Job { is_silent: true, ..correct() }, 1, "work_ends=never!");
    let fenced = learned(Job { is_fenced: true, ..correct() }, 1, Library::Custom).unwrap();
    assert!(fenced.text.contains("\nwork_ends = \"never\""), "{}", fenced.text);
}

#[test]
#[ignore = "slow"]
fn a_stop_that_does_not_await_its_renewal_is_observed() {
    assert_fields(
        with(Mistake::Unjoined),
        1,
        "stop=cancel,release reports_loss=always connection=pool",
    );
    assert_fields(Job { cancels_renewal: true, ..correct() }, 1, "cancel=abandons");
}

#[test]
#[ignore = "slow"]
fn a_join_with_a_timeout_is_a_sleep_unless_the_renewal_times_out_first() {
    let caller = Caller { join_timeout: Some(2 * SECOND), ..Caller::default() };
    assert_fields(Job { caller, ..correct() }, 1, "stop=cancel,sleep,release sleep=2s");
    assert_fields(Job { caller, timeout: 1_200 * MS, ..correct() }, 1, "stop=cancel,join,release?");
}

#[test]
#[ignore = "slow"]
fn no_join_is_assumed_if_its_hazard_is_in_doubt() {
    let mut results = tested(correct(), 1);
    let stop = |results: &linked::Results| {
        let fields = learn(results, Library::Custom, &|_| None).unwrap().fields;
        let stop = fields.into_iter().find(|it| it.field == "lifecycle.stop").unwrap();
        (stop.value.contains("join"), stop.basis)
    };
    assert_eq!(stop(&results), (true, Basis::Assumed));
    let hazard = (linked::Hazard::RenewalAfterOwnRelease, linked::Scope::Program);
    results.outcomes.get_mut(&hazard).unwrap().is_in_doubt = true;
    assert_eq!(stop(&results), (false, Basis::NotObserved));
}

#[test]
#[ignore = "slow"]
fn a_release_before_the_work_is_told_shows_although_its_reply_is_fast() {
    let caller = Caller { releases_in_renewer: true, ..Caller::default() };
    let stops = Job { stops_at_error: true, ..correct() };
    for servers in [1, 3] {
        assert_fields(Job { caller, ..stops }, servers, "renewal_releases=on_failure");
        assert_fields(stops, servers, "renewal_releases=never");
    }
    assert_fields(Job { timeout: 60 * MS, ..stops }, 1, "renewal_releases=never?");
}

#[test]
#[ignore = "slow"]
fn a_retry_does_not_show_that_the_renewer_survives_a_failure() {
    let caller = Caller { retries_renewal: true, ..Caller::default() };
    assert_fields(Job { caller, stops_at_error: true, ..correct() }, 1, "on_failure=continue?");
}

#[test]
#[ignore = "slow"]
fn short_timeouts_are_measured() {
    let job = Job { timeout: 300 * MS, stops_at_error: true, ..correct() };
    assert_fields(job, 1, "command=300ms acquire=300ms on_failure=stop");
}

#[test]
#[ignore = "slow"]
fn a_redlock_shows_whose_replies_it_awaits() {
    assert_fields(
        correct(),
        4,
        "nodes=4 acquire_waits_for=all renewal_waits_for=all tied_vote=fails",
    );
}

#[test]
#[ignore = "slow"]
fn a_library_keeps_its_own_calls_unless_the_program_refutes_them() {
    let text = learned(with(Mistake::Unjoined), 1, Library::GoRedsync).unwrap().text;
    assert!(
        text.contains(r#"stop = ["cancel", "release"]"#) && !text.contains("[calls]"),
        "{text}"
    );
    let reason = learned(with(Mistake::PlainDel), 1, Library::GoRedsync).unwrap_err();
    assert!(reason.contains("deleted_by_anothers_release"), "{reason}");
}

/// A machine that stalls only in the runs that kill the program or refuse a request.
struct SometimesBusy {
    idle: Program,
    busy: Program,
}

impl linked::Player for SometimesBusy {
    type Error = serde_json::Error;

    fn play(
        &self,
        order: &linked::Order,
        started: &mut dyn FnMut(),
    ) -> serde_json::Result<linked::Log> {
        let own: crate::Order = serde_json::from_str(&serde_json::to_string(order)?)?;
        let has = |fault| own.play.as_ref().is_some_and(|play| play.plan.has(fault));
        let is_busy = has(crate::Fault::Kill) || has(crate::Fault::Refusal);
        linked::Player::play(if is_busy { &self.busy } else { &self.idle }, order, started)
    }

    fn show(&self, _: linked::Progress<'_>) {}
}

#[test]
#[ignore = "slow"]
fn a_busy_machine_is_named_and_does_not_change_what_the_commands_show() {
    let load = Load { stalls_every: Some(10 * MS), longest_stall: 200 * MS, ..Load::default() };
    let [idle, busy] = [Load::default(), load].map(|load| Program::of_job(correct(), 1, load));
    let mut results = played(&SometimesBusy { idle, busy }, 1);
    assert!(results.spoilt_experiments > 0);
    results.outcomes.retain(|(hazard, _), _| *hazard != linked::Hazard::NoTtl);
    assert!(
        learn(&results, Library::Custom, &|_| None)
            .unwrap()
            .text
            .contains("\nacquire = \"set_nx_px\"")
    );
}

#[test]
#[ignore = "slow"]
fn an_error_that_no_field_states_stays_in_the_file() {
    let text = learned(with(Mistake::OnlyEvalsha), 1, Library::Custom).unwrap().text;
    assert!(text.contains("\nfound = [\"needs_script_cache\"]"), "{text}");
    assert!(text.parse::<Description>().unwrap().has_uncovered_claims());
}

#[test]
fn a_file_can_list_every_hazard() {
    let names = Vec::from_iter(linked::Hazard::iter().map(|hazard| hazard.name()));
    let text = format!("library = 'custom'\nttl = '8s'\nfound = {names:?}");
    assert!(text.parse::<Description>().unwrap().has_uncovered_claims());
}

#[test]
#[ignore = "slow"]
fn a_renewer_that_only_a_refusal_stops_gets_both_fields() {
    assert_fields(with(Mistake::RenewerQuits), 1, "on_failure=stop on_error=quit");
}

#[test]
#[ignore = "slow"]
fn a_leader_that_never_releases_has_no_observed_stop() {
    let caller = Caller { keeps_key: true, ..Caller::default() };
    assert_fields(
        Job { caller, ..correct() },
        1,
        "stop=cancel,release! release=del! token=unique? renewal=compare",
    );
}

#[test]
#[ignore = "slow"]
fn what_the_model_takes_for_granted_is_assumed_unless_a_cell_has_shown_it() {
    let short = Job { renews: false, steps: 10, ..correct() };
    assert_fields(Job { is_silent: true, ..short }, 3, "nodes=3?");
    assert_fields(short, 1, "work_ends=at_expiry");
    assert_fields(Job { timeout: 600 * MS, ..short }, 1, "work_ends=at_expiry?");
}
