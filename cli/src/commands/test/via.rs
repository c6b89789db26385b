//! Finds the address in a variable of `--via`, and puts that of a proxy in its place.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::Range;

/// An address on this machine, within a URL or a connection string.
pub(super) struct Address<'a> {
    text: &'a str,
    host: Range<usize>,
    port: Range<usize>,
}

impl<'a> Address<'a> {
    /// `HOST:PORT`, or `host=HOST port=PORT`. Only the host of a URL counts, not its login or its query.
    pub(super) fn find(text: &'a str) -> Option<Address<'a>> {
        let found = Address::in_url(text).filter(|address| address.targets().is_some());
        found.or_else(|| Address::in_pairs(text).filter(|address| address.targets().is_some()))
    }

    fn in_url(text: &'a str) -> Option<Address<'a>> {
        let scheme = text.find("://").map_or(0, |at| at + 3);
        let end = text[scheme..].find(['/', '?', ';']).map_or(text.len(), |at| scheme + at);
        // Go writes `user:password@tcp(127.0.0.1:3306)/shop`.
        let start = text[scheme..end].rfind(['@', '(']).map_or(scheme, |at| scheme + at + 1);
        let (host, port) = text[start..end].trim_end().trim_end_matches(')').rsplit_once(':')?;
        let colon = start + host.len();
        Some(Address { text, host: start..colon, port: colon + 1..colon + 1 + port.len() })
    }

    fn in_pairs(text: &'a str) -> Option<Address<'a>> {
        let value = |names: &[&str]| {
            let mut start = 0;
            text.split([' ', ';', '&', '?', ':']).find_map(|pair| {
                let end = start + pair.len();
                start = end + 1;
                let (name, value) = pair.split_once('=')?;
                names
                    .iter()
                    .any(|known| known.eq_ignore_ascii_case(name))
                    .then(|| end - value.len()..end)
            })
        };
        Some(Address { text, host: value(&["host", "server"])?, port: value(&["port"])? })
    }

    fn is_localhost(&self) -> bool {
        self.text[self.host.clone()].eq_ignore_ascii_case("localhost")
    }

    /// Where the server may listen. No name is looked up.
    pub(super) fn targets(&self) -> Option<Vec<SocketAddr>> {
        let port: u16 = self.text[self.port.clone()].parse().ok().filter(|port| *port > 0)?;
        if self.is_localhost() {
            return Some(vec![
                (Ipv4Addr::LOCALHOST, port).into(),
                (Ipv6Addr::LOCALHOST, port).into(),
            ]);
        }
        let host: IpAddr = self.text[self.host.clone()].trim_matches(['[', ']']).parse().ok()?;
        host.is_loopback().then(|| vec![(host, port).into()])
    }

    /// The whole text, for a proxy on 127.0.0.1. `localhost` stays, because a certificate may name it.
    pub(super) fn redirected(&self, port: u16) -> String {
        let host = if self.is_localhost() { "localhost" } else { "127.0.0.1" };
        let mut changes =
            [(self.host.clone(), host.to_owned()), (self.port.clone(), port.to_string())];
        changes.sort_by_key(|(place, _)| place.start);
        let mut text = self.text.to_owned();
        changes.into_iter().rev().for_each(|(place, new)| text.replace_range(place, &new));
        text
    }
}

#[cfg(test)]
mod tests {
    use super::Address;

    #[test]
    fn only_the_address_changes() {
        for text in [
            "127.0.0.1:PORT",
            "http://localhost:PORT",
            "postgresql://shop:5432@127.0.0.1:PORT/shop?user=a@b",
            "jdbc:postgresql://localhost:PORT/shop",
            "jdbc:sqlserver://localhost:PORT;database=shop",
            "shop:secret@tcp(127.0.0.1:PORT)/shop",
            "port=PORT host=localhost password=5432",
            "Server=127.0.0.1;Port=PORT;Database=größe",
            "pgsql:host=localhost;port=PORT",
        ] {
            let given = text.replace("PORT", "5432");
            assert_eq!(
                Address::find(&given).expect(text).redirected(40_001),
                text.replace("PORT", "40001")
            );
        }
        assert_eq!(
            Address::find("http://[::1]:80/").unwrap().redirected(81),
            "http://127.0.0.1:81/"
        );
    }

    #[test]
    fn another_machine_or_a_missing_port_is_no_address() {
        for text in [
            "",
            "5432",
            "localhost:99999",
            "postgres://localhost/shop",
            "postgres://localhost:5432@db.example:5432/shop",
            "http://notlocalhost:80",
            "http://127.0.0.1.example:80",
            "https://pay.example/?back=http://localhost:80",
            "host=192.0.2.1 port=5432",
        ] {
            assert!(Address::find(text).is_none(), "{text}");
        }
    }
}
