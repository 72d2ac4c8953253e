"""Keyed records on three brokers at fixed rates: their latency, and the brokers' CPU time.

`caudal bench group` sends records of 100 bytes through 16 partitions with three replicas, to a group of four. Prints a line of
JSON for each rate, with the median, minimum and maximum of each figure.
"""

import argparse
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from .arguments import add_count, count
from .brokers import running
from .builds import Sample, add_builds, in_turns
from .results import report

LOAD = "bench group --partitions 16 --replicas 3 --consumers 4 --size 100"

# The CPU time of these seconds is left out: the topic is created, the group forms, and the load warms up.
LEAD_IN_SECONDS = 3


def add_settings(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a setting of the brokers, such as shards=1")


def add_options(parser: argparse.ArgumentParser) -> None:
    add_builds(parser)
    add_settings(parser)
    add_count(parser, "--seconds", 5, "seconds in which the CPU time is measured")
    parser.add_argument("--rates", type=count, nargs="+", default=[1000, 100_000], metavar="N", help="records per second (default: %(default)s)")


def measure(options: argparse.Namespace, rate: int, binary: str) -> Sample:
    with running(options, binary, 3, options.set) as cluster, ThreadPoolExecutor(1) as pool:
        cluster.wait_until_well()
        load = f"{LOAD} --rate {rate} --duration {options.seconds + LEAD_IN_SECONDS}s"
        result = pool.submit(cluster.json, *load.split())
        time.sleep(LEAD_IN_SECONDS)
        cores = cluster.busy_cores(options.seconds)

        latency = result.result()["latency_us"]
        return {"p50, ms": latency["p50"] / 1000, "p99, ms": latency["p99"] / 1000, "cores": cores}


def run(options: argparse.Namespace) -> None:
    for rate in options.rates:
        report({"records/s": rate, **in_turns(options, partial(measure, options, rate))})
