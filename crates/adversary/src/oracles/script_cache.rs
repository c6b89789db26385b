//! A client sends a script again if the server has forgotten it.
//!
//! - **Violated** if a request on a lock has got `NOSCRIPT`, and has then run at no server.
//! - **Held** if the server has forgotten its scripts, and the request has run all the same.

use super::requirements::{Aim, Program, open};
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::log::Request;
use crate::verdict::Outcome;
use crate::{Fault, Hazard};

pub(super) struct ScriptCache;

impl Oracle for ScriptCache {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::NeedsScriptCache]
    }

    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        let role = program.lock.cached_role();
        role.map_or(Err(Outcome::not_applicable("no script is called by its digest")), |_| open())
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        Vec::from_iter(violation(run))
    }
}

fn violation(run: &Run<'_>) -> Option<Violation> {
    let copy = run.alone().filter(|_| run.log.end.is_complete())?;
    let refused =
        copy.requests.iter().find(|ran| ran.request.error.as_deref() == Some("NOSCRIPT"))?;
    run.last_fault(copy, refused.at).filter(|step| step.fault == Fault::Scripts)?;
    let Request { key, signature, token, .. } = refused.request;
    let mut later = copy.requests.iter().filter(|ran| ran.at > refused.at).map(|ran| ran.request);
    let is_resent = later.any(|other| {
        (&other.key, &other.signature) == (key, signature)
            && (token.is_none() || other.token == *token)
            && other.error.is_none()
    });
    let text = format!("its {} got NOSCRIPT, and was not sent again", refused.role.text());
    (!is_resent).then(|| Violation::at_request(Hazard::NeedsScriptCache, refused, text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracles::test_case::Case;

    #[test]
    fn a_forgotten_script_must_be_sent_again() {
        let case = Case::new(Hazard::NeedsScriptCache);
        let refused = "0 acquire, 500 scripts renew#1, 500 renew noscript";
        case.violated(refused, "was not sent again");
        case.held(&format!("{refused}, 510 renew"));
        case.missed(&format!("{refused}, 510 stall"));
    }
}
