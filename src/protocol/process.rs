//! The server process behind a node, as far as a client knows it: its identity, whether it may have
//! lost keys, since when it has kept them, and which failed connections to it may still execute
//! commands.

use alloc::vec::Vec;

use super::answer::Answer;
use super::instant::{Instant, Micros, Span};
use super::restart_guard::certain_uptime_s;

const SECOND: Span = 1_000_000;

/// What a server reports about itself. Values are `None` if the user has no permission to read
/// them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ServerIdentity<P> {
    /// The identity of the process (`run_id`).
    pub process: Option<P>,
    /// Its uptime in whole seconds.
    pub uptime_s: Option<i64>,
    /// The client id of this connection, for `CLIENT KILL`.
    pub connection: Option<i64>,
    /// The identity of its data (`master_replid`). It changes when a replica becomes a primary.
    pub data: Option<P>,
    /// Whether it has been a replica before (`master_replid2`). Without replicas, a primary changes
    /// the identity of its data after a while, for no reason that matters here.
    pub was_replica: bool,
}

/// What a new connection reveals about the server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Change {
    /// Whether the server is known to be a different process than before.
    pub new_process: bool,
    /// Why it may have lost keys, other than by a restart.
    pub data_loss: Option<DataLoss>,
}

/// Which held leases are renewed at once on a new connection, to find out whether their keys are still there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recheck {
    /// The server has kept its data.
    None,
    /// Those that are renewed anyway. Others would last longer than their user expects.
    Renewing,
    /// Another client may get their locks now.
    All,
}

/// A sign that a server may have lost keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataLoss {
    /// It says that it started before its predecessor's last answer. So its clock was changed after
    /// its start, or a failover has promoted another server.
    ImpossibleUptime,
    /// Its clock jumped by about this many seconds. After a jump ahead, keys have expired early.
    /// Keys that last longer, after a jump back, do no harm.
    ClockStep(i64),
    /// It has replaced its data by that of another server.
    OtherData,
}

/// The server process behind one node. `P` is the type of its identity. Moments are on the client's
/// clock, in microseconds.
#[derive(Clone, Debug)]
pub struct Process<P> {
    /// The first process has forgotten no lease, however young it is, if it had started by then.
    fresh_until: Option<Micros>,
    hello: ServerIdentity<P>,
    /// When the client asked for that report. The server wrote it between then and `hello_read_at`.
    hello_requested_at: Micros,
    /// When the client read it. That is much later if the client was paused.
    hello_read_at: Micros,
    /// When the client asked for the report that it reads next, if known.
    report_requested_at: Option<Micros>,
    /// When the process behind the last connection answered for the last time.
    last_answer: Option<Micros>,
    /// See [`describe`](Self::describe).
    features: Option<P>,
    /// Whether the process of the next connection looks like that of the last one.
    looks_same: bool,
    intact_since: Micros,
    /// Client ids of failed connections on which a command may still run.
    failed_connections: Vec<i64>,
    /// Whether there are such connections whose id is not known or that the server refused to kill.
    unkillable: bool,
    /// The number of `CLIENT KILL` commands that have not been answered.
    pending_kills: usize,
}

impl<P: PartialEq> Process<P> {
    /// Creates the state before the first connection. The first process counts at once if it is
    /// known to have started by `fresh_until`: the user declares that no lease was lost until then.
    pub fn new(fresh_until: Option<Micros>) -> Process<P> {
        Process {
            fresh_until,
            hello: ServerIdentity {
                process: None,
                uptime_s: None,
                connection: None,
                data: None,
                was_replica: false,
            },
            hello_requested_at: Micros::default(),
            hello_read_at: Micros::default(),
            report_requested_at: None,
            last_answer: None,
            features: None,
            looks_same: false,
            intact_since: Micros(i64::MIN),
            failed_connections: Vec::new(),
            unkillable: false,
            pending_kills: 0,
        }
    }

    /// Whether the server says how long it has been running.
    pub fn reports_uptime(&self) -> bool {
        self.hello.uptime_s.is_some()
    }

