//! What one primary of a cluster says about the others, in `CLUSTER NODES`. The primaries are each other's
//! [witnesses](crate::protocol::tenure).

use crate::protocol::Micros;
use crate::protocol::tenure::Naming;

/// One reply to `CLUSTER NODES`. Servers are known by their node ids, which no NAT changes.
#[derive(Debug, Default)]
pub(crate) struct ClusterView {
    asked_at: Micros,
    own_id: String,
    /// One of the slots of the server that has replied.
    pub(crate) own_slot: Option<u16>,
    /// Whether that server has become a replica.
    pub(crate) is_of_replica: bool,
    /// The primaries that own slots, sorted.
    primaries: Vec<String>,
    /// The primaries that the cluster has declared dead. The replying server may already have voted for a successor.
    failed: Vec<String>,
}

impl ClusterView {
    /// Each line is `ID ADDRESS FLAGS PRIMARY PING PONG EPOCH LINK SLOT…`.
    pub(crate) fn parse(text: &str, asked_at: Micros) -> ClusterView {
        let mut view = ClusterView { asked_at, ..ClusterView::default() };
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
                view.primaries.push(id.to_owned());
                if has("fail") {
                    view.failed.push(id.to_owned());
                }
            }
        }
        view.primaries.sort_unstable();
        view
    }

    /// The number of witnesses of the server that has given this reply.
    pub(crate) fn witnesses(&self) -> usize {
        self.primaries.len()
    }

    /// The namings of that server among `views`, one for each witness. A witness must list the same primaries, or two
    /// majorities might not meet. It does not tell since when it has.
    pub(crate) fn namings<'a>(
        &self,
        views: impl Iterator<Item = &'a ClusterView>,
    ) -> Vec<Naming<Micros>> {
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

#[cfg(test)]
mod tests {
    use super::*;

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
        assert_eq!((own.witnesses(), own.own_slot), (3, Some(0)));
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
}
