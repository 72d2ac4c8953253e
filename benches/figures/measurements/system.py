"""Scratch directories, the page cache and child processes."""

import argparse
import ctypes
import os
import signal
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

MIB = 1 << 20

_PR_SET_PDEATHSIG = 1
_LIBC = ctypes.CDLL(None)


@contextmanager
def scratch(options: argparse.Namespace) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix=f"caudal-{options.measurement}-", dir=options.dir) as directory:
        yield Path(directory).absolute()


def files(directory: Path) -> Iterator[Path]:
    for parent, _, names in os.walk(directory):
        yield from (Path(parent, name) for name in names)


def evict(directory: Path) -> None:
    """Writes back dirty pages, and drops the files from the page cache."""
    os.sync()
    for path in files(directory):
        with path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def die_with_parent() -> None:
    """For `preexec_fn`: the child is killed when the thread that started it exits."""
    _LIBC.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
