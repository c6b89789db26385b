//! The runtime under a scheduler that knows neither plans nor locks.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use leasehold_test_servers::Program;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::LocalSet;

use super::handle::CopyHandle;
use super::{KEPT_LINES, MAX_EVENTS, Runtime, Servers};
use crate::log::{End, Event, Events, NEVER};
use crate::profile::Profile;
use crate::profile::play::Play;
use crate::scheduler::{Decision, Message, Order, Point, RunState, Scheduler};
use crate::{Harness, Plan};

/// Holds the first copy's message at this point. Only then does the second copy run, until it has printed a line.
struct HoldFirst {
    point: Point,
    is_holding: bool,
}

impl Scheduler for HoldFirst {
    fn decide(&mut self, message: &Message<'_>, run: &mut RunState) -> Decision {
        match (message.copy, message.point) {
            (0, Point::Arrival) => Decision::Intercept,
            (0, point) if point == self.point && run.log.lines().next().is_none() => {
                self.is_holding = true;
                Decision::Hold(run.soon())
            }
            (1, _) if !self.is_holding => Decision::Hold(run.soon()),
            _ => Decision::Deliver,
        }
    }

    fn tick(&mut self, _: &mut RunState, _: bool) -> Option<End> {
        None
    }
}

/// Increments a counter, and prints the reply.
async fn count(mut copy: CopyHandle) {
    let mut stream = TcpStream::connect(copy.endpoints().redis[0]).await.unwrap();
    stream.write_all(b"INCR counter\r\n").await.unwrap();
    let mut reply = [0; 4];
    stream.read_exact(&mut reply).await.unwrap();
    copy.output(&reply);
}

fn one_server() -> Servers {
    let executable = Program::Redis.path().unwrap().expect("install redis-server").to_owned();
    Servers { executable, count: 1, port: 0, backends: Vec::new() }
}

pub(super) fn order() -> Order {
    let play = Some(Play::new(&Profile::default(), 0, Plan::together(&[])));
    Order {
        play,
        length: None,
        timeout: NEVER,
        keeps_traffic: false,
        is_first: false,
        timeout_grows: false,
        pose: None,
        harness: Harness::default(),
    }
}

/// What two copies print, in the order of the log.
async fn lines_with_hold_at(point: Point) -> Vec<String> {
    let order = order();
    let scheduler = Box::new(HoldFirst { point, is_holding: false });
    let mut runtime = Runtime::start(&one_server(), &order).await.unwrap();
    let mut copies = runtime.begin(&order).await.unwrap();
    runtime.driver.scheduler.replace(scheduler);
    let both = async { tokio::join!(count(copies.remove(0)), count(copies.remove(0))) };
    tokio::time::timeout(Duration::from_secs(60), both).await.expect("a message is held for ever");
    let entries = runtime.finish().await.entries.into_iter();
    entries
        .filter_map(|entry| Some(format!("copy {}{}", entry.copy, entry.event.line()?)))
        .collect()
}

#[tokio::test]
async fn a_request_or_a_reply_of_one_copy_waits_while_the_other_runs() {
    let tasks = LocalSet::new();
    assert_eq!(tasks.run_until(lines_with_hold_at(Point::Sending)).await, ["copy 1:1", "copy 0:2"]);
    assert_eq!(tasks.run_until(lines_with_hold_at(Point::Reply)).await, ["copy 1:2", "copy 0:1"]);
}

#[tokio::test]
async fn a_run_that_is_too_long_hands_over_only_its_first_and_last_lines() {
    let order = Order { play: None, ..order() };
    let run = async {
        let mut runtime = Runtime::start(&one_server(), &order).await.unwrap();
        let mut copy = runtime.begin(&order).await.unwrap().remove(0);
        (0..=MAX_EVENTS).for_each(|number| _ = copy.proxy.record(Event::Line(number.to_string())));
        while !matches!(copy.control().await, crate::Control::End) {}
        runtime.finish().await
    };
    let log = LocalSet::new().run_until(run).await;
    let lines = Vec::from_iter(log.lines().map(|(_, line)| line));
    assert_eq!((log.end, lines.len()), (End::TooLong, 2 * KEPT_LINES));
    assert_eq!([lines[0], lines[lines.len() - 1]], ["0", &MAX_EVENTS.to_string()]);
}

#[tokio::test]
async fn a_line_that_nobody_has_read_yet_is_logged_before_the_next_request() {
    let run = async {
        let mut runtime = Runtime::start(&one_server(), &order()).await.unwrap();
        let copy = runtime.begin(&order()).await.unwrap().remove(0);
        runtime
            .driver
            .scheduler
            .replace(Box::new(HoldFirst { point: Point::Reply, is_holding: false }));
        copy.proxy.logs_calls.set(true);
        let unread = Cell::new(Some(copy.for_output()));
        let read: Rc<dyn Fn()> =
            Rc::new(move || unread.take().iter_mut().for_each(|it| it.output(b"before\n")));
        copy.before_each_request(&read);
        tokio::time::timeout(Duration::from_secs(60), count(copy))
            .await
            .expect("the line was never read");
        runtime.finish().await
    };
    let log = LocalSet::new().run_until(run).await;
    let events = log
        .entries
        .iter()
        .filter_map(|it| it.event.line().or(it.event.call().map(|call| call.verb())));
    assert_eq!(Vec::from_iter(events), ["before", "INCR", ":1"]);
}
