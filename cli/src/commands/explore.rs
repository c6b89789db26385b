//! `leasehold explore`: shows the states of a small scope in a browser, with stateright's Explorer.
//!
//! The model is that of `check`, in a readable form: steps and states are described in words, and
//! the path so far is drawn as a diagram.

use std::borrow::Borrow;
use std::hash::{Hash, Hasher};
use std::net::{SocketAddr, TcpListener};

use leasehold_model::scopes::{Overrides, ScopeName};
use leasehold_model::{Reduction, TickWorld, WorldModel, named_properties};
use leasehold_protocol::{Extend, Mutant, Ticks, Transport};
use leasehold_world::trace::Line;
use leasehold_world::{Lifecycle, Scope, Step, Trace, WorldTime, describe, narrate};
use stateright::{Checker, Model, Path};

use crate::exit::{ExitStatus, Failure, print_line};
use crate::seeds::lifecycle_help;

/// Goes into the page with each diagram. By itself, the Explorer moves a wide diagram below its long
/// list of properties. This keeps it beside the list and in view, or above it on a narrow screen.
const STYLE: &str = "<style>
.main-flex-right svg { display: block; max-width: 100%; height: auto }
.main-flex-left, .main-flex-right { min-width: 0; overflow-wrap: anywhere }
.main-flex-right { order: -1 }
@media (min-width: 900px) {
  .main-flex { flex-wrap: nowrap; align-items: flex-start }
  .main-flex-right { order: 0; position: sticky; top: 0; max-height: 100vh; overflow: auto }
}
</style>";

/// Options of `leasehold explore`.
#[derive(clap::Args, Debug)]
pub(crate) struct ExploreArgs {
    /// The address to open in the browser
    #[arg(long, default_value = "127.0.0.1:3000", value_name = "ADDRESS")]
    address: SocketAddr,
    #[arg(long, default_value = "detached",
        help = lifecycle_help("How the client stops renewing and releases"))]
    lifecycle: Lifecycle,
    /// The kind of renewal: touch, or touch_or_set, which also sets a missing key
    #[arg(long, default_value = "touch")]
    extend: Extend,
    /// The kind of connection: fifo (one per server) or pooled
    #[arg(long, default_value = "fifo")]
    transport: Transport,
    /// The number of servers, 1 to 5
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=5))]
    #[arg(value_name = "N")]
    nodes: u8,
    /// Plant this bug in the lock
    #[arg(long)]
    mutant: Option<Mutant>,
}

/// Runs the command until it is interrupted.
pub(crate) fn run(args: &ExploreArgs) -> Result<ExitStatus, Failure> {
    let overrides =
        Overrides { nodes: Some(args.nodes), mutant: args.mutant, ..Overrides::default() };
    let cases = ScopeName::Quick.cases(overrides);
    let wanted = (args.lifecycle, args.extend, args.transport);
    let case = cases.iter().find(|case| (case.lifecycle, case.extend, case.transport) == wanted);
    let Some(settings) = case.map(|case| case.settings.clone()) else {
        let (lifecycle, extend, transport) = wanted;
        return Err(Failure::Argument(format!(
            "there is no scope with --lifecycle {lifecycle}, --extend {extend} and --transport \
             {transport}; leave one of them out"
        )));
    };
    let scope = Scope::new(settings)?;
    // If the address is in use, the Explorer would panic.
    TcpListener::bind(args.address).map_err(|error| {
        let address = args.address;
        Failure::Argument(format!("cannot listen on {address}: {error}; choose another --address"))
    })?;
    // The page of the initial state: the Explorer's own first page has no diagram.
    print_line(format!(
        "Open http://{}/#/steps/0 in a browser. Press Ctrl-C to stop.",
        args.address
    ));
    print_line(
        "Click a step under \"Next Action Choices\" to take it, or one under \"Path of Actions\" to go back.\n\
         \"Run to completion\" searches all states; each violated property then links to its path.\n\
         The diagram shows the path so far.",
    );
    match args.nodes {
        1 => serve::<1>(&scope, args.address),
        2 => serve::<2>(&scope, args.address),
        3 => serve::<3>(&scope, args.address),
        4 => serve::<4>(&scope, args.address),
        _ => serve::<5>(&scope, args.address),
    }
    Ok(ExitStatus::Success)
}

/// Serves the model with `N` nodes and one client.
fn serve<const N: usize>(scope: &Scope, address: SocketAddr) {
    let model = ExplorerModel::<N, 1>(WorldModel::new(scope.clone(), Reduction::Time));
    let _ = model.checker().serve(address).unique_state_count();
}

