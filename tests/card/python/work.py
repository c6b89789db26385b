"""The work and the careful caller that the Python programs share; see ../README.md."""

import contextlib
import os
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from urllib.parse import urlsplit

from redis import Redis
from redis.backoff import NoBackoff
from redis.retry import Retry

KEY = "orders:42"
TTL = 2
TIMEOUT = 0.3
STEPS = 40
SHORT_STEPS = 12
STEP_TIME = 0.12
MARGIN = 0.2
TRIES = 30
BACKOFF = 0.1
LOST = "the lock is lost"


def main(
    readme: Callable[[], None], careful: Callable[[], None], **more: Callable[[], None]
) -> None:
    """Runs the mode that the first argument names."""
    {"readme": readme, "careful": careful, **more}[sys.argv[1]]()


def addresses() -> list[tuple[str, int]]:
    urls = os.environ.get("REDIS_URLS") or os.environ["REDIS_URL"]
    return [(url.hostname or "", url.port or 6379) for url in map(urlsplit, urls.split(","))]


def default_clients() -> list[Redis]:
    return [Redis(host, port) for host, port in addresses()]


def careful_clients() -> list[Redis]:
    """Clients with short timeouts that send nothing twice."""
    return [
        Redis(
            host,
            port,
            socket_timeout=TIMEOUT,
            socket_connect_timeout=TIMEOUT,
            retry=Retry(NoBackoff(), 0),
        )
        for host, port in addresses()
    ]


def announce(order: int) -> None:
    print("charging order", order, flush=True)


def work(steps: int, check: Callable[[], None] = lambda: None) -> None:
    for order in range(1, steps + 1):
        check()
        announce(order)
        time.sleep(STEP_TIME)


@dataclass
class Lease:
    """One try to hold the lock, with a token of its own. Each call raises if it fails."""

    acquire: Callable[[], object]  # may also return False
    renew: Callable[[], object]
    release: Callable[[], object]


def work_carefully(new_lease: Callable[[], Lease]) -> None:
    for _ in range(TRIES):
        lease = new_lease()
        sent = time.monotonic()
        acquired = False
        with contextlib.suppress(Exception):
            acquired = lease.acquire() is not False
        if acquired and not expired(sent):
            try:
                work_under(lease, sent)
            finally:
                release_or_log(lease)
            return
        # A try that failed may still have set the key.
        with contextlib.suppress(Exception):
            lease.release()
        time.sleep(BACKOFF)
    sys.exit("the lock was not acquired")


def release_or_log(lease: Lease) -> None:
    try:
        lease.release()
    except Exception as error:  # noqa: BLE001 (each library has errors of its own)
        print("release:", repr(error), file=sys.stderr, flush=True)


def work_under(lease: Lease, sent: float) -> None:
    for order in range(1, STEPS + 1):
        if not expired(sent) and time.monotonic() - sent > TTL / 3:
            sent = time.monotonic()
            lease.renew()
        if expired(sent):
            sys.exit(LOST)
        announce(order)
        time.sleep(STEP_TIME)


def expired(sent: float) -> bool:
    return time.monotonic() - sent > TTL - MARGIN
