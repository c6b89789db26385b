"""The report card's program for the Lock of redis-py."""

import os
import sqlite3
import threading
import time
import uuid
from typing import cast

import redis.asyncio
from redis import Redis, RedisError

import recipe
import transaction
import work


def readme() -> None:
    with work.default_clients()[0].lock(work.KEY, timeout=work.TTL):
        work.work(work.SHORT_STEPS)


def careful() -> None:
    client = work.careful_clients()[0]

    def new_lease() -> work.Lease:
        lock = client.lock(work.KEY, timeout=work.TTL, blocking=False)
        token = uuid.uuid4().hex
        return work.Lease(
            acquire=lambda: lock.acquire(token=token),
            renew=lock.reacquire,
            # Unlike release(), this also works after an acquire() that raised.
            release=lambda: lock.do_release(token),
        )

    work.work_carefully(new_lease)


def renewed(joins: bool, stops: bool = False) -> None:
    lock = work.default_clients()[0].lock(work.KEY, timeout=work.TTL, thread_local=False)
    stop = threading.Event()
    failed = threading.Event()

    def check() -> None:
        if stops and failed.is_set():
            raise RuntimeError(work.LOST)

    def renew() -> None:
        while not stop.wait(work.TTL / 4):
            try:
                lock.reacquire()
            except RedisError as error:
                print("renewal:", error, flush=True)
                failed.set()

    renewer = threading.Thread(target=renew)
    with lock:
        renewer.start()
        try:
            work.work(work.STEPS, check)
        finally:
            stop.set()
            if joins:
                renewer.join()


def fail_once() -> None:
    with recipe.locked(work.default_clients()[0], work.KEY, work.TTL, wait=0):
        raise RuntimeError("the work has failed")


def use_recipe() -> None:
    with recipe.locked(work.default_clients()[0], work.KEY, work.TTL) as check:
        work.work(work.STEPS, check)


def use_wrong_client() -> None:
    host, port = work.addresses()[0]
    client = cast(Redis, redis.asyncio.Redis(host=host, port=port))
    with recipe.locked(client, work.KEY, work.TTL):
        work.announce(1)


def pay_orders() -> None:
    db = sqlite3.connect(os.environ["DATABASE"])
    # With slow statements, two instances would meet if the lock let them.
    db.set_trace_callback(lambda _: time.sleep(work.STEP_TIME))
    for order in (1, 2, 3):
        if transaction.pay(work.default_clients()[0], db, account=1, order=order, price=10):
            work.announce(order)


work.main(
    readme,
    careful,
    unjoined=lambda: renewed(joins=False),
    joined=lambda: renewed(joins=True),
    until_failure=lambda: renewed(joins=True, stops=True),
    recipe=use_recipe,
    once=fail_once,
    wrong_client=use_wrong_client,
    transaction=pay_orders,
)
