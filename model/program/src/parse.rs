//! Reads a description, with the defaults of the manual.

use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use toml::{Table, Value};

use crate::NotCompared;

/// Declares the words that a field can have.
macro_rules! words {
    ($($name:ident { $($word:ident),* })*) => {$(
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub(crate) enum $name { $($word),* }
    )*};
}

words! {
    Library { Custom }
    Fault { Pause, Reset, Resend }
    Token { Unique, Constant }
    Acquire { SetNxPx, SetnxThenExpire }
    Renewal { Compare, AcquireAgain, Expire }
    Release { Compare, GetThenDel, Del }
    Cancel { Waits, Abandons }
    RenewerStep { Extend, CheckFlag, Sleep, Wait, CheckDeadline, TakeMutex, DropMutex }
    StopStep { TakeMutex, DropMutex, Cancel, Sleep, Join, Release }
    WorkEnds { AtExpiry, OnFailure, Never }
    Reaction { Continue, Quit, Stop }
    Connection { Pool, Single }
    OnDisconnect { Resend, Fail, Either }
    WaitsFor { Majority, All }
    TiedVote { Fails, Hangs }
    Retries { None, Acquire, Renewal, Both }
    Cleanup { None, LastTry, EachTry }
    LateReply { Accepted, Rejected }
    RenewalReleases { Never, OnFailure, OnError }
    ReportsLoss { Always, UntilStop, Never }
    WorkDuringRenewal { Runs, Waits }
    OnCancel { KeepsRenewing, LeavesKey, Releases }
}

/// The fields have the names of the manual. A duration of `None` is "never".
#[derive(Debug)]
pub(crate) struct Description {
    pub(crate) nodes: usize,
    pub(crate) ttl: Duration,
    pub(crate) renew_every: Option<Duration>,
    pub(crate) margin: Duration,
    pub(crate) command_timeout: Option<Duration>,
    pub(crate) acquire_timeout: Option<Duration>,
    pub(crate) pauses: bool,
    pub(crate) options: Options,
    pub(crate) lifecycle: Lifecycle,
    pub(crate) calls: Calls,
}

#[derive(Debug)]
pub(crate) struct Options {
    pub(crate) tries: Option<u64>,
    pub(crate) token: Token,
    pub(crate) acquire: Acquire,
    pub(crate) renewal: Renewal,
    pub(crate) release: Release,
    pub(crate) cancel: Cancel,
}

#[derive(Debug)]
pub(crate) struct Lifecycle {
    pub(crate) renewer: Vec<RenewerStep>,
    pub(crate) stop: Vec<StopStep>,
    pub(crate) sleep: Duration,
    pub(crate) work_ends: WorkEnds,
    pub(crate) on_failure: Reaction,
    pub(crate) on_error: Reaction,
    /// The first pause after an error, and the longest.
    pub(crate) backoff: Option<(Duration, Duration)>,
    pub(crate) stop_ends_backoff: bool,
}

#[derive(Debug)]
pub(crate) struct Calls {
    pub(crate) connection: Connection,
    /// Includes what `faults` adds.
    pub(crate) on_disconnect: OnDisconnect,
    pub(crate) acquire_waits_for: WaitsFor,
    pub(crate) renewal_waits_for: WaitsFor,
    pub(crate) tied_vote: TiedVote,
    pub(crate) retries: Retries,
    pub(crate) cleanup: Cleanup,
    pub(crate) late_reply: LateReply,
    pub(crate) renewal_releases: RenewalReleases,
    pub(crate) reports_loss: ReportsLoss,
    pub(crate) work_during_renewal: WorkDuringRenewal,
}

impl Description {
    /// Whether so many nodes are more than half.
    pub(crate) fn is_majority(&self, count: usize) -> bool {
        count > self.nodes / 2
    }

    /// Whether the other nodes are too few for a majority, if so many are against.
    pub(crate) fn rules_out_majority(&self, count: usize) -> bool {
        count >= self.nodes.div_ceil(2)
    }

    /// For how long a client relies on a request that was granted.
    pub(crate) fn validity(&self) -> Duration {
        self.ttl - self.margin
    }

    /// The unit in which the length of a run is bounded.
    pub(crate) fn longest_wait(&self) -> Duration {
        let backoff = self.lifecycle.backoff.map(|(_, longest)| longest);
        self.ttl.max(self.lifecycle.sleep).max(self.renew_every.max(backoff).unwrap_or_default())
    }
}

type Parsed<T> = Result<T, NotCompared>;

fn require(holds: bool, otherwise: &str) -> Parsed<()> {
    if holds { Ok(()) } else { Err(NotCompared(otherwise.to_owned())) }
}

