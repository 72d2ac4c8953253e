"""Alternating pairs of runs of load.go, for the benchmarks of Pub/Sub and Kinesis."""

import argparse
import itertools
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from benches.compare import machine
from testbed import PATIENCE, Broken, Broker, Cluster, in_folder, lifeline, offline

HERE = Path(__file__).resolve().parent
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

    def run(self, mode: str, through: Broker | None = None, listener: str = "grpc", **flags: object) -> Run:
        """Applies the load to a new topic, by default through its leader, and checks that the brokers have counted the same."""
        brokers, topic = self.brokers, next(TOPICS)
        brokers.must("topic", "create", topic, "-p", "1", "-r", str(len(brokers.brokers)))
        if len(brokers.brokers) > 1:
            self.wait_until_last_leads_nothing()
        leader, quiet = brokers.leader(topic, 0), machine.busy_cores(0.3) < machine.QUIET_CORES
        arguments = {"mode": mode, "address": (through or leader).ready[listener], "topic": topic, "duration": f"{self.options.seconds}s", **flags}
        command = [str(self.load), *(f"-{name}={value}" for name, value in arguments.items())]
        count, seconds = map(float, subprocess.check_output(command, timeout=PATIENCE, preexec_fn=lifeline.tie).split())
        [partition] = leader.json("cluster", "partitions", topic)["partitions"]
        if (partition["high_watermark"], partition["leader_node"]) != (count, leader.node):
            raise Broken(f"expected {count:.0f} messages on leader {leader.node}, but found {partition}")
        if mode == "receive" and (lag := brokers.json("queue", "describe", topic)["lag"]) != 0:
            raise Broken(f"{lag} messages were not acknowledged")
        return Run(count / seconds, quiet)

    def drain_last(self) -> Broker:
        follower: Broker = self.brokers.brokers[-1]
        self.brokers.must("cluster", "drain", str(follower.node))
        return follower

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


def main(
    parser: argparse.ArgumentParser,
    measures: Mapping[str, tuple[Callable[[Bench], Iterator[Results]], int]],
    settings: Sequence[str] = (),
) -> None:
    """Runs each measure on its own number of brokers."""
    parser.add_argument("caudal", type=os.path.abspath)
    parser.add_argument("--only", nargs="+", choices=measures, default=list(measures))
    parser.add_argument("--pairs", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=1.5, help="of a run of writes (default: %(default)s)")
    options = parser.parse_args()
    for name, value in vars(options).items():
        if isinstance(value, int | float) and value <= 0:
            parser.error(f"--{name} must be positive")
    with tempfile.TemporaryDirectory() as scratch:
        load = Path(scratch, "load")
        subprocess.run(["go", "build", "-o", load, *HERE.glob("*.go")], cwd=HERE.parents[1] / "tests/pubsub/go", check=True)
        offline.isolate()
        print(json.dumps({"machine": machine.describe(Path(scratch))}), flush=True)
        for name in options.only:
            measure, count = measures[name]
            with tempfile.TemporaryDirectory() as directory, closing(in_folder(options.caudal, directory, count, settings)) as brokers:
                try:
                    brokers.start()
                    brokers.wait_until_well()
                    machine.settle()
                    for results in measure(Bench(brokers, load, options)):
                        print(json.dumps({"measure": name, **results}), flush=True)
                except (Broken, subprocess.SubprocessError) as failure:
                    sys.exit(f"{brokers.tail()}FAILED: {failure}")
