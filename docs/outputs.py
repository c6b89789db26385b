"""Runs the `console` blocks of the manual, and compares or rewrites the outputs that they show.

Each page runs from top to bottom, in a directory of its own that starts empty.

- A line that begins with `$ ` is a command. A backslash at its end continues it.
- A command must exit with 0, unless it has a comment such as `# exits with 1`.
- A line `…` in an output stands for any lines. Use it for times and all else that varies.
- Any block after a line `<!-- file: NAME -->` is saved under that name, for the later commands.

An output that needs a server belongs in a `text` block, which is not run.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PAGES = [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]

BLOCK = re.compile(
    r"(?:^<!-- file: (?P<file>[\w.-]+) -->\n+)?^```(?P<language>[^\n]*)\n(?P<text>.*?)^```$",
    re.DOTALL | re.MULTILINE,
)
STEP = re.compile(r"^\$ (?P<command>(?:.*\\\n)*.*)\n(?P<shown>(?:(?!\$ ).*\n)*)", re.MULTILINE)
SERVER = re.compile(r"\b(?:rediss?|unix)[+\w]*://|\bredis-cli\b")
OMISSION = "…\n"
# An excerpt that shares less of its words with every part of the output is no longer in it.
LEAST_SIMILARITY = 0.4
# The program wraps its lines at about 100 columns.
FULL_LINE = 85


def is_shown(output: str, shown: str) -> bool:
    r"""Whether a page shows this output.

    >>> is_shown("a\nb\nc\n", "a\n…\n"), is_shown("a\nb\nc\n", "b\n…\n")
    (True, False)
    """
    lines = shown.splitlines(keepends=True)
    pattern = "".join(r"(?:.*\n)*" if line == OMISSION else re.escape(line) for line in lines)
    return re.fullmatch(pattern, output) is not None


def similarity(one: str, other: str) -> float:
    """The share of their words that two texts have in common, wherever their lines break."""
    words, other_words = Counter(one.split()), Counter(other.split())
    return 2 * (words & other_words).total() / max(1, (words + other_words).total())


def is_continued(line: str, following: str) -> bool:
    """Whether two lines belong to one message, which an excerpt should not cut."""
    is_wrapped = len(line) > FULL_LINE and not line.endswith((".\n", "]\n"))
    return is_wrapped or re.match(r"  \S", following) is not None


def abridged(output: str, shown: str) -> str:
    r"""The output, without the parts that `shown` left out of an earlier one.

    >>> abridged("2 errors\nthe lock\nis lost\ntook 3 s\n", "1 error\nthe lock is lost\n…\n")
    '2 errors\nthe lock\nis lost\n…\n'
    >>> abridged("new\nold\nstep 1 of 3\ntook 3 s\n", "…\nstep 1 of 2\n…\n")
    '…\nstep 1 of 3\n…\n'
    >>> abridged("the lock is gone\n  → renew it\ntook 3 s\n", "the lock is lost\n…\n")
    'the lock is gone\n  → renew it\n…\n'

    If an excerpt is not found again, nothing is left out:

    >>> abridged("all is\ndifferent\n", "the lock is lost\n…\n")
    'all is\ndifferent\n'
    """
    lines = output.splitlines(keepends=True)
    excerpts = re.split(f"(?m)^{OMISSION}", shown)
    cuts = [cut for cut in range(1, len(lines)) if not is_continued(lines[cut - 1], lines[cut])]
    result = ""
    done = 0
    for number, excerpt in enumerate(excerpts):
        if not excerpt:
            continue
        is_last = number == len(excerpts) - 1
        candidates = [
            (similarity(excerpt, "".join(lines[start:end])), start, end)
            for start in ([0] if number == 0 else range(done, len(lines)))
            for end in ([len(lines)] if is_last else [*cuts, len(lines)])
            if end > start
        ]
        score, start, end = max(candidates, key=lambda candidate: candidate[0], default=(0, 0, 0))
        if score < LEAST_SIMILARITY:
            return output
        result += (OMISSION if start > done else "") + "".join(lines[start:end])
        done = end
    return result + (OMISSION if done < len(lines) else "")


def run(command: str, directory: Path, tools: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["sh", "-c", command],
        cwd=directory,
        # Without variables such as GITHUB_ACTIONS, which change the output.
        env={"PATH": f"{tools}{os.pathsep}{os.environ['PATH']}"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
        check=False,
    )


def run_page(page: Path, directory: Path, tools: Path, update: bool) -> Iterator[str]:
    """Yields the problems of a page. With `update`, another output is rewritten instead."""
    text = page.read_text(encoding="utf-8")
    changes: list[tuple[int, int, str]] = []
    for block in BLOCK.finditer(text):
        if block["file"]:
            (directory / block["file"]).write_text(block["text"], encoding="utf-8")
        if block["language"] != "console":
            continue
        if not block["text"].startswith("$ "):
            yield "a `console` block does not begin with `$ ` and a command"
        for step in STEP.finditer(text, *block.span("text")):
            command = step["command"]
            if SERVER.search(command):
                yield f"`{command}` names a server, so it belongs in a `text` block"
                continue
            ended = run(command, directory, tools)
            code = re.search(r"# exits with (\d+)", command)
            if ended.returncode != (int(code[1]) if code else 0):
                yield f"`{command}` exits with {ended.returncode}:\n{ended.stdout}"
            elif is_shown(ended.stdout, step["shown"]):
                continue
            elif update:
                changes.append((*step.span("shown"), abridged(ended.stdout, step["shown"])))
            else:
                yield f"`{command}` prints this; `.ci/docs --update` rewrites it:\n{ended.stdout}"
    if not changes:
        return
    if page.read_text(encoding="utf-8") != text:
        yield "it was edited while its commands ran, so it is left as it is"
        return
    for start, end, output in reversed(changes):
        text = text[:start] + output + text[end:]
    page.write_text(text, encoding="utf-8")
    print(f"{os.path.relpath(page)}: updated; reread the text around its outputs")


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--update", action="store_true", help="rewrite the outputs that differ")
    parser.add_argument("program", type=Path, help="leasehold, with every command")
    parser.add_argument("pages", type=Path, nargs="*", default=PAGES, help="by default, all")
    arguments = parser.parse_args()
    for path in [arguments.program, *arguments.pages]:
        if not path.is_file():
            parser.error(f"{path} is not a file")
    failed = False
    with tempfile.TemporaryDirectory() as tools:
        Path(tools, "leasehold").symlink_to(arguments.program.resolve())
        for page in arguments.pages:
            with tempfile.TemporaryDirectory() as directory:
                for problem in run_page(page, Path(directory), Path(tools), arguments.update):
                    print(f"error: {os.path.relpath(page)}: {problem}")
                    failed = True
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
