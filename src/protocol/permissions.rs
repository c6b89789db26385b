//! Which commands each feature needs, and which of them a client sends to a given server.
//!
//! [`Feature::ways`] is the only table of commands. The probes of a new connection, the errors, the advice of
//! `leasehold doctor` and the rules in the manual are derived from it.
//!
//! # Invariants
//!
//! - Only Valkey is sent `SET IFEQ`. In Redis, that command can destroy other keys or crash the server.
//! - A lease starts only at nodes where it can be released, and renewed if it needs that.

use core::fmt;

use crate::config::Config;
use crate::instant::Instant;
use crate::lease::{Input, Lease, Moment};
use crate::node_set::NodeSet;

/// A command that a client sends, or that one of its scripts calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant is the command of that name")]
pub enum RedisCommand {
    Set,
    SetIfEq,
    Get,
    Del,
    Pexpire,
    Pttl,
    Eval,
    DelIfEq,
    DelEx,
    Msetex,
    EvalSha,
    ScriptLoad,
    Info,
    ClientId,
    ClientKill,
    Xadd,
    Wait,
    Publish,
    Subscribe,
    Unsubscribe,
    Select,
    ClusterSlots,
    ClusterNodes,
    Asking,
}

use RedisCommand::{
    Asking, ClientId, ClientKill, ClusterNodes, ClusterSlots, Del, DelEx, DelIfEq, Eval, EvalSha,
    Get, Info, Msetex, Pexpire, Pttl, Publish, ScriptLoad, Select, Set, SetIfEq, Subscribe,
    Unsubscribe, Wait, Xadd,
};

/// Each command with its name, in the order of the enum.
const NAMES: [(RedisCommand, &str); 24] = [
    (Set, "SET"),
    (SetIfEq, "SET"),
    (Get, "GET"),
    (Del, "DEL"),
    (Pexpire, "PEXPIRE"),
    (Pttl, "PTTL"),
    (Eval, "EVAL"),
    (DelIfEq, "DELIFEQ"),
    (DelEx, "DELEX"),
    (Msetex, "MSETEX"),
    (EvalSha, "EVALSHA"),
    (ScriptLoad, "SCRIPT LOAD"),
    (Info, "INFO"),
    (ClientId, "CLIENT ID"),
    (ClientKill, "CLIENT KILL"),
    (Xadd, "XADD"),
    (Wait, "WAIT"),
    (Publish, "PUBLISH"),
    (Subscribe, "SUBSCRIBE"),
    (Unsubscribe, "UNSUBSCRIBE"),
    (Select, "SELECT"),
    (ClusterSlots, "CLUSTER SLOTS"),
    (ClusterNodes, "CLUSTER NODES"),
    (Asking, "ASKING"),
];

impl RedisCommand {
    /// The command's name without options, such as `CLIENT ID`.
    pub const fn name(self) -> &'static str {
        NAMES[self as usize].1
    }
}

/// A set of commands. It is displayed as the rules that permit them: `+get +eval`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CommandSet(u32);

impl CommandSet {
    /// The set of these commands.
    pub const fn of(mut commands: &[RedisCommand]) -> CommandSet {
        let mut bits = 0;
        while let [command, rest @ ..] = commands {
            bits |= 1 << *command as u32;
            commands = rest;
        }
        CommandSet(bits)
    }

    /// Whether it has this command.
    pub const fn contains(self, command: RedisCommand) -> bool {
        self.0 & 1 << command as u32 != 0
    }

    /// Whether it has no command.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The union.
    #[must_use]
    pub const fn or(self, other: CommandSet) -> CommandSet {
        CommandSet(self.0 | other.0)
    }

    /// The intersection.
    #[must_use]
    pub const fn and(self, other: CommandSet) -> CommandSet {
        CommandSet(self.0 & other.0)
    }

    /// The difference.
    #[must_use]
    pub const fn without(self, other: CommandSet) -> CommandSet {
        CommandSet(self.0 & !other.0)
    }

    /// The commands in the set, in the order of [`RedisCommand`].
    pub fn iter(self) -> impl Iterator<Item = RedisCommand> {
        NAMES.into_iter().map(|(command, _)| command).filter(move |it| self.contains(*it))
    }
}

