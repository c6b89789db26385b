//! Short logs for the tests of the oracles, such as `0 acquire, 100..900 work, 1000 release`.
//!
//! Each item has a time in milliseconds, or a range with an event every 100 ms. Then comes `b` if it is the second
//! copy's, and one of these:
//!
//! | item | meaning |
//! |---|---|
//! | `acquire`, `renew`, `release`, `cleanup` | correct requests on the key `job`, with a TTL of 2 s |
//! | `expire`, `set`, `del`, `clear` | two renewals, a release and a clean-up that do not compare the token |
//! | `work`, `print TEXT` | a step of work, and any other line |
//! | `steal renew#1` | a fault, as in a plan |
//! | `resume`, `flush` | a pause ends, the program empties its server |
//! | `stall`, `stall MS` | the machine has stalled for a second, or for this time |
//! | `read KEY`, `write KEY`, `update KEY` | a call on data; `KEY.1` is a field of a hash |
//! | `hold`, `hold long`, `unhold`, `hang_up`, `verify CODE` | in a schedule: its hold, a timeout, and the end of the run |
//! | `exit CODE` | the end of the run; otherwise it is cut off after its last item |
//!
//! A request may have `key=NAME`, `ttl=MS` or `ttl=none`, `token=none`, `sent=MS` and `replied=MS`. It is `futile` if
//! it changes nothing, `noscript` if it gets that error, and `abandoned` if its client has hung up.

use std::collections::{BTreeMap, BTreeSet};

use super::judgement::judge;
use super::requirements::{Aim, Program};
use crate::inference::{Hints, learn};
use crate::log::{
    Admission, Call, End, Entry, Event, Events, Held, HoldEnd, Key, KeyUse, Log, Logged, MS,
    Micros, NEVER, Operation, Request, SECOND, Scheduling, Stored, Token, Until, Verified, tokens,
};
use crate::profile::baseline::Baseline;
use crate::profile::play::Play;
use crate::profile::{Exclusion, Profile};
use crate::results::{Outcome, Verdict};
use crate::schedule::Target;
use crate::{Fault, Hazard, Plan, Role, Schedule, Step};

/// The undisturbed run of most tests.
const USUAL: &str = "0 acquire, 100..900 work, 550 renew, 1000 release, 1050 exit 0";
/// The token of a rival. That of a copy is its number.
const RIVAL: Token = 9;

/// A program and a hazard.
pub(crate) struct Case {
    hazard: Hazard,
    pub(super) profile: Profile,
    /// What the lock history has found in each run.
    pub(super) logged: Vec<Logged>,
    pub(super) schedule: Option<Schedule>,
}

impl Case {
    pub(crate) fn new(hazard: Hazard) -> Case {
        Case::learned(hazard, 1, USUAL)
    }

    /// A program with so many servers and this undisturbed run. Its lock keeps a second copy out.
    pub(super) fn learned(hazard: Hazard, servers: usize, undisturbed: &str) -> Case {
        Case::with_hints(hazard, Hints { servers, ..Hints::default() }, undisturbed)
    }

    /// The same, if lines after the release may be work.
    pub(super) fn with_copies(hazard: Hazard, undisturbed: &str) -> Case {
        Case::with_hints(
            hazard,
            Hints { servers: 1, has_copies: true, ..Hints::default() },
            undisturbed,
        )
    }

    fn with_hints(hazard: Hazard, hints: Hints<'_>, undisturbed: &str) -> Case {
        let log = Script::read(hints.servers, undisturbed).log;
        let hints = Hints { keys: &["*".to_owned()], patience: SECOND, ..hints };
        let mut profile = learn(&[log.clone(), log], hints, &BTreeSet::new());
        profile.locks[0].exclusion = Exclusion::Excluded;
        Case { hazard, profile, logged: Vec::new(), schedule: None }
    }

    /// A program that neither prints nor renews.
    pub(super) fn silent(hazard: Hazard) -> Case {
        Case::learned(hazard, 1, "0 acquire, 50 release")
    }

    /// A silent program that reads and writes `n` under its lock, in a schedule with a hold.
    pub(super) fn with_hold(hazard: Hazard) -> Case {
        let mut case =
            Case { schedule: Some(Schedule::hold(Target::Attempt, 0)), ..Case::silent(hazard) };
        let alone = Script::read(1, "0 acquire, 1 read n, 2 write n, 3 release").log;
        case.profile.baselines.fill(Baseline::new(&case.profile.locks, &alone, &alone));
        case.profile.locks[0].has_early_read = true;
        case
    }

    #[track_caller]
    pub(super) fn violated(&self, script: &str, text: &str) {
        self.assert(script, Verdict::Found, text);
    }

    #[track_caller]
    pub(super) fn held(&self, script: &str) {
        self.assert(script, Verdict::Clean, "");
    }

