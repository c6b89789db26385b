"""The report card's program for aioredlock, which needs the distutils module of setuptools."""

import asyncio
import sys
import uuid
from collections.abc import Awaitable

from aioredlock import Aioredlock, Lock

import work


async def readme() -> None:
    manager = Aioredlock(work.addresses(), internal_lock_timeout=work.TTL)
    async with await manager.lock(work.KEY) as lock:
        for order in range(1, work.STEPS + 1):
            if not lock.valid:
                sys.exit(work.LOST)
            work.announce(order)
            await asyncio.sleep(work.STEP_TIME)
    await manager.destroy()


def careful() -> None:
    runner = asyncio.Runner()
    nodes = [
        {"host": host, "port": port, "timeout": work.TIMEOUT} for host, port in work.addresses()
    ]
    manager = Aioredlock(nodes, retry_count=1)

    # There is no timeout for one node's reply, so this one has to end the whole call.
    def call(request: Awaitable[object]) -> object:
        return runner.run(asyncio.wait_for(request, 2 * work.TIMEOUT))

    def new_lease() -> work.Lease:
        lock = Lock(manager, work.KEY, uuid.uuid4().hex, work.TTL, valid=True)
        return work.Lease(
            acquire=lambda: call(manager.lock(work.KEY, work.TTL, lock.id)),
            # No timeout: a renewal that was given up could set the key again after the release.
            renew=lambda: runner.run(lock.extend()),
            release=lambda: call(lock.release()),
        )

    with runner:
        work.work_carefully(new_lease)
        call(manager.destroy())


work.main(lambda: asyncio.run(readme()), careful)
