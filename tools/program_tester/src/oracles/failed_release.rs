//! A job that has done its work succeeds, even if the reply to its release is lost.
//!
//! - **Violated** if the command then ends with an exit code other than 0.
//! - **Held** if the reply was lost, and it does not.
//! - **Unknown** for a service, which has no exit code for each job.

use super::requirements::{Aim, Program};
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::log::{End, Events, Log};
use crate::{Fault, Form, Hazard, Role};

pub(super) struct FailedRelease;

impl Oracle for FailedRelease {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::ReleaseFailsJob]
    }

    /// The hazard needs a release whose reply can be lost, and an exit code that shows whether the job has failed.
    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        program.releases().and(program.exits())
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        Vec::from_iter(violation(run.log))
    }
}

/// Reports a command that has exited with an error code, although its first fault was only the lost reply to its
/// release. The work was done and the lock is free, so the job should count as a success.
fn violation(log: &Log) -> Option<Violation> {
    let (_, Fault::ReplyLoss, Role::Release) = log.faults().next()? else { return None };
    let End::Exited(Some(code @ 1..)) = log.end else { return None };
    let text =
        format!("its work was done and its release had run, but it ended with exit code {code}");
    let violation = Violation::new(Hazard::ReleaseFailsJob, log.until, log.fired(0)?.1, text);
    Some(Violation { form: Form::Common, ..violation })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SECOND;
    use crate::oracles::test_case::Case;

    #[test]
    fn a_lost_reply_to_the_release_must_not_fail_the_job() {
        let mut case = Case::new(Hazard::ReleaseFailsJob);
        let lost = "0 acquire, 900 reply_loss release#1, 900 release";
        case.violated(&format!("{lost}, 950 exit 3"), "exit code 3");
        case.held(&format!("{lost}, 950 exit 0"));
        case.profile.harness.kind = crate::ProgramKind::Service(SECOND);
        case.unknown(lost, "a command that ends with its job");
    }
}
