"""Groups of the consumer protocol (KIP-848)."""

from tests.kafka.differential.calls import (
    commit,
    committed,
    consumer_beat,
    consumer_join,
    create,
    delete_group,
    delete_offsets,
    describe_group,
    topic_id,
)
from tests.kafka.differential.session import case


class Member:
    def __init__(self, s, name, group="g"):
        self.s, self.id, self.group, self.epoch, self.owned = s, name, group, 0, []

    def _note(self, response):
        if response.get("errorCode") == 0:
            self.epoch = response["memberEpoch"]
            if response["assignment"]:
                self.owned = response["assignment"]["topicPartitions"]
        return response

    def join(self, **more):
        return self._note(consumer_join(self.s, self.group, self.id, **more))

    def beat(self, **more):
        return self._note(consumer_beat(self.s, self.group, self.id, self.epoch, **dict(topicPartitions=self.owned) | more))

    def own(self, count):
        """Sends heartbeats until it has acknowledged so many partitions."""
        self.s.until(f"{count} partitions", self.beat, lambda _: sum(len(topic["partitions"]) for topic in self.owned) == count)
        self.beat()
        return self

    def commit(self, partition=0, topic="t", epoch=None, **more):
        return commit(self.s, self.group, topic, {partition: 1}, self.id, self.epoch if epoch is None else epoch, **more)


def describe(s, group="g"):
    return s.call("ConsumerGroupDescribe", groupIds=[s.name(group)], includeAuthorizedOperations=True)


def unassigned(response):
    """When a new member gets its partitions is up to the broker."""
    return response.without("assignment")


@case("groups", "ConsumerGroupHeartbeat")
def heartbeat_validation(s):
    create(s, "t")
    unusual = {
        "empty group id": dict(groupId=""),
        "no rebalance timeout": dict(rebalanceTimeoutMs=-1),
        "largest rebalance timeout": dict(rebalanceTimeoutMs=2**31 - 1),
        "no subscription": dict(topics=None),
        "empty subscription": dict(topics=[]),
        "unknown topic": dict(topics=["missing"]),
        "invalid topic name": dict(topics=["not valid"]),
        "null partitions": dict(topicPartitions=None),
        "owned partitions": dict(topicPartitions=[dict(topicId=topic_id(s, "t"), partitions=[0])]),
        "empty instance id": dict(instanceId=""),
        "empty rack": dict(rackId=""),
        "range assignor": dict(serverAssignor="range"),
        "uniform assignor": dict(serverAssignor="uniform"),
        "unknown assignor": dict(serverAssignor="nonsense"),
        "invalid pattern": dict(subscribedTopicRegex="("),
        "empty pattern": dict(subscribedTopicRegex=""),
    }
    for number, (name, fields) in enumerate(unusual.items()):
        s.check(f"join, {name}", unassigned(consumer_join(s, f"g{number}", "a", **fields)))
    response = s.check("join, empty member id", unassigned(consumer_join(s, "unnamed", "")))
    s.alias(response["memberId"], "generated")
    member = Member(s, "a")
    member.join()
    member.own(1)
    for group in ("g", "missing"):
        for epoch in (1, -1, -2, -3):
            s.check(f"unknown member with epoch {epoch}, group {group}", consumer_beat(s, group, "nobody", epoch))
    s.check("epoch -2 without an instance id", consumer_beat(s, "g", "a", -2))


