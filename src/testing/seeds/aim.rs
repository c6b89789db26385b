//! The aimed runs of a seed.
//!
//! A run is deterministic up to its first changed fault. So a seed looks at a run, picks one of its requests, and
//! runs again with a fault there. The number of the seed chooses a cell of the [table](super::table) for the first
//! fault, and its random numbers choose the rest.

use std::collections::BTreeSet;

use super::Coverage;
use super::draw::{Lock, Stream};
use super::failure::Failure;
use super::fault::{DATA_SERVER, End, Fault, Injected, Kind, Trigger};
use super::history::Event;
use super::limits::Limits;
use super::requests::{ByKind, RequestKind, Sent, by_kind};
use super::run::Outcome;
use super::search::Search;
use super::table::{Column, Columns, Until};
use crate::testing::rng::Rng;

/// The runs without faults of so many seeds give the table its rows. They are the same for every range of seeds.
const SEEDS_FOR_ROWS: u64 = 3;

/// Second faults are aimed at so many of the kinds of request that a first one has provoked.
const PROVOKED_KINDS: usize = 2;

/// A fault that ends just before a timeout leaves this much time for the rest of the round trip.
const ROUND_TRIP_MS: u64 = 6;

/// A run with aimed faults.
struct Played {
    faults: Vec<Fault>,
    outcome: Outcome,
}

/// What the aimed runs of one seed share.
struct Aiming<'a> {
    search: &'a Search,
    seed: u64,
    limits: Limits<'a>,
    columns: Columns,
    rng: Rng,
    coverage: &'a mut Coverage,
}

impl Search {
    pub(super) fn play_aimed(
        &self,
        seed: u64,
        limits: Limits<'_>,
        coverage: &mut Coverage,
    ) -> Result<(), Failure> {
        let calm = limits.calm;
        let kinds = by_kind(&calm.sent);
        let columns = Columns::new(&self.seeds, calm);
        coverage.aimed.note_usual(kinds.keys(), columns.all.len());
        let rng = Stream::Aim.of(seed);
        Aiming { search: self, seed, limits, columns, rng, coverage }.play(calm, &kinds)
    }

    /// The kinds of request that the test usually sends.
    fn rows(&self) -> &[RequestKind] {
        self.rows.get_or_init(|| {
            let runs = (0..SEEDS_FOR_ROWS).map(|seed| self.run(seed, Lock::Client, &[]));
            let kinds = runs.flat_map(|run| by_kind(&run.sent).into_keys());
            Vec::from_iter(BTreeSet::from_iter(kinds))
        })
    }
}

