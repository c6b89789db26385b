//! Plans: which faults happen at which points of a run. And the file in which a finding saves one.
//!
//! The other files have the rest of what a test is told: the hazards to look for, and what surrounds the program.

pub(crate) mod harness;
pub(crate) mod hazard;
pub(crate) mod pose;
pub(crate) mod table;
pub(crate) mod trigger;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use strum::{EnumMessage, IntoStaticStr, VariantArray};

use crate::log::{Micros, SECOND};
use crate::schedule::file::Table;
use crate::{Harness, Hazard, MAX_COPIES, MAX_NODES, MAX_SCHEDULED_COPIES, Schedule};

/// The version of the plan files that are written. All earlier ones are read.
const VERSION: i64 = 6;
const MAX_STEPS: usize = 20;
/// How much of what is left of a lease [`Fault::SlowReply`] takes.
pub(crate) const SLOW_PERCENT: i64 = 60;
/// How long [`Fault::ShortOutage`] lasts: about as long as a restart of the server.
pub(crate) const SHORT_OUTAGE: Micros = 2 * SECOND;

/// What happens at a point.
///
/// Timelines quote the line that documents a variant.
#[derive(EnumMessage, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Fault {
    /// the key passes to a rival
    Steal,
    /// a rival holds the lock for a moment
    Busy,
    /// the server loses the key
    Amnesia,
    /// the server forgets its scripts
    Scripts,
    /// the server answers with an error
    Refusal,
    /// the request is lost with its connection
    Reset,
    /// the request runs, but its reply is lost with the connection
    ReplyLoss,
    /// the reply is delayed until the lease has ended
    ReplyDelay,
    /// the request is delayed until the release
    Hold,
    /// the request is delayed until the next try has succeeded
    Late,
    /// all requests on locks are delayed for a moment
    Delay,
    /// requests on locks get no answer from now on
    Partition,
    /// the server is down from now on
    Down,
    /// the program is killed
    Kill,
    /// the program is paused until its lease has ended
    Pause,
    /// the program is paused until its lease has nearly ended
    Stall,
    /// the program is paused until a renewal is due
    ShortStall,
    /// the reply is slow, but comes before the lease ends
    SlowReply,
    /// the server refuses all connections from now on
    Outage,
    /// the server refuses all connections until the lease has ended
    Blackout,
    /// the program gets SIGTERM, as in a deployment
    Term,
    /// all its requests are a little slow from now on
    Lag,
    /// the request is delayed until another copy has tried to get the lock
    Linger,
    /// the server refuses all connections for two seconds
    ShortOutage,
    /// the request is delayed for so long that its caller may give up
    Overdue,
    /// the reply is slow, but comes before the program gives up
    JustInTime,
    /// the request is delayed until the release, even beyond the lease
    LongHold,
}

/// What a request does to a lock. A step of work and the start are no requests, but also points for faults.
///
/// Timelines quote the line that documents a variant.
#[derive(EnumMessage, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Role {
    /// acquisition
    Acquire,
    /// first TTL
    Arm,
    /// renewal
    Renew,
    /// read
    Check,
    /// release
    Release,
    /// clean-up of a failed try
    Cleanup,
    /// deletion by a test's fixture
    Fixture,
    /// request
    Other,
    /// step of work
    Work,
    /// start
    Start,
}

/// The fault or role with this word. An error says that the word is not `what`.
fn parse_word<T>(word: &str, what: &str) -> Result<T, String>
where
    T: VariantArray + Copy + Into<&'static str>,
{
    let words: Vec<&str> = T::VARIANTS.iter().map(|&known| known.into()).collect();
    match words.iter().position(|known| known.eq_ignore_ascii_case(word)) {
        Some(index) => Ok(T::VARIANTS[index]),
        None => Err(format!("{word:?} is not {what}; choose one of {}", words.join(", "))),
    }
}

impl Role {
    /// The word in a plan.
    pub fn word(self) -> &'static str {
        self.into()
    }

    /// The words in a timeline.
    pub fn text(self) -> &'static str {
        self.get_documentation().unwrap_or_default()
    }
}

