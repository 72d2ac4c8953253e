"""Measures tiered storage on MinIO, behind a proxy that adds 30 ms to each request. Needs minio in PATH, and prints lines of JSON.

  first-record  the time of `caudal consume -n 1` after a restart, by offset and by timestamp, in a partition of 10,000 objects
  consumer      the throughput of one consumer whose records are only in the bucket
  producer      p99 at 20 MB/s: untiered, with uploads, and with a hanging bucket
  replace       what a broker with an empty data directory holds of 5 GiB once it is in sync
  history       startup time and idle memory with 100 and 100,000 objects in 100 partitions; then the recovery from a total loss

The brokers, the client, the proxy and MinIO share the machine.
"""

import argparse
import json
import math
import shutil
import statistics
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from testbed import PATIENCE, Broken, Cluster, lifeline, tiered
from tests.faults.mixed_load import wait_for_probe

DELAY = 0.030
DEFAULT_INTERVAL = "remote.upload_interval=5m"
# Each write seals a segment, which is uploaded at once.
TINY_OBJECTS = (*tiered.MINIMAL_LOCAL_RETENTION, "-c", "local.retention.bytes=0", "-c", "segment.ms=1")

Result = dict[str, object]


@dataclass(frozen=True)
class Size:
    # The limit on creating many objects. The results say how many there were.
    fill_seconds: float
    mib: int
    produce_seconds: int
    repeats: int


SIZES = {"full": Size(math.inf, 5120, 30, 7), "quick": Size(25, 512, 6, 3), "smoke": Size(4, 16, 1, 1)}


def milliseconds(work: Callable[[], object]) -> float:
    began = time.monotonic()
    work()
    return round((time.monotonic() - began) * 1000, 1)


def restart(cluster: Cluster) -> float:
    """Empties the cache, and returns the startup time in ms."""
    cluster.stop()
    return milliseconds(cluster.start)


def objects(site: tiered.Site) -> int:
    return sum(not path.endswith((".json", "claim")) for path in site.gateway.written.copy())


def fill_objects(site: tiered.Site, cluster: Cluster, count: int, seconds: float) -> None:
    deadline = time.monotonic() + seconds
    load = ("bench", "produce", "--topic", "t", "--size", "100", "--rate", "500/s", "--in-flight", "1", "--duration", "1d", "--no-verify")
    with cluster.caudal(*load, stdout=subprocess.DEVNULL) as producer:
        try:
            while objects(site) < count and time.monotonic() < deadline:
                if producer.poll() is not None:
                    raise Broken(f"the producer exited:\n{cluster.tail()}")
                time.sleep(1)
        finally:
            producer.kill()
    tiered.wait_for(cluster, "t", "local_start")


def fill_bytes(cluster: Cluster, mib: int, *options: str) -> None:
    cluster.patience = PATIENCE + mib / 5
    cluster.must("topic", "create", "t", "-p", "1", *options)
    cluster.must("bench", "produce", "--topic", "t", "--size", "1KiB", "--records", str(mib * 1024), "--no-verify")
    tiered.wait_for(cluster, "t", "remote_end")


