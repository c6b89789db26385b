//! Measures `test` on mistakes that nobody has chosen: each [`Mutant`] of the simulated job. Three laws must hold:
//!
//! 1. A mutant that random faults make fail does not pass, unless its overlap is too short to be seen. In virtual time,
//!    only a single step is.
//! 2. Each finding has really happened in its run.
//! 3. No verdict depends on the order in which a program lists its servers.
//!
//! With `TEST_SIZE=large`, `MUTANTS=TEXT` runs only the cases whose lines begin with this expression, and shows
//! the runs of a single one.

use std::collections::BTreeMap;

use leasehold_test_size::{share, sized};
use regex::Regex;

use super::Program;
use super::caller::Caller;
use super::decisions::{Call, Check, Decision, Mutant, Place, Quorum};
use super::job::Job;
use super::machine::Load;
use super::random_faults::{COPIES, RandomFaults};
use super::seeds::story;
use super::truth::{Fact, Truth};
use super::world::World;
use crate::campaign::parallel::{IS_SINGLE_THREADED, in_parallel};
use crate::log::{MS, Micros};
use crate::oracles::judgement::judge;
use crate::{Conclusion, Harness, Hazard, Headline, Order, Plan, Play, Policy, Profile, Verdict};

/// The manual promises to see late work that lasts for about half a second. That is so many steps of this job.
const VISIBLE_STEPS: usize = 6;
/// In virtual time, only the step in flight is excused.
const VISIBLE_STEPS_IN_VIRTUAL_TIME: usize = 2;
/// So many runs with one random fault, and as many with three, decide whether a mutant is faulty.
const SEEDS: u64 = 150;

/// What random faults do to a mutant. The worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Harm {
    Overlap,
    Stuck,
    /// Either of the above, but only after several faults.
    AfterSeveralFaults,
    ShortOverlap,
    NoneFound,
}

/// What `test` says about a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Judged {
    Fails,
    /// The test passes, with the warning `never_recovers`. A long backoff would look the same, so that is no error.
    WarnsOfStop,
    Undecided,
    Passes,
}

#[derive(Clone, Copy)]
struct Case {
    mutant: Mutant,
    servers: usize,
    has_virtual_time: bool,
}

impl Case {
    fn new(mutant: Mutant, servers: usize) -> Case {
        Case { mutant, servers, has_virtual_time: false }
    }

    /// Counting is tested on three servers. So is all else, unless it is limited to a part of the program.
    fn all() -> Vec<Case> {
        let cases = Mutant::all()
            .into_iter()
            .flat_map(|mutant| [1, 3].map(|servers| Case::new(mutant, servers)))
            .flat_map(|case| [case, Case { has_virtual_time: true, ..case }]);
        let is_needed = |Case { mutant, servers, .. }: &Case| match servers {
            1 => !mutant.needs_majority(),
            _ => mutant.needs_majority() || mutant.place == Place::Everywhere,
        };
        cases.filter(is_needed).collect()
    }

    fn name(&self) -> String {
        let clock = if self.has_virtual_time { "virtual" } else { "real" };
        format!("{clock} {} {:?} {:?}", self.servers, self.mutant.place, self.mutant.decision)
    }

    /// Each phase lasts for twice the TTL, as the manual asks.
    fn job(&self) -> Job {
        Job {
            mutant: Some(self.mutant),
            steps: 40 * self.mutant.phases(),
            timeout: 900 * MS,
            tries_once: false,
            ..super::recovery::job(Caller::default())
        }
    }

    fn program(&self) -> Program {
        Program::of_job(self.job(), self.servers, Load { jitter: MS, ..Load::default() })
            .with(|program| program.options.has_virtual_time = self.has_virtual_time)
    }