impl Aiming<'_> {
    fn play(&mut self, calm: &Outcome, kinds: &ByKind) -> Result<(), Failure> {
        let rows = self.search.rows();
        let Some(cell) = self.columns.cell(self.seed, rows.len().max(1)) else { return Ok(()) };
        let in_row = rows.get(cell.row).and_then(|kind| kinds.get_key_value(kind));
        let Some((kind, numbers)) = in_row.or_else(|| self.substitute(kinds)) else {
            return Ok(());
        };
        let number = self.occurrence(numbers, cell.lap);
        let column = self.columns.all[cell.column];
        let Some(first) = self.add_fault(&[], calm, (kind, number), column)? else { return Ok(()) };

        let mut caused = by_kind(&first.outcome.sent);
        caused.retain(|_, numbers| {
            numbers.retain(|later| *later > number);
            !numbers.is_empty()
        });
        for (target, column) in self.second_faults(&first.outcome, &caused, kinds, (number, column))
        {
            self.add_fault(&first.faults, &first.outcome, target, column)?;
        }
        Ok(())
    }

    /// A kind for a seed that lacks the kind of its row. Those without a row come first.
    fn substitute<'k>(&mut self, kinds: &'k ByKind) -> Option<(&'k RequestKind, &'k Vec<usize>)> {
        let rows = self.search.rows();
        let (usual, rare): (Vec<_>, Vec<_>) =
            kinds.iter().partition(|(kind, _)| rows.binary_search(kind).is_ok());
        let choice = if rare.is_empty() { usual } else { rare };
        (!choice.is_empty()).then(|| self.rng.pick(&choice))
    }

    /// The laps of a cell take turns with the first request of its kind, any one, and a late one.
    fn occurrence(&mut self, numbers: &[usize], lap: u64) -> usize {
        match lap % 4 {
            0 | 2 => numbers[0],
            1 => self.rng.pick(numbers),
            _ => self.rng.pick(&numbers[numbers.len() / 2..]),
        }
    }

    /// Faults for the requests that come after the first one, each for a run of its own. Runs are what a seed
    /// costs, so most go to kinds that only a fault provokes, such as a clean-up or a takeover.
    fn second_faults<'k>(
        &mut self,
        run: &Outcome,
        later: &'k ByKind,
        usual: &ByKind,
        (first, first_column): (usize, Column),
    ) -> Vec<((&'k RequestKind, usize), Column)> {
        let rows = self.search.rows();
        let is_usual =
            |kind: &RequestKind| usual.contains_key(kind) || rows.binary_search(kind).is_ok();
        let mut provoked = Vec::from_iter(later.iter().filter(|(kind, _)| !is_usual(kind)));
        self.rng.shuffle(&mut provoked);
        // A command that the test does not send otherwise comes before a new order of usual ones.
        provoked.sort_by_key(|(kind, _)| usual.keys().any(|known| known.name == kind.name));
        let mut faults = Vec::new();
        for (kind, numbers) in provoked.into_iter().take(PROVOKED_KINDS) {
            // Code that recovers from a fault is often open to the same one.
            faults.push(((kind, numbers[0]), first_column));
            faults.push(((kind, numbers[0]), self.any_column()));
        }
        if faults.is_empty() && !later.is_empty() {
            // A retry is of a usual kind, but it is the next request of its process.
            let hit = run.sent[first].process;
            let next = (first + 1..run.sent.len()).find(|it| run.sent[*it].process == hit);
            let retry = later
                .iter()
                .find_map(|(kind, numbers)| Some((kind, next.filter(|it| numbers.contains(it))?)));
            let (kind, numbers) = self.rng.pick(&Vec::from_iter(later));
            let any = (kind, self.rng.pick(numbers));
            let target = retry.filter(|_| self.rng.percent(50)).unwrap_or(any);
            faults.push((target, self.any_column()));
        }
        faults
    }

    /// Draws a column for a second fault. The likely ones have the better chance.
    fn any_column(&mut self) -> Column {
        let Columns { all, likely } = &self.columns;
        let count = if self.rng.percent(50) { *likely.max(&1) } else { all.len() };
        self.rng.pick(&all[..count])
    }

    /// Repeats `run`, which has the `earlier` faults, with one more at a request. Returns `None` if the settings
    /// forbid that fault.
    fn add_fault(
        &mut self,
        earlier: &[Fault],
        run: &Outcome,
        (kind, number): (&RequestKind, usize),
        column: Column,
    ) -> Result<Option<Played>, Failure> {
        let fault = fault_at(run, number, column, &self.limits, &mut self.rng);
        let Some(fault) = self.limits.restrict(fault) else { return Ok(None) };
        let mut faults = [earlier, &[fault]].concat();
        let mut outcome = self.search.passes(self.seed, self.limits.lock, &faults)?;
        let is_own = |trigger| trigger == Trigger::Sent(number);
        let injected = outcome.injected.iter().find(|it| is_own(it.trigger));
        let mut is_as_aimed = injected.is_some_and(|it| it.has_ended_as_aimed);
        if column.until == Until::BeforeTimeout {
            // The timer of another client is hidden, so this run was long enough to show it.
            let observed_ms = || injected.and_then(|it| timeout_ms(&outcome, number, it));
            let timeout_ms = run.sent[number].timeout_ms.or_else(observed_ms);
            let timeout_ms = timeout_ms.filter(|ms| *ms <= self.limits.longest_fault_ms());
            let lasts_ms =
                timeout_ms.and_then(|ms| ms.checked_sub(ROUND_TRIP_MS)).filter(|ms| *ms > 0);
            is_as_aimed &= lasts_ms.is_some();
            if let Some(lasts_ms) = lasts_ms {
                self.coverage.aimed.add(&outcome, earlier.len());
                faults[earlier.len()].lasts_ms = lasts_ms;
                outcome = self.search.passes(self.seed, self.limits.lock, &faults)?;
            }
        }
        self.coverage.aimed.add(&outcome, earlier.len());
        // If the runs of a test differ, the fault may have hit another request.
        let is_same_request = outcome.sent.get(number).is_some_and(|sent| sent.name == kind.name);
        if is_same_request && outcome.injected.iter().any(|it| is_own(it.trigger)) {
            let place = self.columns.all.iter().position(|it| *it == column);
            self.coverage.aimed.note_hit(kind, place.filter(|_| is_as_aimed));
        }
        Ok(Some(Played { faults, outcome }))
    }
}

