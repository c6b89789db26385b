"""The program for the recipe for redis.asyncio."""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from typing import cast

from redis.asyncio import Redis

import work
from recipe_asyncio import locked


async def use_recipe(client: Redis) -> None:
    async with locked(client, work.KEY, work.TTL) as check:
        for order in range(1, work.STEPS + 1):
            check()
            work.announce(order)
            await asyncio.sleep(work.STEP_TIME)


async def fail_once(client: Redis) -> None:
    async with locked(client, work.KEY, work.TTL, wait=0):
        raise RuntimeError("the work has failed")


async def block_event_loop(client: Redis) -> None:
    async with locked(client, work.KEY, work.TTL) as check:
        work.work(work.STEPS, check)


async def cancel(client: Redis) -> None:
    job = asyncio.create_task(use_recipe(client))
    await asyncio.sleep(work.TTL / 2)
    while job.cancel():  # At every await, as AnyIO does.
        await asyncio.sleep(0)
    await asyncio.sleep(work.TTL / 4)


async def use_wrong_client(_: Redis) -> None:
    await use_recipe(cast(Redis, work.default_clients()[0]))


async def main() -> None:
    modes: dict[str, Callable[[Redis], Awaitable[None]]] = {
        "recipe": use_recipe,
        "once": fail_once,
        "blocking": block_event_loop,
        "cancelled": cancel,
        "wrong_client": use_wrong_client,
    }
    host, port = work.addresses()[0]
    async with Redis(host=host, port=port) as client:
        await modes[sys.argv[1]](client)


asyncio.run(main())
