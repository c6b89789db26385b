"""What the recipes promise beyond a pass of `leasehold test`, checked with real instances."""

import os
import re
import signal
import sqlite3
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import server
from card import ROOT, RUN

KEY = "orders:42"
STEPS = 40
LOST = "the lock is lost"
PATIENCE = 90
NODE = "node-redlock"


class BrokenPromise(Exception):
    """Says what the recipe has done instead."""


def require(holds: bool, otherwise: str) -> None:
    if not holds:
        raise BrokenPromise(otherwise)


def wait_for(event: Callable[[], bool], name: str) -> None:
    end = time.monotonic() + PATIENCE
    while not event():
        require(time.monotonic() < end, f"timed out waiting for {name}")
        time.sleep(0.005)


@dataclass
class Instance:
    """A process that uses the recipe."""

    process: subprocess.Popen[bytes]
    file: Path

    def steps(self) -> int:
        return self.file.read_text().count("charging order")

    def working(self) -> Instance:
        wait_for(lambda: self.steps() >= 2 or self.process.poll() is not None, "the work")
        require(self.steps() >= 2, f"an instance does not work; see {self.file}")
        return self

    def output(self) -> str:
        self.process.wait(PATIENCE)
        return self.file.read_text()

    def succeeds(self) -> bool:
        return self.process.wait(PATIENCE) == 0


class Stage:
    """A server of its own for one promise of one recipe."""

    def __init__(self, library: str, folder: Path, cleanup: ExitStack) -> None:
        folder.mkdir(parents=True)
        self.library, self.folder, self.cleanup = library, folder, cleanup
        self.port = cleanup.enter_context(server.running(folder))
        self.database = folder / "shop.db"
        self.started = 0

    def redis(self, command: str) -> str:
        return server.ask(self.port, command)

    def count(self, statistic: str) -> int:
        return sum(map(int, re.findall(rf"{statistic}[=:](\d+)", self.redis("INFO everything"))))

    def ms_left(self) -> int:
        return int(self.redis(f"PTTL {KEY}"))

    def fail_renewals(self) -> None:
        self.redis(f"ACL SETUSER default {'-set' if self.library == NODE else '-pexpire'}")

    def fail_releases(self) -> None:
        # node-redlock's script ignores an error of DEL. Without GET, it cannot renew either.
        self.redis(f"ACL SETUSER default {'-get' if self.library == NODE else '-del'}")

    def recover(self) -> None:
        self.redis("ACL SETUSER default +@all")

    def start(self, mode: str = "recipe") -> Instance:
        url = f"redis://127.0.0.1:{self.port}"
        added = {"REDIS_URL": url, "REDIS_URLS": url, "DATABASE": str(self.database)}
        self.started += 1
        path = self.folder / f"{self.started}-{mode}.txt"
        with path.open("w") as file:
            process = subprocess.Popen(
                [RUN, self.library, mode],
                cwd=ROOT,
                env=os.environ | added,
                stdout=file,
                stderr=file,
            )
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        return Instance(process, path)


def require_turns(first: Instance, second: Instance) -> None:
    second.working()
    require(first.steps() == STEPS, f"the second instance works after {first.steps()} steps")
    require(first.succeeds(), "the first instance fails")


def require_stopped(instance: Instance, steps: int) -> None:
    require(LOST in instance.output(), "the first instance does not report its lost lock")
    require(instance.steps() <= steps, f"it does {instance.steps() - steps} steps too many")


def takes_turns(stage: Stage, mode: str = "recipe") -> None:
    first = stage.start(mode).working()
    second = stage.start()
    require_turns(first, second)
    require(second.succeeds() and stage.ms_left() == -2, "the second instance does not release")


def retries_renewals(stage: Stage) -> None:
    first = stage.start().working()
    stage.fail_renewals()
    # At least two renewals fail, and 300 ms remain until the deadline.
    wait_for(lambda: stage.ms_left() < 500, "the last quarter of the lease")
    stage.recover()
    require_turns(first, stage.start())


def retries_checks(stage: Stage) -> None:
    first = stage.start().working()
    stage.redis("ACL SETUSER default -pttl")
    wait_for(lambda: stage.count("errorstat_NOPERM:count") > 0, "a failed check")
    stage.recover()
    require_turns(first, stage.start())


def stops_at_the_deadline(stage: Stage) -> None:
    first = stage.start().working()
    stage.fail_renewals()
    wait_for(lambda: stage.ms_left() < 0, "the end of the lease")
    steps = first.steps()
    stage.recover()
    stage.start().working()
    require_stopped(first, steps)


