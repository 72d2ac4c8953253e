"""Grows the cluster from one broker to four, with the steps of docs/guides/growing.md."""

from tests.testbed import Broken
from tests.faults import mixed_load
from tests.soak.site import SEEDS


def under_replicated(cluster, topics):
    alive = {broker.node for broker in cluster.brokers}
    for topic in (*topics, "__groups", "__schemas"):
        for nodes in mixed_load.placements(cluster, topic):
            if len(alive.intersection(nodes)) < 3:
                yield f"a partition of {topic} has only the replicas {nodes}"


def steps(site, topics):
    """Yields what happened after each step."""
    cluster, first = site.cluster, site.cluster.brokers[0]
    site.door.address = site.addresses("grpc")
    while len(cluster.brokers) < SEEDS:
        yield f"add {site.add_broker().node}"
    cluster.wait_until_well()
    first.stop()
    first.settings.append(site.seeds)
    first.start()
    yield f"restart {first.node} with seeds"
    if not any(under_replicated(cluster, topics)):
        raise Broken("the check of replicas does not notice partitions that have only one")
    cluster.must("topic", "replicate", "--all", "--yes")
    cluster.wait_until("every partition has three replicas", lambda: not any(under_replicated(cluster, topics)), 1)
    cluster.wait_until_well()
    yield "replicate every topic"
    yield f"add {site.add_broker().node}"
    cluster.wait_until_well()
