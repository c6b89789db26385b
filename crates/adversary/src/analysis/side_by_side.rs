//! The story of a schedule, with a column for each copy.

use super::interleaving::Interleaving;
use super::timeline::{Moment, MomentKind, Timeline, describe};
use crate::log::{Answer, Call, Entry, Event, Micros, Scheduling};
use crate::work::{Recogniser, shortened};

/// Of a longer stretch between two moments that matter, only the ends are shown.
const LONGEST_STRETCH: usize = 9;
/// A moment repeats the last of its copy, if that is among so many of the latest.
const RECENT: usize = 2;

/// What has led to the finding `text`. Lines of output may have any data, so only those that the user has named or
/// that are work appear.
pub(super) fn side_by_side(turns: &Interleaving<'_>, until: Micros, text: &str) -> Timeline {
    let profile = turns.run.profile;
    let once = profile.harness.once.as_deref().and_then(|text| regex::Regex::new(text).ok());
    let recogniser = Recogniser::new(&profile.work);
    let mut moments: Vec<(Moment, usize)> = Vec::new();
    let entries =
        turns.run.log.entries.iter().enumerate().take_while(|(_, entry)| entry.at <= until);
    for (index, Entry { at, event, .. }) in entries {
        let text = match event.line() {
            Some(_) if recogniser.step(event).is_some() => Some("works".to_owned()),
            Some(line) => once.as_ref().and_then(|once| {
                Some(format!("prints \"{}\"", shortened(once.find(line)?.as_str())))
            }),
            None => words(event),
        };
        let Some(text) = text else { continue };
        let copy = turns.actor(index);
        let kind = match copy {
            _ if matches!(event, Event::Scheduled(_)) => MomentKind::Fault,
            Some(1..) => MomentKind::Rival,
            _ => MomentKind::Program,
        };
        let stretch =
            moments.iter_mut().rev().take_while(|(known, _)| known.kind != MomentKind::Fault);
        let mut recent = stretch.take(RECENT).filter(|(known, _)| known.copy == copy);
        match recent.next().filter(|(known, _)| known.text == text) {
            Some((_, count)) => *count += 1,
            None => moments.push((Moment { at: *at, kind, text, copy }, 1)),
        }
    }
    let unit = if profile.servers > 1 { "times, over all servers" } else { "times" };
    let counted = moments.into_iter().map(|(moment, count)| match count {
        1 => moment,
        _ => Moment { text: format!("{} ({count} {unit})", moment.text), ..moment },
    });
    let mut moments = folded(&counted.collect::<Vec<_>>());
    moments.push(Moment {
        at: until,
        kind: MomentKind::Finding,
        text: text.to_owned(),
        copy: None,
    });
    let zero = moments[0].at;
    moments.iter_mut().for_each(|moment| moment.at -= zero);
    Timeline { moments, ..Timeline::default() }
}

fn words(event: &Event) -> Option<String> {
    if let Event::Scheduled(what) = event {
        scheduling(what)
    } else if let Event::Request(request) = event {
        let text = describe(request).replacen("the lock", &shortened(&request.key), 1);
        Some(text.trim_start_matches("it ").to_owned())
    } else if let Event::Exited(code) = event {
        (*code != Some(0)).then(|| {
            code.map_or("is ended by a signal".to_owned(), |code| format!("exits with {code}"))
        })
    } else {
        event.call().filter(|call| call.role.is_none() && call.answer != Answer::Unwanted).map(name)
    }
}

fn scheduling(what: &Scheduling) -> Option<String> {
    match what {
        Scheduling::Held(held) => {
            let what = if held.is_reply { "the reply to " } else { "" };
            let how = held.disturbance.map_or("HELD", |by| by.words().moment);
            Some(format!("{how}: {what}{}", name(&held.call)))
        }
        Scheduling::HoldEnded(_) => Some("THE HOLD ENDS".to_owned()),
        Scheduling::Disturbed { key, .. } => Some(format!("LOST KEY: {}", shortened(key))),
        Scheduling::Restarted => Some("STARTS AGAIN".to_owned()),
        Scheduling::Began { .. } | Scheduling::Reached | Scheduling::KeptWaiting(_) => None,
    }
}

fn name(call: &Call) -> String {
    match (call.role, &call.uses[..]) {
        (Some(role), _) => format!("its {}", role.text()),
        (None, [only]) if call.verb() != "EXEC" => {
            shortened(&format!("{} {}", call.verb(), only.key))
        }
        _ if call.is_readable() => shortened(&call.label),
        _ => format!("{} to {}", call.label, call.server),
    }
}

fn folded(moments: &[Moment]) -> Vec<Moment> {
    let mut shown = Vec::new();
    let is_plain = |moment: &Moment| moment.kind != MomentKind::Fault;
    for stretch in moments.chunk_by(|one, next| is_plain(one) && is_plain(next)) {
        // A stretch without any hold is the whole story.
        let kept =
            if stretch.len() == moments.len() { LONGEST_STRETCH } else { LONGEST_STRETCH / 2 };
        match stretch.len().saturating_sub(2 * kept) {
            0 | 1 => shown.extend_from_slice(stretch),
            hidden => {
                shown.extend_from_slice(&stretch[..kept]);
                shown.push(Moment { text: format!("… {hidden} more"), ..stretch[kept].clone() });
                shown.extend_from_slice(&stretch[kept + hidden..]);
            }
        }
    }
    shown
}
