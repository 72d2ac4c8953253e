"""Group requests leave a state that a broker of the previous release takes over.

usage: python3 -m tests.kafka.mixed_groups KAFKA_JARS CAUDAL

The release founds the cluster. The coordinator is upgraded to the current code, and its two followers are not. One follower takes
over. In the end all three restart with the release, from their snapshots.
"""

import contextlib
import glob
import os
import sys
import tempfile

from tests.testbed import Broken, free_ports, in_folder, lifeline, wait_until
from tests.faults import released
from tests.kafka.differential.brokers import wait_for
from tests.kafka.differential.calls import first
from tests.kafka.differential.wire import Codec, Connection

OFFSETS = [-1, -2, -(2**63), 0]
FENCED_INSTANCE_ID, UNRELEASED_INSTANCE_ID = 82, 111

# Together they exceed the 16 MiB of commands after which a replica takes a snapshot.
LARGE_COMMITS, LARGE_COMMIT_OFFSETS = 6, 800


def expect(response, code=0):
    if first(response, "errorCode") != code:
        raise Broken(f"expected error code {code}: {response}")
    return response


def commit(connection, group, offsets, metadata="note", **identity):
    partitions = [dict(partitionIndex=index, committedOffset=offset, committedMetadata=metadata) for index, offset in offsets]
    expect(connection.call("OffsetCommit", 9, groupId=group, topics=[dict(name="t", partitions=partitions)], **identity))


def classic_members(connection, group):
    def join(member=""):
        request = dict(sessionTimeoutMs=600_000, rebalanceTimeoutMs=600_000, protocolType="other", protocols=[dict(name="p", metadata=b"x")])
        return connection.call("JoinGroup", 9, groupId=group, memberId=member, groupInstanceId="i", **request)

    old = expect(join())
    expect(connection.call("SyncGroup", 3, groupId=group, memberId=old["memberId"], generationId=old["generationId"]))
    new = expect(join())
    expect(join(old["memberId"]), FENCED_INSTANCE_ID)
    commit(connection, group, enumerate(OFFSETS), memberId=new["memberId"], generationIdOrMemberEpoch=new["generationId"], groupInstanceId="i")


def consumers(connection, group):
    def beat(member, epoch, **more):
        return connection.call("ConsumerGroupHeartbeat", 1, groupId=group, memberId=member, memberEpoch=epoch, instanceId="i", **more)

    epoch = expect(beat("old", 0, subscribedTopicNames=["t", "not valid"]))["memberEpoch"]
    expect(beat("new", 0, subscribedTopicNames=["t"]), UNRELEASED_INSTANCE_ID)
    epoch = expect(beat("old", epoch, subscribedTopicRegex="u.*"))["memberEpoch"]
    commit(connection, group, enumerate(OFFSETS), memberId="old", generationIdOrMemberEpoch=epoch)


def outsider(connection, group):
    commit(connection, group, enumerate(OFFSETS), memberId="nobody")


def state(connection, group):
    """The offsets and members of a group; None while this broker does not coordinate it."""
    offsets = connection.call("OffsetFetch", 5, groupId=group, topics=None)
    classic = connection.call("DescribeGroups", 5, groups=[group])
    if first(offsets, "errorCode") != 0 or first(classic, "errorCode") != 0:
        return None
    return offsets["topics"], first(classic, "members"), first(connection.call("ConsumerGroupDescribe", 1, groupIds=[group]), "members")


def all_agree(cluster, connections, expected):
    for group, before in expected.items():
        after = wait_for(f"a coordinator of {group}", lambda group=group: next(filter(None, (state(one, group) for one in connections)), None))
        if after != before:
            raise Broken(f"the release has {after} for {group}, instead of {before}")
        wait_for(f"the lag of {group}", lambda group=group: cluster.run("group", "describe", group)[0] == 0)


def run(codec, directory, old, new):
    cluster, ports = in_folder(old, directory, 3), free_ports(3)
    connections = [Connection(codec, port) for port in ports]
    for broker, port in zip(cluster.brokers, ports):
        broker.settings.append(f"kafka.listen=127.0.0.1:{port}")
    upgraded, connection = cluster.brokers[0], connections[0]

    def coordinated_group(kind):
        names = [f"{kind}-{number}" for number in range(100)]
        response = connection.call("FindCoordinator", 4, coordinatorKeys=names)
        if "failure" in response:
            raise Broken(f"FindCoordinator failed: {response}\n{upgraded.tail()}")
        return next((one["key"] for one in response["coordinators"] if one["nodeId"] == upgraded.node), None)

    def is_balanced():
        return cluster.run("cluster", "balance")[0] == 0 and coordinated_group("probe")

    with contextlib.closing(cluster):
        cluster.start()
        cluster.must("topic", "create", "t", "-p", str(len(OFFSETS)), "-r", "3")
        upgraded.stop()
        upgraded.binary = new
        upgraded.start()
        cluster.wait_until_well()
        # The restart has moved its leaderships away. After a stall, it receives none for 30 s.
        wait_until("the upgraded broker coordinates groups", is_balanced, seconds=120, interval=0.2, details=cluster.tail)

        expected = {}
        for requests in (outsider, classic_members, consumers):
            group = wait_for("a group of the upgraded broker", lambda requests=requests: coordinated_group(requests.__name__))
            requests(connection, group)
            expected[group] = state(connection, group)
            if [one["committedOffset"] for one in expected[group][0][0]["partitions"]] != OFFSETS:
                raise Broken(f"{group} has {expected[group]}")
            if requests is outsider:
                for _ in range(LARGE_COMMITS):
                    commit(connection, group, [(len(OFFSETS) - 1, 0)] * LARGE_COMMIT_OFFSETS, "m" * 4096)
                expected[group] = state(connection, group)
        for broker in cluster.brokers:
            wait_for("a snapshot", lambda broker=broker: glob.glob(f"{broker.data}/**/snapshot-*.snap", recursive=True))
        upgraded.kill()
        all_agree(cluster, connections[1:], expected)
        for broker, client in zip(cluster.brokers, connections):
            client.close()
            if broker is not upgraded:
                broker.stop()
        upgraded.binary = old
        cluster.start()
        all_agree(cluster, connections, expected)
        cluster.wait_until_well()
        cluster.stop()


def main():
    jars, new = sys.argv[1], os.path.abspath(sys.argv[2])
    with contextlib.closing(Codec(jars)) as codec, tempfile.TemporaryDirectory(prefix="caudal-mixed-") as directory:
        run(codec, directory, released.binary(), new)
    print(f"{released.VERSION} takes over groups: ok", flush=True)


if __name__ == "__main__":
    lifeline.main(main)
