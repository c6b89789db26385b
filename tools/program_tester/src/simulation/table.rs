//! The plans of the table of faults: each form does what it says, and a saved plan tells a mistake from its fix.

use std::sync::OnceLock;

use strum::VariantArray;

use super::Program;
use super::caller::Caller;
use super::decisions::{Call, Check, Decision, Mutant, Place, Quorum, Reaction, Start};
use super::experiments::{correct, learned};
use super::job::Job;
use super::link::Answer;
use super::machine::Load;
use crate::campaign::parallel::IS_SINGLE_THREADED;
use crate::campaign::slowness::ALONE;
use crate::log::{Events, Log, MS, SECOND};
use crate::{
    CellResult, Conclusion, Fault, Form, Hazard, Headline, Order, Player, Policy, Progress, Role,
    Step, Verdict,
};

fn replay(job: Job, servers: usize, hazard: Hazard, faults: &[&str]) -> Program {
    let plan = format!(
        "version = 6\nhazard = '{hazard}'\nnodes = {servers}\nlock = '*'\nfaults = {faults:?}"
    );
    Program::of_job(job, servers, Load { jitter: MS, ..Load::default() })
        .replaying(plan.parse().unwrap())
}

fn last_run(job: Job, servers: usize, faults: &[&str]) -> Log {
    IS_SINGLE_THREADED.set(true);
    let program = replay(job, servers, Hazard::WorksAfterExpiry, faults);
    crate::test(&program, &program.options).unwrap();
    program.runs.into_inner().unwrap().pop().unwrap().1
}

fn count(log: &Log, fault: Fault) -> usize {
    log.faults().filter(|(_, it, _)| *it == fault).count()
}

fn impatient() -> Job {
    Job { timeout: 900 * MS, ..correct() }
}

fn mutated(decision: Decision) -> Job {
    Job { mutant: Some(Mutant { decision, place: Place::Everywhere }), ..impatient() }
}

#[test]
#[ignore = "slow"]
fn each_fault_happens_at_each_point_that_a_plan_accepts() {
    let job = Job { steps: 8, ..impatient() };
    for role in [Role::Start, Role::Acquire, Role::Work, Role::Renew, Role::Release] {
        for &fault in Fault::VARIANTS {
            let step = Step::first(fault, role).to_string();
            if step.parse::<Step>().is_ok() {
                assert_eq!(count(&last_run(job, 1, &[&step]), fault), 1, "{step}");
            }
        }
    }
}

#[test]
fn a_step_with_each_stays_due_while_the_plan_goes_on() {
    assert!(count(&last_run(correct(), 1, &["short_stall work#each"]), Fault::ShortStall) > 5);
    let log = last_run(correct(), 1, &["refusal renew#each", "reset release#1"]);
    assert!(count(&log, Fault::Refusal) > 2 && count(&log, Fault::Reset) == 1);
}

#[test]
fn a_round_counts_once_also_at_the_servers_that_a_step_spares() {
    for first in ["reset renew#1 n0", "reset renew#1 n1", "reset renew#1 n2"] {
        let log = last_run(correct(), 3, &[first, "refusal renew#1"]);
        let next_round = log
            .faults()
            .filter(|(at, fault, _)| *fault == Fault::Refusal && (SECOND..1_100 * MS).contains(at));
        assert_eq!(next_round.count(), 3, "{first}");
    }
}

#[test]
fn a_brief_rival_takes_the_key_of_a_holder_too() {
    let log = last_run(correct(), 1, &["busy renew#1"]);
    assert!(log.lines().any(|(_, line)| line == "the lock is already taken"));
}

