"""Commands at a round-trip time of 20 ms, with 500 partitions or 100 topics at the large size."""

import argparse
from collections.abc import Iterator
from contextlib import closing
from functools import cache, partial
from pathlib import Path

from benches.figures.measurements.brokers import Cluster
from tests.testbed import free_ports

from ..lab import Lab, Sample, Size, expect, pids
from ..orders import orders
from ..row import Load, Metric, Row

ROUND_TRIP = "20ms"
PARTITION_RECORDS = 10


class FarBroker:
    """It advertises the addresses of its relays. The commands of `cluster`, which prepare and check, bypass them."""

    def __init__(self, lab: Lab) -> None:
        self.grpc, self.kafka = (f"127.0.0.1:{port}" for port in free_ports(2))
        self.cluster: Cluster = lab.cluster(f"grpc.advertise={self.grpc}", f"kafka.advertise={self.kafka}")
        self.cluster.flags = ("--one-address",)
        self.topics: list[str] = []

        settings = dict(setting.split("=", 1) for setting in self.cluster.brokers[0].settings)
        self.cluster.brokers[0].address = settings["grpc.listen"]
        for listener, address in (("grpc", self.grpc), ("kafka", self.kafka)):
            relay = lab.start(lab.key_load({"load": "relay", "listen": address, "address": settings[f"{listener}.listen"], "round_trip": ROUND_TRIP}))
            assert relay.stdout
            expect("the relay's first line", relay.stdout.readline(), b"ready\n")

    def timed(self, lab: Lab, *arguments: object) -> tuple[Sample, bytes]:
        return lab.timed(pids(self.cluster), [lab.binary, "--brokers", self.grpc, *arguments])

    def records(self, topics: list[str]) -> list[bytes]:
        return sorted(self.cluster.must("consume", *topics, "-e", "-f", r"%t %p %o %v\n").splitlines())


@cache
def source(lab: Lab, topics: int, partitions: int) -> FarBroker:
    far = FarBroker(lab)
    far.topics = [lab.name("topic") for _ in range(topics)]
    far.cluster.must("topic", "create", *far.topics, "-p", str(partitions))

    values = orders(PARTITION_RECORDS).decode().splitlines()
    lines = [f"{topic} {partition} {value}\n" for topic in far.topics for partition in range(partitions) for value in values]
    far.cluster.must("produce", far.topics[0], "-f", r"%t %p %v\n", stdin="".join(lines).encode())
    expect("records", len(far.records(far.topics)), len(lines))
    return far


def first_record(uses_kcat: bool, partitions: int, lab: Lab) -> Sample:
    far = source(lab, 1, partitions)
    if uses_kcat:
        sample, output = lab.timed(pids(far.cluster), ["kcat", "-b", far.kafka, "-C", "-t", far.topics[0], "-o", "beginning", "-c", 1])
    else:
        sample, output = far.timed(lab, "consume", far.topics[0], "-n", 1)
    expect("the first record", output, orders(1))
    return sample


def backup(topics: int, partitions: int, lab: Lab) -> Sample:
    far, directory = source(lab, topics, partitions), lab.path("backup")
    sample, _ = far.timed(lab, "backup", "create", directory)

    with closing(lab.cluster()) as target:
        target.must("backup", "restore", str(directory))
        expect("records in the backup", target.must("consume", *far.topics, "-e").count(b"\n"), topics * partitions * PARTITION_RECORDS)
    return sample


@cache
def stored_backup(lab: Lab, far: FarBroker) -> Path:
    directory = lab.path("backup")
    far.cluster.must("backup", "create", str(directory))
    return directory


def copy(is_migration: bool, topics: int, partitions: int, lab: Lab) -> Sample:
    """In a migration, both brokers are far from the command."""
    far, target = source(lab, topics, partitions), FarBroker(lab)
    with closing(target.cluster):
        arguments = ("migrate", "--from", far.kafka, "--once") if is_migration else ("backup", "restore", stored_backup(lab, far))
        sample, _ = target.timed(lab, *arguments)
        expect("the copy equals the source", target.records(far.topics) == far.records(far.topics), True)
    return sample


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    partitions = size.of(50)
    consume = Load(f"`consume -n 1`, {partitions} partitions, 20 ms", partial(first_record, False, partitions))
    yield Row("far-consume", Metric.TIME, consume, Load("kcat", partial(first_record, True, partitions)), 1)

    count = size.of(10)
    for name, run in (("backup", backup), ("restore", partial(copy, False)), ("migrate", partial(copy, True))):
        many, one = Load(f"{name}, {count} topics, 20 ms", partial(run, count, 1)), Load(f"{name}, one topic", partial(run, 1, count))
        yield Row(f"far-{name}", Metric.TIME, many, one, 2)
