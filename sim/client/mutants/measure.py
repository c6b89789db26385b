"""Measures which share of cargo-mutants' defects the seeds of `sim --client` catch."""

import argparse
import hashlib
import json
import os
import resource
import select
import shutil
import statistics
import subprocess
import sys
import tomllib
from collections import Counter
from collections.abc import Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
WORK = ROOT / "target/mutants"
# Mutants are planted in a copy, so the checkout never has one.
TREE = WORK / "tree"
REPORT = ROOT / "reports/client_mutants.md"

# The results depend only on the Rust code in these folders. They are kept until that changes.
SOURCES = ["src", "crates", "model/world", "sim"]

SEEDS = 1000
# A seed takes about a hundredth of a second.
SECONDS_FOR_A_SEED = 20
MEMORY_BYTES = 4 << 30

# The simulation replaces the sockets, and with them all of these two files.
FILES = ["-f", "src/task/**", "-f", "src/net/**", "-e", "src/net/tls.rs", "-e", "src/net/stream.rs"]

# As in a release, there are no debug assertions. Level 1 builds in seconds.
BUILD = [
    *("cargo", "build", "--locked", "--quiet", "--package", "leasehold-client-sim"),
    *("--example", "first_failure", "--target-dir", str(WORK / "build")),
    *("--config", "profile.dev.opt-level=1", "--config", "profile.dev.incremental=true"),
    *("--config", "build.rustflags=['--cap-lints=allow']"),
]


@dataclass(frozen=True)
class Mutant:
    """A defect. Its name has no line number, so that it outlives edits."""

    name: str
    file: str
    diff: str


@dataclass(frozen=True)
class Run:
    """The first seed that fails and its failure, or else the digest of all runs."""

    seed: int | None
    failure: str = ""
    details: str = ""
    digest: str = ""


def copy_checkout() -> None:
    """Copies only the files that differ, so that Cargo keeps its builds."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    for name in subprocess.check_output(command, cwd=ROOT, text=True).split("\0"):
        source, copy = ROOT / name, TREE / name
        if source.is_file() and not (copy.is_file() and copy.read_bytes() == source.read_bytes()):
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(source, copy)


def folder_of_results() -> Path:
    files = sorted(path for folder in SOURCES for path in (TREE / folder).rglob("*.rs"))
    code = str(SEEDS).encode() + b"".join(
        path.read_bytes() for path in [*files, TREE / "Cargo.lock"]
    )
    folder = WORK / "results" / hashlib.sha256(code).hexdigest()
    folder.mkdir(parents=True, exist_ok=True)
    return folder


def all_mutants(order: int) -> list[Mutant]:
    """All mutants, shuffled by a hash of their names and of `order`."""
    command = ["cargo", "mutants", "--list", "--json", "--package", "leasehold", *FILES]
    listed = json.loads(subprocess.check_output(command, cwd=TREE))
    listed.sort(
        key=lambda it: (it["file"], it["span"]["start"]["line"], it["span"]["start"]["column"])
    )
    seen: Counter[str] = Counter()
    mutants = []
    for it in listed:
        name = f"{it['file']}: {it['name'].split(': ', 1)[1]}"
        seen[name] += 1
        name += f" ({seen[name]})" if seen[name] > 1 else ""
        mutants.append(Mutant(name, it["file"], it["diff"]))
    return sorted(mutants, key=lambda it: hashlib.sha256(f"{order} {it.name}".encode()).digest())


def build(name: str, is_quiet: bool) -> Path | None:
    """The program for the code as it is, or None if that does not compile."""
    errors = subprocess.DEVNULL if is_quiet else None
    if subprocess.run(BUILD, cwd=TREE, stderr=errors, check=False).returncode != 0:
        return None
    copy = WORK / hashlib.sha256(name.encode()).hexdigest()
    return Path(shutil.copy(WORK / "build/debug/examples/first_failure", copy))


@contextmanager
def planted(mutant: Mutant) -> Iterator[None]:
    path = TREE / mutant.file
    original = path.read_bytes()
    try:
        patch = ["patch", "--quiet", "--no-backup-if-mismatch", str(path)]
        subprocess.run(patch, input=mutant.diff, text=True, check=True)
        yield
    finally:
        path.write_bytes(original)


def run_seeds(program: Path) -> Run:
    """Runs the seeds up to the first that fails, and then deletes the program."""
    seed = 0
    with subprocess.Popen(
        [program, str(SEEDS)], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0
    ) as process:
        assert process.stdout
        program.unlink()
        resource.prlimit(process.pid, resource.RLIMIT_AS, (MEMORY_BYTES, MEMORY_BYTES))
        while select.select([process.stdout], [], [], SECONDS_FOR_A_SEED)[0]:
            match process.stdout.readline().decode().split(maxsplit=2):
                case ["seed", number]:
                    seed = int(number)
                case ["fails", failure, details]:
                    return Run(seed, failure, details.strip())
                case ["passes", digest]:
                    return Run(None, digest=digest)
                case _:
                    process.kill()
                    return Run(seed, "a crash")
        process.kill()
    return Run(seed, "an endless loop")


def measure(mutants: Iterable[Mutant], count: int, control: Run) -> list[tuple[Mutant, Run]]:
    """The first `count` of the mutants that compile. Each runs while the next is built."""
    folder = folder_of_results()

    def run(mutant: Mutant, stored: Path, program: Path | None) -> tuple[Mutant, Run]:
        if program:
            stored.write_text(json.dumps(asdict(run_seeds(program))))
        result = Run(**json.loads(stored.read_text()))
        messages = "the same messages" if result.digest == control.digest else "other messages"
        caught = f"seed {result.seed}: {result.failure} {result.details}"
        outcome = f"SURVIVES, with {messages}" if result.seed is None else caught
        print(f"{mutant.name} -> {outcome}", flush=True)
        return mutant, result

    runs: list[Future[tuple[Mutant, Run]]] = []
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        for mutant in mutants:
            if len(runs) == count:
                break
            stored = folder / hashlib.sha256(mutant.name.encode()).hexdigest()
            if stored.exists():
                runs.append(pool.submit(run, mutant, stored, None))
                continue
            with planted(mutant):
                if program := build(mutant.name, is_quiet=True):
                    runs.append(pool.submit(run, mutant, stored, program))
    return [run.result() for run in runs]


@dataclass
class Sample:
    """The results of some mutants, with the notes on survivors."""

    title: str
    results: list[tuple[Mutant, Run]]
    notes: dict[str, dict[str, str]]

    def survivors(self, kind: str | None) -> list[Mutant]:
        """Those whose note is of this kind, or that have none."""
        survivors = (mutant for mutant, run in self.results if run.seed is None)
        return [it for it in survivors if next(iter(self.notes.get(it.name, {})), None) == kind]

    def row(self) -> str:
        seeds = [run.seed for _, run in self.results if run.seed is not None]
        harmless, tested, unexplained = (
            len(self.survivors(it)) for it in ("harmless", "test", None)
        )
        visible = len(self.results) - harmless
        share = f"{100 * len(seeds) / visible:.0f} %" if visible else "-"
        median = f"{statistics.median(seeds):g}" if seeds else "-"
        cells = [self.title, len(self.results), harmless, len(seeds), share, median, tested]
        return "| " + " | ".join(map(str, [*cells, unexplained])) + " |"


def summary(samples: list[Sample]) -> str:
    header = (
        "| sample | mutants | harmless | caught by seeds | share of those that can harm "
        "| median first seed | left to other tests | unexplained |"
    )
    return "\n".join([header, "|---" + "|---:" * 7 + "|", *(it.row() for it in samples)])


def report(samples: list[Sample], total: int) -> str:
    rows = []
    for sample in samples:
        for kind, label in (("test", "caught by "), ("harmless", "harmless: "), (None, "")):
            for mutant in sample.survivors(kind):
                note = sample.notes[mutant.name][kind] if kind else "**unexplained**"
                note = f"`{note}`" if kind == "test" else note
                name = mutant.name.replace("|", "\\|")
                rows.append(f"| {sample.title} | `{name}` | {label}{note} |")
    return f"""# Which defects the seeds of the complete client catch

