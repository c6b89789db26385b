//! Finds events in a whole log, or among those of one copy.

use super::{Call, Entry, Event, Key, Log, Micros, Request};
use crate::{Fault, Role};

/// A view of a log that has only the events of one copy.
#[derive(Clone, Copy)]
pub struct CopyLog<'a> {
    log: &'a Log,
    copy: usize,
}

impl Log {
    pub(crate) fn of_copy(&self, copy: usize) -> CopyLog<'_> {
        CopyLog { log: self, copy }
    }
}

impl<'a> CopyLog<'a> {
    /// Each with its index in the whole log.
    pub(crate) fn entries(self) -> impl DoubleEndedIterator<Item = (usize, &'a Entry)> + Clone {
        self.log.entries.iter().enumerate().filter(move |(_, entry)| entry.copy == self.copy)
    }
}

impl<'a> Events<'a> for &'a Log {
    fn events(self) -> impl DoubleEndedIterator<Item = (Micros, &'a Event)> + Clone {
        self.entries.iter().map(|entry| (entry.at, &entry.event))
    }
}

impl<'a> Events<'a> for CopyLog<'a> {
    fn events(self) -> impl DoubleEndedIterator<Item = (Micros, &'a Event)> + Clone {
        self.entries().map(|(_, entry)| (entry.at, &entry.event))
    }
}

/// Events in the order of time.
pub trait Events<'a>: Copy {
    fn events(self) -> impl DoubleEndedIterator<Item = (Micros, &'a Event)> + Clone;

    /// When the first event of a kind happened.
    fn time_of(self, is_meant: impl Fn(&Event) -> bool) -> Option<Micros> {
        self.events().find(|(_, event)| is_meant(event)).map(|(at, _)| at)
    }

    fn requests(self) -> impl DoubleEndedIterator<Item = (Micros, &'a Request)> + Clone {
        self.events().filter_map(|(at, event)| Some((at, event.request()?)))
    }

    /// What the program has printed.
    fn lines(self) -> impl DoubleEndedIterator<Item = (Micros, &'a str)> + Clone {
        self.events().filter_map(|(at, event)| Some((at, event.line()?)))
    }

    /// The faults that have begun, with their points.
    fn faults(self) -> impl DoubleEndedIterator<Item = (Micros, Fault, Role)> {
        self.events().filter_map(|(at, event)| {
            let Event::Fault { fault, role, .. } = event else { return None };
            Some((at, *fault, *role))
        })
    }

    /// When a step of the plan first happened, and at which key.
    fn fired(self, index: usize) -> Option<(Micros, &'a Key)> {
        self.events().find_map(|(at, event)| {
            let Event::Fault { step, key, .. } = event else { return None };
            (*step == index).then_some((at, key))
        })
    }
}

/// The requests among these entries.
pub(crate) fn calls(entries: &[Entry]) -> impl Iterator<Item = &Call> + Clone {
    entries.iter().filter_map(|entry| entry.event.call())
}
