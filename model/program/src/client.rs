//! A client that competes for the lock, and its way of reading the manual.

use std::sync::Arc;
use std::time::Duration;

use leasehold::testing::Process;
use tokio::time::{MissedTickBehavior, sleep};

use crate::calls::{Library, Lock};
use crate::connection::Connections;
use crate::lifecycle;
use crate::run::Run;

/// How one client reads what the manual leaves open. The seed chooses that once for each client.
pub(crate) struct Habits {
    /// How often a call tries if `calls.retries` names it, and `options.tries` does not apply.
    pub(crate) tries: u64,
    pub(crate) retry_pause: Duration,
    /// A lease counts from before the whole call, and not from the try that succeeded.
    pub(crate) counts_from_first_try: bool,
    /// A renewal that tries again also does so after a refusal.
    pub(crate) retries_refusal: bool,
    /// `late_reply` also applies to renewals.
    pub(crate) renewal_is_a_grant: bool,
    /// A renewal leaves out a node for which the previous one still waits.
    pub(crate) skips_busy_nodes: bool,
    /// The ticker counts from the request for the lock, and not from the start of the renewer.
    pub(crate) ticks_from_request: bool,
    pub(crate) missed_ticks: MissedTickBehavior,
    /// If a tick is due and the flag is set, the tick may win, as in Go's `select`.
    pub(crate) tick_may_beat_flag: bool,
    /// With `cancel = "abandons"`, an `extend` that begins after the cancel still sends its command.
    pub(crate) sends_when_abandoned: bool,
    /// The longest delay before a step of the renewer.
    pub(crate) renewer_delay: Duration,
    /// The longest delay after a step of the stop.
    pub(crate) stop_delay: Duration,
}

impl Habits {
    fn draw(run: &Run) -> Habits {
        use MissedTickBehavior::{Burst, Delay, Skip};
        let (ttl, none) = (run.description.ttl, Duration::ZERO);
        Habits {
            tries: run.random(2..5),
            retry_pause: ttl / 30 + run.up_to(ttl / 15),
            counts_from_first_try: run.one_in(4),
            retries_refusal: run.one_in(2),
            renewal_is_a_grant: run.one_in(2),
            skips_busy_nodes: run.one_in(2),
            ticks_from_request: run.one_in(4),
            missed_ticks: [Burst, Delay, Skip][run.random(0..3) as usize],
            tick_may_beat_flag: run.one_in(2),
            sends_when_abandoned: run.one_in(2),
            renewer_delay: [none, none, ttl / 4, ttl * 3 / 2][run.random(0..4) as usize],
            stop_delay: if run.one_in(4) { ttl / 4 } else { none },
        }
    }
}

pub(crate) async fn compete(run: Arc<Run>, process: Process) {
    let (habits, connections) = (Habits::draw(&run), Connections::new(&run, &process));
    let library = Arc::new(Library { run: Arc::clone(&run), process, habits, connections });
    // About four TTLs of waiting, so that a key without a TTL does not hang the run.
    let mut tries_left = 60;
    let mut leases_left = run.random(1..3);
    while leases_left > 0 && tries_left > 0 {
        if let Some((lock, since)) = Lock::acquire(&library, &mut tries_left).await {
            lifecycle::hold(lock, since, length_of_work(&run)).await;
            leases_left -= 1;
        }
        sleep(library.habits.retry_pause).await;
    }
}

/// Open: how long the work is. Races with the stop need work that ends just as a turn begins.
fn length_of_work(run: &Run) -> Duration {
    let ttl = run.description.ttl;
    match (run.random(0..6), run.description.renew_every) {
        (0, _) => run.up_to(ttl / 10),
        (1 | 2, Some(interval)) => {
            let turn = interval * run.random(1..3) as u32;
            turn + run.up_to(if run.one_in(2) { Duration::from_millis(2) } else { ttl / 20 })
        }
        (3, _) => run.up_to(ttl),
        _ => ttl + run.up_to(ttl * 2),
    }
}
