//! What release b36f5d9 added to the public API.

use std::error::Error;
use std::fmt::{Debug, Display};
use std::str::FromStr;
use std::time::Duration;

use leasehold::testing::server::{Change, ConnectionId, ExecutedCommand, Server, Version};
use leasehold::testing::{Nodes, Write};
use leasehold::{
    AcquireError, BadUrl, Builder, Client, ClientConfig, ConnectError, Event, Events, ExtendName,
    Guard, HandoverError, Holder, KeyAtNode, KeyState, KeyStatus, Lease, Lock, Loss, NodeError,
    ParseTicketError, Retry, SettingsError, Ticket, UrlProblem, Votes, blocking,
};

use super::{Acquired, gives, is};

fn handing_over(client: Client, lock: Lock, guard: Guard, ticket: &Ticket) {
    gives::<Result<Ticket, HandoverError>>(guard.hand_over());
    gives::<Acquired>(client.adopt(ticket));
    gives::<Acquired>(lock.adopt(ticket));
    is::<(usize, Option<&str>)>((ticket.keys().len(), ticket.keys().next()));
}

fn asking(client: Client) {
    gives::<KeyStatus>(client.status("key"));
}

/// The crates in the signatures are available without a dependency of the same version.
fn reexports(client: leasehold::redis::Client, tls: leasehold::rustls::ClientConfig) {
    is::<Builder>(Client::builder().node(client).tls(tls));
    is::<fn(leasehold::getrandom::Error) -> ConnectError>(ConnectError::NoRandomness);
}

fn methods() {
    is::<fn(Builder, &str, &str) -> Builder>(Builder::map_address);
    is::<fn(Builder, bool) -> Builder>(Builder::ordered_commands);
    is::<fn(Builder, &str) -> Builder>(Builder::internal_prefix);
    is::<fn(Lock, Duration) -> Lock>(Lock::grace);
    is::<fn(Lock, Duration) -> Lock>(Lock::min_hold);
    is::<fn(&Guard)>(Guard::cancel_min_hold);
    is::<fn(&Lease) -> Option<u64>>(Lease::try_fencing_token);
    is::<fn(&mut Events) -> Option<Event>>(Events::blocking_next);
    is::<fn(&mut Events) -> Option<Event>>(Events::try_next);
}

fn without_async() {
    type Adopted = Result<blocking::Guard, AcquireError>;
    is::<fn(&blocking::Client, &Ticket) -> Adopted>(blocking::Client::adopt);
    is::<fn(&blocking::Client, &str) -> KeyStatus>(blocking::Client::status);
    is::<fn(&blocking::Lock, &Ticket) -> Adopted>(blocking::Lock::adopt);
    is::<fn(&blocking::Guard)>(blocking::Guard::cancel_min_hold);
    is::<fn(blocking::Guard) -> Result<Ticket, HandoverError>>(blocking::Guard::hand_over);
}

fn ticket() {
    implements!(Ticket: Clone, Debug, Display, Eq, FromStr<Err = ParseTicketError>, Send, Sync);
    implements!(ParseTicketError: Copy, Eq, Error, Send, Sync);
    is::<fn(&Ticket) -> &str>(Ticket::key);
    is::<fn(&Ticket) -> Duration>(Ticket::remaining_at_handover);
}

fn handover_error(value: HandoverError) {
    implements!(HandoverError: Clone, Eq, Error, Send, Sync);
    match value {
        HandoverError::Released { key } => is::<String>(key),
        HandoverError::Lost { key, loss, last } => {
            is::<(String, Loss, Option<Votes>)>((key, loss, last))
        }
        HandoverError::Closed => {}
        _ => {}
    }
}

fn key_status(value: KeyStatus) {
    implements!(KeyStatus: Clone, Debug, Eq, Send, Sync);
    let KeyStatus { state, nodes, .. } = value;
    is::<KeyState>(state);
    is::<Vec<(String, KeyAtNode)>>(nodes);
}

fn key_state(value: KeyState) {
    implements!(KeyState: Clone, Debug, Display, Eq, Send, Sync);
    match value {
        KeyState::Locked { expires_in, lease_id, .. } => {
            is::<(Option<Duration>, Option<String>)>((expires_in, lease_id))
        }
        KeyState::Free | KeyState::Unknown => {}
    }
}

fn key_at_node(value: KeyAtNode) {
    implements!(KeyAtNode: Clone, Debug, Display, Eq, Send, Sync);
    match value {
        KeyAtNode::Taken(inner) => is::<Holder>(inner),
        KeyAtNode::Unknown { why } => is::<String>(why),
        KeyAtNode::Free => {}
    }
    is::<fn(&KeyAtNode) -> Option<&Holder>>(KeyAtNode::holder);
}