    #[track_caller]
    pub(super) fn unknown(&self, script: &str, reason: &str) {
        self.assert(script, Verdict::NotChecked, reason);
    }

    /// The property is unknown, because the run has not hit.
    #[track_caller]
    pub(super) fn missed(&self, script: &str) {
        self.assert(script, Verdict::Inconclusive, "");
    }

    #[track_caller]
    fn assert(&self, script: &str, verdict: Verdict, text: &str) {
        let (Ok(outcome) | Err(outcome)) = self.outcome(script);
        assert!(outcome.verdict == verdict && outcome.reason.contains(text), "{outcome:?}");
    }

    /// The remedy of this case's hazard.
    pub(super) fn remedy(&self, script: &str) -> String {
        self.judge(script)
            .findings
            .into_iter()
            .find(|(hazard, _)| *hazard == self.hazard)
            .unwrap()
            .1
            .remedy
    }

    /// The timeline of the first finding.
    pub(super) fn timeline(&self, script: &str) -> crate::Timeline {
        self.judge(script).findings.swap_remove(0).1.timeline
    }

    fn judge(&self, script: &str) -> super::judgement::Judgement {
        let (play, log) = self.played(script);
        judge(&play, &log)
    }

    /// The run of a script, and the play that has its faults.
    pub(crate) fn played(&self, script: &str) -> (Play, Log) {
        let (profile, hazard) = (&self.profile, self.hazard);
        let Script { mut log, steps, .. } = Script::read(profile.servers, script);
        log.logged.clone_from(&self.logged);
        let plan =
            Plan { skip: 0, steps, others: log.copy_count() - 1, schedule: self.schedule.clone() };
        (Play { wanted: vec![hazard], ..Play::new(profile, 0, plan) }, log)
    }

    fn outcome(&self, script: &str) -> Aim {
        let (profile, hazard) = (&self.profile, self.hazard);
        let usual =
            Program { profile, lock: &profile.locks[0], longest_ttl: 60 * SECOND }.aim(hazard)?;
        let mut judgement = self.judge(script);
        let finding = judgement.findings.iter().find(|(found, _)| *found == hazard);
        let caveat = judgement.caveats.pop().map(|(_, outcome)| outcome);
        Ok(match (finding, caveat) {
            (Some((_, finding)), _) => Outcome::new(Verdict::Found, &finding.text, ""),
            (None, Some(unknown)) if unknown.verdict != Verdict::Clean => unknown,
            _ if judgement.void.is_none() => usual,
            _ => Outcome::new(Verdict::Inconclusive, "", ""),
        })
    }
}

#[derive(Default)]
struct Script {
    log: Log,
    steps: Vec<Step>,
    /// The servers that are up. They all have the same keys.
    nodes: Vec<usize>,
    keys: BTreeMap<Key, Stored>,
    /// The fault that the next request with its role meets.
    due: Option<Step>,
}

fn micros(millis: &str) -> Micros {
    millis.parse::<Micros>().unwrap() * MS
}

fn stored(token: Token, expires: Micros) -> Stored {
    Stored { tokens: vec![token], content: token.into(), expires, is_deadline: false }
}

fn call(label: &str, key: &str, operation: Operation) -> Event {
    let (key, field) = key.split_once('.').unwrap_or((key, ""));
    let uses = vec![KeyUse {
        key: key.to_owned(),
        fields: field.parse().into_iter().collect(),
        operation,
    }];
    let access = crate::log::Access::to(
        crate::guesses::template::mask(key, '*'),
        operation != Operation::Read,
    );
    Event::Call(Box::new(Call { label: label.to_owned(), uses, access, ..Call::default() }))
}

impl Script {
    fn read(servers: usize, text: &str) -> Script {
        let mut items = Vec::new();
        for (time, item) in text.split(", ").map(|item| item.split_once(' ').unwrap()) {
            let (from, until) = time.split_once("..").unwrap_or((time, time));
            items.extend((micros(from)..=micros(until)).step_by(100_000).map(|at| (at, item)));
        }
        items.sort_by_key(|(at, _)| *at);
        let mut script = Script { nodes: (0..servers).collect(), ..Script::default() };
        script.log.end = End::CutOff;
        for (at, item) in items {
            let (copy, item) = item.strip_prefix("b ").map_or((0, item), |item| (1, item));
            let admitted = (copy >= script.log.copy_count()).then_some(Event::Admitted);
            let events = admitted.into_iter().chain(script.events(at, copy, item));
            script.log.entries.extend(events.map(|event| Entry { at, copy, event }));
            script.log.until = at;
        }
        script
    }

