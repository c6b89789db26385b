//! The faults that the simulator injects. One table defines how often, how many times and for how
//! long each of them occurs. The profiles, the statistics and the coverage of a campaign are
//! derived from it.

use std::fmt;
use std::ops::{Index, IndexMut};
use std::str::FromStr;

use leasehold_failures::former;
use leasehold_protocol::{Span, Transport};
use leasehold_world::{Faults, Lifecycle};
use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use crate::options::Options;
use crate::rng::Rng;

/// No limit.
const ANY: u8 = u8::MAX;

/// A fault that can occur in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "&str", try_from = "String")]
#[derive(IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum Fault {
    /// Messages are slow, or stuck for longer than a lease.
    Delay,
    /// A message never arrives, nor does anything after it on the same connection.
    Loss,
    /// Some clients cannot reach some nodes, in one or both directions.
    Partition,
    /// A connection fails, and commands that were under way may still be executed.
    Reset,
    /// A server restarts and keeps its data.
    Crash,
    /// A server restarts without its data.
    Amnesia,
    /// A server stops responding while its clock runs on.
    Freeze,
    /// A client process is paused while its clock runs on.
    Pause,
    /// The machine of a client is suspended, and its clock stops.
    Suspend,
    /// The renewal task of a redsync client is paused between two steps.
    Stall,
    /// The wall clock of a server jumps forward or back.
    Jump,
    /// A client library resends a command by itself.
    Resend,
    /// A server loses its script cache.
    Scripts,
    /// The user cancels an acquisition.
    CancelledAcquisition,
    /// The next lease of a redsync client begins while its previous renewal task still runs.
    Overlap,
    /// A server refuses a command with an error.
    Refusal,
}

impl TryFrom<String> for Fault {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        former::FAULTS.variant(&name)
    }
}

impl Fault {
    /// Its name in output, options and files.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether the library must tolerate it, and the ranges from which each run draws its own values: the
    /// probability in parts per million of the occasions, how often it may occur, and its longest duration in percent
    /// of the TTL.
    fn row(self) -> (bool, (u32, u32), (u8, u8), Span) {
        match self {
            Fault::Delay => (true, (1_000, 100_000), (ANY, ANY), 150),
            Fault::Loss => (true, (500, 20_000), (1, 4), 0),
            Fault::Partition => (true, (1_000, 10_000), (ANY, ANY), 150),
            Fault::Reset => (true, (5_000, 80_000), (1, 8), 25),
            Fault::Crash => (true, (1_000, 10_000), (1, 4), 200),
            Fault::Amnesia => (true, (1_000, 10_000), (1, 4), 200),
            Fault::Freeze => (true, (500, 5_000), (ANY, ANY), 150),
            Fault::Pause => (true, (10_000, 150_000), (1, 6), 150),
            Fault::Suspend => (false, (10_000, 150_000), (1, 6), 150),
            Fault::Stall => (true, (20_000, 300_000), (1, 6), 80),
            Fault::Jump => (false, (2_000, 20_000), (ANY, ANY), 200),
            Fault::Resend => (false, (5_000, 50_000), (1, 6), 0),
            Fault::Scripts => (true, (2_000, 20_000), (1, 6), 0),
            Fault::CancelledAcquisition => (true, (20_000, 300_000), (1, 6), 0),
            Fault::Overlap => (true, (100_000, 1_000_000), (1, 4), 0),
            Fault::Refusal => (true, (5_000, 50_000), (1, 6), 0),
        }
    }

    /// Whether the library must tolerate the fault. It tolerates lost data only with the restart
    /// guard.
    pub fn is_assumed(self) -> bool {
        self.row().0
    }

    /// Whether the fault can occur with this client and transport.
    pub fn applies(self, options: &Options) -> bool {
        let joined = options.lifecycle == Lifecycle::Joined;
        match self {
            // Go-redsync has no restart guard, so it only loses data if the profile asks for it.
            Fault::Amnesia => joined || options.profile == Profile::Only(Fault::Amnesia),
            Fault::CancelledAcquisition | Fault::Refusal => joined,
            Fault::Stall | Fault::Overlap => !joined,
            Fault::Reset => options.transport == Transport::Fifo,
            Fault::Delay
            | Fault::Loss
            | Fault::Partition
            | Fault::Crash
            | Fault::Freeze
            | Fault::Pause
            | Fault::Suspend
            | Fault::Jump
            | Fault::Resend
            | Fault::Scripts => true,
        }
    }

