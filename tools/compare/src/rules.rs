//! What each hazard of `test` means in the model, and which fields of a description keep it away.

use leasehold_model::description::Library;
use leasehold_program_tester::{Form, Hazard};
use leasehold_world::Property;
use leasehold_world::lifecycle::WorkEnds;

use crate::DescriptionFile;

pub(crate) const LIBRARY: &str = "library";
pub(crate) const NODES: &str = "nodes";
pub(crate) const TTL: &str = "ttl";
pub(crate) const RENEW_EVERY: &str = "renew_every";
pub(crate) const RENEWER: &str = "lifecycle.renewer";
pub(crate) const CANCEL: &str = "options.cancel";
pub(crate) const ACQUIRE_TIMEOUT: &str = "timeouts.acquire";
pub(crate) const RENEWAL_RELEASES: &str = "calls.renewal_releases";
const STOP: &str = "lifecycle.stop";
const WORK_ENDS: &str = "lifecycle.work_ends";
const RETRIES: &str = "calls.retries";
const LATE_REPLY: &str = "calls.late_reply";
const REPORTS_LOSS: &str = "calls.reports_loss";
const TOKEN: &str = "options.token";
const ACQUIRE: &str = "options.acquire";
const RENEWAL: &str = "options.renewal";
const RELEASE: &str = "options.release";

/// A hazard that the model covers.
#[derive(Debug, Default)]
pub(crate) struct Rule {
    /// The properties whose violation the hazard shows.
    pub(crate) confirms: &'static [Property],
    /// The properties whose violation can cause the hazard, which does not prove it.
    pub(crate) explains: &'static [Property],
    /// The fields that may be untrue if the hazard contradicts the file, the likeliest first. Never empty.
    pub(crate) suspects: Vec<&'static str>,
    /// Whether the hazard is in what a single request does to a missing key, or to another holder's. Any late
    /// request can meet those, so it does not matter with which fault `test` has brought them about.
    pub(crate) is_in_one_request: bool,
}

impl Rule {
    pub(crate) fn properties(&self) -> impl Iterator<Item = Property> {
        self.confirms.iter().chain(self.explains).copied()
    }
}

/// The rule of a hazard, or else why the model says nothing about it.
pub(crate) fn rule(
    hazard: Hazard,
    form: Form,
    file: &DescriptionFile,
) -> Result<Rule, &'static str> {
    use Property::*;
    let fields = Suspects(file);
    let rule = |confirms, explains, mut suspects: Vec<&'static str>| {
        // No field makes the model do this, so the program is not the lock that it names.
        suspects.extend(suspects.is_empty().then_some(LIBRARY));
        Rule { confirms, explains, suspects, is_in_one_request: false }
    };
    let in_one_request = |rule| Rule { is_in_one_request: true, ..rule };
    Ok(match hazard {
        // It is a zombie only if the client has timed out first, and the finding does not say that.
        Hazard::RenewalAfterOwnRelease if form == Form::StoresKey => {
            let suspects = [fields.stop(), fields.recreation(), fields.home_made(&[CANCEL])];
            rule(&[NoRevival], &[NoZombie], suspects.concat())
        }
        Hazard::RenewalAfterOwnRelease => {
            rule(&[NoStrayMessage], &[], [fields.if_set(REPORTS_LOSS), fields.stop()].concat())
        }
        Hazard::DeletedByAnothersRelease => {
            in_one_request(rule(&[OwnKeysOnly], &[], fields.home_made(&[RELEASE, TOKEN])))
        }
        Hazard::RenewsAnothersLock => {
            in_one_request(rule(&[OwnKeysOnly], &[], fields.of_renewal(&[RENEWAL, TOKEN])))
        }
        Hazard::RenewalRecreatesKey => {
            in_one_request(rule(&[], &[NoZombie, Continuity], fields.recreation()))
        }
        Hazard::DeletedByLateCleanup => {
            rule(&[ValidityBacked, WindowExclusion], &[], fields.token_of_each_try())
        }
        Hazard::WorksAfterDenial | Hazard::FailsOpen => {
            rule(&[], &[ValidityBacked, WindowExclusion], Vec::new())
        }
        Hazard::WorksAfterExpiry | Hazard::WorksAfterPause => {
            rule(&[WorkExclusion], &[], fields.work_ends())
        }
        Hazard::RenewerDies => rule(&[WorkExclusion], &[RenewalsRetried], fields.work_ends()),
        Hazard::WorksAfterRefusedRenewal if form == Form::WithinLease => {
            return Err("the work has ended by its deadline, and `check` demands no more");
        }
        // A renewal that takes the rival's key for its own is never refused, so the program's clock cannot help.
        Hazard::WorksAfterRefusedRenewal => {
            rule(&[WorkExclusion], &[OwnKeysOnly], fields.work_ends())
        }
        Hazard::StartsAfterExpiry => rule(&[TimelyGrant], &[], fields.late_grant()),
        Hazard::TwoHolders => {
            rule(&[WorkExclusion], &[WindowExclusion], fields.home_made(&[ACQUIRE]))
        }
        Hazard::NoTtl => rule(&[Residue], &[], fields.home_made(&[ACQUIRE])),
        Hazard::BlockedByOwnKey => rule(&[], &[NoLeftover, NoOrphan], Vec::new()),

        Hazard::NeedsScriptCache => return Err("the model's servers have no cache of scripts"),
        Hazard::RetriesWithoutPause => return Err("the model leaves out the pauses between tries"),
        Hazard::NeedsAllNodes | Hazard::WaitsForAllNodes => {
            return Err("any message may be lost, so `check` never promises that a lock is kept");
        }
        Hazard::ExpiresDespiteRenewals => {
            return Err("a description cannot say that a renewal has the wrong token or TTL");
        }
        Hazard::RenewerNeverStops => {
            return Err(
                "a description has one stop, and cannot say that some path of the program skips it",
            );
        }
        Hazard::KeyPerInstance
        | Hazard::KeyLeft
        | Hazard::CrashBlocksLock
        | Hazard::LockOrderDeadlock => {
            return Err("a description has one key and one TTL, and its client always releases");
        }
        Hazard::FailsAfterWaiting => {
            return Err("a description counts each lease from the attempt that was granted");
        }
        Hazard::NeverRecovers => {
            return Err("a description does not say when the program asks for its lock again");
        }
        Hazard::ReleaseFailsJob => {
            return Err("a description does not say what follows an error of the release");
        }
        Hazard::ReadBeforeLock | Hazard::VerifyFailed | Hazard::RanTwice => {
            return Err("a description has the lock, but not the data that it protects");
        }
        Hazard::Logged(_) => return Err("it comes from the rules of `diagnose`"),
    })
}

