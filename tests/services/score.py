"""Runs `leasehold test --for 8s` on real services, and compares the verdicts with expected.toml."""

import argparse
import hashlib
import json
import math
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, get_args

HERE = Path(__file__).resolve().parent
RUNS = HERE.parents[1] / "target" / "service-runs"
LIMIT_SECONDS = 900
GRACE_SECONDS = 30
# The share of the services that may be graded as cautious.
CAUTIOUS_SHARE = 1 / 8

Grade = Literal["right", "cautious", "wrong"]


@dataclass(frozen=True)
class Expected:
    """One table of expected.toml."""

    shape: str
    how: str
    has: Sequence[str] = ()
    clean: Sequence[str] = ()
    has_not: Sequence[str] = ()
    no_lock: bool = False


def run(program: Path, script: Path, folder: Path) -> str:
    """Tests one service, and returns the report. That, the log and the plans stay in `folder`."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    (folder / "program").write_text(hashlib.sha256(program.read_bytes()).hexdigest())
    report = folder / "report.json"
    with (
        tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as state,
        report.open("w") as output,
        (folder / "stderr.log").open("w") as errors,
        subprocess.Popen(
            [program, "test", "--json", "--for", "8s", "--", script],
            cwd=folder,
            env=os.environ | {"TMPDIR": state},
            stdout=output,
            stderr=errors,
        ) as process,
    ):
        for seconds, stop in (LIMIT_SECONDS, signal.SIGINT), (GRACE_SECONDS, signal.SIGKILL):
            try:
                process.wait(seconds)
            except subprocess.TimeoutExpired:
                process.send_signal(stop)
    return report.read_text()


def judge(expected: Expected, output: str) -> tuple[Grade, list[str]]:
    """The grade of a report, and the reasons why it is not right."""
    try:
        report = json.loads(output)
    except json.JSONDecodeError:
        return "wrong", ["no report"]
    verdict = {hazard["name"]: hazard["verdict"] for hazard in report["hazards"]}.get

    # No service overlaps without a fault.
    absent = [*expected.has_not, *expected.clean, "two_holders"]
    wrong = [name for name in absent if verdict(name) == "found"]
    wrong += [name for name in expected.has if verdict(name) in ("clean", "not_applicable")]
    # Nor does any fail in another way, unless that is expected.
    wrong += [
        hazard["name"]
        for hazard in report["hazards"]
        if (hazard["verdict"], hazard["trigger"]) == ("found", "no_fault")
        and hazard["name"] not in [*expected.has, *wrong]
    ]
    missed = [name for name in expected.has if verdict(name) != "found"]
    missed += [name for name in expected.clean if verdict(name) != "clean"]

    reasons = [f"{name} is {verdict(name, 'missing')}" for name in wrong or missed]
    # At a terminal, each of these would be a question. Variables come from this machine.
    if others := [it["address"] for it in report["other_servers"] if not it["variable"]]:
        return "wrong", [f"said to use {address}" for address in others]
    if report["interrupted"]:
        reasons.append("interrupted")
    if report["refusal"] and not expected.no_lock:
        reasons.append("refused")
    return "wrong" if wrong else "cautious" if reasons else "right", reasons


def main() -> int:
    tables = tomllib.loads((HERE / "expected.toml").read_text())
    services = {name: Expected(**table) for name, table in tables.items()}
    parser = argparse.ArgumentParser(prog=".ci/services", description=__doc__)
    parser.add_argument("program", metavar="PROGRAM", type=Path, help="a built `leasehold`")
    parser.add_argument("names", metavar="NAME", nargs="*", default=[], help="by default, all")
    arguments = parser.parse_args()
    program = arguments.program.resolve()
    if not shutil.which(program):
        parser.error(f"{program} is not a program; give a built `leasehold`")
    if unknown := sorted(set(arguments.names) - set(services)):
        parser.error(f"unknown service {unknown[0]}; choose from {', '.join(services)}")

    grades: list[Grade] = []
    for name in arguments.names or services:
        script = HERE / name / "run.sh"
        if subprocess.call([script], env=os.environ | {"BUILD_ONLY": "1"}):
            parser.exit(2, f"cannot install {name}\n")
        began = time.monotonic()
        grade, reasons = judge(services[name], run(program, script, RUNS / name))
        grades.append(grade)
        seconds = time.monotonic() - began
        print(f"{grade:8} {name:16} {seconds:3.0f} s  {', '.join(reasons)}".rstrip(), flush=True)

    print(", ".join(f"{grades.count(grade)} {grade}" for grade in get_args(Grade)))
    print(f"The reports are in {RUNS}")
    has_failed = "wrong" in grades or "right" not in grades
    return int(has_failed or grades.count("cautious") > math.ceil(CAUTIOUS_SHARE * len(grades)))


if __name__ == "__main__":
    sys.exit(main())
