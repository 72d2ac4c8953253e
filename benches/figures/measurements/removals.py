"""The latency of writes to one topic while the records of another one are removed.

One broker. For each method it writes 200 records a second to one topic: first while nothing else happens, then while the records
of another topic, which it has filled in between, are removed. Prints one line of JSON for each method, with both latencies.
"""

import argparse
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from testbed import Broken

from .arguments import add_caudal, add_count
from .brokers import Cluster, running
from .results import Report, report
from .system import MIB, files

METHODS = ("retention", "trim", "delete")
RECORD_BYTES = 1024
# Retention leaves the newest segments.
LEFT_BYTES_MAX = 512 * MIB


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    parser.add_argument("--gb", type=float, default=10, help="how much is removed (default: 10)")
    parser.add_argument("--by", action="append", choices=METHODS, help="may be repeated (default: all)")
    add_count(parser, "--seconds", 14, "duration of the writes before and during the removal")
    # A disk is slow for a while after many writes, which would look like a cost of the removal.
    add_count(parser, "--settle-seconds", 20, "time between filling the topic and the removal")


def used_bytes(directory: str | Path) -> int:
    used = 0
    for path in files(directory):
        with suppress(FileNotFoundError):
            used += path.stat().st_size
    return used


def measure(cluster: Cluster, method: str, options: argparse.Namespace) -> Report:
    records, data = int(options.gb * 1e9) // RECORD_BYTES, cluster.brokers[0].data
    removal = {
        "retention": ("alter", method, "--set", "retention.bytes=1MiB"),
        "trim": ("trim", method, "--before-offset", str(records), "--yes"),
        "delete": ("delete", method, "--yes"),
    }[method]
    cluster.must("topic", "create", method, "-p", "1")
    before = cluster.light_writes("other", options.seconds)
    limit = used_bytes(data) + LEFT_BYTES_MAX
    cluster.fill(method, records)
    cluster.light_writes("other", options.settle_seconds)
    with ThreadPoolExecutor(1) as pool:
        during = pool.submit(cluster.light_writes, "other", options.seconds)
        time.sleep(1)
        since = time.monotonic()
        cluster.must("topic", *removal)
        # Twice: a walk misses a directory that is renamed meanwhile.
        while used_bytes(data) > limit or used_bytes(data) > limit:
            if during.done():
                raise Broken(f"the removal takes longer than the {options.seconds} s of writes: raise --seconds")
            time.sleep(0.1)
        took = round(time.monotonic() - since, 1)
    return {"by": method, "gb": options.gb, "removal_seconds": took, "before_us": before, "during_us": during.result()}


def run(options: argparse.Namespace) -> None:
    with running(options, options.caudal, 1) as cluster:
        cluster.must("topic", "create", "other", "-p", "1")
        for method in options.by or METHODS:
            report(measure(cluster, method, options))
