//! The choices that Redis leaves open: the order of unordered collections, the pages of `SCAN`, and
//! random elements.

use std::cell::Cell;

use super::arguments::{integer, is, matches, parse_integer};
use super::call::{Call, Collection};
use super::reply::{Reply, Text};
use super::{errors, split_mix};

/// With a negative count, a reply is as long as the client asks. Longer ones could exhaust the memory.
const MAX_REPEATED: u64 = 1 << 20;

/// Makes the choices of one server. By default, elements come as they are stored, on one page.
#[derive(Debug, Default)]
pub(super) struct Order {
    seed: Option<u64>,
    /// The state of SplitMix64.
    random: Cell<u64>,
}

impl Order {
    pub(super) fn seeded(seed: u64) -> Order {
        Order { seed: Some(seed), random: Cell::new(seed) }
    }

    /// The place of a name in the order, which is also its cursor. The place does not depend on other
    /// elements, so a scan misses none that stays. It is never 0, and is exact as a number of Lua.
    fn place(seed: u64, name: &[u8]) -> u64 {
        let mixed = name.iter().fold(seed, |hash, byte| split_mix(&mut (hash ^ u64::from(*byte))));
        (split_mix(&mut { mixed }) >> 18) + 1
    }

    /// Puts named elements in the order that the seed has chosen.
    pub(super) fn arrange<'a, T>(
        &self,
        elements: impl Iterator<Item = (&'a [u8], T)>,
    ) -> Vec<(&'a [u8], T)> {
        let mut elements = Vec::from_iter(elements);
        if let Some(seed) = self.seed {
            elements.sort_by_cached_key(|(name, _)| Order::place(seed, name));
        }
        elements
    }

    /// Returns names as an array, in the order that the seed has chosen.
    pub(super) fn names<'a>(&self, names: impl Iterator<Item = &'a [u8]>) -> Reply {
        Reply::bulks(self.arrange(names.map(|name| (name, ()))).into_iter().map(|(name, ())| name))
    }

    fn below(&self, limit: usize) -> usize {
        let mut state = self.random.get();
        let number = split_mix(&mut state);
        self.random.set(state);
        (number % limit as u64) as usize
    }

    /// Draws up to `count` different elements, or exactly `-count` that may repeat.
    pub(super) fn draw<T: Copy>(&self, elements: impl Iterator<Item = T>, count: i64) -> Vec<T> {
        let mut elements = Vec::from_iter(elements);
        if count < 0 && !elements.is_empty() {
            return (count..0).map(|_| elements[self.below(elements.len())]).collect();
        }
        let next =
            |_| (!elements.is_empty()).then(|| elements.swap_remove(self.below(elements.len())));
        (0..count).map_while(next).collect()
    }
}

impl Call<'_> {
    /// Parses what follows the key of `SRANDMEMBER`, `HRANDFIELD` or `ZRANDMEMBER`: the count, and
    /// whether the command's `option` for values is there.
    pub(super) fn draw_options(
        &mut self,
        arguments: &[&[u8]],
        option: &str,
    ) -> Result<(Option<i64>, bool), Text> {
        let Some(count) = arguments.get(2) else { return Ok((None, false)) };
        let count = integer(count)?;
        let has_values = match arguments[3..] {
            [] => false,
            [word] if is(word, option) => true,
            _ => return Err(errors::SYNTAX),
        };
        if count < 0 && count.unsigned_abs() > MAX_REPEATED {
            self.server.unsupported.refuse("a draw of over a million elements", arguments);
            return Err(errors::TOO_MANY_DRAWN);
        }
        Ok((Some(count), has_values))
    }
}

/// The arguments of `SCAN`, `HSCAN`, `SSCAN` or `ZSCAN`.
pub(super) struct Scan<'a> {
    cursor: u64,
    pattern: &'a [u8],
    count: usize,
    /// The option `TYPE`.
    pub(super) kind: Option<&'a [u8]>,
}

impl<'a> Scan<'a> {
    pub(super) fn at(cursor: &[u8]) -> Result<Scan<'a>, Text> {
        let cursor = parse_integer(cursor).and_then(|cursor| u64::try_from(cursor).ok());
        let cursor = cursor.ok_or(errors::INVALID_CURSOR)?;
        Ok(Scan { cursor, pattern: b"*", count: 10, kind: None })
    }

    pub(super) fn with(mut self, options: &[&'a [u8]], has_type: bool) -> Result<Scan<'a>, Text> {
        for option in options.chunks(2) {
            match *option {
                [name, value] if is(name, "MATCH") => self.pattern = value,
                [name, value] if is(name, "TYPE") && has_type => self.kind = Some(value),
                [name, value] if is(name, "COUNT") && integer(value)? > 0 => {
                    self.count = usize::try_from(integer(value)?).unwrap_or(usize::MAX);
                }
                _ => return Err(errors::SYNTAX),
            }
        }
        Ok(self)
    }

    /// Returns the next cursor and one page, in which `show` gives the replies for each element. As in
    /// Redis, filters apply after the page is cut, so it can be empty before the scan is over.
    pub(super) fn page<'e, T, R: IntoIterator<Item = Reply>>(
        &self,
        order: &Order,
        elements: impl Iterator<Item = (&'e [u8], T)>,
        show: impl Fn(&[u8], T) -> R,
    ) -> Reply {
        let mut page = order.arrange(elements);
        let mut next = 0;
        if let Some(seed) = order.seed {
            page.retain(|(name, _)| Order::place(seed, name) >= self.cursor);
            next = page.get(self.count).map_or(0, |(name, _)| Order::place(seed, name));
            page.truncate(self.count);
        }
        let found = page.into_iter().filter(|(name, _)| matches(self.pattern, name));
        let found = found.flat_map(|(name, value)| show(name, value));
        Reply::Array(vec![Reply::bulk(next.to_string()), Reply::Array(found.collect())])
    }

    /// Parses a scan of one key. Redis looks at the options only if the key exists.
    pub(super) fn of_key<'c, T: Collection>(
        call: &'c Call<'_>,
        arguments: &[&'a [u8]],
    ) -> Result<(Scan<'a>, &'c T), Text> {
        let scan = Scan::at(arguments[2])?;
        let collection: &T = call.read(arguments[1])?;
        let options = if collection.size() == 0 { &[] } else { &arguments[3..] };
        Ok((scan.with(options, false)?, collection))
    }
}
