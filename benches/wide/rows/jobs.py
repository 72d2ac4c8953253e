"""Sixteen workers that take single jobs from a backlog, through gRPC and from a pull consumer of NATS."""

import argparse
from collections.abc import Iterator
from functools import cache, partial

from ..lab import Flags, Lab, Sample, Size, expect, pids
from ..row import Load, Metric, Row
from ..servers import broker, nats, nats_address, new_topic

WORKERS, JOBS = 16, 8000


@cache
def backlog(lab: Lab, address: str, protocol: str) -> Flags:
    """The flags of the workers. Each run has a new queue on the same topic."""
    topic = "jobs" if protocol == "nats" else new_topic(lab, broker(lab))
    flags: Flags = {"address": address, "protocol": protocol, "topic": topic, "records": lab.size.of(JOBS)}
    lab.execute(lab.key_load(flags | {"load": "publish", "per_call": 100}))
    return flags | {"load": "jobs", "callers": WORKERS}


def work(is_combined: bool, lab: Lab) -> Sample:
    cluster = broker(lab)
    flags = backlog(lab, cluster.address, "grpc")
    queue = lab.name("queue")
    cluster.must("queue", "create", queue, "--topic", str(flags["topic"]))

    sample = lab.calls(pids(cluster), flags | {"queue": queue, "combined": is_combined})
    expect("jobs", sample.count, flags["records"])
    expect("jobs that are left", cluster.must("consume", "--queue", queue, "-e"), b"")
    return sample


def nats_work(is_synced: bool, lab: Lab) -> Sample:
    server = nats(lab, is_synced)
    return lab.calls(server.pids, backlog(lab, nats_address(server), "nats") | {"queue": lab.name("queue")})


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    peer = Load("NATS pull and ack", partial(nats_work, False), is_foreign=True)
    synced_peer = Load("synced NATS pull and ack", partial(nats_work, True), is_foreign=True)
    for name, load in (("settle", Load("Receive and Settle", partial(work, False))), ("next", Load("Receive with the outcome", partial(work, True)))):
        yield Row(f"jobs-{name}-nats", Metric.TIME, load, peer, 1)
        yield Row(f"jobs-{name}-nats-synced", Metric.TIME, load, synced_peer, 0.5)
