use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use proptest::prelude::*;
use tempfile::TempDir;

use super::{Labeller, TABLES, Used, compare_tables, pieces, runner};

const SERVER: &str = "/usr/sbin/mariadbd";
/// The flags of a login for protocol 4.1 with several statements in a query, and for results without EOF packets.
const USUAL: u32 = 1 | 1 << 9 | 1 << 15 | 1 << 16 | 1 << 17;
const DEPRECATE_EOF: u32 = 1 << 24;
/// The reply to this query shows that all earlier replies are complete.
const LAST_QUERY: &[u8] = b"\x03signal sqlstate '45000' set message_text = 'that is all'";

struct MariaDb {
    process: Child,
    directory: TempDir,
}

impl MariaDb {
    fn start() -> Option<MariaDb> {
        leasehold_tests::needs_external("MariaDB");
        if !Path::new(SERVER).exists() {
            leasehold_tests::skip(
                "MariaDB is missing; install it with apt-get install mariadb-server-core",
            );
            return None;
        }
        let directory = tempfile::tempdir().unwrap();
        let process = Command::new(SERVER)
            .args(["--no-defaults", "--user=root", "--skip-grant-tables", "--skip-networking"])
            .args([
                "--skip-innodb",
                "--default-storage-engine=memory",
                "--socket=socket",
                "--datadir",
            ])
            .arg(directory.path())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        assert!(leasehold_tests::eventually(|| UnixStream::connect(
            directory.path().join("socket")
        )
        .is_ok()));
        Some(MariaDb { process, directory })
    }

    /// A client, and a labeller that has seen its login.
    fn connect(&self, flags: u32) -> (Client, Labeller) {
        let client = Client(UnixStream::connect(self.directory.path().join("socket")).unwrap());
        let mut labeller = Labeller::default();
        labeller.answer(&client.packet());
        let mut login =
            packet(&[&flags.to_le_bytes()[..], &[0, 0, 0, 1, 45], &[0; 23], b"test\0\0"].concat());
        login[3] = 1;
        labeller.next(&login, false);
        (&client.0).write_all(&login).unwrap();
        labeller.answer(&client.packet());
        (client, labeller)
    }
}

impl Drop for MariaDb {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn packet(payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_le_bytes()[..], payload].concat()
}

struct Client(UnixStream);

impl Client {
    /// The next packet of the server, with its header.
    fn packet(&self) -> Vec<u8> {
        let mut bytes = vec![0; 4];
        (&self.0).read_exact(&mut bytes).unwrap();
        bytes.resize(4 + u32::from_le_bytes([bytes[0], bytes[1], bytes[2], 0]) as usize, 0);
        (&self.0).read_exact(&mut bytes[4..]).unwrap();
        bytes
    }

    /// Sends the commands and [`LAST_QUERY`] at once. Returns what was sent, and the packets of the server.
    fn send(&self, commands: &[Vec<u8>]) -> (Vec<u8>, Vec<Vec<u8>>) {
        let payloads = commands.iter().map(Vec::as_slice).chain([LAST_QUERY]);
        let sent = Vec::from_iter(payloads.flat_map(packet));
        (&self.0).write_all(&sent).unwrap();
        let mut packets = vec![self.packet()];
        while !packets[packets.len() - 1].ends_with(b"that is all") {
            packets.push(self.packet());
        }
        (sent, packets)
    }

    /// The packets of the reply, or the text of its error.
    fn query(&self, text: &str) -> Result<Vec<Vec<u8>>, String> {
        let (_, mut packets) = self.send(&[format!("\x03{text}").into_bytes()]);
        packets.pop();
        let error = packets.iter().find_map(|packet| packet[4..].strip_prefix(&[0xff]));
        let error = error.map(|text| String::from_utf8_lossy(text).into_owned());
        error.map_or(Ok(packets), Err)
    }

    /// Begins without tables, and creates each one that the statement misses.
    fn tables(&self, statement: &str) -> Option<Used> {
        self.query(&format!("drop temporary table if exists `{}`", TABLES.join("`, `"))).unwrap();
        let content = |table: &str| self.query(&format!("select x from `{table}`")).unwrap();
        let mut created = Vec::new();
        while let Err(error) = self.query(statement) {
            let name = error.split_once("Table 'shop.")?.1.strip_suffix("' doesn't exist")?;
            let table = TABLES.into_iter().find(|table| *table == name)?;
            self.query(&format!("create temporary table `{table}` select 1 as x, 1 as `limit`"))
                .ok()?;
            created.push((table, content(table)));
        }
        // The last packet has the status, which may differ.
        let is_same =
            |one: &[Vec<u8>], other: &[Vec<u8>]| one[..one.len() - 1] == other[..other.len() - 1];
        Some(
            created
                .iter()
                .map(|(it, before)| ((*it).to_owned(), !is_same(before, &content(it))))
                .collect(),
        )
    }
}

