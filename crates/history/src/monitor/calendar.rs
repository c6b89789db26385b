//! Puts logs whose times lack the day or the zone on one time line.

use super::file::File;
use super::input::ReadError;
use super::survey::Track;
use super::time::{DAY, Origin};

/// Shifts the tracks, and says what it has assumed.
pub(super) fn align(
    files: &[File<'_>],
    tracks: &mut [Track],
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
    // A command such as `SET k v PXAT t` is only understood on the server's time line.
    if let Some((file, line)) = tracks.iter().find_map(|track| Some((track.file, track.deadline?)))
    {
        let reason = "the command names an absolute time, but the log lacks the date or the time zone, so its \
                      TTL is not known; keep the times as redis-cli writes them";
        return Err(files[file].refusal(line, reason));
    }
    if midnight.is_some() {
        choose_days(tracks);
    }
    Ok(())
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
