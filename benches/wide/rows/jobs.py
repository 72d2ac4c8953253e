"""Sixteen workers that take single jobs from a backlog, through gRPC and from a pull consumer of NATS; and a push subscription."""

import argparse
from collections.abc import Iterator
from functools import cache, partial

from benches.figures.measurements.brokers import Cluster

from ..lab import Flags, Lab, Sample, Size, expect, pids
from ..row import Load, Metric, Row
from ..servers import nats, nats_address, new_topic

WORKERS, JOBS = 16, 8000


@cache
def broker(lab: Lab) -> Cluster:
    return lab.cluster("pubsub.push.allow=127.0.0.1:*")


@cache
def backlog(lab: Lab, address: str, protocol: str) -> Flags:
    """The flags of the workers. Each run has a new queue on the same topic."""
    topic = "jobs" if protocol == "nats" else new_topic(lab, broker(lab))
    flags: Flags = {"address": address, "protocol": protocol, "topic": topic, "records": lab.size.of(JOBS)}
    lab.execute(lab.key_load(flags | {"load": "publish", "per_call": 100}))
    return flags | {"load": "jobs", "callers": WORKERS}


def work(load: Flags, lab: Lab) -> Sample:
    cluster = broker(lab)
    flags = backlog(lab, cluster.address, "grpc")
    queue = lab.name("queue")
    cluster.must("queue", "create", queue, "--topic", str(flags["topic"]))

    sample = lab.calls(pids(cluster), flags | load | {"queue": queue})
    expect("jobs", sample.count, flags["records"])
    cluster.wait_until("every job is finished", lambda: cluster.json("queue", "describe", queue)["lag"] == 0)
    return sample


def nats_work(is_synced: bool, lab: Lab) -> Sample:
    server = nats(lab, is_synced)
    return lab.calls(server.pids, backlog(lab, nats_address(server), "nats") | {"queue": lab.name("queue")})


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    peer = Load("NATS pull and ack", partial(nats_work, False), is_foreign=True)
    synced_peer = Load("synced NATS pull and ack", partial(nats_work, True), is_foreign=True)
    combined = Load("Receive with the outcome", partial(work, {"combined": True}))
    for name, load in (("settle", Load("Receive and Settle", partial(work, {}))), ("next", combined)):
        yield Row(f"jobs-{name}-nats", Metric.TIME, load, peer, 1)
        yield Row(f"jobs-{name}-nats-synced", Metric.TIME, load, synced_peer, 0.5)
    yield Row("push", Metric.SERVER, Load("push subscription", partial(work, {"load": "push"})), combined)
