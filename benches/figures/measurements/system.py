"""Scratch directories and the page cache."""

import argparse
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

MIB = 1 << 20


@contextmanager
def scratch(options: argparse.Namespace) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix=f"caudal-{options.measurement}-", dir=options.dir) as directory:
        yield Path(directory).absolute()


def files(directory: str | Path) -> Iterator[Path]:
    for parent, _, names in os.walk(directory):
        yield from (Path(parent, name) for name in names)


def evict(directory: str | Path) -> None:
    """Writes back dirty pages, and drops the files from the page cache."""
    os.sync()
    for path in files(directory):
        with path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
