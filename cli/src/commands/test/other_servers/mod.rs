//! Names the servers that a command may use beside those of the test, and goes on there only with consent.
//!
//! They are found in its variables before it starts, and among its connections in the first run. None is contacted.

mod question;
mod sources;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use leasehold_history::words::list;
use leasehold_processes::address::Address;
use leasehold_processes::other_servers::{OtherServer, Wanted, Watch};
use leasehold_program_tester::Servers;

use super::selection::Test;
use crate::exit::{Failure, print_notice, print_warning};
use crate::layout::shell_argument;

/// The most servers that a sentence names. The advice has the options for all.
const SHOWN: usize = 20;

/// A sentence that names them, and what to do.
pub(super) fn warning(servers: &[OtherServer]) -> Option<(String, String)> {
    servers.first()?;
    let verb = if servers.iter().any(|it| it.variable.is_none()) { "uses" } else { "may use" };
    let configured = Vec::from_iter(
        servers.iter().filter(|it| it.variable.is_some()).flat_map(|it| it.address.with_ports()),
    );
    let is_repeated = |it: &OtherServer| {
        it.variable.is_none() && configured.iter().any(|own| own.covers(&it.address))
    };
    let servers = Vec::from_iter(servers.iter().filter(|it| !is_repeated(it)));
    let names = list(servers.iter().map(ToString::to_string), SHOWN);
    let values: BTreeSet<String> =
        servers.iter().map(|it| it.variable.clone().unwrap_or(it.address.to_string())).collect();
    let options: Vec<String> =
        values.iter().map(|value| format!("--allow-server {}", shell_argument(value))).collect();
    let text = format!("the command {verb} servers that are not the test's own: {names}");
    let advice = format!(
        "point it at $REDIS_URL or at throwaway servers; if their data may be lost, add {}",
        options.join(" ")
    );
    Some((super::text::shown(&text), super::text::shown(&advice)))
}

/// Whether the program has connected to one that is known to be Redis.
pub(super) fn has_used_redis(servers: &[OtherServer]) -> bool {
    servers.iter().any(|server| server.is_redis && server.variable.is_none())
}

/// A value of `--allow-server`. The name of a variable has the form of a host.
pub(super) fn parse_allowed(text: &str) -> Result<String, &'static str> {
    let rule = "write one address, such as localhost:5432, or the name of a variable without a $";
    Address::parse(text).map(|_| text.to_owned()).ok_or(rule)
}

/// The other servers of one test.
pub(super) struct OtherServers {
    pub(super) found: Vec<OtherServer>,
    allowed: Vec<Address>,
    /// The values of `--allow-server` that are its variables, or hosts in them.
    known_names: Vec<String>,
    /// The other values.
    unknown_names: Vec<String>,
}

impl OtherServers {
    /// Those in the variables of its command.
    pub(super) fn configured(test: &Test, servers: &Servers) -> OtherServers {
        let settings = &test.settings;
        let sources = sources::of(test);
        let is_variable = |value: &str| sources.iter().any(|source| source.has(value));
        let (variables, addresses): (Vec<&String>, Vec<_>) =
            settings.allow_server.iter().partition(|value| is_variable(value));
        let named = variables
            .iter()
            .flat_map(|name| sources.iter().map(move |source| (source, source.host_of(name))));
        let mut allowed: Vec<Address> = named
            .flat_map(|(source, name)| source.servers_in(name, Wanted::Any))
            .flat_map(|it| it.address.with_ports())
            .collect();
        allowed.extend(addresses.iter().filter_map(|text| Address::parse(text)));
        allowed.extend(
            servers.backends.iter().flat_map(|via| &via.addresses).copied().map(Address::from),
        );
        let fixed = settings.port.into_iter().flat_map(|first| (first..).take(test.nodes()));
        let own: Vec<Address> =
            fixed.map(|port| Address { host: "localhost".to_owned(), port: Some(port) }).collect();
        let mut found = Vec::from_iter(sources.iter().flat_map(|source| source.servers()));
        let (known_names, unknown_names) =
            settings.allow_server.iter().cloned().partition(|value| {
                is_variable(value)
                    || found.iter().any(|it| it.address.host.eq_ignore_ascii_case(value))
            });
        found.retain(|server| {
            !server.variable.iter().any(|name| variables.contains(&name))
                && !allowed.iter().chain(&own).any(|address| address.covers(&server.address))
        });
        OtherServers { found, allowed, known_names, unknown_names }
    }
}

