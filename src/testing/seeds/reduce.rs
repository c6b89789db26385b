//! Reduces the faults of a failure: first their number, and then their size.

use std::cell::Cell;

use super::aim::fault_at;
use super::draw::{Lock, Stream};
use super::failure::Problem;
use super::fault::{End, Fault, Kind, Trigger};
use super::pin::{Pin, PinResult, PinnedFault, PinnedRun, Stage, Target, tied_to_requests};
use super::requests::by_kind;
use super::run::Outcome;
use super::search::Search;
use super::table::{Columns, Until};
use crate::testing::Direction;

/// The most runs that are spent on finding fewer faults, and again on making those smaller.
const MOST_RUNS: usize = 120;

/// The most requests of one kind at which a fault is tried.
const REQUESTS_PER_FAULT: usize = 6;

/// A run that fails like the first one.
pub(super) struct Reduced {
    pub(super) faults: Vec<Fault>,
    pub(super) outcome: Outcome,
    /// `None` if the failure does not recur when its faults are stated by command and key.
    pub(super) pin: Option<Pin>,
}

impl Search {
    pub(super) fn reduce(
        &self,
        seed: u64,
        is_same: &dyn Fn(&Problem) -> bool,
        calm: &Outcome,
        faults: Vec<Fault>,
        outcome: Outcome,
    ) -> Reduced {
        let (faults, outcome) = self.leave_out(seed, outcome.lock, is_same, faults, outcome);
        if outcome.injected.is_empty() {
            return Reduced { faults, outcome, pin: Some(Pin { seed, faults: Vec::new() }) };
        }
        let Some(stage) = Stage::new(self, seed, calm) else {
            return Reduced { faults, outcome, pin: None };
        };
        // A run that ends at a limit is slow.
        let is_slow = outcome.problem.as_ref().is_some_and(Problem::is_limit);
        let most_runs = if is_slow { 0 } else { MOST_RUNS };
        let reducer = Reducer { stage, is_same, runs_left: Cell::new(most_runs) };
        let restated = reducer.stage.restate(&tied_to_requests(&outcome));
        let pinned = restated.as_ref().map_or_else(Vec::new, |run| run.pinned.clone());
        let restated = restated.filter(|run| reducer.is_like(run));
        let Some(fewest) = reducer.fewest(&pinned, restated, outcome.injected.len()) else {
            let pin = Pin { seed, faults: pinned };
            let recurs = matches!(self.play_pin(&pin), PinResult::Failed { outcome, .. }
                if outcome.problem.as_ref().is_some_and(is_same));
            return Reduced { faults, outcome, pin: recurs.then_some(pin) };
        };
        reducer.runs_left.set(most_runs);
        let PinnedRun { pinned, faults, outcome, .. } = reducer.smallest(reducer.narrowest(fewest));
        Reduced { faults, outcome, pin: Some(Pin { seed, faults: pinned }) }
    }

    /// Leaves out faults until the test needs each of the others to fail in the same way.
    fn leave_out(
        &self,
        seed: u64,
        lock: Lock,
        is_same: &dyn Fn(&Problem) -> bool,
        mut faults: Vec<Fault>,
        mut outcome: Outcome,
    ) -> (Vec<Fault>, Outcome) {
        while let Some(smaller) = subsets(&faults).into_iter().find_map(|fewer| {
            let outcome = self.run(seed, lock, &fewer);
            is_same(outcome.problem.as_ref()?).then_some((fewer, outcome))
        }) {
            (faults, outcome) = smaller;
        }
        (faults, outcome)
    }
}

/// Each fault alone, and then all but one. Any fault shifts the timing of what follows, which can make it seem
/// needed, so the single ones come first.
fn subsets<T: Clone>(faults: &[T]) -> Vec<Vec<T>> {
    let alone = faults.iter().map(|fault| vec![fault.clone()]).filter(|_| faults.len() > 1);
    let all_but_one = (0..faults.len()).map(|at| [&faults[..at], &faults[at + 1..]].concat());
    alone.chain(all_but_one.filter(|_| faults.len() > 2)).collect()
}

struct Reducer<'a> {
    stage: Stage<'a>,
    is_same: &'a dyn Fn(&Problem) -> bool,
    runs_left: Cell<usize>,
}

