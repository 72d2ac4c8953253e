"""The reads that several modules measure."""

from functools import cache

from benches.figures.measurements.brokers import Cluster

from .lab import Flags, Lab, Sample, expect, pids
from .orders import MARKER
from .servers import RECORDS, all_orders, command, new_topic

PAGE_RECORDS = 100


@cache
def get_flags(lab: Lab, cluster: Cluster, keys: int) -> Flags:
    """Fills a topic that has a key index. The gets go to its leader."""
    topic = new_topic(lab, cluster, "key.index=true")
    leader = cluster.leader(topic, 0)
    flags: Flags = {"load": "get", "protocol": "grpc", "address": leader.address, "topic": topic, "keys": keys}
    lab.execute(lab.key_load(flags | {"load": "write", "protocol": "kafka", "address": leader.ready["kafka"], "index_address": leader.address}))
    return flags


def page_flags(topic: str) -> Flags:
    """One caller reads the orders from the start, again and again."""
    path = f"/v1/topics/{topic}/records?offset={{next}}"
    return {"load": "request", "path": path, "marker": MARKER, "per_call": PAGE_RECORDS, "next": "next_offset", "first": 0}


def printed_orders(lab: Lab, servers: list[int], words: list[object]) -> Sample:
    """Measures a command that must print all orders as they were written."""
    sample, output = lab.timed(servers, words)
    expect("the output equals the input", output == all_orders(lab), True)
    sample.count = lab.size.of(RECORDS)
    return sample


def consumed_orders(lab: Lab, cluster: Cluster, topic: str) -> Sample:
    return printed_orders(lab, pids(cluster), command(cluster, "consume", topic, "-e"))
