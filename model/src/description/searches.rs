//! The searches that check a description.
//!
//! Every fault, further try, node and real client multiplies the number of states. So each search has only
//! some of them.

use leasehold_world::lifecycle::WorkEnds;
use leasehold_world::{Faults, Property, PropertySet, Role, Scope, Settings, counted};

use super::clocks::ExpiringEarly;
use super::{Description, Fault};
use crate::guarantees::guaranteed_by_servers;

/// The fewest nodes that have a minority. Further tries and the faults of the Redis client are searched on no more.
const NODES_WITH_A_MINORITY: u8 = 3;

/// One search of the model checker.
#[derive(Clone, Debug)]
pub struct Search {
    /// What it has beyond its clients, such as a fault. `None` if a user gave the settings.
    additions: Option<Vec<String>>,
    /// Its constants, in ticks.
    pub settings: Settings,
    /// Whether it repeats an earlier search with more of something, and is left out after a failure.
    pub only_confirms: bool,
}

impl Search {
    /// The properties that a client can violate only while it works under its lease.
    pub const OF_HOLDER: PropertySet = PropertySet::of(&[
        Property::ValidityBacked,
        Property::Claimed,
        Property::Continuity,
        Property::WorkExclusion,
        Property::TimelyGrant,
    ]);

    /// The search of settings that a user gave.
    pub fn as_given(settings: Settings) -> Search {
        Search { additions: None, ..Search::new(settings) }
    }

    fn new(settings: Settings) -> Search {
        Search { additions: Some(Vec::new()), settings, only_confirms: false }
    }

    /// What it covers, in a few words.
    pub fn name(&self) -> String {
        let Some(additions) = &self.additions else { return "the settings".to_owned() };
        let roles = &self.settings.roles;
        let (clients, who_renews) = match roles.get(1) {
            None if self.settings.rivals => ("any number of clients", "each renews"),
            None => ("1 client", "renews"),
            Some(second) if second.renewals == 0 => ("2 clients", "one renews"),
            Some(_) => ("2 clients", "both renew"),
        };
        let mut parts =
            vec![format!("{clients} on {}", counted(usize::from(self.settings.nodes), "node"))];
        match roles[0].renewals {
            0 => {}
            1 => parts.push(format!("{who_renews} once")),
            _ => parts.push(format!("{who_renews} twice")),
        }
        parts.extend_from_slice(additions);
        parts.join(", ")
    }

    fn noting(mut self, addition: &str) -> Search {
        self.additions.get_or_insert_default().push(addition.to_owned());
        self
    }

    fn two_clients(given: &Settings, renewals: [u8; 2]) -> Search {
        Search::new(with_one_try(given, 1, &renewals))
    }

    /// A client that can change the key of another is searched alone, because no rival stands for its like.
    fn any_number(given: &Settings, nodes: u8, renewals: u8) -> Search {
        let rivals = given.tasks.as_ref().is_none_or(|tasks| tasks.calls.are_atomic_and_compare());
        Search::new(Settings { rivals, ..with_one_try(given, nodes, &[renewals]) })
    }

    /// What is left of it once the lock has failed: enough to show other failures, in far fewer states.
    pub fn after_failure(mut self) -> Option<Search> {
        if self.only_confirms {
            return None;
        }
        if self.settings.nodes > 1 {
            return Some(self.without_rivals());
        }
        if self.settings.rivals {
            self.settings.roles.iter_mut().for_each(|role| role.renewals = role.renewals.min(1));
        }
        Some(self)
    }

