//! The user's closures and futures without their types, so that the code which runs them is compiled once, and not
//! again for each test.

use std::pin::Pin;

use super::{Process, Sim, TestResult};

/// The body of a seeded test.
pub(super) struct Test(Box<dyn Fn(Sim) -> Pin<Box<dyn Future<Output = TestResult>>> + Send>);

impl Test {
    pub(super) fn new(test: impl TestFn) -> Test {
        Test(Box::new(move |sim| Box::pin(test(sim))))
    }

    pub(super) fn begin(&self, sim: Sim) -> impl Future<Output = TestResult> + use<> {
        (self.0)(sim)
    }
}

/// A closure that can be a [`Test`]. As an associated type, its future is `'static` without a bound that
/// [`simulate`](super::simulate) would have to ask of its callers.
pub(super) trait TestFn: Fn(Sim) -> Self::Future + Send + 'static {
    type Future: Future<Output = TestResult>;
}

impl<F, R> TestFn for F
where
    F: Fn(Sim) -> R + Send + 'static,
    R: Future<Output = TestResult>,
{
    type Future = R;
}

/// A task of a test or of one of its processes.
pub(super) type Task<T> = Pin<Box<dyn Future<Output = TestResult<T>> + Send>>;

/// What a process runs.
pub(super) type Main<'a, T> = Box<dyn FnOnce(Process) -> Task<T> + Send + 'a>;

/// What a process runs again after each kill.
pub(super) type RestartableMain<T> = Box<dyn FnMut(Process) -> Task<T> + Send>;
