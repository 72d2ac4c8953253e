"""How long it takes to create many topics in one request, and to restart a broker that has them.

Each repeat uses three new brokers, and topics with three replicas. One broker restarts after a graceful shutdown, and after
`kill -9`. Prints one line of JSON, with the median, the minimum and the maximum.
"""

import argparse
import os
import time

from .arguments import add_caudal, add_count
from .brokers import running, start_seconds
from .results import report, spread


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    add_count(parser, "--topics", 1000, "topics")
    add_count(parser, "--repeats", 5, "repeats")


def run(options: argparse.Namespace) -> None:
    names = [f"topic-{number}" for number in range(options.topics)]
    created, stopped, killed = [], [], []
    for repeat in range(options.repeats):
        with running(options, options.caudal, 3) as cluster:
            os.sync()
            since = time.monotonic()
            cluster.must("--timeout", "120s", "topic", "create", "-r", "3", *names)
            created.append(time.monotonic() - since)
            # In rotation, because one of them is the controller.
            broker = cluster.brokers[repeat % 3]
            broker.stop()
            stopped.append(start_seconds(broker))
            broker.kill()
            killed.append(start_seconds(broker))
    report({"create_seconds": spread(created), "start_seconds": spread(stopped), "start_after_kill_seconds": spread(killed)})
