"""Tests main.py with stand-ins for the programs it calls. `.ci/wheel` uses the real ones."""

import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

MAIN = Path(__file__).with_name("main.py")


class Action(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.directory = self.root
        self.main = self.root / "checkout/.github/action/main.py"
        self.main.parent.mkdir(parents=True)
        shutil.copy(MAIN, self.main)
        self.program = self.root / "leasehold/built/bin/leasehold"
        for name in ("a.toml", "b c.toml", "calls", "output"):
            (self.root / name).touch()

    def stand_in(self, path: str | Path, then: str = "") -> None:
        """A program that appends its name and arguments to `calls`."""
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        log = f"{{ printf '[%s]' \"${{0##*/}}\" \"$@\"; echo; }} >>'{self.root}/calls'"
        file.write_text(f"#!/bin/sh\n{log}\n{then}\n")
        file.chmod(0o755)

    def step(self, name: str, **inputs: str) -> subprocess.CompletedProcess[str]:
        variables = {
            "PATH": str(self.root / "tools"),
            "RUNNER_TEMP": str(self.root),
            "GITHUB_OUTPUT": str(self.root / "output"),
            "GITHUB_STEP_SUMMARY": str(self.root / "summary"),
            "GITHUB_PATH": str(self.root / "path"),
            **{f"INPUT_{key.upper()}": value for key, value in inputs.items()},
        }
        command = [sys.executable, str(self.main), name]
        return subprocess.run(
            command, cwd=self.directory, env=variables, capture_output=True, text=True, check=False
        )

    def read(self, name: str) -> str:
        return (self.root / name).read_text()

    def test_inputs_stay_text_and_a_failed_check_does_not_skip_the_test(self) -> None:
        self.stand_in(self.program, '[ "$1" = test ]')
        ended = self.step(
            "run", check="*.toml", test="job $HOME \\\n*.toml", test_options="--work '^step (.+)$'"
        )
        self.assertEqual(ended.returncode, 1)
        check, test = self.read("calls").splitlines()
        self.assertTrue(check.endswith("[--][a.toml][b c.toml]"), check)
        self.assertTrue(test.endswith("[--work][^step (.+)$][--][job][$HOME][*.toml]"), test)

    def test_the_project_file_needs_no_input_and_the_summary_has_the_output_as_text(self) -> None:
        (self.root / "leasehold.toml").touch()
        self.stand_in(self.program, "echo 'FAILED: </pre><img>'; echo ::error::x; exit 1")
        ended = self.step("run", test_options="jobs")
        self.assertEqual((ended.returncode, ended.stdout), (1, "FAILED: </pre><img>\n::error::x\n"))
        self.assertTrue(self.read("calls").endswith("[jobs][--]\n"))
        self.assertEqual(
            self.read("summary"),
            "### `leasehold test` failed with exit code 1\n\n"
            "<pre>FAILED: &lt;/pre&gt;&lt;img&gt;</pre>\n\n",
        )
        self.step("run", check="./leasehold.toml")
        self.step("run", install_only="true")
        self.assertEqual(self.read("calls").count("[test]"), 1)

    def test_the_project_file_is_found_from_below_but_only_within_the_repository(self) -> None:
        (self.root / "leasehold.toml").touch()
        self.stand_in(self.program)
        self.directory = self.root / "services/billing"
        self.directory.mkdir(parents=True)
        self.assertEqual(self.step("run").returncode, 2)
        (self.root / ".git").mkdir()
        self.assertEqual(self.step("run").returncode, 0)
        self.assertEqual(self.step("run", check="../../a.toml").returncode, 0)
        self.assertEqual(self.read("calls").count("[test]"), 1)

    def test_bad_inputs_are_refused_in_one_line(self) -> None:
        for inputs, message in [
            ({}, "give the inputs"),
            ({"test": "job", "install_only": "true"}, "give the inputs"),
            ({"install_only": "yes"}, "write true or false"),
            ({"test": "job 'open"}, "open quote"),
            ({"test": "make && job"}, "one command"),
            ({"check": "a.toml", "test_options": "--nodes 3"}, "no effect"),
            ({"check": "'two\nlines'"}, "no file matches"),
            ({"test": "job", "wheel": "*.toml"}, "name one file"),
        ]:
            with self.subTest(inputs):
                ended = self.step("prepare", **inputs)
                self.assertEqual(ended.returncode, 2)
                self.assertRegex(ended.stdout, rf"\A::error .*{message}.*\n\Z")

    def test_the_cache_key_changes_with_the_sources_only(self) -> None:
        for path in ("checkout/src/lib.rs", "checkout/target/built", "checkout/cli/main.rs"):
            self.stand_in(path)
            self.step("prepare", install_only="true")
        first, second, third = self.read("output").splitlines()[::2]
        self.assertEqual(first, second)
        self.assertNotEqual(second, third)
        self.assertIn(f"cache-path={self.program}\n", self.read("output"))

    def test_the_program_is_built_unless_the_cache_had_it(self) -> None:
        self.assertIn("install Rust", self.step("install").stdout)
        self.stand_in("built")
        self.stand_in("tools/cargo", f"/bin/cp '{self.root}/built' '{self.program}'")
        for _ in range(2):
            self.assertEqual(self.step("install").returncode, 0)
        self.assertEqual(self.read("calls").count("[cargo][install]"), 1)
        self.assertIn(str(self.program.parent), self.read("path"))

    def test_a_server_is_installed_only_if_the_test_lacks_one(self) -> None:
        self.stand_in(self.program)
        self.stand_in("tools/apt-get")
        self.stand_in("tools/sudo")
        self.stand_in("tools/redis-check-rdb", "echo Redis server v=7.0.15")
        self.step("install", check="a.toml")
        self.step("install", test="job", test_options="--server=mine")
        self.assertNotIn("apt-get", self.read("calls"))
        self.assertEqual(self.step("install", test="job").returncode, 0)
        self.assertIn("[install][-y][redis-tools]", self.read("calls"))

        self.program.with_name("redis-server").unlink()
        self.stand_in("tools/redis-check-rdb", "echo Redis server v=6.0.16")
        self.assertIn("has Redis 6.0", self.step("install", test="job").stdout)


if __name__ == "__main__":
    unittest.main()
