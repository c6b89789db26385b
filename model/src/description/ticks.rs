//! Maps durations to the few ticks that a search can afford.

use leasehold_protocol::Span;
use leasehold_world::lifecycle::Tasks;
use leasehold_world::{Lifecycle, Settings};
use serde::Serialize;

/// The largest number of ticks that is tried for a duration.
const MOST_TICKS: u32 = 16;

/// A duration and its ticks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MappedDuration {
    /// The fields of the settings that have this duration.
    pub fields: Vec<&'static str>,
    /// The exact duration.
    pub micros: Span,
    /// Its ticks.
    pub ticks: Span,
}

/// The fewest ticks that keep the order of all durations, and whether a lease has time for a second
/// renewal, for the first one to time out, and for a second try to acquire it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TickMapping(
    /// The durations, the shortest first.
    pub Vec<MappedDuration>,
);

impl TickMapping {
    /// The mapping for settings in microseconds.
    pub fn of(settings: &Settings) -> TickMapping {
        let mut copy = settings.clone();
        let mut durations = copy.durations();
        durations.retain(|(field, micros)| **micros > 0 && is_read(settings, field));
        durations.sort_by_key(|(_, micros)| **micros);
        // A lease in ticks ends with its key. What outlasts the real lease must outlast that one too.
        let lease = settings.validity()..settings.ttl;
        let rank = |micros: Span| if lease.contains(&micros) { settings.ttl } else { micros };
        let ranks: Vec<_> = durations.chunk_by(|a, b| rank(*a.1) == rank(*b.1)).collect();
        let with = |ticks: &mut dyn Iterator<Item = Span>| {
            let mapped = ranks.iter().zip(ticks).flat_map(|(alike, ticks)| {
                alike.chunk_by(|a, b| a.1 == b.1).map(move |equal| {
                    let fields = equal.iter().map(|(field, _)| *field).collect();
                    MappedDuration { fields, micros: *equal[0].1, ticks }
                })
            });
            TickMapping(mapped.collect())
        };
        // Each set of bits is an increasing sequence, and those with a lower maximum come first.
        let sets = (0..1_u32 << MOST_TICKS).filter(|set| set.count_ones() as usize == ranks.len());
        let mut candidates = sets.map(|set| {
            let bits = (0..MOST_TICKS).filter(|bit| set >> bit & 1 == 1);
            with(&mut bits.map(|bit| Span::from(bit + 1)))
        });
        let wanted = fits_in_lease(settings);
        let found = candidates.find(|mapping| {
            let mapped = mapping.apply(settings);
            mapped.renew_every < mapped.ttl
                && fits_in_lease(&mapped) == wanted
                && (second_try_can_be_late(&mapped) || !second_try_can_be_late(settings))
        });
        found.unwrap_or_else(|| with(&mut (1..)))
    }

    /// The same settings in ticks. Their clocks are exact, so they have no drift allowance.
    pub fn apply(&self, settings: &Settings) -> Settings {
        let mut mapped = Settings { drift_ppm: 0, drift_floor: 0, ..settings.clone() };
        for (field, span) in mapped.durations().into_iter().filter(|(_, span)| **span > 0) {
            if matches!(field, "backoff" | "max_backoff") {
                *span = self.ticks_of_at_least(*span);
                continue;
            }
            let known = self.0.iter().find(|it| it.micros == *span && it.fields.contains(&field));
            // Nothing reads the others, but they must be valid.
            let longest = self.0.last().filter(|_| field == "max_ttl");
            *span = known.or(longest).map_or(1, |it| it.ticks);
        }
        mapped
    }

    /// The checker tries every backoff up to the longest. So that can be rounded up, and needs no tick of its own.
    fn ticks_of_at_least(&self, micros: Span) -> Span {
        let above_all = self.0.last().map_or(1, |longest| longest.ticks + 1);
        self.0.iter().find(|it| it.micros >= micros).map_or(above_all, |it| it.ticks)
    }
}

fn renews(settings: &Settings) -> bool {
    settings.roles.iter().any(|role| role.renewals > 0)
}

fn is_joined(settings: &Settings) -> bool {
    settings.lifecycle == Lifecycle::Joined.name()
}

/// Whether a search with these settings depends on the duration in `field`.
fn is_read(settings: &Settings, field: &str) -> bool {
    let faults = settings.faults;
    match field {
        "drift_floor" | "backoff" | "max_backoff" => false,
        "renew_every" => renews(settings),
        "renew_retry" => renews(settings) && is_joined(settings),
        "release_within" => is_joined(settings),
        "node_timeout" => {
            settings.tasks.as_ref().is_none_or(|it| !it.calls.acquire_never_times_out)
        }
        "max_ttl" => faults.crashes_keeping | faults.crashes_losing | faults.failovers > 0,
        _ => true,
    }
}

/// Whether the second renewal, the timeout of the first, and the first one after the slowest grant come before the
/// lease ends.
fn fits_in_lease(settings: &Settings) -> [bool; 3] {
    let timeout =
        if is_joined(settings) { Some(settings.node_timeout) } else { settings.renewal_timeout };
    let tasks = settings.tasks.as_ref();
    let delays_renewal =
        |tasks: &&Tasks| tasks.calls.waits_from_grant && !tasks.calls.acquire_never_times_out;
    let slowest_grant = tasks.filter(delays_renewal).map(|_| settings.node_timeout);
    // If the file says that the work waits for its renewals, that work reads no clock, so a margin does not shorten it.
    let reads_no_clock = tasks.is_some_and(|it| it.calls.suspends_work && it.library.is_some());
    let lease = if reads_no_clock { settings.ttl } else { settings.validity() };
    [Some(settings.renew_every), timeout, slowest_grant].map(|after| {
        let fits = |after| settings.renew_every + after < lease;
        renews(settings) && after.is_some_and(fits)
    })
}

/// Whether the library can accept a grant whose two tries have together outlasted the lease.
fn second_try_can_be_late(settings: &Settings) -> bool {
    let calls = settings.tasks.as_ref().map(|tasks| &tasks.calls);
    calls.is_some_and(|it| it.retries_acquisition && it.accepts_late_replies)
        && 2 * settings.node_timeout >= settings.validity()
}
