"""The memory and CPU time of brokers without clients.

Watches them three times while they are empty, and three times with a topic that has a replica of each partition on every broker.
Prints a line of JSON for each state, with the median, the minimum and the maximum: the CPU time of all brokers together, and the
RssAnon of the largest.
"""

import argparse
import os
import time

from .arguments import add_caudal, add_count
from .brokers import Cluster, running
from .results import Report, report, spread

WINDOWS = 3


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    add_count(parser, "--brokers", 1, "brokers")
    add_count(parser, "--partitions", 1000, "partitions")
    add_count(parser, "--settle-seconds", 45, "time for leaders to reach their preferred brokers")
    add_count(parser, "--seconds", 10, "duration of each window")


def watch(cluster: Cluster, options: argparse.Namespace) -> Report:
    os.sync()
    time.sleep(options.settle_seconds)
    cpu, memory = [], []
    for _ in range(WINDOWS):
        cpu.append(100 * cluster.busy_cores(options.seconds))
        memory.append(max(broker.memory_kib() for broker in cluster.brokers) * 1024 / 1e6)
    return {"percent_of_a_core": spread(cpu), "rss_anon_mb": spread(memory)}


def run(options: argparse.Namespace) -> None:
    with running(options, options.caudal, options.brokers) as cluster:
        report({"partitions": 0, **watch(cluster, options)})
        cluster.must("--timeout", "120s", "topic", "create", "many", "-p", str(options.partitions), "-r", str(options.brokers))
        report({"partitions": options.partitions, **watch(cluster, options)})
