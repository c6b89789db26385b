"""The steps of ../README.md, with the lock of redis-py."""

import sys
from concurrent.futures import Future, ThreadPoolExecutor
from urllib.parse import urlsplit

from redis import Redis, RedisError
from redis.lock import Lock


def connect(url: str) -> Redis:
    address = urlsplit(url)
    if address.hostname is None or address.port is None:
        sys.exit(f"expected redis://HOST:PORT, found {url}")
    # Unlike `Redis.from_url`, the constructor retries commands by default.
    return Redis(host=address.hostname, port=address.port)


def renew(lock: Lock) -> None:
    try:
        lock.reacquire()
    except RedisError as error:
        # At once, as a renewer would: `join` may have to wait for a release.
        sys.stderr.write(f"renewal: {error}\n")
        raise


def main() -> None:
    if len(sys.argv) != 5:
        sys.exit("arguments: KEY TTL_MS OPTION URL")
    key, ttl_ms, _option, url = sys.argv[1:]
    # By default, only the thread that has acquired a lock can renew it.
    lock = Lock(connect(url), key, timeout=int(ttl_ms) / 1000, thread_local=False)
    renewer = ThreadPoolExecutor()
    renewals: list[Future[None]] = []
    for line in sys.stdin:
        try:
            match line.strip():
                case "acquire":
                    lock.acquire()
                case "renew":
                    renewals.append(renewer.submit(renew, lock))
                case "join":
                    renewals.pop().result()
                case "release":
                    lock.release()
                case step:
                    sys.exit(f"unknown step {step!r}")
        except RedisError as error:
            print("error", error, flush=True)
        else:
            print("ok", flush=True)


if __name__ == "__main__":
    main()