impl fmt::Display for CommandSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `SET` and `SET IFEQ` have the same rule.
        let is_repeated = |command| command == SetIfEq && self.contains(Set);
        for (at, command) in self.iter().filter(|it| !is_repeated(*it)).enumerate() {
            let rule = command.name().to_lowercase().replace(' ', "|");
            write!(f, "{}+{rule}", if at == 0 { "" } else { " " })?;
        }
        Ok(())
    }
}

/// The commands that only some servers have.
const NEWER_COMMANDS: CommandSet = CommandSet::of(&[SetIfEq, DelIfEq, DelEx, Msetex]);

/// One way to provide a feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Way {
    /// The command that the client sends.
    pub sends: RedisCommand,
    /// All commands that the user must be permitted: the one that is sent, and those that its script calls.
    pub needs: CommandSet,
}

impl Way {
    const fn new(sends: RedisCommand, others: &[RedisCommand]) -> Way {
        Way { sends, needs: CommandSet::of(&[sends]).or(CommandSet::of(others)) }
    }

    /// Whether every supported server has its commands.
    pub const fn is_portable(self) -> bool {
        self.needs.and(NEWER_COMMANDS).is_empty()
    }
}

/// Something that a client does with a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// Lock one key.
    Acquire,
    /// Renew the lease on one key.
    Renew,
    /// Release one key.
    Release,
    /// Replace the token of a ticket in one key.
    Adopt,
    /// Lock several keys at once.
    AcquireSeveral,
    /// Renew the lease on several keys.
    RenewSeveral,
    /// Release several keys.
    ReleaseSeveral,
    /// Replace the token of a ticket in several keys.
    AdoptSeveral,
    /// Let keys expire at the end of a minimum hold, in place of a release.
    MinHold,
    /// Renew a lease while the server's memory is full.
    RenewWhenFull,
    /// Tell waiting clients about a release.
    WakeUp,
    /// Read who holds a lock.
    Status,
    /// Count fencing tokens.
    Fencing,
    /// Wait for replicas.
    Replicas,
    /// Send only the hash of the script with each renewal.
    CachedScript,
    /// Read the uptime and the identity of the server.
    Uptime,
    /// End a failed connection at the server.
    Kill,
    /// Use a database other than 0.
    Database,
    /// Find the shard of a key, and ask the other primaries about it.
    Cluster,
}

impl Feature {
    /// The ways to provide this feature. A client uses the first one that works.
    pub const fn ways(self) -> &'static [Way] {
        const SET_SCRIPT: Way = Way::new(Eval, &[Get, Set]);
        const RENEW_SCRIPT: Way = Way::new(Eval, &[Get, Pexpire]);
        const RELEASE_SCRIPT: Way = Way::new(Eval, &[Get, Del]);
        // The probe of `DELIFEQ` is what shows that the server is Valkey.
        const SET_IFEQ: Way = Way::new(SetIfEq, &[Set, DelIfEq]);
        const DELIFEQ: Way = Way::new(DelIfEq, &[]);
        const DELEX: Way = Way::new(DelEx, &[]);
        match self {
            Feature::Acquire => const { &[Way::new(Set, &[])] },
            Feature::Renew => &[SET_IFEQ, RENEW_SCRIPT],
            Feature::Release => &[DELIFEQ, DELEX, RELEASE_SCRIPT],
            Feature::Adopt => &[SET_SCRIPT, SET_IFEQ],
            // A script changes all keys of a lease or none, so it comes first.
            Feature::AcquireSeveral => const { &[SET_SCRIPT, Way::new(Msetex, &[])] },
            Feature::RenewSeveral => &[RENEW_SCRIPT, SET_IFEQ],
            Feature::ReleaseSeveral => &[RELEASE_SCRIPT, DELIFEQ, DELEX],
            // With a command for each key, a failed exchange could leave some of them to a lease that
            // sends no release there.
            Feature::AdoptSeveral => &[SET_SCRIPT],
            // A server whose memory is full refuses every `SET`, but not `PEXPIRE`.
            Feature::MinHold => &[RENEW_SCRIPT, SET_IFEQ],
            Feature::RenewWhenFull => &[RENEW_SCRIPT],
            Feature::WakeUp => {
                const { &[Way::new(Eval, &[Get, Del, Publish, Subscribe, Unsubscribe])] }
            }
            Feature::Status => const { &[Way::new(Get, &[Pttl])] },
            Feature::Fencing => const { &[Way::new(Xadd, &[])] },
            Feature::Replicas => const { &[Way::new(Wait, &[])] },
            Feature::CachedScript => const { &[Way::new(EvalSha, &[ScriptLoad])] },
            Feature::Uptime => const { &[Way::new(Info, &[])] },
            Feature::Kill => const { &[Way::new(ClientKill, &[ClientId])] },
            Feature::Database => const { &[Way::new(Select, &[])] },
            Feature::Cluster => const { &[Way::new(ClusterSlots, &[ClusterNodes, Asking])] },
        }
    }

    /// The way that every supported server has. Each feature has exactly one.
    pub fn portable_way(self) -> Way {
        let ways = self.ways();
        ways.iter().copied().find(|way| way.is_portable()).unwrap_or(ways[0])
    }

    /// The variant of this feature for a lock on several keys, if `several_keys` is set.
    #[must_use]
    pub fn on(self, several_keys: bool) -> Feature {
        match (self, several_keys) {
            (Feature::Acquire, true) => Feature::AcquireSeveral,
            (Feature::Renew, true) => Feature::RenewSeveral,
            (Feature::Release, true) => Feature::ReleaseSeveral,
            (Feature::Adopt, true) => Feature::AdoptSeveral,
            _ => self,
        }
    }
}

