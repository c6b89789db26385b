//! `leasehold test` on real test runners, whose suites log what a home-made lock prints.

use std::fs;
use std::process::Command;

use leasehold_tests::command::{Ended, command};
use serde_json::Value;
use tempfile::TempDir;

use crate::test_hazards::homemade;

const RACE: &str = r#"version = 1
hazard = "renewal_after_own_release"
nodes = 1
lock = "orders:*"
faults = ["hold renew#2"]
"#;

const PYTHON: &str = r#"import logging, os, subprocess
def test_job():
    with subprocess.Popen(os.environ["JOB"], shell=True, stdout=subprocess.PIPE, text=True) as job:
        for line in job.stdout:
            logging.info(line.strip())
"#;

const JAVASCRIPT: &str = r#"test("job", async () => {
  const input = require("child_process").exec(process.env.JOB).stdout;
  for await (const line of require("readline").createInterface({ input })) console.log(line);
}, 60000);
"#;

const GO: &str = r#"package b
import ("bufio"; "os"; "os/exec"; "testing")
func TestJob(t *testing.T) {
    job := exec.Command("sh", "-c", os.Getenv("JOB"))
    output, _ := job.StdoutPipe()
    job.Start()
    for lines := bufio.NewScanner(output); lines.Scan(); { t.Log(lines.Text()) }
}
"#;

struct Suite(TempDir);

impl Suite {
    fn new(files: &[(&str, &str)], set_up: &str) -> Suite {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files.iter().chain(&[("race.toml", RACE)]) {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let ended = Command::new("sh").args(["-c", set_up]).current_dir(&folder).output().unwrap();
        assert!(ended.status.success(), "{ended:?}");
        Suite(folder)
    }

    /// Returns the exit code, and the JSON of the plan's hazard.
    fn replay(&self, runner: &str, mistake: &str) -> (i32, Value) {
        let arguments = ["test", "--json", "--replay", "race.toml", "--", "sh", "-c", runner];
        let job = format!("{} ttl=4000 steps=23 {mistake}", homemade());
        let ended =
            Ended::from(command(self.0.path(), &arguments).env("JOB", job).output().unwrap());
        let mut json: Value = ended.stdout.parse().unwrap_or_else(|_| panic!("{ended:?}"));
        (ended.code, json["hazards"][0].take())
    }

    fn assert_is_live(&self, runner: &str) {
        let (code, buggy) = self.replay(runner, "unjoined");
        assert!(code == 1 && buggy["verdict"] == "found", "{buggy:#}");
        let (code, harmless) = self.replay(runner, "unjoined quiet_renewer");
        assert!(code == 0 && harmless["verdict"] == "clean", "{harmless:#}");
    }

    /// `flag` is the option of the runner that the result must advise.
    fn assert_is_hidden(&self, runner: &str, flag: &str) {
        let (code, hazard) = self.replay(runner, "unjoined");
        assert!(code == 3 && hazard["verdict"] == "not_checked", "{hazard:#}");
        assert!(hazard["hint"].to_string().contains(flag), "{hazard:#}");
    }
}

#[test]
#[ignore = "slow"]
fn a_complaint_that_a_runner_may_have_kept_is_not_clean() {
    let runner = "$JOB | grep --line-buffered -v taken; echo '== 1 passed in 2.4s =='";
    Suite::new(&[], "true").assert_is_hidden(runner, "--log-cli-level");
}

#[test]
#[ignore = "installs pytest"]
fn pytest_passes_logging_on_nightly() {
    let set_up = "python3 -m venv .env && .env/bin/pip install 'pytest==9.*' 'pytest-xdist==3.*'";
    let suite = Suite::new(&[("test_job.py", PYTHON)], set_up);
    suite.assert_is_live(".env/bin/pytest -q -n auto");
    suite.assert_is_hidden("PYTEST_ADDOPTS= .env/bin/pytest -s", "--log-cli-level");
    suite.assert_is_hidden(".env/bin/pytest -n 1", "-n 0");
}

#[test]
#[ignore = "installs Jest and Vitest"]
fn jest_and_vitest_pass_the_console_of_two_files_on_nightly() {
    let files = [
        ("job.test.js", JAVASCRIPT),
        ("other.test.js", "test('other', () => {});"),
        ("package.json", "{}"),
    ];
    for (package, runner) in [
        ("jest@29", "npx jest --maxWorkers=2"),
        ("jest@30", "npx jest --silent job other"),
        ("vitest@4", "npx vitest run --globals"),
    ] {
        Suite::new(&files, &format!("npm install --no-audit {package}")).assert_is_live(runner);
    }
}

#[test]
#[ignore = "builds Go's library"]
fn go_passes_the_log_of_two_packages_on_nightly() {
    let files = [("go.mod", "module jobs\n"), ("a/a_test.go", "package a\n"), ("b/b_test.go", GO)];
    let suite = Suite::new(&files, "go test -c ./b");
    suite.assert_is_live("go test ./...");
    suite.assert_is_hidden("./b.test", "-test.v");
}
