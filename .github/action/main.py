"""The steps of action.yml, which passes its inputs as the variables INPUT_*."""

from __future__ import annotations

import argparse
import glob
import hashlib
import html
import os
import platform
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parents[2]
OLDEST_SERVER = (6, 2)
PROJECT_FILE = "leasehold.toml"
# GitHub drops a summary of more than 1 MiB, and escaping makes a text longer.
LONGEST_OUTPUT = 50_000
SHELL_OPERATORS = {"&&", "||", "|", ";", "&", "<", ">", ">>", "2>&1"}


class ActionError(Exception):
    """What the user has to change."""


def text(name: str) -> str:
    return os.environ.get("INPUT_" + name.upper().replace("-", "_"), "").strip()


def words(name: str) -> list[str]:
    """Splits an input as a shell would, but expands and runs nothing."""
    try:
        return shlex.split(text(name).replace("\\\n", ""))
    except ValueError as error:
        raise ActionError(
            f"the input `{name}` has an open quote or ends with a backslash; complete or remove it"
        ) from error


def files(name: str, pattern: str) -> list[str]:
    found = [pattern] if os.path.isfile(pattern) else sorted(glob.glob(pattern, recursive=True))
    if not found:
        raise ActionError(
            f"no file matches {pattern!r} in the input `{name}`; "
            "paths start at `working-directory`, and need actions/checkout first"
        )
    return found


def wheel() -> str | None:
    if not text("wheel"):
        return None
    found = files("wheel", text("wheel"))
    if len(found) > 1 or not found[0].endswith(".whl"):
        raise ActionError(f"the input `wheel` matches {found!r}; name one file that ends in .whl")
    return os.path.abspath(found[0])


def installation() -> Path:
    """A directory for each wheel and one for builds, so that one is never taken for another."""
    chosen = wheel()
    name = hashlib.sha256(os.fsencode(chosen)).hexdigest()[:12] if chosen else "built"
    return Path(os.environ["RUNNER_TEMP"], "leasehold", name)


def descriptions() -> list[str]:
    return [path for pattern in words("check") for path in files("check", pattern)]


def has_test() -> bool:
    """Whether there is a command to test, as an input or in the project file."""
    if words("test") or text("install-only") == "true":
        return bool(words("test"))
    # A description may have had that name before there were project files.
    others = [None, *(Path(path).resolve() for path in descriptions())]
    return has_option("--project") or project_file() not in others


def project_file() -> Path | None:
    """The file that the program finds: here, or above within the git repository."""
    folders = [Path.cwd(), *Path.cwd().parents]
    top = next((up for up, folder in enumerate(folders) if (folder / ".git").exists()), 0)
    # A step that only checks the descriptions of a subdirectory does not ask for the tests above.
    if words("check") and not words("test-options"):
        top = 0
    paths = (folder / PROJECT_FILE for folder in folders[: top + 1])
    return next((path.resolve() for path in paths if path.is_file()), None)


def has_option(name: str) -> bool:
    return any(word.split("=")[0] == name for word in words("test-options"))


def calls() -> list[list[str]]:
    """The arguments of each call of the program."""
    paths, command = descriptions(), words("test")
    if text("install-only") not in ("", "false", "true"):
        raise ActionError(f"`install-only` is {text('install-only')!r}; write true or false")
    if (text("install-only") == "true") == (bool(paths) or has_test()):
        raise ActionError(
            f"commit a {PROJECT_FILE}, or give the inputs `test`, `check` or both, "
            "or else `install-only: true`"
        )
    for name, is_used in (("check", bool(paths)), ("test", has_test())):
        if words(f"{name}-options") and not is_used:
            raise ActionError(f"`{name}-options` has no effect without the input `{name}`; add it")
    if SHELL_OPERATORS.intersection(command):
        raise ActionError(
            "the input `test` is one command, without operators such as && or |; "
            "build in an earlier step, or write sh -c '...'"
        )

    results = os.path.abspath(text("results"))
    found = []
    if paths:
        outputs = ["--junit", f"{results}/check.xml", "--save", results]
        found.append(["check", *outputs, *words("check-options"), "--", *paths])
    if has_test():
        outputs = ["--junit", f"{results}/test.xml", "--html", f"{results}/test.html"]
        found.append(["test", *outputs, "--save", results, *words("test-options"), "--", *command])
    return found


def cache_key() -> str:
    """GitHub gives an action no git history, so its files identify the build."""
    digest = hashlib.sha256()
    for directory, children, names in os.walk(CHECKOUT):
        children[:] = sorted(set(children) - {".git", "node_modules", "target"})
        for path in sorted(Path(directory, name) for name in names if name != ".git"):
            if path.is_file():
                digest.update(os.fsencode(path.relative_to(CHECKOUT)))
                digest.update(hashlib.sha256(path.read_bytes()).digest())
    system = [platform.system(), platform.machine(), *platform.libc_ver()]
    return "-".join(["leasehold", *system, digest.hexdigest()])


def tell_runner(variable: str, line: str) -> None:
    with open(os.environ[variable], "a", encoding="utf-8") as file:
        print(line, file=file)


def call(*command: str | Path, remedy: str, cwd: Path | None = None) -> None:
    try:
        subprocess.run(command, check=True, cwd=cwd)
    except (OSError, subprocess.CalledProcessError) as error:
        raise ActionError(f"{Path(command[0]).name} failed or is missing; {remedy}") from error


