//! Draws a trace as a space-time diagram: an SVG without scripts or embedded fonts. The same trace
//! always gives the same bytes, so committed diagrams can be compared with new ones.
//!
//! `build_scene` replays the trace and collects what to show, `layout` computes positions, and
//! `diagram` draws. `timeline` draws what was observed on servers.

mod annotations;
mod arrows;
mod bars;
mod build_scene;
mod diagram;
mod header;
mod layout;
mod messages;
mod scene;
mod shapes;
mod step_labels;
mod timeline;

use leasehold_world::{ReplayError, Trace};

pub use annotations::Annotations;
pub use timeline::{Timeline, TimelineBar, TimelineColor, TimelineRow, timeline};

/// Draws `trace` with `annotations`.
///
/// Time runs downwards, and every client and every node has a lane. A bar on a client's lane is the
/// time in which the client believes that it holds the lock. A bar on a node's lane is the time in
/// which the node stores the key. Arrows from a client to a node are commands, arrows back are
/// replies. The row in which a property first breaks is red and names the property.
///
/// # Errors
/// The trace cannot be replayed.
pub fn space_time(trace: &Trace, annotations: Annotations) -> Result<String, ReplayError> {
    Ok(space_time_with_rows(trace, annotations)?.svg)
}

/// A space-time diagram, and where its steps are.
#[derive(Clone, Debug, PartialEq)]
pub struct Diagram {
    /// The picture.
    pub svg: String,
    /// Its width and height.
    pub size: (f64, f64),
    /// The top and the bottom of the row of each step.
    pub rows: Vec<(f64, f64)>,
}

/// Like [`space_time`], for a viewer that points at steps.
///
/// # Errors
/// The trace cannot be replayed.
pub fn space_time_with_rows(
    trace: &Trace,
    annotations: Annotations,
) -> Result<Diagram, ReplayError> {
    let mut scene = build_scene::build_scene(trace)?;
    scene.annotations = annotations;
    let (document, layout) = diagram::diagram(trace, &scene);
    Ok(Diagram {
        svg: format!("{document}\n"),
        size: (layout.width, layout.height),
        rows: layout.rows.iter().map(|row| (row.top, row.bottom)).collect(),
    })
}