impl Reducer<'_> {
    fn is_like(&self, run: &PinnedRun) -> bool {
        run.is_whole && run.outcome.problem.as_ref().is_some_and(self.is_same)
    }

    fn fails(&self, pinned: &[PinnedFault]) -> Option<PinnedRun> {
        self.spend(pinned.len())?;
        self.stage.play(pinned).filter(|run| self.is_like(run))
    }

    /// `None` if fewer runs are left.
    fn spend(&self, runs: usize) -> Option<()> {
        self.runs_left.get().checked_sub(runs).map(|left| self.runs_left.set(left))
    }

    /// Drops the faults that only shift the timing, so that another one meets its moment. Without them, that one
    /// must go to another request, or end at an event. `best` is the run of `pinned`, if that fails.
    fn fewest(
        &self,
        pinned: &[PinnedFault],
        mut best: Option<PinnedRun>,
        count: usize,
    ) -> Option<PinnedRun> {
        // A time of slow messages does not say which of them matters.
        let is_vague = |fault: &PinnedFault| matches!(fault.kind, Kind::Delay { .. });
        if count > 1 || best.is_none() || pinned.iter().any(is_vague) {
            let whole = self.runs_left.get();
            self.runs_left.set(whole * 2 / 3);
            if let Some(run) =
                self.cells().iter().find_map(|fault| self.fails(std::slice::from_ref(fault)))
            {
                return Some(run);
            }
            self.runs_left.set(whole / 3 + self.runs_left.get());
        }
        loop {
            let pinned = best.as_ref().map_or(pinned, |run| &run.pinned);
            let mut choices = subsets(pinned);
            if best.is_none() && !pinned.is_empty() {
                choices.push(pinned.to_vec());
            }
            let mut moved = choices.into_iter().flat_map(|mut fewer| {
                if let Some(first) = fewer.iter_mut().find_map(|fault| fault.at.as_mut()) {
                    first.has_same_sender = None;
                }
                self.stage.at_other_requests(&fewer, REQUESTS_PER_FAULT)
            });
            match moved.find_map(|fewer| self.fails(&fewer)) {
                Some(run) => best = Some(run),
                None => return best,
            }
        }
    }

    /// Single faults from the table: its likeliest columns first, each at a few requests of every kind.
    fn cells(&self) -> Vec<PinnedFault> {
        let Stage { search, seed, limits } = &self.stage;
        let calm = limits.calm;
        let (kinds, mut rng) = (by_kind(&calm.sent), Stream::Aim.of(*seed));
        let mut faults = Vec::new();
        let columns = Columns::new(&search.seeds, calm).all.into_iter();
        for column in columns.filter(|column| column.until != Until::BeforeTimeout) {
            for skip in 0..3 {
                for (kind, numbers) in kinds.iter().filter(|(_, numbers)| skip < numbers.len()) {
                    let fault = fault_at(calm, numbers[skip], column, limits, &mut rng);
                    let at = Target { request: kind.clone(), has_same_sender: None, skip };
                    faults.push(PinnedFault::new(&fault, Some(at)));
                }
            }
        }
        faults
    }

    /// Replaces each fault that holds up many requests by the hold of a single one, if that suffices.
    fn narrowest(&self, mut best: PinnedRun) -> PinnedRun {
        for index in 0..best.pinned.len() {
            let narrower = holds_within(&best.outcome, index).into_iter().find_map(|faults| {
                self.spend(faults.len())?;
                self.stage.restate(&faults).filter(|run| self.is_like(run))
            });
            best = narrower.unwrap_or(best);
        }
        best
    }

    /// Lets each fault begin at its request, hit fewer servers, and end sooner, as far as the failure stays.
    fn smallest(&self, mut best: PinnedRun) -> PinnedRun {
        let steps: [fn(&PinnedFault, u64) -> Vec<PinnedFault>; 5] =
            [at_once, on_fewer_servers, on_fewer_servers, shorter, ending_at_an_event];
        for index in 0..best.pinned.len() {
            for step in steps {
                let Some(lasts_ms) = length_ms(&best, index) else { break };
                let smaller = step(&best.pinned[index], lasts_ms).into_iter().find_map(|fault| {
                    let mut pinned = best.pinned.clone();
                    pinned[index] = fault;
                    self.fails(&pinned).filter(|run| length_ms(run, index) <= Some(lasts_ms))
                });
                best = smaller.unwrap_or(best);
            }
        }
        best
    }
}

