//! Plants a [`Mutant`] in the state machine of a simulated client, for `leasehold sim --client --mutant`.
//!
//! Without the feature `__mutants`, which is only for this workspace, a [`Defect`] has no room for a mutant. With it,
//! only a simulated host can have one, so a client of real servers never does.

use crate::protocol::tenure::Rule;
use crate::protocol::tenure::mutants::{self, Mutated};
use crate::protocol::{
    Config, Input, Lease, ManagedLease, Micros, Moment, Mutant, Output, Schedule,
};
use crate::token::Token;

/// The calls of the state machine that a mutant can change. The default changes none.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Defect {
    #[cfg(feature = "__mutants")]
    pub(crate) mutant: Option<Mutant>,
    #[cfg(feature = "__mutants")]
    pub(crate) tenure_mutant: Option<mutants::Mutant>,
}

impl Defect {
    #[cfg(feature = "__mutants")]
    fn mutant(self) -> Option<Mutant> {
        self.mutant
    }

    #[cfg(not(feature = "__mutants"))]
    fn mutant(self) -> Option<Mutant> {
        None
    }

    /// The rule of tenure with this defect.
    pub(crate) fn weaken(self, rule: Rule) -> Mutated {
        #[cfg(feature = "__mutants")]
        let mutant: Option<mutants::Mutant> = self.tenure_mutant;
        #[cfg(not(feature = "__mutants"))]
        let mutant: Option<mutants::Mutant> = None;
        Mutated { rule, mutant }
    }

    pub(crate) fn configure(self, config: &Config) -> Config {
        self.mutant().map_or(*config, |mutant| mutant.configure(*config))
    }

    /// Calls [`Lease::handle`].
    #[inline]
    pub(crate) fn handle(
        self,
        lease: &mut Lease<Micros, Token>,
        config: &Config,
        moment: Moment<Micros>,
        input: Input<Token>,
    ) -> Output<Micros> {
        match self.mutant() {
            None => lease.handle(config, moment, input),
            Some(mutant) => mutant.handle(lease, &self.configure(config), moment, input),
        }
    }

    /// Calls [`ManagedLease::deadline`].
    #[inline]
    pub(crate) fn deadline(self, managed: &ManagedLease<Micros, Token>) -> Option<Micros> {
        match self.mutant() {
            None => managed.deadline(),
            Some(mutant) => {
                mutant.deadline(&managed.lease).into_iter().chain(managed.schedule.next()).min()
            }
        }
    }

    /// Takes back the renewal that `output` has scheduled, if the mutant keeps its event from the schedule.
    #[inline]
    pub(crate) fn reschedule(self, schedule: &mut Schedule<Micros>, output: &Output<Micros>) {
        if self.mutant().is_some_and(|mutant| mutant.scheduled(output.event) != output.event) {
            *schedule = Schedule::default();
        }
    }
}
