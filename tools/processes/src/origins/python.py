"""Tells which line of the user's code has sent a request. `inquiry.rs` reads the notes.

A thread that waits for its reply is looked at when `test` asks. A task of asyncio has no
thread of its own, so its writes are noted as they happen. Other writes are noted too, so
that none has the line of an earlier one.
"""

from __future__ import annotations

import _thread
import asyncio
import contextlib
import contextvars
import functools
import glob
import importlib.machinery
import importlib.util
import os
import site
import socket
import sys
import threading
import traceback
from collections.abc import Callable
from types import FrameType
from typing import Any

FOLDER = os.path.dirname(os.path.realpath(__file__))
STANDARD = os.path.dirname(os.__file__) + "/"
# The most bytes of bytecode between where an `await` runs and where it is suspended.
# The distance depends on the version of Python, but the next `await` is farther away.
SAME_AWAIT = 6
# The own frame that has created the present task, and the instruction that it was at.
creator: contextvars.ContextVar[tuple[FrameType, int] | None]
creator = contextvars.ContextVar("creator", default=None)


@functools.lru_cache(None)
def installed(root: str) -> set[str]:
    """The files that `pip install --target` has put into a directory."""
    files: set[str] = set()
    for record in glob.glob(glob.escape(root) + "/*.dist-info/RECORD"):
        with open(record, errors="replace") as lines:
            files.update(f"{root}/{line.split(',')[0]}" for line in lines)
    return files


@functools.lru_cache(None)
def is_library(name: str) -> bool:
    """Whether a file is part of Python, or has been installed."""
    file = os.path.abspath(name)
    is_python = file.startswith(STANDARD) or name.startswith("<frozen ")
    is_start_script = os.path.dirname(file) == os.path.dirname(sys.executable)
    if is_python or is_start_script or "-packages/" in file or name == __file__:
        return True
    roots = [root for root in map(os.path.abspath, sys.path) if file.startswith(root)]
    return any(file in installed(root) for root in roots)


@functools.lru_cache(None)
def is_own(name: str) -> bool:
    folder = os.path.basename(os.path.dirname(os.path.abspath(name)))
    may_be_start_script = folder == "bin" and not name.endswith(".py")
    return os.path.isfile(name) and not may_be_start_script and not is_library(name)


def is_librarys_thread(frame: FrameType) -> bool:
    """False if we cannot tell, as for `python -c`, or if pip has installed the user's code."""
    files = [
        getattr(it, "__dict__", {}).get("__file__")
        for it in sys.modules.copy().values()
    ]
    knows_own_code = any(is_own(file) for file in files if isinstance(file, str))
    frames = traceback.walk_stack(frame)
    return knows_own_code and all(is_library(it.f_code.co_filename) for it, _ in frames)


def own_frame(
    frame: FrameType | None, last: FrameType | None = None
) -> FrameType | None:
    while frame and not is_own(frame.f_code.co_filename):
        frame = None if frame is last else frame.f_back
    return frame


def caller_of_task() -> FrameType | None:
    """The own frame in the present task, or one that has not gone on since it began it."""
    task = asyncio.current_task()
    first = getattr(task.get_coro(), "cr_frame", None) if task else None
    if not first:
        return None
    frame, instruction = creator.get() or (None, 0)
    is_waiting = frame and abs(frame.f_lasti - instruction) <= SAME_AWAIT
    return own_frame(sys._getframe(), first) or (frame if is_waiting else None)


def note(subject: str, frame: FrameType | None, is_background: bool) -> None:
    origin = "library" if is_background else ""
    if frame:
        origin = f"{os.path.abspath(frame.f_code.co_filename)}:{frame.f_lineno}"
    add_line(subject, origin)


def add_line(subject: str, origin: str) -> None:
    with open(f"{FOLDER}/{os.getpid()}.notes", "a", errors="replace") as notes:
        notes.write(f"{subject}\t{origin}\n")


def note_writes(kind: type, name: str, address_of: Callable[[Any], Any]) -> None:
    write = getattr(kind, name)

    def noting(self: Any, *values: Any, **options: Any) -> Any:
        with contextlib.suppress(Exception):
            subject = f"port {address_of(self)[1]}"
            try:
                note(subject, caller_of_task(), bool(creator.get()))
            except RuntimeError:
                # This thread has no event loop.
                add_line(subject, "thread")
        return write(self, *values, **options)

    setattr(kind, name, noting)


def note_creators(kind: type, name: str) -> None:
    create = getattr(kind, name)

    def noting(*values: Any, **options: Any) -> Any:
        context = contextvars.copy_context()
        with contextlib.suppress(RuntimeError):
            if frame := caller_of_task():
                context.run(creator.set, (frame, frame.f_lasti))
        return context.run(create, *values, **options)

    setattr(kind, name, noting)


def answer(questions: int, main: int) -> None:
    while subject := os.read(questions, 100).decode():
        threads = {thread.native_id: thread.ident for thread in threading.enumerate()}
        threads[os.getpid()] = main
        frame = sys._current_frames().get(threads.get(int(subject.split()[1])) or 0)
        own = own_frame(frame)
        note(subject, own, bool(frame and not own and is_librarys_thread(frame)))


def listen(start: Callable[..., int] = _thread.start_new_thread) -> None:
    with contextlib.suppress(OSError):
        pipe = f"{FOLDER}/{os.getpid()}.questions"
        with contextlib.suppress(FileExistsError):
            os.mkfifo(pipe)
        start(answer, (os.open(pipe, os.O_RDWR), _thread.get_ident()))
        note("", None, False)


def restore_user_site() -> None:
    """Puts the user's own site directory where ours has taken its place."""
    ours = site.getusersitepackages()
    base = os.environ.get("LEASEHOLD_USER_BASE") or os.path.expanduser("~/.local")
    if ours in sys.path:
        theirs = ours.replace(site.getuserbase(), base)
        sys.path[sys.path.index(ours)] = theirs
        site.addsitedir(theirs)


def load_hidden_module() -> None:
    """Runs the user's own `sitecustomize` or `usercustomize`, which this file hides."""
    path = [it for it in sys.path if not os.path.realpath(it).startswith(FOLDER)]
    spec = importlib.machinery.PathFinder.find_spec(__name__, path)
    if spec and spec.loader:
        sys.modules[__name__] = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(sys.modules[__name__])


listen()
os.register_at_fork(after_in_child=listen)
for method in "send", "sendall", "sendmsg":
    note_writes(socket.socket, method, socket.socket.getsockname)
for method in "write", "writelines":
    note_writes(asyncio.StreamWriter, method, lambda it: it.get_extra_info("sockname"))
note_creators(asyncio.BaseEventLoop, "create_task")
restore_user_site()
load_hidden_module()