/// What a probe has shown about a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Availability {
    /// The user may run it, although perhaps not now, or not for the key of the probe.
    Permitted,
    /// The server has it, but the user may not run it.
    Forbidden,
    /// The server does not have it.
    Absent,
}

/// Why a client cannot provide some features.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    /// The user may not run these commands. Permitting them is enough.
    Forbidden(CommandSet),
    /// The server does not have these commands, so no permission helps.
    Absent(CommandSet),
}

/// What one user can do at one server. By default, that is everything that every supported server has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Support {
    forbidden: CommandSet,
    absent: CommandSet,
}

impl Default for Support {
    fn default() -> Support {
        Support { forbidden: CommandSet::default(), absent: NEWER_COMMANDS }
    }
}

impl Support {
    /// Records what a probe has shown.
    pub fn note(&mut self, command: RedisCommand, availability: Availability) {
        let command = CommandSet::of(&[command]);
        (self.forbidden, self.absent) =
            (self.forbidden.without(command), self.absent.without(command));
        match availability {
            Availability::Permitted => {}
            Availability::Forbidden => self.forbidden = self.forbidden.or(command),
            Availability::Absent => self.absent = self.absent.or(command),
        }
    }

    /// What the user could do at this server if these commands were permitted too.
    #[must_use]
    pub fn with_permitted(self, commands: CommandSet) -> Support {
        Support { forbidden: self.forbidden.without(commands), ..self }
    }

    /// Whether the server has this command, and the user may run it.
    pub fn can_run(self, command: RedisCommand) -> bool {
        !self.forbidden.or(self.unusable()).contains(command)
    }

    /// Whether the server is Valkey 9 or later, which has `DELIFEQ` and lacks `DELEX`. Every Redis with
    /// `SET IFEQ` has `DELEX`, so a server with both counts as Redis.
    pub fn is_valkey(self) -> bool {
        !self.absent.contains(DelIfEq) && self.absent.contains(DelEx)
    }

    /// The commands for which no permission helps.
    fn unusable(self) -> CommandSet {
        if self.is_valkey() { self.absent } else { self.absent.or(CommandSet::of(&[SetIfEq])) }
    }

    /// The way in which the client provides a feature, if it can.
    #[inline]
    pub fn way(self, feature: Feature) -> Option<Way> {
        let blocked = self.forbidden.or(self.unusable());
        feature.ways().iter().copied().find(|way| way.needs.and(blocked).is_empty())
    }

    /// The command that the client sends for a feature. A lease that has started may meet a server where no
    /// way works, for instance after a failover. It then sends the portable one, which the server refuses.
    #[inline]
    pub fn command(self, feature: Feature) -> RedisCommand {
        self.way(feature).unwrap_or_else(|| feature.portable_way()).sends
    }

