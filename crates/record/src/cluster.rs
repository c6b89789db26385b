//! Reconstructs where the leases of a cluster's client were, and checks that their inputs are possible.

use std::collections::{BTreeMap, VecDeque};

use leasehold_protocol::placement::inputs_of_move;
use leasehold_protocol::{Answer, Command, Input};

use super::conform::{MismatchKind, ReplayStats, ReplayedLease};
use super::connections::Connections;
use super::line::{ClusterLine, RecordedToken, Step};

#[derive(Default)]
pub(super) struct Cluster {
    /// Each shard is node 0 to its leases.
    shards: BTreeMap<usize, Connections>,
    places: BTreeMap<u64, Place>,
}

#[derive(Default)]
struct Place {
    shard: usize,
    is_importer: bool,
    /// Whether the last `SET` went to an importer.
    needs_confirmation: bool,
    is_confirming: bool,
    /// The inputs that must follow a move.
    expected: VecDeque<Input<RecordedToken>>,
}

fn connection(shards: &mut BTreeMap<usize, Connections>, shard: usize) -> &mut Connections {
    shards.entry(shard).or_insert_with(|| Connections::new(1))
}

impl Cluster {
    pub(super) fn has_lease(&self, lease: u64) -> bool {
        self.places.contains_key(&lease)
    }

    pub(super) fn apply(
        &mut self,
        line: ClusterLine,
        leases: &BTreeMap<u64, ReplayedLease>,
        stats: &mut ReplayStats,
    ) -> Result<(), MismatchKind> {
        match line {
            ClusterLine::Shard { shard, what, .. } => {
                connection(&mut self.shards, shard).apply_event(0, what, leases, stats)
            }
            ClusterLine::Placed { lease, shard, importer } => {
                leases.get(&lease).ok_or(MismatchKind::UnknownLease(lease))?;
                let place = self.places.entry(lease).or_insert(Place { shard, ..Place::default() });
                if place.shard != shard {
                    connection(&mut self.shards, place.shard).forget(lease);
                    *place = Place { shard, expected: inputs_of_move().into(), ..Place::default() };
                }
                place.is_importer = importer;
                Ok(())
            }
            ClusterLine::Confirming { lease } => {
                let place = self.places.get_mut(&lease).ok_or(MismatchKind::UnknownLease(lease))?;
                place.is_confirming = true;
                let input = Input::Answer { node: 0, command: Command::Set, answer: Answer::Done };
                connection(&mut self.shards, place.shard).check_input(lease, input, leases, stats)
            }
        }
    }

    /// Checks the input of a step. Returns the connection that gets its commands.
    pub(super) fn check_input(
        &mut self,
        step: &Step,
        leases: &BTreeMap<u64, ReplayedLease>,
        stats: &mut ReplayStats,
    ) -> Result<&mut Connections, MismatchKind> {
        let Step { lease, input, .. } = *step;
        let mismatch = |why| Err(MismatchKind::Placement { lease, why });
        let place = self.places.get_mut(&lease).ok_or(MismatchKind::UnknownLease(lease))?;
        let connection = connection(&mut self.shards, place.shard);
        let expected = place.expected.pop_front();
        // A release may have to wait after a move, and a renewal for a connection to the owner.
        let may_wait = expected.is_some() || place.is_importer && input == Input::Renew;
        connection.check_reachable(step, may_wait)?;
        let set_answer = |answer| input == Input::Answer { node: 0, command: Command::Set, answer };
        if let Some(expected) = expected {
            if input != expected {
                return mismatch("it has gone to another shard, and must be told so first");
            }
        } else if place.is_confirming
            && (set_answer(Answer::Done) || set_answer(Answer::Unconfirmed))
        {
            place.is_confirming = false;
        } else if place.needs_confirmation && set_answer(Answer::Done) {
            return mismatch("a SET at the importing shard counts, but the owner was not asked");
        } else {
            connection.check_input(lease, input, leases, stats)?;
            place.is_confirming &= !matches!(input, Input::Reset { .. });
        }
        if !step.output.commands.set.is_empty() {
            place.needs_confirmation = place.is_importer;
        }
        Ok(connection)
    }
}
