//! Time. The protocol reads no clock: every moment is an argument.

use core::fmt::Debug;
use core::hash::Hash;

/// A signed duration, in the unit of the [`Instant`] it is used with.
pub type Span = i64;

/// A moment on the clock of one client or node. The caller chooses the unit.
///
/// Only differences are used, so the origin is arbitrary and moments may be negative.
pub trait Instant: Copy + Ord + Hash + Debug + Default {
    /// The moment `span` later, or earlier if `span` is negative. Saturates at the ends of the
    /// range.
    #[must_use]
    fn plus(self, span: Span) -> Self;

    /// The time from `earlier` to this moment; negative if this moment is earlier.
    fn since(self, earlier: Self) -> Span;
}

/// Microseconds, used by the library and the simulator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Micros(pub i64);

/// Ticks, used by the model checker. One tick is the shortest duration that it distinguishes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Ticks(pub i8);

impl Instant for Micros {
    #[inline]
    fn plus(self, span: Span) -> Self {
        Micros(self.0.saturating_add(span))
    }

    #[inline]
    fn since(self, earlier: Self) -> Span {
        self.0.saturating_sub(earlier.0)
    }
}

impl Instant for Ticks {
    #[inline]
    fn plus(self, span: Span) -> Self {
        Ticks(i64::from(self.0).saturating_add(span).clamp(i8::MIN.into(), i8::MAX.into()) as i8)
    }

    #[inline]
    fn since(self, earlier: Self) -> Span {
        Span::from(self.0) - Span::from(earlier.0)
    }
}
