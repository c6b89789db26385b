"""Collects the manual in one directory for mdBook, which cannot link to files outside it.

The pages of `docs` move to the top, and other pages keep their paths. Every other file or
directory that they link to gets a page under `source`. So the same links work in the repository
and in the built site.
"""

import argparse
import os
import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SUMMARY = ROOT / "docs/SUMMARY.md"
FOLDED = [ROOT / "docs/internals/README.md", ROOT / "reports/README.md"]
PICTURES = {".svg", ".png"}
UNLISTED = {"target", "node_modules", "__pycache__"}
TUTORIAL = ROOT / "docs/tutorial.md"
# In the built site, this link opens the playground itself instead of the section about it.
INVITATION = "[playground](tutorial.md#the-playground)"
PLAYGROUND_HEADING = "\n## The playground\n"

# The targets of `[text](target)`, `[name]: target` and HTML attributes. Code matches first,
# so that it is left alone.
LINK = re.compile(
    r"(?P<ticks>`+).+?(?P=ticks)"
    r'|(?P<before>\]\(|^\[[^\]\n]+\]: |\b(?:href|src)=")(?P<path>[^\s)"#]+)',
    re.DOTALL | re.MULTILINE,
)


def place(path: Path) -> Path:
    """Where a file or directory of the repository is, within the manual."""
    relative = path.relative_to(ROOT)
    if path == SUMMARY:
        return Path("contents.md")
    if relative.name == "README.md":
        relative = relative.with_name("index.md")
    if relative.suffix in PICTURES | {".md"}:
        return relative.relative_to("docs") if relative.parts[0] == "docs" else relative
    # Some hosts of static files leave out names that begin with a dot.
    visible = Path("source", *(part.lstrip(".") for part in relative.parts))
    return Path(f"{visible}.md")


def markdown(path: Path) -> str:
    """A page for a Markdown file, another text file or a directory."""
    title = f"# `{path.relative_to(ROOT)}`\n\n"
    if path.is_dir():
        names = sorted(entry.name for entry in path.iterdir())
        listed = [name for name in names if name[0] != "." and name not in UNLISTED]
        return title + "".join(f"- [`{name}`]({path.name}/{name})\n" for name in listed)
    text = path.read_text(encoding="utf-8")
    if path.suffix == ".md":
        return text
    fence = "`" * max([3, *(len(ticks) + 1 for ticks in re.findall("`+", text))])
    return f"{title}{fence}{path.suffix[1:] or 'text'}\n{text.rstrip()}\n{fence}\n"


def relink(path: Path, base: Path, linked: list[Path]) -> str:
    """The page of `path` with links relative to `base`. Adds their targets to `linked`."""

    def replace(link: re.Match[str]) -> str:
        if link["path"] is None or ":" in link["path"]:
            return link[0]
        target = Path(os.path.normpath(path.parent / link["path"]))
        if ROOT not in target.parents or not target.exists():
            sys.exit(f"{path.relative_to(ROOT)}: broken link: {link['path']}")
        if target not in linked:
            linked.append(target)
        return link["before"] + os.path.relpath(place(target), base)

    return LINK.sub(replace, markdown(path))


def write(path: Path, content: bytes) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)


def sections(index: Path, linked: list[Path]) -> str:
    """The entries that are folded under an index: its pages, apart from those in `linked`."""
    targets: list[Path] = []
    relink(index, Path(), targets)
    pages = [it for it in targets if it.suffix == ".md" and it not in linked]
    pages = [it for it in pages if it.is_relative_to(index.parent) or it.parent == ROOT]
    linked += pages
    return "".join(f"  - [{markdown(it).splitlines()[0][2:]}]({place(it)})\n" for it in pages)


def collect(directory: Path, has_playground: bool) -> None:
    linked: list[Path] = []
    summary = relink(SUMMARY, Path(), linked)
    for folded in FOLDED:
        entry = f"]({place(folded)})\n"
        summary = summary.replace(entry, entry + sections(folded, linked))
    chapters = len(linked)
    # The list grows with the links of each page.
    for path in linked:
        if path.suffix in PICTURES:
            write(directory / place(path), path.read_bytes())
            continue
        page = relink(path, place(path).parent, linked)
        if has_playground:
            page = page.replace(INVITATION, "[playground](playground/index.html)")
        if has_playground and path == TUTORIAL:
            if PLAYGROUND_HEADING not in page:
                sys.exit(f"{path.relative_to(ROOT)}: no heading {PLAYGROUND_HEADING.strip()}")
            link = "**[Open the playground](playground/index.html)**"
            page = page.replace(PLAYGROUND_HEADING, f"{PLAYGROUND_HEADING}\n{link}\n")
        write(directory / place(path), page.encode())

    # mdBook renders only the pages in its summary.
    summary += "- [Linked files](source/index.md)\n"
    index = "# Linked files\n\nThe manual links to these files of the repository.\n\n"
    for path in sorted(linked[chapters:]):
        if path.suffix not in PICTURES:
            name = f"`{path.relative_to(ROOT)}`"
            summary += f"  - [{name}]({place(path)})\n"
            index += f"- [{name}](../{place(path)})\n"
    write(directory / "source/index.md", index.encode())
    write(directory / "SUMMARY.md", summary.encode())


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--playground", action="store_true", help="link to the playground")
    arguments = parser.parse_args()
    collect(arguments.directory, arguments.playground)
