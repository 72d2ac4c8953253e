"""Measures queues on Caudal, share groups on Kafka and pull consumers on NATS JetStream, and prints lines of JSON. See benches/README.md.

Caudal syncs every lease and acknowledgement; the others do not.
"""

import argparse
import json
import math
import select
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from benches.compare import machine
from benches.compare.packages import ROOT, Packages, Unavailable
from benches.compare.servers import JVM, Caudal, Kafka, Nats, Servers
from testbed import Broken, lifeline
from tests.faults.drivers import Driver

SYSTEMS = ["caudal-sdk", "caudal-java", "kafka", "nats"]
TOPIC = "jobs"
# Records after the measured ones, so that no client waits to complete its last batch.
SPARE_RECORDS = 3000
SINGLE_RECORDS = 2000
FAILOVER_RECORDS = 30_000
FAILOVER_SECONDS = 25

# Only shorten the start and the joins, which are not measured.
KAFKA_SETTINGS = """
offsets.topic.num.partitions=1
share.coordinator.state.topic.num.partitions=1
group.share.min.heartbeat.interval.ms=500
group.share.heartbeat.interval.ms=500
group.share.assignment.interval.ms=0
"""


class JavaClient:
    """The loads of load/Queues.java."""

    def __init__(self, java: Driver, servers: Servers) -> None:
        self.java, self.servers = java, servers

    def order(self, verb: str, **values: object) -> list[float]:
        return [float(word) for word in self.java.must(verb, *(f"{key}={value}" for key, value in values.items())).split()]

    def backlog(self, records: int) -> list[float]:
        """The number of records, and their rate."""
        return self.order("backlog", records=records, seconds=3)

    def single(self, records: int) -> list[float]:
        """The median microseconds of a confirmed delivery, and of a produce request."""
        return self.order("single", records=records, seconds=2)

    def held(self, records: int) -> float:
        return min(records, self.order("held", records=records, seconds=20)[0])

    def workers(self, records: int, workers: int) -> float:
        return self.order("workers", workers=workers, seconds=15)[0]

    def failover(self) -> float:
        pids = {f"pid{port}": pid for port, pid in zip(self.servers.ports, self.servers.pids)}
        return self.order("failover", seconds=FAILOVER_SECONDS, **pids)[0]


class SdkClient:
    """The same loads through `caudal bench` and `caudal consume`."""

    def __init__(self, binary: Path, servers: Caudal) -> None:
        self.binary, self.servers, self.cluster = binary, servers, servers.cluster

    def bench(self, load: str, records: int, *flags: str) -> Any:
        return self.cluster.json("bench", load, "--topic", TOPIC, "--records", str(records), *flags)

    def backlog(self, records: int) -> list[float]:
        report = self.bench("queue", records)
        return [report["records"], report["records_per_second"]]

    def single(self, records: int) -> list[float]:
        delivery = self.bench("queue", records, "--one-at-a-time")
        produce = self.bench("produce", records, "--in-flight", "1", "--size", "100", "--no-verify")
        return [delivery["latency_us"]["p50"], produce["latency_us"]["p50"]]

    def held(self, records: int) -> float:
        return float(self.bench("queue", records, "--hold")["records"])

    def workers(self, records: int, workers: int) -> float:
        return float(self.bench("queue", records, "--workers", str(workers))["workers_with_records"])

    def failover(self) -> float:
        """The longest pause in the output, during far more records than the client and the pipe can buffer."""
        self.cluster.must("queue", "create", TOPIC, "--topic", TOPIC)
        node = self.cluster.json("queue", "describe", TOPIC)["coordinator"]
        command = [str(self.binary), "consume", "--quiet", "--queue", TOPIC, "-b", self.cluster.address]
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, bufsize=0, preexec_fn=lifeline.tie) as consumer:
            assert consumer.stdout
            lines, times = 0, list[float]()
            try:
                while lines < FAILOVER_RECORDS * 2 // 3:
                    if not select.select([consumer.stdout], [], [], FAILOVER_SECONDS)[0]:
                        return math.inf
                    if not (chunk := consumer.stdout.read(1 << 16)):
                        raise Broken("caudal consume exited")
                    if not times:
                        next(broker for broker in self.cluster.brokers if broker.node == node).process.kill()
                    lines += chunk.count(b"\n")
                    times.append(time.monotonic())
            finally:
                consumer.kill()
        return max(later - earlier for earlier, later in zip(times, times[1:]))


