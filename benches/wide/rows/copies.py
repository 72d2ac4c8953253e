"""Backups, restores and migrations of 93 MB, or 930 MB at the large size, and reads from tiered storage."""

import argparse
import os
from collections.abc import Iterator
from contextlib import closing
from functools import cache, partial

from benches.figures.measurements.brokers import Cluster
from tests.testbed import tiered

from ..lab import Lab, Sample, Size, expect, pids
from ..reads import consumed_orders
from ..row import Load, Metric, Row
from ..servers import all_orders, broker, command, file_with, new_topic, restart, topic_with_orders

# How often the topic has all orders.
ROUNDS = 4


@cache
def source_topic(lab: Lab) -> str:
    topic = new_topic(lab, broker(lab))
    for _ in range(ROUNDS):
        broker(lab).must("produce", topic, stdin=all_orders(lab))
    return topic


def location(lab: Lab, uses_bucket: bool) -> str:
    """The builds have the same bucket."""
    if uses_bucket:
        return f"{lab.options.bucket}/{lab.directory.name}/{lab.name('store')}"

    directory = lab.path("store")
    directory.mkdir()
    return str(directory)


def timed_copy(lab: Lab, clusters: list[Cluster], *arguments: object) -> Sample:
    os.sync()
    return lab.timed(pids(*clusters), command(clusters[0], *arguments))[0]


def expect_copy(lab: Lab, target: Cluster) -> None:
    output = target.must("consume", source_topic(lab), "-e")
    expect("the copy equals the source", output == all_orders(lab) * ROUNDS, True)


@cache
def stored_backup(lab: Lab, uses_bucket: bool) -> str:
    store = location(lab, uses_bucket)
    broker(lab).must("backup", "create", store, "--topic", source_topic(lab))
    return store


def backup(uses_bucket: bool, lab: Lab) -> Sample:
    store = location(lab, uses_bucket)
    sample = timed_copy(lab, [broker(lab)], "backup", "create", store, "--topic", source_topic(lab))
    expect("records in the backup", broker(lab).json("backup", "verify", store)["records"], all_orders(lab).count(b"\n") * ROUNDS)
    return sample


def restore(uses_bucket: bool, lab: Lab) -> Sample:
    with closing(lab.cluster()) as target:
        sample = timed_copy(lab, [target], "backup", "restore", stored_backup(lab, uses_bucket))
        expect_copy(lab, target)
    return sample


def migrate(lab: Lab) -> Sample:
    with closing(lab.cluster()) as target:
        sample = timed_copy(lab, [target, broker(lab)], "migrate", "--from", broker(lab).addresses("kafka"), "--topic", source_topic(lab), "--once")
        expect_copy(lab, target)
    return sample


def copy_files(lab: Lab) -> Sample:
    source, copy = file_with(lab, all_orders(lab)), lab.path("copy")
    os.sync()
    with lab.measuring([]) as sample:
        for _ in range(ROUNDS):
            lab.execute(["dd", f"if={source}", f"of={copy}", "bs=1M", "oflag=append", "conv=notrunc,fsync"])
    expect("bytes", copy.stat().st_size, source.stat().st_size * ROUNDS)
    copy.unlink()
    return sample


@cache
def tiered_topic(lab: Lab) -> tuple[Cluster, str]:
    """All its records are only in the store."""
    cluster = lab.cluster(f"remote.url={location(lab, bool(lab.options.minio))}", "remote.upload_interval=100ms")
    topic = lab.name("topic")
    cluster.must("topic", "create", topic, "-p", "1", *tiered.TIERED)
    cluster.must("produce", topic, stdin=all_orders(lab))
    tiered.wait_for(cluster, topic, "remote_end")
    cluster.must("topic", "alter", topic, "--set", "local.retention.ms=1")
    tiered.wait_for(cluster, topic, "local_start")
    return cluster, topic


def tiered_read(lab: Lab) -> Sample:
    cluster, topic = tiered_topic(lab)
    restart(cluster)
    return consumed_orders(lab, cluster, topic)


def local_read(lab: Lab) -> Sample:
    return consumed_orders(lab, broker(lab), topic_with_orders(lab, broker(lab)))


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    floor = Load("`dd` and sync", copy_files, is_foreign=True)
    yield Row("migrate", Metric.TIME, Load("migrate", migrate), floor)
    for name, run in (("backup", backup), ("restore", restore)):
        local = Load(f"{name}, directory", partial(run, False))
        yield Row(name, Metric.TIME, local, floor)
        if options.minio:
            yield Row(f"bucket-{name}", Metric.TIME, Load(f"{name}, MinIO", partial(run, True)), local)

    store = "MinIO" if options.minio else "a directory"
    yield Row("bucket-read", Metric.TIME, Load(f"`consume`, tiered in {store}", tiered_read), Load("`consume`, local", local_read))
