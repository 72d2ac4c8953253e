"""Compiles and starts the programs that model a disk or a network."""

import ctypes
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from benches.compare.packages import output
from tests.testbed import PATIENCE, Broken

HERE = Path(__file__).resolve().parent
CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)


def check(result: int, action: str) -> None:
    """Takes the result of a function of the C library."""
    if result < 0:
        raise Broken(f"cannot {action}: {os.strerror(ctypes.get_errno())}")


def compiled(name: str, directory: Path) -> Path:
    program = directory / name
    if not program.exists():
        output("cc", "-O2", "-Wall", "-pthread", "-o", program, HERE / f"{name}.c")
    return program


def isolate_mounts() -> None:
    """Gives this process a mount namespace of its own, so that its mounts disappear with it even after `kill -9`.

    Call it before any thread starts.
    """
    check(LIBC.unshare(CLONE_NEWNS), "create a mount namespace, which the modelled disks need (run this as root)")
    output("mount", "--make-rprivate", "/")


@contextmanager
def running(program: Path, *arguments: object) -> Iterator[subprocess.Popen[str]]:
    """A model exits when its input ends. It has a session of its own, because it must outlive Ctrl-C while its users shut down."""
    command = [str(program), *map(str, arguments)]
    model = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True)
    assert model.stdin and model.stdout
    try:
        if model.stdout.readline() != "ready\n":
            raise Broken(f"{program.name} did not start, and has printed why")
        # A real device does not wait for a core.
        os.sched_setscheduler(model.pid, os.SCHED_FIFO, os.sched_param(1))
        yield model
    finally:
        model.stdin.close()
        model.wait(PATIENCE)


@contextmanager
def delayed_network(round_trip_ms: float, programs: Path) -> Iterator[None]:
    """Moves this thread, and so the processes that it starts, into a namespace whose loopback interface has a round-trip time."""
    with (
        running(compiled("delayed_loopback", programs), round_trip_ms) as model,
        open("/proc/thread-self/ns/net") as original,
        open(f"/proc/{model.pid}/ns/net") as delayed,
    ):
        check(LIBC.setns(delayed.fileno(), CLONE_NEWNET), "enter the network namespace")
        try:
            yield
        finally:
            check(LIBC.setns(original.fileno(), CLONE_NEWNET), "leave the network namespace")
