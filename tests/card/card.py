"""Runs `leasehold test` on the libraries of libraries.toml, and writes or checks the report card."""

import argparse
import json
import re
import shutil
import subprocess
import sys
import tomllib
import zipfile
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TypedDict

import frameworks
from takeover import TakeoverError

CARD = Path(__file__).resolve().parent
ROOT = CARD.parents[1]
BUILD = ROOT / "target/card"
REPORT = ROOT / "reports/report_card.md"
PLANS = ROOT / "reports/report_card"
LOGS = BUILD / "logs"
RESULTS = PLANS / "results.json"
RUN = "tests/card/run"
MODES = {"readme": "as the README uses it", "careful": "with care"}
# How often a test is run if it stays inconclusive, as it does on a busy machine.
TRIES = 3
# With the patience of real time, so that the verdicts can be compared.
VIRTUAL_TIME = ["--virtual-time", "--patience", "10s"]


class CardError(Exception):
    """Something that keeps a library from being judged."""


@dataclass
class Note:
    """The explanation of one or more findings. libraries.toml describes the fields."""

    hazards: list[str]
    text: str
    place: str
    identifier: str
    modes: list[str] = field(default_factory=lambda: ["readme"])
    sometimes: bool = False
    short_ttl: bool = False
    only_logged: bool = False


@dataclass
class Library:
    name: str
    package: str
    version: str
    language: str
    nodes: int
    readme: str
    careful: str
    notes: list[Note]
    client: str = ""
    remark: str = ""
    setting: str = ""

    def note(self, mode: str, hazard: str) -> Note | None:
        return next((n for n in self.notes if mode in n.modes and hazard in n.hazards), None)

    def varies(self, mode: str, hazard: str) -> bool:
        note = self.note(mode, hazard)
        return note is not None and note.sometimes


class Hazard(TypedDict):
    severity: str
    description: str


class Tested(TypedDict):
    version: str
    # The version of Leasehold.
    measured_with: str
    # By mode and hazard. Only a finding has a plan, which is empty if it needs no fault.
    verdicts: dict[str, dict[str, str]]
    plans: dict[str, dict[str, list[str]]]
    # The same for the findings whose plan has more than one copy of the program.
    copies: dict[str, dict[str, int]]
    # Of each finding, by mode and hazard.
    severities: dict[str, dict[str, str]]


class Results(TypedDict):
    hazards: dict[str, Hazard]
    libraries: dict[str, Tested]


def load_libraries() -> list[Library]:
    entries = tomllib.loads((CARD / "libraries.toml").read_text())["library"]
    return [Library(notes=[Note(**n) for n in entry.pop("note", [])], **entry) for entry in entries]


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def version_of(program: Path) -> str:
    return output_of(program, "--version").split()[1]


def write_logs(program: Path, test: Path) -> None:
    """Makes the logs and the truth of each run that `test --keep-logs` has stored in `test`."""
    if not (test / "profile.json").exists():
        raise CardError(f"{test.relative_to(ROOT)} has no logs: leave out --no-tests")
    reports = program.with_name("leasehold-reports")
    if not reports.exists():
        raise CardError(f"{reports} is missing: build it with `-p leasehold-reports`")
    output_of(reports, "logs", test)


def find_program(name: str) -> Path:
    if (program := shutil.which(name)) is None:
        raise argparse.ArgumentTypeError(f"{name} is not a program")
    return Path(program).absolute()


# The installed source


