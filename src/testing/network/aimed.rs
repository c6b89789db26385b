//! Faults that hit the next message of a client.

use std::time::Duration;

use super::{Direction, Event, HostId, LinkId, Network, State};

/// The messages at which a fault can be aimed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::testing) enum Route {
    /// The first message of a host, on whichever connection.
    Host(HostId),
    /// The first message on each connection of a host.
    EachLink(HostId),
    Link(LinkId),
}

impl Network {
    /// Lets the next message on a route in this direction take `delay`. Later ones queue behind it.
    pub(in crate::testing) fn delay_next(
        &self,
        route: Route,
        direction: Direction,
        delay: Duration,
    ) {
        let mut state = self.lock();
        let routes = match route {
            Route::EachLink(_) => state.links_on(route).into_iter().map(Route::Link).collect(),
            Route::Host(_) | Route::Link(_) => vec![route],
        };
        state.aimed.extend(routes.into_iter().map(|route| ((route, direction), delay)));
    }

    /// Delivers at once what is under way on a route in this direction.
    pub(in crate::testing) fn end_delay(&self, route: Route, direction: Direction) {
        self.with(|state, now| {
            for link in state.links_on(route) {
                state.hurry(link, direction, now);
            }
        });
    }

    /// Breaks the connections of a route just before their next request runs, or just before its reply.
    pub(in crate::testing) fn break_next(&self, route: Route, direction: Direction) {
        let mut state = self.lock();
        for id in state.links_on(route) {
            state.links.entry(id).and_modify(|link| link.breaks_at = Some(direction));
        }
    }

    /// Cancels the faults that still wait for their message. Returns how long the slowest message that
    /// is under way needs to arrive.
    pub(in crate::testing) fn cancel_aimed_faults(&self) -> Duration {
        self.with(|state, now| {
            state.aimed.clear();
            state.links.values_mut().for_each(|link| link.breaks_at = None);
            let last = state.events.iter().rfind(|(_, event)| event.link().is_some());
            last.map_or(Duration::ZERO, |((at, _), _)| at.saturating_sub(now))
        })
    }
}

impl State {
    fn links_on(&self, route: Route) -> Vec<LinkId> {
        let links = self.links.iter().filter(|(id, link)| match route {
            Route::Host(host) | Route::EachLink(host) => link.host == host,
            Route::Link(only) => **id == only,
        });
        links.map(|(id, _)| *id).collect()
    }

    fn hurry(&mut self, id: LinkId, direction: Direction, now: Duration) {
        self.aimed.remove(&(Route::Link(id), direction));
        self.links.entry(id).and_modify(|link| match direction {
            Direction::Request => link.last_request = now,
            Direction::Reply => link.last_reply = now,
        });
        let is_hurried = |event: &Event| {
            let is_from_server = matches!(event, Event::Reply { .. } | Event::Close { .. });
            event.link() == Some(id) && is_from_server == (direction == Direction::Reply)
        };
        // The messages keep their numbers, and so their order.
        let events = std::mem::take(&mut self.events).into_iter();
        self.events = events
            .map(|((at, number), event)| {
                ((if is_hurried(&event) { now } else { at }, number), event)
            })
            .collect();
    }
}
