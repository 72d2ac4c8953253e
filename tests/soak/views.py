"""A view is what one reader finds: in the cluster, a backup, the standby, the lake or the bucket."""

import json
import math
import time
from collections import namedtuple
from dataclasses import dataclass, field

from tests.testbed import Remote
from tests.soak import delayed_load, log_load, queue_load, schema_load
from tests.soak.site import USER

Record = namedtuple("Record", "partition offset key value")
# The options of `caudal consume`. Decoding shows that the schemas are there too.
FORMAT = ("--decode=value", "-f", r"%t\t%p\t%o\t%k\t%v\n")


@dataclass
class View:
    """It was taken between `began` and `ended`. A complete view began after the last write."""

    name: str
    # By topic. The records of each partition are in the order of delivery.
    records: dict[str, list[Record]]
    began: float = math.inf
    ended: float = field(default_factory=time.monotonic)
    # By group, and what the queue still delivers; None if the view has no positions.
    offsets: dict[str, int] | None = None
    waiting: set[str] | None = None
    # The records in the target of the forwarding queue.
    deliveries: list[delayed_load.Delivery] | None = None
    # Of a consumer with a rack: how many records it received from follower replicas, in each interval of its statistics.
    from_followers: list[int] | None = None
    # Of the bucket: the present contents of the objects that a fault deleted, by name.
    objects: dict[str, bytes] | None = None

    @property
    def is_complete(self):
        return self.began == math.inf


def parse(text, topics):
    records = {topic: [] for topic in topics}
    for line in text.split("\n")[:-1]:
        topic, partition, offset, key, value = line.split("\t")
        records[topic].append(Record(int(partition), int(offset), key, str(json.loads(value)["id"]) if topic == schema_load.TOPIC else value))
    return {topic: sorted(found, key=lambda record: record.partition) for topic, found in records.items()}


def read_topics(door, topics, *options):
    return parse(door.must("consume", *topics, "-e", *FORMAT, "--timeout", "60s", *options).decode(), topics)


def read_offsets(door):
    names = [group["name"] for group in door.json("group", "list", "series*")["groups"]]
    groups = door.json("group", "describe", *names)["groups"] if names else []
    return {group["name"]: partition["committed"] for group in groups for partition in group["partitions"] if partition["committed"] is not None}


def drain_queue(door):
    return set(door.must("consume", "--queue", queue_load.QUEUE, "-e").decode().split())


def read_copy(name, cluster, topics, **times):
    """Reads as the application, whose password and ACLs must have been copied."""
    door = Remote(cluster.binary, cluster.address)
    door.patience = cluster.patience
    records = read_topics(door, [*topics, log_load.TABLE], "--profile", USER, "--brokers", cluster.address)
    return View(name, records, offsets=read_offsets(door), waiting=drain_queue(door), deliveries=delayed_load.read_target(door, records), **times)
