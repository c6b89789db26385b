//! Guesses about how programs behave. Each can decide a verdict, so they are kept in one place.

pub(crate) mod template;
pub(crate) mod thresholds;
pub(crate) mod words;