    /// The identity of the process, if known.
    pub fn identity(&self) -> Option<&P> {
        self.hello.process.as_ref()
    }

    /// Sets the identity of the process if the server did not report it.
    pub fn identify(&mut self, process: P) {
        self.hello.process.get_or_insert(process);
    }

    /// The latest time at which the process can have started, or lost keys in a way that a new connection shows.
    /// The earliest possible moment if it is fresh.
    pub fn intact_since(&self) -> Micros {
        self.intact_since
    }

    /// Whether commands of failed connections may still run and cannot be stopped with
    /// `CLIENT KILL`.
    pub fn is_unkillable(&self) -> bool {
        self.unkillable
    }

    /// Whether the current connection can be killed after it fails.
    pub fn is_killable(&self) -> bool {
        self.hello.connection.is_some()
    }

    /// Call this when the client is ready. A process that starts later is not fresh, even if it is the
    /// first that this client reaches: its predecessor may have granted leases to others.
    pub fn client_ready(&mut self, now: Micros) {
        self.fresh_until = self.fresh_until.map(|until| until.min(now));
    }

    /// Notes when the client asked for the report that it passes to [`connected`](Self::connected) or
    /// [`data_loss`](Self::data_loss) next. Without it, the report is taken to be instant.
    pub fn report_requested(&mut self, at: Micros) {
        self.report_requested_at = Some(at);
    }

    /// Call this before [`connected`](Self::connected) to recognize a process that reports no identity.
    /// `features` never change in one process, but another may have the same, like a process id.
    /// `is_other` is whether something else shows that the process has changed.
    pub fn describe(&mut self, features: P, is_other: bool) {
        self.looks_same = !is_other && self.features.as_ref() == Some(&features);
        self.features = Some(features);
    }

    /// Call this after [`connected`](Self::connected) has returned `change`. `fails_over` is whether the
    /// client follows Sentinels, so that any connection may lead to another server. `counts_renewals` is whether
    /// a renewal there can count before new locks do.
    pub fn recheck(&self, change: Change, fails_over: bool, counts_renewals: bool) -> Recheck {
        let has_changed = change.new_process || change.data_loss.is_some();
        if !has_changed && self.identity().is_some() {
            Recheck::None
        } else if fails_over || has_changed && counts_renewals {
            Recheck::All
        } else {
            Recheck::Renewing
        }
    }

    /// Whether the process was running when the last connection answered, so that it has not restarted.
    fn is_older_than_last_answer(&self, now: Micros) -> bool {
        let uptime =
            certain_uptime_s(self.hello.uptime_s.unwrap_or(0).max(0)).saturating_mul(SECOND);
        self.last_answer.is_some_and(|last| uptime > now.since(last))
    }

    /// Call this for every new connection, before a command is sent on it.
    pub fn connected(&mut self, now: Micros, hello: ServerIdentity<P>) -> Change {
        let data_loss = self.data_loss(now, &hello);
        let before = core::mem::replace(&mut self.hello, hello);
        self.hello_requested_at = self.report_requested_at.take().unwrap_or(now);
        self.hello_read_at = now;
        let same = match (&before.process, &self.hello.process) {
            (Some(before), Some(now)) => Some(before == now),
            (None, _) | (_, None) => None,
        };
        match same {
            Some(true) => {}
            Some(false) => self.forget_failed_connections(),
            // It may be a different process, where these ids belong to other clients.
            None => {
                self.unkillable |= !self.failed_connections.is_empty();
                self.failed_connections.clear();
            }
        }
        // Without an identity, an uptime that continues the last one rules out a restart. That is enough
        // for the restart guard, but not to kill connections.
        let has_kept_running = core::mem::take(&mut self.looks_same)
            && before.uptime_s.is_some()
            && before.data == self.hello.data
            && data_loss.is_none()
            && self.is_older_than_last_answer(now);
        let data_loss = if same.unwrap_or(has_kept_running) {
            // Otherwise, what was known about the process stays true, whatever its clock shows now.
            if data_loss.is_some_and(|it| !matches!(it, DataLoss::ClockStep(..=0))) {
                self.note_uptime(0, now);
            }
            data_loss
        } else {
            self.apply_restart_guard(now)
        };
        Change { new_process: same == Some(false), data_loss }
    }