    /// The budget of the world that limits the fault, if there is one.
    pub(crate) fn budget_in(self, budgets: &mut Faults) -> Option<&mut u8> {
        match self {
            // A connection on which a message was lost is eventually closed.
            Fault::Reset | Fault::Loss => Some(&mut budgets.resets),
            Fault::Crash => Some(&mut budgets.crashes_keeping),
            Fault::Amnesia => Some(&mut budgets.crashes_losing),
            Fault::Pause | Fault::Suspend => Some(&mut budgets.pauses),
            Fault::Stall => Some(&mut budgets.stalls),
            Fault::Resend => Some(&mut budgets.resends),
            Fault::Scripts => Some(&mut budgets.script_losses),
            Fault::Refusal => Some(&mut budgets.refusals),
            Fault::CancelledAcquisition => Some(&mut budgets.cancels),
            Fault::Overlap => Some(&mut budgets.overlaps),
            Fault::Delay | Fault::Partition | Fault::Freeze | Fault::Jump => None,
        }
    }
}

/// How often a fault occurs in one run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultRate {
    /// The probability, in parts per million of the occasions; 0 turns the fault off.
    pub ppm: u32,
    /// The maximum number of times.
    pub max_count: u8,
    /// The maximum duration.
    pub max_duration: Span,
}

/// How often each fault occurs in one run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultPlan([FaultRate; Fault::VARIANTS.len()]);

impl Index<Fault> for FaultPlan {
    type Output = FaultRate;

    fn index(&self, fault: Fault) -> &FaultRate {
        &self.0[fault as usize]
    }
}

impl IndexMut<Fault> for FaultPlan {
    fn index_mut(&mut self, fault: Fault) -> &mut FaultRate {
        &mut self.0[fault as usize]
    }
}

impl FaultPlan {
    /// Draws the rates of a run. Faults that are off consume random numbers, too, so that
    /// everything else that is drawn doesn't depend on the profile.
    pub(crate) fn draw(options: &Options, ttl: Span, rng: &mut Rng) -> FaultPlan {
        let frequency = |fault: Fault| {
            if fault.applies(options) {
                options.profile.frequency_of(fault)
            } else {
                Frequency::Never
            }
        };
        FaultPlan::draw_with(frequency, ttl, rng)
    }

    pub(crate) fn draw_with(
        frequency: impl Fn(Fault) -> Frequency,
        ttl: Span,
        rng: &mut Rng,
    ) -> FaultPlan {
        let mut plan = FaultPlan::default();
        // Only its own profile has this fault, so it must not change what others draw.
        let mut separate = Rng::new(rng.clone().bits());
        for &fault in Fault::VARIANTS {
            let rng = if fault == Fault::Refusal { &mut separate } else { &mut *rng };
            let (_, (rare, often), (few, many), percent) = fault.row();
            let on = rng.chance(400_000);
            let ppm = rng.between(rare.into(), often.into()) as u32;
            plan[fault] = FaultRate {
                ppm: match frequency(fault) {
                    Frequency::Never => 0,
                    Frequency::Sometimes if !on => 0,
                    Frequency::Sometimes | Frequency::Always => ppm,
                    Frequency::Often => (4 * ppm).min(1_000_000),
                },
                max_count: rng.between(few.into(), many.into()) as u8,
                max_duration: rng.between(ttl / 100, ttl * percent / 100),
            };
        }
        plan
    }

    /// Returns how many times the world permits each fault: as often as the run may inject it.
    pub(crate) fn budgets(&self) -> Faults {
        let mut budgets = Faults { heals: 1, ..Faults::default() };
        for fault in Fault::VARIANTS.iter().copied().filter(|&fault| self[fault].ppm > 0) {
            if let Some(budget) = fault.budget_in(&mut budgets) {
                *budget = budget.saturating_add(self[fault].max_count);
            }
        }
        budgets
    }
}

/// How often a profile uses a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Frequency {
    Never,
    /// In some runs.
    Sometimes,
    Always,
    /// In every run, four times as often.
    Often,
}

/// The faults to inject.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Profile {
    /// No faults: usual delays, and clocks within the drift allowance.
    Calm,
    /// Each fault is on in some seeds and off in others. None violates the library's assumptions:
    /// data is lost only with the restart guard, and clocks stay within the drift allowance.
    #[default]
    Swarm,
    /// The faults of `swarm`, all of them in every seed, and four times as often.
    Hostile,
    /// Every clock runs as fast or as slow as the drift allowance tolerates.
    Drift,
    /// Servers restart without their data, clients have different TTLs, and the restart guard is
    /// on.
    Restart,
    /// As `restart`, and renewals restore keys that a node has lost.
    Repair,
    /// Up to 64 clients.
    Contention,
    /// The faults of `swarm`, while clients hand their leases over and adopt them.
    HandOver,
    /// A single fault, in every seed. `overlap` also pauses renewal tasks, because leases cannot
    /// overlap otherwise, and `refusal` resets some connections.
    #[strum(transparent)]
    Only(Fault),
}

