//! Ways to use each library: the rows of `reports/library_verdicts.md`.

use std::sync::LazyLock;

use serde::Deserialize;

/// One way to use a library.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Usage {
    /// The name of the library.
    pub library: String,
    /// The usage in a few words.
    pub name: String,
    #[serde(default)]
    fields: String,
    /// The names of the violated properties that `leasehold test` also finds in a real program.
    #[serde(default)]
    pub confirmed: Vec<String>,
}

impl Usage {
    pub fn all() -> &'static [Usage] {
        #[derive(Deserialize)]
        struct File {
            usage: Vec<Usage>,
        }
        #[expect(clippy::expect_used, reason = "the file is compiled in, and tests read it")]
        static FILE: LazyLock<File> = LazyLock::new(|| {
            toml::from_str(include_str!("../../lifecycles/usages.toml")).expect("valid usages")
        });
        &FILE.usage
    }

    /// Its description, with a TTL of 8s.
    pub fn text(&self) -> String {
        format!("library = \"{}\"\nttl = \"8s\"\n{}", self.library, self.fields)
    }
}
