"""The costs of Publish and Consume, compared with the SDK. It needs Go 1.25.

Records have values of 100 bytes and no key, and topics have durability=memory, so that no sync hides a cost. The client of Publish
and Consume is stream_load.go, without TLS, and it connects only to the first broker. The SDK's is `caudal bench`.

publish   the brokers' CPU time per record, with batches of 100 records and four batches in flight, on one partition
consume   the rate at which one stream with a fixed window reads a backlog; it acknowledges each response
latency   from a record's scheduled time to its delivery, at 200 records a second: Publish and Consume, or the SDK for both
idle      what idle streams add to the brokers' RssAnon and CPU time; each has a connection, and a group has ten streams

Prints a line of JSON for each, with the median, minimum and maximum of the repeats, and the cores that other programs used meanwhile.
"""

import argparse
import itertools
import json
import os
import re
import subprocess
import time
import urllib.request
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.testbed import Broken, lifeline
from tests.testbed.broker import CLOCK_TICKS

from .arguments import add_caudal, add_count
from .brokers import Cluster, output, running
from .results import report, spread
from .system import scratch

IN_FLIGHT_BATCHES = 4
# A batch of 100 records has about 11,000 bytes. The SDK sends it when the next record does not fit, and that record counts as in flight.
SDK_BATCHES = f"--batch 11050 --linger 100ms --in-flight {100 * IN_FLIGHT_BATCHES + 1}"
LATENCY_RATE = 200
GROUP_MEMBERS = 10
SETTLE_SECONDS = 3

Sample = dict[str, float]


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    parser.add_argument("--only", nargs="+", choices=list(ROWS), default=list(ROWS), help="the rows to measure (default: all)")
    add_count(parser, "--brokers", 1, "brokers, and replicas of each partition")
    add_count(parser, "--repeats", 3, "repeats")
    add_count(parser, "--records", 1_000_000, "records of each run of publish and consume")
    add_count(parser, "--window", 10_000, "the window of consume")
    add_count(parser, "--seconds", 3, "duration of each run of latency and idle")
    add_count(parser, "--streams", 1000, "idle streams")


@dataclass
class Bench:
    options: argparse.Namespace
    cluster: Cluster
    program: str
    numbers: Iterator[int] = field(default_factory=itertools.count)

    def new_topic(self, partitions: int = 1) -> str:
        name = f"topic-{next(self.numbers)}"
        self.cluster.must("topic", "create", name, "-p", str(partitions), "-r", str(self.options.brokers), "-c", "durability=memory")
        return name

    def command(self, topic: str, load: str, *numbers: int) -> list[str]:
        return [self.program, self.cluster.brokers[0].address, topic, load, *map(str, numbers)]

    def thin(self, topic: str, load: str, *numbers: int) -> Any:
        return json.loads(output(self.command(topic, load, *numbers)))

    def sdk(self, topic: str, arguments: str) -> Any:
        return self.cluster.json("bench", *arguments.split(), "--topic", topic, "--size", "100", "--no-verify")

    def cpu_seconds(self) -> float:
        """Finer than the clock ticks of `Broker.cpu_seconds`. This is the id that clock_getcpuclockid(3) returns."""
        return sum(time.clock_gettime(~broker.process.pid << 3 | 2) for broker in self.cluster.brokers)

    def batches(self) -> int:
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        metrics = "".join(direct.open(f"http://{broker.window}/metrics").read().decode() for broker in self.cluster.brokers)
        return sum(map(int, re.findall(r"^caudal_batches_total\S* (\d+)$", metrics, re.MULTILINE)))

    def memory_mib(self) -> float:
        return sum(broker.memory_kib() for broker in self.cluster.brokers) / 1024


def publish(bench: Bench) -> Iterator[Sample]:
    records = bench.options.records
    writers: dict[str, Callable[[str], Any]] = {
        "sdk": lambda topic: bench.sdk(topic, f"produce --records {records} {SDK_BATCHES}"),
        "publish": lambda topic: bench.thin(topic, "publish", records, IN_FLIGHT_BATCHES),
    }
    for _ in range(bench.options.repeats):
        sample = {}
        for name, write in writers.items():
            topic = bench.new_topic()
            batches = bench.batches()
            cpu = bench.cpu_seconds()
            written = write(topic)["records"]
            sample[f"{name}_cpu_ns_per_record"] = (bench.cpu_seconds() - cpu) * 1e9 / written
            sample[f"{name}_records_per_batch"] = written / (bench.batches() - batches)
        yield sample | {"ratio": sample["publish_cpu_ns_per_record"] / sample["sdk_cpu_ns_per_record"]}


