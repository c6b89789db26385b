//! Plans the table of faults: each of the [rows](super::rows) gets each answer, at each share of the servers.
//!
//! The run of any cell can find any hazard. Some cells also *aim* at hazards, which are clean only if those cells hit.

use strum::VariantArray;

use super::choice::Choice;
use super::rows::Row;
use super::scenarios::{Planner, Scenario};
use crate::analysis::recovery::{is_instant, may_cost_ttl};
use crate::oracles::recovery::must_go_on;
use crate::oracles::requirements::{Aim, Program};
use crate::profile::Exclusion;
use crate::{Answer, Cell, Experiment, Fault, Hazard, Role, Share, Step};

/// A refusal, a timeout and an error that last. These show a program whose majority depends on which servers answer.
const AT_EACH_SERVER: [Answer; 3] =
    [Answer::DeniedForGood, Answer::SilentForGood, Answer::ClosedForGood];

impl Planner<'_> {
    pub(super) fn fill_table(&mut self) {
        let rows = self.rows();
        for row in &rows {
            // If no row of this kind shows the work, the first must say that its hazards are not checked.
            let is_hidden = !rows.iter().any(|other| other.role == row.role && other.shows_work);
            for &answer in Answer::VARIANTS {
                for share in [Share::All, Share::Majority, Share::Minority] {
                    self.add_cells(row, answer, share, row.is_first && is_hidden);
                }
            }
        }
    }

    /// Adds the cells of a row for one answer and one share. Only that of the usual servers has aims.
    fn add_cells(&mut self, row: &Row, answer: Answer, share: Share, stands_for_work: bool) {
        let Choice { skip, number, .. } = row.choice;
        let (lock, role, stall) = (self.index, row.role, row.stalls.first().copied());
        let is_played = self.sends(role) && Share::all_of(self.lock.nodes.len()).contains(&share);
        for (position, nodes) in self.server_sets(row, answer, share).into_iter().enumerate() {
            let cell = Cell { lock, lease: skip + 1, role, number, stall, answer, share, nodes };
            let is_usual = position == 0;
            let mut aims = Vec::new();
            if is_usual && row.is_first {
                aims.extend(self.aims_at_requests(cell));
            }
            if is_usual && (row.shows_work || stands_for_work) {
                aims.extend(self.aims_at_work(row, cell));
            }
            let scenario = Scenario {
                experiment: (is_usual && row.is_first && stall.is_none())
                    .then_some(Experiment::Cell(role, answer, share)),
                ..self.scenario(aims, row.choice, &row.plans(&self.steps(cell)))
            };
            if is_played {
                self.add_cell(row, cell, scenario);
            }
        }
    }

    /// The sets of servers that make up a share in a row, each as a bit for each server. The usual set comes first.
    ///
    /// A program may treat any server in its own way. So a late row begins at the other end of the list, and each row
    /// gets some answers from each server on.
    fn server_sets(&self, row: &Row, answer: Answer, share: Share) -> Vec<u16> {
        let mut servers = servers_to_disturb(self.program);
        // If a client asks its servers in turn, only a slow reply of the last ones comes long after its lease began.
        if answer == Answer::Slow {
            servers.sort_by(|one, other| other.cmp(one));
        } else if row.is_late {
            servers.reverse();
        }
        let size = match share {
            Share::All => return vec![0],
            Share::Majority => servers.len() + 1 - self.lock.quorum(),
            Share::Minority => 1,
        };
        let bits = |set: &[usize]| set.iter().fold(0, |bits, node| bits | 1 << node);
        let from = |start: usize| {
            bits(&Vec::from_iter(servers.iter().copied().cycle().skip(start).take(size)))
        };
        let starts = if AT_EACH_SERVER.contains(&answer) { servers.len() } else { 1 };
        (0..starts.max(1)).map(from).collect()
    }

    fn add_cell(&mut self, row: &Row, cell: Cell, scenario: Scenario) {
        let is_aimed = !scenario.aims.is_empty();
        if self.profile.ignores_work {
            // The runs take turns, and the user's checks judge none of them, so only those are played that have an aim.
            let scenario = Scenario { experiment: None, ..scenario };
            return self.agenda.scenarios.extend(is_aimed.then_some(scenario));
        }
        let step = row.choice.step(cell.answer.fault(), cell.role);
        let has_no_time = cell.answer == Answer::Slow && cell.stall.is_some();
        let omission =
            why_left_out(self.program, step).or(has_no_time.then_some("the lease is nearly over"));
        let omission = omission.filter(|_| !is_aimed);
        self.agenda.cells.push((cell, omission));
        if omission.is_some() {
            return;
        }
        let is_transient =
            is_instant(step.fault) || matches!(step.fault, Fault::ShortOutage | Fault::Overdue);
        let ends = is_transient && scenario.plans[0].steps.iter().all(|step| step.number.is_some());
        let can_wait = !may_cost_ttl(&step) || self.program.expires_in_time().is_ok();
        let must_recover = ends && can_wait && must_go_on(self.profile, self.lock);
        if must_recover && step.lets_rival_in() && cell.share == Share::All && cell.stall.is_none()
        {
            // A rival may keep the lock after this fault, so the recovery needs a run of its own.
            self.add_recovery(&[Hazard::NeverRecovers], Choice { hits: 1, ..row.choice }, step);
        }
        self.agenda.scenarios.push(Scenario {
            cell: Some(cell),
            watches_recovery: must_recover && !step.lets_rival_in(),
            ..scenario
        });
    }

    /// The faults of a cell.
    fn steps(&self, Cell { role, number, answer, nodes, .. }: Cell) -> Vec<Step> {
        let step = Step { number: Some(number), nodes, ..Step::first(answer.fault(), role) };
        let each = Step { number: None, ..step };
        match (answer, role) {
            (Answer::ErrorForGood, _) => vec![step, each],
            // A client may send its request again, and gives up only if that is late too. `recovery` has a single late try.
            (Answer::LateRequest, Role::Acquire) => vec![each],
            _ => with_next_renewal(self.program, step),
        }
    }

    /// The hazards that a cell of a first row can make clean, whatever the work is like.
    fn aims_at_requests(
        &self,
        Cell { role, answer, share, stall, .. }: Cell,
    ) -> Vec<(Hazard, Aim)> {
        let hazard = match (role, answer, share) {
            (Role::Acquire, Answer::ReplyLost, Share::All) => Some(Hazard::BlockedByOwnKey),
            (Role::Acquire, Answer::ClosedForGood, Share::Minority) => Some(Hazard::NeedsAllNodes),
            (Role::Acquire, Answer::SilentForGood, Share::Minority) => {
                Some(Hazard::WaitsForAllNodes)
            }
            (Role::Renew, Answer::KeyMissing, Share::All) => Some(Hazard::RenewalRecreatesKey),
            (Role::Release, Answer::DeniedForGood, Share::All) => {
                Some(Hazard::DeletedByAnothersRelease)
            }
            (Role::Release, Answer::ReplyLost, Share::All) => Some(Hazard::ReleaseFailsJob),
            _ => None,
        };
        let must_go_on = must_go_on(self.profile, self.lock);
        let shows_recovery = match (role, answer) {
            (Role::Acquire, Answer::Denied | Answer::Error | Answer::Refused)
            | (Role::Renew, Answer::Refused) => must_go_on,
            // Even a service with a single job must not renew a lost lease for ever.
            (Role::Renew, Answer::KeyMissing) => true,
            (Role::Release, Answer::Error) => {
                must_go_on && self.lock.leases().any(|lease| lease.is_released)
            }
            _ => false,
        };
        let is_plain = share == Share::All && stall.is_none() && self.sends(role);
        let recovery = (shows_recovery && is_plain).then(|| {
            self.aim_at_recovery(Hazard::NeverRecovers, Step::first(answer.fault(), role))
        });
        hazard.map(|it| self.aim(it)).into_iter().chain(recovery).collect()
    }

    /// The hazards that a cell can make clean if its row shows the work.
    fn aims_at_work(
        &self,
        row: &Row,
        Cell { role, answer, share, .. }: Cell,
    ) -> Vec<(Hazard, Aim)> {
        let lack = || {
            let needed = self.lock.ttl.unwrap_or(0) + self.profile.work.time_to_notice();
            if role == Role::Renew {
                self.program.too_short(needed)
            } else {
                self.program.no_work()
            }
        };
        let aim_if = |is_seen: bool, hazard| self.aim_unless(hazard, (!is_seen).then(lack));
        let of_work = |hazard| aim_if(row.shows_work, hazard);
        match (role, answer, share) {
            (_, _, Share::Minority) => Vec::new(),
            (Role::Acquire, Answer::DeniedForGood, _) => {
                // If jobs are too short for two copies to overlap, a denied copy must show that the lock keeps it out.
                let is_short =
                    self.lock.exclusion == Exclusion::Excluded && !self.lock.can_overlap();
                let others = [Hazard::RetriesWithoutPause, Hazard::KeyLeft]
                    .into_iter()
                    .chain(is_short.then_some(Hazard::TwoHolders));
                [of_work(Hazard::WorksAfterDenial)]
                    .into_iter()
                    .chain(others.map(|it| self.aim(it)))
                    .collect()
            }
            (Role::Acquire, Answer::ClosedForGood, _) => vec![of_work(Hazard::FailsOpen)],
            (Role::Acquire, Answer::LateReply, Share::All) => {
                vec![of_work(Hazard::StartsAfterExpiry)]
            }
            (Role::Renew, Answer::DeniedForGood, _) => vec![
                self.aim(Hazard::RenewsAnothersLock),
                of_work(Hazard::WorksAfterRefusedRenewal),
            ],
            (Role::Renew, Answer::SilentForGood, _) => vec![of_work(Hazard::WorksAfterExpiry)],
            // After a stall, a renewer has no time for a second try, so it would only seem dead.
            (Role::Renew, Answer::Error, Share::All) => {
                vec![aim_if(row.shows_work && row.stalls.is_empty(), Hazard::RenewerDies)]
            }
            _ => Vec::new(),
        }
    }
}

