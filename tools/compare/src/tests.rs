use leasehold_model::description::{Library, template};
use leasehold_model::verdict::Violation;
use leasehold_program_tester::{
    self as tester, Hazard, Lock, Outcome, Plan, Scope, Verdict as Seen,
};
use leasehold_world::Property;
use strum::{IntoEnumIterator, VariantArray};

use super::*;

const FIXED: &str = r#"library = "go-redsync"
ttl = "2s"
renew_every = "500ms"
[lifecycle]
stop = [
    "cancel", "join", # then
    "release",
]
on_failure = "continue"
work_ends = "at_expiry"
[options]
tries = 1
"#;

const STOP: &str = "lifecycle.stop";
const WORK_ENDS: &str = "lifecycle.work_ends";

/// A description that has passed, and a program with its durations in which every hazard is clean.
struct Case {
    file: DescriptionFile,
    checked: Verdict,
    tested: Results,
}

fn outcome(verdict: Seen, reason: &str) -> Outcome {
    Outcome {
        verdict,
        reason: reason.to_owned(),
        hint: String::new(),
        is_due_to_work_regex: false,
        is_out_of_reach: false,
        is_for_other_test: false,
        is_in_doubt: false,
        finding: None,
        timeline: None,
    }
}

fn found(hazard: Hazard, faults: &str, text: &str) -> Outcome {
    let steps = faults.split(", ").map(|step| step.parse().unwrap()).collect();
    let finding = tester::Finding {
        play: None,
        lock: 0,
        plan: Plan { steps, ..Plan::default() },
        text: text.to_owned(),
        timeline: tester::Timeline::default(),
        remedy: String::new(),
        severity: hazard.severity(),
        is_allowed: false,
        form: tester::Form::Usual,
    };
    Outcome { finding: Some(Box::new(finding)), ..outcome(Seen::Found, text) }
}

impl Case {
    fn new(text: &str) -> Case {
        let file = DescriptionFile::new(text.parse().unwrap(), text);
        let settings = file.description.scope.settings();
        let mut lock = Lock::default();
        lock.is_chosen = true;
        lock.nodes = (0..settings.nodes.into()).collect();
        lock.ttl = Some(settings.ttl);
        lock.interval = Some(settings.renew_every + 9_000);
        let mut tested = Results::default();
        tested.profile.locks.push(lock);
        let clean = |hazard: Hazard| ((hazard, Scope::Program), outcome(Seen::Clean, ""));
        tested.outcomes.extend(Hazard::iter().map(clean));
        Case { file, checked: Verdict::default(), tested }
    }

    fn with(mut self, hazard: Hazard, outcome: Outcome) -> Case {
        self.tested.outcomes.insert((hazard, Scope::Program), outcome);
        self
    }

    fn finds(self, hazard: Hazard, faults: &str) -> Case {
        self.with(hazard, found(hazard, faults, ""))
    }

    fn violates(mut self, property: Property) -> Case {
        let description = &self.file.description;
        self.checked.add(Violation::new(property, None, &description.scope, &description.policy));
        self
    }

    fn compare(&self) -> Comparison {
        compare(&self.file, &self.checked, &self.tested)
    }

    fn relation(&self) -> Relation {
        self.compare().findings[0].relation
    }

    fn names(&self, standing: Standing) -> Vec<String> {
        self.compare().fields_with(standing).map(|field| field.name.clone()).collect()
    }

    fn field(&self, name: &str) -> Field {
        self.compare().fields.into_iter().find(|field| field.name == name).unwrap()
    }
}

#[test]
fn clean_hazards_observe_only_the_fields_that_they_could_refute() {
    let case = Case::new(FIXED);
    let by_default = ["nodes", "options.set_nx_on_extend"];
    let written = ["ttl", "renew_every", STOP, WORK_ENDS, "options.tries"];
    assert_eq!(case.names(Standing::Observed), [&written[..], &by_default].concat());
    assert_eq!(case.names(Standing::NotObservable), ["library", "lifecycle.on_failure"]);
    assert!(case.field(STOP).reason.contains("a join with a longer timeout"));
}

