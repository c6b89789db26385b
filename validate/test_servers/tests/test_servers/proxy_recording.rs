//! Tests what a proxy records in front of a real server.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpStream};
use std::sync::{Arc, Mutex};

use leasehold_history::Recorder;
use leasehold_test_servers::proxy::{Proxy, Recorded, Recording, Route, Trouble};
use leasehold_test_servers::{Program, Server, eventually};

/// A file in memory. Writing waits while it is locked, and fails while it is `None`.
#[derive(Clone)]
struct Disk(Arc<Mutex<Option<Vec<u8>>>>);

impl Write for Disk {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().as_mut().ok_or(io::ErrorKind::StorageFull)?.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Rig {
    server: Server,
    proxy: Proxy,
    recording: Recording,
    disk: Disk,
    troubles: Arc<Mutex<Vec<String>>>,
}

impl Rig {
    fn start(faults: &[&str]) -> Rig {
        let server = Server::start(Program::Redis, &[]).unwrap();
        let disk = Disk(Arc::new(Mutex::new(Some(Vec::new()))));
        let troubles = Arc::new(Mutex::new(Vec::new()));
        let reported = Arc::clone(&troubles);
        let report =
            move |trouble: Trouble<'_>| reported.lock().unwrap().push(format!("{trouble:?}"));
        let recorder = Recorder::new(7, vec!["lock:*".to_owned()]);
        let recording = Recording::start(recorder, disk.clone(), report).unwrap();
        let rules = faults.iter().map(|fault| fault.parse().unwrap()).collect();
        let route = Route::new(&server).recorded(&recording);
        let proxy = Proxy::listen_with_route((Ipv4Addr::LOCALHOST, 0).into(), route, rules, 0);
        Rig { server, proxy: proxy.unwrap(), recording, disk, troubles }
    }

    /// Sends the commands in one write on a new connection. `+key` tries to acquire `lock:key`.
    fn send(&self, commands: &str) -> TcpStream {
        let mut pipeline = redis::pipe();
        for command in commands.split("; ") {
            let acquire =
                command.strip_prefix('+').map(|key| format!("SET lock:{key} secret NX PX 60000"));
            let words: Vec<&str> = acquire.as_deref().unwrap_or(command).split(' ').collect();
            pipeline.cmd(words[0]).arg(&words[1..]);
        }
        let mut client = TcpStream::connect(self.proxy.address()).unwrap();
        client.write_all(&pipeline.get_packed_pipeline()).unwrap();
        client
    }

    /// Also waits for all replies, and returns them.
    fn run(&self, commands: &str) -> String {
        let mut replies = String::new();
        self.send(&format!("{commands}; QUIT")).read_to_string(&mut replies).unwrap();
        replies
    }

    fn finish(self) -> (String, Recorded) {
        drop(self.proxy);
        let recorded = self.recording.finish();
        let text = String::from_utf8(self.disk.0.lock().unwrap().take().unwrap_or_default());
        (text.unwrap(), recorded)
    }

