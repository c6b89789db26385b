//! Products and versions, which differ in their commands and in the wording of errors.

use std::fmt;

/// The product and version that a server claims to be, and whose behaviour it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version {
    product: Product,
    /// Major, minor and patch.
    number: (u8, u8, u8),
    /// See [`Version::with_conditional_commands`].
    has_conditional_commands: bool,
}

/// A server program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Product {
    /// <https://redis.io>
    Redis,
    /// <https://valkey.io>
    Valkey,
}

/// The first version of each product that has a feature.
#[derive(Clone, Copy, Debug)]
pub(super) struct Since {
    redis: (u8, u8, u8),
    valkey: (u8, u8, u8),
    /// Whether [`Version::with_conditional_commands`] adds it to other versions.
    is_conditional_command: bool,
}

const NEVER: (u8, u8, u8) = (u8::MAX, 0, 0);

impl Since {
    pub(super) const ALWAYS: Since = Since::new((0, 0, 0), (0, 0, 0));
    /// Scripts are lost when the process ends, and are not sent to replicas.
    pub(super) const REDIS_7: Since = Since::new((7, 0, 0), (0, 0, 0));
    /// Also of the wording that Valkey inherited.
    pub(super) const REDIS_7_2: Since = Since::new((7, 2, 0), (0, 0, 0));
    pub(super) const SET_IFEQ: Since = Since::new((8, 4, 0), (8, 1, 0)).conditional_command();
    pub(super) const DELEX: Since = Since::new((8, 4, 0), NEVER).conditional_command();
    pub(super) const DELIFEQ: Since = Since::new(NEVER, (9, 0, 0)).conditional_command();
    pub(super) const MSETEX: Since = Since::new((8, 4, 0), (9, 1, 0));
    /// Active expiry deletes a key in the last millisecond of its TTL.
    pub(super) const EARLY_EXPIRY: Since = Since::new((8, 0, 0), NEVER);
    pub(super) const SHORT_UNKNOWN_COMMAND: Since = Since::new((8, 4, 0), NEVER);
    /// Also in late patches of earlier versions.
    pub(super) const SUBSCRIBE_DENIED_BY_OOM: Since = Since::new((8, 6, 3), NEVER);
    /// A connection that tracks keys gets the message about its own `FLUSHALL` before the reply.
    pub(super) const FLUSH_BEFORE_REPLY: Since = Since::new((8, 0, 0), NEVER);
    pub(super) const VALKEY_9_1: Since = Since::new(NEVER, (9, 1, 0));

    const fn new(redis: (u8, u8, u8), valkey: (u8, u8, u8)) -> Since {
        Since { redis, valkey, is_conditional_command: false }
    }

    const fn conditional_command(self) -> Since {
        Since { is_conditional_command: true, ..self }
    }
}

impl Version {
    /// Redis 7.0, as in Debian 12.
    pub const REDIS_7_0: Version = Version::new(Product::Redis, 7, 0, 15);
    /// Redis 8.2.
    pub const REDIS_8_2: Version = Version::new(Product::Redis, 8, 2, 3);
    /// Redis 8.6, with `DELEX`, `MSETEX` and `SET IFEQ`.
    pub const REDIS_8_6: Version = Version::new(Product::Redis, 8, 6, 3);
    /// Valkey 8.0.
    pub const VALKEY_8_0: Version = Version::new(Product::Valkey, 8, 0, 1);
    /// Valkey 9.1, with `DELIFEQ`, `MSETEX` and `SET IFEQ`.
    pub const VALKEY_9_1: Version = Version::new(Product::Valkey, 9, 1, 2);

    /// Any other version.
    pub const fn new(product: Product, major: u8, minor: u8, patch: u8) -> Version {
        Version { product, number: (major, minor, patch), has_conditional_commands: false }
    }

    /// Adds `SET IFEQ`, `DELEX` and `DELIFEQ`. No real server has all three, but one that does serves
    /// libraries for either product.
    #[must_use]
    pub const fn with_conditional_commands(self) -> Version {
        Version { has_conditional_commands: true, ..self }
    }

    pub(super) fn has(self, feature: Since) -> bool {
        let since = match self.product {
            Product::Redis => feature.redis,
            Product::Valkey => feature.valkey,
        };
        self.number >= since || (self.has_conditional_commands && feature.is_conditional_command)
    }

    /// `UNSUBSCRIBE` without a subscription is an error only here.
    pub(super) fn refuses_needless_unsubscribe(self) -> bool {
        self.product == Product::Valkey && matches!(self.number, (8, 0, 0..=1))
    }

    pub(super) fn product(self) -> Product {
        self.product
    }
}

impl Product {
    /// As in error messages.
    pub(super) fn name(self) -> &'static str {
        match self {
            Product::Redis => "Redis",
            Product::Valkey => "Valkey",
        }
    }
}

/// The number alone, for instance `7.0.15`.
impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (major, minor, patch) = self.number;
        write!(f, "{major}.{minor}.{patch}")
    }
}
