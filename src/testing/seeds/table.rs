//! The table of aimed faults. Its rows are the kinds of request, and its columns the faults with their ends.

use super::Seeds;
use super::fault::Kind;
use super::run::Outcome;
use crate::testing::Direction::{Reply, Request};

/// When an aimed fault ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Until {
    /// Just after another process has got the lock, or within its work.
    Granted,
    BeforeExpiry,
    AfterExpiry,
    /// Just before the sender of the request gives up on it.
    BeforeTimeout,
    /// Just after its process has gone on, as with a retry or with its next lease.
    NextRequest,
    /// Well within a lease.
    Soon,
}

/// A fault and its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Column {
    pub(super) kind: Kind,
    pub(super) until: Until,
}

const fn column(kind: Kind, until: Until) -> Column {
    Column { kind, until }
}

/// The likeliest to expose a mistake come first.
const COLUMNS: [Column; 21] = [
    column(Kind::Slow(Request), Until::Granted),
    column(Kind::Slow(Reply), Until::NextRequest),
    column(Kind::Slow(Reply), Until::BeforeExpiry),
    column(Kind::Kill, Until::Soon),
    column(Kind::Break(Reply), Until::Soon),
    column(Kind::Pause, Until::Granted),
    column(Kind::Slow(Request), Until::NextRequest),
    column(Kind::Partition, Until::Granted),
    column(Kind::Slow(Reply), Until::Granted),
    column(Kind::Break(Request), Until::Soon),
    column(Kind::Slow(Request), Until::BeforeExpiry),
    column(Kind::Slow(Request), Until::AfterExpiry),
    column(Kind::Slow(Request), Until::BeforeTimeout),
    column(Kind::Slow(Reply), Until::AfterExpiry),
    column(Kind::Slow(Reply), Until::BeforeTimeout),
    column(Kind::Partition, Until::BeforeExpiry),
    column(Kind::Partition, Until::AfterExpiry),
    column(Kind::Kill, Until::AfterExpiry),
    column(Kind::Pause, Until::Soon),
    column(Kind::Pause, Until::BeforeExpiry),
    column(Kind::Pause, Until::AfterExpiry),
];

/// The number of likely columns, which come first in [`COLUMNS`].
const LIKELY: usize = 8;

/// Two of three seeds play a likely cell. So many of them come in every hundred seeds.
const LIKELY_CELLS: usize = 66;

/// The columns that a test allows.
pub(super) struct Columns {
    pub(super) all: Vec<Column>,
    /// The number of likely columns, which come first in `all`.
    pub(super) likely: usize,
}

/// A place in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cell {
    pub(super) row: usize,
    pub(super) column: usize,
    /// How often earlier seeds have come to this cell.
    pub(super) lap: u64,
}

impl Columns {
    pub(super) fn new(seeds: &Seeds, calm: &Outcome) -> Columns {
        let is_allowed = |column: &&Column| {
            let is_too_long =
                column.kind == Kind::Pause && column.until != Until::Soon && !seeds.long_pauses;
            let lacks_target = column.kind == Kind::Kill && calm.restartable.is_empty();
            seeds.allows(column.kind.class()) && !is_too_long && !lacks_target
        };
        Columns {
            all: COLUMNS.iter().filter(is_allowed).copied().collect(),
            likely: COLUMNS[..LIKELY].iter().filter(is_allowed).count(),
        }
    }

    /// The cell of a seed. Two of three seeds walk through as many likely columns as fit into a hundred seeds,
    /// and the third through the others. Both walks go along diagonals, so that a few seeds differ in both ways.
    pub(super) fn cell(&self, seed: u64, rows: usize) -> Option<Cell> {
        if rows == 0 || self.all.is_empty() {
            return None;
        }
        let likely = self.likely.min(LIKELY_CELLS / rows).max(1);
        let (columns, step) = match seed % 3 {
            _ if likely == self.all.len() => (0..likely, seed),
            2 => (likely..self.all.len(), seed / 3),
            turn => (0..likely, seed / 3 * 2 + turn),
        };
        let (rows, count) = (rows as u64, columns.len() as u64);
        let (row, round) = (step % rows, step / rows);
        let column = columns.start + ((round % count + row) % count) as usize;
        Some(Cell { row: row as usize, column, lap: round / count })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn walk(columns: &Columns, rows: usize, first: u64, count: usize) -> BTreeSet<(usize, usize)> {
        let cells = (first..).take(count).filter_map(|seed| columns.cell(seed, rows));
        cells.map(|cell| (cell.row, cell.column)).collect()
    }

    proptest! {
        #[test]
        fn consecutive_seeds_cover_the_table(
            rows in 1..80_usize, all in 1..=COLUMNS.len(), likely in 0..=LIKELY, first in 0..u64::MAX / 2,
        ) {
            let columns = Columns { all: COLUMNS[..all].to_vec(), likely: likely.min(all) };
            prop_assert_eq!(walk(&columns, rows, first, 3 * rows * all).len(), rows * all);

            let hundred = walk(&columns, rows, first, 100);
            for column in (0..columns.likely).take_while(|column| (column + 1) * rows <= 66) {
                prop_assert!((0..rows).all(|row| hundred.contains(&(row, column))));
            }
        }
    }
}