#[test]
#[ignore = "needs other programs"]
fn mariadb_uses_only_the_tables_that_were_read_from_a_statement() {
    let Some(server) = MariaDb::start() else { return };
    let (client, _) = server.connect(USUAL | DEPRECATE_EOF);
    client.query("create database shop; use shop").unwrap();
    compare_tables('`', |statement| client.tables(statement));
}

/// Commands with replies of all forms, also with so many rows that the sequence numbers wrap at or near their end.
const COMMANDS: &str = "\x16select 1 as name_[a-z]{6}|\x16select 1 as name_[a-z]{6} from seq_1_to_2|\x16nonsense\
    |\x03select seq from seq_1_to_(1|25[0-5]|600)|\x03do 1; select 1|\x03nonsense|\x0e|\x19\0\0\0\0|\x1a\0\0\0\0";

#[test]
#[ignore = "needs other programs"]
fn mariadb_executes_the_statement_that_was_paired_with_its_number() {
    let Some(server) = MariaDb::start() else { return };
    server.connect(USUAL).0.query("create database shop").unwrap();
    let cases = (prop::collection::vec(COMMANDS, 1..12), any::<bool>(), 1..300_usize);
    let result = runner(100).run(&cases, |(commands, has_eof, size)| {
        let (client, mut labeller) =
            server.connect(if has_eof { USUAL } else { USUAL | DEPRECATE_EOF });
        let mut exchange = |commands: &[Vec<u8>]| {
            let (sent, packets) = client.send(commands);
            let label = pieces(&mut labeller, &sent, size).remove(0).label;
            packets.concat().chunks(size).for_each(|bytes| labeller.answer(bytes));
            (label, packets)
        };
        exchange(&[b"\x03use shop".to_vec()]);
        let (_, packets) =
            exchange(&Vec::from_iter(commands.iter().map(|it| it.clone().into_bytes())));
        let numbers = packets.iter().filter_map(|packet| packet.strip_prefix(b"\x0c\0\0\x01\0"));
        let numbers = Vec::from_iter(numbers.map(|rest| &rest[..4]));
        prop_assert_eq!(numbers.len(), commands.iter().filter(|it| it.contains("name_")).count());
        for number in numbers {
            let (label, packets) = exchange(&[[b"\x17", number, b"\0\x01\0\0\0"].concat()]);
            // The second packet describes the column.
            let column = String::from_utf8_lossy(&packets[1]);
            let name = &column[column.find("name_").unwrap()..][..11];
            prop_assert!(label.as_ref().unwrap().contains(name), "{label:?} for {name}");
        }
        Ok(())
    });
    result.unwrap();
}

#[test]
#[ignore = "needs other programs"]
fn mariadb_says_whether_a_transaction_is_open() {
    let Some(server) = MariaDb::start() else { return };
    server.connect(USUAL).0.query("create database shop; create table shop.a (x int)").unwrap();
    let statements = "begin|commit|commit and chain|set autocommit = [01]|truncate shop\\.a\
        |(insert into shop\\.a )?select seq from shop\\.seq_1_to_(1|300)";
    let cases = (prop::collection::vec(statements, 1..6), any::<bool>(), 1..40_usize);
    let result = runner(60).run(&cases, |(texts, has_eof, size)| {
        let (client, mut labeller) =
            server.connect(if has_eof { USUAL } else { USUAL | DEPRECATE_EOF });
        for text in texts {
            labeller.next(&packet(format!("\x03{text}").as_bytes()), false);
            prop_assert_eq!(labeller.is_transaction_open(), None);
            client.query(&text).unwrap().concat().chunks(size).for_each(|it| labeller.answer(it));
            let rows = client.query("select @@in_transaction").unwrap();
            prop_assert_eq!(
                labeller.is_transaction_open(),
                Some(rows[rows.len() - 2].ends_with(b"1"))
            );
        }
        Ok(())
    });
    result.unwrap();
}
