"""The memory of one broker while many producers write to it, and ten seconds later.

Each producer has its own connection and writes 1 KiB records as fast as they are acknowledged, to a topic with twelve
partitions. Prints one line of JSON. Memory is RssAnon.
"""

import argparse
import time
from concurrent.futures import ThreadPoolExecutor

from .arguments import add_caudal, add_count
from .brokers import running
from .results import report

LATER_SECONDS = 10


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    add_count(parser, "--producers", 64, "producers")
    add_count(parser, "--seconds", 20, "duration of the load")


def run(options: argparse.Namespace) -> None:
    with ThreadPoolExecutor(1) as pool, running(options, options.caudal, 1) as cluster:
        broker = cluster.brokers[0]
        peak = broker.memory_mib()
        load = ("--producers", str(options.producers), "--duration", f"{options.seconds}s", "--no-verify")
        writing = pool.submit(cluster.must, "bench", "produce", "-p", "12", *load)
        while not writing.done():
            peak = max(peak, broker.memory_mib())
            time.sleep(0.1)
        writing.result()
        time.sleep(LATER_SECONDS)
        report({"producers": options.producers, "rss_anon_mib": peak, "ten_seconds_later_mib": broker.memory_mib()})
