#!/usr/bin/env python3
"""How long writes to one topic take while the records of another one are removed.

usage: removals.py CAUDAL [--gb N] [--by retention|trim|delete]... [--seconds S] [--dir FOLDER]

One broker. For each way it writes 200 records a second to one topic: first while nothing else happens, then while the records of
another topic go that it has filled in between. Prints one line of JSON for each way, with the latencies of both parts.
"""

import argparse
import contextlib
import json
import os
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tests", "faults"))

import clients
import lifeline
from cluster import in_folder

RECORD_BYTES = 1024
# Retention leaves the newest segments.
LEFT_BYTES_MAX = 512 << 20
# A disk is slow for a while after many writes, which would look like a cost of the removal.
SETTLE_SECONDS = 20


def commands(records):
    return {
        "retention": ("alter", "retention", "--set", "retention.bytes=1MiB"),
        "trim": ("trim", "trim", "--before-offset", str(records), "--yes"),
        "delete": ("delete", "delete", "--yes"),
    }


def used_bytes(folder):
    used = 0
    for parent, _, names in os.walk(folder):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                used += os.path.getsize(os.path.join(parent, name))
    return used


def latencies(cluster, seconds):
    asked = ("--topic", "other", "--rate", "200/s", "--duration", f"{seconds}s", "--no-verify")
    return cluster.json("bench", "produce", *asked)["latency_us"]


def measure(cluster, way, gb, seconds):
    records, data = int(gb * 1e9) // RECORD_BYTES, cluster.brokers[0].data
    cluster.must("topic", "create", way, "-p", "1")
    before = latencies(cluster, seconds)
    most = used_bytes(data) + LEFT_BYTES_MAX
    cluster.must("bench", "produce", "--topic", way, "--records", str(records), "--no-verify")
    latencies(cluster, SETTLE_SECONDS)
    with ThreadPoolExecutor(1) as pool:
        during = pool.submit(latencies, cluster, seconds)
        time.sleep(1)
        since = time.monotonic()
        cluster.must("topic", *commands(records)[way])
        # Twice: a walk misses a folder that is renamed meanwhile.
        while used_bytes(data) > most or used_bytes(data) > most:
            if during.done():
                raise clients.Broken(f"the removal takes longer than the {seconds} s of writes: raise --seconds")
            time.sleep(0.1)
        took = round(time.monotonic() - since, 1)
    return {"by": way, "gb": gb, "removal_seconds": took, "before_us": before, "during_us": during.result()}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("caudal")
    parser.add_argument("--gb", type=float, default=10)
    parser.add_argument("--by", action="append", choices=commands(0))
    parser.add_argument("--seconds", type=int, default=14)
    parser.add_argument("--dir")
    asked = parser.parse_args()
    clients.PATIENCE = 600
    with (
        tempfile.TemporaryDirectory(prefix="caudal-removals-", dir=asked.dir) as folder,
        contextlib.closing(in_folder(os.path.abspath(asked.caudal), folder, 1)) as cluster,
    ):
        cluster.start()
        cluster.must("topic", "create", "other", "-p", "1")
        for way in asked.by or commands(0):
            print(json.dumps(measure(cluster, way, asked.gb, asked.seconds)), flush=True)


if __name__ == "__main__":
    lifeline.main(main)