def installed(library: Library) -> Path:
    """Returns the directory or jar of the library, if the stated version is installed."""
    package, version = library.package, library.version
    match library.language:
        case "Go":
            module = json.loads(output_of("go", "-C", CARD / "go", "list", "-m", "-json", package))
            found = [Path(module["Dir"])] if module["Version"] == f"v{version}" else []
        case "Python":
            pattern = f"python/lib/*/site-packages/{package.replace('-', '_')}-{version}.dist-info"
            found = [info.parent for info in BUILD.glob(pattern)]
        case "Node":
            directory = BUILD / "node/node_modules" / package
            manifest = json.loads((directory / "package.json").read_text())
            found = [directory] if manifest["version"].lstrip("v") == version else []
        case "Java":
            found = list(BUILD.glob(f"java/lib/{package.split(':')[1]}-{version}.jar"))
        case "Rust":
            options = ["--locked", "--format-version=1", "--filter-platform=host-tuple"]
            text = output_of(
                "cargo", "metadata", *options, f"--manifest-path={CARD}/rust/Cargo.toml"
            )
            found = [
                Path(crate["manifest_path"]).parent
                for crate in json.loads(text)["packages"]
                if (crate["name"], crate["version"]) == (package, version)
            ]
        case other:
            raise CardError(f"unknown language {other}")
    if not found:
        raise CardError(f"libraries.toml names version {version}, but another is installed")
    return found[0]


def text_at(source: Path, place: str) -> str:
    """Returns the line at `file:line`. For a jar, the methods whose line tables have that line."""
    file, line = place.rsplit(":", 1)
    if source.suffix != ".jar":
        path = source / file
        lines = path.read_text().split("\n") if path.is_file() else []
        return "".join(lines[int(line) - 1 : int(line)])
    outer = file.removesuffix(".java")
    with zipfile.ZipFile(source) as jar:
        names = [name.removesuffix(".class") for name in jar.namelist()]
    classes = [name for name in names if name.split("$")[0] == outer]
    listing = output_of("javap", "-p", "-c", "-l", "-cp", source, *classes) if classes else ""
    methods = re.split(r"\n(?=  \S)", listing)
    return "\n".join(method.split("\n")[0] for method in methods if f" line {line}: " in method)


def misplaced_notes(library: Library) -> list[str]:
    source = installed(library)
    return [
        f"`{note.identifier}` is not at {note.place}"
        for note in library.notes
        if note.identifier not in text_at(source, note.place)
    ]


# Testing


def test_report(
    program: Path,
    saved: Path,
    arguments: list[str],
    environment: dict[str, str] | None = None,
    varies: Callable[[str], bool] = lambda _: False,
    logs: Path | None = None,
) -> dict[str, Any]:
    """Returns the JSON of `leasehold test`, and keeps all its output in `saved`.

    Tests again while a hazard is inconclusive, unless it `varies`. Keeps the logs of the last test
    in `logs`.
    """
    keep = ["--keep-logs", str(logs)] if logs else []
    command = [str(program), "test", "--json", "--save", str(saved), *keep, *arguments]
    for _ in range(TRIES):
        if logs:
            shutil.rmtree(logs, ignore_errors=True)
        shutil.rmtree(saved, ignore_errors=True)
        saved.mkdir(parents=True)
        run = subprocess.run(
            command, cwd=ROOT, env=environment, check=False, capture_output=True, text=True
        )
        (saved / "output.json").write_text(run.stdout)
        try:
            report: dict[str, Any] = json.loads(run.stdout)
        except ValueError:
            report = {}
        hazards = report.get("hazards", [])
        if hazards and all(varies(h["name"]) for h in hazards if h["verdict"] == "inconclusive"):
            break
    if run.returncode not in (0, 1, 3) or not any(h["verdict"] == "clean" for h in hazards):
        reason = report.get("refusal") or run.stderr
        raise CardError(f"the test in {saved} failed with exit code {run.returncode}\n{reason}")
    return report


def run_test(
    program: Path, library: Library, mode: str, logs: bool, options: list[str]
) -> list[dict[str, Any]]:
    saved = BUILD / "runs" / library.name / mode
    arguments = [*options, "--nodes", str(library.nodes), "--", RUN, library.name, mode]
    report = test_report(
        program,
        saved,
        arguments,
        varies=lambda name: library.varies(mode, name),
        logs=LOGS / library.name / mode if logs else None,
    )
    return list(report["hazards"])