    /// Each recorded attempt as `key@database=reply`, and gaps as `...`.
    fn attempts(self) -> String {
        let (text, _) = self.finish();
        assert!(!text.contains("secret"), "{text}");
        let mut attempts: Vec<String> = Vec::new();
        let mut is_attempt = false;
        for line in text.lines() {
            let words: Vec<&str> =
                line.split(' ').map(|word| word.trim_matches(['"', '[', ']'])).collect();
            match words[..] {
                ["..." | "OK"] => attempts.push(line.to_owned()),
                [_, database, _, "SET", key, ..] => {
                    attempts.push(format!("{}@{database}", &key[5..]))
                }
                [_, _, "reply", name, code, _] if is_attempt => {
                    *attempts.last_mut().unwrap() +=
                        &format!("={}", if name == "error" { code } else { name });
                }
                _ => {}
            }
            is_attempt = words.get(3) == Some(&"SET");
        }
        attempts.join(" ")
    }
}

#[track_caller]
fn assert_recorded(commands: &str, expected: &str) {
    let rig = Rig::start(&[]);
    let replies = rig.run(commands);
    assert_eq!(rig.attempts(), expected, "{commands}\n{replies}");
}

#[test]
fn pipelined_commands_get_their_replies_and_databases() {
    assert_recorded(
        "+a; PING; +a; SELECT 3; +a; SELECT 99; +a; RESET; +b",
        "a@0=1 a@0=nil a@3=1 a@3=nil b@0=1",
    );
    assert_recorded("AUTH secret; HELLO 3 AUTH default secret; +a; +a", "a@0=1 a@0=nil");
}

#[test]
fn a_transaction_is_recorded_as_it_ran() {
    assert_recorded("MULTI; +a; +a; SELECT 2; +a; EXEC; +a", "a@0=1 a@0=nil a@2=1 a@2=nil");
    assert_recorded("MULTI; +a; MULTI; +b; EXEC; MULTI; EXEC; EXEC; +a", "a@0=1 b@0=1 a@0=nil");
    // What has not run is left out.
    for aborted in [
        "MULTI; +a; SELECT 2; DISCARD",
        "MULTI; +a; RESET",
        "MULTI; +a; NONSENSE; EXEC",
        "WATCH w; INCR w; MULTI; +a; EXEC",
        "HELLO 3; WATCH w; INCR w; MULTI; +a; EXEC",
    ] {
        assert_recorded(&format!("{aborted}; +a"), "a@0=1");
    }
    assert_recorded("+a; MULTI; +b", "a@0=1");
}

#[test]
fn pushes_are_not_taken_for_replies() {
    let like_pushes = "RPUSH list message a b; LRANGE list 0 -1";
    let subscribe = "SUBSCRIBE a b; SUBSCRIBE; PSUBSCRIBE p*; SUBSCRIBE c";
    for commands in [
        format!("{subscribe}; PING; UNSUBSCRIBE; UNSUBSCRIBE; PUNSUBSCRIBE; {like_pushes}"),
        format!("{subscribe}; RESET; {like_pushes}"),
        format!("HELLO 3; {subscribe}; {like_pushes}; UNSUBSCRIBE; SUBSCRIBE"),
        "HELLO 3; CLIENT TRACKING ON; GET cached; SET cached 1".to_owned(),
        "MONITOR; PING; RESET".to_owned(),
    ] {
        assert_recorded(&format!("{commands}; +a; +a"), "a@0=1 a@0=nil");
    }

    let rig = Rig::start(&[]);
    let mut subscriber = rig.send("SUBSCRIBE a");
    assert!(eventually(|| rig.server.query(&["PUBLISH", "a", "news"]).unwrap()));
    let rest = redis::pipe()
        .cmd("RESET")
        .cmd("SET")
        .arg(&["lock:a", "secret", "NX"])
        .cmd("QUIT")
        .get_packed_pipeline();
    subscriber.write_all(&rest).unwrap();
    subscriber.read_to_end(&mut Vec::new()).unwrap();
    assert_eq!(rig.attempts(), "a@0=1");
}

#[test]
fn commands_whose_replies_are_turned_off_have_none() {
    assert_recorded("CLIENT REPLY SKIP; +a; +a; +b", "a@0 a@0=nil b@0=1");
    assert_recorded("+a; CLIENT REPLY OFF; +b; +c; CLIENT REPLY ON; +b", "a@0=1 b@0 c@0 b@0=nil");
}

#[test]
fn what_cannot_be_followed_is_a_gap() {
    assert_recorded("+a; CLIENT REPLY SKIP; SELECT 1; +b", "a@0=1 ...");
    assert_recorded("+a; MULTI; SUBSCRIBE a b; +b; EXEC", "a@0=1 ...");
    assert_recorded("+a; ACL SETUSER default -client; CLIENT REPLY SKIP; PING; +a", "a@0=1 ...");

    let rig = Rig::start(&[]);
    rig.run("+a");
    let mut inline = TcpStream::connect(rig.proxy.address()).unwrap();
    inline.write_all(b"DEL lock:a\r\n").unwrap();
    inline.shutdown(Shutdown::Write).unwrap();
    inline.read_to_end(&mut Vec::new()).unwrap();
    rig.run("+a");
    assert_eq!(rig.attempts(), "a@0=1 ... a@0=1");
}

#[test]
fn faults_are_recorded_as_the_server_saw_them() {
    let rig = Rig::start(&[
        "loss with=lock:a",
        "reply_loss with=lock:b",
        "late_execution 50ms with=lock:c",
    ]);
    let _clients = ["+a", "+b"].map(|command| rig.send(command));
    assert!(eventually(|| rig.proxy.counts().replies == 1));
    rig.run("+c");
    assert!(eventually(|| rig.proxy.counts().replies == 2));
    assert_eq!(rig.attempts(), "b@0=1 c@0=1");
}

#[test]
fn a_request_may_have_run_from_its_sending_to_its_reply() {
    let rig = Rig::start(&["delay 300ms SET"]);
    let started = leasehold_test_servers::now();
    rig.run("+a");
    let since_delay = started.elapsed().as_micros() - 300_000;
    let (text, _) = rig.finish();
    let reply = text.lines().find(|line| line.contains("reply]")).unwrap();
    let leeway: u128 = reply.rsplit('"').nth(1).unwrap().parse().unwrap();
    assert!((1..=since_delay + 1).contains(&leeway), "{since_delay}: {text}");
}

#[test]
fn requests_without_a_reply_are_recorded_when_their_connection_ends() {
    let rig = Rig::start(&[]);
    let _client = rig.send("+a; BLPOP list 0; +b; MULTI; +c; EXEC; MULTI; +d");
    assert!(eventually(|| rig.proxy.counts().replies == 1));
    assert_eq!(rig.attempts(), "a@0=1 b@0 c@0");
}

#[test]
fn a_server_that_was_down_is_marked() {
    let mut rig = Rig::start(&[]);
    rig.run("+a");
    rig.server.kill();
    let mut refused = TcpStream::connect(rig.proxy.address()).unwrap();
    assert!(refused.read_to_end(&mut Vec::new()).is_err());
    rig.server.restart().unwrap();
    rig.run("+a");
    assert_eq!(rig.attempts(), "a@0=1 OK a@0=1");
}

#[test]
#[ignore = "slow"]
fn a_stuck_disk_leaves_a_gap_and_holds_up_no_traffic() {
    let rig = Rig::start(&[]);
    rig.run("+a");
    // The thread gets stuck when it writes these lines, a second later.
    let disk = rig.disk.clone();
    let stuck = disk.0.lock().unwrap();
    rig.run("+b");
    std::thread::sleep(std::time::Duration::from_millis(1_100));
    let large = format!("EXISTS{}", format!(" {}", "x".repeat(1 << 16)).repeat(16));
    (0..96).for_each(|_| assert_eq!(rig.run(&large), ":0\r\n+OK\r\n"));
    drop(stuck);
    assert!(eventually(|| *rig.troubles.lock().unwrap() == ["Behind"]));
    rig.run("+c");
    assert_eq!(rig.attempts(), "a@0=1 b@0=1 ... c@0=1");
}

#[test]
fn a_full_disk_is_reported_and_holds_up_no_traffic() {
    let rig = Rig::start(&[]);
    *rig.disk.0.lock().unwrap() = None;
    rig.run("+a");
    assert!(eventually(|| rig.troubles.lock().unwrap().len() == 1));
    assert_eq!(rig.run("+a"), "$-1\r\n+OK\r\n");
    assert_eq!(rig.finish().1.written.unwrap_err().kind(), io::ErrorKind::StorageFull);
}