@contextmanager
def started(system: str, count: int, records: int, binary: Path, packages: Packages) -> Iterator[JavaClient | SdkClient]:
    """A client of new servers that have a backlog."""
    with tempfile.TemporaryDirectory(dir=packages.folder) as scratch:
        directory = Path(tempfile.mkdtemp(dir=scratch))
        servers: Servers
        if system == "kafka":
            replicas = f"share.coordinator.state.topic.replication.factor={count}\n"
            servers = Kafka(directory, count, packages, f"{KAFKA_SETTINGS}{replicas}share.coordinator.state.topic.min.isr={count // 2 + 1}\n")
        else:
            servers = Nats(directory, count, packages, synced=False) if system == "nats" else Caudal(directory, count, binary)
        command = [*JVM, "-XX:+UseParallelGC", "-cp", packages.classpath, "Queues"]
        with closing(servers), closing(Driver(command, Path(scratch) / "load.log")) as java:
            client, ports = JavaClient(java, servers), ",".join(map(str, servers.ports))
            place = {"system": system.split("-")[0], "topic": TOPIC, "port": servers.ports[0], "ports": ports, "replicas": count}
            client.order("fill", records=records + SPARE_RECORDS, **place)
            yield SdkClient(binary, servers) if isinstance(servers, Caudal) and system == "caudal-sdk" else client


def spread(values: list[float]) -> list[float]:
    return [round(value, 2) for value in (statistics.median(values), min(values), max(values))]


def on_one_server(client: JavaClient | SdkClient, options: argparse.Namespace) -> dict[str, object]:
    def cpu_seconds() -> float:
        return machine.cpu_seconds(client.servers.pids) - machine.compiler_seconds(client.servers.pids)

    # This load is first because it also warms the client up. One more backlog does the same for a server that stalls in it.
    held = client.held(options.records)
    if held < options.records:
        client.backlog(options.records)
    quiet, rates, costs = machine.settle(), [], []
    for _ in range(options.repeats):
        before = cpu_seconds()
        records, rate = client.backlog(options.records)
        rates.append(rate)
        costs.append((cpu_seconds() - before) / records * 1e6)
    delivery, produce = client.single(min(SINGLE_RECORDS, options.records // 10))
    return {
        "backlog_records_per_second": spread(rates),
        "backlog_broker_cpu_us": spread(costs),
        "one_at_a_time_p50_us": round(delivery),
        "produce_p50_us": round(produce),
        "records_past_a_held_one": round(held),
        "workers_with_records": round(client.workers(options.records, options.workers)),
        "machine_was_quiet": quiet,
    }


def measure(options: argparse.Namespace) -> None:
    work, binary = options.work.resolve(), options.caudal.resolve()
    work.mkdir(parents=True, exist_ok=True)
    packages = Packages(work, only_kafka="nats" not in options.systems, with_redis=False)
    print(json.dumps({"machine": machine.describe(work), "records": options.records, "workers": options.workers, **packages.versions}), flush=True)
    for system in options.systems:
        if system.upper() in packages.missing:
            continue
        with started(system, 1, options.records, binary, packages) as client:
            print(json.dumps({"system": system, "servers": 1, **on_one_server(client, options)}), flush=True)
        with started(system, 3, FAILOVER_RECORDS, binary, packages) as client:
            pause = client.failover()
        seconds = round(pause, 2) if math.isfinite(pause) else f"more than {FAILOVER_SECONDS}"
        print(json.dumps({"system": system, "servers": 3, "seconds_until_delivery_resumes": seconds}), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("caudal", type=Path, help="the binary to measure")
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=SYSTEMS, help="default: all")
    parser.add_argument("--records", type=int, default=1_000_000, help="in the backlog; default: %(default)s")
    parser.add_argument("--workers", type=int, default=100, help="that share the partition in one load; default: %(default)s")
    parser.add_argument("--repeats", type=int, default=3, help="of the backlog; default: %(default)s")
    parser.add_argument("--work", type=Path, default=ROOT / "target/compare", help="for packages and data; default: target/compare")
    options = parser.parse_args()
    if min(options.repeats, options.workers) < 1 or options.records < 1000:
        parser.error("--repeats and --workers must be at least 1, and --records at least 1000")
    try:
        measure(options)
    except (Broken, Unavailable, OSError) as failure:
        sys.exit(f"error: {failure}")


if __name__ == "__main__":
    lifeline.main(main)
