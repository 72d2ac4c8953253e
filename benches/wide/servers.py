"""The servers that the rows of a module share, and their topics."""

from contextlib import closing
from functools import cache

from benches.compare import packages
from benches.compare.servers import Nats
from benches.figures.measurements.brokers import Cluster
from tests.testbed import Broken, Door

from .lab import Lab


@cache
def broker(lab: Lab) -> Cluster:
    return lab.cluster()


@cache
def nats(lab: Lab, is_synced: bool) -> Nats:
    try:
        binary = packages.nats_server(packages.ROOT / "target/compare")
    except packages.Unavailable as why:
        raise Broken(f"cannot build NATS; pass --skip '*nats*' to leave it out: {why}") from None

    directory = lab.path("nats")
    directory.mkdir()
    return lab.enter_context(closing(Nats(directory, 1, binary, is_synced)))


def nats_address(server: Nats) -> str:
    return f"127.0.0.1:{server.ports[0]}"


def new_topic(lab: Lab, cluster: Cluster, *settings: str, partitions: int = 1) -> str:
    name = lab.name("topic")
    cluster.must("topic", "create", name, "-p", str(partitions), *(f"--config={setting}" for setting in settings))
    return name


def stored(cluster: Door, *topics: str) -> int:
    """The sum of the topics' end offsets."""
    return sum(partition["high_watermark"] for topic in cluster.json("topic", "describe", *topics)["topics"] for partition in topic["partitions"])
