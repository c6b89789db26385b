//! The table `clocks` of a description.

use leasehold_world::{Settings, Skew};

use super::Description;
use super::fields::{Field, Result, format_duration};

/// A clock that is further off is broken, and not drifting.
const MAX_DRIFT_PPM: f64 = 100_000.0;

/// Applies the margin to `settings`, and returns the skew if the table gives one.
pub(super) fn read(table: &Field<'_>, settings: &mut Settings) -> Result<Option<Skew>> {
    table.has_only(&["drift", "jump", "margin"])?;
    let margin = table.get("margin");
    if let Some(span) = margin.duration()? {
        if span > settings.ttl / 2 {
            return Err(margin.invalid("is more than half of the TTL; shorten it, or raise ttl"));
        }
        settings.drift_ppm = 0;
        settings.drift_floor = span;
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

impl Description {
    /// How the skew compares with the margin, if the file gives one.
    pub fn clocks(&self) -> Option<String> {
        let (skew, config) = (self.skew?, &self.scope.config);
        let jump = format!(" and one jump of {}", format_duration(skew.jump));
        let margin = match config.ttl() - config.validity() {
            0 => "this lock has no margin".to_owned(),
            margin => {
                let place = if skew.exceeds_margin_of(config) { "beyond" } else { "within" };
                format!("that is {place} the margin of {}", format_duration(margin))
            }
        };
        // In whole milliseconds, so that it can be copied into `margin`.
        let needed = (skew.needed_margin(config.ttl()) + 999) / 1_000 * 1_000;
        Some(format!(
            "Clocks: with a drift of {} ppm{}, a key can expire {} early; {margin}.",
            skew.drift_ppm,
            if skew.jump > 0 { &jump } else { "" },
            format_duration(needed),
        ))
    }
}
