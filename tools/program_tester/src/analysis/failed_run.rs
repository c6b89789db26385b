//! What has happened in an undisturbed run that has failed.

use std::collections::BTreeSet;

use leasehold_failures::counted;
use leasehold_history::words::duration;

use super::activity::Activity;
use super::hang::standing;
use super::timeline::{Moment, MomentKind, Timeline, condensed, describe};
use crate::guesses::thresholds::OUTPUT_LAG;
use crate::log::quoting::{masked, shortened};
use crate::log::{End, ErrorReply, Event, Events, Log, Micros, Request, rounded};
use crate::profile::Profile;
use crate::profile::work::{Recogniser, Work, quoted};

/// The report of a hang describes at most this many keys.
const KEYS_OF_A_HANG: usize = 3;

/// The evidence that comes with the refusal of a command that fails by itself.
#[derive(Clone, Debug)]
pub struct FailedRun {
    /// The requests on locks, and the steps of work. Times count from the start of the run.
    pub timeline: Timeline,
    pub errors: Vec<ErrorReply>,
    /// A sentence about the steps that no lease has covered, if there are any.
    pub unprotected: Option<String>,
    /// If it has not ended: sentences about its last requests, who has each key, and who waits for it.
    pub hang: Vec<String>,
}

impl FailedRun {
    /// `work` must not have been learned from the leases, since the steps without one matter here. `log` has the
    /// roles of the requests on locks, and only the `whole` one has the other requests.
    pub(crate) fn new(profile: &Profile, work: &Work, whole: &Log, log: &Log) -> FailedRun {
        let copy = Activity::new(profile, log.of_copy(0));
        let leases = &copy.ledger.leases;
        let moment = |at, text: String| Moment::new(at, MomentKind::Program, text);
        let locks = BTreeSet::from_iter(log.requests().map(|(_, it)| &it.key));
        let requests =
            log.requests().chain(whole.requests().filter(|(_, it)| !locks.contains(&it.key)));
        let requests =
            requests.filter_map(|(at, it)| Some((moment(at, text_of(it)?), Some(it.node))));
        let mut moments = Vec::from_iter(requests);

        // A program without any such request may have a lock that we cannot see.
        let recogniser = Recogniser::new(work);
        let steps = log
            .events()
            .filter(|(_, event)| !moments.is_empty() && recogniser.step(event).is_some());
        let steps = Vec::from_iter(steps);
        let is_covered = |(at, _): &(Micros, &Event)| {
            leases.iter().any(|it| (it.from..=it.until + OUTPUT_LAG).contains(at))
        };
        for streak in steps.chunk_by(|one, next| is_covered(one) == is_covered(next)) {
            let lease = if is_covered(&streak[0]) { "with" } else { "WITHOUT" };
            let text = format!(
                "{} {lease} a lease: {}",
                counted(streak.len(), "step"),
                quoted(streak[0].1)
            );
            moments.push((moment(streak[0].0, text), None));
        }
        let expired = leases.iter().filter(|lease| lease.has_expired(log.until));
        moments
            .extend(expired.map(|lease| (moment(lease.until, "its lease ends".to_owned()), None)));

        let uncovered = Vec::from_iter(steps.iter().filter(|step| !is_covered(step)));
        FailedRun {
            timeline: Timeline { moments: condensed(profile, moments), ..Timeline::default() },
            errors: whole
                .errors
                .iter()
                .map(|it| ErrorReply {
                    error: masked(&it.error),
                    request: it.request.as_deref().map(masked),
                    ..it.clone()
                })
                .collect(),
            hang: if log.end == End::TimedOut { hang(whole, &copy) } else { Vec::new() },
            unprotected: uncovered.first().map(|(_, event)| {
                let all = counted(steps.len(), "step");
                format!(
                    "{} of its {all} came without the lock, such as {}",
                    uncovered.len(),
                    quoted(event)
                )
            }),
        }
    }
}

fn hang(log: &Log, copy: &Activity<'_>) -> Vec<String> {
    let requests = log.last_requests.iter().map(|(at, request)| {
        format!("{} ({} ago)", shortened(request), duration(rounded(log.until - at)))
    });
    let requests = requests.reduce(|all, next| format!("{all}, {next}"));
    let mut sentences = standing(std::slice::from_ref(copy), log.until);
    sentences.truncate(KEYS_OF_A_HANG);
    sentences.extend(requests.map(|requests| format!("its last requests: {requests}")));
    sentences
}

/// The words for a request on a lock. If all attempts have failed, no lock is known, so any conditional write with an
/// error is shown too, apart from the `NOSCRIPT` with which most clients begin.
fn text_of(request: &Request) -> Option<String> {
    let key = shortened(&request.key);
    if request.role().is_some() {
        return Some(describe(request).replacen("the lock", &key, 1));
    }
    let code = request
        .error
        .as_ref()
        .filter(|code| request.is_conditional && request.position == 0 && *code != "NOSCRIPT")?;
    Some(format!("{:.14} on {key} gets the error {code}", request.signature))
}