impl Fault {
    /// The word in a plan.
    pub fn word(self) -> &'static str {
        self.into()
    }

    /// The words in a timeline.
    pub fn text(self) -> &'static str {
        self.get_documentation().unwrap_or_default()
    }

    /// Whether the fault stops the program's processes for a time. These happen at a step of work.
    pub(crate) fn pauses(self) -> bool {
        matches!(self, Fault::Pause | Fault::Stall | Fault::ShortStall)
    }

    /// Whether the fault keeps a holder from its servers until its lease has ended.
    pub(crate) fn cuts_off(self) -> bool {
        matches!(
            self,
            Fault::Pause | Fault::Blackout | Fault::Partition | Fault::Outage | Fault::Kill
        )
    }

    /// The points that the fault is limited to, in words, unless `role` is one of them.
    fn misplaced_at(self, role: Role) -> Option<&'static str> {
        let (fits, points) = if self.pauses() || matches!(self, Fault::Term | Fault::Blackout) {
            (role == Role::Work, "work")
        } else if self == Fault::Lag {
            (role == Role::Start, "start")
        } else if matches!(self, Fault::Kill | Fault::Partition) {
            (role != Role::Start, "work or a request")
        } else {
            let is_request = !matches!(role, Role::Work | Role::Start);
            (is_request || self == Fault::Outage, "a request, such as acquire")
        };
        (!fits).then_some(points)
    }
}

/// One line of a plan, such as `steal renew#1`, `down acquire#1 n0` or `reset acquire#1 c2`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Step {
    pub fault: Fault,
    /// The fault happens at a request with this role.
    pub role: Role,
    /// At which of them, counted from 1 for each server since the step before. `None`: at each.
    pub number: Option<u32>,
    /// At which servers, as a bit for each. Without any: at all.
    pub(crate) nodes: u16,
    /// To which copy, counted from 0. Its text counts from `c1`.
    pub(crate) copy: usize,
}

impl Step {
    /// The fault at the first request with this role, on all servers.
    pub fn first(fault: Fault, role: Role) -> Step {
        Step { fault, role, number: Some(1), nodes: 0, copy: 0 }
    }

    /// This fault for another copy.
    pub(crate) fn of(self, copy: usize) -> Step {
        Step { copy, ..self }
    }

    /// This fault at these servers only.
    pub fn at(self, nodes: impl IntoIterator<Item = usize>) -> Step {
        Step { nodes: nodes.into_iter().fold(0, |bits, node| bits | 1 << node), ..self }
    }

    pub(crate) fn is_at(&self, node: usize) -> bool {
        self.nodes == 0 || self.nodes >> node & 1 == 1
    }

    pub(crate) fn is_at_one_node(&self) -> bool {
        self.nodes.count_ones() == 1
    }

    /// Whether the fault takes the key from a holder. A rival that only comes for an attempt leaves other workers theirs.
    pub(crate) fn removes_key(&self) -> bool {
        matches!(self.fault, Fault::Steal | Fault::Amnesia)
            || self.fault == Fault::Busy && self.role != Role::Acquire
    }

    /// Whether a rival takes the key for good if the lease expires after this fault at a request.
    pub(crate) fn lets_rival_in(&self) -> bool {
        self.fault == Fault::ReplyDelay || (self.fault, self.role) == (Fault::Refusal, Role::Renew)
    }

    /// What is wrong with the step if a part of it has no effect. Plans before version 6 may have such parts.
    fn idle_part(&self) -> Option<&'static str> {
        let meets_process = self.fault.pauses()
            || matches!(self.fault, Fault::Term | Fault::Lag | Fault::Delay)
            || (self.fault, self.role) == (Fault::Kill, Role::Work);
        if self.role == Role::Start && self.number != Some(1) {
            Some("a copy starts once; write start#1")
        } else if meets_process && self.nodes != 0 {
            Some("this fault cannot be limited to some servers; leave their names out")
        } else {
            None
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = self.number.map_or("each".to_owned(), |number| number.to_string());
        write!(f, "{} {}#{number}", self.fault.word(), self.role.word())?;
        let mut nodes = (0..MAX_NODES).filter(|node| self.nodes != 0 && self.is_at(*node));
        nodes.try_for_each(|node| write!(f, " n{node}"))?;
        if self.copy > 0 { write!(f, " c{}", self.copy + 1) } else { Ok(()) }
    }
}