def first_record(site: tiered.Site, size: Size) -> Result:
    cluster = site.start(1)
    cluster.must("topic", "create", "t", "-p", "1", *TINY_OBJECTS)
    fill_objects(site, cluster, 10_000, size.fill_seconds)
    cluster.brokers[0].settings.append(DEFAULT_INTERVAL)
    read, end = partial(cluster.must, "consume", "t", "-n", "1", "-f", "%d", "-o"), tiered.partitions(cluster, "t")[0]["high_watermark"]
    offsets = [str(end * number // size.repeats) for number in range(size.repeats)]
    starts = {"by_offset_ms": offsets, "by_timestamp_ms": [f"@{read(offset).decode()}" for offset in offsets]}
    site.gateway.delay = DELAY

    def cold(start: str) -> float:
        restart(cluster)
        return milliseconds(partial(read, start))

    return {"objects": objects(site), **{name: [cold(start) for start in them] for name, them in starts.items()}}


def consumer(site: tiered.Site, size: Size) -> Result:
    cluster, rates = site.start(1, "remote.upload_interval=2s"), []
    fill_bytes(cluster, size.mib, *tiered.MINIMAL_LOCAL_RETENTION)
    tiered.wait_for(cluster, "t", "local_start")
    site.gateway.delay = DELAY
    for _ in range(size.repeats):
        restart(cluster)
        run = cluster.json("bench", "consume", "--topic", "t", "--no-verify")
        rates.append(round(run["bytes"] / run["seconds"] / 1e6, 1))
    return {"mib": size.mib, "objects": objects(site), "mb_per_second": rates}


def producer(site: tiered.Site, size: Size) -> Result:
    cluster, site.gateway.delay = site.start(1, DEFAULT_INTERVAL), DELAY
    result: Result = {}
    for name in ("untiered", "uploading", "hanging"):
        cluster.must("topic", "create", name, "-p", "1", *(() if name == "untiered" else tiered.TIERED))
        site.gateway.state = "hanging" if name == "hanging" else "up"
        load = ("--size", "1000", "--rate", "20k/s", "--duration", f"{size.produce_seconds}s", "--no-verify")
        run = cluster.json("bench", "produce", "--topic", name, *load)
        result[name] = {"p99_us": run["latency_us"]["p99"], "mb_per_second": round(run["bytes"] / run["seconds"] / 1e6, 1)}
    return {**result, "objects": objects(site)}


def replace(site: tiered.Site, size: Size) -> Result:
    cluster, segment = site.start(3, "remote.upload_interval=2s"), max(1, size.mib // 40) << 20
    fill_bytes(cluster, size.mib, "-r", "3", *tiered.TIERED, "-c", f"segment.bytes={segment}", "-c", f"local.retention.bytes={2 * segment}")
    # Local retention runs once a second.
    time.sleep(2)
    broker = cluster.brokers[0]
    broker.kill()
    shutil.rmtree(broker.data)
    took = milliseconds(broker.start) + milliseconds(partial(wait_for_probe, cluster, broker))
    copied = tiered.partitions(broker, "t")[0]["bytes"]
    return {"mib": size.mib, "replica_bytes": copied, "local_retention_and_two_segments": 4 * segment, "ms": round(took)}


def history(site: tiered.Site, size: Size) -> Result:
    cluster = site.start(1)
    [broker] = cluster.brokers

    def startup() -> Result:
        broker.settings.append(DEFAULT_INTERVAL)
        site.gateway.delay = DELAY
        took = statistics.median(restart(cluster) for _ in range(size.repeats))
        time.sleep(2)
        broker.settings.pop()
        site.gateway.delay = 0
        return {"objects": objects(site), "startup_ms": took, "idle_kib": broker.memory_kib()}

    cluster.must("topic", "create", "t", "-p", "100", *TINY_OBJECTS)
    cluster.must("produce", "t", "-f", r"%p %v\n", stdin=b"".join(b"%d first\n" % partition for partition in range(100)))
    tiered.wait_for(cluster, "t", "local_start")
    short = startup()
    restart(cluster)
    fill_objects(site, cluster, 100_000, size.fill_seconds)
    long = startup()
    tiered.destroy(cluster)
    site.gateway.delay, began = DELAY, time.monotonic()
    new = site.start(3, DEFAULT_INTERVAL)
    tiered.recover(new, "t")
    if new.must("consume", "t", "-o", "0:1") != b"first\n" * 100:
        raise Broken("the recovered partitions lack their first records")
    return {"short": short, "long": long, "readable_after_total_loss_seconds": round(time.monotonic() - began, 1)}


def main() -> None:
    measures = {it.__name__.replace("_", "-"): it for it in (first_record, consumer, producer, replace, history)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("caudal")
    parser.add_argument("--size", choices=SIZES, default="full", help="quick and smoke use fewer objects and bytes")
    parser.add_argument("--only", choices=measures, nargs="+", default=list(measures))
    arguments = parser.parse_args()
    for name in arguments.only:
        with tiered.open_site(arguments.caudal) as site:
            print(json.dumps({"measure": name, **measures[name](site, SIZES[arguments.size])}), flush=True)


if __name__ == "__main__":
    lifeline.main(main)