/// How long the sender of a slow request has waited, if its process has gone on without the reply.
pub(super) fn timeout_ms(run: &Outcome, number: usize, slow: &Injected) -> Option<u64> {
    let has_gone_on = run.history.entries.iter().any(|entry| {
        entry.process == slow.process
            && matches!(&entry.event, Event::GoesOnWithout(request) if request.sent_ms == slow.at_ms)
    });
    // A task from `tokio::spawn` is not watched, so only the next request of its process shows when it gave up.
    let is_next = |sent: &&Sent| sent.process == slow.process && !sent.is_from_client();
    let next = run.sent.iter().skip(number + 1).find(is_next).filter(|_| run.has_plain_tasks);
    let mut waited_ms = slow.waited_ms.into_iter().chain(next.map(|sent| sent.at_ms - slow.at_ms));
    waited_ms.find(|ms| has_gone_on && *ms < slow.lasts_ms)
}

/// The fault of a column, at the request of `run` that has this number.
pub(super) fn fault_at(
    run: &Outcome,
    number: usize,
    column: Column,
    limits: &Limits<'_>,
    rng: &mut Rng,
) -> Fault {
    let ttl_ms = limits.any_ttl_ms(rng);
    // Short work ends within milliseconds, and a margin for drift can be hundreds of them.
    let offset_ms = rng.log_between(1, (ttl_ms / 16).max(1));
    let (end, lasts_ms) = match (column.kind, column.until) {
        (Kind::Break(_), _) => (End::Fixed, 0),
        (_, Until::Soon) => (End::Fixed, rng.log_between(1, (ttl_ms / 4).max(1))),
        (Kind::Kill, _) => (End::Fixed, ttl_ms + offset_ms),
        (_, Until::BeforeTimeout) => (End::Fixed, limits.longest_wait_ms()),
        (_, Until::NextRequest) => (End::NextRequest(offset_ms), limits.longest_wait_ms()),
        (_, Until::Granted) => (End::Granted(offset_ms), limits.longest_wait_ms()),
        (_, Until::BeforeExpiry) => (End::BeforeExpiry(offset_ms), limits.longest_wait_ms()),
        (_, Until::AfterExpiry) => (End::AfterExpiry(offset_ms), limits.longest_wait_ms()),
    };
    let mut nodes = Vec::new();
    let cuts_off = column.kind == Kind::Partition;
    if run.sent[number].is_from_client() || (cuts_off && (run.uses_client || run.node_requests > 0))
    {
        nodes.extend(0..limits.seeds.nodes);
    }
    if cuts_off && run.data_requests > 0 {
        nodes.push(DATA_SERVER);
    }
    Fault {
        kind: column.kind,
        trigger: Trigger::Sent(number),
        after_ms: 0,
        lasts_ms,
        end,
        process: None,
        nodes,
        may_cost_ms: limits.cost_ms(lasts_ms, limits.longest_ttl_ms()),
    }
}