impl FromStr for Step {
    type Err = String;

    fn from_str(text: &str) -> Result<Step, String> {
        let malformed =
            || format!("{text:?} is not like \"steal renew#1\" or \"down acquire#1 n0\"");
        let mut words: Vec<&str> = text.split_whitespace().collect();
        let is_named = |copy: &usize| {
            words.last().is_some_and(|word| word.eq_ignore_ascii_case(&format!("c{}", copy + 1)))
        };
        let copy = (0..MAX_COPIES).find(is_named);
        words.truncate(words.len() - usize::from(copy.is_some()));
        let [fault, point, nodes @ ..] = &words[..] else { return Err(malformed()) };
        let (role, number) = point.split_once('#').ok_or_else(malformed)?;
        let positive = || number.parse().ok().filter(|number| *number > 0).ok_or_else(malformed);
        let index = |node: &&str| {
            node.to_lowercase().strip_prefix('n')?.parse().ok().filter(|node| *node < MAX_NODES)
        };
        let nodes: Option<Vec<usize>> = nodes.iter().map(index).collect();
        let step = Step {
            fault: parse_word::<Fault>(fault, "a fault")?,
            role: parse_word::<Role>(role, "a point")?,
            number: if number.eq_ignore_ascii_case("each") { None } else { Some(positive()?) },
            nodes: 0,
            copy: copy.unwrap_or(0),
        }
        .at(nodes.ok_or_else(malformed)?);
        match step.fault.misplaced_at(step.role) {
            Some(points) => Err(format!("{text:?}: {} happens at {points}", step.fault.word())),
            None => Ok(step),
        }
    }
}

impl TryFrom<String> for Step {
    type Error = String;

    fn try_from(text: String) -> Result<Step, String> {
        text.parse()
    }
}

impl From<Step> for String {
    fn from(step: Step) -> String {
        step.to_string()
    }
}

/// The faults of one run. Without any, the run is undisturbed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// So many leases of the lock are left alone first.
    pub skip: usize,
    /// In the order in which they happen.
    pub steps: Vec<Step>,
    /// So many more copies run beside the first.
    pub others: usize,
    /// In place of faults: the order of the messages of the copies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<Schedule>,
}

impl Plan {
    /// A plan for one copy.
    pub(crate) fn alone(skip: usize, steps: &[Step]) -> Plan {
        Plan { skip, steps: steps.to_vec(), ..Plan::default() }
    }

    /// A plan for two copies, or as many as the steps name.
    pub(crate) fn together(steps: &[Step]) -> Plan {
        let others = steps.iter().map(|step| step.copy).fold(1, usize::max);
        Plan { skip: 0, steps: steps.to_vec(), others, schedule: None }
    }

    pub(crate) fn scheduled(schedule: Schedule) -> Plan {
        Plan { others: schedule.copies - 1, schedule: Some(schedule), ..Plan::default() }
    }

    /// Whether the plan gives a run like those that the program was learned from.
    pub(crate) fn is_plain(&self) -> bool {
        self.steps.is_empty() && self.others == 0
    }

    /// Whether the plan ends with a late reply to a release, to see whether the work goes on meanwhile.
    pub fn delays_release(&self) -> bool {
        self.steps.last().is_some_and(|step| {
            step.fault == Fault::ReplyDelay && matches!(step.role, Role::Release | Role::Cleanup)
        })
    }

    /// Whether the plan delays a single attempt for so long that its caller may give up.
    pub fn has_late_attempt(&self) -> bool {
        self.steps
            .iter()
            .any(|it| (it.fault, it.role) == (Fault::Overdue, Role::Acquire) && it.number.is_some())
    }

    /// Whether any step has this fault.
    pub fn has(&self, fault: Fault) -> bool {
        self.steps.iter().any(|step| step.fault == fault)
    }
}