impl Profile {
    pub fn all() -> impl Iterator<Item = Profile> {
        let named = [
            Profile::Calm,
            Profile::Swarm,
            Profile::Hostile,
            Profile::Drift,
            Profile::Restart,
            Profile::Repair,
            Profile::Contention,
            Profile::HandOver,
        ];
        named.into_iter().chain(Fault::VARIANTS.iter().copied().map(Profile::Only))
    }

    /// The name used on the command line.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether the library must not break any property. With `amnesia` it may, because the restart
    /// guard is off.
    pub fn is_assumed(self) -> bool {
        match self {
            Profile::Only(fault) => fault != Fault::Amnesia && fault.is_assumed(),
            Profile::Calm
            | Profile::Swarm
            | Profile::Hostile
            | Profile::Drift
            | Profile::Restart
            | Profile::Repair
            | Profile::Contention
            | Profile::HandOver => true,
        }
    }

    /// The fault without which the profile has no purpose, if there is one.
    pub fn main_fault(self) -> Option<Fault> {
        match self {
            Profile::Only(fault) => Some(fault),
            Profile::Restart | Profile::Repair => Some(Fault::Amnesia),
            Profile::Calm
            | Profile::Swarm
            | Profile::Hostile
            | Profile::Drift
            | Profile::Contention
            | Profile::HandOver => None,
        }
    }

    /// How often the profile uses a fault.
    pub(crate) fn frequency_of(self, fault: Fault) -> Frequency {
        let among =
            |faults: &[Fault], how| if faults.contains(&fault) { how } else { Frequency::Never };
        match self {
            Profile::Calm => Frequency::Never,
            Profile::HandOver => Profile::Swarm.frequency_of(fault),
            // If `CLIENT KILL` may be refused, some properties do not apply.
            Profile::Swarm | Profile::Hostile if fault == Fault::Refusal => Frequency::Never,
            Profile::Swarm if fault.is_assumed() => Frequency::Sometimes,
            Profile::Hostile if fault.is_assumed() => Frequency::Often,
            Profile::Swarm | Profile::Hostile => Frequency::Never,
            Profile::Drift => among(&[Fault::Delay, Fault::Loss], Frequency::Sometimes),
            Profile::Restart | Profile::Repair if fault == Fault::Amnesia => Frequency::Often,
            Profile::Restart | Profile::Repair => {
                among(&[Fault::Delay, Fault::Reset, Fault::Crash], Frequency::Sometimes)
            }
            Profile::Contention => {
                among(&[Fault::Delay, Fault::Pause, Fault::Reset], Frequency::Sometimes)
            }
            // A renewal task that is not paused has ended before the next lease begins.
            Profile::Only(Fault::Overlap) if fault == Fault::Stall => Frequency::Often,
            // `CLIENT KILL` is sent only after a reset.
            Profile::Only(Fault::Refusal) if fault == Fault::Reset => Frequency::Sometimes,
            Profile::Only(only) => among(&[only], Frequency::Always),
        }
    }
}

impl fmt::Display for Profile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a profile: use one of {names}", names = names())]
pub struct UnknownProfile(String);

// If this is inlined, the compiler takes minutes to optimize it.
#[inline(never)]
fn names() -> String {
    let mut names = String::new();
    for profile in Profile::all() {
        names += if names.is_empty() { "" } else { ", " };
        names += profile.name();
    }
    names
}

impl FromStr for Profile {
    type Err = UnknownProfile;

    fn from_str(name: &str) -> Result<Self, UnknownProfile> {
        let known = Profile::all().find(|profile| profile.name() == name);
        known.ok_or_else(|| UnknownProfile(name.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_profile_is_found_by_its_name() {
        for profile in Profile::all() {
            assert_eq!(profile.name().parse(), Ok(profile));
        }
        let error = "wild".parse::<Profile>().unwrap_err().to_string();
        assert!(error.contains("\"wild\"") && error.contains("swarm"), "{error}");
    }

    #[test]
    fn profiles_that_the_library_must_survive_violate_no_assumption() {
        for profile in Profile::all().filter(|profile| profile.is_assumed()) {
            for fault in Fault::VARIANTS.iter().copied().filter(|fault| !fault.is_assumed()) {
                assert_eq!(
                    profile.frequency_of(fault),
                    Frequency::Never,
                    "{profile} {}",
                    fault.name()
                );
            }
        }
    }
}