    /// The part of this search that can violate one of the `open` properties; `None` if there are none.
    ///
    /// Most states lie after the stop. But a lone client with one lease never works again once it has stopped, so a
    /// run that violates a property [of the holder](Self::OF_HOLDER) has no stop before that violation.
    pub fn narrowed_to(mut self, open: PropertySet) -> Option<Search> {
        if open.is_empty() {
            return None;
        }
        // A cancelled acquisition is a stop too, and a fault of the file has to happen.
        let needs_stop =
            !open.without(Search::OF_HOLDER).is_empty() || self.settings.faults.cancels > 0;
        // Where an argument shows that the majority lasts, three nodes test that argument as well as more do.
        let is_argued = |scope| open.without(guaranteed_by_servers(&scope)).is_empty();
        let nodes = self.settings.nodes;
        if nodes > NODES_WITH_A_MINORITY && Scope::new(self.settings.clone()).is_ok_and(is_argued) {
            self.settings.nodes = NODES_WITH_A_MINORITY;
            self = self.noting(&format!("in place of {nodes} nodes"));
        }
        if let [only @ Role { starts: 1, .. }] = &mut self.settings.roles[..]
            && !needs_stop
        {
            only.stops = false;
            return Some(self.noting("up to the stop"));
        }
        Some(self)
    }

    fn without_rivals(self) -> Search {
        Search { settings: Settings { rivals: false, ..self.settings }, ..self }
    }

    fn with_fault(mut self, fault: Fault) -> Search {
        fault.add_to(&mut self.settings);
        self = self.noting(&format!("1 {}", fault.name()));
        if fault == Fault::Failover { self.without_rivals() } else { self }
    }

    /// One search for each of `faults`.
    fn with_each(&self, faults: &[Fault]) -> Vec<Search> {
        faults.iter().map(|fault| self.clone().with_fault(*fault)).collect()
    }

    /// The same search with the further tries of `given`, if that has any.
    fn with_tries_of(&self, given: &Settings) -> Option<Search> {
        let settings = Settings { tasks: given.tasks.clone(), ..self.settings.clone() };
        (settings != self.settings).then(|| Search { settings, ..self.clone() }.noting("2 tries"))
    }
}

impl Description {
    /// The searches that check the lock, the smaller ones first.
    pub fn searches(&self) -> Vec<Search> {
        let given = self.mapping().apply(self.scope.settings());
        let with_slip =
            [self.search_with_slip(&given), self.renewal_with_slip(&given)].into_iter().flatten();
        let with_pause = self.search_with_pause(&given);
        self.searches_with_exact_clocks(given)
            .into_iter()
            .chain(with_slip)
            .chain(with_pause)
            .collect()
    }

    /// The pause that every lock must survive. It delays only the client's own steps, which one node shows. A file
    /// that lists the fault gets it on all its nodes instead.
    fn search_with_pause(&self, given: &Settings) -> Option<Search> {
        let search = if self.scope.tasks().calls.are_atomic_and_compare() {
            Search::any_number(given, 1, 2)
        } else {
            Search::two_clients(given, [2, 0])
        };
        let search = Search { only_confirms: true, ..search.with_fault(Fault::Pause) };
        (self.has_pauses && !self.faults.contains(&Fault::Pause)).then_some(search)
    }

    /// In ticks, a lease has no margin, and any slip ends a key early. So there is a slip only if the
    /// real sizes exceed the real margin.
    fn search_with_slip(&self, given: &Settings) -> Option<Search> {
        let given = &with_time_for_a_slip(given);
        let mut search = match self.expiring_early()? {
            // One server stands for them all.
            ExpiringEarly::AllServers => Search::two_clients(given, [0, 0]),
            ExpiringEarly::DecidingServer if !self.scope.tasks().calls.are_atomic_and_compare() => {
                Search::two_clients(given, [0, 0])
            }
            ExpiringEarly::DecidingServer => Search::any_number(given, given.nodes, 0),
            ExpiringEarly::TyingServer => {
                Search::any_number(given, given.nodes, 0).without_rivals()
            }
        };
        search.settings.faults = Faults { node_slips: 1, ..Faults::default() };
        // Renewals and the end of the work are left to the other searches.
        search.settings.work_ends = Some(WorkEnds::AtExpiry);
        // One slip takes only a bare majority. A client that waits for all nodes gets that if one of them fails.
        let is_alone_on_many = !search.settings.rivals && search.settings.nodes > 2;
        if is_alone_on_many && self.scope.tasks().calls.acquire_waits_for_all {
            search = search.with_fault(Fault::Reset);
        }
        Some(search.noting("1 clock slip"))
    }