/// A plan with all that its replay needs, apart from the command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlanFile {
    version: i64,
    /// The hazard that the plan has shown.
    pub hazard: Hazard,
    /// The number of servers.
    pub nodes: usize,
    /// The pattern of the lock's keys.
    pub lock: String,
    /// The value of `--work`.
    pub work: Option<String>,
    /// The value of `--for`.
    #[serde(default, rename = "for", deserialize_with = "positive_time")]
    #[serde(serialize_with = "time_text", skip_serializing_if = "Option::is_none")]
    pub service_time: Option<Duration>,
    /// The default of `--patience` in the test that has found it, if that was longer than in real time.
    #[serde(default, deserialize_with = "positive_time")]
    #[serde(serialize_with = "time_text", skip_serializing_if = "Option::is_none")]
    pub patience: Option<Duration>,
    #[serde(default, skip_serializing_if = "is_default")]
    skip: usize,
    /// The number of copies of the program.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub copies: usize,
    faults: Vec<Step>,
    schedule: Option<Table>,
}

fn one() -> usize {
    1
}

fn is_one(count: &usize) -> bool {
    *count == 1
}

/// Whether a file can leave out a field with this value.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn time_text<S: serde::Serializer>(time: &Option<Duration>, field: S) -> Result<S::Ok, S::Error> {
    time.map(|time| humantime::format_duration(time).to_string()).serialize(field)
}

fn positive_time<'de, D: serde::Deserializer<'de>>(field: D) -> Result<Option<Duration>, D::Error> {
    let text = String::deserialize(field)?;
    let time = humantime::parse_duration(&text)
        .ok()
        .filter(|time| !time.is_zero() && time.as_secs() < u32::MAX.into());
    time.map(Some)
        .ok_or_else(|| serde::de::Error::custom(format!("{text:?} is no time such as \"8s\"")))
}

impl PlanFile {
    /// A file that replays `plan` on so many servers, and looks for `hazard`.
    pub fn new(hazard: Hazard, nodes: usize, lock: &str, work: Option<&str>, plan: &Plan) -> Self {
        PlanFile {
            version: VERSION,
            hazard,
            nodes,
            lock: lock.to_owned(),
            work: work.map(str::to_owned),
            service_time: None,
            patience: None,
            skip: plan.skip,
            copies: plan.others + 1,
            faults: plan.steps.clone(),
            schedule: plan.schedule.as_ref().map(Table::of),
        }
    }

    /// This file with the value of `--for`, if there is one.
    pub fn for_service(self, service_time: Option<Duration>) -> Self {
        PlanFile { service_time, ..self }
    }

    /// This file with a [patience](Self::patience), if there is one.
    pub fn with_patience(self, patience: Option<Duration>) -> Self {
        PlanFile { patience, ..self }
    }

    pub fn plan(&self) -> Plan {
        Plan {
            skip: self.skip,
            steps: self.faults.clone(),
            others: self.copies - 1,
            schedule: self.schedule.as_ref().map(|table| table.schedule(self.copies)),
        }
    }

    /// Whether the plan is one of the schedules for the user's checks.
    pub fn is_race(&self) -> bool {
        self.schedule.is_some() && self.hazard.shows_in_races()
    }

    /// An option that the plan was saved with, and cannot be replayed without. A plan has no commands.
    pub fn missing_option(&self, harness: &Harness) -> Option<String> {
        let check = self.hazard.option().filter(|_| !harness.hazards().contains(&self.hazard));
        let check =
            check.or((self.is_race() && !harness.has_check()).then_some("--verify or --once"));
        check.map(str::to_owned).or_else(|| self.plan().schedule?.missing_option(harness))
    }

    /// Whether its schedule is one that could show its hazard.
    fn has_fitting_schedule(&self) -> bool {
        let Some(schedule) = &self.schedule else {
            return !self.hazard.is_users_check() && self.hazard != Hazard::ReadBeforeLock;
        };
        schedule.fits(self.hazard, self.copies) && self.faults.is_empty()
    }
}