    /// What keeps the client from providing all of these features; `None` if nothing does.
    ///
    /// Each feature gets the way that needs the fewest further rules, given those for the features before it.
    pub fn lack(self, features: impl IntoIterator<Item = Feature>) -> Option<Lack> {
        let mut rules = CommandSet::default();
        for feature in features {
            let forbidden = self.forbidden.without(rules);
            let possible =
                feature.ways().iter().filter(|way| way.needs.and(self.unusable()).is_empty());
            let further_rules = possible.map(|way| way.needs.and(forbidden));
            match further_rules.min_by_key(|commands| commands.0.count_ones()) {
                Some(commands) => rules = rules.or(commands),
                None => return Some(Lack::Absent(feature.portable_way().needs.and(self.absent))),
            }
        }
        (!rules.is_empty()).then_some(Lack::Forbidden(rules))
    }
}

/// What decides which features a lease needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// Whether it locks several keys.
    pub several_keys: bool,
    /// Whether it starts with a ticket.
    pub adopts: bool,
    /// Whether it is renewed without a request of the user: on a schedule, or to store its fencing token.
    pub renews: bool,
    /// Whether it has a minimum hold.
    pub min_hold: bool,
}

impl Needs {
    /// The needs of a lock with the default settings.
    pub const ORDINARY: Needs =
        Needs { several_keys: false, adopts: false, renews: true, min_hold: false };

    /// The features that a node must have for the lease to start there. The release comes last, because the
    /// rules for the others may cover it.
    pub fn to_start(self) -> impl Iterator<Item = Feature> + Clone {
        let features = [
            Some(if self.adopts { Feature::Adopt } else { Feature::Acquire }),
            self.renews.then_some(Feature::Renew),
            self.min_hold.then_some(Feature::MinHold),
            Some(Feature::Release),
        ];
        features.into_iter().flatten().map(move |feature| feature.on(self.several_keys))
    }

    /// The needs of a renewal. If it finds the key missing, the lease sets it again, so it must be able to
    /// do everything that it could at its start.
    #[must_use]
    pub fn of_renewal(self) -> Needs {
        Needs { adopts: false, renews: true, ..self }
    }

    /// Whether a node has all features [to start](Self::to_start).
    #[inline]
    pub fn are_met_by(self, support: Support) -> bool {
        self.to_start().all(|feature| support.way(feature).is_some())
    }

    /// The moment for an input of `lease`. The nodes that must not get its new round count as
    /// [guarded](Moment::guarded): like those, they still get releases. `lacking` returns the nodes that do not meet
    /// the given needs.
    #[inline]
    pub fn restrict<I: Instant, V: Copy>(
        self,
        moment: Moment<I>,
        config: &Config,
        lease: &Lease<I, V>,
        input: &Input<V>,
        lacking: impl FnOnce(Needs) -> NodeSet,
    ) -> Moment<I> {
        let left_out = if matches!(input, Input::Start(_)) {
            let lacking = lacking(self).and(moment.reachable);
            // On a minority, the lease would only block the lock for others, or spoil a ticket.
            let has_quorum = moment.reachable.without(lacking).len() >= config.quorum();
            if has_quorum || lacking.is_empty() { lacking } else { moment.reachable }
        } else if matches!(input, Input::Renew) {
            // Where a lease that renews itself has its key, it keeps trying: the permission may come back.
            let tried_anyway = if self.renews { lease.owed() } else { NodeSet::EMPTY };
            lacking(self.of_renewal()).without(tried_anyway)
        } else {
            NodeSet::EMPTY
        };
        Moment { guarded: moment.guarded.or(left_out), ..moment }
    }
}

#[cfg(test)]
mod tests {
    use std::string::ToString;
    use std::vec::Vec;

    use super::Availability::{Absent, Forbidden, Permitted};
    use super::*;
    use crate::{Answer, Command, Commands, Micros, Settings};

    const PROBED: [RedisCommand; 9] =
        [Set, SetIfEq, Get, Del, Pexpire, Eval, DelIfEq, DelEx, Msetex];