    fn events(&mut self, at: Micros, copy: usize, item: &str) -> Vec<Event> {
        vec![match item.split_once(' ').unwrap_or((item, "")) {
            _ if item.contains('#') => return self.fault(item.parse::<Step>().unwrap().of(copy)),
            ("work", _) => {
                Event::Line(format!("charging order {}", self.log.of_copy(copy).lines().count()))
            }
            ("print", text) => Event::Line(text.to_owned()),
            ("read", key) => call(item, key, Operation::Read),
            ("write", key) => call(item, key, Operation::Overwrite),
            ("update", key) => call(item, key, Operation::Update),
            ("hold", how) => {
                let until = if how == "long" { Until::WaitersGiveUp } else { Until::OthersHadLock };
                let held = Box::new(Held {
                    call: Call::default(),
                    is_reply: false,
                    until,
                    disturbance: None,
                });
                let began = Scheduling::Began { admission: Admission::Free, leader: 0 };
                return [began, Scheduling::Held(held), Scheduling::Reached]
                    .map(Event::Scheduled)
                    .to_vec();
            }
            ("unhold", _) => Event::Scheduled(Scheduling::HoldEnded(HoldEnd::Ended)),
            ("hang_up", _) => Event::GaveUp,
            ("verify", code) => {
                self.log.end = End::Decided;
                self.log.verified =
                    Some(Verified { code: code.parse().unwrap(), output: Vec::new() });
                Event::Exited(Some(0))
            }
            ("resume", _) => Event::Resumed,
            ("stall", "") => Event::Stalled(SECOND),
            ("stall", time) => Event::Stalled(micros(time)),
            ("flush", _) => Event::Flushed { node: 0, database: None },
            ("exit", code) => {
                self.log.end = End::Exited(code.parse().ok());
                Event::Exited(code.parse().ok())
            }
            (verb, options) => {
                let request = self.request(at, copy as Token, verb, options);
                let at_node = |&node| Event::Request(Box::new(Request { node, ..request.clone() }));
                return self.nodes.iter().map(at_node).collect();
            }
        }]
    }

    fn fault(&mut self, step: Step) -> Vec<Event> {
        let Step { fault, role, .. } = step;
        let key = || "job".to_owned();
        let mut events = vec![Event::Fault {
            request: None,
            step: self.steps.len(),
            fault,
            role,
            lock: 0,
            node: None,
            key: key(),
        }];
        if fault == Fault::Steal {
            self.keys.insert(key(), stored(RIVAL, 60 * SECOND));
            events.push(Event::Rival { node: 0, key: key(), database: 0 });
        } else if fault == Fault::Amnesia {
            self.keys.clear();
        } else if matches!(fault, Fault::Down | Fault::Partition) {
            self.nodes.retain(|node| !step.is_at(*node));
        }
        self.steps.push(step);
        self.due = Some(step);
        events
    }

    fn request(&mut self, at: Micros, token: Token, verb: &str, options: &str) -> Request {
        let option = |name: &str| options.split(' ').find_map(|word| word.strip_prefix(name));
        let key = option("key=").unwrap_or("job").to_owned();
        let ttl = option("ttl=").unwrap_or("2000");
        let own = stored(token, if ttl == "none" { NEVER } else { at + micros(ttl) });
        let before = self.keys.remove(&key).filter(|key| key.expires > at);
        let is_own = tokens(&before) == [token];
        let (role, applies, result) = match verb {
            "acquire" => (Role::Acquire, before.is_none(), Some(own)),
            "renew" => (Role::Renew, is_own, Some(own)),
            "set" => (Role::Renew, true, Some(own)),
            "expire" => (
                Role::Renew,
                true,
                before.clone().map(|key| Stored { expires: own.expires, ..key }),
            ),
            "release" => (Role::Release, is_own, None),
            "del" => (Role::Release, true, None),
            "clear" => (Role::Cleanup, true, None),
            "cleanup" => (Role::Cleanup, is_own, None),
            _ => panic!("{verb} is no item of a script"),
        };
        let applies = applies && option("futile").or(option("noscript")).is_none();
        let after = if applies { result } else { before.clone() };
        self.keys.extend(after.clone().map(|after| (key.clone(), after)));
        let fault = self.due.take_if(|step| step.role == role).map(|step| step.fault);
        Request {
            key,
            signature: verb.to_owned(),
            is_conditional: true,
            needs_cache: true,
            part: Some((0, role)),
            fault,
            token: option("token=none").is_none().then_some(token),
            before,
            after,
            dump: vec![1],
            arrived: option("sent=").map_or(at, micros),
            replied: Some(option("replied=").map_or(at, micros)),
            is_abandoned: fault == Some(Fault::ReplyLoss) || option("abandoned").is_some(),
            error: option("noscript").map(|_| "NOSCRIPT".to_owned()),
            ..Request::default()
        }
    }
}
