//! Faults that are stated by command and key, and so survive an edit of the test.

use super::draw::Lock;
use super::fault::{End, Fault, Injected, Kind, Trigger};
use super::limits::Limits;
use super::requests::{RequestKind, kinds};
use super::run::Outcome;
use super::search::Search;

/// An edit shifts the timing of a test, so a pin is played in so many seeds, starting with its own.
const SEEDS_PER_PIN: u64 = 12;

/// In each of those seeds, it is played at so many requests.
const REQUESTS_PER_SEED: usize = 4;

/// The faults of a failure. [`pin_text`](super::pin_text) has its stored form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pin {
    pub(super) seed: u64,
    pub(super) faults: Vec<PinnedFault>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PinnedFault {
    pub(super) kind: Kind,
    /// The request that starts its countdown. Without one, the start of its process does.
    pub(super) at: Option<Target>,
    pub(super) after_ms: u64,
    /// `None` for the sender of the request.
    pub(super) process: Option<usize>,
    pub(super) nodes: Vec<usize>,
    /// The length of a fault with [`End::Fixed`], and otherwise 0.
    pub(super) lasts_ms: u64,
    pub(super) end: End,
}

/// Finds a request, at or after that of the fault before.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Target {
    /// The name of the request must match. The request after it only breaks ties.
    pub(super) request: RequestKind,
    /// Whether it comes from the same process as the request of the fault before. `None` without one.
    pub(super) has_same_sender: Option<bool>,
    /// How many matches are passed over. After the last one, the count goes on with the first.
    pub(super) skip: usize,
}

impl Target {
    /// The request of `run` that has this number. `before` is the number of the fault before.
    pub(super) fn of(run: &Outcome, number: usize, before: Option<usize>) -> Option<Target> {
        let sender = run.sent.get(number)?.process;
        let target = Target {
            request: kinds(&run.sent).swap_remove(number),
            has_same_sender: before.map(|before| run.sent[before].process == sender),
            skip: 0,
        };
        let skip = target.matches(run, before).iter().position(|it| *it == number)?;
        Some(Target { skip, ..target })
    }

    /// The numbers of the requests that it can mean.
    pub(super) fn matches(&self, run: &Outcome, before: Option<usize>) -> Vec<usize> {
        let sender_before = before.and_then(|number| run.sent.get(number)).map(|it| it.process);
        let has_sender = |number: usize| {
            let is_same = sender_before.map(|process| process == run.sent[number].process);
            is_same.zip(self.has_same_sender).is_none_or(|(is_same, wanted)| is_same == wanted)
        };
        let kinds = kinds(&run.sent).into_iter().enumerate().skip(before.unwrap_or(0));
        let named =
            kinds.filter(|(number, it)| it.name == self.request.name && has_sender(*number));
        let (exact, others): (Vec<_>, Vec<_>) = named.partition(|(_, it)| *it == self.request);
        let best = if exact.is_empty() { others } else { exact };
        best.into_iter().map(|(number, _)| number).collect()
    }
}

impl PinnedFault {
    /// A fault at this request, which has the number `before` for the fault before it.
    pub(super) fn new(fault: &Fault, at: Option<Target>) -> PinnedFault {
        let Fault { kind, after_ms, end, process, nodes, lasts_ms, .. } = fault.clone();
        let lasts_ms = if end == End::Fixed { lasts_ms } else { 0 };
        PinnedFault { kind, at, after_ms, process, nodes, lasts_ms, end }
    }

