//! What version 0.1.1 (commit 1d794d2) added to the public API, and the items of other crates that
//! its manual names.

use std::error::Error;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;

use leasehold::{
    AcquireError, Builder, ClientConfig, Holder, KeyState, LabelError, Lease, Lock, SettingsError,
    WithLockError, blocking,
};
use leasehold_protocol::lease::hand_over::Prospect;
use leasehold_protocol::process::{Change, DataLoss, Process, Recheck};
use leasehold_protocol::{Answer, Attempts, Config, Denial, Input, Micros, Retry, Round};
use leasehold_test_servers::proxy::{
    Counts, FaultCount, Recording, Route, Rule, RuleError, Upstream,
};
use leasehold_test_servers::{Proxy, RigError};

use super::{gives, is};

fn running_within(lock: Lock, blocking: blocking::Lock, timeout: Duration) {
    gives::<Result<u8, WithLockError>>(lock.run_within(timeout, |_: Lease| async { 1 }));
    is::<Result<u8, WithLockError>>(blocking.run_within(timeout, |_: &Lease| 1));
}

fn labels(holder: Holder, state: KeyState, config: ClientConfig) {
    is::<fn(Builder, &str) -> Builder>(Builder::label);
    is::<usize>(const { Builder::LABEL_MAX });
    is::<fn(&AcquireError) -> Option<&Holder>>(AcquireError::holder);
    is::<[Option<String>; 2]>([holder.label, config.label]);
    if let KeyState::Locked { label, .. } = state {
        is::<Option<String>>(label);
    }
}

fn label_error(value: LabelError) {
    implements!(LabelError: Copy, Eq, Error, Send, Sync);
    is::<fn(LabelError) -> SettingsError>(SettingsError::Label);
    match value {
        LabelError::TooLong(inner) => is::<usize>(inner),
        LabelError::Character(inner) => is::<char>(inner),
        LabelError::Empty => {}
        _ => {}
    }
}

// The crate `leasehold-protocol`. Its types can be matched and built in full.

fn denial(mut value: leasehold_protocol::denial::Denial<Micros>, input: &Input<u64>) {
    implements!(Denial<Micros>: Copy, Debug, Eq, Send, Sync);
    value.handle(input);
    is::<fn(&Config, Round<Micros>, Micros, bool) -> Denial<Micros>>(Denial::new);
    is::<fn(&Denial<Micros>, Micros) -> bool>(Denial::is_final);
    is::<fn(&Denial<Micros>) -> Micros>(Denial::deadline);
    is::<fn(&Denial<Micros>) -> &Round<Micros>>(Denial::round);
    is::<fn(&Denial<Micros>) -> Micros>(Denial::at);
}

fn prospect(value: Prospect) {
    implements!(Prospect: Copy, Debug, Eq, Send, Sync);
    let (Prospect::Undecided | Prospect::Good | Prospect::Gone | Prospect::Later) = value;
    is::<fn(&Config, &Round<Micros>) -> Prospect>(Prospect::of);
}

fn recheck(process: &Process<String>, data_loss: Option<DataLoss>, now: Micros) {
    implements!(Recheck: Copy, Debug, Eq, Send, Sync);
    let change = Change { new_process: true, data_loss };
    let (Recheck::None | Recheck::Renewing | Recheck::All) = process.recheck(change, true, now);
}

fn methods_of_the_protocol() {
    is::<fn(Answer, Option<Answer>) -> Answer>(Answer::after_read);
    is::<fn(&Attempts<Micros>, &Retry) -> bool>(Attempts::is_at_last);
    is::<fn(&Round<Micros>) -> bool>(Round::may_become_split);
}

// `docs/proxy.md` offers `leasehold_test_servers::Proxy` for tests in Rust.

fn starting_a_proxy(address: SocketAddr, to: Upstream, route: Route, rules: Vec<Rule>) {
    implements!(Rule: FromStr<Err = RuleError>);
    is::<Result<Proxy, RigError>>(Proxy::start(to.clone(), rules.clone()));
    is::<Result<Proxy, RigError>>(Proxy::listen(address, to.clone(), rules.clone(), 0_u64));
    is::<Result<Proxy, RigError>>(Proxy::listen_with_route(address, route, rules, 0_u64));
    is::<Route>(Route::new(to));
    is::<fn(Route, &Recording) -> Route>(Route::recorded);
}

fn upstream(value: Upstream) {
    is::<fn(&str) -> Result<Upstream, RigError>>(Upstream::parse);
    match value {
        Upstream::Tcp(host, port) => is::<(String, u16)>((host, port)),
        Upstream::Unix(inner) => is::<std::path::PathBuf>(inner),
    }
}

fn proxy() {
    implements!(Proxy: Debug, Send, Sync);
    is::<fn(&Proxy) -> SocketAddr>(Proxy::address);
    is::<fn(&Proxy) -> String>(Proxy::url);
    is::<fn(&Proxy, Rule)>(Proxy::add);
    is::<fn(&Proxy)>(Proxy::clear);
    is::<fn(&Proxy)>(Proxy::hold);
    is::<fn(&Proxy)>(Proxy::deliver);
    is::<fn(&Proxy)>(Proxy::cut);
    is::<fn(&Proxy)>(Proxy::reset);
    is::<fn(&Proxy)>(Proxy::partition);
    is::<fn(&Proxy)>(Proxy::heal);
    is::<fn(&Proxy) -> u64>(Proxy::connections);
    is::<fn(&Proxy) -> usize>(Proxy::open_connections);
    is::<fn(&Proxy) -> Counts>(Proxy::counts);
}

fn counts(value: Counts, fault: FaultCount) {
    let Counts { connections, requests, replies, faults } = value;
    is::<([u64; 3], Vec<FaultCount>)>(([connections, requests, replies], faults));
    let FaultCount { fault, matched, injected } = fault;
    is::<(String, u64, u64)>((fault, matched, injected));
}

/// `docs/root-causes.md` names it.
fn root_causes(trace: &leasehold_world::Trace) -> Result<(), Box<dyn Error>> {
    for explanation in leasehold_sim::explain(trace)? {
        is::<(u8, usize)>((explanation.client, explanation.step));
        is::<(leasehold_sim::Cause, String)>((explanation.cause, explanation.sentence()));
    }
    Ok(())
}
