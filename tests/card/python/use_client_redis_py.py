"""The job of .ci/clients for redis-py. It never checks its lock."""

import sys
from collections.abc import Callable

from redis import Redis, RedisCluster, Sentinel

from work import KEY, TTL, addresses, work

STEPS = 10
PASSWORD = "secret"
HOST, PORT = addresses()[0]
CLIENTS: dict[str, Callable[[], Redis | RedisCluster]] = {
    "plain": lambda: Redis(HOST, PORT, password=PASSWORD),
    "cluster": lambda: RedisCluster(HOST, PORT, password=PASSWORD),
    # redis-py never sends the master's name, but looks for it in the list of all masters.
    "sentinel": lambda: Sentinel(
        [(HOST, PORT)], sentinel_kwargs={"password": "sentinel-secret"}
    ).master_for("mymaster", password=PASSWORD),
}

with CLIENTS[sys.argv[1]]().lock(KEY, timeout=TTL):
    work(STEPS)
