//! Confirms with real clients what a search with rivals has found. Rivals can do more than real clients.

use leasehold_model::with_real_rival;
use leasehold_world::{Property, Scope, Settings, Trace};

use super::search::Limits;
use crate::exit::Failure;

/// Counterexamples for these properties: of one real client if there is one, or else of two, or else
/// with rivals. A trace of real clients names what they violate.
pub(super) fn traces(
    name: &str,
    scope: &Scope,
    properties: &[Property],
    limits: &Limits,
    on_progress: &(dyn Fn(usize) + Sync),
) -> Result<Vec<Trace>, Failure> {
    let alone = Scope::new(Settings { rivals: false, ..scope.settings().clone() })?;
    let mut wanted = properties.to_vec();
    wanted.retain(|property| property.applies(&alone));
    let mut traces = limits.shortest_traces(name, &alone, &wanted, on_progress)?;

    let mut wanted = properties.to_vec();
    wanted.retain(|property| traces.iter().all(|trace| trace.breaks != Some(*property)));
    for possible in limits.shortest_traces(name, scope, &wanted, on_progress)? {
        let (real, _) = limits.run(on_progress, |control| with_real_rival(&possible, control));
        traces.push(real.unwrap_or(possible));
    }
    Ok(traces)
}
