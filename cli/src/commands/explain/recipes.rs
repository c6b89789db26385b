//! The whole programs of `docs/recipes.md`, for users who have only this program. A package cannot
//! include files outside its folder, so a test keeps these copies equal.

use leasehold_failures::is_same_name;
use leasehold_model::description::Library;
use serde::Serialize;

use crate::report::Report;

/// A function that uses a library's lock safely.
#[derive(Clone, Copy, Serialize)]
pub(super) struct Recipe {
    pub(super) library: &'static str,
    pub(super) code: &'static str,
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

pub(super) const RECIPES: [Recipe; 5] =
    recipes!["go-redsync", "redis-py", "redis-py-asyncio", "node-redlock", "redisson"];

impl Recipe {
    /// The recipe for the library with this name, in any spelling.
    pub(super) fn named(name: &str) -> Option<Recipe> {
        let is_asyncio = ["asyncio", "redis.asyncio"].iter().any(|it| is_same_name(it, name));
        let name = match name.parse::<Library>() {
            Ok(library) => library.name(),
            Err(_) if is_asyncio => "redis-py-asyncio",
            Err(_) => name,
        };
        RECIPES.into_iter().find(|recipe| is_same_name(recipe.library, name))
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
        report.text(
            "Keep the key that your lock has today, or old and new instances will not exclude each \
             other. A lock alone does not make a job run once: under the lock, check whether the \
             work is done, and record that it is.",
        );
        report.heading(2, "To save the code");
        report.verbatim(format!("leasehold explain {} --code > FILE", self.library));
    }
}

/// Tells how to print a recipe.
pub(super) fn pointer() -> String {
    let libraries = RECIPES.map(|recipe| recipe.library).join(", ");
    format!(
        "For a whole function to copy, run `leasehold explain LIBRARY` with one of {libraries}."
    )
}