/// A table whose fields are taken out one by one, so that those which remain are unknown.
struct Fields {
    prefix: String,
    table: Table,
}

impl Fields {
    fn refuse(&self, name: &str, reason: impl ToString) -> NotCompared {
        NotCompared(format!("{}{name}: {}", self.prefix, reason.to_string().trim()))
    }

    fn take<T: DeserializeOwned>(&mut self, name: &str) -> Parsed<Option<T>> {
        let value = self.table.remove(name).map(Value::try_into).transpose();
        value.map_err(|error| self.refuse(name, error))
    }

    fn or<T: DeserializeOwned>(&mut self, name: &str, default: T) -> Parsed<T> {
        Ok(self.take(name)?.unwrap_or(default))
    }

    fn table(&mut self, name: &str) -> Parsed<Fields> {
        Ok(Fields { prefix: format!("{name}."), table: self.or(name, Table::new())? })
    }

    fn duration(&mut self, name: &str) -> Parsed<Option<Duration>> {
        let duration = self.take::<String>(name)?.map(|text| humantime::parse_duration(&text));
        duration.transpose().map_err(|error| self.refuse(name, error))
    }

    fn or_never(&mut self, name: &str, default: Option<Duration>) -> Parsed<Option<Duration>> {
        if self.table.get(name).and_then(Value::as_str) == Some("never") {
            self.table.remove(name);
            return Ok(None);
        }
        Ok(self.duration(name)?.or(default))
    }

    fn finish(self, ignored: &[&str]) -> Parsed<()> {
        let unknown = self.table.keys().find(|name| !ignored.contains(&name.as_str()));
        unknown.map_or(Ok(()), |name| Err(self.refuse(name, "the program has no such field")))
    }
}

pub(crate) fn description(text: &str) -> Parsed<Description> {
    let table = toml::from_str(text).map_err(|error| NotCompared(error.to_string()))?;
    let mut file = Fields { prefix: String::new(), table };
    require(file.take::<Library>("library")?.is_some(), "library is missing")?;
    let ttl = file.duration("ttl")?.ok_or_else(|| file.refuse("ttl", "missing"))?;
    let renew_every = file.or_never("renew_every", Some(ttl / 3))?;
    let faults: Vec<Fault> = file.or("faults", Vec::new())?;
    let (mut timeouts, mut clocks) = (file.table("timeouts")?, file.table("clocks")?);
    let command_timeout = timeouts.or_never("command", None)?;
    let it = Description {
        nodes: file.or("nodes", 1)?,
        ttl,
        renew_every,
        margin: clocks.duration("margin")?.unwrap_or_default(),
        command_timeout,
        acquire_timeout: timeouts.or_never("acquire", command_timeout)?,
        pauses: faults.contains(&Fault::Pause),
        options: options(file.table("options")?)?,
        lifecycle: lifecycle(&mut file, renew_every.unwrap_or(ttl / 3))?,
        calls: calls(file.table("calls")?, &faults)?,
    };
    timeouts.finish(&[])?;
    clocks.finish(&[])?;
    file.finish(&["version", "assumed", "not_observed", "found", "properties"])?;

    require((1..=3).contains(&it.nodes), "nodes: only 1 to 3")?;
    require(ttl.subsec_nanos() % 1_000_000 == 0, "ttl: only whole milliseconds")?;
    require(it.margin < ttl, "clocks.margin leaves nothing of the ttl")?;
    require(renew_every != Some(Duration::ZERO), "renew_every is zero")?;
    require(it.options.tries != Some(0), "options.tries is zero")?;
    require(
        it.calls.work_during_renewal == WorkDuringRenewal::Runs
            || it.lifecycle.work_ends == WorkEnds::OnFailure,
        "calls.work_during_renewal contradicts lifecycle.work_ends",
    )?;
    Ok(it)
}

fn options(mut fields: Fields) -> Parsed<Options> {
    let options = Options {
        tries: fields.take("tries")?,
        token: fields.or("token", Token::Constant)?,
        acquire: fields.or("acquire", Acquire::SetnxThenExpire)?,
        renewal: fields.or("renewal", Renewal::Expire)?,
        release: fields.or("release", Release::Del)?,
        cancel: fields.or("cancel", Cancel::Abandons)?,
    };
    fields.finish(&[]).map(|()| options)
}

