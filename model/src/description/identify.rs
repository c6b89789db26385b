//! Names the library of a trace. Most traces have no name in them, but list how the library's calls behave.

use leasehold_world::lifecycle::Calls;
use leasehold_world::{Lifecycle, Scope};
use strum::VariantArray;

use super::Library;

impl Library {
    /// The library that the clients of `scope` use, unless no description can give them.
    pub fn of(scope: &Scope) -> Option<Library> {
        if !scope.is_custom() {
            let is_ours = scope.lifecycle == Lifecycle::Joined && scope.mutant.is_none();
            return is_ours.then_some(Library::Leasehold);
        }
        if let Some(name) = &scope.tasks().library {
            return name.parse().ok();
        }
        let calls = without_options(&scope.tasks().calls);
        Library::VARIANTS.iter().copied().find(|library| {
            library.preset().calls.as_ref().is_some_and(|known| without_options(known) == calls)
        })
    }
}

/// The part of `calls` that only the table `calls` of a description changes.
fn without_options(calls: &Calls) -> Calls {
    Calls {
        acquire_leaves_keys: calls.acquire_leaves_keys,
        failed_extend_releases: calls.failed_extend_releases,
        error: calls.error.clone(),
        releases_each_try: calls.releases_each_try,
        accepts_late_replies: calls.accepts_late_replies,
        hangs_on_ties: calls.hangs_on_ties,
        renews_silently: calls.renews_silently,
        ..Calls::default()
    }
}

/// The library of the clients in `scope`, and how they renew and stop.
pub fn describe_clients(scope: &Scope) -> String {
    let lifecycle = scope.describe_lifecycle();
    let name = match Library::of(scope) {
        None => return lifecycle,
        Some(Library::Leasehold) => return Library::Leasehold.name().to_owned(),
        Some(Library::Custom) => "a home-made lock",
        Some(library) => library.name(),
    };
    lifecycle.replacen("another library", name, 1)
}
