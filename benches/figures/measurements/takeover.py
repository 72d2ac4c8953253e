"""How long a broker that lost its data directory takes to become ready.

Three brokers hold a topic with 100 KiB in each partition, and the 16 partitions of `__groups`. Each broker is wiped in turn.
Prints one line of JSON with the seconds from each start until `/readyz?replicas=in-sync` succeeds. The goal is at most 30.
"""

import argparse
import shutil
from contextlib import closing
from http.client import HTTPConnection
from time import monotonic

from testbed import Broker

from .arguments import add_caudal, add_count, add_settings
from .brokers import TIMEOUT, running
from .results import report


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    add_count(parser, "--partitions", 200, "partitions of the topic")
    add_settings(parser)


def is_ready(broker: Broker) -> bool:
    with closing(HTTPConnection(broker.window, timeout=TIMEOUT)) as connection:
        connection.request("GET", "/readyz?replicas=in-sync")
        return connection.getresponse().status == 200


def takeover_seconds(broker: Broker) -> float:
    broker.kill()
    shutil.rmtree(broker.data)
    since = monotonic()
    broker.start()
    broker.wait_until("the broker is ready", lambda: is_ready(broker))
    return round(monotonic() - since, 1)


def run(options: argparse.Namespace) -> None:
    with running(options, options.caudal, 3, options.set) as cluster:
        cluster.flags = ("--timeout", "60s")
        cluster.wait_until_well()
        cluster.must("topic", "create", "load", "-p", str(options.partitions), "-r", "3")
        records = "".join(f"{partition} {'x' * 1024}\n" * 100 for partition in range(options.partitions))
        cluster.must("produce", "load", "-f", r"%p %v\n", stdin=records.encode())
        cluster.wait_until_well()
        report({"seconds": [takeover_seconds(broker) for broker in cluster.brokers]})
