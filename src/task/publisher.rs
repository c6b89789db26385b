//! Publishes the state of a request to its handles.
//!
//! `tokio::sync::watch` is made for many receivers that wait for every change. Here, most changes concern
//! only one of them, or none.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

use tokio::sync::Notify;

use crate::task::lease_table::{LeaseStatus, Snapshot};

/// For the client's task.
pub(crate) struct Publisher(Arc<Published>);

/// For the handles of the request.
#[derive(Clone)]
pub(crate) struct Subscriber(Arc<Published>);

struct Published {
    state: Mutex<State>,
    /// Wakes those who want to know when the lease ends.
    ended: Notify,
    /// Set in a seeded test.
    #[cfg(feature = "testing")]
    watcher: std::sync::OnceLock<crate::testing::Watcher>,
}

struct State {
    snapshot: Snapshot,
    /// Wakes the caller that acquires or releases the lock: there is only one at a time.
    caller: Option<Waker>,
    /// Whether the publisher still exists.
    is_open: bool,
}

impl Publisher {
    pub(crate) fn new() -> (Publisher, Subscriber) {
        let state = State { snapshot: Snapshot::ACQUIRING, caller: None, is_open: true };
        let published = Arc::new(Published {
            state: Mutex::new(state),
            ended: Notify::new(),
            #[cfg(feature = "testing")]
            watcher: std::sync::OnceLock::new(),
        });
        (Publisher(Arc::clone(&published)), Subscriber(published))
    }

    /// Changes the state. If `change` returns true, those who wait for a new status are woken. Returns
    /// the same.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Snapshot) -> bool) -> bool {
        let mut state = self.0.lock();
        #[cfg(feature = "testing")]
        let before = state.snapshot.status;
        let has_news = change(&mut state.snapshot);
        #[cfg(feature = "testing")]
        if let Some(watcher) = self.0.watcher.get() {
            watcher.changed(before, state.snapshot.status);
        }
        if !has_news {
            return false;
        }
        match state.snapshot.status {
            LeaseStatus::Acquiring | LeaseStatus::Held { .. } => self.0.wake_caller(state),
            // The caller waits for the end of the release.
            LeaseStatus::Releasing => {
                drop(state);
                self.0.ended.notify_waiters();
            }
            LeaseStatus::NotAcquired(_)
            | LeaseStatus::Lost(_)
            | LeaseStatus::Released
            | LeaseStatus::HandedOver(_) => {
                self.0.wake_caller(state);
                self.0.ended.notify_waiters();
            }
        }
        true
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&Snapshot) -> T) -> T {
        read(&self.0.lock().snapshot)
    }
}

#[cfg(feature = "testing")]
impl Publisher {
    pub(crate) fn watch_with(&self, watcher: crate::testing::Watcher) {
        self.0.watcher.get_or_init(|| watcher);
    }

    pub(crate) fn watcher(&self) -> Option<&crate::testing::Watcher> {
        self.0.watcher.get()
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.is_open = false;
        self.0.wake_caller(state);
        self.0.ended.notify_waiters();
    }
}

impl Subscriber {
    /// Tells a seeded test why the lock is about to be released.
    #[cfg(feature = "testing")]
    pub(crate) fn note_release(&self, why: crate::testing::Release) {
        self.0.watcher.get().inspect(|watcher| watcher.note_release(why));
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&Snapshot) -> T) -> T {
        read(&self.0.lock().snapshot)
    }

    /// Waits until the state fulfils a condition, or does not change any more. Only the caller that
    /// acquires or releases the lock may call this.
    pub(crate) async fn wait_for(&mut self, condition: impl Fn(&Snapshot) -> bool) {
        std::future::poll_fn(|cx| {
            let mut state = self.0.lock();
            if condition(&state.snapshot) || !state.is_open {
                return Poll::Ready(());
            }
            state.caller = Some(cx.waker().clone());
            Poll::Pending
        })
        .await;
    }

    /// Completes when the lease ends, or when its state does not change any more, if that happens after
    /// this call. A renewal does not count.
    pub(crate) fn ended(&self) -> impl Future<Output = ()> {
        self.0.ended.notified()
    }
}

impl Published {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wake_caller(&self, mut state: MutexGuard<'_, State>) {
        let caller = state.caller.take();
        drop(state);
        if let Some(caller) = caller {
            caller.wake();
        }
    }
}
