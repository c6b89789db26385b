//! The source lines of findings. Each program has the same race, and sends its requests through a library of its own,
//! while another thread waits in that library too. The law: a line that is named has the command that it is named for.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use leasehold_tests::command::command;
use leasehold_tests::skip;
use serde_json::Value;
use tempfile::TempDir;

/// `CALL` sends a request and prints its reply. Only one copy may get nil. A request `*1` is never complete.
const RACE: &str = r#"
    CALL("GET paid");
    CALL("PING");
    CALL("INCR charges");
    CALL("SET paid 1");
"#;

struct Program<'a> {
    runtime: &'a str,
    /// Names and texts. `RACE` in a text stands for the race.
    files: &'a [(&'a str, &'a str)],
    call: &'a str,
    build: &'a str,
    run: &'a str,
    variables: &'a [(&'a str, &'a str)],
}

impl Program<'_> {
    /// The program's folder, the JSON and the annotations. `None` if the runtime is missing.
    fn test(&self) -> Option<(TempDir, Value, String)> {
        if Command::new(self.runtime).arg("--help").output().is_err() {
            skip(&format!("{} is missing", self.runtime));
            return None;
        }
        let folder = tempfile::Builder::new().prefix("my shop (new) ").tempdir().unwrap();
        for (name, text) in self.files {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text.replace("RACE", &RACE.replace("CALL", self.call))).unwrap();
        }
        assert!(
            Command::new("sh")
                .args(["-c", self.build])
                .current_dir(&folder)
                .status()
                .unwrap()
                .success()
        );
        let options = [
            "test",
            "--quiet",
            "--json",
            "--html=page.html",
            "--fail-fast",
            "--once",
            r"\$-1",
            "--",
            "sh",
            "-c",
            self.run,
        ];
        let mut test = command(folder.path(), &options);
        let output = test
            .envs(self.variables.iter().copied())
            .env("GITHUB_ACTIONS", "true")
            .output()
            .unwrap();
        let json = serde_json::from_slice(&output.stdout).unwrap();
        Some((folder, json, String::from_utf8_lossy(&output.stderr).into_owned()))
    }

    /// No request has a line, and a library's thread is named only if it `is_librarys`.
    #[track_caller]
    fn assert_no_lines(&self, is_librarys: bool) {
        let Some((_, json, _)) = self.test() else { return };
        let moments = json["hazards"][0]["timeline"].as_array().unwrap();
        assert!(!moments.is_empty() && moments.iter().all(|it| it["source"].is_null()), "{json:#}");
        assert_eq!(
            moments.iter().any(|it| it["from_library"] == true),
            is_librarys,
            "{}",
            self.run
        );
    }

    #[track_caller]
    fn assert_lines(&self) {
        let Some((folder, json, annotations)) = self.test() else { return };
        let finding = &json["hazards"][0];
        let code_at = |source: &Value| {
            let (file, line) = source.as_str()?.rsplit_once(':')?;
            let text = fs::read_to_string(folder.path().join(file)).unwrap();
            text.lines().nth(line.parse::<usize>().unwrap() - 1).map(str::to_owned)
        };
        assert!(
            code_at(&finding["source"]).is_some_and(|code| code.contains("GET paid")),
            "{}: {finding:#}",
            json["summary"]
        );
        let mut verbs = BTreeSet::new();
        for moment in finding["timeline"].as_array().unwrap() {
            assert_eq!(moment["from_library"], false);
            let Some(code) = code_at(&moment["source"]) else { continue };
            let verb =
                code.split('"').nth(1).and_then(|request| request.split(' ').next()).unwrap();
            assert!(moment["text"].as_str().unwrap().contains(verb), "{code}: {moment}");
            verbs.insert(verb.to_owned());
        }
        assert!(verbs.len() > 1, "{finding:#}");
        let (file, line) = finding["source"].as_str().unwrap().rsplit_once(':').unwrap();
        assert!(annotations.contains(&format!("{file},line={line},")));
        assert!(
            fs::read_to_string(folder.path().join("page.html"))
                .unwrap()
                .contains(&format!(":{line}]"))
        );
    }
}

const PYTHON: Program<'_> = Program {
    runtime: "python3",
    files: &[
        ("lib/client-1.dist-info/RECORD", "client.py,,"),
        (
            "lib/client.py",
            "import asyncio, os, socket
address = os.environ['REDIS_HOST'], int(os.environ['REDIS_PORT'])
def ask(line):
    with socket.create_connection(address) as server:
        server.sendall(line.encode() + b'\\r\\n')
        print(server.recv(99))
async def send(line):
    reader, writer = await asyncio.open_connection(*address)
    writer.write(line.encode() + b'\\r\\n')
    print(await reader.read(99))
async def ask_in_task(line):
    await asyncio.gather(send(line))",
        ),
        ("lib/sitecustomize.py", "is_own = True"),
        (
            "job.py",
            "import client, threading
from sitecustomize import is_own
threading.Thread(target=lambda: client.ask('*1'), daemon=True).start()
if is_own:RACE",
        ),
        ("tasks.py", "import asyncio, client\nasync def main():RACE\nasyncio.run(main())"),
    ],
    call: "client.ask",
    build: "true",
    run: "python3 job.py",
    variables: &[("PYTHONPATH", "lib")],
};

#[test]
#[ignore = "needs Python"]
fn a_script_of_python_has_its_lines_beside_an_own_sitecustomize() {
    Program { build: "cp job.py job", run: "python3 job", ..PYTHON }.assert_lines();
}

