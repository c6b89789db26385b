//! Finds the lines of the user's code that have sent the requests of a finding.
//!
//! The finding's plan is played again. The proxy keeps each request of its timeline waiting, and `inquiry` asks the
//! runtime of the process that owns the connection. These runs decide nothing: if one fails, lines are missing.

mod go;
mod inquiry;
mod jvm;
mod node;
mod process;
mod python;

use std::path::Path;
use std::sync::mpsc;
use std::thread;

use leasehold_program_tester::{Finding, Origin, RequestId};
use serde::{Deserialize, Serialize};

pub(crate) use inquiry::Inquiry;

/// So many requests of a finding are named in its short form, and are worth a run of their own.
pub const DECISIVE: usize = 3;

/// What a run says about one of the requests that it was asked for.
#[derive(Serialize, Deserialize)]
pub enum Answer {
    /// `None` if the origin is uncertain.
    About(RequestId, Option<Origin>),
    /// Asking ends the program, so the run answers only for the first request of its list.
    OnlyOne,
    /// The program's runtime cannot be asked.
    Unsupported,
}

/// Adds the origins of its requests to the timeline of a finding.
///
/// `inquire` plays a run that asks about the given requests, for as long as its second argument returns true for each
/// answer. Unless `is_serial`, several such runs may be played at once.
pub fn locate(
    finding: &mut Finding,
    is_serial: bool,
    inquire: impl Fn(&[RequestId], &mut dyn FnMut(Answer) -> bool) + Sync,
) {
    let moments = finding.timeline.requests_by_weight().into_iter().filter(|it| !it.is_minor);
    let wanted = Vec::from_iter(moments.filter_map(|moment| moment.request));
    let (sender, origins) = mpsc::channel();
    let play = &|wanted: &[RequestId], if_only_one: &mut dyn FnMut()| {
        let mut open = wanted.to_vec();
        inquire(wanted, &mut |answer| {
            match answer {
                Answer::About(request, origin) => {
                    open.retain(|other| *other != request);
                    let _ = sender.send((request, origin));
                }
                Answer::OnlyOne => {
                    open.retain(|request| *request == wanted[0]);
                    if_only_one();
                }
                Answer::Unsupported => open.clear(),
            }
            !open.is_empty()
        });
    };
    let mut others = wanted.chunks(1).take(DECISIVE).skip(1);
    let mut later = Vec::new();
    thread::scope(|scope| {
        play(&wanted, &mut || {
            if is_serial {
                later.extend(&mut others);
            }
            others.by_ref().for_each(|one| _ = scope.spawn(move || play(one, &mut || ())));
        });
    });
    later.into_iter().for_each(|one| play(one, &mut || ()));
    for (request, origin) in origins.try_iter() {
        let moments = finding.timeline.moments.iter_mut().filter(|it| it.request == Some(request));
        moments.for_each(|moment| moment.origin = origin.clone().map(relative));
    }
}

/// The origin with its path from the current directory, if it is below that.
fn relative(mut origin: Origin) -> Origin {
    if let (Origin::Line { file, .. }, Ok(here)) = (&mut origin, std::env::current_dir())
        && let Ok(below) = Path::new(file).strip_prefix(here)
    {
        *file = below.to_string_lossy().into_owned();
    }
    origin
}

/// The only item, or `None` if there are several.
fn only<T>(items: impl IntoIterator<Item = T>) -> Option<T> {
    let mut items = items.into_iter();
    items.next().filter(|_| items.next().is_none())
}

/// Reads `FILE:LINE` or `library`.
fn parse(text: &str) -> Option<Origin> {
    if text == "library" {
        return Some(Origin::Library);
    }
    let (file, line) = text.rsplit_once(':')?;
    Some(Origin::Line { file: file.to_owned(), line: line.parse().ok()? })
}