def unexplained(library: Library, mode: str, verdicts: dict[str, str]) -> list[str]:
    """Every finding needs a note, and every note a finding."""
    found = {hazard for hazard, verdict in verdicts.items() if verdict == "found"}
    noted = {hazard for note in library.notes if mode in note.modes for hazard in note.hazards}
    return [f"{mode}: {hazard} is found, but has no note" for hazard in sorted(found - noted)] + [
        f"{mode}: {hazard} has a note, but is {verdicts.get(hazard, 'absent')}"
        for hazard in sorted(noted - found)
        if not library.varies(mode, hazard)
    ]


def differences(
    library: Library, mode: str, stored: dict[str, str], now: dict[str, str]
) -> list[str]:
    return [
        f"{mode}: {hazard} was {stored.get(hazard, 'absent')}, and is {now.get(hazard, 'absent')}"
        for hazard in sorted(stored.keys() | now.keys())
        if stored.get(hazard) != now.get(hazard) and not library.varies(mode, hazard)
    ]


def plan_path(library: Library, mode: str, hazard: str) -> Path:
    return PLANS / library.name / mode / f"{hazard}.toml"


def severity_of(results: Results, library: Library, mode: str, hazard: str) -> str:
    return results["libraries"][library.name]["severities"][mode][hazard]


def store(
    program: Path, results: Results, library: Library, runs: dict[str, list[dict[str, Any]]]
) -> None:
    """Replaces the library's verdicts and plans. Keeps a finding that shows only sometimes."""
    old = results["libraries"].get(library.name)
    new = Tested(
        version=library.version,
        measured_with=version_of(program),
        verdicts={},
        plans={},
        copies={},
        severities={},
    )
    files: dict[Path, str] = {}
    for mode, hazards in runs.items():
        severities = new["severities"].setdefault(mode, {})
        verdicts, plans = new["verdicts"].setdefault(mode, {}), new["plans"].setdefault(mode, {})
        copies = new["copies"].setdefault(mode, {})
        old_plans = old["plans"][mode] if old and old["version"] == library.version else {}
        for hazard in hazards:
            name = hazard["name"]
            path = plan_path(library, mode, name)
            # A finding has its own severity, which must not become that of other libraries.
            if hazard["verdict"] != "found" or name not in results["hazards"]:
                results["hazards"][name] = Hazard(
                    severity=hazard["severity"], description=hazard["description"]
                )
            verdicts[name] = hazard["verdict"]
            if hazard["verdict"] == "found":
                plans[name] = hazard["plan"] or []
                severities[name] = hazard["severity"]
                if (hazard["copies"] or 1) > 1:
                    copies[name] = hazard["copies"]
                if hazard["plan_file"]:
                    files[path] = (ROOT / hazard["plan_file"]).read_text()
            elif name in old_plans and library.varies(mode, name):
                verdicts[name], plans[name] = "found", old_plans[name]
                severities[name] = severity_of(results, library, mode, name)
                if old and name in old["copies"][mode]:
                    copies[name] = old["copies"][mode][name]
                if path.exists():
                    files[path] = path.read_text()
    shutil.rmtree(PLANS / library.name, ignore_errors=True)
    for path, text in files.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    results["libraries"][library.name] = new
    tested = results["libraries"].values()
    used = {name for t in tested for verdicts in t["verdicts"].values() for name in verdicts}
    results["hazards"] = {name: results["hazards"][name] for name in used}


def judge(arguments: argparse.Namespace, library: Library, results: Results) -> list[str]:
    """Tests both modes, and returns the problems. With --write, stores a result that has none."""
    program, write = arguments.program, arguments.write
    options = VIRTUAL_TIME if arguments.virtual_time else []
    output_of(RUN, library.name, "--build")
    if problems := misplaced_notes(library):
        return problems
    stored = results["libraries"].get(library.name)
    runs = {mode: run_test(program, library, mode, arguments.logs, options) for mode in MODES}
    for mode, hazards in runs.items():
        verdicts = {hazard["name"]: hazard["verdict"] for hazard in hazards}
        problems += unexplained(library, mode, verdicts)
        if not write:
            before = stored["verdicts"][mode] if stored else {}
            problems += differences(library, mode, before, verdicts)
    if write and not problems:
        store(program, results, library, runs)
    return problems


