//! What a request does to keys that may be locks.

use std::io;

use tokio::sync::MutexGuard;

use super::{Link, Subjects};
use crate::log::{Effect, Event, MS, Stored};
use crate::runtime::node::{Probe, Upstream, error_code};
use crate::runtime::request::Received;

impl Link {
    /// While `MONITOR` is suspended, whoever starts it again goes first.
    async fn monitored_admin(&self) -> MutexGuard<'_, Upstream> {
        loop {
            let admin = self.proxy.nodes[self.node].admin.lock().await;
            if !self.proxy.monitor.borrow().as_ref().is_some_and(|it| it.is_suspended(self.node)) {
                return admin;
            }
            drop(admin);
            self.proxy.driver.sleep_until(self.proxy.now() + MS).await;
        }
    }

    /// Runs a request between two probes of its keys. Returns the indices of its events.
    pub(super) async fn observe(
        &self,
        received: &Received,
        subjects: Subjects,
    ) -> io::Result<Vec<usize>> {
        let mut admin = self.monitored_admin().await;
        let names: Vec<&[u8]> = subjects.names.iter().map(Vec::as_slice).collect();
        let (parking, sender) = (&self.proxy.driver.parking, (self.proxy.id, self.id));
        for (name, request) in names.iter().zip(&subjects.requests) {
            let renamings = parking.borrow_mut().before(sender, request, name);
            for [from, to] in renamings {
                admin.ask_in(received.database, &[b"RENAME", &from, &to]).await?;
            }
        }
        let dumps = self.proxy.profile.borrow().is_none() && received.is_conditional;
        let before = admin.probe(Probe::Before, received.database, &names, false).await?;
        let reply = self.wire.ask(received).await?;
        if let Some(monitor) = &mut *self.proxy.monitor.borrow_mut() {
            monitor.reply(self.node, self.id, received, reply.as_ref());
        }
        let error = reply.as_ref().and_then(error_code);
        let after = admin.probe(Probe::After, received.database, &names, dumps).await?;
        let now = self.proxy.now();
        let mut recorded = Vec::new();
        for ((mut request, before), after) in subjects.requests.into_iter().zip(before).zip(after) {
            request.before = before.map(|probed| self.proxy.stored(&request.key, &probed));
            request.after = after.as_ref().map(|probed| self.proxy.stored(&request.key, probed));
            if let (Some(before), Some(stored)) = (&request.before, &mut request.after)
                && after.as_ref().is_some_and(|probed| !probed.is_exact)
                && (before.expires - stored.expires).abs() <= 2 * MS
            {
                stored.expires = before.expires;
            }
            // The key may have expired between the probes.
            let has_expired = |before: &Stored| before.expires <= now;
            if matches!(request.effect(), Effect::Removed | Effect::Replaced)
                && request.before.as_ref().is_some_and(has_expired)
            {
                request.before = None;
            }
            let changed: Vec<_> = request.added().collect();
            let changed = if changed.is_empty() { request.removed().collect() } else { changed };
            request.token = self.proxy.seen.borrow().tokens.presented(
                &request.key,
                received.arguments(),
                &changed,
            );
            if request.before.is_none() || request.effect() == Effect::Replaced {
                request.dump = after.map(|probed| probed.dump).unwrap_or_default();
            }
            request.is_abandoned |= self.inbox.is_closed.get();
            request.error.clone_from(&error);
            parking.borrow_mut().after(sender, &request);
            recorded.push(self.proxy.record(Event::Request(Box::new(request))));
        }
        Ok(recorded)
    }

    /// Sends the reply to the request with these events.
    pub(super) fn answer(&self, recorded: &[usize]) {
        let now = self.proxy.now();
        self.proxy.amend(recorded, |request| request.replied = request.replied.or(Some(now)));
        self.wire.release();
    }
}