/// The lock's servers. Those without other keys come first, so that a fault at some spares the program's data.
pub(super) fn servers_to_disturb(program: Program<'_>) -> Vec<usize> {
    let mut nodes = Vec::from_iter(program.lock.nodes.iter().copied());
    nodes.sort_by_key(|node| program.profile.data_nodes.contains(node));
    nodes
}

/// A fault, and after a slow grant or renewal a partition at the next renewal. A client that counts its lease from the
/// reply believes in it for too long, which a further renewal would hide.
pub(super) fn with_next_renewal(program: Program<'_>, step: Step) -> Vec<Step> {
    let sets_ttl = matches!(step.role, Role::Acquire | Role::Arm | Role::Renew);
    let needs_partition = step.fault == Fault::JustInTime && sets_ttl && program.lock.is_renewed();
    [step]
        .into_iter()
        .chain(needs_partition.then(|| Step::first(Fault::Partition, Role::Renew)))
        .collect()
}

/// Why a fault is not played at a request: it cannot be reached there, or the program cannot tell it from another.
pub(super) fn why_left_out(program: Program<'_>, step: Step) -> Option<&'static str> {
    let has_ttl = program.lock.ttl.is_some();
    let is_denial = matches!(step.fault, Fault::Steal | Fault::Busy);
    let is_timed_by_lease = matches!(step.fault, Fault::JustInTime | Fault::ReplyDelay);
    let waits_for_ttl = match step.role {
        Role::Acquire => is_timed_by_lease || step.fault == Fault::ReplyLoss,
        Role::Release | Role::Cleanup => false,
        Role::Arm
        | Role::Renew
        | Role::Check
        | Role::Fixture
        | Role::Other
        | Role::Work
        | Role::Start => true,
    };
    match (step.fault, step.role) {
        (Fault::Amnesia, Role::Acquire) => Some("the key is missing anyway"),
        (_, Role::Arm) if is_denial => Some("the key cannot expire yet"),
        (_, Role::Renew | Role::Check | Role::Release) if is_denial && !has_ttl => {
            Some("the key cannot expire")
        }
        (Fault::ReplyLoss, Role::Check) => Some("like a lost request"),
        _ if is_timed_by_lease && !has_ttl => Some("the lock has no TTL"),
        _ if waits_for_ttl && has_ttl && program.expires_in_time().is_err() => {
            Some("the TTL is too long to wait for")
        }
        _ => None,
    }
}
