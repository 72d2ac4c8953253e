#!/usr/bin/env python3
"""Measures the Pub/Sub listener in alternating pairs of runs, and prints lines of JSON. Needs Go. See benches/README.md."""

import argparse
import itertools
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path

sys.path += [str(Path(__file__).resolve().parents[2] / path) for path in ("benches/compare", "tests/faults", "tests/pubsub")]

import lifeline
import machine
import offline
from clients import PATIENCE, Broken, Broker
from cluster import Cluster, in_folder

HERE = Path(__file__).resolve().parent
BATCHES = (100, 1000)
# Go's client sends its acknowledgements every 100 ms, so its default limit allows about 10,000 messages a second on any server.
DEFAULT_OUTSTANDING, RAISED_OUTSTANDING = 1000, 20_000
TOPICS = (f"bench{number}" for number in itertools.count())

Results = dict[str, object]


@dataclass
class Run:
    rate: float
    quiet: bool


@dataclass
class Bench:
    brokers: Cluster
    load: Path
    options: argparse.Namespace

    def run(self, mode: str, through: Broker | None = None, **flags: int) -> Run:
        """Applies the load to a new topic, by default through its leader, and checks that the brokers have counted the same."""
        brokers, topic = self.brokers, next(TOPICS)
        brokers.must("topic", "create", topic, "-p", "1", "-r", str(len(brokers.brokers)))
        if len(brokers.brokers) > 1:
            self.wait_until_last_leads_nothing()
        leader, quiet = brokers.leader(0, topic=topic), machine.busy_cores(0.3) < machine.QUIET_CORES
        arguments = {"mode": mode, "address": (through or leader).address, "topic": topic, "duration": f"{self.options.seconds}s", **flags}
        command = [str(self.load), *(f"-{name}={value}" for name, value in arguments.items())]
        count, seconds = map(float, subprocess.check_output(command, timeout=PATIENCE, preexec_fn=lifeline.tie).split())
        [partition] = leader.json("cluster", "partitions", topic)["partitions"]
        if (partition["high_watermark"], partition["leader_node"]) != (count, leader.node):
            raise Broken(f"expected {count:.0f} messages on leader {leader.node}, but found {partition}")
        if mode == "receive" and (lag := brokers.json("queue", "describe", topic)["lag"]) != 0:
            raise Broken(f"{lag} messages were not acknowledged")
        return Run(count / seconds, quiet)

    def wait_until_last_leads_nothing(self) -> None:
        node, deadline = self.brokers.brokers[-1].node, time.monotonic() + PATIENCE
        while any(one["leader_node"] in (node, None) for one in self.brokers.json("cluster", "partitions")["partitions"]):
            if time.monotonic() > deadline:
                raise Broken(f"broker {node} is drained, but still leads a partition")
            time.sleep(0.1)

    def pairs(self, **sides: Callable[[], Run]) -> Results:
        """The rates of both sides, and the median ratio of the second to the first."""
        runs: dict[str, list[Run]] = {name: [] for name in sides}
        for pair in range(self.options.pairs):
            for name in reversed(sides) if pair % 2 else iter(sides):
                runs[name].append(sides[name]())
        return {
            "messages_per_second": {name: [round(run.rate) for run in side] for name, side in runs.items()},
            "ratio": round(statistics.median(second.rate / first.rate for first, second in zip(*runs.values())), 2),
            "machine_was_quiet": all(run.quiet for side in runs.values() for run in side),
        }


def publish(bench: Bench) -> Iterator[Results]:
    for batch in BATCHES:
        run = partial(bench.run, batch=batch)
        yield {"batch": batch, **bench.pairs(produce=partial(run, "produce"), publish=partial(run, "publish"))}


def relay(bench: Bench) -> Iterator[Results]:
    follower = bench.brokers.brokers[-1]
    bench.brokers.must("cluster", "drain", str(follower.node))
    for batch in BATCHES:
        run = partial(bench.run, "publish", batch=batch)
        yield {"batch": batch, **bench.pairs(direct=run, relayed=partial(run, follower))}


def receive(bench: Bench) -> Iterator[Results]:
    default = partial(bench.run, "receive", outstanding=DEFAULT_OUTSTANDING, backlog=max(1, bench.options.backlog // 15))
    raised = partial(bench.run, "receive", outstanding=RAISED_OUTSTANDING, backlog=bench.options.backlog)
    yield {"outstanding": {"default": DEFAULT_OUTSTANDING, "raised": RAISED_OUTSTANDING}, **bench.pairs(default=default, raised=raised)}


def main() -> None:
    measures = {"publish": (publish, 1), "relay": (relay, 3), "receive": (receive, 1)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("caudal", type=os.path.abspath)
    parser.add_argument("--only", nargs="+", choices=measures, default=list(measures))
    parser.add_argument("--pairs", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=1.5, help="of a run of publish or relay (default: %(default)s)")
    parser.add_argument("--backlog", type=int, default=300_000, help="messages in a run of receive (default: %(default)s)")
    options = parser.parse_args()
    if min(options.pairs, options.seconds, options.backlog) <= 0:
        parser.error("--pairs, --seconds and --backlog must be positive")
    with tempfile.TemporaryDirectory() as scratch:
        load = Path(scratch, "load")
        subprocess.run(["go", "build", "-o", load, HERE / "load.go"], cwd=HERE.parents[1] / "tests/pubsub/go", check=True)
        offline.isolate()
        print(json.dumps({"machine": machine.describe(Path(scratch))}), flush=True)
        for name in options.only:
            measure, count = measures[name]
            with tempfile.TemporaryDirectory() as directory, closing(in_folder(options.caudal, directory, count)) as brokers:
                try:
                    brokers.start()
                    brokers.wait_until_well()
                    machine.settle()
                    for results in measure(Bench(brokers, load, options)):
                        print(json.dumps({"measure": name, **results}), flush=True)
                except (Broken, subprocess.SubprocessError) as failure:
                    sys.exit(f"{brokers.tail()}FAILED: {failure}")


if __name__ == "__main__":
    lifeline.main(main)
