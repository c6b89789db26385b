"""A program for `test` and `init`. Its argument names its mistake."""

import os
import socket
import sys
import threading
import time
import uuid
from urllib.parse import urlparse

URL = urlparse(os.environ["REDIS_URL"])
TTL_MS = int(os.environ.get("TTL", "600000"))
IF_OWN = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call(%s) end return 0"
own = threading.local()
is_held = False


def ask(*words):
    if not hasattr(own, "server"):
        own.server = socket.create_connection((URL.hostname, URL.port)).makefile("rwb")
    parts = [f"${len(str(word))}\r\n{word}\r\n" for word in words]
    own.server.write(f"*{len(parts)}\r\n{''.join(parts)}".encode())
    own.server.flush()
    reply = own.server.readline().decode().strip()
    if reply == "$-1":
        return None
    return own.server.readline().decode().strip() if reply[0] == "$" else reply[1:]


def lock():
    token = uuid.uuid4().hex
    while ask("SET", "lock:job", token, "NX", "PX", TTL_MS) != "OK":
        time.sleep(0.15)
    return token


def unlock(token):
    ask("EVAL", IF_OWN % "'del', KEYS[1]", 1, "lock:job", token)


def join_with_timeout():
    token, stopped = lock(), threading.Event()

    def renew():
        while not stopped.wait(TTL_MS / 3000):
            script = IF_OWN % "'pexpire', KEYS[1], ARGV[2]"
            if ask("EVAL", script, 1, "lock:job", token, TTL_MS) != "1":
                print("error: lock lost", file=sys.stderr, flush=True)

    renewer = threading.Thread(target=renew)
    renewer.start()
    for row in range(8):
        print("importing row", row, flush=True)
        time.sleep(TTL_MS / 10000)
    stopped.set()
    renewer.join(TTL_MS / 1000)
    unlock(token)


def stop_after_release():
    token, stopped = lock(), threading.Event()

    def work():
        while not stopped.wait(0.1):
            print("importing a row", flush=True)

    threading.Thread(target=work).start()
    time.sleep(0.85)
    unlock(token)
    stopped.set()


def count_with_shared_flag():
    global is_held
    token = lock()
    is_held = True
    time.sleep(0.1)
    if is_held:
        ask("INCR", "count")
    unlock(token)
    is_held = False


def shared_flag():
    for _ in range(2):
        threading.Thread(target=count_with_shared_flag).start()


def count_is_4():
    sys.exit(ask("GET", "count") != "4")


globals()[sys.argv[1]]()
