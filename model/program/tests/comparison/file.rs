//! Draws descriptions of home-made locks: a correct one, with up to three fields changed.

use std::collections::BTreeMap;
use std::fmt;

use leasehold_described_program::Program;
use leasehold_model::description::Description;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// A field, and the values that it can get. A duration is for a TTL of 10 s.
type Choices = (&'static str, &'static [&'static str]);

/// Every combination of these is correct.
const CORRECT: &[Choices] = &[
    ("library", &["'custom'"]),
    ("ttl", &["'10s'"]),
    ("nodes", &["1", "1", "1", "1", "1", "2", "3"]),
    ("renew_every", &["'2s'", "'3s'", "'4s'"]),
    ("timeouts.command", &["'500ms'", "'2s'", "'5s'"]),
    ("options.token", &["'unique'"]),
    ("options.acquire", &["'set_nx_px'"]),
    ("options.renewal", &["'compare'"]),
    ("options.release", &["'compare'"]),
    ("options.cancel", &["'waits'"]),
    (
        "lifecycle.renewer",
        &["['extend']", "['wait', 'extend']", "['sleep', 'check_flag', 'extend']"],
    ),
    ("lifecycle.stop", &["['cancel', 'join', 'release']"]),
    ("lifecycle.work_ends", &["'at_expiry'"]),
    ("calls.connection", &["'pool'", "'single'"]),
    ("calls.on_disconnect", &["'resend'", "'fail'"]),
];

/// Half of the files have these too. Their work reads no clock, so only their timing keeps them safe.
const WAITING: &[Choices] = &[
    ("lifecycle.work_ends", &["'on_failure'"]),
    ("calls.work_during_renewal", &["'waits'"]),
    ("calls.late_reply", &["'accepted'", "'rejected'"]),
    ("timeouts.acquire", &["'1s'", "'5s'", "'7500ms'", "'9s'"]),
];

pub(crate) const CHANGES: &[Choices] = &[
    ("renew_every", &["'1s'", "'6s'", "'8s'"]),
    ("timeouts.command", &["'7s'", "'9s'", "'12s'", "'never'"]),
    ("timeouts.acquire", &["'3s'", "'7s'", "'12s'", "'never'"]),
    ("clocks.margin", &["'100ms'", "'3s'"]),
    ("faults", &["['pause']", "['reset']", "['resend']"]),
    ("options.token", &["'constant'"]),
    ("options.acquire", &["'setnx_then_expire'"]),
    ("options.renewal", &["'acquire_again'", "'expire'"]),
    ("options.release", &["'get_then_del'", "'del'"]),
    ("options.cancel", &["'abandons'"]),
    (
        "lifecycle.renewer",
        &[
            "['check_flag', 'extend']",
            "['sleep', 'extend']",
            "['wait', 'check_deadline', 'extend']",
            "['wait', 'take_mutex', 'check_flag', 'extend', 'drop_mutex']",
        ],
    ),
    (
        "lifecycle.stop",
        &[
            "['cancel', 'release']",
            "['cancel', 'sleep', 'release']",
            "['cancel', 'release', 'join']",
            "['take_mutex', 'cancel', 'release', 'drop_mutex']",
        ],
    ),
    ("lifecycle.work_ends", &["'on_failure'", "'never'"]),
    ("lifecycle.on_failure", &["'quit'", "'stop'"]),
    ("lifecycle.on_error", &["'continue'", "'quit'", "'stop'"]),
    ("lifecycle.backoff", &["'200ms'", "'3s'"]),
    ("calls.acquire_waits_for", &["'all'"]),
    ("calls.renewal_waits_for", &["'majority'"]),
    ("calls.retries", &["'acquire'", "'renewal'", "'both'"]),
    ("calls.cleanup", &["'last_try'", "'each_try'"]),
    ("calls.late_reply", &["'accepted'", "'rejected'"]),
    ("calls.renewal_releases", &["'on_failure'", "'on_error'"]),
    ("calls.reports_loss", &["'until_stop'", "'never'"]),
    ("calls.work_during_renewal", &["'runs'"]),
];

/// The value of each field.
#[derive(Clone)]
pub(crate) struct File(pub(crate) BTreeMap<&'static str, String>);

impl fmt::Display for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(field, value)| writeln!(f, "{field} = {value}"))
    }
}

impl File {
    /// The file of this number. Both the model and the program accept it.
    pub(crate) fn generate(number: u64) -> File {
        let mut rng = ChaCha8Rng::seed_from_u64(number);
        let mut below = |limit: usize| (rng.next_u64() % limit as u64) as usize;
        let mut file = File(BTreeMap::new());
        for (field, values) in CORRECT.iter().chain(WAITING.iter().filter(|_| number % 2 == 1)) {
            file.0.insert(field, values[below(values.len())].to_owned());
        }
        for _ in 0..=below(3) {
            let (field, values) = CHANGES[below(CHANGES.len())];
            let mut changed = file.clone();
            changed.0.insert(field, values[below(values.len())].to_owned());
            if changed.is_accepted() {
                file = changed;
            }
        }
        file
    }

    /// The correct file with the first value of each field.
    pub(crate) fn first_correct() -> File {
        File(CORRECT.iter().map(|(field, values)| (*field, values[0].to_owned())).collect())
    }

    fn is_accepted(&self) -> bool {
        let text = self.to_string();
        text.parse::<Description>().is_ok() && text.parse::<Program>().is_ok()
    }
}