# The report


def row(*cells: object) -> str:
    return "| " + " | ".join(map(str, cells)) + " |"


def table(header: list[str], rows: list[str]) -> str:
    return "\n".join([row(*header), "|" + "---|" * len(header), *rows])


def label(results: Results, library: Library, mode: str, hazard: str) -> str:
    text = f"**{hazard}**" if severity_of(results, library, mode, hazard) == "error" else hazard
    if note := library.note(mode, hazard):
        text = f"{hazard} (only a false log line)" if note.only_logged else text
        text += " †" * note.short_ttl + " ‡" * note.sometimes
    return text


def summary_cell(results: Results, library: Library, mode: str) -> str:
    tested = results["libraries"][library.name]
    found = sorted(tested["plans"][mode], key=lambda h: severity_of(results, library, mode, h))
    lines = [label(results, library, mode, hazard) for hazard in found] or ["none"]
    verdicts = list(tested["verdicts"][mode].values())
    for verdict in ("not_checked", "inconclusive"):
        if verdict in verdicts:
            lines.append(f"({verdicts.count(verdict)} {verdict.replace('_', ' ')})")
    return "<br>".join(lines)


def summary(results: Results, libraries: list[Library]) -> str:
    rows = [
        row(
            f"[{library.name}](#{library.name}) {library.version}"
            + (f"<br>with `{library.setting}`" if library.setting else ""),
            library.language,
            library.nodes,
            *(summary_cell(results, library, mode) for mode in MODES),
        )
        for library in libraries
    ]
    return table(
        ["library", "language", "servers", "as the README uses it", "remains with care"], rows
    )


def findings(results: Results, library: Library, mode: str) -> list[str]:
    plans = results["libraries"][library.name]["plans"][mode]
    copies = results["libraries"][library.name]["copies"][mode]
    items = []
    for note in library.notes:
        found = [hazard for hazard in note.hazards if mode in note.modes and hazard in plans]
        if not found:
            continue
        lines = [f"- {note.text} Source: `{note.place}` (`{note.identifier}`)."]
        for hazard in found:
            path = plan_path(library, mode, hazard)
            plan = f"`{'; '.join(plans[hazard])}`" if plans[hazard] else "no fault"
            if hazard in copies:
                plan = f"{copies[hazard]} copies, {plan}"
            if path.exists():
                plan = f"[{plan}]({path.relative_to(REPORT.parent)})"
            lines.append(f"  - {label(results, library, mode, hazard)}: {plan}")
        items.append("\n".join(lines))
    return items


def mode_section(results: Results, library: Library, mode: str) -> list[str]:
    tested = results["libraries"][library.name]
    use = library.readme if mode == "readme" else library.careful
    verdicts = tested["verdicts"][mode]
    counts = [
        f"Found: {len(tested['plans'][mode])}. Clean: {list(verdicts.values()).count('clean')}."
    ]
    counts.append(f"Not applicable: {list(verdicts.values()).count('not_applicable')}.")
    for verdict in ("not_checked", "inconclusive"):
        if names := [hazard for hazard in verdicts if verdicts[hazard] == verdict]:
            counts.append(f"{verdict.replace('_', ' ').capitalize()}: {', '.join(names)}.")
    blocks = [f"**{MODES[mode][0].upper()}{MODES[mode][1:]}.** {use}\n{' '.join(counts)}"]
    if items := findings(results, library, mode):
        blocks.append("\n".join(items))
    paths = [plan_path(library, mode, hazard) for hazard in tested["plans"][mode]]
    if replays := [
        f"leasehold test --replay {path.relative_to(ROOT)} -- {RUN} {library.name} {mode}"
        for path in paths
        if path.exists()
    ]:
        blocks.append("\n".join(["```sh", *replays, "```"]))
    return blocks