#[test]
#[ignore = "needs Python"]
fn a_thread_of_python_is_a_librarys_only_if_we_know_the_users_code() {
    let install = "cp job.py lib/app.py; echo >>lib/client-1.dist-info/RECORD; echo app.py,, >>lib/client-1.dist-info/RECORD";
    let install_all = format!("{install}; echo sitecustomize.py,, >>lib/client-1.dist-info/RECORD");
    let in_thread = "import threading, importlib; threading.Thread(target=importlib.import_module, args=['app']).start()";
    for (build, run, is_librarys) in [
        ("true", r#"python3 -c "$(cat job.py)""#, false),
        (&install_all, "python3 -m app", false),
        (&format!(r#"{install}; echo "{in_thread}" >main.py"#), "python3 main.py", true),
    ] {
        Program { build, run, ..PYTHON }.assert_no_lines(is_librarys);
    }
}

#[test]
#[ignore = "needs Python"]
fn a_task_of_python_has_the_line_that_awaits_it() {
    Program { call: "await client.ask_in_task", run: "python3 tasks.py", ..PYTHON }.assert_lines();
}

#[test]
#[ignore = "needs Python"]
fn no_write_of_python_has_the_line_of_an_earlier_one_on_its_connection() {
    let client = "import os, socket
server = socket.create_connection((os.environ['REDIS_HOST'], int(os.environ['REDIS_PORT'])))
def ask(line):
    server.sendall(line.encode() + b'\\r\\n')
    print(server.recv(99))";
    let job = "import asyncio, client\nasync def greet(): client.ask(\"ECHO hello\")\nasyncio.run(greet())\nif True:RACE";
    let files = [PYTHON.files[0], ("lib/client.py", client), ("job.py", job)];
    Program { files: &files, ..PYTHON }.assert_lines();
}

const NODE: Program<'static> = Program {
    runtime: "node",
    files: &[
        (
            "node_modules/client.js",
            r"const socket = require('net').connect(process.env.REDIS_PORT, process.env.REDIS_HOST);
            globalThis.ready = new Promise((done) => socket.on('connect', done));
            globalThis.ask = (line) => new Promise((done) => {
                setImmediate(() => socket.write(line + '\r\n'));
                socket.once('data', (reply) => done(console.log(String(reply))));
            });",
        ),
        ("job.mjs", "await ready; RACE process.exit();"),
        (
            "timers.js",
            "const later = (line) => new Promise((done) => setTimeout(() => done(ask(line))));
            ready.then(async () => { RACE process.exit(); });",
        ),
    ],
    call: "await ask",
    build: "true",
    run: "node job.mjs",
    variables: &[("NODE_OPTIONS", "--require client")],
};

#[test]
#[ignore = "needs Node"]
fn node_has_its_lines_beside_own_options() {
    NODE.assert_lines();
}

#[test]
#[ignore = "needs Node"]
fn a_timer_of_node_is_not_a_librarys_if_its_code_has_no_file() {
    for (build, run, is_librarys) in [
        ("true", r#"node -e "$(cat timers.js)""#, false),
        ("mv timers.js node_modules", r#"node -e 'require("timers.js")'"#, true),
    ] {
        Program { call: "await later", build, run, ..NODE }.assert_no_lines(is_librarys);
    }
}

#[test]
#[ignore = "needs Go"]
fn go_has_the_line_that_waits_for_a_librarys_goroutine() {
    let client = r#"package client
        import ("net"; "os")
        func Ask(line string) {
            done := make(chan string)
            go func() {
                server, _ := net.Dial("tcp", os.Getenv("REDIS_HOST")+":"+os.Getenv("REDIS_PORT"))
                server.Write([]byte(line + "\r\n"))
                reply := make([]byte, 99)
                length, _ := server.Read(reply)
                done <- string(reply[:length])
            }()
            println(<-done)
        }"#;
    Program {
        runtime: "go",
        files: &[
            ("go.mod", "module job\ngo 1.21\nrequire example.org/client v1.0.0"),
            ("vendor/modules.txt", "# example.org/client v1.0.0\n## explicit\nexample.org/client"),
            ("vendor/example.org/client/client.go", client),
            ("job.go", r#"package main; import "example.org/client"; func main() { go func() { client.Ask("*1") }() RACE }"#),
        ],
        call: "client.Ask",
        build: "go build -mod=vendor -buildvcs=false",
        run: "./job",
        variables: &[],
    }
    .assert_lines();
}

#[test]
#[ignore = "needs Java"]
fn a_jvm_has_the_line_that_a_reply_wakes() {
    let client = r#"public class Client {
        public static String send(String line) {
            try (var server = new java.net.Socket(System.getenv("REDIS_HOST"), Integer.parseInt(System.getenv("REDIS_PORT")))) {
                server.getOutputStream().write((line + "\r\n").getBytes());
                System.out.println(new String(server.getInputStream().readNBytes(3)));
            } catch (java.io.IOException error) {}
            return line;
        }
        public static void ask(String line) {
            java.util.concurrent.CompletableFuture.supplyAsync(() -> send(line), task -> new Thread(task).start()).join();
        }
    }"#;
    let job = r#"class Job { public static void main(String[] words) { new Thread(() -> Client.ask("*1")).start(); RACE System.exit(0); } }"#;
    for call in ["Client.send", "Client.ask"] {
        Program {
            runtime: "javac",
            files: &[("target/Client.java", client), ("src/Job.java", job)],
            call,
            build: "javac -d target target/*.java src/*.java && jar cfe job.jar Job -C target .",
            run: "java -jar job.jar",
            variables: &[],
        }
        .assert_lines();
    }
}
