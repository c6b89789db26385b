"""Holds the model against real programs, with `leasehold test --description`."""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import threading
import tomllib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import recipes
from card import BUILD, CARD, ROOT, RUN, CardError, find_program, load_libraries, test_report

USAGES = ROOT / "model/lifecycles/usages.toml"
RUNS = BUILD / "compare"
RECIPE = "the recipe"
RECIPES_PAGE = ROOT / "docs/recipes.md"
RECIPE_FILES = [
    "go/recipe/recipe.go",
    "python/recipe.py",
    "python/recipe_asyncio.py",
    "python/transaction.py",
    "node/recipe.js",
    "java/Recipe.java",
]
# What makes homemade_lock the lock that `library = "custom"` describes.
HOMEMADE = ["stops", "no_cleanup", "no_timeout"]

# Tests are inconclusive if they get no core in time. So each has two, and other work gives way.
NICE = ["nice", "-n", "19"]
TESTS = threading.Semaphore(max(1, (os.cpu_count() or 1) // 2))


@dataclass
class Row:
    """A [[usage]] of usages.toml, and its program in compare.toml; or a program of a [[claim]]."""

    library: str
    name: str
    fields: str = ""
    confirmed: list[str] = field(default_factory=list)
    mode: str | None = None
    quick: bool = False
    race: bool = False
    twin: str | None = None
    undecided: str | None = None
    driver: str = ""
    untrue: list[str] | None = None
    observed: str = ""

    def __post_init__(self) -> None:
        self.driver = self.driver or self.library

    def __str__(self) -> str:
        return f"{self.driver}, {self.name}"

    def description(self, ttl: str) -> dict[str, Any]:
        return {"library": self.library, "ttl": ttl, **tomllib.loads(self.fields)}


def load() -> list[Row]:
    table = tomllib.loads((CARD / "compare.toml").read_text())
    programs = table["programs"]
    rows = [
        Row(**usage, **programs.get(usage["library"], {}).pop(usage["name"], {}))
        for usage in tomllib.loads(USAGES.read_text())["usage"]
    ]
    problems = [f"{row} has no program" for row in rows if row.mode is None]
    for library, left in programs.items():
        problems += [f"{library}, {name} is not a row of usages.toml" for name in left]
        if sum(row.quick for row in rows if row.library == library) != 1:
            problems.append(f"{library} needs exactly one quick row")
    if problems:
        raise CardError("\n".join(f"compare.toml: {problem}" for problem in problems))
    rows += [replace(row, driver=row.twin) for row in rows if row.twin]
    for claim in table["claim"]:
        for mode, untrue in claim.pop("untrue").items():
            name = f"{claim['observed']} of {mode}"
            rows.append(Row(**claim, name=name, mode=mode, untrue=untrue))
    return rows


def outdated_recipes(rows: list[Row]) -> Iterator[str]:
    """The page must show the code that is tested, and the description that is checked."""
    blocks = re.findall(
        r"^```(\w*)\n(.*?)^```$", RECIPES_PAGE.read_text(), re.DOTALL | re.MULTILINE
    )
    descriptions = [tomllib.loads(text) for language, text in blocks if language == "toml"]
    for file in (CARD / name for name in RECIPE_FILES):
        if file.read_text() not in (text for _, text in blocks):
            yield f"docs/recipes.md does not show {file.relative_to(ROOT)} as it is"
    for row in rows:
        if row.name == RECIPE and row.description("8s") not in descriptions:
            yield f"docs/recipes.md does not show the description of {row}"


def toml_lines(table: dict[str, Any], prefix: str = "") -> Iterator[str]:
    for key, value in table.items():
        if isinstance(value, dict):
            yield from toml_lines(value, f"{prefix}{key}.")
        else:
            yield f"{prefix}{key} = {json.dumps(value)}\n"


def write_description(row: Row, saved: Path) -> Path:
    """A row of usages.toml gets the durations of its program. A claim keeps those of production."""
    description = row.description("2s" if row.untrue is None else "8s")
    if "renew_every" in description and row.untrue is None:
        description["renew_every"] = "500ms"
    file = saved / "lock.toml"
    file.write_text("".join(toml_lines(description)))
    return file


def test(program: Path, row: Row, saved: Path) -> dict[str, Any]:
    """Returns what `leasehold test` says about the row's program and description."""
    environment = dict(os.environ)
    if row.race:
        # Under faults, the program's exit code is ignored, so a race has to leave a file.
        environment |= {"CARD_RACE": "1", "GORACE": f"log_path='{saved}/race'"}
    if row.library == "custom":
        homemade = program.with_name("homemade_lock")
        if not homemade.exists():
            raise CardError(f"{homemade} is missing; it is a program of leasehold-tests")
        command, nodes = [str(homemade), *HOMEMADE, *str(row.mode).split()], 1
    else:
        subprocess.run([*NICE, RUN, row.driver, "--build"], cwd=ROOT, env=environment, check=True)
        command = [RUN, row.driver, str(row.mode)]
        nodes = next(library.nodes for library in load_libraries() if library.name == row.library)
    arguments = ["--nodes", str(nodes), "--work", "^charging order", "--require", "all"]
    arguments += ["--description", str(write_description(row, saved))]
    try:
        with TESTS:
            return test_report(program, saved / "test", [*arguments, "--", *command], environment)
    finally:
        # A race also explains an undisturbed run that failed.
        if races := sorted(saved.glob("race.*")):
            raise CardError(f"the program has a data race\n{races[0].read_text()}")


def gaps(row: Row, tested: dict[str, Any]) -> Iterator[str]:
    """What the test or the check has left open."""
    if (check := tested["description"]["check"]) not in ("passes", "fails"):
        yield f"check is {check.replace('_', ' ')}"
    for hazard in tested["hazards"]:
        name, verdict = hazard["name"], hazard["verdict"]
        is_expected = (name, verdict) == (row.undecided, "not_checked")
        if verdict in ("inconclusive", "not_checked") and not is_expected:
            yield f"{name} is {verdict.replace('_', ' ')}: {hazard['reason']}"


def usage_problems(row: Row, tested: dict[str, Any]) -> Iterator[str]:
    """A row is true, so the model must predict all that it covers, even in a check that fails."""
    hazards = {hazard["name"]: hazard for hazard in tested["hazards"]}
    findings = tested["description"]["findings"]
    for finding in findings:
        name, properties = finding["hazard"], ", ".join(finding["properties"])
        found = f"test finds {name} ({hazards[name]['reason']})"
        if properties and finding["relation"] != "predicted":
            yield f"{found}, but the model violates none of: {properties}"
        elif not properties and not hazards[name]["plan"]:
            yield f"{found} without any fault"
    confirmed = sorted({name for finding in findings for name in finding["confirmed"]})
    if sorted(row.confirmed) != confirmed:
        yield f"usages.toml should have: confirmed = {json.dumps(confirmed)}"
    if row.name == RECIPE and not has_no_error(tested):
        yield f"the recipe does not pass: {tested['summary']}"


def has_no_error(tested: dict[str, Any]) -> bool:
    """No run can observe every field of a description, so a true one may be only partly checked."""
    return str(tested["summary"]).startswith(("Passed", "Partly checked"))


def claim_problems(row: Row, tested: dict[str, Any]) -> Iterator[str]:
    standings = {field["name"]: field["standing"] for field in tested["description"]["fields"]}
    untrue = [name for name, standing in standings.items() if standing == "contradicted"]
    if untrue != row.untrue:
        yield f"test contradicts {untrue}, and not {row.untrue}"
    if has_no_error(tested) == bool(row.untrue):
        yield f"the verdict is wrong: {tested['summary']}"
    if not row.untrue and standings[row.observed] != "observed":
        yield f"{row.observed} is {standings[row.observed].replace('_', ' ')}"


def compare(program: Path, row: Row) -> list[str]:
    saved = RUNS / row.driver / re.sub(r"\W+", "-", row.name)
    shutil.rmtree(saved, ignore_errors=True)
    saved.mkdir(parents=True)
    try:
        tested = test(program, row, saved)
        own_problems = usage_problems if row.untrue is None else claim_problems
        problems = [*gaps(row, tested), *own_problems(row, tested)]
        if row.name == RECIPE:
            with TESTS:
                problems += recipes.broken_promises(row.driver, saved)
        return problems
    except (CardError, subprocess.SubprocessError) as error:
        return [str(error)]


def main() -> int:
    try:
        rows = load()
    except CardError as error:
        sys.exit(str(error))
    names = list(dict.fromkeys(row.library for row in rows))
    parser = argparse.ArgumentParser(prog=".ci/compare", description=__doc__)
    parser.add_argument("program", metavar="PROGRAM", type=find_program, help="a `leasehold`")
    parser.add_argument("--all", action="store_true", help="all rows, not one for each library")
    parser.add_argument("--list", action="store_true", help="only print the names of all rows")
    parser.add_argument("names", metavar="NAME", nargs="*", help="a row, or a library for its rows")
    arguments = parser.parse_intermixed_args()
    if arguments.list:
        print(*rows, sep="\n")
        return 0
    if unknown := [name for name in arguments.names if name not in [*names, *map(str, rows)]]:
        parser.error(f"unknown name {unknown[0]}; choose from --list, or {', '.join(names)}")
    if outdated := list(outdated_recipes(rows)):
        sys.exit("\n".join(outdated))

    if arguments.names:
        rows = [row for row in rows if {row.library, str(row)} & set(arguments.names)]
    elif not arguments.all:
        rows = [row for row in rows if row.quick]
    failed = False
    # One thread for each library, so that no test waits for the build of another language.
    with ThreadPoolExecutor(len(names)) as pool:
        results = pool.map(lambda row: compare(arguments.program, row), rows)
        for row, problems in zip(rows, results, strict=True):
            failed |= bool(problems)
            print(f"{row}: {'FAILED' if problems else 'ok'}", *problems, sep="\n  ", flush=True)
    if failed:
        print(f"The output of each test is in {RUNS.relative_to(ROOT)}.")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
