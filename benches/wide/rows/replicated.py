"""Three brokers: requests through a follower, compared with those to the leader. The large input has 100 records in each call."""

import argparse
from collections.abc import Iterator
from functools import cache, partial

from benches.figures.measurements.brokers import Cluster
from tests.testbed import Broker

from ..lab import Flags, Lab, Sample, Size, pids
from ..reads import get_flags, page_flags
from ..row import Load, Metric, Row
from ..servers import new_topic, topic_with_orders
from ..writes import NAMES, address, checked_writes, write_flags

CALLERS, KEYS = 16, 20_000


@cache
def brokers(lab: Lab) -> Cluster:
    cluster = lab.cluster(brokers=3)
    cluster.wait_until_well()
    return cluster


@cache
def written_topic(lab: Lab) -> str:
    return new_topic(lab, brokers(lab))


def entry(lab: Lab, topic: str, is_leader: bool) -> Broker:
    leader = brokers(lab).leader(topic, 0)
    return next(broker for broker in brokers(lab).brokers if (broker is leader) == is_leader)


def write(protocol: str, per_call: int, is_leader: bool, lab: Lab) -> Sample:
    topic = written_topic(lab)
    flags: Flags = {"address": address(entry(lab, topic, is_leader), protocol), "callers": CALLERS}
    return checked_writes(lab, brokers(lab), topic, write_flags(lab, protocol, topic, per_call) | flags, entry(lab, topic, True))


def pages(is_leader: bool, lab: Lab) -> Sample:
    topic = topic_with_orders(lab, brokers(lab))
    return lab.calls(pids(brokers(lab)), page_flags(topic) | {"address": entry(lab, topic, is_leader).address})


def get(per_call: int, is_leader: bool, lab: Lab) -> Sample:
    flags = get_flags(lab, brokers(lab), KEYS)
    target = entry(lab, str(flags["topic"]), is_leader)
    return lab.calls(pids(brokers(lab)), flags | {"address": target.address, "callers": CALLERS, "per_call": per_call})


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    per_call = 100 if size.name == "large" else 1
    kafka = Load(f"{NAMES['kafka']} × {per_call}, leader", partial(write, "kafka", per_call, True))
    for name, label, run in (
        ("publish", f"Publish × {per_call}", partial(write, "grpc", per_call)),
        ("post", f"POST × {per_call}", partial(write, "http", per_call)),
        ("page", "HTTP pages", partial(pages)),
        ("get", f"Get × {per_call}", partial(get, per_call)),
    ):
        leader = Load(f"{label}, leader", partial(run, True))
        yield Row(f"three-{name}-follower", Metric.SERVER, Load(f"{label}, follower", partial(run, False)), leader)
        if name in ("publish", "post"):
            yield Row(f"three-{name}", Metric.SERVER, leader, kafka)
