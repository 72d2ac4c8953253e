"""How filling a fourth broker affects producers at half of the peak load.

A topic of 24 partitions with three replicas is created on three of four brokers; retention keeps each partition near --mib.
`caudal bench produce` finds the peak rate of synced records of 1 KiB, and then writes at half of it, in windows of four seconds:
before, during and after `caudal cluster rebalance`, or with --automatic the moves of the balancer.

Prints one line of JSON: the rates in records per second; the seconds and MiB of the rebalance; and for each phase the p99 of
acknowledgements in microseconds, as the median, the minimum and the maximum of its windows. The goal is a `p99_ratio`, the median
during the rebalance divided by the median before it, of at most 2. With --automatic, `copy_ratio` is the number of these equally
large replicas that were copied, divided by a quarter of all. The goal is at most 1.2.
"""

import argparse
import statistics
from concurrent.futures import ThreadPoolExecutor
from time import monotonic
from typing import Any

from .arguments import add_caudal, add_count, add_settings
from .brokers import Cluster, running
from .results import Report, report, spread
from .system import MIB

PARTITIONS = 24


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    add_count(parser, "--mib", 48, "retention of each partition")
    add_count(parser, "--windows", 4, "windows before and after the rebalance")
    parser.add_argument("--rate", help="the rate of the rebalance, such as 100MiB (default: that of the command)")
    parser.add_argument("--automatic", action="store_true", help="let the balancer fill the broker")
    add_settings(parser)


def window(cluster: Cluster, rate: str) -> Any:
    return cluster.json("bench", "produce", "--topic", "load", "--rate", rate, "--duration", "4s", "--no-verify")


def rebalance(cluster: Cluster, rate: str | None) -> Report:
    since = monotonic()
    plan = cluster.json("cluster", "rebalance", "--yes", *(("--rate", rate) if rate else ()))
    return {"seconds": round(monotonic() - since, 1), "planned_mib": plan["nodes"][3]["after"]["bytes"] // MIB}


def replicas(cluster: Cluster) -> set[tuple[int, int]]:
    partitions = cluster.json("cluster", "partitions", "load")["partitions"]
    return {(one["partition"], replica["node_id"]) for one in partitions for replica in one["replicas"]}


def is_moving(cluster: Cluster) -> bool:
    status = cluster.json("cluster", "balancer", "status")
    return bool(status["moves"] or status["queued_moves"])


def start_balancer(cluster: Cluster, rate: str | None) -> None:
    cluster.must("cluster", "balancer", "set", "--mode", "full", "--yes", *(("--rate", rate) if rate else ()))
    cluster.wait_until("the balancer starts", lambda: is_moving(cluster), 0.5)


def follow_balancer(cluster: Cluster, before: set[tuple[int, int]]) -> Report:
    since, seen = monotonic(), set(before)

    def has_finished() -> bool:
        moving = is_moving(cluster)
        seen.update(replicas(cluster))
        return not moving

    cluster.wait_until("the balancer finishes", has_finished, 1)
    return {"seconds": round(monotonic() - since, 1), "copy_ratio": round(len(seen - before) / (len(before) / 4), 2)}


def measure(cluster: Cluster, pool: ThreadPoolExecutor, options: argparse.Namespace) -> Report:
    retention = ("-c", f"retention.bytes={options.mib * MIB}", "-c", f"segment.bytes={8 * MIB}")
    cluster.must("cluster", "balancer", "set", "--mode", "manual", "--yes")
    cluster.must("cluster", "drain", "4")
    cluster.must("topic", "create", "load", "-p", str(PARTITIONS), "-r", "3", *retention)
    cluster.must("cluster", "undrain", "4")
    cluster.wait_until_well()
    cluster.fill("load", PARTITIONS * options.mib * 1024)
    peak = round(window(cluster, "max")["records_per_second"])
    half = f"{peak // 2}/s"
    cluster.wait_until_well()
    before = [window(cluster, half) for _ in range(options.windows)]
    if options.automatic:
        placed = replicas(cluster)
        start_balancer(cluster, options.rate)
        rebalancing = pool.submit(follow_balancer, cluster, placed)
    else:
        rebalancing = pool.submit(rebalance, cluster, options.rate)
    during: list[Any] = []
    while not during or not rebalancing.done():
        during.append(window(cluster, half))
    phases = {"before": before, "during": during, "after": [window(cluster, half) for _ in range(options.windows)]}
    p99 = {phase: [one["latency_us"]["p99"] for one in windows] for phase, windows in phases.items()}
    return {
        "peak_records_per_second": peak,
        "records_per_second_during": round(statistics.median(one["records_per_second"] for one in during)),
        **rebalancing.result(),
        "p99_us": {phase: spread(values) for phase, values in p99.items()},
        "p99_ratio": round(statistics.median(p99["during"]) / statistics.median(p99["before"]), 2),
    }


def run(options: argparse.Namespace) -> None:
    # The pool outlives the brokers, so that its task fails instead of waiting for an interrupted move.
    with ThreadPoolExecutor(1) as pool, running(options, options.caudal, 4, options.set) as cluster:
        report(measure(cluster, pool, options))
