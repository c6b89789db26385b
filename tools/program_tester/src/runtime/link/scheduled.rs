//! Asks the scheduler about a request and its reply, and does what it decides.

use std::io;

use redis::Value;

use super::{Link, Subjects};
use crate::log::{Event, Request};
use crate::runtime::driver::TICK;
use crate::runtime::origin::{Asked, before_reply};
use crate::runtime::request::Received;
use crate::scheduler::{Decision, Message, Point, Tampering};

const BUSY: &[u8] = b"-BUSY Redis is busy running a script.\r\n";

impl Link {
    /// Returns once the scheduler no longer holds a message. An error ends the connection.
    pub(super) async fn ask(
        &self,
        point: Point,
        received: &Received,
        subjects: &mut Subjects,
        entries: &[usize],
    ) -> io::Result<Decision> {
        let mut shows_queue = false;
        self.proxy.driver.stir();
        loop {
            let decision = self.proxy.update(|scheduler, run, copy| {
                // A long pipeline must not be listed for each of its requests.
                let queue = shows_queue.then(|| self.inbox.queue.borrow());
                let message = Message {
                    point,
                    copy,
                    node: self.node,
                    connection: self.id,
                    requests: &subjects.requests,
                    call: subjects.call.as_deref(),
                    has_queue: !self.inbox.queue.borrow().is_empty(),
                    entries,
                    has_hung_up: self.inbox.is_closed.get(),
                    behind: queue
                        .iter()
                        .flat_map(|queue| queue.iter())
                        .map(|next| &*next.signature)
                        .collect(),
                };
                scheduler.decide(&message, run)
            });
            if !matches!(decision, Decision::Hold(_)) {
                self.proxy.driver.stir();
            }
            match decision {
                // What waits behind it may change the answer.
                Decision::Hold(_) if point == Point::Sending && !shows_queue => {}
                Decision::Hold(until) => self.proxy.driver.poll_at(until).await,
                Decision::Reset => return Err(io::ErrorKind::ConnectionReset.into()),
                Decision::Ignore => return Err(self.stay_silent().await),
                Decision::Deliver
                | Decision::Intercept
                | Decision::Refuse
                | Decision::Tamper(_) => return Ok(decision),
            }
            if point == Point::Sending {
                shows_queue = true;
                // A later request may have stored a value that this one presents.
                let tokens = &self.proxy.seen.borrow().tokens;
                for request in &mut subjects.requests {
                    request.token = tokens.presented(&request.key, received.arguments(), &[]);
                }
            }
        }
    }

    /// Runs a request on an idle wire that holds its replies.
    pub(super) async fn intercept(
        &mut self,
        received: &Received,
        mut subjects: Subjects,
        needs_probes: bool,
        asked: Option<Asked>,
    ) -> io::Result<()> {
        let decision = self.ask(Point::Sending, received, &mut subjects, &[]).await?;
        let mut brief_rival = None;
        if let Decision::Tamper(tampering) = &decision {
            subjects.requests[tampering.position].fault = tampering.fault;
            subjects
                .requests
                .iter_mut()
                .for_each(|request| request.is_abandoned = tampering.loses_reply);
            brief_rival = self.tamper(tampering, &subjects).await?.then_some(tampering.position);
        } else if decision == Decision::Refuse {
            return self.wire.refuse(received, BUSY).await;
        }
        let mut recorded = Vec::new();
        if needs_probes {
            recorded = self.observe(received, subjects.clone()).await?;
        } else {
            self.pass(received, subjects.clone()).await?;
            self.await_turn().await?;
        }
        if let Some(position) = brief_rival {
            self.remove_rival(&subjects.names[position], &subjects.requests[position]).await?;
        }
        self.ask(Point::Reply, received, &mut subjects, &recorded).await?;
        before_reply(asked).await;
        self.answer(&recorded);
        Ok(())
    }

    /// Returns whether a rival has come for this request only.
    async fn tamper(&self, tampering: &Tampering, subjects: &Subjects) -> io::Result<bool> {
        let name = &subjects.names[tampering.position];
        let Request { ref key, database, node, .. } = subjects.requests[tampering.position];
        let mut admin = self.proxy.nodes[node].admin.lock().await;
        if tampering.deletes_key {
            admin.ask_in(database, &[b"DEL", name]).await?;
        }
        if tampering.forgets_scripts {
            admin.ask(&[b"SCRIPT", b"FLUSH"]).await?;
        }
        let Some(rival) = &tampering.rival else { return Ok(false) };
        // Waiters sleep for the TTL that they are told, so a rival who soon leaves has a short one.
        let ttl: &[u8] = if rival.is_brief { b"300" } else { b"86400000" };
        let has_come =
            admin.ask_in(database, &[b"RESTORE", name, ttl, &rival.dump]).await? == Value::Okay;
        if has_come {
            self.proxy.tap.rival_came(node, database, name, rival.is_brief);
            self.proxy.record(Event::Rival { node, key: key.clone(), database });
        }
        Ok(has_come && rival.is_brief)
    }

    /// Unless the request has taken the key from it.
    async fn remove_rival(&self, name: &[u8], request: &Request) -> io::Result<()> {
        if self.proxy.copy().ledger.has_rival(self.node, &request.key) {
            let mut admin = self.proxy.nodes[self.node].admin.lock().await;
            admin.ask_in(request.database, &[b"DEL", name]).await?;
            self.proxy.tap.rival_left(self.node, name);
        }
        Ok(())
    }

    /// Answers nothing until the client gives up.
    async fn stay_silent(&self) -> io::Error {
        while !self.inbox.is_closed.get() && self.proxy.copy().exit.is_none() {
            let next = self.inbox.queue.borrow_mut().pop_front();
            let Some(received) = next else {
                self.proxy.driver.poll_at(self.proxy.now() + TICK).await;
                continue;
            };
            let prefix = format!("{} ", received.signature);
            let profile = self.proxy.profile.borrow();
            let mut writes = profile.iter().flat_map(|profile| &profile.work.writes);
            if writes.any(|kind| kind.starts_with(&prefix)) {
                self.proxy.record(Event::WriteBlocked);
            }
        }
        io::ErrorKind::ConnectionReset.into()
    }
}
