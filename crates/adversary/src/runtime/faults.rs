//! A request on a lock, with the fault that is due at it.

use std::io;
use std::rc::Rc;

use redis::Value;

use super::Control;
use super::director::{LATE, delay, longest_lateness};
use super::link::{Link, Subject};
use super::node::Outage;
use super::request::Received;
use super::run::Run;
use crate::log::{Entry, Event, MS, Micros, Request, SECOND};
use crate::plan::SLOW_PERCENT;
use crate::play::Play;
use crate::{Fault, Role, Step};

/// How long a release stays unanswered after the renewal that it has overtaken. The program lives on,
/// and only its renewer has anything new to print.
const LISTEN: Micros = 300 * MS;
/// After so many denials, replies are slowed, so that a program that spins leaves the cores to others.
const DENIALS: usize = 500;
const BUSY: &[u8] = b"-BUSY Redis is busy running a script.\r\n";

impl Run {
    pub(super) fn has_data(&self, node: usize) -> bool {
        self.play.as_ref().is_some_and(|play| play.profile.data_nodes.contains(&node))
    }
}

impl Link {
    /// An error ends the connection.
    pub(super) async fn on_lock(
        &self,
        received: &Received,
        mut subjects: Vec<Subject>,
    ) -> io::Result<()> {
        let run = Rc::clone(&self.run);
        let Some(play) = &run.play else { return Ok(()) };
        let (index, step) = self.due(play, &subjects);
        let fault = step.map(|step| step.fault);
        subjects[index].1.fault = fault;
        let subject = subjects[index].clone();
        let request = &subject.1;
        self.meet_outage(play, fault).await?;
        if fault == Some(Fault::Refusal) {
            return self.wire.refuse(received, BUSY).await;
        }
        match step {
            Some(step @ Step { fault: Fault::Hold, .. }) => self.hold(play, step, request).await,
            Some(Step { fault: Fault::Late, .. }) => {
                self.wait_for_next_try(play, received, request).await
            }
            Some(Step { fault: Fault::Linger, .. }) => {
                let lock = &play.profile.locks[play.lock];
                let limit = run.now() + lock.ttl.unwrap_or(SECOND).min(4 * SECOND) / 2;
                run.wait(|_, now| run.cast.has_other_tried.get() || now > limit).await;
            }
            Some(Step { fault: Fault::Busy, .. }) => {
                run.state.borrow_mut().busy_nodes.insert(self.node);
            }
            // The rival of another worker's request would take this one's key with it when it leaves.
            Some(Step { fault: Fault::Steal, .. }) => {
                run.wait(|state, _| !state.busy_nodes.contains(&self.node)).await;
            }
            Some(_) | None => {}
        }
        let is_busy = self.change_server(play, fault, received.database, &subject).await?;
        let loses_reply = matches!(fault, Some(Fault::ReplyLoss | Fault::Kill));
        subjects.iter_mut().for_each(|(_, request)| request.is_abandoned = loses_reply);
        let lease_end = run.state.borrow().ledger.latest(&request.key).map(|lease| lease.until);
        let recorded = self.observe(received, subjects).await;
        run.state.borrow_mut().held.remove(&self.id);
        let recorded = recorded?;
        if run.number.get() > Some(0) && request.part == Some((play.lock, Role::Acquire)) {
            run.cast.has_other_tried.set(true);
        }
        if is_busy && run.state.borrow().ledger.has_rival(self.node, &request.key) {
            let mut admin = run.nodes[self.node].admin.lock().await;
            admin.ask_in(received.database, &[b"DEL", &subject.0]).await?;
            run.tap.rival_left(self.node, &subject.0);
        }
        if fault == Some(Fault::Busy) {
            run.state.borrow_mut().busy_nodes.remove(&self.node);
        }
        if fault == Some(Fault::Kill) {
            run.control(Control::Kill);
            run.wait(|_, _| false).await;
        }
        if loses_reply {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        if fault == Some(Fault::ReplyDelay) {
            let until = run.now() + play.profile.locks[play.lock].ttl.unwrap_or(0) + 200 * MS;
            run.wait(|_, now| now >= until).await;
        } else if fault == Some(Fault::SlowReply) {
            // The reply to a renewal is in time while the lease from before lasts.
            let ttl = play.profile.locks[play.lock].ttl.unwrap_or(0);
            let left = lease_end.map(|end| end - run.now()).filter(|left| (0..=ttl).contains(left));
            let until = run.now() + left.unwrap_or(ttl) * SLOW_PERCENT / 100;
            run.wait(|_, now| now >= until).await;
        } else if request.role() == Some(Role::Release) {
            self.overtake(request, &recorded).await;
        } else if run.state.borrow().denials > DENIALS {
            run.sleep_until(run.now() + 5 * MS).await;
        }
        self.answer(&recorded);
        Ok(())
    }

    /// The step that is due, and the index of the subject that it concerns.
    fn due(&self, play: &Play, subjects: &[Subject]) -> (usize, Option<Step>) {
        for (position, (_, request)) in subjects.iter().enumerate() {
            let state = &mut *self.run.state.borrow_mut();
            let Some((index, step)) = state.director.at_request(play, &state.ledger, request)
            else {
                continue;
            };
            let Step { fault, role, .. } = step;
            state.rival_waits |=
                fault == Fault::ReplyDelay || (fault, role) == (Fault::Refusal, Role::Renew);
            let event = Event::Fault {
                step: index,
                lock: play.lock,
                fault,
                role,
                node: Some(self.node),
                key: request.key.clone(),
            };
            state.log.entries.push(Entry { at: self.run.now(), copy: 0, event });
            return (position, Some(step));
        }
        (0, None)
    }

    /// Returns once the request may reach the server.
    async fn meet_outage(&self, play: &Play, fault: Option<Fault>) -> io::Result<()> {
        let run = Rc::clone(&self.run);
        let outage = &run.outages[self.node];
        if fault == Some(Fault::Partition) {
            outage.send_replace(Some(Outage::Silent));
        } else if fault == Some(Fault::Outage) {
            outage.send_replace(Some(Outage::Refuses));
        } else if fault == Some(Fault::Down) {
            outage.send_replace(Some(if run.has_data(self.node) {
                Outage::Resets
            } else {
                Outage::Down
            }));
        } else if fault == Some(Fault::Delay) {
            run.state.borrow_mut().delayed_until = run.now() + delay(play);
        }
        if run.now() < run.state.borrow().delayed_until {
            run.wait(|state, now| now >= state.delayed_until || self.inbox.is_closed.get()).await;
            run.record(Event::GaveUp);
        }
        if self.outage() == Some(Outage::Silent) {
            self.stay_silent(play).await?;
        }
        if self.outage().is_some() || fault == Some(Fault::Reset) {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        Ok(())
    }

    /// Answers nothing until the client gives up.
    pub(super) async fn stay_silent(&self, play: &Play) -> io::Result<()> {
        while !self.inbox.is_closed.get() && !self.run.is_over.get() {
            let next = self.inbox.queue.borrow_mut().pop_front();
            let Some(received) = next else {
                self.run.sleep_until(self.run.now() + 20 * MS).await;
                continue;
            };
            let prefix = format!("{} ", received.signature);
            if play.profile.work.writes.iter().any(|kind| kind.starts_with(&prefix)) {
                self.run.record(Event::WriteBlocked);
            }
        }
        Ok(())
    }

    /// Faults that happen at the server just before the request. Returns whether a rival has come
    /// for this request only.
    async fn change_server(
        &self,
        play: &Play,
        fault: Option<Fault>,
        database: u32,
        (name, request): &Subject,
    ) -> io::Result<bool> {
        let run = &self.run;
        let has_expired = {
            let state = run.state.borrow();
            state.rival_waits
                && play.plan.others == 0
                && state.director.target.as_ref() == Some(&request.key)
                && state
                    .ledger
                    .latest(&request.key)
                    .is_some_and(|lease| lease.has_expired(run.now()))
        };
        let mut admin = run.nodes[self.node].admin.lock().await;
        if matches!(fault, Some(Fault::Amnesia | Fault::Steal)) {
            admin.ask_in(database, &[b"DEL", name]).await?;
        } else if fault == Some(Fault::Scripts) {
            admin.ask(&[b"SCRIPT", b"FLUSH"]).await?;
        }
        if !has_expired && !matches!(fault, Some(Fault::Steal | Fault::Busy)) {
            return Ok(false);
        }
        // Waiters sleep for the TTL that they are told, so a rival who soon leaves has a short one.
        let ttl: &[u8] = if fault == Some(Fault::Busy) { b"300" } else { b"86400000" };
        let rival = &play.profile.locks[play.lock].rival;
        let has_come =
            admin.ask_in(database, &[b"RESTORE", name, ttl, rival]).await? == Value::Okay;
        if has_come {
            run.tap.rival_came(self.node, database, name, fault == Some(Fault::Busy));
            run.state.borrow_mut().ledger.add_rival(self.node, &request.key, database);
            run.record(Event::Rival { node: self.node, key: request.key.clone(), database });
        }
        Ok(has_come && fault == Some(Fault::Busy))
    }

    /// Holds a renewal until the release comes, or until the program clearly waits for it.
    async fn hold(&self, play: &Play, step: Step, request: &Request) {
        let run = &self.run;
        let lock = &play.profile.locks[play.lock];
        let began = run.now();
        let interval = lock.interval.unwrap_or(0);
        let sees_work = lock.has_work() && play.profile.can_attribute(lock);
        let rest = lock
            .longest(|lease| if sees_work { lease.length - lease.last_step } else { lease.quiet });
        // If each renewal is held, the lease must survive that.
        let spare = (lock.ttl.unwrap_or(0) - interval) * 45 / 100;
        let lease = run.state.borrow().ledger.latest(&request.key).map(|lease| lease.until);
        let end = lease.unwrap_or(0) - lock.stall_margin();
        let is_release = |received: &Received| {
            lock.usages.get(&received.signature).is_some_and(|usage| usage.releases)
        };
        run.state.borrow_mut().held.insert(self.id, (self.node, request.key.clone(), false));
        run.wait(|state, now| {
            let since = if sees_work { began.max(state.last_work) } else { began };
            let until = if step.number.is_none() {
                began + interval.min(spare)
            } else {
                // A hold that outlasts the lease causes errors of its own.
                end.clamp(since + rest + 250 * MS, since + rest + SECOND)
            };
            now >= until
                || state.held.get(&self.id).is_some_and(|(.., is_overtaken)| *is_overtaken)
                || self.inbox.queue.borrow().iter().any(is_release)
        })
        .await;
    }

    /// Lets the renewals run that a release has overtaken, and listens before the release is answered.
    async fn overtake(&self, release: &Request, recorded: &[usize]) {
        let run = &self.run;
        let has_run = |index: &usize| {
            let state = run.state.borrow();
            let lock = release
                .part
                .zip(run.play.as_ref())
                .map(|((lock, _), play)| &play.profile.locks[lock]);
            *index < state.log.entries.len()
                && lock.is_some_and(|lock| state.ledger.is_released(lock, release))
        };
        if !recorded.iter().any(has_run) {
            return;
        }
        let mut overtaken = Vec::new();
        for (link, (node, key, is_overtaken)) in &mut run.state.borrow_mut().held {
            if (*node, &*key) == (self.node, &release.key) {
                *is_overtaken = true;
                overtaken.push(*link);
            }
        }
        if overtaken.is_empty() {
            return;
        }
        run.state.borrow_mut().director.has_raced = true;
        run.wait(|state, _| overtaken.iter().all(|link| !state.held.contains_key(link))).await;
        let until = run.now() + LISTEN;
        run.wait(|_, now| now >= until || self.inbox.is_closed.get()).await;
        if self.inbox.is_closed.get() {
            // What a client prints when it gives up on its release is not about the renewal.
            let gave_up = run.now() - 20 * MS;
            run.amend(recorded, |request| request.replied = Some(gave_up));
        }
    }

    /// Holds a request until a later try has succeeded.
    async fn wait_for_next_try(&self, play: &Play, received: &Received, request: &Request) {
        let run = &self.run;
        let lock = &play.profile.locks[play.lock];
        let began = run.now();
        let has_token = lock.usages.get(&received.signature).is_some_and(|usage| usage.has_token);
        run.wait(|state, now| {
            let next = state.ledger.latest(&request.key).filter(|lease| lease.from > began && now > lease.from + 30 * MS);
            let token = || state.tokens.presented(&request.key, received.arguments(), &[]);
            // Other workers may get the lock before the next try.
 now >= began + if self.inbox.is_closed.get() { longest_lateness(play) } else { LATE }
                || next.is_some_and(|lease| lock.contenders < 2 || !has_token || token() == Some(lease.token))
                // The next try waits behind this request.
                || !self.inbox.queue.borrow().is_empty()
        })
        .await;
    }
}
