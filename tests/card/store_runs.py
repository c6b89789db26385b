"""Records tests of libraries, services and home-made locks for tools/program_tester. `.ci/store-runs` calls it."""

import argparse
import gzip
import json
import os
import re
import socket
import subprocess
import tempfile
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
# Each with its mode and its number of servers.
LIBRARIES = {
    "go-redsync": ("readme", 3),
    "node-redlock": ("readme", 1),
    "redis-py": ("careful", 1),
    "redisson": ("readme", 1),
    "rslock": ("readme", 1),
}
SERVICES = [
    "bullmq",
    "celery-singleton",
    "dramatiq",
    "gocron",
    "redbeat",
    "redis-semaphore",
    "symfony",
]
# The arguments of homemade_lock, each with the options of its test.
HOMEMADE = {
    "steps=8": ["--work", "^chagring"],
    "ttl=10800000 raises two_keys leaves_first tries_once steps=5": [],
    "reads releases_first no_renewal steps=15": [],
    "serves zset no_renewal deaf steps=32": ["--for", "4s"],
}


def shortened(run: dict[str, Any]) -> dict[str, Any]:
    """A kept run as `test` has judged it, without the profile, which is learned again."""
    trace = run["trace"]
    until = (trace["traffic"] or {}).get("overtime_from") or trace["until"]
    for copy in trace, *trace["others"]:
        events = [event for event in copy["events"] if event[0] <= until]
        # The scripts are the library's code, and no oracle reads them.
        copy.update(events=events, until=until, traffic=None, scripts=[])
    if play := run["play"]:
        play["pattern"] = play.pop("profile")["locks"][play["lock"]]["pattern"]
    return run


def packed(options: list[str], report: str, logs: Path) -> bytes:
    """The stored form of a test. Nothing in it tells where it has run."""
    hazards = json.loads(report)["hazards"]
    found = [hazard["name"] for hazard in hazards if hazard["verdict"] == "found"]
    runs = [shortened(json.loads(file.read_text())) for file in sorted(logs.glob("*/run.json"))]
    text = json.dumps({"options": options, "found": found, "runs": runs}, separators=(",", ":"))
    text = text.replace(str(ROOT), "/project").replace(str(Path.home()) + "/", "/home/")
    text = re.sub(rf'(?<=[@"]){re.escape(socket.gethostname())}\b', "host", text)
    return gzip.compress(text.encode(), mtime=0)


def record(program: Path, options: list[str], command: list[str], file: Path) -> None:
    """Tests a command, and stores its runs in `file`."""
    with tempfile.TemporaryDirectory() as folder:
        words = [str(program), "test", "--json", "--keep-logs", "logs", *options, "--", *command]
        ended = subprocess.run(words, cwd=folder, stdout=subprocess.PIPE, text=True, check=False)
        if ended.returncode not in (0, 1) and "Partly checked" not in ended.stdout:
            raise SystemExit(f"{file.name}: the test has ended with exit code {ended.returncode}")
        file.write_bytes(packed(options, ended.stdout, Path(folder, "logs")))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="`leasehold`, with homemade_lock beside it")
    parser.add_argument("folder", type=Path, help="where to store the runs")
    arguments = parser.parse_args()
    program, folder = arguments.program.resolve(), arguments.folder
    for words, options in HOMEMADE.items():
        command = [str(program.with_name("homemade_lock")), *words.split()]
        file = folder / f"{words.replace(' ', '-')}.json.gz"
        record(program, ["--patience", "3s", *options], command, file)
    for name, (mode, nodes) in LIBRARIES.items():
        command = [str(ROOT / "tests/card/run"), name]
        subprocess.run([*command, "--build"], check=True)
        options = ["--patience", "3s", "--nodes", str(nodes)]
        record(program, options, [*command, mode], folder / f"library-{name}.json.gz")
    for name in SERVICES:
        command = [str(ROOT / "tests/services" / name / "run.sh")]
        subprocess.run(command, env=os.environ | {"BUILD_ONLY": "1"}, check=True)
        options = ["--patience", "10s", "--for", "8s"]
        record(program, options, command, folder / f"service-{name}.json.gz")


if __name__ == "__main__":
    main()
