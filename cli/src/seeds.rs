//! The options that determine how a seed is simulated, shared by `sim`, `replay` and `shrink`.

use std::collections::BTreeSet;
use std::ops::Range;
use std::str::FromStr;

use leasehold_failures::former;
use leasehold_protocol::{Extend, Mutant, Transport};
use leasehold_sim::{Fault, Options, Profile, record, record_breaking};
use leasehold_world::{Lifecycle, Property, Trace};
use strum::VariantArray;

use crate::exit::Failure;
use crate::help::RESEARCH;

/// Options that determine, together with a seed, one simulated run.
#[derive(clap::Args, Debug)]
pub(crate) struct SeedOptions {
    #[arg(long, default_value_t, help = profile_help(), help_heading = RESEARCH)]
    profile: Profile,
    #[arg(long, default_value = "joined",
        help = lifecycle_help("How clients stop renewing and release"))]
    #[arg(help_heading = RESEARCH)]
    lifecycle: Lifecycle,
    /// The kind of renewal: touch, or touch_or_set, which also sets a missing key
    #[arg(long, default_value = "touch", help_heading = RESEARCH)]
    extend: Extend,
    /// The kind of connection: fifo (one per server) or pooled
    #[arg(long, default_value = "fifo", help_heading = RESEARCH)]
    transport: Transport,
    /// The number of servers, 1 to 9 [default: chosen by the seed]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=9))]
    #[arg(value_name = "N", help_heading = RESEARCH)]
    nodes: Option<u8>,
    /// The number of clients, 1 to 64 [default: chosen by the seed]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=64))]
    #[arg(value_name = "N", help_heading = RESEARCH)]
    clients: Option<u8>,
    /// Plant this bug in the lock, to see which checks find it
    #[arg(long, help_heading = RESEARCH)]
    mutant: Option<Mutant>,
}

/// Says `what` the option --lifecycle does, and lists its values.
pub(crate) fn lifecycle_help(what: &str) -> String {
    let names = Lifecycle::ALL.map(Lifecycle::name).join(", ");
    format!("{what}: {names}. `detached` is go-redsync #158, `joined` is Leasehold")
}

fn profile_help() -> String {
    let names = |is_fault| {
        let profiles = Profile::all().filter(|it| matches!(it, Profile::Only(_)) == is_fault);
        profiles.map(Profile::name).collect::<Vec<_>>().join(", ")
    };
    format!("The faults to inject: {}, or one kind of fault: {}", names(false), names(true))
}

/// The names of [`SeedOptions`].
pub(crate) const OPTION_NAMES: [&str; 7] =
    ["profile", "lifecycle", "extend", "transport", "nodes", "clients", "mutant"];

/// The options that the simulation of the complete client does not have.
#[cfg(servers)]
pub(crate) const NOT_OF_CLIENT: [&str; 6] =
    ["profile", "lifecycle", "extend", "transport", "nodes", "clients"];

impl SeedOptions {
    /// The options of a seed of the complete client.
    #[cfg(servers)]
    pub(crate) fn of_client(&self) -> Result<leasehold_client_sim::Options, Failure> {
        let options = leasehold_client_sim::Options { mutant: self.mutant };
        options.plan(0).validate().map_err(|error| Failure::Argument(error.to_string()))?;
        Ok(options)
    }

    pub(crate) fn options(&self) -> Result<Options, Failure> {
        let SeedOptions { profile, lifecycle, extend, transport, mutant, nodes, clients } = *self;
        if profile == Profile::HandOver && (lifecycle != Lifecycle::Joined || clients == Some(1)) {
            return Err(Failure::Argument(
                "--profile handover needs two or more clients with the lifecycle joined; leave \
                 --lifecycle and --clients out"
                    .to_owned(),
            ));
        }
        let options = Options { profile, lifecycle, extend, transport, mutant, nodes, clients };
        if let Some(fault) = profile.main_fault().filter(|fault| !fault.applies(&options)) {
            let remedy = match (fault, lifecycle) {
                (Fault::Reset, _) => "--transport fifo",
                (_, Lifecycle::Joined) => {
                    "a lifecycle with a renewer task, such as --lifecycle detached"
                }
                _ => "--lifecycle joined",
            };
            return Err(Failure::Argument(format!(
                "--profile {profile}: the fault {:?} cannot happen to these clients; it needs {remedy}",
                fault.name()
            )));
        }
        Ok(options)
    }

