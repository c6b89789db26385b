"""Runs work under a Lock of redis-py."""

import inspect
import random
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from redis import Redis, RedisError
from redis.exceptions import LockError, LockNotOwnedError, RedisClusterException


@contextmanager
def locked(client: Redis, name: str, ttl: float, wait: float = 10) -> Iterator[Callable[[], None]]:
    """Waits up to `wait` seconds for the lock, and yields a check to call before each step.

    The check raises once the key is no longer ours, or less than a tenth of the TTL is left. Until
    then, a failed renewal is retried. The client's `socket_timeout` and `retry` decide how long a
    renewal and the end can hang.
    """
    lock = client.lock(name, timeout=ttl, blocking=False, thread_local=False)
    if inspect.iscoroutinefunction(lock.acquire):
        raise TypeError("this client is for asyncio: see `leasehold explain redis-py-asyncio`")
    asked = time.monotonic()  # The lease counts from before the request.
    give_up = asked + wait
    while not lock.acquire():
        if time.monotonic() >= give_up:
            raise LockError("the lock is taken")
        time.sleep(random.uniform(0.05, 0.25))
        asked = time.monotonic()
    stop = threading.Event()
    failure: Exception | None = None

    def is_lost() -> bool:
        return isinstance(failure, LockNotOwnedError) or time.monotonic() - asked > 0.9 * ttl

    def check() -> None:
        if is_lost():
            raise LockNotOwnedError("the lock is lost") from failure

    def renew() -> None:
        nonlocal asked, failure
        while not stop.wait(ttl / 20 if failure else ttl / 4) and not is_lost():
            now = time.monotonic()
            try:
                lock.reacquire()
                asked, failure = now, None
            except (RedisError, RedisClusterException) as error:
                failure = error

    renewer = threading.Thread(target=renew, daemon=True)
    renewer.start()
    try:
        check()
        yield check
        check()
    finally:
        stop.set()
        renewer.join()  # No renewal may follow the release.
        # The checks have judged the work, and the key expires.
        with suppress(RedisError, RedisClusterException):
            lock.release()
