//! Searches for the longest delay of a reply that the program accepts. A lease that counts from the reply is wrong by
//! that delay, so a shorter one may not show the mistake.

use super::Campaign;
use super::tally::ROUNDS;
use crate::Hazard;
use crate::guesses::thresholds::GRACE;
use crate::log::Micros;
use crate::oracles::judgement::{Judgement, judge};
use crate::profile::play::Play;

/// So many runs bring an accepted delay within a sixteenth of the one that was rejected.
const BISECTIONS: usize = 3;

impl Campaign<'_> {
    /// Repeats a run with ever shorter delays until the program accepts its slow reply, or has failed.
    pub(super) fn with_reply_in_time(&self, play: &Play, mut judgement: Judgement) -> Judgement {
        for _ in 0..ROUNDS {
            let Some(shorter) = judgement.shorter_delay.filter(|_| !has_failed(&judgement)) else {
                break;
            };
            judgement = self.judge_with_delay(play, shorter.delay);
            if shorter.is_halved && judgement.void.is_none() {
                return self.bisect(play, shorter.delay, judgement);
            }
        }
        judgement
    }

    /// Tries delays between one that was `accepted` and its double, which was not. Returns the judgement of the longest
    /// that is accepted. A run that has missed, or is spoilt, ends the search: its delay might have shown a failure.
    fn bisect(&self, play: &Play, mut accepted: Micros, mut judgement: Judgement) -> Judgement {
        let mut untested = accepted;
        for _ in 0..BISECTIONS {
            if untested <= GRACE || has_failed(&judgement) {
                break;
            }
            untested /= 2;
            let longer = self.judge_with_delay(play, accepted + untested);
            let has_missed = longer.void.is_some() && longer.shorter_delay.is_none();
            if has_missed || longer.is_spoilt() || has_failed(&longer) {
                return longer;
            }
            if longer.void.is_none() {
                accepted += untested;
                judgement = longer;
            }
        }
        judgement
    }

    fn judge_with_delay(&self, play: &Play, delay: Micros) -> Judgement {
        let play = Play { longest_reply: Some(delay), ..play.clone() };
        judge(&play, &self.runner.run(Some(&play)))
    }
}

fn has_failed(judgement: &Judgement) -> bool {
    judgement.findings.iter().any(|(hazard, _)| Hazard::WORK_AFTER_LOSS.contains(hazard))
}