    /// Simulates one seed and returns its trace, up to the step that violates `property`. Without
    /// `property`, up to the first false "lock already taken" or else the first violation.
    pub(crate) fn record(&self, seed: u64, property: Option<Property>) -> Result<Trace, Failure> {
        let options = self.options()?;
        let Some(property) = property else { return Ok(record(seed, &options).1) };
        record_breaking(seed, &options, property).ok_or_else(|| {
            let name = property.failure().id();
            Failure::Argument(format!(
                "seed {seed} does not have {name}; leave --property out to replay it anyway, or add --description FILE if it is a seed of your own lock"
            ))
        })
    }
}

/// The options that differ from the defaults, as on a command line.
pub(crate) fn command_line(options: &Options) -> String {
    let Options { profile, lifecycle, extend, transport, mutant, nodes, clients } = *options;
    let defaults = Options::default();
    let options = [
        ("profile", (profile != defaults.profile).then(|| profile.to_string())),
        ("lifecycle", (lifecycle != defaults.lifecycle).then(|| lifecycle.to_string())),
        ("extend", (extend != defaults.extend).then(|| extend.to_string())),
        ("transport", (transport != defaults.transport).then(|| transport.to_string())),
        ("nodes", nodes.map(|nodes| nodes.to_string())),
        ("clients", clients.map(|clients| clients.to_string())),
        ("mutant", mutant.map(|mutant| mutant.name().to_owned())),
    ];
    let option = |(name, value): (&str, Option<String>)| value.map(|it| format!(" --{name} {it}"));
    options.into_iter().filter_map(option).collect()
}

pub(crate) fn parse_property(name: &str) -> Result<Property, String> {
    Property::named(name).ok_or_else(|| {
        let known = Property::VARIANTS.iter().map(|property| property.failure().id());
        let known = Vec::from_iter(BTreeSet::from_iter(known));
        format!("not a failure that a seed can end with; {}", former::FAILURES.advice(name, &known))
    })
}

/// A range of seeds, written as `A..B`. `B` is not part of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Seeds(pub(crate) Range<u64>);

impl FromStr for Seeds {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let rule = "expected A..B with A below B, for instance 0..1000";
        let (from, to) = text.split_once("..").ok_or(rule)?;
        let (from, to): (u64, u64) =
            (from.parse().map_err(|_| rule)?, to.parse().map_err(|_| rule)?);
        if from < to { Ok(Seeds(from..to)) } else { Err(rule.to_owned()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_ranges_are_two_numbers_in_order() {
        assert_eq!("3..7".parse(), Ok(Seeds(3..7)));
        for wrong in ["", "7", "7..", "..7", "7..3", "3..3", "a..b", "1..2..3", "-1..2"] {
            assert!(wrong.parse::<Seeds>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_help_names_every_profile() {
        let mut command = <SeedOptions as clap::Args>::augment_args(clap::Command::new("sim"));
        let help = command.render_help().to_string();
        let words: Vec<&str> =
            help.split(|letter: char| !letter.is_alphabetic() && letter != '_').collect();
        let missing = Profile::all().find(|profile| !words.contains(&profile.name()));
        assert_eq!(missing, None, "{help}");
    }

    #[test]
    fn the_command_line_contains_the_options_that_differ_from_the_defaults() {
        assert_eq!(command_line(&Options::default()), "");
        let options = Options {
            lifecycle: Lifecycle::Sleep,
            extend: Extend::TouchOrSet,
            transport: Transport::Pooled,
            mutant: Some(Mutant::NoKillAfterReset),
            nodes: Some(5),
            clients: Some(2),
            ..Options::default()
        };
        let expected = " --lifecycle sleep --extend touch_or_set --transport pooled --nodes 5 \
                      --clients 2 --mutant no-kill-after-reset";
        assert_eq!(command_line(&options), expected);
    }
}