def section(results: Results, library: Library) -> str:
    client = f", with {library.client}" if library.client else ""
    facts = f"`{library.package}` {library.version}{client}. {library.remark}".strip()
    modes = [block for mode in MODES for block in mode_section(results, library, mode)]
    return "\n\n".join([f"### {library.name}", facts, *modes])


def render(results: Results, libraries: list[Library]) -> str:
    libraries = [library for library in libraries if library.name in results["libraries"]]
    hazards = [
        row(f"**{name}**" if hazard["severity"] == "error" else name, hazard["description"])
        for name, hazard in results["hazards"].items()
    ]
    template = (CARD / "report.md.in").read_text()
    versions = {tested["measured_with"] for tested in results["libraries"].values()}
    versions |= {result["measured_with"] for result in frameworks.results().values()}
    return template.format(
        version=" and ".join(sorted(versions)),
        frameworks=table(frameworks.HEADER, [row(*cells) for cells in frameworks.rows()]),
        summary=summary(results, libraries),
        hazards=table(["hazard", "meaning"], hazards),
        sections="\n\n".join(section(results, library) for library in libraries),
    )


def main() -> int:
    libraries = load_libraries()
    names = [library.name for library in libraries]
    parser = argparse.ArgumentParser(prog=".ci/card", description=__doc__)
    parser.add_argument("program", metavar="PROGRAM", type=find_program, help="a `leasehold`")
    purpose = parser.add_mutually_exclusive_group()
    purpose.add_argument("--write", action="store_true", help="store the results and the report")
    purpose.add_argument("--virtual-time", action="store_true", help="compare the two clocks")
    parser.add_argument("--no-tests", action="store_true", help="only check the report's text")
    parser.add_argument("--logs", action="store_true", help="keep the logs for .ci/diagnose")
    parser.add_argument(
        "--frameworks", action="store_true", help="store the runs of .ci/services, and time crashes"
    )
    parser.add_argument("names", metavar="LIBRARY", nargs="*", help="default: all")
    arguments = parser.parse_intermixed_args()
    if unknown := [name for name in arguments.names if name not in names]:
        parser.error(f"unknown library {unknown[0]}; choose from {', '.join(names)}")

    results = Results(hazards={}, libraries={})
    if RESULTS.exists():
        results = json.loads(RESULTS.read_text())
    if arguments.frameworks:
        try:
            frameworks.store(arguments.program, version_of(arguments.program))
        except TakeoverError as error:
            parser.error(f"{error}; check the service, and its `work` in frameworks.toml")
        except (OSError, ValueError) as error:
            parser.error(f"{error}; run .ci/services with this program first")
        REPORT.write_text(render(results, libraries))
        return 0
    failed = False
    for library in libraries:
        if arguments.no_tests or arguments.names and library.name not in arguments.names:
            continue
        try:
            problems = judge(arguments, library, results)
        except (CardError, subprocess.CalledProcessError) as error:
            problems = [str(error)]
        failed |= bool(problems)
        print(
            f"{library.name}: {'FAILED' if problems else 'ok'}", *problems, sep="\n  ", flush=True
        )
        if arguments.write and not problems:
            # Sorted keys make the report independent of the order of the runs.
            text = json.dumps(results, indent=1, sort_keys=True) + "\n"
            results = json.loads(text)
            PLANS.mkdir(exist_ok=True)
            RESULTS.write_text(text)
            REPORT.write_text(render(results, libraries))

    if failed:
        print("The output of each test is in target/card/runs.")
    stored = {name: tested["version"] for name, tested in results["libraries"].items()}
    wanted = {library.name: library.version for library in libraries}
    if stored != wanted or not REPORT.exists() or REPORT.read_text() != render(results, libraries):
        print(f"{REPORT.relative_to(ROOT)} does not match libraries.toml: use --write.")
        failed = True
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