def stops_at_a_refusal(stage: Stage) -> None:
    first = stage.start().working()
    stage.redis(f"DEL {KEY}")
    # The next renewal is at most five steps away, and the deadline at least ten.
    steps = first.steps() + 8
    second = stage.start()
    require_stopped(first, steps)
    require(second.succeeds(), "the first instance disturbs the second")


def stops_after_a_pause(stage: Stage, mode: str = "recipe") -> None:
    first = stage.start(mode).working()
    first.process.send_signal(signal.SIGSTOP)
    stage.start().working()
    steps = first.steps()
    first.process.send_signal(signal.SIGCONT)
    require_stopped(first, steps)


def stops_blocking_work(stage: Stage, mode: str = "blocking") -> None:
    first = stage.start(mode).working()
    stage.start().working()
    # So many steps take one TTL.
    require_stopped(first, 10 if stage.library == NODE else 16)


def releases_when_cancelled(stage: Stage) -> None:
    job = stage.start("cancelled")
    job.output()
    require(0 < job.steps() < STEPS, f"it does {job.steps()} steps")
    require(stage.count("cmdstat_del:calls") == 1, "it does not release")


def refuses_the_wrong_client(stage: Stage) -> None:
    stage.start().working()
    second = stage.start("wrong_client")
    names_remedy = re.search(r"TypeError: .*leasehold explain", second.output()) is not None
    require(names_remedy and second.steps() == 0, f"it does {second.steps()} steps")


def pays_once(stage: Stage) -> None:
    with closing(sqlite3.connect(stage.database)) as db:
        db.executescript(
            "CREATE TABLE accounts (id, balance); INSERT INTO accounts VALUES (1, 100);"
            "CREATE TABLE orders (id, paid); INSERT INTO orders VALUES (1, 0), (2, 0), (3, 0);"
        )
        both = [stage.start("transaction"), stage.start("transaction")]
        require(all(instance.succeeds() for instance in both), "an instance fails")
        (balance,) = db.execute("SELECT balance FROM accounts").fetchone()
    paid = sum(instance.steps() for instance in both)
    require((paid, balance) == (3, 70), f"{paid} payments for 3 orders leave {balance}")


def keeps_the_error_of_the_work(stage: Stage) -> None:
    stage.fail_releases()
    output = stage.start("once").output()
    is_kept = "the work has failed" in output and "During handling" not in output
    require(is_kept, "a failing release hides it")


def ignores_a_failed_release(stage: Stage) -> None:
    stage.fail_releases()
    job = stage.start("short" if stage.library == NODE else "recipe")
    require(job.succeeds() and job.steps() > 0, "the finished job fails")


def tries_once_without_a_wait(stage: Stage) -> None:
    stage.redis(f"HSET {KEY} rival 1" if stage.library == "redisson" else f"SET {KEY} rival")
    stage.redis("CONFIG RESETSTAT")
    stage.start("once").output()
    tries = stage.count("cmdstat_(?:set|exists):calls")
    require(tries == 1, f"it tries {tries} times")


def returns_noperm_at_once(stage: Stage) -> None:
    stage.redis("ACL SETUSER default resetkeys")
    require("permission" in stage.start().output(), "it does not name the cause")
    # One try, and its clean-up.
    require(stage.count("errorstat_NOPERM:count") <= 2, "it tries again")


Promise = Callable[[Stage], None]

OF_ALL: list[Promise] = [
    takes_turns,
    retries_renewals,
    stops_at_the_deadline,
    stops_at_a_refusal,
    stops_after_a_pause,
    keeps_the_error_of_the_work,
    ignores_a_failed_release,
    tries_once_without_a_wait,
    returns_noperm_at_once,
]
OF_ONE: dict[str, list[Promise]] = {
    "go-redsync": [partial(stops_after_a_pause, mode="derived")],
    "redis-py": [refuses_the_wrong_client, pays_once],
    "redis-py-asyncio": [refuses_the_wrong_client, stops_blocking_work, releases_when_cancelled],
    NODE: [
        stops_blocking_work,
        partial(stops_blocking_work, mode="combined"),
        releases_when_cancelled,
    ],
    "redisson": [retries_checks, partial(takes_turns, mode="nested")],
}


def name_of(promise: Promise) -> str:
    if isinstance(promise, partial):
        return f"{promise.func.__name__}-{promise.keywords['mode']}"
    return promise.__name__


def broken_promises(library: str, folder: Path) -> Iterator[str]:
    subprocess.run([RUN, library, "--build"], cwd=ROOT, check=True)
    for promise in OF_ALL + OF_ONE[library]:
        name = name_of(promise)
        with ExitStack() as cleanup:
            try:
                promise(Stage(library, folder / name, cleanup))
            except BrokenPromise as broken:
                yield f"{name}: {broken}"
