//! Every defect of the model must be noticed.

use leasehold_protocol::{Instant, Micros, Mutant, Span};
use leasehold_tests::Program;
use leasehold_world::WorldTime;

use crate::harness::Harness;
use crate::model::Defect;
use crate::run_sequences;
use crate::sequence::Sequence;

const SEQUENCES: u32 = 2_000;

/// The longest minimized sequence.
const OPERATIONS: usize = 4;

/// Clocks under which keys live too short or too long.
macro_rules! wrong_clock {
    ($name:ident, |$set_us:ident, $ttl_us:ident| $gone_us:expr) => {
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
        struct $name(Micros);

        impl Instant for $name {
            fn plus(self, span: Span) -> Self {
                $name(self.0.plus(span))
            }

            fn since(self, earlier: Self) -> Span {
                self.0.since(earlier.0)
            }
        }

        impl WorldTime for $name {
            const UNIT: &'static str = "us";
            const IN_TICKS: bool = false;

            fn key_gone_at(self, $ttl_us: Span) -> Self {
                let $set_us = self.0.0;
                $name(Micros($gone_us))
            }

            fn at(span: Span) -> Self {
                $name(Micros(span))
            }
        }
    };
}

wrong_clock!(ToTheMicrosecond, |set_us, ttl_us| set_us + ttl_us);
wrong_clock!(ToTheMillisecond, |set_us, ttl_us| set_us.div_euclid(1_000) * 1_000 + ttl_us);
wrong_clock!(MicrosecondLong, |set_us, ttl_us| set_us.div_euclid(1_000) * 1_000 + ttl_us + 1_001);
wrong_clock!(MicrosecondShort, |set_us, ttl_us| set_us.div_euclid(1_000) * 1_000 + ttl_us + 999);

type Outcome = Result<(), (String, Sequence)>;

fn with_mutant(harness: &mut Harness, mutant: Mutant) -> Outcome {
    run_sequences::<Micros>(harness, SEQUENCES, Some(mutant), None)
}

fn with_defect(harness: &mut Harness, defect: Defect) -> Outcome {
    run_sequences::<Micros>(harness, SEQUENCES, None, Some(defect))
}

fn with_clock<I: WorldTime>(harness: &mut Harness) -> Outcome {
    run_sequences::<I>(harness, SEQUENCES, None, None)
}

#[test]
#[ignore = "slow"]
fn every_mutant_of_a_node_is_noticed() {
    let mut harness = Harness::start(Program::Redis);
    let harness = &mut harness;
    let all: Vec<(&str, Outcome)> = vec![
        ("release without compare", with_mutant(harness, Mutant::ReleaseAnyValue)),
        ("extend without compare", with_mutant(harness, Mutant::ExtendAnyValue)),
        ("extend re-creates the key", with_mutant(harness, Mutant::ExtendRecreates)),
        ("gone to the microsecond", with_clock::<ToTheMicrosecond>(harness)),
        ("gone with its last millisecond", with_clock::<ToTheMillisecond>(harness)),
        ("gone a microsecond late", with_clock::<MicrosecondLong>(harness)),
        ("gone a microsecond early", with_clock::<MicrosecondShort>(harness)),
        ("killed requests run", with_defect(harness, Defect::KilledRun)),
        ("strays change nothing", with_defect(harness, Defect::StraysAreLost)),
        ("a crash keeps everything", with_defect(harness, Defect::CrashKeeps)),
        ("a crash loses everything", with_defect(harness, Defect::CrashLoses)),
        ("scripts are never lost", with_defect(harness, Defect::ScriptsStay)),
        ("memory is endless", with_defect(harness, Defect::MemoryIsEndless)),
        ("full memory refuses extensions", with_defect(harness, Defect::MemoryRefusesExtensions)),
    ];
    for (name, outcome) in all {
        let Err((why, sequence)) = outcome else { panic!("{name}: not noticed") };
        println!("{name}: {why}\n    {:?}", sequence.ops);
        assert!(sequence.ops.len() <= OPERATIONS, "{name}: {:#?}", sequence.ops);
    }
}