#[test]
fn only_a_reply_within_the_timeout_shows_a_lease_that_counts_from_it() {
    let hazard = Hazard::WorksAfterExpiry;
    let faulty = mutated(Decision::LeaseFrom(Call::Acquire, Start::Reply));
    let verdict =
        |job, slow| replay(job, 1, hazard, &[slow, "partition renew#1"]).outcome(hazard).verdict;
    assert_eq!(verdict(faulty, "slow_reply acquire#1"), Verdict::Clean);
    assert_eq!(verdict(faulty, "just_in_time acquire#1"), Verdict::Found);
    assert_eq!(verdict(impatient(), "just_in_time acquire#1"), Verdict::Clean);
}

#[test]
fn a_slow_release_tells_the_right_order_from_the_wrong_one() {
    let verdict = |reaction| {
        let job = mutated(Decision::After(Call::Renew, Answer::Error, reaction));
        replay(job, 1, Hazard::TwoHolders, &["refusal renew#1", "reply_delay release#1"])
            .outcome(Hazard::TwoHolders)
            .verdict
    };
    assert_eq!(
        [Reaction::Releases, Reaction::Deletes, Reaction::Stops].map(verdict),
        [Verdict::Found, Verdict::Found, Verdict::Clean]
    );
}

#[test]
#[ignore = "slow"]
fn a_job_that_goes_only_by_its_deadline_passes_with_one_warning() {
    let job = Job { steps: 40, ..mutated(Decision::Checks(Check::Deadline)) };
    let program = Program::of_job(job, 1, Load::default());
    let results = crate::test(&program, &program.options).unwrap();
    let outcome = &results.outcomes[&(Hazard::WorksAfterRefusedRenewal, crate::Scope::Program)];
    assert!(
        outcome.verdict == Verdict::Found && outcome.has_form(Form::WithinLease),
        "{outcome:?}"
    );
    assert_eq!(Conclusion::of(&results, Policy::default(), None).headline, Headline::Passed);
}

#[test]
fn a_lease_is_refused_only_once_no_majority_is_left() {
    let hazard = Hazard::WorksAfterRefusedRenewal;
    let job = Job { steps: 40, ..mutated(Decision::Checks(Check::Deadline)) };
    let verdict = |faults: &[&str]| replay(job, 3, hazard, faults).outcome(hazard).verdict;
    assert_eq!(verdict(&["steal renew#1 n0 n2"]), Verdict::Found);
    assert_eq!(verdict(&["steal renew#1 n0"]), Verdict::Clean);
    assert_eq!(verdict(&["steal renew#1 n0", "refusal renew#each n1"]), Verdict::Clean);
}

#[test]
fn a_long_hold_outlasts_a_join_with_a_timeout_but_must_meet_the_end_of_the_job() {
    let hazard = Hazard::RenewalAfterOwnRelease;
    let verdict = |job, step| replay(job, 1, hazard, &[step]).outcome(hazard).verdict;
    let faulty =
        Job { caller: Caller { join_timeout: Some(1_500 * MS), ..Caller::default() }, ..correct() };
    assert_eq!(verdict(faulty, "hold renew#8"), Verdict::Found);
    assert_eq!(verdict(correct(), "hold renew#8"), Verdict::Clean);
    assert_eq!(verdict(faulty, "long_hold renew#8"), Verdict::Found);
    assert_eq!(verdict(correct(), "long_hold renew#8"), Verdict::Clean);
    assert_eq!(verdict(impatient(), "long_hold renew#1"), Verdict::Inconclusive);
}

#[test]
fn a_renewal_that_times_out_before_the_release_does_not_satisfy_require_all() {
    let hazard = Hazard::RenewalAfterOwnRelease;
    let job = Job { timeout: 300 * MS, ..correct() };
    let outcome = replay(job, 1, hazard, &["hold renew#1"]).outcome(hazard);
    assert!(outcome.reason.contains("timed out") && !outcome.is_out_of_reach, "{outcome:?}");
}