    /// Compares what the same process reports now with what it reported on the last connection.
    pub fn data_loss(&self, now: Micros, report: &ServerIdentity<P>) -> Option<DataLoss> {
        let before = &self.hello;
        let has_changed = before.data.is_some() && before.data != report.data;
        if has_changed && report.data.is_some() && report.was_replica {
            return Some(DataLoss::OtherData);
        }
        // Each report was written at some moment between its request and its reading.
        let requested_at = self.report_requested_at.unwrap_or(now);
        let shortest_s = requested_at.since(self.hello_read_at) / SECOND;
        let longest_s = now.since(self.hello_requested_at) / SECOND;
        let reported_s = report.uptime_s?.saturating_sub(before.uptime_s?);
        let elapsed_s = reported_s.max(shortest_s).min(longest_s);
        let step_s = reported_s.saturating_sub(elapsed_s);
        // Both uptimes are rounded to seconds, and clocks that are corrected slowly may differ by
        // one part in a thousand.
        let tolerated_s = 2 + elapsed_s / 1_000;
        (step_s.saturating_abs() > tolerated_s).then_some(DataLoss::ClockStep(step_s))
    }

    fn apply_restart_guard(&mut self, now: Micros) -> Option<DataLoss> {
        // Without an uptime, the server may have started just now.
        let reported_s = self.hello.uptime_s.unwrap_or(0).max(0);
        // A process cannot have started before its predecessor's last answer. If it says so, its
        // clock was changed after its start, or a failover has promoted another server. Either may
        // have lost a lock that was granted a moment ago.
        let uptime = certain_uptime_s(reported_s).saturating_mul(SECOND);
        let is_possible = !self.is_older_than_last_answer(now);
        self.note_uptime(if is_possible { reported_s } else { 0 }, now);
        // A former replica may have been promoted just now.
        let primary_for = if self.hello.was_replica { 0 } else { uptime };
        if self.fresh_until.take().is_some_and(|until| now.since(until) <= primary_for) {
            self.intact_since = Micros(i64::MIN);
        }
        (!is_possible).then_some(DataLoss::ImpossibleUptime)
    }

    fn note_uptime(&mut self, uptime_s: i64, now: Micros) {
        self.intact_since = now.plus(-certain_uptime_s(uptime_s).saturating_mul(SECOND));
    }

    /// Call this when the connection has failed. `last_answer` is when the last reply arrived on it,
    /// and `may_run` whether a `SET` or extend was written to it and not answered.
    pub fn disconnected(&mut self, last_answer: Micros, may_run: bool) {
        self.last_answer = Some(last_answer);
        self.pending_kills = 0;
        match self.hello.connection {
            Some(id) if may_run => self.failed_connections.push(id),
            None if may_run => self.unkillable = true,
            Some(_) | None => {}
        }
    }

    /// Returns the client ids of the failed connections. They must be killed before anything else
    /// is sent on the new connection. If there are none, commands that may still run cannot be
    /// stopped.
    pub fn kill(&mut self) -> &[i64] {
        self.unkillable |= self.failed_connections.is_empty();
        self.pending_kills = self.failed_connections.len();
        &self.failed_connections
    }

    /// Handles the reply to one `CLIENT KILL`. After the last one, returns the result for the
    /// leases.
    pub fn killed(&mut self, answer: Answer) -> Option<Answer> {
        self.pending_kills = self.pending_kills.saturating_sub(1);
        self.unkillable |= answer == Answer::Refused;
        if self.pending_kills > 0 {
            return None;
        }
        self.failed_connections.clear();
        Some(if self.unkillable { Answer::Refused } else { answer })
    }