impl fmt::Display for PlanFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "# leasehold test --replay FILE -- COMMAND")?;
        let file = PlanFile { schedule: self.schedule.clone().map(Table::masked), ..self.clone() };
        f.write_str(&toml::to_string(&file).map_err(|_| fmt::Error)?)
    }
}

impl FromStr for PlanFile {
    type Err = String;

    fn from_str(text: &str) -> Result<PlanFile, String> {
        #[derive(Deserialize)]
        struct Versioned {
            version: i64,
        }
        let invalid = |error: toml::de::Error| {
            let before = text.get(..error.span().map_or(0, |span| span.start)).unwrap_or_default();
            let line = before.matches('\n').count() + 1;
            let source = text.lines().nth(line - 1).unwrap_or_default();
            let remedy = leasehold_failures::remedy_for_syntax(error.message(), source);
            let remedy = remedy.unwrap_or("`leasehold test` writes plans");
            format!("line {line}: invalid plan: {}; {remedy}", error.message())
        };
        let Versioned { version } = toml::from_str(text).map_err(invalid)?;
        if !(1..=VERSION).contains(&version) {
            return Err(format!(
                "the plan has version {version}, and this program reads 1 to {VERSION}; upgrade leasehold"
            ));
        }
        let file: PlanFile = toml::from_str(text).map_err(invalid)?;
        if !(1..=MAX_NODES).contains(&file.nodes) {
            return Err(format!("nodes = {}: choose 1 to {MAX_NODES}", file.nodes));
        }
        let most = if file.schedule.is_some() { MAX_SCHEDULED_COPIES } else { MAX_COPIES };
        if !(1..=most).contains(&file.copies) {
            return Err(format!("copies = {}: choose 1 to {most}", file.copies));
        }
        if let Some(step) = file.faults.iter().find(|step| step.copy >= file.copies) {
            return Err(format!("\"{step}\" needs copies = {}", step.copy + 1));
        }
        if !file.has_fitting_schedule() {
            return Err(format!(
                "the plan's schedule, copies and faults do not fit {}; `leasehold test` writes plans",
                file.hazard
            ));
        }
        if file.hazard == Hazard::NeverRecovers && (file.faults.is_empty() || file.copies > 1) {
            return Err(format!(
                "a plan for {} needs one copy and a fault, such as \"refusal acquire#1\"",
                file.hazard
            ));
        }
        if let Some((step, rule)) =
            file.faults.iter().find_map(|step| Some((step, step.idle_part()?)))
            && version >= 6
        {
            return Err(format!("\"{step}\": {rule}"));
        }
        if file.faults.len() > MAX_STEPS {
            return Err(format!("the plan has {} faults; keep {MAX_STEPS}", file.faults.len()));
        }
        match file.faults.iter().find(|step| step.nodes >> file.nodes != 0) {
            Some(step) => Err(format!("\"{step}\": the servers are n0 to n{}", file.nodes - 1)),
            None => Ok(file),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_part_without_an_effect_is_refused_unless_a_release_has_accepted_it() {
        for step in ["outage start#2", "lag start#each", "pause work#1 n0", "delay renew#1 n0"] {
            let parse = |version| {
                format!("version = {version}\nhazard = 'no_ttl'\nnodes = 3\nlock = '*'\nfaults = ['{step}']").parse::<PlanFile>()
            };
            assert!(parse(5).is_ok());
            assert!(parse(6).unwrap_err().contains(step));
        }
    }

    proptest! {
        #[test]
        fn a_file_opens_as_it_was_saved(lock in any::<String>(), work in any::<Option<String>>(), skip in 0..9_usize, others in 0..MAX_COPIES) {
            let steps = ["short_stall work#39", "hold renew#each", "down acquire#1 n0 n2"];
            let steps = steps.map(|step| step.parse::<Step>().unwrap().of(others));
            let plan = Plan { skip, steps: steps.to_vec(), others, schedule: None };
            let file = PlanFile::new(Hazard::NoTtl, 3, &format!("{lock}\n\u{7f}"), work.as_deref(), &plan);
            prop_assert_eq!(file.to_string().parse(), Ok(file));
        }
    }
}
