"""Overwrites a sector of one running replica of the tiered topic. Its broker must report the damage and restore the bytes."""

import math
import os
import re
from collections import namedtuple
from contextlib import contextmanager

from tests.testbed import wait_until
from tests.faults import damage
from tests.soak import log_load, views
from tests.soak.log_load import TOPIC
from tests.soak.site import LOCAL_RETENTION

SECTOR = 512
# The sector's `original` and `present` bytes, and the broker's `log` since the damage.
Repair = namedtuple("Repair", "partition path original present log")


def violations(repair):
    if not re.search(rf"repaired a damaged segment.* partition={TOPIC}:{repair.partition} segment={int(repair.path.stem)}\b", repair.log):
        yield f"not reported: {repair.path}"
    if repair.present != repair.original:
        yield f"not repaired: {repair.path}"


def read_sector(path, position):
    return (damage.contents(path) or b"")[position : position + SECTOR]


def overwrite(path, position, data):
    with open(path, "r+b", buffering=0) as file:
        os.pwrite(file.fileno(), data, position)
        os.fsync(file.fileno())


class BadSectors:
    """`views` has what a consumer read after each damage."""

    def __init__(self, site, rng, wait_for_progress):
        self.cluster, self.rng, self.wait_for_progress = site.cluster, rng, wait_for_progress
        self.repairs, self.views = [], []

    def kinds(self):
        return [self.bad_leader_sector, self.bad_follower_sector]

    def bad_leader_sector(self):
        return self.inject("leader")

    def bad_follower_sector(self):
        return self.inject("follower")

    @contextmanager
    def pinned(self, partition):
        """Yields the partition's brokers. Meanwhile, neither a move nor local retention removes the damage before it is found."""

        def settled_brokers():
            state = next(it for it in self.cluster.json("cluster", "partitions", TOPIC)["partitions"] if it["partition"] == partition)
            nodes = {replica["node_id"] for replica in state["replicas"]}
            brokers = [broker for broker in self.cluster.brokers if broker.node in nodes]
            return not state["moving_to"] and len(nodes) == len(brokers) == 3 and brokers

        self.cluster.must("cluster", "balancer", "pause")
        self.cluster.must("topic", "alter", TOPIC, "--set", "local.retention.ms=1h")
        yield self.cluster.wait_until(f"partition {partition} has three replicas and is not moving", settled_brokers, 1)
        self.cluster.must("topic", "alter", TOPIC, "--set", LOCAL_RETENTION)
        self.cluster.must("cluster", "balancer", "resume")

    def choose_sector(self, broker, partition):
        """A full sector of frames in the newest segment that has one. Other replicas may have evicted the older segments."""
        topic_id = self.cluster.json("topic", "describe", TOPIC)["topics"][0]["topic_id"]

        def newest():
            paths = broker.data.glob(f"topics/{topic_id}/{partition}/*/*.log")
            for path in sorted(paths, key=lambda it: (int(it.parent.name), it.name), reverse=True):
                written = len((damage.contents(path) or b"").rstrip(b"\0"))
                if positions := range(damage.HEADER, written - SECTOR, SECTOR):
                    return path, positions[int(self.rng.random() * len(positions))]
            return None

        return self.cluster.wait_until(f"broker {broker.node} has records of partition {partition}", newest, 1)

    def inject(self, role):
        cluster, partition = self.cluster, self.rng.choice(log_load.PLAIN)
        with self.pinned(partition) as brokers:
            leader = cluster.leader(TOPIC, partition)
            broker = leader if role == "leader" else self.rng.choice([it for it in brokers if it is not leader])
            path, position = self.choose_sector(broker, partition)
            # The consumers move past the sector first: a broker cannot notice a change in a batch that it is already sending.
            self.wait_for_progress()
            original, log_start = read_sector(path, position), broker.log.stat().st_size
            overwrite(path, position, self.rng.choice((bytes(SECTOR), self.rng.randbytes(SECTOR))))

            def observe():
                return Repair(partition, path, original, read_sector(path, position), broker.log.read_bytes()[log_start:].decode(errors="replace"))

            def problems():
                return "\n".join(violations(observe()))

            records = views.read_topics(cluster, [TOPIC], "-p", str(partition))
            self.views.append(views.View(f"read of bad sector {len(self.views) + 1}", records, began=-math.inf))
            when = "after" if problems() else "before"
            cluster.must("cluster", "scrub", "--timeout", "60s")
            wait_until("the sector is repaired", lambda: not problems(), seconds=cluster.patience, interval=1, details=problems)
            self.repairs.append(observe())
        return f"damage a sector of partition {partition} on its {role} {broker.node}, which repairs it {when} a scrub begins"
