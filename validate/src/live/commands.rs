//! What the library expects of each of its commands.

use leasehold_protocol::Answer::{Done, Foreign, Missing};
use leasehold_protocol::{Command, Extend};

use super::sequence::{Call, Sequence};
use super::session::{HOLDER, RIVAL};

/// The sequences, each with the rule that it checks.
pub(super) fn sequences() -> impl Iterator<Item = (&'static str, Sequence)> {
    let set = |lease, answer| Call::new(lease, Command::Set, answer);
    let extend = |lease, answer| Call::new(lease, Command::Extend, answer);
    let release = |lease, answer| Call::new(lease, Command::Release, answer);
    let rules = [
        (
            "only a free key is granted",
            vec![set(HOLDER, Done), set(RIVAL, Foreign), Call::age(HOLDER), set(HOLDER, Foreign)],
        ),
        (
            "only the holder renews",
            vec![
                set(HOLDER, Done),
                Call::age(HOLDER),
                extend(RIVAL, Foreign),
                extend(HOLDER, Done),
            ],
        ),
        (
            "only the holder releases",
            vec![
                set(HOLDER, Done),
                release(RIVAL, Foreign),
                release(HOLDER, Done),
                set(RIVAL, Done),
            ],
        ),
        (
            "a released key stays free",
            vec![
                set(HOLDER, Done),
                release(HOLDER, Done),
                extend(HOLDER, Missing),
                release(HOLDER, Missing),
                set(RIVAL, Done),
            ],
        ),
        (
            "an expired key stays free",
            vec![
                set(HOLDER, Done),
                Call::expire(HOLDER),
                extend(HOLDER, Missing),
                set(RIVAL, Done),
            ],
        ),
        (
            "several keys are granted together",
            vec![
                set(HOLDER, Done).on(1..3),
                set(RIVAL, Foreign).on(0..2),
                Call::age(HOLDER).on(1..3),
                release(HOLDER, Done).on(1..3),
                set(RIVAL, Done).on(0..2),
            ],
        ),
    ];
    rules.into_iter().map(|(rule, calls)| {
        (rule, Sequence { extend: Extend::Touch, calls: (1..).zip(calls).collect() })
    })
}
