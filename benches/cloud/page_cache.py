"""Writes back a broker's files, and drops them from the page cache."""

import ctypes
import os
from contextlib import suppress
from pathlib import Path

from benches.cloud.models import LIBC, check

PROCESS_MADVISE, MADV_PAGEOUT = 440, 21


def write_back(directory: Path) -> None:
    """Syncs the directory's file system, and no other."""
    descriptor = os.open(directory, os.O_RDONLY)
    try:
        check(LIBC.syncfs(descriptor), f"sync {directory}")
    finally:
        os.close(descriptor)


def evict(directory: Path, pid: int) -> None:
    """Does what a shortage of memory would do, without the knowledge of the broker `pid`."""
    write_back(directory)
    # The advice below skips pages that are mapped.
    _page_out_maps(directory, pid)
    for parent, _, names in os.walk(directory):
        for name in names:
            # Retention may delete a file meanwhile.
            with suppress(FileNotFoundError), open(os.path.join(parent, name), "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _page_out_maps(directory: Path, pid: int) -> None:
    process = os.pidfd_open(pid)
    try:
        for mapping in Path(f"/proc/{pid}/maps").read_text().splitlines():
            if f" {directory}/" in mapping:
                start, end = (int(address, 16) for address in mapping.split()[0].split("-"))
                extent = (ctypes.c_size_t * 2)(start, end - start)
                # It fails if the broker has unmapped the file meanwhile. The rows check that their reads reach the disk.
                LIBC.syscall(PROCESS_MADVISE, process, extent, ctypes.c_size_t(1), MADV_PAGEOUT, 0)
    finally:
        os.close(process)
