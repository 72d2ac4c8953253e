"""The first cleaning of a partition with two records for each key, compared with that of a tenth of the keys."""

import argparse
import os
import re
import shutil
from collections.abc import Iterator
from contextlib import closing
from functools import partial

from benches.figures.measurements.brokers import Cluster
from tests.testbed import tiered

from ..lab import Lab, Sample, Size, expect, pids
from ..row import Load, Metric, Row
from ..servers import new_topic, request

POLL_SECONDS = 0.02


def counter(cluster: Cluster, name: str) -> float:
    return sum(map(float, re.findall(rf"^caudal_compaction_{name}_total (\S+)", request(cluster.addresses("http"), "/metrics"), re.MULTILINE)))


def clean(keys: int, lab: Lab) -> Sample:
    """The time begins with the cleaner's first read."""
    with closing(lab.cluster()) as cluster:
        topic = new_topic(lab, cluster)
        for _ in range(2):
            lab.execute(lab.key_load({"load": "write", "protocol": "kafka", "address": cluster.addresses("kafka"), "topic": topic, "keys": keys, "batch": 2000}))

        # One more record closes the last segment.
        cluster.must("topic", "alter", topic, "--set", "segment.ms=1")
        cluster.must("produce", topic, "-k", "last", stdin=b"last")
        os.sync()
        cluster.must("topic", "alter", topic, "--set", "cleanup.policy=compact", "--set", "min.cleanable.dirty.ratio=0", "--yes")

        cluster.wait_until("the cleaner reads", lambda: counter(cluster, "read_bytes"), POLL_SECONDS)
        with lab.measuring(pids(cluster)) as sample:
            cluster.wait_until("the cleaner removes the records", lambda: counter(cluster, "removed_records") >= keys, POLL_SECONDS)
            cluster.wait_until("the log is clean", lambda: tiered.partitions(cluster, topic)[0]["compaction"]["clean_end"] >= 2 * keys, POLL_SECONDS)

        expect("removed records", counter(cluster, "removed_records"), keys)
        expect("the first offset", cluster.must("consume", topic, "-n", "1", "-f", "%o"), b"%d" % keys)
    shutil.rmtree(cluster.brokers[0].data)
    return sample


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    many, few = (Load(f"compaction of {keys:,} keys", partial(clean, keys)) for keys in (size.of(1_000_000), size.of(100_000)))
    yield Row("compaction", Metric.TIME, many, few, 11)
