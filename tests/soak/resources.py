"""Samples the memory, file descriptors and disk space of processes, and decides whether they have levelled off."""

import contextlib
import os
import statistics
import threading
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.soak.site import CACHE_MIB

# In the last quarter of its samples, the median of a series may exceed the first half's peak by a tenth, plus this much.
SLACK = {"MiB of memory": 6, "descriptors": 10, "MiB on disk": 8}
CACHED = "MiB of remote cache"
INTERVAL = 5


def disk_mib(directory):
    blocks = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                blocks += os.stat(os.path.join(parent, name)).st_blocks
    return blocks / 2048


def memory_mib(pid):
    return next(int(line.split()[1]) for line in Path(f"/proc/{pid}/status").read_text().splitlines() if line.startswith("RssAnon")) / 1024


def peak(samples):
    """The 90th percentile, so that one burst does not excuse later growth."""
    return sorted(samples)[len(samples) * 9 // 10]


def has_levelled_off(samples, unit):
    if unit == CACHED:
        return max(samples) <= CACHE_MIB
    quarter = len(samples) // 4
    return statistics.median(samples[-quarter:]) <= 1.1 * peak(samples[: 2 * quarter]) + SLACK[unit]


class Resources:
    """A restart would hide a leak, so `processes` and the owners of `directories`, both by name, must not be killed any more.

    The load takes most of an hour to fill a remote cache. It is therefore checked against its limit, and the rest of the memory must
    level off. `caches` has, by name of the process, a function that returns the cache's size in MiB, or None without a response.
    """

    def __init__(self, processes, directories, caches):
        self.processes, self.directories, self.caches = processes, directories, caches
        self.series, self.stopping = defaultdict(list), threading.Event()
        self.sampler = ThreadPoolExecutor(1).submit(self._run)

    def _run(self):
        while not self.stopping.wait(INTERVAL):
            for name, process in self.processes.items():
                cached = self.caches[name]() if name in self.caches else 0
                if cached is None:
                    continue
                if name in self.caches:
                    self.series[name, CACHED].append(cached)
                self.series[name, "MiB of memory"].append(memory_mib(process.pid) - cached)
                self.series[name, "descriptors"].append(len(os.listdir(f"/proc/{process.pid}/fd")))
            for name, directory in self.directories.items():
                self.series[name, "MiB on disk"].append(disk_mib(directory))

    def close(self):
        self.stopping.set()
        self.sampler.result()

    def report(self):
        for (name, unit), samples in self.series.items():
            eighths = (samples[len(samples) * at // 8 : len(samples) * (at + 1) // 8] for at in range(8))
            print(f"{name}, {unit}:", *(f"{statistics.median(part):.0f}" for part in eighths if part), flush=True)

    def violations(self):
        yield from (f"{name}: never reported its cache" for name in self.caches if (name, CACHED) not in self.series)
        for (name, unit), samples in self.series.items():
            if not has_levelled_off(samples, unit):
                yield f"{name}: still growing: {samples[0]:.0f} {unit} at first, and {samples[-1]:.0f} at the end"
            leak = 4 * (peak(samples) + SLACK.get(unit, CACHE_MIB)) / len(samples)
            if has_levelled_off([sample + leak * at for at, sample in enumerate(samples)], unit):
                yield f"{name}: the check of {unit} does not notice a planted leak"
