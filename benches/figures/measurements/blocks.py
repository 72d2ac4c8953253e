"""The time of a synced append, by the kind of disk blocks that it goes into. No broker takes part.

  fresh    space reserved by `fallocate`, as in a segment
  cached   blocks that were written before, and are still in the page cache
  cold     blocks that were written before, and have left the page cache
  zeroed   as cached, including the time to write and sync zeros over them first

Prints one line of JSON for each size: the mean microseconds of an append, as the median, minimum and maximum of the repeats.
"""

import argparse
import os
import tempfile
import time

from .arguments import add_count
from .results import report, spread
from .system import MIB

# Frames do not end where pages do.
FRAME_HEADER = 72
APPENDS_BY_SIZE = {1 << 10: 1000, 16 << 10: 600, 64 << 10: 400, MIB: 96}
KINDS = ("fresh", "cached", "cold", "zeroed")


def add_options(parser: argparse.ArgumentParser) -> None:
    add_count(parser, "--repeats", 7, "repeats of each size and kind")


def write_zeros(file: int, length: int) -> None:
    zeros = bytes(64 << 10)
    for position in range(0, length, len(zeros)):
        os.pwrite(file, zeros, position)
    os.fdatasync(file)


def microseconds(file: int, kind: str, size: int) -> int:
    frame, appends = os.urandom(size + FRAME_HEADER), APPENDS_BY_SIZE[size]
    length = len(frame) * appends
    os.posix_fallocate(file, 0, length)
    os.fsync(file)
    if kind != "fresh":
        write_zeros(file, length)
    if kind == "cold":
        os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
    since = time.perf_counter()
    if kind == "zeroed":
        write_zeros(file, length)
    for position in range(0, length, len(frame)):
        os.pwrite(file, frame, position)
        os.fdatasync(file)
    return round((time.perf_counter() - since) * 1e6 / appends)


def run(options: argparse.Namespace) -> None:
    for size in APPENDS_BY_SIZE:
        took: dict[str, list[int]] = {kind: [] for kind in KINDS}
        for kind in KINDS * options.repeats:
            with tempfile.NamedTemporaryFile(prefix="caudal-blocks-", dir=options.dir) as file:
                took[kind].append(microseconds(file.fileno(), kind, size))
        report({"bytes": size, **{kind: spread(times) for kind, times in took.items()}})
