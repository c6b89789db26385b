"""Checks that `leasehold test --verify` tells each buggy program in pairs.toml from its fix."""

import argparse
import json
import shutil
import signal
import subprocess
import sys
import time
import tomllib
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import stores

HERE = Path(__file__).resolve().parent
BUILT = HERE.parents[1] / "target" / "races"
RUNS = HERE.parents[1] / "target" / "race-runs"
LIMIT_SECONDS = 600


@dataclass(frozen=True)
class Pair:
    """One table of pairs.toml."""

    name: str
    language: str
    store: str
    check: str
    command: str
    other: str = ""
    serve: str = ""
    via: Sequence[str] = ()
    tls: bool = False
    lose_lock: bool = False
    has_bug: bool = True

    def arguments(self) -> list[str]:
        data = f'"$RACES/data.sh" {self.store}'
        words = ["--setup", f"{data} setup", "--verify", f"{data} {self.check}"]
        for variable in self.via:
            words += ["--via", variable]
        if self.other:
            words += ["--other", f"exec {self.other}"]
        if self.serve:
            words += ["--serve", f"exec {self.serve}"]
        if self.lose_lock:
            words += ["--lose-lock"]
        return [*words, "--patience", "2s", "--", "sh", "-c", f"exec {self.command}"]

    def environment(self, common: dict[str, str], variant: str) -> dict[str, str]:
        built = BUILT / self.language
        env = common | {
            "RACES": str(HERE),
            "BUILT": str(built),
            "VARIANT": variant,
            "PATH": f"{built}/bin:{common['PATH']}",
            "NODE_PATH": f"{built}/node_modules",
        }
        if self.tls:
            env["DATABASE_URL"] = env["TLS_URL"]
        return env


@dataclass(frozen=True)
class Outcome:
    """The exit code of a test, and what it says about verify_failed."""

    code: int | None
    verdict: str
    plan: Path | None = None
    explanation: str = ""


def run(command: list[str], env: dict[str, str], folder: Path) -> Outcome:
    folder.mkdir(parents=True)
    report = folder / "report.json"
    with report.open("w") as out, (folder / "stderr").open("w") as err:
        process = subprocess.Popen(
            command, env=env, cwd=folder, stdin=subprocess.DEVNULL, stdout=out, stderr=err
        )
    try:
        code = process.wait(LIMIT_SECONDS)
    except subprocess.TimeoutExpired:
        return Outcome(None, "timed out")
    finally:
        stores.stop(process, signal.SIGINT)
    try:
        result = json.loads(report.read_text())
        hazard = {each["name"]: each for each in result["hazards"]}["verify_failed"]
    except ValueError, KeyError:
        return Outcome(code, "no verdict")
    plan = hazard.get("plan_file")
    explanation = f"{result['summary']}\nverify_failed: {hazard.get('reason')}"
    return Outcome(code, hazard["verdict"], folder / plan if plan else None, explanation)


def score(program: Path, pair: Pair, env: dict[str, str], compares: bool) -> list[bool]:
    """Tests each variant, replays the buggy one's plan on it, and says whether it was right."""
    shutil.rmtree(RUNS / pair.name, ignore_errors=True)
    test = [str(program), "test", "--json"]
    plan = None
    grades = []
    for variant in ["buggy", "fixed"] if pair.has_bug else ["fixed"]:
        folder = RUNS / pair.name / variant
        variables = pair.environment(env, variant)
        began = time.monotonic()
        outcome = run([*test, *pair.arguments()], variables, folder)
        line = f"{time.monotonic() - began:5.1f} s  {outcome.verdict}, exit {outcome.code}"
        if variant == "buggy":
            plan = outcome.plan
            is_right = (outcome.verdict, outcome.code) == ("found", 1) and plan is not None
        else:
            is_right = outcome.verdict == "clean"
        if compares:
            began = time.monotonic()
            whole = run([*test, "--all-holds", *pair.arguments()], variables, folder / "all-holds")
            line += f"; all holds {time.monotonic() - began:.1f} s, {whole.verdict}"
            is_right &= (whole.verdict, whole.code) == (outcome.verdict, outcome.code)
        if plan:
            began = time.monotonic()
            command = [*test, "--replay", str(plan), *pair.arguments()]
            code = run(command, variables, folder / "replay").code
            line += f"; replay {time.monotonic() - began:.1f} s, exit {code}"
            # Without a lock, a fix has no control, and so is only partly checked.
            is_right &= code in ((1,) if variant == "buggy" else (0, outcome.code))
        elif pair.has_bug:
            line += "; no plan to replay"
        print(f"{'right' if is_right else 'WRONG'} {pair.name:8} {variant} {line}", flush=True)
        if not is_right:
            print(outcome.explanation, file=sys.stderr)
            for log in folder.rglob("stderr"):
                sys.stderr.write(log.read_text(errors="replace"))
        grades.append(is_right)
    return grades


def main() -> int:
    tables = tomllib.loads((HERE / "pairs.toml").read_text())
    parser = argparse.ArgumentParser(prog=".ci/races", description=__doc__)
    parser.add_argument("program", type=Path, help="a built `leasehold`")
    parser.add_argument("names", nargs="*", default=list(tables), help=", ".join(tables))
    parser.add_argument(
        "--compare", action="store_true", help="also play all holds, which must change no result"
    )
    args = parser.parse_intermixed_args()
    program = args.program.resolve()
    if not shutil.which(program):
        parser.error(f"{args.program} is not a program")
    if unknown := set(args.names) - set(tables):
        parser.error(f"no pair {', '.join(sorted(unknown))}; there are {', '.join(tables)}")
    pairs = [Pair(name, **tables[name]) for name in args.names]

    for need in sorted({need for pair in pairs for need in (pair.language, pair.store)}):
        if subprocess.call([HERE / "install.sh", need, BUILT / need], stdout=sys.stderr) != 0:
            sys.exit(f"cannot install what {need} needs")

    # An exit unwinds the stack, which stops the servers.
    for ending in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(ending, lambda number, _: sys.exit(128 + number))
    with ExitStack() as stack:
        env = stores.start({pair.store for pair in pairs}, stack)
        grades = [grade for pair in pairs for grade in score(program, pair, env, args.compare)]
    print(f"{sum(grades)} of {len(grades)} are right. The reports are in {RUNS}")
    return 0 if all(grades) else 1


if __name__ == "__main__":
    sys.exit(main())