    /// A key that ends early lets another client in before the late reply to a renewal revives the lease.
    fn renewal_with_slip(&self, given: &Settings) -> Option<Search> {
        let lets_rival_in = self.expiring_early()? != ExpiringEarly::TyingServer;
        let can_revive = self.scope.is_custom()
            && self.scope.renews()
            && given.work_ends != Some(WorkEnds::AtExpiry);
        let mut search = Search { only_confirms: true, ..Search::two_clients(given, [1, 0]) };
        search.settings.faults = Faults { node_slips: 1, ..Faults::default() };
        (lets_rival_in && can_revive).then(|| search.noting("1 clock slip"))
    }

    fn searches_with_exact_clocks(&self, given: Settings) -> Vec<Search> {
        let usual = &self.connection_faults;
        let not_listed: Vec<Fault> =
            usual.iter().copied().filter(|it| !self.faults.contains(it)).collect();

        let pair = Search::two_clients(&given, [2, 0]);
        // These two faults multiply the states of each real client. Rivals can do all that a second one can.
        let has_rivals =
            self.scope.is_custom() && self.scope.tasks().calls.are_atomic_and_compare();
        let (with_rivals, with_pair): (Vec<Fault>, Vec<Fault>) = self
            .faults
            .iter()
            .partition(|it| has_rivals && matches!(it, Fault::Pause | Fault::Resend));
        let mut searches = pair.with_each(&with_pair);
        searches.extend(with_pair.is_empty().then_some(pair));
        searches.extend(Search::any_number(&given, 1, 2).with_each(&with_rivals));

        if !self.scope.tasks().calls.are_atomic_and_compare() {
            // Rivals never change the key of another client, but these clients can.
            let mut three_leases = Search::two_clients(&given, [1, 0]).noting("3 leases");
            // One lease ends another, and a third begins.
            three_leases.settings.roles[0].starts = 2;
            searches.push(three_leases);
            searches.extend(Search::any_number(&given, 1, 1).with_each(&not_listed));
            let both = Search::two_clients(&given, [1, 1]);
            let both = Search { only_confirms: true, ..both };
            searches.extend(both.with_each(&[&not_listed[..], &self.faults].concat()));
            searches.extend(both.with_tries_of(&given));
            if given.nodes == 1 && both.with_tries_of(&given).is_none() {
                return searches;
            }
        }

        let one_node = Search::any_number(&given, 1, 2);
        let one_node = one_node.with_tries_of(&given).unwrap_or(one_node);
        searches.push(usual.iter().copied().fold(one_node, Search::with_fault));

        let all_nodes = Search::any_number(&given, given.nodes, 1);
        searches.extend(all_nodes.with_each(&self.faults));
        if given.nodes > 1 {
            searches.extend(self.faults.is_empty().then_some(all_nodes));
            let mut some_nodes =
                Search::any_number(&given, given.nodes.min(NODES_WITH_A_MINORITY), 1);
            some_nodes.only_confirms = true;
            // The searches above have stalls: on one node together with all this.
            some_nodes.settings.faults.stalls = 0;
            searches.extend(some_nodes.with_each(&not_listed));
            searches.extend(some_nodes.with_tries_of(&given));
        }
        searches
    }
}

/// A slip takes one tick from a key, however large the real skew is. So the lease must last as long as
/// its key, and for more than that tick.
fn with_time_for_a_slip(given: &Settings) -> Settings {
    let mut settings = given.clone();
    settings.max_hold = given.max_hold.map(|longest| longest.max(given.ttl));
    if given.ttl == 1 {
        settings.durations().into_iter().for_each(|(_, ticks)| *ticks *= 2);
    }
    settings
}

/// `given` with one try per call, and a client for each number of `renewals`.
fn with_one_try(given: &Settings, nodes: u8, renewals: &[u8]) -> Settings {
    let role = given.roles[0];
    let roles = renewals.iter().map(|most| Role { renewals: role.renewals.min(*most), ..role });
    let mut settings = Settings { nodes, roles: roles.collect(), ..given.clone() };
    if let Some(tasks) = &mut settings.tasks {
        tasks.calls.retries_acquisition = false;
        tasks.calls.retries_renewal = false;
    }
    settings
}