def consume(bench: Bench) -> Iterator[Sample]:
    topic = bench.new_topic()
    records = bench.thin(topic, "publish", bench.options.records, IN_FLIGHT_BATCHES)["records"]
    for _ in range(bench.options.repeats):
        cpu = bench.cpu_seconds()
        sample = bench.thin(topic, "consume", records, bench.options.window)
        yield sample | {"cpu_ns_per_record": (bench.cpu_seconds() - cpu) * 1e9 / records}


def latency(bench: Bench) -> Iterator[Sample]:
    seconds = bench.options.seconds
    for _ in range(bench.options.repeats):
        sdk = bench.sdk(bench.new_topic(), f"latency --rate {LATENCY_RATE}/s --duration {seconds}s")["latency_us"]
        thin = bench.thin(bench.new_topic(), "latency", LATENCY_RATE * seconds, LATENCY_RATE)["latency_us"]
        sample = {f"{name}_{rank}_us": values[rank] for name, values in (("sdk", sdk), ("consume", thin)) for rank in ("p50", "p99")}
        yield sample | {"p50_difference_us": thin["p50"] - sdk["p50"]}


def idle(bench: Bench) -> Iterator[Sample]:
    """The topic has a partition for each member of a group."""
    streams = bench.options.streams
    groups = [f"idle-{number}" for number in range(-(-streams // GROUP_MEMBERS))]
    topic = bench.new_topic(GROUP_MEMBERS)
    time.sleep(SETTLE_SECONDS)
    cores_before = bench.cluster.busy_cores(bench.options.seconds)
    memory_before = bench.memory_mib()
    client = subprocess.Popen(bench.command(topic, "idle", streams, len(groups)), preexec_fn=lifeline.tie)

    def all_have_partitions() -> bool:
        if client.poll() is not None:
            raise Broken(f"an idle stream has ended:\n{bench.cluster.tail()}")
        code, out, _ = bench.cluster.run("group", "describe", *groups, "--output", "json")
        members = [member for group in ([] if code else json.loads(out)["groups"]) for member in group["members"]]
        return bool(sum(bool(member["assigned"]) and not member["releasing"] for member in members) == streams)

    try:
        bench.cluster.wait_until("every stream has a partition", all_have_partitions, interval=1)
        time.sleep(SETTLE_SECONDS)
        for _ in range(bench.options.repeats):
            cores = bench.cluster.busy_cores(bench.options.seconds)
            yield {"added_mib": bench.memory_mib() - memory_before, "added_percent_of_a_core": 100 * (cores - cores_before)}
        if not all_have_partitions():
            raise Broken("streams have lost their partitions during the measurement")
    finally:
        client.kill()
        client.wait()


ROWS: dict[str, Callable[[Bench], Iterator[Sample]]] = {"publish": publish, "consume": consume, "latency": latency, "idle": idle}


def foreign_cpu_seconds() -> float:
    """The CPU time of the machine, less that of this process and of the children that have exited."""
    user, nice, system, _, _, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + softirq) / CLOCK_TICKS - sum(os.times()[:4])


def run(options: argparse.Namespace) -> None:
    with scratch(options) as directory:
        program = str(directory / "stream_load")
        output(["go", "build", "-o", program, str(Path(__file__).with_name("stream_load.go"))])
        for name in options.only:
            series = defaultdict(list)
            foreign = foreign_cpu_seconds()
            began = time.monotonic()
            with running(options, options.caudal, options.brokers) as cluster:
                for sample in ROWS[name](Bench(options, cluster, program)):
                    for key, value in sample.items():
                        series[key].append(value)
            foreign_cores = (foreign_cpu_seconds() - foreign) / (time.monotonic() - began)
            report({"row": name, **{key: spread(values) for key, values in series.items()}, "cores_of_other_programs": round(foreign_cores, 2)})