/// Which fields decide a matter, in a file that can have only some of them.
struct Suspects<'a>(&'a DescriptionFile);

impl Suspects<'_> {
    fn if_set(&self, field: &'static str) -> Vec<&'static str> {
        Vec::from_iter(self.0.get(field).map(|_| field))
    }

    fn home_made(&self, options: &[&'static str]) -> Vec<&'static str> {
        if self.0.description.library == Library::Custom { options.to_vec() } else { Vec::new() }
    }

    fn of_renewal(&self, options: &[&'static str]) -> Vec<&'static str> {
        if self.0.description.scope.renews() { self.home_made(options) } else { vec![RENEW_EVERY] }
    }

    fn stop(&self) -> Vec<&'static str> {
        let description = &self.0.description;
        if !description.scope.renews() {
            vec![RENEW_EVERY]
        } else if description.library == Library::Leasehold || description.built_in().is_some() {
            Vec::new()
        } else if self.0.get("lifecycle").is_some() {
            // The name of a pattern stands in place of the table.
            vec!["lifecycle"]
        } else if description.scope.tasks().renewer.len() > 1 {
            vec![STOP, RENEWER]
        } else {
            vec![STOP]
        }
    }

    fn recreation(&self) -> Vec<&'static str> {
        let description = &self.0.description;
        if description.library == Library::GoRedsync && description.scope.renews() {
            vec!["options.set_nx_on_extend"]
        } else {
            self.of_renewal(&[RENEWAL])
        }
    }

    fn token_of_each_try(&self) -> Vec<&'static str> {
        let calls = &self.0.description.library.preset().calls;
        if self.0.get(RETRIES).is_some() {
            vec![RETRIES]
        } else if calls.as_ref().is_some_and(|calls| calls.releases_each_try) {
            vec!["options.tries"]
        } else {
            self.home_made(&[TOKEN, RELEASE])
        }
    }

    fn work_ends(&self) -> Vec<&'static str> {
        // A library's function that runs the work sets this, and the file may not.
        let is_set = !self.0.description.omits_end_of_work;
        if is_set && self.0.get(WORK_ENDS).is_none() { Vec::new() } else { vec![WORK_ENDS] }
    }

    fn late_grant(&self) -> Vec<&'static str> {
        let scope = &self.0.description.scope;
        if scope.settings().work_ends == Some(WorkEnds::AtExpiry) {
            self.work_ends()
        } else if scope.tasks().calls.accepts_late_replies {
            vec![ACQUIRE_TIMEOUT]
        } else {
            self.if_set(LATE_REPLY)
        }
    }
}
