//! Reads a file in one pass, as long as it looks like the log of one server in the order of time.

use super::file::{File, Reader};
use super::input::ReadError;
use super::logs::Feed;
use super::survey::SMALL_STEP;
use super::{Item, Parser};
use crate::words::duration;

/// Why a pass has ended early.
pub(super) enum Stop {
    /// The files need a survey.
    Surprise,
    Failed(ReadError),
}

pub(super) struct Plain<'a> {
    files: &'a [File<'a>],
    file: &'a File<'a>,
    pub(super) reader: Reader<'a>,
    /// When the logs begin that do so no earlier than this one, the latest first.
    other_starts: Vec<i64>,
}

impl<'a> Plain<'a> {
    pub(super) fn open(files: &'a [File<'a>], index: usize) -> Result<Plain<'a>, Stop> {
        let file = &files[index];
        let others = files.iter().filter(|other| !std::ptr::eq(*other, file));
        let mut other_starts: Vec<i64> = others.filter_map(|other| other.sample.first).collect();
        other_starts.retain(|&start| file.sample.first.is_some_and(|own| own <= start));
        other_starts.sort_unstable_by(|a, b| b.cmp(a));
        Ok(Plain {
            files,
            file,
            reader: file.open(&file.start()).map_err(Stop::Failed)?,
            other_starts,
        })
    }

    /// Starts again with a survey. If that is too late, it goes on, unless there is a `problem`.
    #[cold]
    fn surprise(&self, line: u64, problem: Option<String>) -> Result<(), Stop> {
        match (self.files.iter().find(|file| !file.input.keep()), problem) {
            (None, _) => Err(Stop::Surprise),
            (Some(_), None) => Ok(()),
            (Some(pipe), Some(problem)) => {
                let pipe = pipe.name();
                let reason = format!(
                    "{problem}, and {pipe} cannot be read again; save it to a file, and name that"
                );
                Err(Stop::Failed(self.file.refusal(line, &reason)))
            }
        }
    }

    #[cold]
    fn check_order(&mut self, parser: &mut Parser) -> Result<(), Stop> {
        if let Some(step) = parser.surprise.take() {
            let problem =
                (step > SMALL_STEP).then(|| format!("time goes back by {}", duration(step)));
            self.surprise(parser.number, problem)?;
        }
        while let Some(start) = self.other_starts.pop_if(|start| *start <= parser.pending.at) {
            // The other log may repeat this one.
            if start == parser.pending.at {
                self.surprise(parser.number, None)?;
            }
        }
        Ok(())
    }
}

impl Feed for Plain<'_> {
    type Error = Stop;

    #[inline]
    fn step(
        &mut self,
        parser: &mut Parser,
        sink: &mut impl FnMut(Item<'_>),
    ) -> Result<Option<usize>, Stop> {
        let length = self.reader.lines.read(|line| {
            parser.line(line, sink);
            line.len()
        });
        let length = length.map_err(|error| Stop::Failed(self.file.error(error)))?;
        if parser.surprise.is_some()
            || self.other_starts.last().is_some_and(|&start| start <= parser.pending.at)
        {
            self.check_order(parser)?;
        }
        if length.is_none() && !self.other_starts.is_empty() {
            self.surprise(parser.number, Some("the log ends before another begins".to_owned()))?;
        }
        Ok(length)
    }
}
