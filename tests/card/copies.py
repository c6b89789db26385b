"""Plays a few plans against two real copies of a program, and keeps the logs."""

import json
import os
import shutil
import subprocess
import tempfile
import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

from card import BUILD, CARD, ROOT, CardError

LOGS = BUILD / "copies"
LIMIT_SECONDS = 240
# The name of each plan, its hazard and its faults.
PLANS: dict[str, tuple[str, list[str]]] = {
    "no_fault": ("two_holders", []),
    "pause": ("works_after_pause", ["pause work#1"]),
    "blackout": ("works_after_expiry", ["blackout work#1"]),
    "term": ("two_holders", ["term work#1"]),
}


@dataclass(frozen=True)
class Subject:
    """A service or a mutant. copies.toml describes the fields."""

    name: str
    is_service: bool
    lock: str = ""
    other_locks: Sequence[str] = ()
    is_opaque: bool = False

    @property
    def logs(self) -> Path:
        return LOGS / self.name

    def is_lock(self, key: str) -> bool:
        return any(fnmatchcase(key, pattern) for pattern in [self.lock, *self.other_locks])


def load_subjects() -> list[Subject]:
    listed = tomllib.loads((CARD / "copies.toml").read_text())
    services = [Subject(name, True, **fields) for name, fields in listed["services"].items()]
    names = [words.replace(" ", "+") for words in listed["mutants"]]
    return services + [Subject(name, False, "orders:*") for name in names]


def keep_logs(program: Path, subject: Subject) -> None:
    if subject.is_service:
        script = ROOT / "tests/services" / subject.name / "run.sh"
        subprocess.run([script], env=os.environ | {"BUILD_ONLY": "1"}, check=True)
        replay(program, subject, ["--for", "8s", "--", str(script)])
    else:
        homemade = str(program.with_name("homemade_lock"))
        replay(program, subject, ["--", homemade, *subject.name.split("+")])


def write_plans(folder: Path, lock: str) -> None:
    for name, (hazard, faults) in PLANS.items():
        plan = {
            "version": 2,
            "hazard": hazard,
            "nodes": 1,
            "lock": lock,
            "copies": 2,
            "faults": faults,
        }
        lines = [f"{field} = {json.dumps(value)}\n" for field, value in plan.items()]
        (folder / f"{name}.toml").write_text("".join(lines))


def replay(program: Path, subject: Subject, arguments: list[str]) -> None:
    shutil.rmtree(subject.logs, ignore_errors=True)
    command = ["timeout", "--signal=INT", "--kill-after=30", str(LIMIT_SECONDS), str(program)]
    command += ["test", "--replay", ".", "--keep-logs", str(subject.logs)]
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as state:
        write_plans(Path(state), "" if subject.is_opaque else subject.lock)
        ended = subprocess.run(
            [*command, *arguments],
            cwd=state,
            env=os.environ | {"TMPDIR": state},
            check=False,
            capture_output=True,
            text=True,
        )
    # The truth of a run does not depend on the verdicts, and a refused service has healthy logs.
    if not (subject.logs / "profile.json").exists():
        raise CardError(f"the test of {subject.name} has kept no logs\n{ended.stderr}")
    (subject.logs / "output.txt").write_text(ended.stdout + ended.stderr)


if __name__ == "__main__":
    # The names by which `.ci/diagnose` knows the subjects.
    print(*(f"copies/{subject.name}" for subject in load_subjects()), sep="\n")
