//! The lock libraries that a description can name. Their data is in `model/lifecycles`.

use std::str::FromStr;
use std::sync::LazyLock;

use leasehold_failures::is_same_name;
use leasehold_protocol::Span;
use leasehold_world::Property;
use leasehold_world::lifecycle::{Calls, OnCancel};
use serde::Deserialize;
use strum::{IntoStaticStr, VariantArray};

use super::Fault;

/// A lock library.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Library {
    /// This library.
    Leasehold,
    /// Redlock for Go.
    GoRedsync,
    /// Redlock for Node.js.
    NodeRedlock,
    /// Redlock for Rust.
    Rslock,
    /// The lock of the Python client.
    RedisPy,
    /// A lock on one server for Go.
    BsmRedislock,
    /// The `RLock` of the Java client, with its watchdog.
    Redisson,
    /// A home-made lock.
    Custom,
}

impl Library {
    /// The name of this variant in descriptions and options.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The text of its [`Preset`].
    fn data(self) -> &'static str {
        match self {
            Library::Leasehold => include_str!("../../lifecycles/leasehold.toml"),
            Library::GoRedsync => include_str!("../../lifecycles/go-redsync.toml"),
            Library::NodeRedlock => include_str!("../../lifecycles/node-redlock.toml"),
            Library::Rslock => include_str!("../../lifecycles/rslock.toml"),
            Library::RedisPy => include_str!("../../lifecycles/redis-py.toml"),
            Library::BsmRedislock => include_str!("../../lifecycles/bsm-redislock.toml"),
            Library::Redisson => include_str!("../../lifecycles/redisson.toml"),
            Library::Custom => include_str!("../../lifecycles/custom.toml"),
        }
    }

    /// What the model knows about it.
    pub fn preset(self) -> &'static Preset {
        #[expect(clippy::expect_used, reason = "the files are compiled in, and tests read them")]
        static PRESETS: LazyLock<Vec<Preset>> = LazyLock::new(|| {
            let texts = Library::VARIANTS.iter().map(|library| library.data());
            texts.map(|text| toml::from_str(text).expect("a valid preset")).collect()
        });
        &PRESETS[self as usize]
    }

    /// What its users also call it. "redlock" is none of these: many libraries have that name.
    pub fn aliases(self) -> &'static [&'static str] {
        match self {
            Library::GoRedsync => {
                &["redsync", "go-redsync/redsync", "github.com/go-redsync/redsync"]
            }
            Library::NodeRedlock => &["mike-marcacci/node-redlock"],
            Library::RedisPy => &["redis/redis-py"],
            Library::BsmRedislock => &["redislock", "github.com/bsm/redislock"],
            Library::Custom => &["home-made"],
            Library::Leasehold | Library::Rslock | Library::Redisson => &[],
        }
    }
}

impl FromStr for Library {
    type Err = String;

    fn from_str(name: &str) -> Result<Library, String> {
        let is_named = |library: &Library| {
            let mut names = library.aliases().iter().copied().chain([library.name()]);
            names.any(|known| is_same_name(known, name))
        };
        let known = Library::VARIANTS.iter().copied().find(is_named);
        known.ok_or_else(|| {
            let names = Vec::from_iter(Library::VARIANTS.iter().map(|library| library.name()));
            format!("use one of {}", names.join(", "))
        })
    }
}

/// A library with its default options.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Preset {
    /// The versions whose source it follows.
    pub source: String,
    /// What the real library does and the model does not. None of it can give two holders.
    pub leaves_out: Vec<String>,
    /// What the model leaves out although it can give two holders, each with a remedy.
    pub risks: Vec<String>,
    /// The properties that the library can violate with any lifecycle, apart from those that follow from its calls.
    pub limits: Vec<Property>,
    /// What its Redis client does when a connection fails. Every check has these faults.
    pub faults: Vec<Fault>,
    /// Its own way to renew in the background, if it has one.
    pub built_in: Option<BuiltIn>,
    /// How its calls behave; `None` for this library, whose real state machine is run.
    pub calls: Option<Calls>,
    pub(super) transport: String,
    /// Whether it locks on one server. For a home-made lock, that is only the default.
    pub(super) single_node: bool,
    pub(super) on_cancel: Option<OnCancel>,
    /// How long a call waits for a reply, with all resends.
    pub(super) timeout_ms: Option<Span>,
    /// The same for an acquisition, if it differs.
    pub(super) acquire_timeout_ms: Option<Span>,
    /// How to get a new token for each try, if further tries can do harm.
    pub(super) one_try: Option<String>,
    pub(super) drift_ppm: u32,
    pub(super) drift_floor_ms: Span,
    /// The fields of the table `options`.
    pub options: Vec<String>,
}

impl Preset {
    /// Whether a user can renew and stop in a way of their own, which `[lifecycle]` then describes.
    pub fn allows_own_renewer(&self) -> bool {
        self.calls.is_some() && self.built_in.as_ref().is_none_or(|it| it.work != Work::Apart)
    }
}

/// A library's own renewer.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BuiltIn {
    pub name: String,
    /// How long before the end of the lease it renews; `None` for a renewal after each third of the TTL.
    pub(super) renews_before_ms: Option<Span>,
    /// Whether no option changes that.
    pub has_fixed_schedule: bool,
    /// The shortest TTL that it accepts with that schedule.
    pub(super) shortest_ttl_ms: Span,
    pub(super) work: Work,
    /// How the work that it runs can outlast the lease, and what to do.
    pub(super) overrun: String,
}

/// What a library's renewer does with the user's work.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Work {
    /// Nothing. The release does not wait for the renewer.
    #[default]
    Apart,
    /// A function runs the work, and tells it when a renewal has failed.
    Signalled,
    /// A function runs the work, but not during a renewal or after a failed one.
    Suspended,
}
