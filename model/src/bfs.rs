//! An exact breadth-first search: it keeps full states and parent pointers, and reports whether it
//! was complete.
//!
//! It double-checks stateright's result, and it is the only search that finds shortest
//! counterexamples: stateright's own breadth-first search does not return shortest paths.
//!
//! The result does not depend on the number of threads, and neither does its order. Visited states
//! are stored in shards, by hash. Threads expand a batch of states in parallel while the shards are
//! read-only. Then they insert the successors, one thread per shard, in the order of the batch.

use std::collections::BTreeMap;
use std::hash::Hasher;

use hashbrown::HashTable;
use leasehold_world::{PortableHasher, Property, PropertySet};
use strum::VariantArray;

use crate::control::Control;
use crate::model::{TickWorld, WorldModel};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Every reachable state was visited.
    Exhausted,
    /// Every wanted property broke, and the remaining states were not visited.
    Found,
    /// The caller stopped the search.
    Truncated,
}

/// When to stop a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Until {
    /// When every reachable state was visited.
    Exhausted,
    /// When all of these properties have broken. Of the others, only the room for messages is checked.
    Broken(Vec<Property>),
}

const SHARDS: usize = 16;
/// The number of states to expand before inserting their successors.
const BATCH: usize = 1 << 14;
/// Fewer states take less time than starting a thread.
const STATES_PER_THREAD: usize = 1 << 9;

/// The position of a visited state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct VisitId {
    index: u32,
    shard: u8,
}

/// A visited state and its parent. The initial state is its own parent.
#[derive(Clone, Copy)]
struct Visit<const N: usize, const C: usize> {
    state: TickWorld<N, C>,
    parent: VisitId,
}

/// A successor that was not known before its batch.
struct Successor<const N: usize, const C: usize> {
    hash: u64,
    visit: Visit<N, C>,
}

/// The visited states whose hashes select this shard.
struct Shard<const N: usize, const C: usize> {
    /// The hash and the index of each visit.
    table: HashTable<(u64, u32)>,
    visits: Vec<Visit<N, C>>,
    /// The nearest state that breaks each property, with its distance from the initial state.
    first: BTreeMap<Property, (u32, VisitId)>,
    /// The properties that are looked for, and not in `first` yet.
    unbroken: PropertySet,
    /// The number of visits that have been expanded.
    expanded: usize,
}

/// The visited states, and the nearest one that breaks each property.
pub struct Search<const N: usize, const C: usize> {
    shards: Vec<Shard<N, C>>,
    /// The number of nodes in the scope. The world may have room for more.
    nodes: usize,
    pub outcome: Outcome,
}

fn shard_of(hash: u64) -> usize {
    (hash >> 32) as usize % SHARDS
}

impl<const N: usize, const C: usize> Shard<N, C> {
    fn contains(&self, hash: u64, state: &TickWorld<N, C>) -> bool {
        self.find(hash, state).is_some()
    }

    fn find(&self, hash: u64, state: &TickWorld<N, C>) -> Option<u32> {
        let is_same = |it: &(u64, u32)| it.0 == hash && self.visits[it.1 as usize].state == *state;
        self.table.find(hash, is_same).map(|(_, index)| *index)
    }

    fn insert(
        &mut self,
        model: &WorldModel<N, C>,
        (shard, distance): (u8, u32),
        Successor { hash, visit }: &Successor<N, C>,
    ) {
        if self.contains(*hash, &visit.state) {
            return;
        }
        let index = self.visits.len() as u32;
        self.table.insert_unique(*hash, (*hash, index), |(hash, _)| *hash);
        let broken = self.unbroken.filter(|property| !property.holds(&visit.state, &model.scope));
        let broken: PropertySet = broken.collect();
        self.first.extend(broken.map(|property| (property, (distance, VisitId { index, shard }))));
        self.unbroken = self.unbroken.without(broken);
        self.visits.push(*visit);
    }
}

/// Searches `model` breadth-first.
pub fn search<const N: usize, const C: usize>(
    model: &WorldModel<N, C>,
    until: &Until,
    control: &Control<'_>,
) -> Search<N, C> {
    let is_wanted = |property: &Property| match until {
        Until::Exhausted => true,
        Until::Broken(wanted) => {
            wanted.contains(property) || *property == Property::RoomForMessages
        }
    };
    let unbroken: PropertySet = model.properties().filter(is_wanted).collect();
    let shard = || Shard {
        table: HashTable::new(),
        visits: Vec::new(),
        first: BTreeMap::new(),
        unbroken,
        expanded: 0,
    };
    let mut search = Search {
        shards: std::iter::repeat_with(shard).take(SHARDS).collect(),
        nodes: model.scope.config.nodes().into(),
        outcome: Outcome::Exhausted,
    };
    search.insert_initial_state(model);
    for distance in 1.. {
        let frontier = search.take_frontier();
        if frontier.is_empty() {
            break;
        }
        for batch in frontier.chunks(BATCH) {
            let threads = control.threads.min(batch.len().div_ceil(STATES_PER_THREAD));
            let successors = search.expand(model, batch, threads);
            search.insert(model, distance, &successors, threads);
            if let Until::Broken(wanted) = until
                && wanted.iter().all(|&property| search.nearest(property).is_some())
            {
                search.outcome = Outcome::Found;
                return search;
            }
            if !control.should_continue(search.unique()) {
                search.outcome = Outcome::Truncated;
                return search;
            }
        }
    }
    search
}

/// The successors found by each thread.
type Successors<const N: usize, const C: usize> = Vec<Vec<Successor<N, C>>>;

