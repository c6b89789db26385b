//! Finds the parts that repeat others, as a copy or an overlapping part does.

use super::arrange::Piece;
use super::file::File;
use super::input::ReadError;
use super::line::Kind;
use super::merge::Cursor;
use super::part::Seen;
use super::survey::{Track, identity};

/// Gives each part its number, and the numbers of those that begin inside it with the same records.
pub(super) fn find(files: &[File<'_>], tracks: &mut [Track]) -> Result<(), ReadError> {
    let pieces = Piece::all(files, tracks);
    let repeats = (0..pieces.len()).map(|index| repeats_of(index, &pieces));
    let repeats = repeats.collect::<Result<Vec<_>, _>>()?;
    let parts = tracks.iter_mut().flat_map(|track| &mut track.parts);
    for (number, (part, repeats)) in parts.zip(repeats).enumerate() {
        part.number = number;
        part.repeats = repeats;
    }
    Ok(())
}

fn repeats_of(index: usize, pieces: &[Piece<'_>]) -> Result<Vec<usize>, ReadError> {
    let Some(period) = &pieces[index].part.period else { return Ok(Vec::new()) };
    let mut waiting: Vec<(Seen, usize)> = (0..pieces.len())
        .filter_map(|other| Some((pieces[other].part.first?, other)))
        .filter(|(first, other)| *other != index && (period.start..=period.end).contains(&first.at))
        .collect();
    let Some(latest) = waiting.iter().map(|(first, _)| first.at).max() else {
        return Ok(Vec::new());
    };
    let mut own = Cursor::open(pieces[index])?;
    let (mut alike, mut repeats) = (Vec::<(usize, Cursor<'_>)>::new(), Vec::new());
    while let Some(record) = next_record(&mut own)? {
        for (_, other) in waiting.extract_if(.., |(first, _)| *first == record) {
            let mut cursor = Cursor::open(pieces[other])?;
            while cursor.next.as_ref().is_some_and(|next| identity(&next.line) != record.id) {
                cursor.advance()?;
            }
            alike.push((other, cursor));
        }
        // Two servers may share a few records if their times are coarse. The last line may be cut off.
        for (other, mut cursor) in std::mem::take(&mut alike) {
            match next_record(&mut cursor)? {
                Some(same) if same == record => alike.push((other, cursor)),
                Some(cut) if cut.at != record.at || own.next.is_some() && cursor.next.is_some() => {
                }
                Some(_) | None => repeats.push(other),
            }
        }
        if alike.is_empty() && (waiting.is_empty() || record.at > latest) {
            break;
        }
    }
    repeats.extend(alike.into_iter().map(|(other, _)| other));
    Ok(repeats)
}

fn next_record(cursor: &mut Cursor<'_>) -> Result<Option<Seen>, ReadError> {
    while let Some(next) = cursor.advance()? {
        if next.line.kind == Kind::Record {
            return Ok(Some(Seen { at: next.at, id: identity(&next.line) }));
        }
    }
    Ok(None)
}
