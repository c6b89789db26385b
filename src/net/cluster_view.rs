//! What one primary of a cluster says about the others, in `CLUSTER NODES`. The primaries are each other's
//! [witnesses](crate::protocol::tenure).

use std::collections::BTreeSet;

use crate::protocol::Micros;
use crate::protocol::tenure::mutants::Mutated;
use crate::protocol::tenure::{Confirmation, Naming};

/// One reply to `CLUSTER NODES`. Servers are known by their node ids, which no NAT changes.
#[derive(Debug, Default)]
pub(crate) struct ClusterView {
    asked_at: Micros,
    own_id: String,
    /// One of the slots of the server that has replied.
    pub(crate) own_slot: Option<u16>,
    /// Whether that server has become a replica.
    pub(crate) is_of_replica: bool,
    /// The primaries that own slots, sorted. One string, because views are compared often.
    primaries: String,
    /// The number of primaries that own slots. They are the witnesses of the replying server.
    pub(crate) witnesses: usize,
    /// The primaries that the cluster has declared dead. The replying server may already have voted for a successor.
    failed: Vec<String>,
}

impl ClusterView {
    /// Each line is `ID ADDRESS FLAGS PRIMARY PING PONG EPOCH LINK SLOT…`.
    pub(crate) fn parse(text: &str, asked_at: Micros) -> ClusterView {
        let mut view = ClusterView { asked_at, ..ClusterView::default() };
        let mut primaries = Vec::new();
        for line in text.lines() {
            let mut fields = line.split(' ');
            let (Some(id), Some(flags)) = (fields.next(), fields.nth(1)) else { continue };
            let has = |wanted| flags.split(',').any(|flag| flag == wanted);
            // A slot in brackets is being moved, and fails to parse.
            let slot = fields.nth(5).and_then(|range| range.split('-').next()?.parse().ok());
            if has("myself") {
                (view.own_id, view.own_slot) = (id.to_owned(), slot);
                view.is_of_replica = has("slave");
            }
            if has("master") && slot.is_some() {
                primaries.push(id);
                if has("fail") {
                    view.failed.push(id.to_owned());
                }
            }
        }
        primaries.sort_unstable();
        ClusterView { primaries: primaries.join(" "), witnesses: primaries.len(), ..view }
    }

    /// The namings of the replying server among `views`, one for each witness. A witness must list the same primaries, or two
    /// majorities might not meet. It does not tell since when it has.
    fn namings<'a>(&self, views: impl Iterator<Item = &'a ClusterView>) -> Vec<Naming<Micros>> {
        let agrees = |view: &&ClusterView| {
            view.own_slot.is_some()
                && view.primaries == self.primaries
                && !view.failed.contains(&self.own_id)
        };
        let mut witnesses: Vec<&ClusterView> = views.filter(agrees).collect();
        witnesses.sort_unstable_by_key(|view| &view.own_id);
        witnesses.dedup_by_key(|view| &view.own_id);
        let naming =
            |view: &&ClusterView| Naming { since: Micros(i64::MIN), asked_at: view.asked_at };
        witnesses.iter().map(naming).collect()
    }
}

/// The confirmation of the server behind each of `views`.
pub(crate) fn confirmations(
    views: &[Option<&ClusterView>],
    rule: &Mutated,
    now: Micros,
) -> Vec<Option<Confirmation<Micros>>> {
    let all = || views.iter().copied().flatten();
    let failed: BTreeSet<&String> = all().flat_map(|view| &view.failed).collect();
    // Servers that list the same primaries have the same namings, unless a witness has given one of them up. Working
    // them out only once keeps a large cluster cheap.
    let mut known: Vec<(&str, Option<Confirmation<Micros>>)> = Vec::new();
    let mut confirmations = Vec::new();
    for view in views {
        let Some(view) = view else {
            confirmations.push(None);
            continue;
        };
        let is_usual = !failed.contains(&view.own_id);
        if is_usual && let Some(same) = known.iter().find(|it| it.0 == view.primaries) {
            confirmations.push(same.1);
            continue;
        }
        let confirmation = rule.confirmation(&mut view.namings(all()), view.witnesses, now);
        if is_usual {
            known.push((&view.primaries, confirmation));
        }
        confirmations.push(confirmation);
    }
    confirmations
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::protocol::tenure::Rule;

    /// `flags` are those of the servers `a`, `b` and `c`, and of the replica `d` of `a`.
    fn view(flags: [&str; 4]) -> ClusterView {
        let slots =
            [" 0-5 [6->-b]", " 7", " 8-9", if flags[3].contains("master") { " 0-5" } else { "" }];
        let line = |((id, flags), slots)| format!("{id} h:1@2 {flags} - 0 0 1 connected{slots}\n");
        let text: String =
            ["a", "b", "c", "d"].into_iter().zip(flags).zip(slots).map(line).collect();
        ClusterView::parse(&text, Micros(0))
    }

    #[test]
    fn a_witness_must_be_another_primary_that_agrees_and_has_not_given_the_server_up() {
        let own = view(["myself,master", "master", "master", "slave"]);
        assert_eq!((own.witnesses, own.own_slot), (3, Some(0)));
        for (flags, namings) in [
            (["master", "myself,master", "master,fail", "slave"], 2),
            (["master,fail?", "myself,master", "master", "slave"], 2),
            (["master,fail", "myself,master", "master", "slave"], 1),
            (["slave", "myself,master", "master", "master"], 1),
            (["master", "master", "master", "myself,slave"], 1),
            (["myself,master", "master", "master", "slave"], 1),
        ] {
            assert_eq!(own.namings([&own, &view(flags)].into_iter()).len(), namings, "{flags:?}");
        }
    }

    proptest! {
        #[test]
        fn sharing_the_work_changes_no_confirmation(
            roles in prop::array::uniform4(prop::array::uniform4(
                prop::sample::select(&["master", "master", "master", "master", "master,fail", "slave"]),
            )),
        ) {
            let views: [ClusterView; 4] = std::array::from_fn(|own| {
                let mut flags = roles[own].map(str::to_owned);
                flags[own] = format!("myself,{}", flags[own]);
                view(flags.each_ref().map(String::as_str))
            });
            let rule = Mutated { rule: Rule { term: 2, lasts: 2 }, mutant: None };
            let alone = views
                .each_ref()
                .map(|it| rule.confirmation(&mut it.namings(views.iter()), it.witnesses, Micros(1)));
            prop_assert_eq!(confirmations(&views.each_ref().map(Some), &rule, Micros(1)), alone);
        }
    }
}
