//! The law of resting: whichever part of a scheduler waits for a time is called at that time.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use proptest::prelude::*;
use tokio::task::{LocalSet, spawn_local};

use super::{Driver, TICK};
use crate::log::{End, Event, Micros, SECOND};
use crate::runtime::tests::order;
use crate::scheduler::{RunState, Scheduler};

/// Times that one part of a scheduler waits for, and how late it has learnt of those that have come.
#[derive(Default)]
struct Alarms {
    times: Vec<Micros>,
    delays: Vec<Micros>,
}

impl Alarms {
    fn new(times: Vec<Micros>) -> Rc<RefCell<Alarms>> {
        Rc::new(RefCell::new(Alarms { times, delays: Vec::new() }))
    }

    /// Returns whether any time is still to come.
    fn poll(&mut self, run: &RunState) -> bool {
        let due = self.times.extract_if(.., |time| !run.is_before(*time));
        self.delays.extend(due.map(|time| run.now() - time));
        !self.times.is_empty()
    }
}

struct Waiting {
    in_tick: Rc<RefCell<Alarms>>,
    in_wake: Rc<RefCell<Alarms>>,
    ticks: Rc<RefCell<usize>>,
}

const LENGTH: Micros = 15 * SECOND;
/// So long after an event, or after a time of its tick, the scheduler has something to do.
const FOLLOW_UP: Micros = SECOND;

impl Scheduler for Waiting {
    fn wake(&mut self, run: &mut RunState) {
        if self.in_wake.borrow_mut().poll(run) {
            run.wake_at(run.soon());
        }
    }

    fn tick(&mut self, run: &mut RunState, _: bool) -> Option<End> {
        *self.ticks.borrow_mut() += 1;
        let mut in_tick = self.in_tick.borrow_mut();
        let before = in_tick.times.len();
        in_tick.poll(run);
        if in_tick.times.len() < before {
            self.in_wake.borrow_mut().times.push(run.now() + FOLLOW_UP);
            run.wake_at(run.now());
        }
        run.is_past(LENGTH).then_some(End::Decided)
    }
}

/// Polls as a connection does whose message is held.
async fn hold(driver: Rc<Driver>, alarms: Rc<RefCell<Alarms>>) {
    while let Some(at) = driver.update(|_, run| alarms.borrow_mut().poll(run).then(|| run.soon())) {
        driver.poll_at(at).await;
    }
}

/// Logs two events with a gap. The scheduler reacts to the second as it does when it injects a pause.
async fn happen(driver: Rc<Driver>, (at, gap): (Micros, Micros), in_wake: Rc<RefCell<Alarms>>) {
    driver.sleep_until(at).await;
    driver.update(|_, run| run.record(0, Event::Connected));
    driver.sleep_until(at + gap).await;
    driver.update(|_, run| {
        run.record(0, Event::Connected);
        in_wake.borrow_mut().times.push(run.now() + FOLLOW_UP);
        run.wake_at(run.now());
    });
}

/// Lets the clock leap, as it does when a thread computes. Several timers then fire at once.
async fn compute(steps: Vec<(u64, u64)>) {
    for (idle, busy) in steps.into_iter().cycle() {
        tokio::time::sleep(Duration::from_millis(idle)).await;
        tokio::time::advance(Duration::from_millis(busy)).await;
    }
}

fn times() -> impl Strategy<Value = Vec<Micros>> {
    prop::collection::vec(1..4 * SECOND, 0..4)
}

proptest! {
    #[test]
    fn a_resting_run_misses_no_deadline(
        in_tick in times(),
        in_wake in times(),
        in_hold in times(),
        events in prop::collection::vec((0..10 * SECOND, TICK / 2..3 * TICK / 2), 0..4),
        steps in prop::collection::vec((1..20_u64, 0..8_u64), 1..5),
    ) {
        let alarms = [in_tick, in_wake, in_hold].map(Alarms::new);
        let [in_tick, in_wake, in_hold] = alarms.clone();
        let ticks = Rc::default();
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_time().start_paused(true).build().unwrap();
        LocalSet::new().block_on(&runtime, async {
            let driver = Rc::new(Driver::new(1, 0, Vec::new()));
            driver.began.set(tokio::time::sleep(Duration::ZERO).deadline());
            for event in events {
                spawn_local(happen(Rc::clone(&driver), event, Rc::clone(&in_wake)));
            }
            driver.scheduler.replace(Box::new(Waiting { in_tick, in_wake, ticks: Rc::clone(&ticks) }));
            driver.update(|_, run| run.wake_at(0));
            spawn_local(hold(Rc::clone(&driver), in_hold));
            spawn_local(compute(steps));
            spawn_local(driver.tick(order(), true)).await.unwrap();
        });

        for alarms in alarms {
            let Alarms { times, delays } = alarms.take();
            prop_assert!(times.is_empty(), "never called at {times:?}");
            prop_assert!(delays.iter().all(|delay| *delay <= 2 * TICK), "late by {delays:?}");
        }
        prop_assert!(*ticks.borrow() < (LENGTH / TICK / 5) as usize, "the run has hardly rested");
    }
}
