use std::io::{Read, Write};
use std::os::unix::net::UnixStream;

use leasehold_tests::postgres::Postgres;
use proptest::prelude::*;

use super::{Labeller, TABLES, Used, compare_tables, pieces, runner};
use crate::log::Access;

const LOGIN: &[u8] = b"\0\0\0\x25\0\x03\0\0user\0test\0database\0postgres\0\0";

fn message(kind: u8, body: &str) -> Vec<u8> {
    [&[kind], &(body.len() as u32 + 4).to_be_bytes()[..], body.as_bytes()].concat()
}

struct Client(UnixStream);

impl Client {
    /// Sends messages that end with a Query or a Sync. Returns the first column of each row, or `None` after an error.
    fn send(&self, bytes: &[u8]) -> Option<Vec<String>> {
        self.send_and_show(bytes, |_| ())
    }

    fn send_and_show(&self, bytes: &[u8], mut show: impl FnMut(&[u8])) -> Option<Vec<String>> {
        (&self.0).write_all(bytes).unwrap();
        let mut rows = Vec::new();
        let mut has_failed = false;
        loop {
            let mut header = [0; 5];
            (&self.0).read_exact(&mut header).unwrap();
            let [kind, length @ ..] = header;
            let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
            (&self.0).read_exact(&mut body).unwrap();
            show(&[&header[..], &body].concat());
            match kind {
                b'D' => {
                    rows.extend(body.get(6..).map(|it| String::from_utf8_lossy(it).into_owned()))
                }
                b'E' => has_failed = true,
                b'Z' => return (!has_failed).then_some(rows),
                _ => {}
            }
        }
    }

    fn query(&self, text: &str) -> Option<Vec<String>> {
        self.send(&message(b'Q', &format!("{text}\0")))
    }

    /// The tables that these messages lock in a transaction.
    fn tables(&self, bytes: &[u8]) -> Option<Used> {
        const LOCKS: &str = "select relname || ' ' || mode from pg_locks join pg_class on oid = relation \
            where relnamespace = 'shop'::regnamespace order by mode = 'RowExclusiveLock'";
        self.query("rollback; begin");
        self.send(bytes)?;
        let locks = self.query(LOCKS).unwrap();
        let locks = locks.iter().filter_map(|lock| lock.split_once(' '));
        Some(locks.map(|(table, mode)| (table.to_owned(), mode == "RowExclusiveLock")).collect())
    }
}

/// Parse, Bind, Execute and Close, for a few names that are used again and again.
fn batch() -> impl Strategy<Value = Vec<u8>> {
    let one = (0..4, "s?", "select x from [abc]|delete from [abc]|nonsense").prop_map(
        |(kind, name, text)| {
            let parse = message(b'P', &format!("{name}\0{text}\0\0\0"));
            let execute =
                [message(b'B', &format!("\0{name}\0\0\0\0\0\0\0")), message(b'E', "\0\0\0\0\0")]
                    .concat();
            match kind {
                0 => message(b'C', &format!("S{name}\0")),
                _ if name.is_empty() => [parse, execute].concat(),
                1 => parse,
                _ => execute,
            }
        },
    );
    prop::collection::vec(one, 1..3).prop_map(|all| [all.concat(), message(b'S', "")].concat())
}

fn logged_in() -> Labeller {
    let mut labeller = Labeller::default();
    assert_eq!(labeller.next(LOGIN, false).unwrap().length, LOGIN.len());
    labeller
}

fn access(labeller: &mut Labeller, bytes: &[u8], size: usize) -> Access {
    let mut all = Access::nothing();
    pieces(labeller, bytes, size).iter().for_each(|piece| all.join(&piece.access));
    all
}

#[test]
#[ignore = "needs other programs"]
fn postgresql_uses_only_the_tables_that_were_read_from_its_messages() {
    let Some(server) = Postgres::start() else { return };
    let client = Client(UnixStream::connect(server.socket()).unwrap());
    client.send(LOGIN).unwrap();
    client.query("create schema shop; set search_path = shop; set jit = off").unwrap();
    for table in TABLES {
        client.query(&format!(r#"create table "{table}" (x int, "limit" int)"#)).unwrap();
    }
    compare_tables('"', |statement| client.tables(&message(b'Q', &format!("{statement}\0"))));

    let result =
        runner(100).run(&(prop::collection::vec(batch(), 1..8), 1..40_usize), |(batches, size)| {
            client.query("rollback; deallocate all").unwrap();
            let mut labeller = logged_in();
            for bytes in batches {
                let access = access(&mut labeller, &bytes, size);
                // Parse locks tables too, but uses no data.
                let only_executes = !bytes.windows(3).any(|it| it == b"P\0\0");
                let used = client.tables(&bytes).filter(|_| access.is_known && only_executes);
                for (table, is_write) in used.unwrap_or_default() {
                    prop_assert!(
                        access.subjects.get(&table) >= Some(&is_write),
                        "{table}: {access:?}"
                    );
                }
            }
            Ok(())
        });
    result.unwrap();
}

#[test]
#[ignore = "needs other programs"]
fn postgresql_says_whether_a_transaction_is_open() {
    let Some(server) = Postgres::start() else { return };
    let statements =
        "begin|commit|rollback|commit and chain|nonsense|select 'Z'|begin; commit|savepoint a";
    let result =
        runner(30).run(&(prop::collection::vec(statements, 1..6), 1..40_usize), |(texts, size)| {
            let client = Client(UnixStream::connect(server.socket()).unwrap());
            let mut labeller = Labeller::default();
            let queries = texts.iter().map(|text| message(b'Q', &format!("{text}\0")));
            for bytes in [LOGIN.to_vec()].into_iter().chain(queries) {
                labeller.next(&bytes, false);
                prop_assert_eq!(labeller.is_transaction_open(), None);
                client.send_and_show(&bytes, |reply| {
                    reply.chunks(size).for_each(|it| labeller.answer(it))
                });
            }
            // This statement fails only outside a transaction.
            prop_assert_eq!(
                labeller.is_transaction_open(),
                Some(client.query("rollback and chain").is_some())
            );
            Ok(())
        });
    result.unwrap();
}

proptest! {
    /// A letter of a statement may look like the type of a message, such as `p` for a password.
    #[test]
    fn a_request_has_the_same_access_however_it_is_cut(
        bytes in batch(), text in "update [pXQ]{1,9} set x = 1", size in 1..40_usize,
    ) {
        let bytes = [bytes, message(b'Q', &format!("{text}\0"))].concat();
        let whole = access(&mut logged_in(), &bytes, bytes.len());
        prop_assert_eq!(access(&mut logged_in(), &bytes, size), whole);
    }
}
