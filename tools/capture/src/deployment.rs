//! Finds the servers with which a capture begins, and those who know of later ones.

use std::time::Duration;

use leasehold::conformance::{Locator, Target};
use leasehold_history::MAX_NODES;
use leasehold_world::counted;

use super::LiveArgs;
use super::cluster::Cluster;
use super::guard::Guard;
use super::sentinel::SentinelWatch;
use super::server::{Problem, Server, describe};
use crate::exit::Failure;
use crate::servers::connection::with_shell_remedy;
use crate::servers::endpoints;

/// A reader that gets no lines takes this long to notice that it must close.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// What the options name.
#[derive(Default)]
pub(super) struct Deployment {
    /// Each of them can bear a monitor.
    pub(super) servers: Vec<Server>,
    pub(super) sentinels: Vec<SentinelWatch>,
    pub(super) cluster: Option<Cluster>,
    /// What to tell before the capture.
    pub(super) statement: Option<String>,
    pub(super) caveats: Vec<String>,
}

impl Deployment {
    pub(super) fn find(args: &LiveArgs, guard: Guard) -> Result<Deployment, Failure> {
        let endpoints =
            endpoints(&args.nodes).map_err(|error| Failure::Argument(error.to_string()))?;
        let builder = args.connection.builder(&endpoints).map_err(Failure::Argument)?;
        let locators =
            Locator::all(&builder, args.connection.node_timeout.unwrap_or(REPLY_TIMEOUT))
                .map_err(|error| Failure::Argument(with_shell_remedy(&error)))?;
        let mut deployment = Deployment::default();
        for locator in &locators {
            let name = locator.name();
            let targets = locator.locate().map_err(|error| failed(name, &describe(error)))?;
            let is_cluster =
                name.split(':').next().is_some_and(|scheme| scheme.ends_with("+cluster"));
            match &targets[..] {
                [target] if !is_cluster => {
                    deployment.add(locator, target, locators.len() == 1, guard)?
                }
                _ => deployment = Deployment::of_cluster(name, targets, guard)?,
            }
        }
        Ok(deployment)
    }

    /// Adds the server at an address, or the primary that Sentinels name.
    fn add(
        &mut self,
        locator: &Locator,
        target: &Target,
        is_alone: bool,
        guard: Guard,
    ) -> Result<(), Failure> {
        let name = locator.name();
        let server = Server::open(name.to_owned(), target.clone(), guard);
        let is_member = match &server {
            Ok(server) => server.sample.is_in_cluster,
            Err(Problem::Replica { is_in_cluster, .. }) => *is_in_cluster,
            Err(Problem::Connection(_) | Problem::Refusal(_)) => false,
        };
        if is_member && is_alone {
            match Deployment::of_cluster(name, vec![target.clone()], guard) {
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
        let mut server = server.map_err(|problem| failed(name, &problem.to_string()))?;
        if let Some(same) =
            self.servers.iter().find(|other| other.sample.run_id == server.sample.run_id)
        {
            return Err(Failure::Argument(format!(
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
    fn of_cluster(name: &str, known: Vec<Target>, guard: Guard) -> Result<Deployment, Failure> {
        let cluster = Cluster::find(known).map_err(|error| failed(name, &error))?;
        let shards = cluster.primaries().len();
        if shards > MAX_NODES {
            return Err(Failure::Argument(format!(
                "{name} has {shards} shards, but the limit is {MAX_NODES}; name the primaries that store your lock \
                 with redis://"
            )));
        }
        let open = |target: &Target| {
            let name = if shards > 1 { target.address() } else { name.to_owned() };
            let server = Server::open(name.clone(), target.clone(), guard);
            let server = server.map_err(|problem| failed(&name, &problem.to_string()))?;
            Ok(Server { is_followed: true, ..server })
        };
        let servers = cluster.primaries().iter().map(open).collect::<Result<_, Failure>>()?;
        Ok(Deployment { servers, cluster: Some(cluster), ..Deployment::default() })
    }
}

fn failed(name: &str, error: &str) -> Failure {
    Failure::Server(with_shell_remedy(&format!("{name}: {error}")))
}