    /// Every result that the probes can have, also those that no server gives.
    fn all_supports() -> impl Iterator<Item = Support> {
        (0..3_usize.pow(9)).map(|mut number| {
            let mut support = Support::default();
            for command in PROBED {
                support.note(command, [Permitted, Forbidden, Absent][number % 3]);
                number /= 3;
            }
            support
        })
    }

    fn all_needs() -> impl Iterator<Item = Needs> {
        (0..16).map(|bits| Needs {
            several_keys: bits & 1 != 0,
            adopts: bits & 2 != 0,
            renews: bits & 4 != 0,
            min_hold: bits & 8 != 0,
        })
    }

    fn features_of_leases() -> Vec<Feature> {
        all_needs().flat_map(Needs::to_start).chain([Feature::WakeUp]).collect()
    }

    #[test]
    fn each_command_has_its_own_row() {
        for (at, (command, _)) in NAMES.into_iter().enumerate() {
            assert_eq!(command as usize, at);
        }
        assert_eq!(
            CommandSet::of(&[Eval, SetIfEq, Set, ClientId]).to_string(),
            "+set +eval +client|id"
        );
    }

    #[test]
    fn no_server_with_delex_or_without_delifeq_is_sent_set_ifeq() {
        let mut sent = 0;
        for (support, feature) in
            all_supports().flat_map(|it| features_of_leases().into_iter().map(move |f| (it, f)))
        {
            if support.command(feature) == SetIfEq {
                assert!(support.absent.contains(DelEx), "{support:?}");
                assert!(support.can_run(DelIfEq), "{support:?}");
                sent += 1;
            }
        }
        assert!(sent > 0, "Valkey keeps the command");
    }

    #[test]
    fn the_rules_of_a_refusal_suffice() {
        for (support, needs) in all_supports().flat_map(|it| all_needs().map(move |n| (it, n))) {
            let lack = support.lack(needs.to_start());
            assert_eq!(lack.is_none(), needs.are_met_by(support), "{support:?} {needs:?}");
            match lack {
                Some(Lack::Forbidden(rules)) => {
                    assert!(needs.are_met_by(support.with_permitted(rules)));
                    assert_eq!(rules.and(support.forbidden), rules);
                }
                Some(Lack::Absent(commands)) => {
                    assert!(!commands.is_empty());
                    assert!(!needs.are_met_by(support.with_permitted(support.forbidden)));
                }
                None => {}
            }
        }
    }

    /// A lease on three nodes, of which the first `lacking` do not meet its needs.
    fn step(
        lease: &mut Lease<Micros, u32>,
        (needs, lacking): (Needs, u8),
        now: i64,
        input: Input<u32>,
    ) -> Commands {
        let config = Config::new(Settings::defaults(3, 1_000_000)).unwrap();
        let moment =
            Moment { now: Micros(now), reachable: NodeSet::all(3), guarded: NodeSet::EMPTY };
        let moment = needs.restrict(moment, &config, lease, &input, |_| NodeSet::all(lacking));
        lease.handle(&config, moment, input).commands
    }

    /// A lease that has its key at the last two of three nodes.
    fn held(needs: Needs) -> Lease<Micros, u32> {
        let mut lease = Lease::default();
        let started = step(&mut lease, (needs, 1), 0, Input::Start(7));
        assert_eq!(started.set, NodeSet::all(3).without(NodeSet::only(0)));
        for node in [1, 2] {
            let done = Input::Answer { node, command: Command::Set, answer: Answer::Done };
            step(&mut lease, (needs, 1), 0, done);
        }
        lease
    }

    #[test]
    fn a_lease_starts_at_a_quorum_of_able_nodes_or_nowhere() {
        assert!(held(Needs::ORDINARY).believes(Micros(0)));
        let refused = step(&mut Lease::default(), (Needs::ORDINARY, 2), 0, Input::Start(7));
        assert_eq!(refused, Commands::default());
    }

    #[test]
    fn only_a_lease_that_renews_itself_tries_nodes_that_have_lost_a_permission() {
        for (needs, asked) in [(Needs::ORDINARY, 2), (Needs::default(), 0)] {
            assert_eq!(step(&mut held(needs), (needs, 3), 1, Input::Renew).extend.len(), asked);
            let expired = step(&mut held(needs), (needs, 3), 2_000_000, Input::Renew);
            assert_eq!(expired.release.len(), 2);
        }
    }
}
