"""The report card's program for python-redis-lock."""

from redis_lock import Lock

import work


def readme() -> None:
    with Lock(work.default_clients()[0], work.KEY, expire=work.TTL, auto_renewal=True):
        work.work(work.STEPS)


def careful() -> None:
    client = work.careful_clients()[0]

    def new_lease() -> work.Lease:
        lock = Lock(client, work.KEY, expire=work.TTL)
        return work.Lease(lambda: lock.acquire(blocking=False), lock.extend, lock.release)

    work.work_carefully(new_lease)


work.main(readme, careful)
