"""How fast a new replica catches up, and how that affects producers.

Four brokers. The topic `cold` has --gib on three of them and is dropped from the page cache; then one replica moves to the
fourth broker. Before, during and after the move, `caudal bench latency` writes 1,000 records of 1 KiB a second to the topic
`tail`, which has replicas on every broker.

Prints one line of JSON: seconds and MiB/s of the move; CPU time per GiB of the sending and the receiving broker; the most memory
that either had (RssAnon); microseconds from the intended send time to the reader, as medians of two-second windows; and the
floor: the time to read the same bytes from the disk and write them again, synced every 8 MiB.
"""

import argparse
import os
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from .arguments import add_caudal, add_count, add_settings
from .brokers import Cluster, running
from .results import Report, report
from .system import MIB, evict, scratch

PERCENTILES = ("p50", "p99", "max")


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    parser.add_argument("--gib", type=float, default=2, help="size of the replica (default: 2)")
    add_count(parser, "--windows", 4, "two-second windows before and after the move")
    add_settings(parser)


def floor(directory: Path, gib: float) -> float:
    """Seconds to read this much from the disk and write it again."""
    source, target, block = directory / "source", directory / "target", os.urandom(MIB)
    with source.open("wb") as file:
        for _ in range(int(gib * 1024)):
            file.write(block)
    evict(directory)
    since, written = time.monotonic(), 0
    with source.open("rb", buffering=0) as reader, target.open("wb", buffering=0) as writer:
        while piece := reader.read(MIB):
            writer.write(piece)
            written += len(piece)
            if written % (8 * MIB) == 0:
                os.fdatasync(writer.fileno())
    return time.monotonic() - since


def window(cluster: Cluster) -> Any:
    return cluster.json("bench", "latency", "--topic", "tail", "--duration", "2s")["latency_us"]


def summary(windows: list[Any]) -> Report:
    return {**{name: round(statistics.median(one[name] for one in windows)) for name in PERCENTILES}, "windows": len(windows)}


def cold_partition(cluster: Cluster) -> Any:
    return cluster.json("cluster", "partitions", "cold")["partitions"][0]


def moved_at(cluster: Cluster, voters: set[int]) -> float:
    while {replica["node_id"] for replica in cold_partition(cluster)["replicas"] if replica["voter"]} != voters:
        time.sleep(0.25)
    return time.monotonic()


def measure(cluster: Cluster, pool: ThreadPoolExecutor, gib: float, windows: int) -> Report:
    nodes = {broker.node: broker for broker in cluster.brokers}
    # Releases before 0.4.0 have no balancer, and reject this.
    cluster.run("cluster", "balancer", "set", "--mode", "manual", "--yes")
    cluster.must("topic", "create", "cold", "-p", "1", "-r", "3", "-c", "segment.bytes=134217728")
    cluster.must("topic", "create", "tail", "-p", "4", "-r", "3")
    cluster.fill("cold", int(gib * MIB))
    cluster.wait_until_well()
    partition = cold_partition(cluster)
    leader, holders = partition["leader_node"], {replica["node_id"] for replica in partition["replicas"]}
    new = next(node for node in nodes if node not in holders)
    to, pair = [leader, min(holders - {leader}), new], {"feeds": nodes[leader], "fed": nodes[new]}
    for broker in cluster.brokers:
        evict(broker.data)
    before = [window(cluster) for _ in range(windows)]
    cpu, since = {role: broker.cpu_seconds() for role, broker in pair.items()}, time.monotonic()
    cluster.must("cluster", "move", "cold:0", "--to", ",".join(map(str, to)), "--yes")
    moved = pool.submit(moved_at, cluster, set(to))
    during: list[Any] = []
    memory = 0
    while not during or not moved.done():
        during.append(window(cluster))
        memory = max(memory, *(broker.memory_mib() for broker in pair.values()))
    took = moved.result() - since
    cpu = {role: round((broker.cpu_seconds() - cpu[role]) / gib, 2) for role, broker in pair.items()}
    cluster.wait_until_well()
    after = [window(cluster) for _ in range(windows)]
    return {
        "seconds": round(took, 1),
        "mib_per_second": round(gib * 1024 / took),
        "processor_seconds_per_gib": cpu,
        "rss_anon_mib": memory,
        "latency_us": {"before": summary(before), "during": summary(during), "after": summary(after)},
    }


def run(options: argparse.Namespace) -> None:
    with scratch(options) as directory:
        floor_seconds = floor(directory, options.gib)
    # The pool outlives the brokers, so that its task fails instead of waiting for an interrupted move.
    with ThreadPoolExecutor(1) as pool, running(options, options.caudal, 4, options.set) as cluster:
        report({**measure(cluster, pool, options.gib, options.windows), "floor_seconds": round(floor_seconds, 1)})
