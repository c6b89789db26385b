//! Every documented item of `leasehold::testing::server`, with its exact type. They are re-exports of another
//! crate, which cargo-semver-checks cannot follow.

use std::error::Error;
use std::fmt::{Debug, Display};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

use leasehold::testing::server::{
    ConnectionId, Options, Product, Server, ServerClock, State, StoredKey, UnknownRule, User,
    Version,
};

use super::is;

fn traits() {
    fn plain<T: Clone + Debug + Send + Sync + Unpin + UnwindSafe + RefUnwindSafe>() {}
    fn value<T: Copy + Eq>() {}
    fn movable<T: Debug + Send + Unpin>() {}
    fn ordered<T: Ord>() {}
    fn default<T: Default>() {}
    fn displayed<T: Display>() {}
    fn error<T: Error + Eq>() {}
    fn copied<T: Copy>() {}
    plain::<(ConnectionId, Product, ServerClock, State, StoredKey<'_>, UnknownRule, User, Version)>(
    );
    value::<(ConnectionId, Product, State, StoredKey<'_>, Version)>();
    movable::<(Options, Server)>();
    ordered::<ConnectionId>();
    default::<(Options, State)>();
    displayed::<Version>();
    error::<UnknownRule>();
    copied::<ServerClock>();
}

fn server(server: &mut Server) {
    is::<fn(Options) -> Server>(Server::new);
    is::<fn(&mut Server) -> ConnectionId>(Server::connect);
    is::<fn(&mut Server, ConnectionId)>(Server::disconnect);
    is::<fn(&mut Server, Duration, ConnectionId, &[u8])>(Server::receive);
    is::<fn(&Server, ConnectionId) -> bool>(Server::is_open);
    is::<fn(&mut Server, ConnectionId, &mut Vec<u8>)>(Server::take_output);
    is::<fn(&mut Server, Duration)>(Server::advance);
    is::<fn(&mut Server) -> &mut ServerClock>(Server::clock);
    is::<fn(&mut Server, State)>(Server::set_state);
    is::<fn(&mut Server, &[&str], Option<&str>)>(Server::answer);
    is::<fn(&mut Server, Duration, bool)>(Server::restart);
    is::<fn(&Server, &str) -> u64>(Server::calls);
    is::<fn(&Server) -> u64>(Server::offset);
    is::<fn(&Server, &str) -> Option<(usize, Option<usize>)>>(Server::slot_nodes);
    is::<Option<StoredKey<'_>>>(server.keys(Duration::ZERO).next());
    server.announce_shards([(0_usize, 0_usize, String::new())]);
}

fn other_types() {
    const VERSION: Version = Version::new(Product::Redis, 7, 0, 0).with_conditional_commands();
    is::<[Version; 3]>([Version::REDIS_7_0, Version::REDIS_8_2, Version::REDIS_8_6]);
    is::<[Version; 3]>([Version::VALKEY_8_0, Version::VALKEY_9_1, VERSION]);
    is::<fn(Product, u8, u8, u8) -> Version>(Version::new);
    is::<fn(&str, &str) -> Result<User, UnknownRule>>(User::new);
    is::<fn(ConnectionId) -> u64>(ConnectionId::number);
    is::<fn(i64) -> ServerClock>(ServerClock::new);
    is::<fn(&ServerClock, Duration) -> i64>(ServerClock::now_us);
    is::<fn(&mut ServerClock, i64)>(ServerClock::step);
    is::<fn(&mut ServerClock, Duration, i64)>(ServerClock::set_drift);
}

/// A new field or variant would break these patterns.
fn fields_and_variants(options: Options, key: StoredKey<'_>, state: State, product: Product) {
    let Options { version, password, users, clock, uptime, seed, scripts: _ } = options;
    is::<(Version, Option<String>, Vec<User>)>((version, password, users));
    is::<(ServerClock, Duration, u64)>((clock, uptime, seed));
    let StoredKey { database, name, value, ttl } = key;
    is::<(u8, &[u8], Option<&[u8]>, Option<Duration>)>((database, name, value, ttl));
    let (Product::Redis | Product::Valkey) = product;
    let (State::Normal
    | State::Loading
    | State::Busy
    | State::OutOfMemory
    | State::Replica
    | State::MasterDown
    | State::NoReplicas) = state;
}
