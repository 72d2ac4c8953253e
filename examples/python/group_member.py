#!/usr/bin/env python3
"""A member of a consumer group written from the .proto files alone. It shares a topic with two members of the SDK.

usage: group_member.py CAUDAL HOST:PORT...      with the generated modules on PYTHONPATH; run.sh does all of it
"""

import queue
import subprocess
import sys
import threading
import uuid

from caudal.v1 import group_pb2, group_pb2_grpc, record_pb2

from caudal_client import Cluster, Member
from caudal_login import Login

TIMEOUT = 60  # seconds, for each wait
PARTITIONS = 6
RECORDS = 100  # for each partition


def check(what, found, wanted):
    if found != wanted:
        sys.exit(f"{what}: {found!r}, expected {wanted!r}")
    print(f"ok: {what}")


class SdkMember:
    """A member of the SDK, by the command line: it prints the partition and offset of each record."""

    def __init__(self, caudal, address, group, topic, handle):
        command = [caudal, "consume", topic, "-g", group, "-b", address, "-f", "%p %o\n"]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        threading.Thread(target=self.listen, args=(handle,), daemon=True).start()

    def listen(self, handle):
        for line in self.process.stdout:
            handle(*map(int, line.split()))

    def stop(self):
        self.process.terminate()
        self.process.wait(timeout=TIMEOUT)


def main():
    caudal, *addresses = sys.argv[1:]
    cluster = Cluster(*addresses, login=Login())
    group, topic = f"python-{uuid.uuid4().hex[:8]}", f"shared-{uuid.uuid4().hex[:8]}"
    cluster.create(topic, PARTITIONS)
    groups = group_pb2_grpc.GroupServiceStub

    def shares():
        """How many partitions each member has, the fewest first."""
        described = cluster.ask(groups, "DescribeGroup", group_pb2.DescribeGroupRequest(group_id=group))
        if described.group.state != group_pb2.GROUP_STATE_STABLE:
            return []
        return sorted(sum(len(t.partitions) for t in member.assigned) for member in described.members)

    handled = queue.Queue()

    def by(who):
        return lambda partition, offset: handled.put((partition, offset, who))

    def turn():
        for _, partition, fetched in member.poll(wait=0.1):
            by("python")(partition, fetched.offset)

    member = Member(cluster, group, topic)
    turn()
    others = [SdkMember(caudal, ",".join(addresses), group, topic, by(who)) for who in ("first", "second")]
    while shares() != [2, 2, 2]:
        turn()
    print("ok: three members have two partitions each")

    for partition in range(PARTITIONS):
        cluster.produce(topic, partition, [record_pb2.Record(value=b"x")] * RECORDS)
    seen = []
    while len(seen) < PARTITIONS * RECORDS:
        turn()
        while not handled.empty():
            seen.append(handled.get())
    check("every record is handled, and once", len({(p, o) for p, o, _ in seen}), PARTITIONS * RECORDS)
    check("each member did a third", {who: [w for _, _, w in seen].count(who) for who in ("python", "first", "second")},
          dict.fromkeys(("python", "first", "second"), 2 * RECORDS))

    member.leave(finished=True)
    while shares() != [3, 3]:
        pass
    print("ok: the others have its partitions")
    for other in others:
        other.stop()
    offsets = member.say("FetchOffsets", group_pb2.FetchOffsetsRequest(group_id=group)).offsets
    check("everything is committed", [one.offset for one in offsets], [RECORDS] * PARTITIONS)
    print("all good")


if __name__ == "__main__":
    main()
