//! The searches that check a description.
//!
//! Every fault, further try, node and real client multiplies the number of states. So each search has only
//! some of them.

use leasehold_world::{Role, Settings, counted};

use super::{Description, Fault};

/// The most nodes on which further tries and the faults of the Redis client are searched. Three have a
/// minority.
const MOST_NODES_WITH_RETRIES: u8 = 3;

/// One search of the model checker.
#[derive(Clone, Debug)]
pub struct Search {
    /// What it covers, in a few words.
    pub name: String,
    /// Its constants, in ticks.
    pub settings: Settings,
    /// Whether it repeats an earlier search with more of something, and is left out after a failure.
    pub only_confirms: bool,
}

impl Search {
    /// A search that runs whatever the others have found.
    pub fn new(name: String, settings: Settings) -> Search {
        Search { name, settings, only_confirms: false }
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
            self.name = self.name.replace("twice", "once");
            self.settings.roles.iter_mut().for_each(|role| role.renewals = role.renewals.min(1));
        }
        Some(self)
    }

    fn without_rivals(self) -> Search {
        let name = self.name.replace("any number of clients", "1 client").replace("each ", "");
        Search { name, settings: Settings { rivals: false, ..self.settings }, ..self }
    }

    fn with_fault(mut self, fault: Fault) -> Search {
        fault.add_to(&mut self.settings);
        self.name += &format!(", 1 {}", fault.name());
        if fault == Fault::Failover { self.without_rivals() } else { self }
    }

    /// One search for each of `faults`.
    fn with_each(&self, faults: &[Fault]) -> Vec<Search> {
        faults.iter().map(|fault| self.clone().with_fault(*fault)).collect()
    }

    /// The same search with the further tries of `given`, if that has any.
    fn with_tries_of(&self, given: &Settings) -> Option<Search> {
        let settings = Settings { tasks: given.tasks.clone(), ..self.settings.clone() };
        let name = format!("{}, 2 tries", self.name);
        (settings != self.settings).then_some(Search { name, settings, ..*self })
    }
}

impl Description {
    /// The searches that check the lock, the smaller ones first.
    pub fn searches(&self) -> Vec<Search> {
        let given = self.mapping().apply(self.scope.settings());
        let usual = &self.library.preset().faults;
        let not_listed: Vec<Fault> =
            usual.iter().copied().filter(|it| !self.faults.contains(it)).collect();

        let pair = self.two_clients(&given, [2, 0], ", one renews twice");
        let mut searches = pair.with_each(&self.faults);
        searches.extend(self.faults.is_empty().then_some(pair));

        if !self.scope.tasks().calls.are_atomic_and_compare() {
            // Rivals never change the key of another client, but these clients can.
            let mut three_leases = self.two_clients(&given, [1, 0], ", one renews once");
            three_leases.name += ", 3 leases";
            // One lease ends another, and a third begins.
            three_leases.settings.roles[0].starts = 2;
            searches.push(three_leases);
            searches.extend(self.any_number(&given, 1, 1).without_rivals().with_each(&not_listed));
            let both = self.two_clients(&given, [1, 1], ", both renew once");
            let both = Search { only_confirms: true, ..both };
            searches.extend(both.with_each(&[&not_listed[..], &self.faults].concat()));
            return searches;
        }

        let one_node = self.any_number(&given, 1, 2);
        let one_node = one_node.with_tries_of(&given).unwrap_or(one_node);
        searches.push(usual.iter().copied().fold(one_node, Search::with_fault));

        let all_nodes = self.any_number(&given, given.nodes, 1);
        searches.extend(all_nodes.with_each(&self.faults));
        if given.nodes > 1 {
            searches.extend(self.faults.is_empty().then_some(all_nodes));
            let mut some_nodes =
                self.any_number(&given, given.nodes.min(MOST_NODES_WITH_RETRIES), 1);
            some_nodes.only_confirms = true;
            // The searches above have stalls: on one node together with all this.
            some_nodes.settings.faults.stalls = 0;
            searches.extend(some_nodes.with_each(&not_listed));
            searches.extend(some_nodes.with_tries_of(&given));
        }
        searches
    }

    fn two_clients(&self, given: &Settings, renewals: [u8; 2], how_renewed: &str) -> Search {
        let name =
            format!("2 clients on 1 node{}", if self.scope.renews() { how_renewed } else { "" });
        Search::new(name, with_one_try(given, 1, &renewals))
    }

    fn any_number(&self, given: &Settings, nodes: u8, renewals: u8) -> Search {
        let how_renewed = match renewals {
            _ if !self.scope.renews() => "",
            1 => ", each renews once",
            _ => ", each renews twice",
        };
        let name = format!(
            "any number of clients on {}{how_renewed}",
            counted(usize::from(nodes), "node")
        );
        Search::new(name, Settings { rivals: true, ..with_one_try(given, nodes, &[renewals]) })
    }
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
