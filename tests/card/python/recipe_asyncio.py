"""Runs work under a Lock of redis.asyncio."""

import asyncio
import inspect
import random
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress

from redis.asyncio import Redis
from redis.exceptions import LockError, LockNotOwnedError, RedisClusterException, RedisError


@asynccontextmanager
async def locked(
    client: Redis, name: str, ttl: float, wait: float = 10
) -> AsyncIterator[Callable[[], None]]:
    """Waits up to `wait` seconds for the lock, and yields a check to call before each step.

    The check raises once the key is no longer ours, or less than a tenth of the TTL is left. Until
    then, a failed renewal is retried. The client's `socket_timeout` and `retry` decide how long a
    renewal and the end can hang.
    """
    lock = client.lock(name, timeout=ttl, blocking=False, thread_local=False)
    if not inspect.iscoroutinefunction(lock.acquire):
        raise TypeError("this client is not from redis.asyncio: see `leasehold explain redis-py`")
    asked = time.monotonic()  # The lease counts from before the request.
    give_up = asked + wait
    while not await lock.acquire():
        if time.monotonic() >= give_up:
            raise LockError("the lock is taken")
        await asyncio.sleep(random.uniform(0.05, 0.25))
        asked = time.monotonic()
    stop: asyncio.Future[None] = asyncio.Future()
    failure: Exception | None = None

    def is_lost() -> bool:
        return isinstance(failure, LockNotOwnedError) or time.monotonic() - asked > 0.9 * ttl

    def check() -> None:
        if is_lost():
            raise LockNotOwnedError("the lock is lost") from failure

    async def renew_and_release() -> None:
        nonlocal asked, failure
        while True:
            await asyncio.wait([stop], timeout=ttl / 20 if failure else ttl / 4)
            if stop.done() or is_lost():
                break
            now = time.monotonic()
            try:
                await lock.reacquire()
                asked, failure = now, None
            except (RedisError, RedisClusterException) as error:
                failure = error
        await stop
        # The checks have judged the work, and the key expires.
        with suppress(RedisError, RedisClusterException):
            await lock.release()

    renewer = asyncio.create_task(renew_and_release())
    try:
        check()
        yield check
        check()
    finally:
        if not stop.done():
            stop.set_result(None)
        await asyncio.shield(renewer)  # It releases even if this task is cancelled meanwhile.
