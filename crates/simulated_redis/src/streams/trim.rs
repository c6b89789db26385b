//! The options of `XADD` and `XTRIM`, which say how many of the oldest entries to delete.

use super::super::arguments::{integer, is};
use super::super::errors::in_stream;
use super::super::reply::Text;
use super::{BLOCK, Id, Log};

/// Trimming with `~` deletes at most so many entries, unless it has a `LIMIT`.
const DEFAULT_LIMIT: usize = 100 * BLOCK;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Options {
    /// `NOMKSTREAM`
    pub(super) needs_stream: bool,
    keep: Option<Keep>,
    is_approximate: bool,
    limit: Option<usize>,
}

#[derive(Clone, Copy, Debug)]
enum Keep {
    /// `MAXLEN`
    Newest(usize),
    /// `MINID`
    From(Id),
}

impl Options {
    /// Returns the options, and the words that follow them.
    pub(super) fn parse<'a, 'b>(
        mut words: &'a [&'b [u8]],
    ) -> Result<(Options, &'a [&'b [u8]]), Text> {
        let size = |text: &[u8], error: Text| usize::try_from(integer(text)?).map_err(|_| error);
        let mut options = Options::default();
        loop {
            words = match words {
                [name, rest @ ..] if is(name, "NOMKSTREAM") => {
                    options.needs_stream = true;
                    rest
                }
                [name, limit, rest @ ..] if is(name, "LIMIT") => {
                    options.limit = Some(size(limit, in_stream::NEGATIVE_LIMIT)?);
                    rest
                }
                [name, b"~" | b"=", value, rest @ ..] | [name, value, rest @ ..]
                    if is(name, "MAXLEN") || is(name, "MINID") =>
                {
                    if options.keep.is_some() {
                        return Err(in_stream::TWO_STRATEGIES);
                    }
                    options.is_approximate = words[1] == b"~";
                    options.keep = Some(if is(name, "MINID") {
                        Keep::From(Id::parse(value)?)
                    } else {
                        Keep::Newest(size(value, in_stream::NEGATIVE_MAXLEN)?)
                    });
                    rest
                }
                _ => return Ok((options, words)),
            };
        }
    }

    /// Fails if `LIMIT` does not fit the other options.
    pub(super) fn check_limit(self) -> Result<(), Text> {
        match self.limit {
            Some(1..) if self.keep.is_none() => Err(in_stream::LIMIT_ALONE),
            Some(_) if !self.is_approximate => Err(in_stream::EXACT_LIMIT),
            Some(_) | None => Ok(()),
        }
    }

    /// Also fails if nothing says which entries to keep.
    pub(super) fn check_for_xtrim(self) -> Result<(), Text> {
        if self.keep.is_none() && self.limit.unwrap_or(0) == 0 {
            return Err(in_stream::NO_STRATEGY);
        }
        self.check_limit()
    }

    /// Deletes the oldest entries, and returns their number.
    pub(super) fn trim(self, log: &mut Log) -> usize {
        let Some(keep) = self.keep else { return 0 };
        let mut count = match keep {
            Keep::Newest(length) => log.entries.len().saturating_sub(length),
            Keep::From(id) => log.entries.range(..id).count(),
        };
        if self.is_approximate {
            let limit = self.limit.unwrap_or(DEFAULT_LIMIT);
            let most = if limit == 0 { count } else { count.min(limit) };
            count = 0;
            for block in &log.blocks {
                if count + block.remaining > most
                    || matches!(keep, Keep::From(id) if block.last >= id)
                {
                    break;
                }
                count += block.remaining;
            }
        }
        for id in Vec::from_iter(log.entries.keys().copied().take(count)) {
            log.remove(id);
        }
        count
    }
}
