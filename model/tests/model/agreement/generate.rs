//! Draws descriptions over every field and library.

use std::collections::BTreeSet;

use leasehold_model::description::{Description, Fault, Library};
use leasehold_world::lifecycle::{OnFailure, Operation, WorkEnds};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use strum::VariantArray;

/// The source of one description's values.
struct Draw {
    rng: ChaCha8Rng,
    library: Library,
    ttl_ms: u64,
}

/// A field, the percentage of descriptions that try to set it, and how its value is drawn.
type Field = (&'static str, usize, fn(&mut Draw, &str) -> String);

/// A field stands after those that make it valid.
const FIELDS: [Field; 47] = [
    ("version", 10, |_, _| "1".to_owned()),
    ("nodes", 90, |draw, _| draw.pick(&[1, 1, 1, 1, 2, 2, 3, 3, 3, 4, 5]).to_string()),
    ("renew_every", 15, |_, _| "'never'".to_owned()),
    ("lifecycle.stop", 65, |draw, _| draw.stop()),
    ("lifecycle.renewer", 30, |draw, _| {
        draw.steps(Operation::Extend, &[Operation::Sleep, Operation::CheckFlag])
    }),
    ("lifecycle.sleep", 50, |draw, _| draw.duration(&[1, 25, 90, 300])),
    ("lifecycle.on_failure", 30, |draw, _| format!("{:?}", draw.pick(OnFailure::VARIANTS).name())),
    ("lifecycle.work_ends", 75, |draw, _| format!("{:?}", draw.pick(WorkEnds::VARIANTS).name())),
    ("lifecycle", 50, Draw::choice),
    ("renew_every", 70, |draw, _| draw.duration(&[5, 10, 25, 25, 33, 45, 50, 70, 95])),
    ("faults", 50, |draw, _| draw.faults()),
    ("clocks.drift", 20, |draw, _| draw.pick(&["'200ppm'", "'0.5%'", "'1%'", "'10%'"]).to_owned()),
    ("clocks.jump", 45, |draw, _| draw.duration(&[1, 4, 10, 30, 50, 70, 90, 150])),
    ("clocks.margin", 25, |draw, _| draw.duration(&[1, 5, 20, 30, 50])),
    ("timeouts.command", 40, |draw, _| draw.duration(&[0, 1, 5, 20, 40, 60, 90, 100, 250])),
    ("timeouts.acquire", 25, |draw, _| draw.duration(&[0, 5, 40, 90, 100, 250])),
    ("timeouts.release", 30, |draw, _| draw.duration(&[1, 20, 100, 250])),
    ("options.tries", 60, |draw, _| draw.pick(&[1, 1, 1, 2, 32]).to_string()),
    ("options.set_nx_on_extend", 40, Draw::flag),
    ("options.fail_fast", 40, Draw::flag),
    ("options.restart_guard", 50, Draw::flag),
    ("options.max_ttl", 50, |draw, _| draw.duration(&[100, 150, 400])),
    ("options.repair", 40, Draw::flag),
    ("options.max_hold", 60, |draw, _| draw.duration(&[15, 40, 60, 60, 100, 150, 400])),
    ("options.min_validity", 30, |draw, _| draw.duration(&[5, 40, 80])),
    ("options.token", 95, Draw::mostly_safe),
    ("options.acquire", 95, Draw::mostly_safe),
    ("options.renewal", 95, Draw::mostly_safe),
    ("options.release", 95, Draw::mostly_safe),
    ("options.cancel", 95, Draw::mostly_safe),
    ("calls.connection", 15, Draw::choice),
    ("calls.on_disconnect", 15, Draw::choice),
    ("calls.acquire_waits_for", 15, Draw::choice),
    ("calls.renewal_waits_for", 15, Draw::choice),
    ("calls.tied_vote", 15, Draw::choice),
    ("calls.retries", 15, Draw::choice),
    ("calls.cleanup", 15, Draw::choice),
    ("calls.late_reply", 15, Draw::choice),
    ("calls.renewal_releases", 15, Draw::choice),
    ("calls.reports_loss", 15, Draw::choice),
    ("calls.work_during_renewal", 15, Draw::choice),
    ("calls.on_cancel", 70, Draw::choice),
    ("calls.error", 15, |draw, _| draw.pick(&["'lock already taken'", "'lost'"]).to_owned()),
    ("lifecycle.on_error", 25, Draw::choice),
    ("lifecycle.backoff", 25, |draw, _| draw.duration(&[1, 5, 30, 120])),
    ("lifecycle.max_backoff", 50, |draw, _| draw.duration(&[20, 60, 200])),
    ("lifecycle.stop_ends_backoff", 60, Draw::flag),
];

/// The fields of a lock whose work ends in time, and whose stop waits for its renewer. They come before all others.
const CAREFUL: [Field; 13] = [
    ("nodes", 100, |draw, _| draw.pick(&[1, 1, 1, 3]).to_string()),
    ("renew_every", 100, |draw, _| draw.duration(&[0, 10, 25, 25, 33, 40, 40, 50])),
    ("timeouts.command", 90, |draw, _| draw.duration(&[5, 20, 30, 40, 40])),
    ("lifecycle.stop", 100, |_, _| "['cancel', 'join', 'release']".to_owned()),
    ("lifecycle.work_ends", 100, |draw, _| draw.pick(&["'at_expiry'", "'on_failure'"]).to_owned()),
    ("calls.work_during_renewal", 100, |_, _| "'waits'".to_owned()),
    ("lifecycle.renewer", 80, |draw, _| {
        let pause = draw.pick(&[Operation::Sleep, Operation::Wait]);
        let check = draw.pick(&[Operation::CheckFlag, Operation::CheckDeadline]);
        draw.steps(Operation::Extend, &[pause, check])
    }),
    ("options.tries", 90, |_, _| "1".to_owned()),
    ("calls.renewal_releases", 80, |_, _| "'never'".to_owned()),
    ("options.token", 100, |_, _| "'unique'".to_owned()),
    ("options.acquire", 100, |_, _| "'set_nx_px'".to_owned()),
    ("options.renewal", 100, |_, _| "'compare'".to_owned()),
    ("options.release", 100, |_, _| "'compare'".to_owned()),
];

/// The text of description number `seed`, with one field on each line. It has no `properties`.
pub(super) fn generate(seed: u64) -> String {
    let mut draw = Draw::new(seed);
    let mut text = draw.description(FIELDS);
    if !text.contains("clocks.jump") && draw.below(2) == 0 {
        text.extend(jump(largest_harmless_jump(&text, draw.ttl_ms)));
    }
    text
}

/// A description that is likely to pass, twice: with the largest jump that its margin is said to cover, and with one
/// just beyond that. A file that fails anyway would hide a wrong margin.
pub(super) fn nearly_correct(seed: u64) -> [String; 2] {
    let mut draw = Draw::new(seed);
    let others = FIELDS.into_iter().filter(|(field, ..)| *field != "clocks.jump");
    let seldom = others.map(|(field, percent, value)| (field, percent.min(20), value));
    let text = draw.description(CAREFUL.into_iter().chain(seldom));
    let covered = largest_harmless_jump(&text, draw.ttl_ms);
    [covered, covered + 1].map(|ms| text.clone() + &jump(ms).unwrap_or_default())
}

fn jump(ms: u64) -> Option<String> {
    (ms > 0).then(|| format!("clocks.jump = '{ms}ms'\n"))
}

/// `check` decides on a jump by its size. If that rule is too generous, this is the jump that shows it.
fn largest_harmless_jump(text: &str, ttl_ms: u64) -> u64 {
    Vec::from_iter(1..=ttl_ms).partition_point(|ms| {
        let description: Description = format!("{text}{}", jump(*ms).unwrap()).parse().unwrap();
        description.violated_by_clocks().is_empty()
    }) as u64
}

/// The words that the parser offers in place of `line`; none if it refuses that for another reason.
fn offered(library: Library, line: &str) -> Vec<String> {
    let text = format!("library = '{}'\nttl = '8s'\n{line}", library.name());
    let problem = text.parse::<Description>().unwrap_err().problem;
    let list = problem.split_once("; use ").map(|(_, list)| list.trim_start_matches("one of: "));
    list.into_iter().flat_map(|list| list.split(", ")).map(str::to_owned).collect()
}

impl Draw {
    fn new(seed: u64) -> Draw {
        // Leasehold has a double share: all the others have one model of a client in common.
        let turn = seed as usize % (Library::VARIANTS.len() + 1);
        let library = Library::VARIANTS.get(turn).copied().unwrap_or(Library::Leasehold);
        let mut draw = Draw { rng: ChaCha8Rng::seed_from_u64(seed), library, ttl_ms: 0 };
        draw.ttl_ms = draw.pick(&[600, 700, 2_000, 8_000, 8_000, 30_000]);
        draw
    }

    /// Draws each field in turn, and keeps those that leave the description valid.
    fn description(&mut self, fields: impl IntoIterator<Item = Field>) -> String {
        let mut text = format!("library = '{}'\nttl = '{}ms'\n", self.library.name(), self.ttl_ms);
        for (field, percent, value) in fields {
            if self.below(100) < percent {
                let longer = format!("{text}{field} = {}\n", value(self, field));
                if longer.parse::<Description>().is_ok() {
                    text = longer;
                }
            }
        }
        text
    }

    fn below(&mut self, limit: usize) -> usize {
        (self.rng.next_u64() % limit as u64) as usize
    }

    fn pick<T: Clone>(&mut self, values: &[T]) -> T {
        values[self.below(values.len())].clone()
    }

    fn flag(&mut self, _: &str) -> String {
        self.pick(&[true, false]).to_string()
    }

    /// One of these percentages of the TTL, where 0 stands for "never".
    fn duration(&mut self, percentages: &[u64]) -> String {
        match self.pick(percentages) {
            0 => "'never'".to_owned(),
            percent => format!("'{}ms'", self.ttl_ms * percent / 100),
        }
    }

    fn choice(&mut self, field: &str) -> String {
        let values = offered(self.library, &format!("{field} = 'unknown'"));
        if values.is_empty() { "''".to_owned() } else { format!("{:?}", self.pick(&values)) }
    }

    /// The first value is the safe one. A lock with one mistake hides less than one with many.
    fn mostly_safe(&mut self, field: &str) -> String {
        match offered(self.library, &format!("{field} = 'unknown'")).first() {
            Some(safe) if self.below(100) < 70 => format!("{safe:?}"),
            _ => self.choice(field),
        }
    }

    /// Without `failover`, which the simulator refuses.
    fn faults(&mut self) -> String {
        let faults = Fault::VARIANTS.iter().copied().filter(|it| *it != Fault::Failover);
        format!("{:?}", faults.filter(|_| self.below(4) == 0).map(Fault::name).collect::<Vec<_>>())
    }

    fn stop(&mut self) -> String {
        if self.below(2) == 0 {
            return "['cancel', 'join', 'release']".to_owned();
        }
        self.steps(Operation::Release, &[Operation::Cancel, Operation::Sleep, Operation::Join])
    }

    /// `last` after some of `others`. Sometimes two are swapped, or the mutex is around some.
    fn steps(&mut self, last: Operation, others: &[Operation]) -> String {
        let mut steps: Vec<_> = others.iter().copied().filter(|_| self.below(3) > 0).collect();
        steps.push(last);
        if self.below(4) == 0 {
            let (first, second) = (self.below(steps.len()), self.below(steps.len()));
            steps.swap(first, second);
        }
        if self.below(3) == 0 {
            let from = self.below(steps.len());
            steps.insert(from + 1 + self.below(steps.len() - from), Operation::DropMutex);
            steps.insert(from, Operation::TakeMutex);
        }
        format!("{:?}", steps.into_iter().map(Operation::name).collect::<Vec<_>>())
    }
}

/// The parser is asked for its fields, so that a new one fails this test until it is generated.
#[test]
fn every_field_of_the_parser_is_generated() {
    let mut accepted = BTreeSet::new();
    for &library in Library::VARIANTS {
        for name in offered(library, "unknown = 1") {
            let inner = match name.as_str() {
                "library" | "ttl" => Vec::new(),
                table => offered(library, &format!("{table}.unknown = 1")),
            };
            accepted.extend(inner.iter().map(|field| format!("{name}.{field}")));
            accepted.extend(inner.is_empty().then_some(name));
        }
    }
    let texts: Vec<String> = (0..super::SAMPLE).map(generate).collect();
    let lines = texts.iter().flat_map(|text| text.lines());
    let mut generated: BTreeSet<_> =
        lines.map(|line| line.split_once(" = ").unwrap().0.to_owned()).collect();
    // The comparison holds for every policy, because it is made for each property by itself.
    generated.extend(["properties.allow", "properties.deny"].map(str::to_owned));
    // Leasehold refuses this table as a whole, so it looks like a field there.
    accepted.remove("calls");
    // These lists only change the words of a result.
    accepted.retain(|field| !["assumed", "not_observed", "found"].contains(&field.as_str()));
    assert_eq!(generated, accepted);
}