    fn harm(&self, seeds: u64) -> Harm {
        let program = self.program();
        let plan = Plan { others: COPIES - 1, ..Plan::default() };
        let order = Order {
            play: Some(Play::new(&Profile::default(), 0, plan)),
            length: None,
            timeout: program.options.timeout,
            keeps_traffic: false,
            harness: Harness::default(),
            is_first: false,
            timeout_grows: false,
            pose: None,
        };
        let time = (self.mutant.jobs() * self.job().steps) as Micros * self.job().pace;
        let visible =
            if self.has_virtual_time { VISIBLE_STEPS_IN_VIRTUAL_TIME } else { VISIBLE_STEPS };
        let mut worst = Harm::NoneFound;
        for (count, seed) in
            [1, 3].into_iter().flat_map(|count| (0..seeds).map(move |seed| (count, seed)))
        {
            let faults = RandomFaults::new(seed, count, self.servers, time);
            let (_, truth) = World::play(&program, &order, Box::new(faults), seed as usize);
            let harm = match truth.overlap() {
                steps if steps >= visible => Harm::Overlap,
                _ if truth.facts.contains(&Fact::Stuck) => Harm::Stuck,
                0 => Harm::NoneFound,
                _ => Harm::ShortOverlap,
            };
            if harm <= Harm::Stuck {
                return if count == 1 { harm } else { Harm::AfterSeveralFaults };
            }
            worst = worst.min(harm);
        }
        worst
    }

    /// The result of a whole test, and each hazard that it has found with whether that has happened.
    fn test(&self, shows_runs: bool) -> (Judged, Vec<(Hazard, bool)>) {
        IS_SINGLE_THREADED.set(true);
        let program = self.program();
        let results = crate::test(&program, &program.options).unwrap();
        let (runs, truths) =
            (program.runs.into_inner().unwrap(), program.truths.into_inner().unwrap());
        let mut untrue = Vec::new();
        for ((order, log), truth) in runs.iter().zip(&truths) {
            let Some(judgement) = order.play.as_ref().map(|play| judge(play, log)) else {
                continue;
            };
            let hazards = Vec::from_iter(judgement.findings.iter().map(|(hazard, _)| *hazard));
            if shows_runs {
                println!(
                    "{}",
                    story(
                        order,
                        log,
                        &format!("{:?} {hazards:?} {:?}", judgement.void, truth.facts)
                    )
                );
            }
            untrue.extend(hazards.into_iter().filter(|hazard| !has_happened(*hazard, truth)));
        }
        let is_true =
            |hazard| !untrue.contains(&hazard) && truths.iter().any(|it| has_happened(hazard, it));
        let found = results.outcomes.iter().filter(|(_, it)| it.verdict == Verdict::Found);
        let found = Vec::from_iter(found.map(|((hazard, _), _)| (*hazard, is_true(*hazard))));
        let judged = match Conclusion::of(&results, Policy::default(), None).headline {
            Headline::Failed => Judged::Fails,
            _ if found.contains(&(Hazard::NeverRecovers, true)) => Judged::WarnsOfStop,
            Headline::Passed => Judged::Passes,
            Headline::NothingChecked
            | Headline::Inconclusive
            | Headline::Interrupted
            | Headline::PartlyChecked => Judged::Undecided,
        };
        (judged, found)
    }
}

/// Whether the true state of a run bears a finding out. No mutant can have a hazard that is not listed here.
fn has_happened(hazard: Hazard, truth: &Truth) -> bool {
    use Hazard::*;
    let evidence: [(&[Hazard], Fact); 11] = [
        (&Hazard::WORK_AFTER_LOSS, Fact::WorkWithoutKey),
        (&[StartsAfterExpiry, WorksAfterDenial, FailsOpen, TwoHolders], Fact::WorkWithoutKey),
        (&[DeletedByAnothersRelease, DeletedByLateCleanup], Fact::DeletedOthersKey),
        (&[RenewsAnothersLock], Fact::ChangedOthersKey),
        (&[RenewalAfterOwnRelease, RenewerNeverStops], Fact::RenewalAfterRelease),
        (&[RenewalRecreatesKey], Fact::RenewalStoredKey),
        (&[NoTtl], Fact::KeyWithoutTtl),
        (&[BlockedByOwnKey], Fact::DeniedByOwnKey),
        (&[NeedsAllNodes, WaitsForAllNodes], Fact::MajorityIgnored),
        (&[ReleaseFailsJob], Fact::FailedRelease),
        (&[NeverRecovers, BlockedByOwnKey], Fact::Stuck),
    ];
    evidence.iter().any(|(hazards, fact)| hazards.contains(&hazard) && truth.facts.contains(fact))
}

