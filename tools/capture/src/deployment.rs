//! Finds the servers with which a capture begins, and those who know of later ones.

use leasehold::conformance::{Locator, Target};
use leasehold_failures::counted;
use leasehold_history::MAX_NODES;

use crate::Wording;
use crate::cluster::Cluster;
use crate::error::Error;
use crate::guard::Guard;
use crate::sentinel::SentinelWatch;
use crate::server::{Problem, Server, describe};

/// The servers with which a capture begins.
pub struct Deployment {
    /// Each of them can bear a monitor.
    pub(crate) servers: Vec<Server>,
    pub(crate) sentinels: Vec<SentinelWatch>,
    pub(crate) cluster: Option<Cluster>,
    statement: Option<String>,
    pub(crate) caveats: Vec<String>,
    pub(crate) guard: Guard,
    pub(crate) wording: Wording,
}

/// How busy a server is, and so what a monitor will cost it.
pub struct Load<'a> {
    /// The server's URL or address, without the password.
    pub name: &'a str,
    /// The commands that it executes.
    pub commands_per_second: u64,
    /// The input that it receives.
    pub bytes_per_second: u64,
    /// Bytes until `maxmemory`, if there is one.
    pub headroom: Option<u64>,
}

impl Deployment {
    /// Connects to the servers, and fails unless each is a primary that can bear a monitor. With `risks_eviction`, a
    /// server may be at or near its `maxmemory`.
    pub fn find(
        locators: &[Locator],
        risks_eviction: bool,
        wording: Wording,
    ) -> Result<Deployment, Error> {
        let mut deployment = Deployment::empty(Guard { risks_eviction }, wording);
        for locator in locators {
            let name = locator.name();
            let targets =
                locator.locate().map_err(|error| deployment.failed(name, &describe(error)))?;
            let is_cluster =
                name.split(':').next().is_some_and(|scheme| scheme.ends_with("+cluster"));
            match &targets[..] {
                [target] if !is_cluster => deployment.add(locator, target, locators.len() == 1)?,
                _ => deployment = deployment.of_cluster(name, targets)?,
            }
        }
        Ok(deployment)
    }

    /// A sentence that says so, if more servers will be captured than were named.
    pub fn statement(&self) -> Option<&str> {
        self.statement.as_deref()
    }

    /// The load of each server when it was found.
    pub fn loads(&self) -> impl ExactSizeIterator<Item = Load<'_>> {
        self.servers.iter().map(|Server { name, sample, .. }| Load {
            name,
            commands_per_second: sample.commands_per_second,
            bytes_per_second: sample.bytes_per_second,
            headroom: sample.headroom,
        })
    }

    fn empty(guard: Guard, wording: Wording) -> Deployment {
        Deployment {
            servers: Vec::new(),
            sentinels: Vec::new(),
            cluster: None,
            statement: None,
            caveats: Vec::new(),
            guard,
            wording,
        }
    }

    /// Adds the server at an address, or the primary that Sentinels name.
    fn add(&mut self, locator: &Locator, target: &Target, is_alone: bool) -> Result<(), Error> {
        let name = locator.name();
        let server = Server::open(name.to_owned(), target.clone(), self.guard);
        let is_member = match &server {
            Ok(server) => server.sample.is_in_cluster,
            Err(Problem::Replica { is_in_cluster, .. }) => *is_in_cluster,
            Err(Problem::Connection(_) | Problem::Refusal(_)) => false,
        };
        if is_member && is_alone {
            match self.of_cluster(name, vec![target.clone()]) {
                Ok(cluster) => {
                    let shards = counted(cluster.servers.len() as u64, "shard");
                    let statement = format!("{name} belongs to a cluster of {shards}, which is captured whole.");
                    *self = Deployment { statement: Some(statement), ..cluster };
                    return Ok(());
                }
                Err(failure) => self.caveats.push(format!(
                    "{name} belongs to a cluster, whose other shards were not captured ({failure}). For all, \
                     permit +cluster|slots and write redis+cluster://, behind NAT with --map-address"
                )),
            }
        } else if is_member {
            self.caveats.push(format!(
                "{name} belongs to a cluster, of which only the named shards were captured; for all, make it the only --node"
            ));
        }
        let mut server = server.map_err(|problem| self.failed(name, &problem.to_string()))?;
        if let Some(same) =
            self.servers.iter().find(|other| other.sample.run_id == server.sample.run_id)
        {
            return Err(Error::Nodes(format!(
                "{} and {name} are the same server; name it once, which covers all databases",
                same.name
            )));
        }
        let sentinels =
            SentinelWatch::all(locator, target, (!is_alone).then_some(self.servers.len()));
        server.is_followed = !sentinels.is_empty();
        self.sentinels.extend(sentinels);
        self.servers.push(server);
        Ok(())
    }

    /// All shards of the cluster to which the `known` servers belong.
    fn of_cluster(&self, name: &str, known: Vec<Target>) -> Result<Deployment, Error> {
        let cluster = Cluster::find(known).map_err(|error| self.failed(name, &error))?;
        let shards = cluster.primaries().len();
        if shards > MAX_NODES {
            return Err(Error::Nodes(format!(
                "{name} has {shards} shards, but the limit is {MAX_NODES}; name the primaries that store your lock \
                 with redis://"
            )));
        }
        let open = |target: &Target| {
            let name = if shards > 1 { target.address() } else { name.to_owned() };
            let server = Server::open(name.clone(), target.clone(), self.guard);
            let server = server.map_err(|problem| self.failed(&name, &problem.to_string()))?;
            Ok(Server { is_followed: true, ..server })
        };
        let servers = cluster.primaries().iter().map(open).collect::<Result<_, Error>>()?;
        Ok(Deployment {
            servers,
            cluster: Some(cluster),
            ..Deployment::empty(self.guard, self.wording)
        })
    }

    fn failed(&self, name: &str, error: &str) -> Error {
        Error::Server((self.wording.with_remedy)(&format!("{name}: {error}")))
    }
}
