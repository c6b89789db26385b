//! A fast hash of the state, and a hasher that gives the same result on every platform.
//!
//! A state has some hundred small fields. Passing them to a hasher one by one takes longer than the step
//! itself. So they are packed into words, and as in XXH3, the products of pairs of words are added up:
//! no multiplication waits for another.

use std::hash::{Hash, Hasher};

use crate::message::Pipe;
use crate::world::World;

const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;

#[inline]
const fn folded_product(a: u64, b: u64) -> u64 {
    let product = a as u128 * b as u128;
    (product >> 64) as u64 ^ product as u64
}

/// A hasher whose result depends on neither the byte order nor the width of pointers, so that digests and
/// counterexamples are the same everywhere.
#[derive(Clone, Copy, Debug)]
pub struct PortableHasher(u64);

impl Default for PortableHasher {
    fn default() -> Self {
        PortableHasher(0x243f_6a88_85a3_08d3)
    }
}

macro_rules! write_as_u64 {
    ($($name:ident: $type:ty),+) => {$(
        #[inline]
        fn $name(&mut self, value: $type) {
            self.write_u64(value as u64);
        }
    )+};
}

impl Hasher for PortableHasher {
    #[inline]
    fn finish(&self) -> u64 {
        let mut last = *self;
        last.write_u64(0);
        last.0
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|&byte| self.write_u8(byte));
    }

    #[inline]
    fn write_u64(&mut self, value: u64) {
        self.0 = folded_product(self.0 ^ value, GOLDEN_RATIO);
    }

    write_as_u64!(write_u8: u8, write_u16: u16, write_u32: u32, write_usize: usize, write_isize: isize);
}

/// The most words in one part of a state.
const WORDS: usize = 32;

/// An unrelated number for each position of a word.
const KEYS: [u64; WORDS] = {
    let mut keys = [GOLDEN_RATIO; WORDS];
    let mut at = 1;
    while at < WORDS {
        keys[at] = folded_product(keys[at - 1] ^ 0x243f_6a88_85a3_08d3, GOLDEN_RATIO);
        at += 1;
    }
    keys
};

/// Hashes one part of a state. Where a part has a fixed layout, the counters vanish in compilation.
#[derive(Default)]
struct Packing {
    sum: u64,
    /// The number of complete words.
    words: usize,
    /// The last one, if it waits for a partner.
    single: u64,
    /// Small values that do not fill a word yet, and their bits.
    small: u64,
    bits: u32,
}

impl Packing {
    /// Never inlined, so that the hash of each type has one caller and is inlined here.
    #[inline(never)]
    fn of(part: &impl Hash) -> u64 {
        let mut packing = Packing::default();
        part.hash(&mut packing);
        packing.finish()
    }

    #[inline(always)]
    fn push(&mut self, value: u64, bits: u32) {
        if self.bits + bits > 64 {
            self.write_u64(self.small);
            (self.small, self.bits) = (0, 0);
        }
        self.small |= value << self.bits;
        self.bits += bits;
    }
}

impl Hasher for Packing {
    #[inline(always)]
    fn finish(&self) -> u64 {
        let mut last = Packing { ..*self };
        last.write_u64(last.small);
        if last.words % 2 == 1 {
            last.write_u64(0);
        }
        last.sum
    }

    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|&byte| self.write_u8(byte));
    }

    #[inline(always)]
    fn write_u8(&mut self, value: u8) {
        self.push(value.into(), 8);
    }

    #[inline(always)]
    fn write_u16(&mut self, value: u16) {
        self.push(value.into(), 16);
    }

    #[inline(always)]
    fn write_u64(&mut self, value: u64) {
        let keyed = value ^ KEYS[self.words % WORDS];
        if self.words % 2 == 1 {
            self.sum = self.sum.wrapping_add(folded_product(self.single, keyed));
        }
        self.single = keyed;
        self.words += 1;
    }

    /// Ignores the lengths of arrays, which are constant.
    #[inline(always)]
    fn write_usize(&mut self, _: usize) {}

    /// Packs the discriminants of enums, which are small.
    #[inline(always)]
    fn write_isize(&mut self, value: isize) {
        self.write_u8(value as u8);
    }
}

/// The pipes and restart guards of a client. The hash of an array would not be inlined.
struct Connections<'a, I>(&'a [Pipe], &'a [I]);

impl<I: Hash> Hash for Connections<'_, I> {
    #[inline(always)]
    fn hash<H: Hasher>(&self, state: &mut H) {
        for pipe in self.0 {
            pipe.hash(state);
        }
        for guard in self.1 {
            guard.hash(state);
        }
    }
}

impl<I: Hash, const N: usize, const C: usize> Hash for World<I, N, C> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.hash_with_nodes(N, state);
    }
}

impl<I: Hash, const N: usize, const C: usize> World<I, N, C> {
    /// Hashes the state as a world that has room for only the first `nodes` would.
    #[inline(always)]
    pub fn hash_with_nodes(&self, nodes: usize, state: &mut impl Hasher) {
        let mut all = Packing::of(&(&self.faults, &self.recovery, self.violations));
        let mut add = |part: u64| all = folded_product(all, GOLDEN_RATIO) ^ part;
        self.nodes[..nodes].iter().for_each(|node| add(Packing::of(node)));
        for ((client, pipes), guards) in
            self.clients.iter().zip(&self.pipes).zip(&self.guarded_until)
        {
            add(Packing::of(&Connections(&pipes[..nodes], &guards[..nodes])));
            add(Packing::of(client));
        }
        if !self.tickets.last.is_none() {
            let mut tickets = PortableHasher::default();
            self.tickets.hash(&mut tickets);
            add(tickets.finish());
        }
        state.write_u64(all);
    }
}
