//! Puts logs whose times lack the day or the zone on one time line.

use super::file::File;
use super::input::ReadError;
use super::layout::Layout;
use super::survey::Track;
use super::time::{DAY, MINUTE, Origin};
use crate::words::duration;

/// Nearly all time zones differ from UTC by a multiple of this.
const ZONE_STEP: i64 = 30 * MINUTE;
/// The TTLs that tell the zone. Others may be whole hours, give or take an error of the client's clock.
const TTLS: std::ops::Range<i64> = 50_000..14 * MINUTE;

/// Shifts the tracks, and says what it has assumed.
pub(super) fn align(
    files: &[File<'_>],
    tracks: &mut [Track],
    layout: &mut Layout,
    warnings: &mut Vec<String>,
) -> Result<(), ReadError> {
    let first_with = |wanted: Origin| {
        tracks.iter().find_map(|track| {
            let (_, line) = track.origins.iter().find(|(origin, _)| *origin == wanted)?;
            Some((&files[track.file], *line))
        })
    };
    let place =
        |(file, line): (&File<'_>, u64)| format!("{}:{}", file.name(), file.real_line(line));
    let [epoch, local, midnight] = [Origin::Epoch, Origin::Local, Origin::Midnight].map(first_with);
    if let (Some((file, line)), Some(dated)) = (midnight, epoch.or(local)) {
        let reason = format!(
            "it has only a time of day, but {} has a date, so their order is not known; write all times in one form",
            place(dated)
        );
        return Err(file.refusal(line, &reason));
    }
    for track in tracks.iter() {
        let file = &files[track.file];
        if let Some(line) = track.long_pause {
            let place = place((file, line));
            warnings.push(format!(
                "the log has no dates; {place} was read as hours after the line before"
            ));
        }
        if !track.origins.is_empty() && !track.has_fractions {
            let name = file.name();
            warnings.push(format!(
                "{name} has only whole seconds, so an expiry may be misjudged by a second"
            ));
        }
    }
    if let (Some(local), Some(_)) = (local, epoch) {
        warnings.push(format!(
            "{} has no time zone, unlike other lines, and was read as UTC",
            place(local)
        ));
        return Ok(());
    }
    if midnight.is_some() {
        choose_days(tracks);
    }
    choose_zone(files, tracks, layout)
}

/// Chooses the days so that all tracks together take the shortest time.
fn choose_days(tracks: &mut [Track]) {
    let periods: Vec<_> = tracks.iter().filter_map(Track::period).collect();
    let shift = |start: i64, earliest: i64| earliest + (start - earliest).rem_euclid(DAY) - start;
    let length = |earliest: &i64| {
        periods.iter().map(|period| period.end + shift(period.start, *earliest) - earliest).max()
    };
    let Some(earliest) = periods.iter().map(|period| period.start).min_by_key(length) else {
        return;
    };
    for track in tracks {
        if let Some(period) = track.period() {
            track.shift_by(shift(period.start, earliest));
        }
    }
}

/// A command such as `SET k v PXAT t` is only understood on the server's time line. `t` is shortly after
/// the command, which tells the day and the zone.
fn choose_zone(
    files: &[File<'_>],
    tracks: &mut [Track],
    layout: &mut Layout,
) -> Result<(), ReadError> {
    let mut deadlines = Vec::new();
    for track in tracks.iter() {
        deadlines.extend(
            track.deadlines.iter().map(|&(line, distance)| (&files[track.file], line, distance)),
        );
    }
    deadlines.sort_by_key(|(_, _, distance)| *distance);
    let Some(&(file, line, distance)) = deadlines.get(deadlines.len() / 2) else { return Ok(()) };
    let ttl = distance.rem_euclid(ZONE_STEP);
    let shift = distance - ttl;
    let agreeing = deadlines.iter().filter(|(_, _, distance)| TTLS.contains(&(distance - shift)));
    if 2 * agreeing.count() <= deadlines.len() {
        let reason = "the command names an absolute time, but the log lacks the date or the time zone, so its \
                      TTL is not known; keep the times as redis-cli writes them";
        return Err(file.refusal(line, reason));
    }
    layout.notes.push(format!(
        "the log has no time zone; it was chosen so that the absolute time at {}:{} is a TTL of {}",
        file.name(),
        file.real_line(line),
        duration(ttl)
    ));
    tracks.iter_mut().for_each(|track| track.shift_by(shift));
    Ok(())
}