    /// The fault for a run that begins like `run`, unless that lacks its request or the settings forbid it.
    fn aimed_in(&self, run: &Outcome, before: Option<usize>, limits: &Limits<'_>) -> Option<Fault> {
        let trigger = match &self.at {
            None => Trigger::Start(self.process?),
            Some(target) => {
                let matches = target.matches(run, before);
                Trigger::Sent(matches[target.skip.checked_rem(matches.len())?])
            }
        };
        let lasts_ms =
            if self.end == End::Fixed { self.lasts_ms } else { limits.longest_wait_ms() };
        let lasts_ms = lasts_ms.min(limits.longest_fault_ms());
        let mut kind = self.kind;
        if let Kind::Delay { longest_ms } = &mut kind {
            *longest_ms = limits.longest_fault_ms().min(*longest_ms);
        }
        limits.restrict(Fault {
            kind,
            trigger,
            after_ms: self.after_ms,
            lasts_ms,
            end: self.end,
            process: self.process,
            nodes: self.nodes.clone(),
            may_cost_ms: limits.cost_ms(lasts_ms, limits.longest_ttl_ms()),
        })
    }
}

/// The faults that a run has had, each tied to the last request before it.
pub(super) fn tied_to_requests(run: &Outcome) -> Vec<Fault> {
    let tied = |injected: &Injected| {
        let is_drift = matches!(injected.kind, Kind::ClientDrift { .. });
        // A fault that has preceded all requests begins at the first.
        let anchor =
            Some(injected.last_request.unwrap_or(0)).filter(|it| !is_drift && *it < run.sent.len());
        let request = anchor.map(|number| &run.sent[number]);
        let is_for_sender = request
            .is_some_and(|it| it.process == injected.process || !injected.kind.needs_process());
        let mut nodes = injected.nodes.clone();
        if injected.kind.hits_one_request() && request.is_some_and(|it| !it.is_from_client()) {
            // The request says which server it is.
            nodes.clear();
        }
        Fault {
            kind: injected.kind,
            trigger: anchor.map_or(Trigger::Start(injected.process), Trigger::Sent),
            after_ms: request.map_or(0, |it| injected.at_ms.saturating_sub(it.at_ms)),
            lasts_ms: injected.lasts_ms,
            end: if injected.has_ended_as_aimed { injected.end } else { End::Fixed },
            process: (!is_for_sender).then_some(injected.process),
            nodes,
            may_cost_ms: 0,
        }
    };
    let mut faults = Vec::from_iter(run.injected.iter().map(tied));
    faults.sort_by_key(|fault| fault.trigger.request());
    faults
}

/// A run with pinned faults.
pub(super) struct PinnedRun {
    /// The faults that were played. Once a run fails, the remaining ones are left out.
    pub(super) pinned: Vec<PinnedFault>,
    pub(super) faults: Vec<Fault>,
    pub(super) outcome: Outcome,
    /// Whether each of those faults has begun, and the settings have not weakened it.
    pub(super) is_whole: bool,
}

/// One seed of a test, in which pinned faults can be played.
pub(super) struct Stage<'a> {
    pub(super) search: &'a Search,
    pub(super) seed: u64,
    pub(super) limits: Limits<'a>,
}

impl<'a> Stage<'a> {
    /// `None` if the seed takes no lock.
    pub(super) fn new(search: &'a Search, seed: u64, calm: &'a Outcome) -> Option<Self> {
        let lock = search.lock_of(calm);
        let limits = Limits::new(&search.seeds, &search.config, lock, calm)?;
        Some(Stage { search, seed, limits })
    }

    /// Adds one fault after another, each at a request of the run with those before it. Returns `None` if a
    /// request does not occur, or the settings forbid a fault.
    pub(super) fn play(&self, pinned: &[PinnedFault]) -> Option<PinnedRun> {
        self.play_each(pinned.len(), |index, _, _| Some(pinned[index].clone()))
    }

    /// States faults that are [tied to requests](tied_to_requests) by command and key, and plays them so.
    pub(super) fn restate(&self, faults: &[Fault]) -> Option<PinnedRun> {
        self.play_each(faults.len(), |index, run, before| {
            let at = match faults[index].trigger.request() {
                Some(number) => Some(Target::of(run, number, before)?),
                None => None,
            };
            Some(PinnedFault::new(&faults[index], at))
        })
    }