/// The model with its steps and states in words.
#[derive(Clone)]
struct ExplorerModel<const N: usize, const C: usize>(WorldModel<N, C>);

/// A state that is printed as text.
#[derive(Clone, PartialEq)]
struct Described<const N: usize, const C: usize>(TickWorld<N, C>);

impl<const N: usize, const C: usize> Hash for Described<N, C> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.hash(state);
    }
}

impl<const N: usize, const C: usize> std::fmt::Debug for Described<N, C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        writeln!(f, "{}", describe(&self.0, N))?;
        for (c, pipes) in self.0.pipes.iter().enumerate() {
            for (n, pipe) in pipes.iter().enumerate().filter(|(_, pipe)| !pipe.is_empty()) {
                writeln!(f, "c{c} n{n}: {:?}", pipe.iter().collect::<Vec<_>>())?;
            }
        }
        Ok(())
    }
}

impl<const N: usize, const C: usize> Borrow<WorldModel<N, C>> for ExplorerModel<N, C> {
    fn borrow(&self) -> &WorldModel<N, C> {
        &self.0
    }
}

impl<const N: usize, const C: usize> Borrow<TickWorld<N, C>> for Described<N, C> {
    fn borrow(&self) -> &TickWorld<N, C> {
        &self.0
    }
}

impl<const N: usize, const C: usize> Model for ExplorerModel<N, C> {
    type State = Described<N, C>;
    type Action = Step<Ticks, N, C>;

    fn init_states(&self) -> Vec<Self::State> {
        vec![Described(self.0.start())]
    }

    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>) {
        state.0.enabled(&self.0.scope, actions);
    }

    fn next_state(&self, state: &Self::State, step: Self::Action) -> Option<Self::State> {
        Some(Described(self.0.step(&state.0, step)))
    }

    fn format_action(&self, step: &Self::Action) -> String {
        step.to_string()
    }

    fn format_step(&self, last: &Self::State, step: Self::Action) -> Option<String> {
        let mut next = last.0;
        let effects = next.apply(&self.0.scope, step);
        Some(format!("{}\n{:?}", narrate(&step, &effects), Described(next)))
    }

    fn as_svg(&self, path: Path<Self::State, Self::Action>) -> Option<String> {
        let line = |step: Self::Action| {
            let (number, note) = (0, String::new());
            Line { number, step: step.to_string(), note }
        };
        let steps = path.into_actions().into_iter().map(line).collect();
        let unit = Ticks::UNIT.to_owned();
        let scope = self.0.scope.clone();
        let trace = Trace { unit, scope, breaks: None, seed: None, steps };
        Some(crate::root_causes::diagram(&trace).ok()? + STYLE)
    }

    fn properties(&self) -> Vec<stateright::Property<Self>> {
        named_properties::<Self, N, C>(self)
    }
}

#[cfg(test)]
mod tests {
    use leasehold_world::{Property, PropertySet};

    use super::*;

    #[test]
    fn every_property_and_cover_that_applies_to_the_scope_is_listed() {
        let case = ScopeName::Quick.cases(Overrides::default()).remove(0);
        let scope = Scope::new(case.settings).unwrap();
        let properties = || PropertySet::of_scope(&scope);
        let wanted = properties().count() + properties().filter_map(Property::situation).count();
        let model = ExplorerModel::<3, 1>(WorldModel::new(scope.clone(), Reduction::Time));
        assert_eq!(model.properties().len(), wanted);
    }

    #[test]
    #[ignore = "slow"]
    fn a_path_is_described_and_drawn() {
        let case = ScopeName::Quick.cases(Overrides::default()).remove(0);
        let scope = Scope::new(case.settings).unwrap();
        let model = ExplorerModel::<3, 1>(WorldModel::new(scope, Reduction::Time));
        let wanted = stateright::HasDiscoveries::AnyOf(["renewal_after_own_release"].into());
        let checker = model.checker().finish_when(wanted).spawn_bfs().join();
        let path = checker.discovery("renewal_after_own_release").unwrap();
        let model = checker.model();
        let (state, step) = path.clone().into_vec().remove(0);
        let text = model.format_step(&state, step.unwrap()).unwrap();
        assert!(
            text.starts_with("c0 tries to acquire the lock; sends SET to n0 n1 n2\n"),
            "{text}"
        );
        assert!(model.as_svg(path).unwrap().starts_with("<svg"));
    }
}
