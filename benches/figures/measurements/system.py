"""Scratch directories."""

import argparse
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

MIB = 1 << 20


@contextmanager
def scratch(options: argparse.Namespace) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix=f"caudal-{options.measurement}-", dir=options.dir) as directory:
        yield Path(directory).absolute()
