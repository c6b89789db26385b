//! `leasehold test` names the servers that are not its own, and uses them only with consent.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::{Child, Command};

use leasehold_tests::command::{Ended, command};
use leasehold_tests::{eventually, signal};
use rustix::pty::{self, OpenptFlags};
use tempfile::TempDir;

const QUESTION: &str = "[y/N]";

/// A folder, and a port that stands for the user's own server.
struct Project {
    folder: TempDir,
    server: TcpListener,
    address: String,
}

impl Project {
    fn new() -> Project {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        server.set_nonblocking(true).unwrap();
        let address = server.local_addr().unwrap().to_string();
        Project { folder: tempfile::tempdir().unwrap(), server, address }
    }

    /// Each run adds its process ID to a file, and fails after the script.
    fn test(&self, options: &[&str], script: &str) -> Command {
        let script = format!("echo $$ >>runs; {script}; exit 1");
        let words = [&["test", "--quiet"], options, &["--", "bash", "-c", &script]];
        let mut test = command(self.folder.path(), &words.concat());
        test.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
        test
    }

    fn connect(&self) -> String {
        format!("exec 4<>/dev/tcp/{}", self.address.replace(':', "/"))
    }

    fn url(&self) -> String {
        format!("redis://app:hunter2@{}/0", self.address)
    }

    fn runs(&self) -> Vec<String> {
        let text = fs::read_to_string(self.folder.path().join("runs")).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// That of the first run's process, if it exists.
    fn state(&self) -> Option<String> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.runs()[0])).ok()?;
        stat.split(' ').nth(2).map(str::to_owned)
    }
}

struct Terminal {
    screen: File,
    child: Child,
}

impl Terminal {
    fn start(mut test: Command) -> Terminal {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let screen = pty::openpt(flags).unwrap();
        pty::unlockpt(&screen).unwrap();
        let end = || pty::ioctl_tiocgptpeer(&screen, flags).unwrap();
        let child = test.stdin(end()).stdout(end()).stderr(end()).spawn().unwrap();
        Terminal { screen: screen.into(), child }
    }

    /// Up to the next question or the end.
    fn read(&mut self) -> String {
        let (mut bytes, mut byte) = (Vec::new(), [0]);
        while !bytes.ends_with(QUESTION.as_bytes()) && self.screen.read_exact(&mut byte).is_ok() {
            bytes.extend(byte);
        }
        String::from_utf8(bytes).unwrap()
    }

    /// Returns the exit code. No further question may come.
    fn finish(mut self, answer: &str) -> Option<i32> {
        self.screen.write_all(answer.as_bytes()).unwrap();
        let rest = self.read();
        assert!(!rest.contains(QUESTION) && !rest.contains("hunter2"), "{rest}");
        self.child.wait().unwrap().code()
    }
}

#[test]
#[ignore = "slow"]
fn a_configured_server_is_asked_about_before_anything_runs() {
    for (answer, code, runs) in [("\n", 2, 0), ("\u{4}", 2, 0), ("Yes\n", 3, 1)] {
        let project = Project::new();
        let mut test = project.test(&[], &format!("{}; sleep 1", project.connect()));
        test.env("JOBS", project.url());
        let mut terminal = Terminal::start(test);
        let question = terminal.read();
        assert!(
            question.contains(&project.address)
                && question.contains("JOBS")
                && !question.contains("hunter2"),
            "{question}"
        );
        assert_eq!((terminal.finish(answer), project.runs().len()), (Some(code), runs));
        assert_eq!(project.server.incoming().map_while(Result::ok).count(), runs);
    }
}

#[test]
#[ignore = "slow"]
fn a_program_is_stopped_while_its_connection_is_asked_about() {
    for (answer, code, runs) in
        [("\n", Some(2), 1), ("y\n", Some(3), 2), ("INT", Some(2), 1), ("KILL", None, 1)]
    {
        let project = Project::new();
        let mut terminal =
            Terminal::start(project.test(&[], &format!("{}; read -t 3 <&4", project.connect())));
        assert!(terminal.read().contains(&project.address));
        assert!(eventually(|| project.state().unwrap() == "T"), "the program is stopped");
        if !answer.ends_with('\n') {
            signal(terminal.child.id(), answer);
        }
        assert_eq!((terminal.finish(answer), project.runs().len()), (code, runs), "{answer}");
        assert!(eventually(|| project.state().is_none()), "the program has ended");
    }
}

#[test]
#[ignore = "slow"]
fn ci_and_json_get_no_question_and_no_run() {
    for (options, variable) in [(&["--json"][..], "OTHER"), (&[], "CI")] {
        let project = Project::new();
        let mut test = project.test(options, "true");
        test.env("JOBS", project.url()).env(variable, "true");
        assert_eq!((Terminal::start(test).finish(""), project.runs().len()), (Some(2), 0));
    }
}

/// The options that an error asks for.
fn advised_options(stderr: &str) -> Vec<&str> {
    stderr[stderr.find("--allow-server").unwrap()..].split_whitespace().collect()
}