    /// Call this when no lease has a pending command on a failed connection any more.
    pub fn forget_failed_connections(&mut self) {
        self.failed_connections.clear();
        self.unkillable = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_TTL: Span = 30 * SECOND;

    fn hello(process: char, uptime_s: i64, connection: i64) -> ServerIdentity<char> {
        let (process, uptime_s, data) = (Some(process), Some(uptime_s), Some(process));
        ServerIdentity { process, uptime_s, connection: Some(connection), data, was_replica: false }
    }

    fn new_process(data_loss: Option<DataLoss>) -> Change {
        Change { new_process: true, data_loss }
    }

    #[test]
    fn a_process_counts_when_it_is_older_than_any_lease() {
        let mut node = Process::new(None);
        assert_eq!(node.connected(Micros(0), hello('a', 11, 1)), Change::default());
        assert_eq!(node.intact_since().plus(MAX_TTL), Micros(20 * SECOND));
        assert_eq!(node.connected(Micros(SECOND), hello('b', 0, 1)), new_process(None));
        assert_eq!(node.intact_since().plus(MAX_TTL), Micros(31 * SECOND));
        assert_eq!(node.connected(Micros(5 * SECOND), hello('b', 4, 2)), Change::default());
        assert_eq!(node.intact_since().plus(MAX_TTL), Micros(31 * SECOND));
    }

    /// Connects to the same process twice, 100 seconds apart. Returns what the second connection
    /// reveals, and whether the node is ignored from then on.
    fn reconnect(second: ServerIdentity<char>) -> (Option<DataLoss>, bool) {
        let mut node = Process::new(None);
        node.connected(Micros(0), hello('a', 1_000, 1));
        let change = node.connected(Micros(100 * SECOND), second);
        assert!(!change.new_process);
        assert!(
            node.intact_since().plus(MAX_TTL) <= Micros(0)
                || node.intact_since().plus(MAX_TTL) == Micros(130 * SECOND)
        );
        (change.data_loss, node.intact_since().plus(MAX_TTL) > Micros(0))
    }

    #[test]
    fn after_a_jump_ahead_of_its_clock_a_process_counts_like_a_new_one() {
        for (uptime_s, data_loss, is_ignored) in [
            (1_100, None, false),
            (1_102, None, false),
            (1_103, Some(DataLoss::ClockStep(3)), true),
            (1_097, Some(DataLoss::ClockStep(-3)), false),
        ] {
            assert_eq!(reconnect(hello('a', uptime_s, 2)), (data_loss, is_ignored), "{uptime_s}");
        }
    }

    #[test]
    fn a_process_with_the_data_of_another_server_counts_like_a_new_one() {
        let same = hello('a', 1_100, 2);
        for (was_replica, result) in
            [(true, (Some(DataLoss::OtherData), true)), (false, (None, false))]
        {
            let other = ServerIdentity { data: Some('b'), was_replica, ..same };
            assert_eq!(reconnect(other), result);
        }
        assert_eq!(reconnect(ServerIdentity { data: None, ..same }), (None, false));
        assert_eq!(reconnect(ServerIdentity { was_replica: true, ..same }), (None, false));
    }

    #[test]
    fn a_process_that_claims_to_be_older_than_possible_counts_like_a_new_one() {
        let impossible = Some(DataLoss::ImpossibleUptime);
        for (uptime_s, counts_from_s, data_loss) in
            [(0, 130, None), (11, 120, None), (12, 130, impossible), (86_400, 130, impossible)]
        {
            let mut node = Process::new(None);
            node.connected(Micros(0), hello('a', 86_400, 1));
            node.disconnected(Micros(90 * SECOND), false);
            let change = node.connected(Micros(100 * SECOND), hello('b', uptime_s, 1));
            assert_eq!(change, new_process(data_loss));
            assert_eq!(
                node.intact_since().plus(MAX_TTL),
                Micros(counts_from_s * SECOND),
                "{uptime_s}"
            );
        }
    }

    #[test]
    fn without_an_identity_a_process_counts_on_only_if_everything_fits() {
        let report = |data, uptime_s| ServerIdentity { process: None, ..hello(data, uptime_s, 1) };
        for (second, features, is_other, last_answer_s, counts) in [
            (report('a', 10), 'p', false, 9, true),
            (report('a', 10), 'q', false, 9, false),
            (report('a', 10), 'p', true, 9, false),
            (report('b', 10), 'p', false, 9, false),
            (report('a', 20), 'p', false, 9, false),
            (report('a', 0), 'p', false, 9, false),
            // It may have restarted right after the first connection.
            (report('a', 10), 'p', false, 0, false),
        ] {
            let mut node = Process::new(Some(Micros(0)));
            node.describe('p', false);
            node.connected(Micros(0), report('a', 0));
            node.disconnected(Micros(last_answer_s * SECOND), true);
            node.describe(features, is_other);
            node.connected(Micros(10 * SECOND), second);
            assert_eq!(
                node.intact_since().plus(MAX_TTL) <= Micros(0),
                counts,
                "{second:?} {features} {is_other}"
            );
            assert!(node.kill().is_empty());
        }
    }

    #[test]
    fn only_the_first_process_of_a_fresh_server_counts_at_once() {
        let mut node = Process::new(Some(Micros(0)));
        node.connected(Micros(0), hello('a', 1, 1));
        assert!(node.intact_since().plus(MAX_TTL) <= Micros(0));
        node.connected(Micros(SECOND), hello('b', 0, 1));
        assert_eq!(node.intact_since().plus(MAX_TTL), Micros(31 * SECOND));
    }

    #[test]
    fn a_process_is_fresh_only_if_it_was_the_primary_when_the_client_was_ready() {
        for (uptime_s, was_replica, is_fresh) in
            [(4, false, true), (3, false, false), (4, true, false)]
        {
            let mut node = Process::new(Some(Micros(5 * SECOND)));
            node.client_ready(Micros(SECOND));
            let report = ServerIdentity { was_replica, ..hello('a', uptime_s, 1) };
            node.connected(Micros(4 * SECOND), report);
            assert_eq!(node.intact_since().plus(MAX_TTL) <= Micros(0), is_fresh, "{report:?}");
        }
    }

    #[test]
    fn a_clock_step_is_what_slow_reports_cannot_explain() {
        let mut node = Process::new(None);
        node.report_requested(Micros(0));
        node.connected(Micros(4 * SECOND), hello('a', 0, 1));
        node.report_requested(Micros(100 * SECOND));
        // The reports are 96 to 105 seconds apart.
        for (uptime_s, step_s) in [(93, Some(-3)), (94, None), (107, None), (108, Some(3))] {
            let data_loss = node.data_loss(Micros(105 * SECOND), &hello('a', uptime_s, 2));
            assert_eq!(data_loss, step_s.map(DataLoss::ClockStep), "{uptime_s}");
        }
    }

    #[test]
    fn failed_connections_are_killed_and_forgotten_after_the_last_reply() {
        let mut node = Process::new(None);
        node.connected(Micros(0), hello('a', 0, 7));
        node.disconnected(Micros(0), true);
        node.connected(Micros(0), hello('a', 0, 8));
        node.disconnected(Micros(0), true);
        node.connected(Micros(0), hello('a', 0, 9));
        assert_eq!(node.kill(), [7, 8]);
        assert_eq!(node.killed(Answer::Done), None);
        assert_eq!(node.killed(Answer::Missing), Some(Answer::Missing));
        assert!(!node.is_unkillable());
    }

    #[test]
    fn a_refused_or_impossible_kill_is_remembered_until_the_process_ends() {
        let mut node = Process::new(None);
        node.connected(Micros(0), hello('a', 0, 7));
        node.disconnected(Micros(0), true);
        node.connected(Micros(0), hello('a', 0, 8));
        assert_eq!(node.kill(), [7]);
        assert_eq!(node.killed(Answer::Refused), Some(Answer::Refused));
        assert!(node.is_unkillable());
        node.connected(Micros(0), hello('b', 0, 1));
        assert!(!node.is_unkillable());

        let without_id = ServerIdentity { connection: None, ..hello('b', 0, 0) };
        node.connected(Micros(0), without_id);
        node.disconnected(Micros(0), true);
        node.connected(Micros(0), without_id);
        assert_eq!(node.kill(), [0_i64; 0]);
        assert!(node.is_unkillable());
    }
}
