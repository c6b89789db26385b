//! A Go program prints the stacks of its goroutines when a signal ends it.

use std::fs;

use leasehold_program_tester::Origin;
use object::Object;
use rustix::process::Signal;

use super::inquiry::Inquiry;
use super::process::{Sender, hex};
use super::{only, parse};

/// The function in which a goroutine waits for a socket. Its first argument is what the runtime has given to `epoll`.
const WAIT: &str = "internal/poll.runtime_pollWait(";

struct Goroutine<'a> {
    id: &'a str,
    /// Each call with its `FILE:LINE`, the innermost first.
    frames: Vec<(&'a str, &'a str)>,
    /// The function and the goroutine that have started this one.
    creator: Option<(&'a str, &'a str)>,
}

pub(super) fn runs(sender: &Sender) -> bool {
    let program = fs::read(sender.path("exe")).unwrap_or_default();
    object::File::parse(&*program).is_ok_and(|file| file.section_by_name(".go.buildinfo").is_some())
}

pub(super) async fn origin(inquiry: &Inquiry, sender: &Sender) -> Option<Origin> {
    // Goroutines wait in no thread of their own, but they must have come to rest.
    sender.waiting_thread().await;
    let tables =
        String::from_iter(sender.list("fdinfo").map(|it| sender.read(&format!("fdinfo/{it}"))));
    let tag =
        tables.lines().find_map(|line| match Vec::from_iter(line.split_whitespace())[..] {
            ["tfd:", descriptor, _, _, "data:", tag, ..]
                if descriptor.parse() == Ok(sender.descriptor) =>
            {
                hex(tag)
            }
            _ => None,
        })?;
    // Services often handle SIGQUIT themselves. The processor's registers come last.
    origin_in(&inquiry.stacks(sender, Signal::ABORT, &["\nrip ", "\npc "]).await?, tag)
}

/// Follows the goroutine that waits for the socket with this tag, and the library calls that have started it and wait.
fn origin_in(stacks: &str, tag: u64) -> Option<Origin> {
    let all = Vec::from_iter(stacks.split("\ngoroutine ").skip(1).filter_map(Goroutine::parse));
    // A counter follows the address in the tag. Its width differs between versions of Go.
    let waits = |call: &str| {
        let address =
            call.strip_prefix(WAIT).and_then(|arguments| hex(arguments.split(',').next()?));
        (0..=20).any(|bits| Some(tag >> bits) == address)
    };
    let mut goroutine =
        only(all.iter().filter(|it| it.frames.iter().any(|(call, _)| waits(call))))?;
    let (root, _) =
        goroutine.frames.iter().find_map(|(_, place)| place.split_once("runtime/netpoll.go"))?;
    let is_own = |(call, place): &(&str, &str)| {
        // With -trimpath, only the standard library has no domain in its path.
        let is_standard = place.starts_with(root)
            && (!root.is_empty() || !place.split('/').next().is_some_and(|it| it.contains('.')));
        let is_generated = !place.contains('/');
        !is_generated && (call.starts_with("main.") || !is_standard && !is_module(place))
    };
    for _ in &all {
        if let Some((_, place)) = goroutine.frames.iter().find(|frame| is_own(frame)) {
            return parse(place);
        }
        let parent = goroutine.creator.and_then(|(function, id)| {
            let parent = all.iter().find(|it| it.id == id)?;
            let mut of_library = parent.frames.iter().take_while(|frame| !is_own(frame));
            of_library
                .any(|(call, _)| call.rsplit_once('(').is_some_and(|(name, _)| name == function))
                .then_some(parent)
        });
        let Some(parent) = parent else { break };
        goroutine = parent;
    }
    // A client may read all replies in one goroutine, and pass them to whoever has asked.
    let may_have_asked = |it: &Goroutine<'_>| {
        it.frames
            .iter()
            .position(is_own)
            .is_some_and(|own| it.frames[..own].iter().any(|(_, place)| is_module(place)))
    };
    (!all.iter().any(may_have_asked)).then_some(Origin::Library)
}

/// Whether a file belongs to a dependency.
fn is_module(place: &str) -> bool {
    place.contains("@v") || place.contains("/vendor/")
}

impl<'a> Goroutine<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let pairs = text
            .lines()
            .zip(text.lines().skip(1))
            .filter(|(call, _)| !call.starts_with("created by"));
        let frames = pairs.filter_map(|(call, place)| {
            Some((call, place.strip_prefix('\t')?.split(" +0x").next()?.split(" fp=").next()?))
        });
        Some(Goroutine {
            id: text.split(' ').next()?,
            frames: frames.collect(),
            creator: text
                .lines()
                .find_map(|line| line.strip_prefix("created by ")?.split_once(" in goroutine ")),
        })
    }
}
