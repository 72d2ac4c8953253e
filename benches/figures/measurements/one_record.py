"""The latency of one record of a memory topic, or its system calls and context switches.

The binaries take turns, each as broker and as client. Prints one line of JSON for each binary and load, with the median of the
rounds and their range.
"""

import argparse
import json
import os
from contextlib import ExitStack

from .arguments import add_count, program
from .brokers import Cluster, output, running
from .results import report, spread

LOADS = {
    "one in flight": ("produce", "--in-flight", "1", "--linger", "0", "--no-verify"),
    "end to end, 2,000/s": ("latency", "--rate", "2000/s"),
    "end to end, 10,000/s": ("latency", "--rate", "10000/s"),
}
EVENTS = {"raw_syscalls:sys_enter": "system_calls", "context-switches": "switches"}


def add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("caudal", nargs="+", type=program, help="the binaries to compare")
    add_count(parser, "--brokers", 1, "brokers")
    add_count(parser, "--rounds", 5, "runs of each load")
    add_count(parser, "--seconds", 2, "duration of a run")
    parser.add_argument("--count", action="store_true", help="count events instead; needs `perf` and access to its tracepoints")


def measure(cluster: Cluster, load: tuple[str, ...], options: argparse.Namespace) -> dict[str, float]:
    fixed = ("-c", "durability=memory", "--size", "100", "--duration", f"{options.seconds}s", "--output", "json")
    command = [cluster.binary, "--brokers", cluster.address, "bench", *load, *fixed]
    if not options.count:
        latency = json.loads(output(command)[0])["latency_us"]
        return {f"{name}_us": latency[name] for name in ("p50", "p99", "p999")}
    perf = ["perf", "stat", "-x,", "-e", ",".join(EVENTS)]
    brokers = ",".join(str(broker.process.pid) for broker in cluster.brokers)
    stdout, stderr = output([*perf, "-p", brokers, "--", *perf, "--", *command])
    counts = [int(line.split(",")[0]) for line in stderr.splitlines() if any(name in line for name in EVENTS)]
    names = [f"{who}_{what}" for who in ("client", "brokers") for what in EVENTS.values()]
    return {name: round(count / json.loads(stdout)["records"], 1) for name, count in zip(names, counts, strict=True)}


def run(options: argparse.Namespace) -> None:
    with ExitStack() as stack:
        clusters = [stack.enter_context(running(options, binary, options.brokers)) for binary in options.caudal]
        for name, load in LOADS.items():
            rounds = [[measure(cluster, load, options) for cluster in clusters] for _ in range(options.rounds)]
            for cluster, runs in zip(clusters, zip(*rounds)):
                results = {key: "{} ({} to {})".format(*spread([one[key] for one in runs])) for key in runs[0]}
                report({"load": name, "caudal": os.path.basename(cluster.binary), **results})