Written by `.ci/mutants --write`. cargo-mutants lists {total:,} changes of `src/task` and `src/net`, without the
sockets and TLS. The samples are drawn at random from those that compile, and each mutant gets the first {SEEDS:,} seeds of
`leasehold sim --client`. A crash, an endless loop or a situation that is never covered counts as caught. Another digest does not.

The survivors of the first sample have shaped the faults and checks, so only the fresh one estimates what the seeds catch.

{summary(samples)}

## Survivors

These notes are model-labelled, and come from [survivors.toml](../sim/client/mutants/survivors.toml). A harmless mutant changes nothing
that a user could see, apart from speed. Each test was seen to fail with its mutant; most of them use simulated servers.

| sample | mutant | why it survives |
|---|---|---|
{chr(10).join(rows)}
"""


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/mutants", description=__doc__)
    parser.add_argument("names", nargs="*", help="measure only the mutants with these names")
    parser.add_argument("--order", type=int, default=0, help="another number gives other samples")
    parser.add_argument("--write", action="store_true", help=f"write {REPORT.relative_to(ROOT)}")
    arguments = parser.parse_args()
    if arguments.write and arguments.names:
        parser.error("--write needs whole samples; leave the names out")

    copy_checkout()
    mutants = all_mutants(arguments.order)
    if unknown := set(arguments.names) - {it.name for it in mutants}:
        parser.error(f"no mutant is called {min(unknown)!r}; copy a name from {REPORT.name}")
    program = build("control", is_quiet=False)
    control = run_seeds(program) if program else None
    if not control or control.seed is not None:
        print(f"error: the library must build and pass without a mutant: {control}")
        return 2

    notes = tomllib.loads((HERE / "survivors.toml").read_text())["survivors"]
    named = [it for it in mutants if it.name in arguments.names]
    # The two samples come from opposite ends, so they have no mutant in common.
    both = [("first", mutants, 60), ("fresh", mutants[::-1], 30)]
    samples = [
        Sample(title, measure(candidates, count, control), notes)
        for title, candidates, count in ([("named", named, len(named))] if named else both)
    ]
    print(summary(samples))
    if arguments.write:
        REPORT.write_text(report(samples, len(mutants)))
    return 1 if any(it.survivors(None) or not it.results for it in samples) else 0


if __name__ == "__main__":
    sys.exit(main())
