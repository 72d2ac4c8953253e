"""How long a broker with large logs takes to become ready.

One broker with --gib in one partition restarts after a graceful shutdown, and after `kill -9` during 50,000 writes a second. Prints
one line of JSON, with the median, the minimum and the maximum.
"""

import argparse
import subprocess
import time

from .arguments import add_caudal, add_count
from .brokers import Cluster, running, start_seconds
from .results import report, spread
from .system import MIB


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    parser.add_argument("--gib", type=float, default=4, help="size of the log (default: 4)")
    add_count(parser, "--repeats", 5, "restarts of each kind")


def kill_under_load(cluster: Cluster) -> None:
    load = ("--topic", "full", "--rate", "50000/s", "--records", "100000", "--no-verify")
    with cluster.caudal("bench", "produce", *load, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as producer:
        time.sleep(1)
        cluster.brokers[0].kill()
        producer.kill()


def run(options: argparse.Namespace) -> None:
    stopped, killed = [], []
    with running(options, options.caudal, 1) as cluster:
        [broker] = cluster.brokers
        cluster.must("topic", "create", "full", "-p", "1")
        cluster.fill("full", int(options.gib * MIB))
        for _ in range(options.repeats):
            broker.stop()
            stopped.append(start_seconds(broker))
            kill_under_load(cluster)
            killed.append(start_seconds(broker))
    report({"gib": options.gib, "start_seconds": spread(stopped), "start_after_kill_seconds": spread(killed)})
