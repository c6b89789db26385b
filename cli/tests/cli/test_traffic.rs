//! The proxy of `leasehold test` behaves as a server does. `.ci/transparency` checks more, with a library's tests.

use std::fs;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::process::Child;
use std::time::Duration;

use leasehold_tests::command::{command, leasehold};
use leasehold_tests::{Program, eventually, program_path, signal};
use tempfile::TempDir;

/// An undisturbed run of a command that only waits, so that a test can be its client.
struct Proxy {
    child: Child,
    folder: TempDir,
}

struct Client(TcpStream);

impl Proxy {
    fn start() -> Proxy {
        assert!(program_path(Program::Redis).is_some(), "install redis-server");
        let folder = tempfile::tempdir().unwrap();
        let script = "printf $REDIS_HOST:$REDIS_PORT > new; mv new address; sleep 100";
        let arguments = ["test", "--quiet", "--jobs", "1", "--", "sh", "-c", script];
        let proxy = Proxy { child: command(folder.path(), &arguments).spawn().unwrap(), folder };
        assert!(eventually(|| proxy.folder.path().join("address").exists()));
        proxy
    }

    fn address(&self) -> String {
        fs::read_to_string(self.folder.path().join("address")).unwrap()
    }

    fn send(&self, requests: &str) -> Client {
        let mut stream = TcpStream::connect(self.address()).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        stream.write_all(requests.as_bytes()).unwrap();
        Client(stream)
    }

    /// All replies on a new connection, with spaces for the ends of lines.
    fn ask(&self, requests: &str) -> String {
        let replies = self.send(&format!("{requests}\nQUIT\n")).rest();
        replies.strip_suffix(" +OK ").unwrap_or_else(|| panic!("{replies}")).to_owned()
    }

    fn await_blocked_clients(&self, count: usize) {
        let line = format!(" blocked_clients:{count} ");
        assert!(eventually(|| self.ask("INFO clients").contains(&line)));
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        signal(self.child.id(), "TERM");
        let _ = self.child.wait();
    }
}

impl Client {
    /// What comes until the connection ends.
    fn rest(mut self) -> String {
        let mut bytes = Vec::new();
        self.0.read_to_end(&mut bytes).unwrap();
        String::from_utf8_lossy(&bytes).replace("\r\n", " ")
    }
}

#[test]
fn only_keys_that_were_named_conditionally_are_probed() {
    let proxy = Proxy::start();
    assert!(!proxy.ask("SET a 1\nGET a\nINFO commandstats").contains("cmdstat_type"));
    let replies = proxy.ask("SETNX b 1\nGET b\nGET a\nINFO commandstats");
    assert!(replies.contains("cmdstat_type:calls=4,"), "{replies}");
}

#[test]
#[ignore = "slow"]
fn a_blocked_command_ends_with_its_connection_and_so_does_what_waits_behind_it() {
    let proxy = Proxy::start();
    for behind in ["", "SETNX lock 1\n"] {
        let worker = proxy.send(&format!("BLPOP jobs 0\n{behind}"));
        proxy.await_blocked_clients(1);
        drop(worker);
        proxy.await_blocked_clients(0);
        assert_eq!(proxy.ask("RPUSH jobs a\nLPOP jobs\nEXISTS lock"), ":1 $1 a :0");
    }
}

#[test]
fn a_client_that_has_finished_sending_gets_all_replies_in_order() {
    let proxy = Proxy::start();
    let client = proxy.send("INCR a\nSETNX a 5\nINCRBY b 7\nINCR a\nINCR b\n");
    client.0.shutdown(Shutdown::Write).unwrap();
    assert_eq!(client.rest(), ":1 :0 :7 :2 :8 ");
}

#[test]
fn replies_can_be_turned_off_also_for_locks() {
    let proxy = Proxy::start();
    let skipped = "CLIENT REPLY SKIP\nINCR a\nCLIENT REPLY SKIP\nSETNX b 2\nMGET a b";
    assert_eq!(proxy.ask(skipped), "*2 $1 1 $1 2");
    assert_eq!(proxy.ask("CLIENT REPLY OFF\nDEL b\nINCR a\nCLIENT REPLY ON\nGET b"), "+OK $-1");
}

#[test]
#[ignore = "slow"]
fn a_reply_that_looks_like_a_published_message_is_a_reply() {
    let proxy = Proxy::start();
    for start in ["HELLO 3\nSUBSCRIBE c", "SUBSCRIBE c\nUNSUBSCRIBE"] {
        let replies = proxy.ask(&format!("{start}\nSETNX a message\nMGET a\nPING"));
        assert!(replies.ends_with("*1 $7 message +PONG"), "{replies}");
    }
}

#[test]
fn a_reply_that_the_proxy_cannot_read_passes() {
    let replies = Proxy::start().ask(r#"EVAL "return {err='E \xff'}" 0"#);
    assert_eq!(replies, "-E \u{fffd}");
}

#[test]
#[ignore = "slow"]
fn a_request_beyond_the_limits_of_a_server_is_refused_before_it_is_complete() {
    let proxy = Proxy::start();
    for start in ["*2\r\n$4\r\nECHO\r\n$600000000\r\n", &"x".repeat((64 << 10) + 1)] {
        assert!(proxy.send(start).rest().starts_with("-ERR Protocol error"));
    }
}

#[test]
fn the_proxy_survives_a_program_that_kills_all_other_clients() {
    let proxy = Proxy::start();
    proxy.ask("CLIENT KILL TYPE normal");
    assert_eq!(proxy.ask("SETNX a 1"), ":1");
    assert!(eventually(|| proxy.ask("CLIENT LIST").contains("cmd=monitor")));
}

#[test]
#[ignore = "slow"]
fn monitor_is_spared_a_large_value_and_is_back_before_the_next_lock() {
    let value = "x".repeat(1_000_000);
    let set = format!("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1000000\r\n{value}\r\n");
    let replies = Proxy::start().ask(&format!("{set}SETNX lock 1\nINFO commandstats"));
    assert!(replies.contains("cmdstat_monitor:calls=2,"), "{replies}");
}

#[test]
#[ignore = "slow"]
fn without_a_known_lock_a_partition_also_silences_a_command_that_blocks() {
    let folder = tempfile::tempdir().unwrap();
    let plan = "version = 2\nhazard = 'two_holders'\nnodes = 1\nlock = ''\ncopies = 2\nfaults = ['partition work#3']";
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    let script = r#"cli="redis-cli -u $REDIS_URL"
        until [ "$($cli SADD holders me)" = 1 ]; do sleep 0.1; done
        (timeout 1.3 $cli BLPOP none 0.8 > /dev/null; [ $? = 124 ] && touch unanswered) &
        for step in $(seq 16); do echo step $step; sleep 0.1; done
        $cli SREM holders me > /dev/null"#;
    let arguments = ["test", "--patience", "1s", "--replay", "plan.toml", "--", "sh", "-c", script];
    let ended = leasehold(folder.path(), &arguments);
    assert!(folder.path().join("unanswered").exists(), "{}", ended.stdout);
}