#[test]
#[ignore = "slow"]
fn a_correct_redlock_is_played_in_each_cell_that_differs_from_no_fault() {
    let program = Program::of_job(Job { timeout: 300 * MS, ..correct() }, 3, Load::default());
    let table = crate::test(&program, &program.options).unwrap().table;
    // Each of its four rows has twelve further sets of servers.
    assert_eq!(table.len(), 4 * (crate::Answer::VARIANTS.len() * 3 + 12));
    for (cell, result) in table {
        let is_played = matches!(&result, CellResult::Played { hazards, .. } if hazards.is_empty());
        assert_eq!(
            is_played,
            (cell.role, cell.answer) != (Role::Acquire, crate::Answer::KeyMissing),
            "{cell:?} {result:?}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_learned_field_names_the_plan_that_shows_its_harm() {
    let job = mutated(Decision::After(Call::Renew, Answer::Error, Reaction::Releases));
    let text = learned(job, 1, leasehold_model::description::Library::Custom).unwrap().text;
    assert!(
        text.contains("--replay two_holders.toml` shows the harm\nrenewal_releases = \"on_error\""),
        "{text}"
    );
    assert!(text.contains("\nwork_ends = \"at_expiry\""), "{text}");
}

#[test]
fn a_majority_whose_grants_come_too_far_apart_is_late_and_no_error() {
    let hazard = Hazard::StartsAfterExpiry;
    let job = Job {
        ttl: SECOND,
        timeout: 30 * SECOND,
        ..mutated(Decision::LeaseFrom(Call::Acquire, Start::Reply))
    };
    assert_eq!(
        replay(job, 3, hazard, &["overdue acquire#1 n0", "refusal acquire#1 n1"])
            .outcome(hazard)
            .verdict,
        Verdict::Found
    );
}

#[test]
fn a_replay_passes_without_its_last_fault_only_if_that_follows_up_and_says_so() {
    let hazard = Hazard::WorksAfterExpiry;
    let outcome = |faults: [&str; 2]| replay(correct(), 1, hazard, &faults).outcome(hazard);
    for last in
        ["just_in_time arm#1", "refusal other#1", "partition cleanup#1", "scripts check#each"]
    {
        assert_eq!(outcome(["scripts acquire#1", last]).verdict, Verdict::Inconclusive, "{last}");
    }
    assert_eq!(outcome(["just_in_time acquire#1", "steal check#1"]).verdict, Verdict::Inconclusive);
    let fixed = outcome(["scripts acquire#1", "steal other#1"]);
    assert_eq!(fixed.verdict, Verdict::Clean);
    assert_eq!(fixed.reason, "the program sent no request for `steal other#1`");
}

#[test]
fn a_plan_that_was_saved_for_one_server_keeps_its_hazard_after_other_faults() {
    let hazard = Hazard::NeedsAllNodes;
    let faults = ["down acquire#1 n0", "down renew#1 n1"];
    assert_eq!(replay(correct(), 3, hazard, &faults).outcome(hazard).verdict, Verdict::Found);
}

#[test]
#[ignore = "slow"]
fn a_need_for_all_servers_is_found_only_if_it_recurs_alone() {
    struct Crowded([Program; 2], OnceLock<()>);
    impl Player for Crowded {
        type Error = ();
        fn play(&self, order: &Order, started: &mut dyn FnMut()) -> Result<Log, ()> {
            self.0[usize::from(self.1.get().is_some())].play(order, started)
        }
        fn show(&self, progress: Progress<'_>) {
            if let Progress::Phase(ALONE, _) = progress {
                self.1.get_or_init(|| ());
            }
        }
    }
    let needy = mutated(Decision::Needs(Call::Acquire, Quorum::All));
    for (alone, verdict) in [(needy, Verdict::Found), (impatient(), Verdict::Clean)] {
        let programs = [needy, alone].map(|job| Program::of_job(job, 3, Load::default()));
        let player = Crowded(programs, OnceLock::new());
        let results = crate::test(&player, &player.0[0].options).unwrap();
        assert_eq!(
            results.outcomes[&(Hazard::NeedsAllNodes, crate::Scope::Program)].verdict,
            verdict
        );
    }
}