#[test]
fn a_finding_that_check_rules_out_names_its_field() {
    let stray = Hazard::RenewalAfterOwnRelease;
    let stop = Case::new(FIXED).finds(stray, "short_stall work#9, hold renew#1").field(STOP);
    assert_eq!((stop.standing, stop.line), (Standing::Contradicted, 5));
    assert_eq!(stop.value.unwrap(), r#"["cancel", "join", "release"]"#);

    let custom = "library = 'custom'\nttl = '2s'";
    let unrenewed = "library = 'redis-py'\nttl = '2s'\nrenew_every = 'never'";
    let using = "library = 'rslock'\nttl = '2s'";
    let pattern = "library = 'redis-py'\nttl = '2s'\nlifecycle = 'sleep'";
    for (text, hazard, faults, field) in [
        (FIXED, Hazard::WorksAfterExpiry, "partition renew#1", WORK_ENDS),
        (FIXED, Hazard::StartsAfterExpiry, "reply_delay acquire#1", WORK_ENDS),
        (FIXED, Hazard::DeletedByLateCleanup, "busy acquire#1, late cleanup#1", "options.tries"),
        (FIXED, Hazard::RenewalRecreatesKey, "amnesia renew#1", "options.set_nx_on_extend"),
        (FIXED, Hazard::DeletedByAnothersRelease, "steal release#1", "library"),
        (custom, Hazard::DeletedByAnothersRelease, "pause work#1", "options.release"),
        (custom, Hazard::NoTtl, "kill acquire#1", "options.acquire"),
        (custom, Hazard::WorksAfterExpiry, "partition renew#1", WORK_ENDS),
        (unrenewed, stray, "hold renew#1", "renew_every"),
        (using, stray, "hold renew#1", "library"),
        (using, Hazard::WorksAfterExpiry, "partition renew#1", "library"),
        (pattern, stray, "hold renew#1", "lifecycle"),
    ] {
        let case = Case::new(text).finds(hazard, faults);
        assert_eq!(case.names(Standing::Contradicted), [field], "{hazard} in {text}");
    }
}

#[test]
fn an_allowed_hazard_still_contradicts_but_one_that_was_seen_once_does_not() {
    let hazard = Hazard::WorksAfterExpiry;
    let seen = found(hazard, "partition renew#1", "");
    let mut case = Case::new(FIXED);
    case.tested.outcomes.insert((hazard, Scope::AllowedLocks), seen.clone());
    assert_eq!(case.relation(), Relation::Contradicts);

    let once = Case::new(FIXED).with(hazard, Outcome { verdict: Seen::Inconclusive, ..seen });
    assert_eq!(once.names(Standing::NotObserved), [WORK_ENDS]);
    assert!(once.compare().findings.is_empty());
}

#[test]
fn a_finding_needs_faults_that_the_file_has() {
    let paused = |text: &str| Case::new(text).finds(Hazard::WorksAfterPause, "pause work#1");
    let accepted = format!("properties.allow = ['works_after_pause']\n{FIXED}");
    assert_eq!(paused(&accepted).relation(), Relation::NotCovered);
    assert_eq!(paused(&accepted).names(Standing::NotObserved), [WORK_ENDS]);
    assert_eq!(paused(FIXED).relation(), Relation::Contradicts);
    for (hazard, faults) in [
        (Hazard::WorksAfterRefusedRenewal, "amnesia renew#1"),
        (Hazard::TwoHolders, "term work#1"),
        (Hazard::ReleaseFailsJob, "reply_loss release#1"),
    ] {
        assert_eq!(Case::new(FIXED).finds(hazard, faults).relation(), Relation::NotCovered);
    }
}

#[test]
fn a_violation_that_the_file_accepts_is_not_ruled_out() {
    let text = FIXED.replace("at_expiry", "never") + "[properties]\nallow = ['works_after_expiry']";
    let case = Case::new(&text).violates(Property::WorkExclusion);
    assert_eq!(case.field(WORK_ENDS).standing, Standing::NotObservable);
    let finding = case.finds(Hazard::WorksAfterExpiry, "partition renew#1").compare().findings;
    assert_eq!(finding[0].relation, Relation::Predicted);
    assert_eq!(finding[0].confirmed, ["works_after_expiry"]);
}

#[test]
fn a_renewal_that_stores_the_key_has_other_properties_than_a_complaint() {
    let stray = Hazard::RenewalAfterOwnRelease;
    let relation = |form| {
        let mut seen = found(stray, "hold renew#1", "");
        seen.finding.as_mut().unwrap().form = form;
        Case::new(FIXED).violates(Property::NoZombie).with(stray, seen).relation()
    };
    assert_eq!(relation(tester::Form::StoresKey), Relation::Predicted);
    assert_eq!(relation(tester::Form::Usual), Relation::Contradicts);
}

#[test]
fn work_that_ends_at_its_old_deadline_contradicts_no_description() {
    let hazard = Hazard::WorksAfterRefusedRenewal;
    let mut seen = found(hazard, "steal renew#1", "");
    assert_eq!(Case::new(FIXED).with(hazard, seen.clone()).relation(), Relation::Contradicts);
    seen.finding.as_mut().unwrap().form = tester::Form::WithinLease;
    assert_eq!(Case::new(FIXED).with(hazard, seen).relation(), Relation::NotCovered);
}

#[test]
fn only_a_check_that_has_passed_rules_anything_out() {
    let case = || Case::new(FIXED).finds(Hazard::RenewalAfterOwnRelease, "hold renew#1");
    let (mut truncated, mut idle) = (case(), case());
    truncated.checked.truncated = true;
    idle.checked.unchecked.push("no client acquired the lock".to_owned());
    for case in [truncated, idle, case().violates(Property::WorkExclusion)] {
        assert_eq!(case.relation(), Relation::Undecided);
        assert_eq!(case.names(Standing::Observed), ["ttl", "renew_every", "nodes"]);
    }
}

#[test]
fn a_late_grant_under_a_shorter_ttl_does_not_refute_a_timeout() {
    let mut case = Case::new("library = 'redisson'\nttl = '30s'")
        .finds(Hazard::StartsAfterExpiry, "reply_delay acquire#1");
    assert_eq!(case.names(Standing::Contradicted), ["timeouts.acquire"]);
    case.tested.profile.locks[0].ttl = Some(2_000_000);
    assert_eq!(case.relation(), Relation::Undecided);
}

#[test]
fn a_field_is_not_observed_without_a_run_that_would_have_refuted_it() {
    let stray = Hazard::RenewalAfterOwnRelease;
    let with = |verdict, reason| Case::new(FIXED).with(stray, outcome(verdict, reason));
    let mut interrupted = Case::new(FIXED);
    interrupted.tested.is_interrupted = true;
    let mut replay = Case::new(FIXED);
    replay.tested.outcomes = [((stray, Scope::Plan(0)), outcome(Seen::Clean, ""))].into();
    for (case, reason) in [
        (with(Seen::NotChecked, "too short"), "is not checked"),
        (with(Seen::NotApplicable, "never released"), "no hazard"),
        (with(Seen::Clean, "no complaint was seen"), "no complaint"),
        (interrupted, "interrupted"),
        (replay, "replay"),
    ] {
        let stop = case.field(STOP);
        assert!(stop.standing == Standing::NotObserved && stop.reason.contains(reason), "{stop:?}");
    }
    let unfit = |case: Case, hazard| case.with(hazard, outcome(Seen::NotApplicable, ""));
    let only_start = Hazard::WORK_AFTER_LOSS.into_iter().fold(Case::new(FIXED), unfit);
    assert_eq!(only_start.names(Standing::NotObserved), [WORK_ENDS]);
}

#[test]
fn other_numbers_differ_and_unknown_ones_are_not_observed() {
    let mut case = Case::new(FIXED);
    let lock = &mut case.tested.profile.locks[0];
    lock.nodes = [0].into();
    lock.ttl = Some(1_001_000);
    lock.interval = Some(250_000);
    assert_eq!(case.names(Standing::Differs), ["ttl", "renew_every", "nodes"]);
    assert_eq!(case.field("ttl").reason, "2s in the file, 1s in the program");

    case.tested.profile.locks[0].interval = None;
    assert_eq!(case.field("renew_every").standing, Standing::NotObserved);
    let case = case.with(Hazard::RenewsAnothersLock, outcome(Seen::NotApplicable, ""));
    assert_eq!(case.field("renew_every").reason, "500ms in the file, never in the program");
}

#[test]
fn every_contradiction_has_a_field_and_check_never_rules_out_what_it_reports() {
    for &library in Library::VARIANTS {
        let text = template(library);
        for hazard in Hazard::iter() {
            let case = Case::new(&text).finds(hazard, "steal acquire#1");
            let Ok(rule) = rules::rule(hazard, tester::Form::Usual, &case.file) else {
                continue;
            };
            assert_eq!(case.names(Standing::Contradicted).len(), 1, "{hazard} in {text}");
            let other_form = rules::rule(hazard, tester::Form::StoresKey, &case.file).unwrap();
            let known: Vec<Property> = rule.properties().chain(other_form.properties()).collect();
            for &property in Property::VARIANTS {
                let is_namesake = property.failures().contains(&hazard.failure());
                assert!(!is_namesake || known.contains(&property), "{hazard}: {property:?}");
            }
        }
    }
}

/// `check` fails a file whose list `found` has an error that no field can state, so the two must agree on those.
#[test]
fn an_error_is_known_to_check_if_no_field_is_suspected_of_it() {
    let text = "library = 'custom'\nttl = '8s'\nlifecycle.work_ends = 'never'\n";
    let file = DescriptionFile::new(text.parse().unwrap(), text);
    for hazard in Hazard::iter() {
        let rule = rules::rule(hazard, tester::Form::Usual, &file);
        let has_field =
            rule.is_ok_and(|rule| !rule.confirms.is_empty() || rule.suspects != [rules::LIBRARY]);
        let listing: leasehold_model::description::Description =
            format!("{text}found = ['{}']", hazard.name()).parse().unwrap();
        assert_eq!(listing.known_errors().is_empty(), has_field, "{}", hazard.name());
    }
}