impl<const N: usize, const C: usize> Search<N, C> {
    /// The hash decides which of the shortest counterexamples is found, so unused nodes must not change it.
    fn hash_of(&self, state: &TickWorld<N, C>) -> u64 {
        let mut hasher = PortableHasher::default();
        state.hash_with_nodes(self.nodes, &mut hasher);
        hasher.finish()
    }

    fn insert_initial_state(&mut self, model: &WorldModel<N, C>) {
        let state = model.start();
        let hash = self.hash_of(&state);
        let shard = shard_of(hash);
        let parent = VisitId { index: 0, shard: shard as u8 };
        let reached = Successor { hash, visit: Visit { state, parent } };
        self.shards[shard].insert(model, (shard as u8, 0), &reached);
    }

    /// Returns the visits that have not been expanded yet, and marks them as expanded.
    fn take_frontier(&mut self) -> Vec<VisitId> {
        let mut frontier = Vec::new();
        for (shard, part) in self.shards.iter_mut().enumerate() {
            let fresh = part.expanded as u32..part.visits.len() as u32;
            frontier.extend(fresh.map(|index| VisitId { index, shard: shard as u8 }));
            part.expanded = part.visits.len();
        }
        frontier
    }

    fn expand(
        &self,
        model: &WorldModel<N, C>,
        batch: &[VisitId],
        threads: usize,
    ) -> Successors<N, C> {
        if threads <= 1 {
            return vec![self.expand_part(model, batch)];
        }
        let parts = batch.chunks(batch.len().div_ceil(threads.max(1)).max(1));
        std::thread::scope(|scope| {
            let work: Vec<_> =
                parts.map(|part| scope.spawn(move || self.expand_part(model, part))).collect();
            work.into_iter().map(|thread| thread.join().unwrap_or_else(resume_panic)).collect()
        })
    }

    fn expand_part(&self, model: &WorldModel<N, C>, part: &[VisitId]) -> Vec<Successor<N, C>> {
        let mut successors: Vec<Successor<N, C>> = Vec::with_capacity(2 * part.len());
        // Most new states are reached several times in their batch.
        let mut reached = HashTable::<u32>::with_capacity(successors.capacity());
        let mut steps = Vec::new();
        for &parent in part {
            let state = &self.visit(parent).state;
            steps.clear();
            state.enabled(&model.scope, &mut steps);
            for &step in &steps {
                let next = &model.step(state, step);
                let hash = self.hash_of(next);
                let at = |index: &u32| &successors[*index as usize];
                if reached.find(hash, |index| at(index).visit.state == *next).is_none()
                    && !self.shards[shard_of(hash)].contains(hash, next)
                {
                    reached.insert_unique(hash, successors.len() as u32, |index| at(index).hash);
                    successors.push(Successor { hash, visit: Visit { state: *next, parent } });
                }
            }
        }
        successors
    }

    fn insert(
        &mut self,
        model: &WorldModel<N, C>,
        distance: u32,
        successors: &Successors<N, C>,
        threads: usize,
    ) {
        let each = SHARDS.div_ceil(threads.max(1));
        std::thread::scope(|scope| {
            for (mine, first) in self.shards.chunks_mut(each).zip((0..).step_by(each)) {
                let mut insert = move || {
                    for reached in successors.iter().flatten() {
                        let number = shard_of(reached.hash);
                        if let Some(shard) = mine.get_mut(number.wrapping_sub(first)) {
                            shard.insert(model, (number as u8, distance), reached);
                        }
                    }
                };
                // With one thread, none is started: a browser has none.
                if first + each >= SHARDS {
                    insert();
                } else {
                    scope.spawn(insert);
                }
            }
        });
    }

    fn visit(&self, place: VisitId) -> &Visit<N, C> {
        &self.shards[usize::from(place.shard)].visits[place.index as usize]
    }

    fn nearest(&self, property: Property) -> Option<VisitId> {
        let found = self.shards.iter().filter_map(|shard| shard.first.get(&property));
        found.min().map(|&(_, place)| place)
    }

    /// The visited states.
    pub fn states(&self) -> impl Iterator<Item = &TickWorld<N, C>> {
        self.shards.iter().flat_map(|shard| shard.visits.iter().map(|visit| &visit.state))
    }

    /// The index of `state` in [`states`](Self::states); `None` if it was not visited.
    pub fn number_of(&self, state: &TickWorld<N, C>) -> Option<usize> {
        let hash = self.hash_of(state);
        let shard = shard_of(hash);
        let before: usize = self.shards[..shard].iter().map(|shard| shard.visits.len()).sum();
        self.shards[shard].find(hash, state).map(|index| before + index as usize)
    }

    /// The number of visited states.
    pub fn unique(&self) -> usize {
        self.shards.iter().map(|shard| shard.visits.len()).sum()
    }

    /// The properties that broke.
    pub fn broken(&self) -> impl Iterator<Item = Property> + '_ {
        Property::VARIANTS.iter().copied().filter(|&property| self.nearest(property).is_some())
    }

    /// The states from the initial one to the nearest that breaks `property`. This is a path of the
    /// reduced state space, in which clients and nodes are renamed from state to state;
    /// [`concretize`](crate::concretize::concretize()) turns it into a trace.
    pub fn path_to(&self, property: Property) -> Option<Vec<TickWorld<N, C>>> {
        let mut place = self.nearest(property)?;
        let mut path = Vec::new();
        loop {
            let visit = self.visit(place);
            path.push(visit.state);
            if visit.parent == place {
                path.reverse();
                return Some(path);
            }
            place = visit.parent;
        }
    }
}

fn resume_panic<T>(panic: Box<dyn std::any::Any + Send>) -> T {
    std::panic::resume_unwind(panic)
}