    fn play_each(
        &self,
        count: usize,
        fault: impl Fn(usize, &Outcome, Option<usize>) -> Option<PinnedFault>,
    ) -> Option<PinnedRun> {
        let (mut pinned, mut faults) = (Vec::new(), Vec::<Fault>::new());
        let mut last: Option<Outcome> = None;
        while pinned.len() < count && last.as_ref().is_none_or(|run| run.problem.is_none()) {
            let run = last.as_ref().unwrap_or(self.limits.calm);
            let before = faults.last().and_then(|fault| fault.trigger.request());
            let next = fault(pinned.len(), run, before.filter(|it| *it < run.sent.len()))?;
            faults.push(next.aimed_in(run, before, &self.limits)?);
            pinned.push(next);
            last = Some(self.search.run(self.seed, self.limits.lock, &faults));
        }
        let outcome = last?;
        let is_whole = pinned
            .iter()
            .zip(&faults)
            .all(|(pinned, fault)| self.is_whole(pinned, fault, &outcome));
        Some(PinnedRun { pinned, faults, outcome, is_whole })
    }

    fn is_whole(&self, pinned: &PinnedFault, fault: &Fault, run: &Outcome) -> bool {
        let Some(injected) = run.injection_of(fault) else { return false };
        let has_its_length = match pinned.end {
            _ if pinned.kind != Kind::Pause || self.search.seeds.long_pauses => true,
            End::Fixed => injected.lasts_ms >= pinned.lasts_ms,
            End::Granted(_) | End::BeforeExpiry(_) | End::AfterExpiry(_) | End::NextRequest(_) => {
                injected.has_ended_as_aimed
            }
        };
        has_its_length && fault.nodes == pinned.nodes
    }

    /// The same faults, with the first request moved on to each of the next matches. The unchanged ones come first.
    pub(super) fn at_other_requests(
        &self,
        pinned: &[PinnedFault],
        most: usize,
    ) -> Vec<Vec<PinnedFault>> {
        let first = pinned.iter().enumerate().find_map(|(at, it)| Some((at, it.at.as_ref()?)));
        let Some((index, target)) = first else { return vec![pinned.to_vec()] };
        let count = target.matches(self.limits.calm, None).len().max(1);
        // Many matches are mostly polls, so the steps spread over them.
        let steps = (0..count).step_by(count.div_ceil(most));
        let moved = steps.map(|step| {
            let mut pinned = pinned.to_vec();
            let skip = (target.skip % count + step) % count;
            pinned[index].at = Some(Target { skip, ..target.clone() });
            pinned
        });
        moved.collect()
    }
}

/// What has become of a pin.
pub(super) enum PinResult {
    /// This run has a problem.
    Failed {
        seed: u64,
        faults: Vec<Fault>,
        outcome: Box<Outcome>,
    },
    Passed,
    /// No run had all of its faults.
    Missed,
}

impl Search {
    pub(super) fn play_pin(&self, pin: &Pin) -> PinResult {
        let mut result = PinResult::Missed;
        for step in 0..SEEDS_PER_PIN {
            let seed = pin.seed.wrapping_add(step);
            let calm = self.run(seed, Lock::Client, &[]);
            if calm.problem.is_some() {
                let outcome = Box::new(calm);
                return PinResult::Failed { seed, faults: Vec::new(), outcome };
            }
            let Some(stage) = Stage::new(self, seed, &calm) else { continue };
            if pin.faults.is_empty() {
                result = PinResult::Passed;
            }
            for mut pinned in stage.at_other_requests(&pin.faults, REQUESTS_PER_SEED) {
                // A reduced length is barely long enough, and may not be after an edit.
                if step % 3 == 2 {
                    pinned.iter_mut().for_each(|it| it.lasts_ms = it.lasts_ms.saturating_mul(2));
                }
                let Some(PinnedRun { faults, outcome, is_whole, .. }) = stage.play(&pinned) else {
                    continue;
                };
                if outcome.problem.is_some() {
                    let outcome = Box::new(outcome);
                    return PinResult::Failed { seed, faults, outcome };
                }
                if is_whole {
                    result = PinResult::Passed;
                }
            }
        }
        result
    }
}