fn lifecycle(file: &mut Fields, interval: Duration) -> Parsed<Lifecycle> {
    if let Some(Value::String(name)) = file.table.get("lifecycle") {
        let steps = match name.as_str() {
            "detached" => "",
            "sleep" => "stop = ['cancel', 'sleep', 'release']",
            "double_check" => "renewer = ['check_flag', 'extend']",
            _ => return Err(file.refuse("lifecycle", "unknown name")),
        };
        // A name has no room for `work_ends`, and `check` then assumes no work after the expiry.
        let table = toml::from_str(&format!("work_ends = 'at_expiry'\n{steps}"));
        let table = table.map_err(|error| file.refuse("lifecycle", error))?;
        file.table.insert("lifecycle".to_owned(), Value::Table(table));
    }
    let mut fields = file.table("lifecycle")?;
    let work_ends = fields.take("work_ends")?;
    let work_ends = work_ends.ok_or_else(|| fields.refuse("work_ends", "missing"))?;
    // Work can only end at a failure that it is told of.
    let must_tell = work_ends == WorkEnds::OnFailure;
    let on_failure =
        fields.or("on_failure", if must_tell { Reaction::Stop } else { Reaction::Continue })?;
    let (backoff, max_backoff) = (fields.duration("backoff")?, fields.duration("max_backoff")?);
    let it = Lifecycle {
        renewer: fields.or("renewer", vec![RenewerStep::Extend])?,
        stop: fields.or("stop", vec![StopStep::Cancel, StopStep::Release])?,
        sleep: fields.duration("sleep")?.unwrap_or(interval),
        work_ends,
        on_failure,
        on_error: fields.or("on_error", on_failure)?,
        backoff: backoff.map(|first| (first, max_backoff.unwrap_or(first))),
        stop_ends_backoff: fields.or("stop_ends_backoff", false)?,
    };
    fields.finish(&[])?;

    require(!must_tell || on_failure == Reaction::Stop, "on_failure contradicts work_ends")?;
    require(max_backoff.is_none() || backoff.is_some(), "max_backoff needs backoff")?;
    require(it.backoff.is_none_or(|(first, max)| first <= max), "backoff exceeds max_backoff")?;
    require(
        work_ends == WorkEnds::AtExpiry || !it.renewer.contains(&RenewerStep::CheckDeadline),
        "check_deadline contradicts work_ends",
    )?;
    let is_wait = |step: &RenewerStep| matches!(step, RenewerStep::Sleep | RenewerStep::Wait);
    require(!it.renewer.iter().skip(1).any(is_wait), "renewer: sleep or wait is not first")?;
    require(
        is_paired(&it.renewer, [RenewerStep::TakeMutex, RenewerStep::DropMutex])
            && is_paired(&it.stop, [StopStep::TakeMutex, StopStep::DropMutex]),
        "take_mutex and drop_mutex are not in pairs",
    )?;
    Ok(it)
}

fn is_paired<Step: Copy + PartialEq>(steps: &[Step], pair: [Step; 2]) -> bool {
    let uses: Vec<Step> = steps.iter().copied().filter(|step| pair.contains(step)).collect();
    uses.chunks(2).all(|chunk| chunk == pair)
}

fn calls(mut fields: Fields, faults: &[Fault]) -> Parsed<Calls> {
    let renewal_releases = fields.or("renewal_releases", RenewalReleases::Never)?;
    // The manual adds `reset` to every lock whose renewal can release it.
    let resets = faults.contains(&Fault::Reset) || renewal_releases != RenewalReleases::Never;
    let on_disconnect = match fields.or("on_disconnect", OnDisconnect::Resend)? {
        OnDisconnect::Resend if resets => OnDisconnect::Either,
        OnDisconnect::Fail if faults.contains(&Fault::Resend) => OnDisconnect::Either,
        own @ (OnDisconnect::Resend | OnDisconnect::Fail | OnDisconnect::Either) => own,
    };
    // `on_cancel` only matters with `cancelled_acquisition`, a fault that the program does not have.
    fields.take::<OnCancel>("on_cancel")?;
    let calls = Calls {
        connection: fields.or("connection", Connection::Pool)?,
        on_disconnect,
        acquire_waits_for: fields.or("acquire_waits_for", WaitsFor::Majority)?,
        renewal_waits_for: fields.or("renewal_waits_for", WaitsFor::All)?,
        tied_vote: fields.or("tied_vote", TiedVote::Fails)?,
        retries: fields.or("retries", Retries::None)?,
        cleanup: fields.or("cleanup", Cleanup::None)?,
        late_reply: fields.or("late_reply", LateReply::Accepted)?,
        renewal_releases,
        reports_loss: fields.or("reports_loss", ReportsLoss::Always)?,
        work_during_renewal: fields.or("work_during_renewal", WorkDuringRenewal::Runs)?,
    };
    fields.finish(&["error"]).map(|()| calls)
}