fn check_laws(mut cases: Vec<Case>) {
    let chosen =
        std::env::var("MUTANTS").ok().map(|text| Regex::new(&format!("^({text})")).unwrap());
    cases.retain(|case| chosen.as_ref().is_none_or(|it| it.is_match(&case.name())));
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let tested = in_parallel(&cases, threads, |case| {
        let (harm, (judged, found)) = (case.harm(SEEDS), case.test(cases.len() == 1));
        let is_missed = match harm {
            Harm::Overlap => matches!(judged, Judged::Passes | Judged::WarnsOfStop),
            Harm::Stuck | Harm::AfterSeveralFaults => judged == Judged::Passes,
            Harm::ShortOverlap | Harm::NoneFound => false,
        };
        let line = format!("{} | {harm:?} | {judged:?} | {found:?}", case.name());
        println!("{line}");
        let is_lawful = !is_missed && found.iter().all(|(_, is_true)| *is_true);
        ((harm, judged), (!is_lawful).then_some(line))
    });
    let mut counts = BTreeMap::new();
    tested.iter().for_each(|(kind, _)| *counts.entry(*kind).or_insert(0) += 1);
    println!("{counts:?}");
    let failures = Vec::from_iter(tested.into_iter().filter_map(|(_, line)| line));
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
    // A search that found no harm, or a `test` that decided nothing, would keep both laws.
    assert!(chosen.is_some() || 6 * counts[&(Harm::Overlap, Judged::Fails)] > cases.len());
}

#[test]
#[ignore = "slow"]
fn the_unchanged_job_survives_the_random_faults_and_passes() {
    let places = [Place::Everywhere, Place::Phase(0), Place::LaterLease];
    let all = places.into_iter().flat_map(|place| [(place, 1), (place, 3)]);
    let seeds = sized(SEEDS / 5, SEEDS);
    for (place, servers) in all.take(sized(1, usize::MAX)) {
        let decision = Decision::Checks(Check::DeadlineAndRefusal);
        let case =
            Case { has_virtual_time: true, ..Case::new(Mutant { decision, place }, servers) };
        assert_eq!(case.harm(seeds), Harm::NoneFound, "{}", case.name());
        assert_eq!(case.test(false), (Judged::Passes, Vec::new()), "{}", case.name());
    }
}

#[test]
#[ignore = "slow"]
fn no_faulty_mutant_passes_and_none_is_falsely_accused() {
    // Each needs another part of the table: a lasting error, a majority, the next lease, a later lease, and a late renewal.
    let sample = [
        "real 1 Everywhere After(Renew, Error, Trusts)",
        "real 3 Everywhere Counts(Renew, Lost, Abstains)",
        "real 1 Everywhere After(Renew, Error, QuitsForGood)",
        "real 1 LaterLease After(Acquire, Error, Trusts)",
        "virtual 1 LateRenewal After(Renew, Denied, Trusts)",
    ];
    let case = |name| Case::all().into_iter().find(|case| case.name() == name).unwrap();
    check_laws(share(Case::all()).unwrap_or_else(|| sample.map(case).into()));
}

/// A job asks its servers at once, so another order of its list only makes another server its favourite.
#[test]
#[ignore = "slow"]
fn no_verdict_depends_on_the_order_of_the_servers() {
    let quorums: [fn(usize) -> Quorum; 2] = [Quorum::MajorityOr, Quorum::Server];
    let all =
        quorums.into_iter().flat_map(|quorum| [Call::Acquire, Call::Renew].map(|it| (it, quorum)));
    for (call, quorum) in all.take(sized(1, usize::MAX)) {
        let [first, others @ ..] = [0, 1, 2].map(|favourite| {
            let decision = Decision::Needs(call, quorum(favourite));
            Case::new(Mutant { decision, place: Place::Everywhere }, 3).test(false)
        });
        assert_eq!(first.0, Judged::Fails, "{call:?}");
        assert_eq!(others, [first.clone(), first], "{call:?}");
    }
}
