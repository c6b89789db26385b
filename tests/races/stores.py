"""Databases and a payment provider on loopback, which run until an ExitStack is closed."""

import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import ClassVar

START_SECONDS = 60
GRACE_SECONDS = 30
TABLES = """
create table account (id int primary key, balance int default 0, version int default 0,
                      paid bool default false, updated timestamp default now());
create table entry (id serial primary key, amount int, note text);
"""


def stop(process: subprocess.Popen[bytes], how: signal.Signals) -> None:
    process.send_signal(how)
    try:
        process.wait(GRACE_SECONDS)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        return int(probe.getsockname()[1])


class Database:
    """A temporary folder, and the commands that its owner runs there."""

    def __init__(self, stack: ExitStack, user: str | None = None) -> None:
        self.stack = stack
        self.user = user
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="races-")))
        self.log = self.folder / "log"
        if user:
            shutil.chown(self.folder, user)

    def start(self, command: str) -> subprocess.Popen[bytes]:
        with self.log.open("a") as log:
            process = subprocess.Popen(
                f"exec {command}",
                shell=True,
                cwd=self.folder,
                user=self.user,
                stdout=log,
                stderr=log,
            )
        # Both servers shut down on SIGQUIT without waiting for their clients.
        self.stack.callback(stop, process, signal.SIGQUIT)
        return process

    def run(self, command: str, retry_seconds: int = 0) -> None:
        deadline = time.monotonic() + retry_seconds
        while self.start(command).wait() != 0:
            if time.monotonic() >= deadline:
                sys.exit(f"{self.log.read_text()}failed: {command}")
            time.sleep(0.5)


def postgresql(stack: ExitStack) -> dict[str, str]:
    programs = max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent
    # PostgreSQL refuses to run as root.
    database = Database(stack, "postgres" if os.getuid() == 0 else None)
    database.run(f"{programs}/initdb -D data -U shop -A trust --no-sync")
    database.run(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost"
        " -keyout data/server.key -out data/server.crt"
    )
    port = free_port()
    database.start(f"{programs}/postgres -D data -h 127.0.0.1 -p {port} -k '' -F -c ssl=on")
    url = f"postgresql://shop@127.0.0.1:{port}/postgres?sslmode=disable"
    database.run(f"psql -Xq '{url}' -c '{TABLES}'", START_SECONDS)
    return {
        "DATABASE_URL": url,
        "TLS_URL": f"postgresql://shop@localhost:{port}/postgres?hostaddr=127.0.0.1"
        f"&sslmode=verify-full&sslrootcert={database.folder}/data/server.crt",
        # Debian's psql is a wrapper in Perl, which is slow to start.
        "PATH": f"{programs}:{os.environ['PATH']}",
    }


def mariadb(stack: ExitStack) -> dict[str, str]:
    database = Database(stack)
    port = free_port()
    database.start(
        '/usr/sbin/mariadbd --no-defaults --user="$(id -un)" --datadir="$PWD"'
        f' --socket="$PWD/socket" --bind-address=127.0.0.1 --port={port}'
        " --skip-grant-tables --innodb-flush-log-at-trx-commit=0"
    )
    schema = f"create database shop; use shop; {TABLES}"
    database.run(f"mariadb --no-defaults -h 127.0.0.1 -P {port} -e '{schema}'", START_SECONDS)
    return {"MYSQL_ADDRESS": f"127.0.0.1:{port}"}


class Payments(BaseHTTPRequestHandler):
    """POST charges, GET counts the charges, and DELETE forgets them."""

    charges: ClassVar[list[bytes]] = []

    def do_GET(self) -> None:
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(b"%d\n" % len(self.charges))

    def do_POST(self) -> None:
        self.charges.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.do_GET()

    def do_DELETE(self) -> None:
        self.charges.clear()
        self.do_GET()


def payments(stack: ExitStack) -> dict[str, str]:
    server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Payments))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stack.callback(server.shutdown)
    return {"PAY_URL": f"http://127.0.0.1:{server.server_port}"}


def start(names: set[str], stack: ExitStack) -> dict[str, str]:
    """Starts the servers of these stores, and returns an environment with their addresses."""
    env = dict(os.environ)
    if names & {"postgresql", "payments"}:
        env |= postgresql(stack)
    if "payments" in names:
        env |= payments(stack)
    if "mariadb" in names:
        env |= mariadb(stack)
    return env
