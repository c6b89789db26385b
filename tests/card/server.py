"""A Redis server for the programs that run without `leasehold test`."""

import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

PORTS_TO_TRY = 5


def ask(port: int, command: str) -> str:
    words = ["redis-cli", "-p", str(port), *command.split()]
    return subprocess.run(words, capture_output=True, text=True, check=False).stdout


def await_start(server: subprocess.Popen[bytes], port: int) -> bool:
    """Waits until this very server answers on the port. Returns False if it has exited."""
    while f"process_id:{server.pid}" not in ask(port, "INFO server").split():
        if server.poll() is not None:
            return False
        time.sleep(0.05)
    return True


@contextmanager
def running(folder: Path) -> Iterator[int]:
    """Starts an empty server, and yields its port."""
    # A port that was free may be taken before the server listens on it.
    for _ in range(PORTS_TO_TRY):
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
        with subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL) as server:
            try:
                if await_start(server, port):
                    yield port
                    return
            finally:
                server.kill()
    raise subprocess.CalledProcessError(server.returncode, command)
