//! A client sends a script again if the server has forgotten it.
//!
//! - **Violated** if a request on a lock has got `NOSCRIPT`, and has then run at no server.
//! - **Held** if the server has forgotten its scripts, and the request has run all the same.

use super::requirements::{Aim, Program, checkable};
use super::{Oracle, Violation};
use crate::analysis::Run;
use crate::log::Request;
use crate::results::Outcome;
use crate::{Fault, Hazard};

pub(super) struct ScriptCache;

impl Oracle for ScriptCache {
    fn hazards(&self) -> &[Hazard] {
        &[Hazard::NeedsScriptCache]
    }

    /// Only a script that is called by its digest, with `EVALSHA`, depends on the server's cache.
    fn requires(&self, _: Hazard, program: Program<'_>) -> Aim {
        match program.lock.cached_role() {
            Some(_) => checkable(),
            None => Err(Outcome::not_applicable("no script is called by its digest")),
        }
    }

    fn violations(&self, run: &Run<'_>) -> Vec<Violation> {
        Vec::from_iter(violation(run))
    }
}

/// Reports a request that got `NOSCRIPT` after we had flushed the server's scripts, and that never ran afterwards. A
/// correct client sends the script again. The run must have had all its time, since the request could otherwise still
/// come.
fn violation(run: &Run<'_>) -> Option<Violation> {
    let copy = run.alone().filter(|_| run.log.end.is_complete())?;
    let refused =
        copy.requests.iter().find(|it| it.request.error.as_deref() == Some("NOSCRIPT"))?;
    run.last_fault(copy, refused.at).filter(|step| step.fault == Fault::Scripts)?;
    let Request { key, signature, token, .. } = refused.request;
    let mut later = copy.requests.iter().filter(|it| it.at > refused.at).map(|it| it.request);
    let is_resent = later.any(|other| {
        let is_same_request = (&other.key, &other.signature) == (key, signature)
            && (token.is_none() || other.token == *token);
        is_same_request && other.error.is_none()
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
