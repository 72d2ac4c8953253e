"""What the kernel says of processes and of the machine, and what the disk does without a broker."""

import contextlib
import itertools
import math
import os
import platform
import re
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from tests.testbed import lifeline

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")
SECTOR_BYTES = 512
LOOK_SECONDS = 0.1
LOOKS_MAX = 20
QUIET_CORES = 0.25
BARE_RESERVE_BYTES = 2 << 30
LEFTOVER_BYTES = 200 << 20
DELETION_STALL_SECONDS = 3


def describe(folder: Path) -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    kinds = {mount[1]: mount[2] for mount in mounts if folder.is_relative_to(mount[1])}
    linux = ".".join(platform.release().split(".")[:2])
    cores = len(os.sched_getaffinity(0))
    return f"{cores} cores of {model[1] if model else platform.machine()}, Linux {linux}, {kinds[max(kinds, key=len)]}"


def _seconds(stat: str) -> float:
    user, system = stat.rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / TICKS_PER_SECOND


def cpu_seconds(pids: Iterable[int]) -> float:
    """Reads the clocks that `clock_getcpuclockid` names. The ticks of /proc are too coarse for a light load."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def stat_seconds(files: Iterable[Path]) -> float:
    seconds = 0.0
    for file in files:
        # If a JVM has exited, the load reports why.
        with contextlib.suppress(OSError):
            seconds += _seconds(file.read_text())
    return seconds


def compiler_threads(pids: Iterable[int]) -> list[Path]:
    """The `stat` files of the JIT compilers of those that are JVMs."""
    files = []
    for pid in pids:
        for thread in Path(f"/proc/{pid}/task").iterdir():
            # A thread may end meanwhile.
            with contextlib.suppress(OSError):
                if "CompilerThre" in (thread / "comm").read_text():
                    files.append(thread / "stat")
    return files


def set_priority(threads: Iterable[Path], nice: int) -> None:
    """Takes the threads' `stat` files. Only root may raise a priority."""
    for stat in threads:
        with contextlib.suppress(OSError):
            os.setpriority(os.PRIO_PROCESS, int(stat.parent.name), nice)


def memory_bytes(pids: Iterable[int]) -> int:
    """RssAnon: the page cache does not count."""
    statuses = "".join(Path(f"/proc/{pid}/status").read_text() for pid in pids)
    return sum(1024 * int(kib) for kib in re.findall(r"RssAnon:\s*(\d+)", statuses))


class DiskCounts(NamedTuple):
    reads: float
    read_bytes: float
    writes: float
    written_bytes: float


def disk_counts(directories: Iterable[Path]) -> DiskCounts:
    """The requests that the directories' block devices have completed, for all processes. NaN if a directory has no such device."""
    totals = [0, 0, 0, 0]
    for device in {directory.stat().st_dev for directory in directories}:
        try:
            fields = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
        except OSError:
            return DiskCounts(math.nan, math.nan, math.nan, math.nan)
        counts = int(fields[0]), int(fields[2]) * SECTOR_BYTES, int(fields[4]), int(fields[6]) * SECTOR_BYTES
        totals = [total + count for total, count in zip(totals, counts)]
    return DiskCounts(*totals)


def disk_writes(folder: Path) -> tuple[float, float]:
    """The write requests and bytes of a folder's block device, or of the volumes that are mounted in it."""
    counts = disk_counts([child for child in folder.iterdir() if child.is_dir() and child.is_mount()] or [folder])
    return counts.writes, counts.written_bytes


def idle_seconds() -> float:
    """Of all cores together. Waiting for the disk counts as idle."""
    idle, waiting = map(int, Path("/proc/stat").read_text().split()[4:6])
    return (idle + waiting) / TICKS_PER_SECOND


def _busy_seconds() -> float:
    """Waiting for the disk counts as busy."""
    user, nice, system, _idle, waiting = map(int, Path("/proc/stat").read_text().split()[1:6])
    return (user + nice + system + waiting) / TICKS_PER_SECOND


def _wait_until_quiet() -> bool:
    for _ in range(LOOKS_MAX):
        before = _busy_seconds()
        time.sleep(LOOK_SECONDS)
        if _busy_seconds() - before < QUIET_CORES * LOOK_SECONDS:
            return True
    return False


def settle() -> bool:
    """Waits until the work that the last run left is done. False if the machine stays busy."""
    os.sync()
    return _wait_until_quiet()


def wait_for_deletion(directory: Path, used_before: int) -> None:
    """Servers delete files in the background, which must neither disturb the next run nor let the disk fill up."""
    least, progressed = shutil.disk_usage(directory).used, time.monotonic()
    while least > used_before + LEFTOVER_BYTES and time.monotonic() < progressed + DELETION_STALL_SECONDS:
        time.sleep(LOOK_SECONDS / 2)
        if (used := shutil.disk_usage(directory).used) < least:
            least, progressed = used, time.monotonic()


@contextlib.contextmanager
def recording(file: Path) -> Iterator[None]:
    """A profile of the whole machine, with its idle time: the client and the kernel's threads share the cores with the broker."""
    command = ["perf", "record", "--quiet", "--no-buildid", "--no-bpf-event", "-a", "-g", "-e", "cpu-clock", "-F", "1999", "-o", str(file)]
    with subprocess.Popen(command, preexec_fn=lifeline.tie) as perf:
        try:
            yield
        finally:
            perf.send_signal(signal.SIGINT)


def bare_writes(folder: Path, size: int, seconds: float) -> list[float]:
    """The seconds of each `pwrite` with its `fdatasync`, in a file whose room was taken with `fallocate`."""
    block, times = os.urandom(size), []
    with tempfile.TemporaryFile(dir=folder) as file:
        end = time.perf_counter() + seconds
        for position in itertools.count(0, size):
            if position % BARE_RESERVE_BYTES == 0:
                os.posix_fallocate(file.fileno(), position, BARE_RESERVE_BYTES)
                os.fsync(file)
            began = time.perf_counter()
            os.pwrite(file.fileno(), block, position)
            os.fdatasync(file)
            times.append(time.perf_counter() - began)
            if began > end:
                break
    return times
