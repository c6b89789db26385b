"""The report card's program for the Lock of redis-py."""

import uuid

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


work.main(readme, careful)