/// Names the values of `--allow-server` that are written like a variable, but are none in any test.
///
/// That is no error: a container may have such a name, and a project file may name a variable that only CI sets.
pub(super) fn warn_of_unknown_variables(tests: &[OtherServers]) {
    let is_like_variable = |value: &&String| {
        !value.contains(['.', ':', '-'])
            && !value.eq_ignore_ascii_case("localhost")
            && value.contains(|letter: char| letter == '_' || letter.is_ascii_uppercase())
    };
    let unknown = tests.iter().flat_map(|test| &test.unknown_names).filter(is_like_variable);
    let unknown = unknown.filter(|name| tests.iter().all(|test| !test.known_names.contains(name)));
    for name in BTreeSet::from_iter(unknown) {
        print_warning(&format!(
            "--allow-server {name}: neither the environment nor .env has such a variable, so it is \
             taken for a host; correct the name, or write a host with its port"
        ));
    }
}

/// Asks the user about each server once, in all tests of a call. If nobody can be asked, the answer is no.
pub(super) struct Consent {
    can_ask: bool,
    stop: Arc<AtomicBool>,
    agreed: Vec<OtherServer>,
}

impl Consent {
    pub(super) fn new(is_json: bool, stop: Arc<AtomicBool>) -> Self {
        Consent { can_ask: !is_json && question::can_ask(), stop, agreed: Vec::new() }
    }

    /// Fails if the user does not agree.
    pub(super) fn obtain(&mut self, servers: &[OtherServer]) -> Result<(), Failure> {
        let new: Vec<OtherServer> =
            servers.iter().filter(|it| !self.agreed.contains(it)).cloned().collect();
        let Some((text, advice)) = warning(&new) else { return Ok(()) };
        if !self.can_ask {
            return Err(Failure::Argument(format!(
                "{text}; it was not tested, because data and jobs there could be lost; {advice}"
            )));
        }
        print_warning(&text);
        print_notice(
            "It will run many times, and be paused and killed. Data and jobs on those servers can be lost.",
        );
        if !question::agrees(&self.stop) {
            return Err(Failure::Argument(format!("the command was not tested; {advice}")));
        }
        self.agreed.extend(new);
        Ok(())
    }

    /// Looks at the connections of a run, and returns the servers that the user has not yet heard of.
    pub(super) fn look(&self, watch: &mut Watch, others: &mut OtherServers) -> Vec<OtherServer> {
        let mut new = Vec::new();
        for peer in watch.new_peers() {
            let address = Address::from(peer);
            let is_among = |known: &[Address]| {
                known.iter().any(|it| it.covers(&address))
                    || known.iter().any(|it| it.resolves_to(&address))
            };
            let is_redis = peer.port() == 6379
                || others.found.iter().any(|it| it.is_redis && it.address.covers(&address));
            let server =
                OtherServer { address: address.clone(), variable: None, file: None, is_redis };
            if !others.found.contains(&server) && !is_among(&others.allowed) {
                let agreed = self.agreed.iter().flat_map(|it| it.address.with_ports());
                if !is_among(&Vec::from_iter(agreed)) {
                    new.push(server.clone());
                }
                others.found.push(server);
            }
        }
        new
    }

    /// [`obtain`](Self::obtain) during a run. The run is stopped meanwhile, which spoils its times.
    pub(super) fn obtain_during(
        &mut self,
        watch: &Watch,
        servers: &[OtherServer],
    ) -> Result<(), Failure> {
        watch.stop();
        if self.can_ask {
            print_notice("leasehold test: the command is stopped until you answer");
        }
        self.obtain(servers).inspect_err(|_| watch.kill())?;
        watch.resume();
        Ok(())
    }
}