/// The faults of a run, in which a partition or a time of slow messages has become the hold of one request or its
/// reply. There is one list for each of the first requests of that time.
fn holds_within(run: &Outcome, index: usize) -> Vec<Vec<Fault>> {
    let faults = tied_to_requests(run);
    let is_wide = |it: &&Fault| matches!(it.kind, Kind::Partition | Kind::Delay { .. });
    let Some(wide) = faults.get(index).filter(is_wide) else { return Vec::new() };
    let Some(anchor) = wide.trigger.request() else { return Vec::new() };
    let from_ms = run.sent[anchor].at_ms + wide.after_ms;
    let process = wide.process.unwrap_or(run.sent[anchor].process);
    let during = run.sent.iter().enumerate().skip(anchor).filter(|(_, sent)| {
        let is_hit = wide.kind != Kind::Partition || sent.process == process;
        is_hit && !sent.is_from_client() && (from_ms..from_ms + wide.lasts_ms).contains(&sent.at_ms)
    });
    let holds = during.take(3).flat_map(|(number, sent)| {
        [Direction::Request, Direction::Reply].map(|direction| Fault {
            kind: Kind::Slow(direction),
            trigger: Trigger::Sent(number),
            after_ms: 0,
            lasts_ms: from_ms + wide.lasts_ms - sent.at_ms,
            process: None,
            nodes: Vec::new(),
            ..wide.clone()
        })
    });
    let with = |hold: Fault| {
        let mut faults = faults.clone();
        faults[index] = hold;
        faults.sort_by_key(|fault| fault.trigger.request());
        faults
    };
    holds.map(with).collect()
}

/// How long a fault of a run has really lasted.
fn length_ms(run: &PinnedRun, index: usize) -> Option<u64> {
    Some(run.outcome.injection_of(run.faults.get(index)?)?.lasts_ms)
}

fn at_once(fault: &PinnedFault, _: u64) -> Vec<PinnedFault> {
    if fault.after_ms == 0 {
        Vec::new()
    } else {
        vec![PinnedFault { after_ms: 0, ..fault.clone() }]
    }
}

fn on_fewer_servers(fault: &PinnedFault, _: u64) -> Vec<PinnedFault> {
    if fault.kind.hits_one_request() {
        return Vec::new();
    }
    subsets(&fault.nodes).into_iter().map(|nodes| PinnedFault { nodes, ..fault.clone() }).collect()
}

/// Round lengths below the present one, the shortest first.
fn shorter(fault: &PinnedFault, lasts_ms: u64) -> Vec<PinnedFault> {
    let lengths = (0..7).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)));
    // An end at an event says more than a number that is about as large.
    let below_ms = if fault.end == End::Fixed { lasts_ms } else { lasts_ms / 2 };
    let shortened = lengths.take_while(|ms| *ms < below_ms).map(|lasts_ms| {
        let mut fault = PinnedFault { lasts_ms, end: End::Fixed, ..fault.clone() };
        if let Kind::Delay { longest_ms } = &mut fault.kind {
            *longest_ms = lasts_ms.min(*longest_ms);
        }
        fault
    });
    shortened.collect()
}

/// An end at an event says what the fault has to wait for, and still hits when the timing of the test changes.
fn ending_at_an_event(fault: &PinnedFault, _: u64) -> Vec<PinnedFault> {
    let can_wait = matches!(fault.kind, Kind::Slow(_) | Kind::Partition | Kind::Pause);
    if fault.end != End::Fixed || !can_wait {
        return Vec::new();
    }
    let ends = [2, 20, 200]
        .into_iter()
        .flat_map(|ms| [End::Granted(ms), End::BeforeExpiry(ms), End::NextRequest(ms)]);
    ends.map(|end| PinnedFault { end, lasts_ms: 0, ..fault.clone() }).collect()
}