#[test]
fn without_a_terminal_nothing_runs_until_all_printed_options_are_given() {
    for name in ["test", "init"] {
        let project = Project::new();
        let many: String =
            (1..30).map(|n| format!("QUEUE_{n}=redis://127.0.0.1:{n}\r\n")).collect();
        let file = format!("\u{feff}REDIS_URL={}\r\n{many}", project.url());
        fs::write(project.folder.path().join(".env"), file).unwrap();
        let run = |options: &[&str]| {
            let words = [&[name], options, &["--", "sh", "-c", "echo $$ >>runs; exit 1"]].concat();
            let mut run = command(project.folder.path(), &words);
            run.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
            Ended::from(run.env("JOBS", "amqp://127.0.0.1:30").output().unwrap())
        };
        let Ended { code, stderr, .. } = run(&[]);
        assert_eq!((code, project.runs().len()), (2, 0), "{stderr}");
        assert!(!stderr.contains("hunter2"), "{stderr}");
        let options = advised_options(&stderr);
        assert_eq!((run(&options[2..]).code, project.runs().len()), (2, 0));
        let code = if name == "test" { 3 } else { 1 };
        assert_eq!((run(&options).code, project.runs().len()), (code, 1));
    }
}

#[test]
#[ignore = "slow"]
fn without_a_terminal_a_program_is_killed_at_a_connection_that_is_not_allowed() {
    let project = Project::new();
    let Project { address, .. } = &project;
    let run = |options: &[&str], seconds| {
        let script = format!("{}; sleep {seconds}; echo late >>runs", project.connect());
        let mut test = project.test(options, &script);
        Ended::from(test.env("MOCK", address).env("MOCK_HOST", "localhost").output().unwrap())
    };
    let Ended { code, stderr, .. } =
        run(&["--allow-server", "localhost:1", "--allow-server", "MOCK_HOST"], 60);
    assert_eq!((code, project.runs().len()), (2, 1), "{stderr}");
    assert_eq!(advised_options(&stderr), ["--allow-server", address]);
    assert_eq!(project.state(), None);
    for value in [address, "localhost", "MOCK"] {
        assert_eq!(run(&["--allow-server", value], 1).code, 3, "{value}");
    }
    assert_eq!(run(&["--via", "MOCK"], 1).code, 3);
}

#[test]
#[ignore = "slow"]
fn a_port_that_the_program_listens_on_is_its_own() {
    let script = "redis-server --bind 127.0.0.1 --port $LEASEHOLD_PORT --save '' &
        until exec 4<>/dev/tcp/127.0.0.1/$LEASEHOLD_PORT; do sleep 0.05; done; sleep 1";
    let project = Project::new();
    assert_eq!(Terminal::start(project.test(&[], script)).finish(""), Some(3));
}

#[test]
#[ignore = "slow"]
fn a_service_on_another_redis_is_ended_when_its_time_is_up() {
    let project = Project::new();
    let script = format!("{}; sleep 30; echo late >>runs", project.connect());
    let mut test = project.test(&["--for", "1s", "--patience", "1s"], &script);
    test.env("JOBS", project.url());
    let mut terminal = Terminal::start(test);
    terminal.read();
    terminal.screen.write_all(b"y\n").unwrap();
    let result = terminal.read();
    assert!(result.contains("the service used another Redis"), "{result}");
    assert_eq!(terminal.child.wait().unwrap().code(), Some(3));
    assert_eq!(project.runs().len(), 1);
}

#[test]
#[ignore = "slow"]
fn a_host_and_a_port_in_two_variables_get_one_proxy() {
    let project = Project::new();
    let port = project.server.local_addr().unwrap().port().to_string();
    let file = format!(
        "version = 1\n[test.job]\ncommand = 'true'\n[test.job.env]\nDB_HOST = '127.0.0.1'\nDB_PORT = {port}\n\
         DATABASE_URL = 'mysql://${{DB_HOST}}:${{DB_PORT}}/shop'"
    );
    fs::write(project.folder.path().join("leasehold.toml"), file).unwrap();
    let seen = |name: &str| fs::read_to_string(project.folder.path().join(name)).unwrap();
    for via in [&["--via", "DB_HOST"][..], &["--via", "DB_PORT", "--via", "DB_HOST"]] {
        let options = [&["job", "--setup", "echo $DB_PORT $DATABASE_URL >setup"], via].concat();
        let mut test = project.test(&options, "echo $DB_PORT $DATABASE_URL >copy");
        let Ended { stderr, .. } = test.output().unwrap().into();
        assert_eq!(stderr, "");
        let (copy, with_port) =
            (seen("copy"), |port| format!("{port} mysql://127.0.0.1:{port}/shop\n"));
        let (proxy, _) = copy.split_once(' ').unwrap();
        assert_ne!(proxy, port);
        assert_eq!((&copy, seen("setup")), (&with_port(proxy), with_port(&port)));
    }
}

#[test]
#[ignore = "slow"]
fn an_allowed_variable_that_does_not_exist_is_named() {
    let project = Project::new();
    let warnings = |value: &str| {
        let mut test = project.test(&["--allow-server", value], "true");
        test.env("DB_HOST", "shop_db").env("DB_PORT", "1");
        Ended::from(test.output().unwrap()).stderr
    };
    let mistyped = warnings("DB_HOTS");
    assert!(mistyped.contains("--allow-server DB_HOTS: neither the environment"), "{mistyped}");
    assert!(!warnings("localhost").contains("taken for a host"));
    for value in ["DB_HOST", "DB_PORT", "shop_db", "shop_db:1"] {
        assert_eq!(warnings(value), "", "{value}");
    }
}
