//! The whole programs of `docs/recipes.md`, for users who have only this program. A package cannot
//! include files outside its folder, so a test keeps these copies equal.

use leasehold_model::description::Library;
use serde::Serialize;

use crate::report::Report;

/// A function that uses a library's lock safely.
#[derive(Clone, Copy, Serialize)]
pub(super) struct Recipe {
    pub(super) library: &'static str,
    code: &'static str,
    usage: &'static str,
}

macro_rules! recipes {
    ($($library:literal),*) => {
        [$(Recipe {
            library: $library,
            code: include_str!(concat!("recipes/", $library, ".txt")),
            usage: include_str!(concat!("recipes/", $library, "-use.txt")),
        }),*]
    };
}

pub(super) const RECIPES: [Recipe; 4] =
    recipes!["go-redsync", "redis-py", "node-redlock", "redisson"];

impl Recipe {
    pub(super) fn of(library: Library) -> Option<Recipe> {
        RECIPES.into_iter().find(|recipe| recipe.library == library.name())
    }

    pub(super) fn add_to(&self, report: &mut Report<impl Serialize>) {
        report.heading(1, format!("The recipe for {}", self.library));
        report.text(
            "It runs your work under a lock, keeps the lock renewed, tells the work to stop before \
             the lease ends, and releases the lock however the work ends.",
        );
        report.verbatim(self.code);
        report.heading(2, "How to use it");
        report.verbatim(self.usage);
    }
}

/// Tells how to print a recipe.
pub(super) fn pointer() -> String {
    let libraries = RECIPES.map(|recipe| recipe.library).join(", ");
    format!(
        "For a whole function to copy, run `leasehold explain LIBRARY` with one of {libraries}."
    )
}
