//! The choices of a home-made lock: the table `options` with `library = "custom"`.

use leasehold_protocol::Extend;
use leasehold_world::lifecycle::Calls;

use super::fields::{Field, Result};

/// Each field with its values. The first is safe. The last is the default, so that nothing passes by being
/// left out.
pub(super) const CHOICES: [(&str, &[&str]); 5] = [
    ("token", &["unique", "constant"]),
    ("acquire", &["set_nx_px", "setnx_then_expire"]),
    ("renewal", &["compare", "acquire_again", "expire"]),
    ("release", &["compare", "get_then_del", "del"]),
    ("cancel", &["waits", "abandons"]),
];

/// The value of each field of [`CHOICES`].
#[derive(Clone, Copy, Debug)]
pub(super) struct HomeMade([&'static str; CHOICES.len()]);

impl HomeMade {
    pub(super) fn read(options: &Field<'_>) -> Result<HomeMade> {
        let mut chosen = [""; CHOICES.len()];
        for ((field, values), value) in CHOICES.into_iter().zip(&mut chosen) {
            *value =
                options.get(field).choice(values, |name| name)?.unwrap_or(values[values.len() - 1]);
        }
        Ok(HomeMade(chosen))
    }

    /// Changes `calls` to those of this lock, and returns what its renewal does if the key is missing.
    pub(super) fn apply(self, calls: &mut Calls, renews: bool) -> Extend {
        let [token, acquire, renewal, release, cancel] = self.0;
        calls.sets_ttl_separately = acquire == "setnx_then_expire";
        calls.renews_any_value = renews && (token == "constant" || renewal == "expire");
        calls.releases_any_value = token == "constant" || release == "del";
        calls.reads_before_release = release == "get_then_del";
        calls.cancel_abandons_renewal = renews && cancel == "abandons";
        if renewal == "acquire_again" { Extend::TouchOrSet } else { Extend::Touch }
    }

    /// The choices that matter, in a few words.
    pub(super) fn describe(self, renews: bool) -> String {
        let fields = CHOICES.iter().map(|(field, _)| *field).zip(self.0);
        let used = fields.filter(|(field, _)| renews || !matches!(*field, "renewal" | "cancel"));
        used.map(|(field, value)| format!("{field}: {value}")).collect::<Vec<_>>().join(", ")
    }
}
