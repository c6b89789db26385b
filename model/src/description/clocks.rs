//! The table `clocks` of a description.

use leasehold_protocol::Span;
use leasehold_world::{Property, Settings, Skew};

use super::Description;
use super::fields::{Field, Result};
use super::format_duration;

/// A clock that is further off is broken, and not drifting.
const MAX_DRIFT_PPM: f64 = 100_000.0;

/// Applies the margin to `settings` if the client can keep one, and returns the skew if the table gives one.
pub(super) fn read(
    table: &Field<'_>,
    keeps_margin: bool,
    settings: &mut Settings,
) -> Result<Option<Skew>> {
    table.has_only(&["drift", "jump", "margin"])?;
    let margin = table.get("margin");
    if let Some(span) = margin.duration()? {
        if span > settings.ttl / 2 {
            return Err(margin.invalid("is more than half of the TTL; shorten it, or raise ttl"));
        }
        if keeps_margin {
            settings.drift_ppm = 0;
            settings.drift_floor = span;
        }
    }
    let (drift, jump) = (table.get("drift"), table.get("jump"));
    if jump.as_str().is_some_and(|text| text.starts_with('-')) {
        return Err(jump.invalid(
            "goes back, which only makes a key last longer; give the largest jump ahead, such as \"5s\"",
        ));
    }
    let skew = Skew { drift_ppm: drift_ppm(&drift)?, jump: jump.duration()?.unwrap_or(0) };
    Ok((drift.is_set() || jump.is_set()).then_some(skew))
}

fn drift_ppm(field: &Field<'_>) -> Result<u32> {
    if !field.is_set() {
        return Ok(0);
    }
    let text = field.as_str().unwrap_or_default().trim().to_ascii_lowercase();
    // With an exponent, "0.07%" is exactly 700 ppm, which a multiplication would miss.
    let ppm = [("ppm", "e0"), ("%", "e4")].into_iter().find_map(|(unit, exponent)| {
        format!("{}{exponent}", text.strip_suffix(unit)?.trim_end()).parse::<f64>().ok()
    });
    match ppm {
        Some(ppm @ 0.0..=MAX_DRIFT_PPM) => Ok(ppm.ceil() as u32),
        _ => Err(field.invalid(
            "is not a rate from 0 to 10 %; write \"200ppm\" or \"0.02%\", or use jump for a time",
        )),
    }
}

/// Where the skew can end a key while its client still relies on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExpiringEarly {
    /// Everywhere: all servers can drift alike, or there is only one.
    AllServers,
    /// At the one server whose clock jumps. That can give a rival a majority.
    DecidingServer,
    /// The same among an even number. The holder loses its majority, but half of the servers are too
    /// few for a rival.
    TyingServer,
}

/// In whole milliseconds, so that it can be copied into `margin`.
fn needed_margin(skew: Skew, ttl: Span) -> Span {
    (skew.needed_margin(ttl) + 999) / 1_000 * 1_000
}

impl Description {
    pub(super) fn expiring_early(&self) -> Option<ExpiringEarly> {
        let settings = self.with_faults();
        let skew = self.skew.filter(|skew| skew.exceeds_margin_of(&settings))?;
        Some(if settings.nodes == 1 || (Skew { jump: 0, ..skew }).exceeds_margin_of(&settings) {
            ExpiringEarly::AllServers
        } else if settings.nodes.is_multiple_of(2) {
            ExpiringEarly::TyingServer
        } else {
            ExpiringEarly::DecidingServer
        })
    }

    /// The properties that the skew violates, by its size alone.
    pub fn violated_by_clocks(&self) -> &'static [Property] {
        match self.expiring_early() {
            None => &[],
            Some(ExpiringEarly::TyingServer) => &[Property::ValidityBacked],
            Some(ExpiringEarly::AllServers | ExpiringEarly::DecidingServer) => {
                &[Property::WindowExclusion, Property::ValidityBacked]
            }
        }
    }

    /// How the skew compares with the margin, if the file gives one.
    pub fn clocks(&self) -> Option<String> {
        let (skew, settings) = (self.skew?, self.with_faults());
        let jump = format!(" and one jump of {}", format_duration(skew.jump));
        let margin = match settings.margin() {
            0 => "this lock has no margin".to_owned(),
            margin => {
                let place = if skew.exceeds_margin_of(&settings) { "beyond" } else { "within" };
                let source = match settings.max_hold {
                    _ if margin == settings.ttl - settings.validity() => "",
                    Some(_) => " that max_hold leaves",
                    None => " in which the work is suspended",
                };
                format!("that is {place} the margin of {}{source}", format_duration(margin))
            }
        };
        Some(format!(
            "Clocks: with a drift of {} ppm{}, a key can expire {} early; {margin}.",
            skew.drift_ppm,
            if skew.jump > 0 { &jump } else { "" },
            format_duration(needed_margin(skew, settings.ttl)),
        ))
    }

    /// How to survive the skew, with values that the file accepts.
    pub(super) fn remedy_for_skew(&self) -> Option<String> {
        let (skew, settings) = (self.skew?, self.scope.settings());
        if let Some(function) = self.runs_work() {
            return Some(format!(
                "Or let your storage check fencing tokens. {} cannot end the work earlier; for that, \
                 renew in a task of your own. In the file: [lifecycle], and margin in [clocks]",
                function.name
            ));
        }
        // Only an interval from the file stays as it is when the TTL grows.
        let interval = self.lines.renew_every.map_or(0, |_| settings.renew_every);
        let shortest_lease = interval.max(settings.min_validity);
        let has_room = |ttl: &Span| {
            let margin = needed_margin(skew, *ttl);
            margin <= ttl / 2 && shortest_lease < ttl - margin
        };
        let ttl = (1..).map(|times| times * settings.ttl).find(has_room)?;
        let field = |name: &str, span| format!("{name} = \"{}\"", format_duration(span));
        let mut fields = Vec::from_iter((ttl > settings.ttl).then(|| field("ttl", ttl)));
        if settings.max_ttl.is_some_and(|longest| longest < ttl) {
            fields.push(field("max_ttl", ttl) + " in [options]");
        }
        fields.push(field("margin", needed_margin(skew, ttl)) + " in [clocks]");
        Some(format!(
            "Or end each lease early enough to cover the clock skew, or let your storage check \
             fencing tokens. In the file: {}",
            fields.join(", ")
        ))
    }
}
