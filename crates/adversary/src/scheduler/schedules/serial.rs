//! One copy after the other.

use super::pair::Pair;
use crate::log::End;
use crate::scheduler::{RunState, Scheduler};

pub(super) struct Serial(pub(super) Pair);

impl Scheduler for Serial {
    fn start(&mut self, run: &mut RunState) {
        self.0.admit(self.0.schedule.leader(), run);
    }

    fn tick(&mut self, run: &mut RunState, _: bool) -> Option<End> {
        self.0.take_turns(0, run)
    }
}