fn holder(value: Holder) {
    implements!(Holder: Display);
    is::<bool>(value.is_other_type);
}

fn settings_error(value: SettingsError) {
    match value {
        SettingsError::MinValidity { minimum, ttl, validity } => {
            is::<[Duration; 3]>([minimum, ttl, validity])
        }
        SettingsError::Grace { grace, ttl } => is::<[Duration; 2]>([grace, ttl]),
        SettingsError::TtlTooLong(inner) => is::<Duration>(inner),
        SettingsError::MinHoldTooLong(inner) => is::<Duration>(inner),
        SettingsError::EmptyPrefix
        | SettingsError::HashTagInPrefix
        | SettingsError::NoKey
        | SettingsError::SeveralSlots => {}
        _ => {}
    }
}

fn acquire_error(value: AcquireError) {
    match value {
        AcquireError::TicketExpired { key, last } => is::<(String, Votes)>((key, last)),
        AcquireError::OtherKey { key, ticket } => is::<(String, String)>((key, ticket)),
        _ => {}
    }
}

fn node_error(value: NodeError) {
    match value {
        NodeError::Replaced(inner) => is::<String>(inner),
        NodeError::HandshakeHangup => {}
        _ => {}
    }
}

fn event(value: Event) {
    if let Event::HandedOver { key } = value {
        is::<String>(key);
    }
}

fn nodes() {
    is::<fn(&Nodes) -> Vec<Write>>(Nodes::take_writes);
    is::<fn(&Nodes, usize, usize)>(Nodes::replicate);
    is::<fn(&Nodes, usize, Duration)>(Nodes::set_lag);
    is::<fn(&Nodes, usize)>(Nodes::catch_up);
    is::<fn(&Nodes, usize) -> Option<u64>>(Nodes::replicated_offset);
    is::<fn(&Nodes, usize)>(Nodes::promote);
    is::<fn(&Nodes, usize, &str) -> Vec<String>>(Nodes::keys_in_slot);
}

fn write(value: Write) {
    implements!(Write: Clone, Debug, Eq, Send, Sync);
    let Write { host, node, at, request, offset, change, .. } = value;
    is::<(u64, usize, Duration, u64, u64, Change)>((host, node, at, request, offset, change));
}

fn server() {
    is::<fn(&mut Server) -> Vec<ExecutedCommand>>(Server::take_commands);
    is::<fn(&Server) -> u64>(Server::offset);
    is::<fn(&Server, &str) -> Option<(usize, Option<usize>)>>(Server::slot_nodes);
    is::<Version>(const { Version::REDIS_7_0.with_conditional_commands() });
}

fn executed_command(value: ExecutedCommand) {
    implements!(ExecutedCommand: Clone, Debug, Eq, Send, Sync);
    let ExecutedCommand { database, words, connection, is_from_script, .. } = value;
    is::<(u8, Vec<Vec<u8>>, ConnectionId, bool)>((database, words, connection, is_from_script));
}

/// These are hidden in the API's documentation, but `docs/upgrading.md` promises them.
#[allow(deprecated, reason = "they must still compile")]
fn names_of_the_first_release(config: ClientConfig, bad_url: BadUrl) {
    is::<fn(leasehold::driver::Builder, bool) -> Builder>(Builder::redact_keys);
    is::<fn(Builder, leasehold::protocol::Extend) -> Builder>(Builder::extend);
    is::<fn(&blocking::Guard) -> &leasehold::driver::Lease>(blocking::Guard::lease);
    is::<Option<leasehold::record::Deviation>>(None::<leasehold_record::Mismatch>);
    is::<UrlProblem>(bad_url.problem);
    implements!(Retry: From<leasehold::protocol::Retry>);
    implements!(Builder: From<ClientConfig>);
    implements!(ClientConfig: Clone, Debug, Default, Send, Sync);
    is::<serde_json::Result<ClientConfig>>(serde_json::from_str("{}"));
    is::<[Option<u64>; 9]>([
        config.ttl_ms,
        config.drift_floor_ms,
        config.renew_every_ms,
        config.node_timeout_ms,
        config.release_within_ms,
        config.connect_timeout_ms,
        config.retry_delay_min_ms,
        config.retry_delay_max_ms,
        config.max_ttl_ms,
    ]);
    is::<[Option<u32>; 2]>([config.drift_ppm, config.retry_attempts]);
    is::<[Option<bool>; 4]>([
        config.repair,
        config.restart_guard,
        config.wake_up,
        config.redact_keys,
    ]);
    is::<[Option<ExtendName>; 3]>([
        config.extend,
        Some(ExtendName::Touch),
        Some(ExtendName::TouchOrSet),
    ]);
    is::<Vec<String>>(config.nodes);
}
