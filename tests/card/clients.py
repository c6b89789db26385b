"""Checks that each client gets the same findings in plain, Cluster and Sentinel mode."""

import argparse
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from card import BUILD, RUN, CardError, find_program, output_of, test_report

MODES = ["plain", "cluster", "sentinel"]
# The mistakes in each client's job. Its default settings may add further findings.
# A job has 10 steps. With 12, milliseconds decide whether `test` also finds works_after_expiry.
PLANTED = {
    "redis-py": {"works_after_pause"},
    "ioredis": {"works_after_pause", "deleted_by_anothers_release"},
    "go-redis": {"works_after_pause", "deleted_by_anothers_release"},
    "redisson": {"works_after_pause"},
}
# Where a client itself behaves differently: the modes that must have the finding.
ONLY_IN = {
    # After a lost reply, Redisson sends its release again, but not to a single server.
    ("redisson", "release_fails_job"): ["plain"],
}
NOTE = "failovers were not tested"


def hazards(report: dict[str, Any], verdict: str) -> set[str]:
    return {hazard["name"] for hazard in report["hazards"] if hazard["verdict"] == verdict}


def problems_of(report: dict[str, Any], client: str, mode: str) -> list[str]:
    missed = PLANTED[client] - hazards(report, "found")
    problems = [f"{name} is planted, but not found" for name in sorted(missed)]
    problems += [f"{name} is inconclusive" for name in sorted(hazards(report, "inconclusive"))]
    noted = any(NOTE in note for note in report["notes"])
    if noted != (mode != "plain"):
        problems.append(f'the note "{NOTE}" is {"unexpected" if noted else "missing"}')
    return problems


def judge(program: Path, client: str) -> list[str]:
    """Tests all modes, prints their findings, and returns the problems."""
    job = [RUN, f"client-{client}"]
    output_of(*job, "--build")
    problems: list[str] = []
    found: dict[str, set[str]] = {}
    for mode in MODES:
        start = time.monotonic()
        report = test_report(program, BUILD / "clients" / client / mode, ["--", *job, mode])
        found[mode] = hazards(report, "found")
        seconds = time.monotonic() - start
        print(f"{client} {mode} ({seconds:.0f}s):", *sorted(found[mode]), flush=True)
        problems += [f"{mode}: {problem}" for problem in problems_of(report, client, mode)]
    differing = {name for owner, name in ONLY_IN if owner == client}
    for name in sorted(differing.union(*found.values())):
        modes = [mode for mode in MODES if name in found[mode]]
        expected = ONLY_IN.get((client, name), MODES)
        if modes != expected:
            problems.append(f"{name} is found in {modes}, but expected in {expected}")
    return problems


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/clients", description=__doc__)
    parser.add_argument("program", metavar="PROGRAM", type=find_program, help="a `leasehold`")
    parser.add_argument("clients", metavar="CLIENT", nargs="*", help="default: all")
    arguments = parser.parse_args()
    if unknown := [client for client in arguments.clients if client not in PLANTED]:
        parser.error(f"unknown client {unknown[0]}; choose from {', '.join(PLANTED)}")

    failed = False
    for client in arguments.clients or PLANTED:
        try:
            problems = judge(arguments.program, client)
        except (CardError, subprocess.CalledProcessError) as error:
            problems = [str(error)]
        failed |= bool(problems)
        print(f"{client}: {'FAILED' if problems else 'ok'}", *problems, sep="\n  ", flush=True)
    if failed:
        print("The output of each test is in target/card/clients.")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
