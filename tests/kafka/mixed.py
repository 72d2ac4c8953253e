"""Topic requests that release 0.2.0 rejected succeed in a mixed cluster, and all brokers store the same result.

usage: python3 -m tests.kafka.mixed KAFKA_JARS CAUDAL

For releases 0.2.0 and 0.3.0, the controller of one cluster runs the release, and a follower of another. In the end every broker
restarts with it.
"""

import contextlib
import itertools
import os
import sys
import tempfile

from tests.testbed import Broken, TimedOut, free_ports, in_folder, lifeline
from tests.faults import released
from tests.kafka.differential.brokers import wait_for
from tests.kafka.differential.calls import DELETE, SET, TOPIC, first
from tests.kafka.differential.wire import Codec, Connection

SMALL = {"segment.bytes": "1048576", "max.message.bytes": "132096"}

# The settings that each topic has in the end.
EXPECTED = {"created": SMALL, "altered": SMALL, "cli": SMALL, "raised": {}, "unknown": {"retention.ms": "5000000"}, "two": {}}


def succeeds(response):
    if first(response, "errorCode") != 0:
        raise Broken(f"a request failed: {response}")


def change_topics(broker, connection):
    def create(name, replicas=3, configs=()):
        topic = dict(name=name, numPartitions=1, replicationFactor=replicas, configs=configs)
        succeeds(connection.call("CreateTopics", 7, topics=[topic], timeoutMs=30_000))

    def alter(name, *changes):
        configs = [dict(configOperation=operation, name=key, value=value) for operation, key, value in changes]
        succeeds(connection.call("IncrementalAlterConfigs", 1, resources=[dict(resourceType=TOPIC, resourceName=name, configs=configs)]))

    for name in ("created", "raised"):
        create(name, configs=[dict(name="segment.bytes", value="1048576")])
    create("altered")
    create("unknown")
    create("two", replicas=2)
    broker.must("topic", "create", "cli", "-r", "3", "-c", "segment.bytes=1MiB")
    alter("altered", (SET, "segment.bytes", "1048576"))
    alter("raised", (DELETE, "segment.bytes", None))
    alter("unknown", (DELETE, "message.format.version", None), (SET, "retention.ms", "5000000"))


def stored(connection):
    """The settings of each topic that has three replicas, as one broker knows them."""
    topics = connection.call("Metadata", 12, topics=None).get("topics", ())
    resources = [dict(resourceType=TOPIC, resourceName=topic["name"], configurationKeys=None) for topic in topics if len(first(topic, "replicaNodes")) == 3]
    return {
        result["resourceName"]: {config["name"]: config["value"] for config in result["configs"] if config["configSource"] == 1}
        for result in connection.call("DescribeConfigs", 4, resources=resources).get("results", ())
    }


def all_agree(connections):
    for connection in connections:
        connection.close()
        try:
            wait_for("the expected topics", lambda connection=connection: stored(connection) == EXPECTED)
        except TimedOut:
            raise Broken(f"the broker on port {connection.port} has {stored(connection)}") from None


def run(codec, directory, old, new, controller_is_old):
    cluster, ports = in_folder(old, directory, 3), free_ports(3)
    connections = [Connection(codec, port) for port in ports]
    for broker, port in zip(cluster.brokers, ports):
        broker.settings += [f"kafka.listen=127.0.0.1:{port}"]

    def restart(broker, binary):
        broker.stop()
        broker.binary = binary
        cluster.start([broker])
        cluster.wait_until_well()

    def has_wanted_controller():
        controller = cluster.control_leader()
        if (controller.binary == old) != controller_is_old:
            restart(controller, controller.binary)
        return (cluster.control_leader().binary == old) == controller_is_old

    with contextlib.closing(cluster):
        cluster.start()
        # The brokers of the controller's release are the majority, so one of them follows it in a restart.
        upgraded = [broker for broker in cluster.brokers if broker is not cluster.control_leader()][: 1 if controller_is_old else 2]
        for broker in upgraded:
            restart(broker, new)
        wait_for("the controller", has_wanted_controller)
        change_topics(upgraded[0], connections[cluster.brokers.index(upgraded[0])])
        if (cluster.control_leader().binary == old) != controller_is_old:
            raise Broken("the controller changed during the requests")
        all_agree(connections)
        for broker in upgraded:
            restart(broker, old)
        all_agree(connections)
        cluster.stop()


def main():
    jars, new = sys.argv[1], os.path.abspath(sys.argv[2])
    with contextlib.closing(Codec(jars)) as codec:
        for commit, role in itertools.product(released.releases(since_level=2, until_level=3), ("controller", "follower")):
            with tempfile.TemporaryDirectory(prefix="caudal-mixed-") as directory:
                run(codec, directory, released.binary(commit), new, role == "controller")
            print(f"{commit} as the {role}: ok", flush=True)


if __name__ == "__main__":
    lifeline.main(main)
