"""Tests the manual against the program and the repository. `.ci/docs` runs it."""

import argparse
import functools
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
README = ROOT / "README.md"
SUMMARY = ROOT / "docs/SUMMARY.md"
MANUAL = [
    README,
    ROOT / "CONTRIBUTING.md",
    *sorted((ROOT / "docs").rglob("*.md")),
    ROOT / "reports/README.md",
]
# These also name commands and options that are gone, but not in code blocks.
HISTORY = [ROOT / "CHANGELOG.md"]

BLOCK = re.compile(r"^ *```([^\n]*)\n(.*?)^ *```$", re.DOTALL | re.MULTILINE)
# The program's arguments, up to the end of the shell command.
CALL = re.compile(r"(?:(?:^|[(|;&] *|\w=\S* )leasehold|^cargo run [^#]*? --) ([^|;&)\n]*)")


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8")


def unlisted_pages() -> Iterator[str]:
    listed = {SUMMARY}
    for index in SUMMARY, ROOT / "docs/internals/README.md", ROOT / "reports/README.md":
        links = re.findall(r"\]\((.+?)\)", read(index))
        listed |= {(index.parent / link).resolve() for link in links}
    for page in sorted({*MANUAL, *HISTORY, *(ROOT / "reports").rglob("*.md")} - listed):
        if not page.name.endswith(".truncated.md"):
            yield f"{page.relative_to(ROOT)} is not in docs/SUMMARY.md, or in an index there"


def missing_paths() -> Iterator[str]:
    """The map of the repository names its paths without links."""
    for path in re.findall(r"`([\w.]+/[\w./-]+)", read(ROOT / "docs/internals/repository.md")):
        if not path.startswith("target/") and not (ROOT / path).exists():
            yield f"docs/internals/repository.md: {path} does not exist"


def broken_playground_links() -> Iterator[str]:
    """The playground is built separately, into a directory of the manual's site."""
    for page in re.findall(r'href="\.\./([^"#]+)', read(ROOT / "tools/playground/web/index.html")):
        if not (ROOT / "target/site" / page).is_file():
            yield f"the playground links to {page}, which is not in the built manual"


def untested_dependencies() -> Iterator[str]:
    """Building the manual's example in an empty directory is left to the nightly `.ci/packages`."""
    start = read(ROOT / "docs/library.md").split("\n## ")[0]
    shown = [block for language, block in BLOCK.findall(start) if language == "toml"]
    script = read(ROOT / ".ci/packages")
    built = re.findall(r"<<'DEPENDENCIES'\n(.*?)^DEPENDENCIES$", script, re.DOTALL | re.MULTILINE)
    if not built or shown != built:
        yield "docs/library.md has other dependencies than .ci/packages; change both, and run it"


def outdated_bench_rows() -> Iterator[str]:
    summary, measured = read(ROOT / "reports/bench.md").split("\n## ", 1)
    rows = [line for line in summary.splitlines() if line.startswith("|")][2:]
    if not rows:
        yield "reports/bench.md has no summary"
    for row in rows:
        figures = "|".join(row.split("|")[3:6])
        spread = re.search(rf"\|{re.escape(figures)}\| ([\d.]+)\.\.([\d.]+) ", measured)
        if not spread:
            yield f"reports/bench.md: no measured row has the figures of {row}"
        elif float(spread[1]) <= 1 <= float(spread[2]) and not row.endswith("| a tie |"):
            yield f"reports/bench.md: a row is a tie if its range includes 1: {row}"


@functools.cache
def options(program: Path, command: str) -> set[str] | None:
    """The options in the help of a command, or None if the program does not list it."""
    overview = subprocess.check_output([program, "--help-all"], text=True)
    if command and not re.search(rf"^  {re.escape(command)}  ", overview, re.MULTILINE):
        return None
    text = subprocess.check_output([program, *command.split(), "--help-all"], text=True)
    found = re.findall(r"^  (?:(-\w), |    )(--[\w-]+)", text, re.MULTILINE)
    return {"--help-all", *(name for names in found for name in names if name)}


def command_lines(page: Path) -> Iterator[str]:
    text = read(page).replace("\\\n", " ")
    for language, block in BLOCK.findall(text):
        for line in map(str.strip, block.splitlines()):
            if language in ("sh", "bash") or line.startswith("$ "):
                yield line.removeprefix("$ ")
    if page not in HISTORY:
        for code in re.findall(r"`([^`]+)`", BLOCK.sub("", text)):
            yield code.replace("\n", " ")


def unknown_commands(program: Path) -> Iterator[str]:
    for page in sorted({*MANUAL, *HISTORY}):
        for line in command_lines(page):
            for call in CALL.findall(line):
                words = shlex.split(call, comments=True)
                # What follows `--` belongs to another program.
                words = words[: words.index("--")] if "--" in words else words
                command = words[0] if words and not words[0].startswith("-") else ""
                # `COMMAND` stands for any, so only the options that all have may follow it.
                known = options(program, "" if command == "COMMAND" else command)
                if known is None:
                    yield f"{page.relative_to(ROOT)}: no command {command}: {line}"
                    continue
                for word in words:
                    name = word.lstrip("[").rstrip("]").split("=")[0]
                    if name not in known and re.match(r"--?[A-Za-z]", name):
                        yield f"{page.relative_to(ROOT)}: no option {name}: {line}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="leasehold, with every command")
    program = parser.parse_args().program.resolve()
    problems = [
        *unlisted_pages(),
        *missing_paths(),
        *broken_playground_links(),
        *untested_dependencies(),
        *outdated_bench_rows(),
        *unknown_commands(program),
    ]
    for problem in problems:
        print(f"error: {problem}")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