@case("groups", "ConsumerGroupHeartbeat")
def reconciliation(s):
    create(s, "t", 2)
    create(s, "other")
    s.at_least(OffsetCommit=9, OffsetFetch=9)
    a, b = Member(s, "a"), Member(s, "b")
    a.join(serverAssignor="range", rackId="r")
    s.check("steady heartbeat", a.own(2).beat(topicPartitions=None))
    s.check("describe", describe(s))
    s.check("describe as a classic group", describe_group(s, "g"))
    s.check("list", s.call("ListGroups"))
    s.check("commit", a.commit())
    s.check("commit with a future epoch", a.commit(epoch=a.epoch + 1))
    s.check("commit with version 8", a.commit(version=8))
    s.check("commit for a topic that is not subscribed", a.commit(topic="other"))
    s.check("commit by an outsider", commit(s, "g", "t", {0: 1}))
    s.check("commit by an unknown member", commit(s, "g", "t", {0: 1}, "nobody", 1))
    for name, member, epoch in (("member", "a", a.epoch), ("future epoch", "a", a.epoch + 1), ("unknown member", "nobody", 1)):
        s.check(f"fetch offsets, {name}", committed(s, "g", "t", member=dict(memberId=member, memberEpoch=epoch)))
    s.check("delete offsets of a subscribed topic", delete_offsets(s, "g", "t"))
    s.check("delete a group with members", delete_group(s, "g"))
    previous = a.epoch
    b.join(serverAssignor="range")
    a.own(1)
    b.own(1)
    kept, lost = (member.owned[0]["partitions"][0] for member in (a, b))
    for name, partition in (("kept", kept), ("lost", lost)):
        for age, epoch in (("current", a.epoch), ("previous", previous)):
            response = a.commit(partition, epoch=epoch)
            response["topics"][0]["partitions"][0]["partitionIndex"] = name
            s.check(f"commit for a {name} partition with the {age} epoch", response)
    s.check("heartbeat with the previous epoch", unassigned(consumer_beat(s, "g", "a", previous, topicPartitions=a.owned)))
    s.check("heartbeat with a future epoch", consumer_beat(s, "g", "b", b.epoch + 5))
    s.check("leave", consumer_beat(s, "g", "b", -1))
    a.own(2)
    s.check("join again with epoch 0", unassigned(a.join(serverAssignor="range")))
    a.beat(subscribedTopicNames=[s.name("other")])
    a.own(1)
    s.check("describe after a new subscription", describe(s))
    s.check("the last member leaves", consumer_beat(s, "g", "a", -1))
    s.check("describe an empty group", describe(s))
    s.check("commit by an outsider to an empty group", commit(s, "g", "t", {0: 1}))
    s.check("delete an empty group", delete_group(s, "g"))


@case("groups", "ConsumerGroupHeartbeat", since=1)
def patterns(s):
    create(s, "t1")
    create(s, "t12")
    create(s, "other")
    member = Member(s, "a")
    member.join(topics=["other"], subscribedTopicRegex=s.name("t."))
    member.own(2)
    s.check("names and a pattern", describe(s))
    member.beat(subscribedTopicRegex=s.name("t.*"))
    member.own(3)
    s.check("a new pattern keeps the names", describe(s))


@case("groups", "ConsumerGroupDescribe")
def static_consumers(s):
    create(s, "t")
    old, new = Member(s, "old"), Member(s, "new")
    old.join(instanceId="i")
    old.own(1)
    s.check("duplicate instance id", unassigned(new.join(instanceId="i")))
    s.check("heartbeat of the running member", unassigned(old.beat(instanceId="i")))
    s.check("instance id of another member", consumer_beat(s, "g", "other", 1, instanceId="i"))
    s.check("unknown instance id", unassigned(consumer_beat(s, "g", "old", old.epoch, instanceId="nobody")))
    s.check("temporary leave", consumer_beat(s, "g", "old", -2, instanceId="i"))
    s.check("describe while it is away", describe(s))
    s.check("the successor joins", new.join(instanceId="i"))
    s.check("heartbeat of the replaced member", old.beat(instanceId="i"))
    s.check("leave of the replaced member", consumer_beat(s, "g", "old", -2, instanceId="i"))
    s.check("heartbeat of the successor", unassigned(new.beat(instanceId="i")))
    s.check("remove by instance id", s.call("LeaveGroup", 5, groupId=s.name("g"), members=[dict(memberId="", groupInstanceId="i")]))
    s.check("heartbeat of the removed member", new.beat())