def install_program(root: Path) -> None:
    if chosen := wheel():
        call(sys.executable, "-m", "venv", root / "venv", remedy="install python3-venv")
        pip = [str(root / "venv/bin/pip"), "install", "--quiet", "--disable-pip-version-check"]
        call(*pip, "--no-index", chosen, remedy="give a wheel of Leasehold for this platform")
        if not (root / "venv/bin/leasehold").is_file():
            raise ActionError(f"{chosen!r} does not contain leasehold; build one with package.sh")
        # Not the whole environment, whose `python` would hide that of the job.
        (root / "bin/leasehold").symlink_to(root / "venv/bin/leasehold")
        return
    with tempfile.TemporaryDirectory(dir=os.environ["RUNNER_TEMP"]) as target:
        cargo = ["cargo", "install", "--locked", "--no-track", "--path", "cli"]
        remedy = "install Rust 1.100 or later in an earlier step, or give the input `wheel`"
        call(*cargo, "--root", root, "--target-dir", target, remedy=remedy, cwd=CHECKOUT)


def install_server(directory: Path) -> None:
    """Starts no service: it would take port 6379, which `test --port` may need."""
    remedy = "put redis-server or valkey-server in PATH in an earlier step"
    if shutil.which("apt-get"):
        apt = ["apt-get", "-qq"] if os.geteuid() == 0 else ["sudo", "apt-get", "-qq"]
        call(*apt, "update", remedy=remedy)
        call(*apt, "install", "-y", "redis-tools", remedy=remedy)
        # In Debian, the server is this program under another name.
        server = shutil.which("redis-check-rdb")
    else:
        call("brew", "install", "redis", remedy=remedy)
        server = shutil.which("redis-server")
    if server is None:
        raise ActionError(f"the installed package has no server; {remedy}")
    link = directory / "redis-server"
    link.symlink_to(server)
    banner = subprocess.run([link, "--version"], capture_output=True, text=True, check=False)
    version = re.search(r" v=(\d+)\.(\d+)", banner.stdout)
    if version and (int(version[1]), int(version[2])) < OLDEST_SERVER:
        raise ActionError(
            f"this system has Redis {version[1]}.{version[2]}, and `test` needs 6.2 or later; "
            f"use ubuntu-24.04 or later, or {remedy}"
        )


def has_server() -> bool:
    is_named = has_option("--server")
    variables = any(map(os.environ.get, ["LEASEHOLD_REDIS_SERVER", "VALKEY_SERVER"]))
    return is_named or variables or any(map(shutil.which, ["redis-server", "valkey-server"]))


def prepare() -> int:
    """Refuses bad inputs before a build of minutes, and says what to cache."""
    if sys.platform == "win32":
        raise ActionError("the action does not run on Windows; use a Linux runner")
    calls()
    if wheel() is None:
        tell_runner("GITHUB_OUTPUT", f"cache-key={cache_key()}")
        tell_runner("GITHUB_OUTPUT", f"cache-path={installation() / 'bin/leasehold'}")
    return 0


def install() -> int:
    directory = installation() / "bin"
    directory.mkdir(parents=True, exist_ok=True)
    if not (directory / "leasehold").exists():
        install_program(installation())
    call(directory / "leasehold", "-V", remedy="give a wheel of Leasehold for this platform")
    if has_test() and not has_server():
        install_server(directory)
    tell_runner("GITHUB_PATH", str(directory))
    return 0


def run_and_summarise(program: Path, arguments: list[str]) -> int:
    """Shows the output as it comes, and adds it to the summary of the step."""
    lines = []
    with subprocess.Popen([program, *arguments], stdout=subprocess.PIPE) as process:
        for line in process.stdout or ():
            sys.stdout.buffer.write(line)
            sys.stdout.flush()
            lines.append(line.decode(errors="replace"))
    if os.environ.get("GITHUB_STEP_SUMMARY"):
        tell_runner("GITHUB_STEP_SUMMARY", summary(arguments[0], process.returncode, lines))
    return process.returncode


def summary(name: str, code: int, lines: list[str]) -> str:
    """Markdown in which the output stays text. Its own first line has the verdict."""
    output = "".join(line for line in lines if not line.startswith("::"))
    # After bad input, the reason is only in an annotation.
    output = output or "".join(line.split("::", 2)[-1] for line in lines)
    output = re.sub(r"\x1b\[[\d;]*m", "", output)
    if len(output) > LONGEST_OUTPUT:
        output = output[:LONGEST_OUTPUT] + "\n(The log of the step has the rest.)"
    ending = f" failed with exit code {code}" if code else ""
    return f"### `leasehold {name}`{ending}\n\n<pre>{html.escape(output.rstrip())}</pre>\n"


def run() -> int:
    """Makes every call, and returns the exit code of the first that fails."""
    program = installation() / "bin/leasehold"
    codes = [run_and_summarise(program, arguments) for arguments in calls()]
    code = next(filter(None, codes), 0)
    # As in a shell, if a signal has ended it.
    return code if code >= 0 else 128 - code


def main() -> int:
    steps = {"prepare": prepare, "install": install, "run": run}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("step", choices=steps)
    try:
        return steps[parser.parse_args().step]()
    except ActionError as error:
        # Users' text is quoted with repr, so the message is one line.
        print("::error title=Leasehold::" + str(error).replace("%", "%25"))
        return 2


if __name__ == "__main__":
    sys.exit(main())
