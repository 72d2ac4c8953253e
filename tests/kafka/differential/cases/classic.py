"""Groups of the classic protocol."""

from tests.kafka.differential.calls import commit, committed, create, delete_group, delete_offsets, describe_group, subscription
from tests.kafka.differential.session import case

MEMBER_ID_REQUIRED = 79


class Member:
    def __init__(self, s, name, group="g", instance=None):
        self.s, self.name, self.group, self.instance = s, name, group, instance
        self.id, self.generation = "", -1

    def identity(self):
        return dict(groupId=self.s.name(self.group), memberId=self.id, groupInstanceId=self.instance)

    def begin_join(self, **more):
        """Returns a function that waits for the generation to begin."""
        protocols = [dict(name="range", metadata=subscription(self.s, "t"))]
        request = self.identity() | dict(sessionTimeoutMs=60_000, rebalanceTimeoutMs=60_000, protocolType="consumer", protocols=protocols) | more
        if not request["memberId"] and not self.instance and self.s.versions["JoinGroup"] >= 4:
            response = self.s.call("JoinGroup", **request)
            if response["errorCode"] != MEMBER_ID_REQUIRED:
                return lambda: response
            request["memberId"] = response["memberId"]
        pending = self.s.begin("JoinGroup", **request)
        return lambda: self._joined(pending())

    def _joined(self, response):
        if response.get("errorCode") == 0:
            self.id, self.generation = self.s.alias(response["memberId"], self.name), response["generationId"]
        return response

    def join(self, **more):
        return self.begin_join(**more)()

    def sync(self, *members, **more):
        assignments = [dict(memberId=member.id, assignment=member.name.encode()) for member in members]
        request = dict(generationId=self.generation, protocolType="consumer", protocolName="range", assignments=assignments)
        return self.s.call("SyncGroup", **self.identity() | request | more)

    def beat(self, **more):
        return self.s.call("Heartbeat", **self.identity() | dict(generationId=self.generation) | more)

    def await_rebalance(self):
        return self.s.until("a rebalance", self.beat, lambda response: response["errorCode"] != 0)

    def commit(self, **more):
        return commit(self.s, self.group, "t", {0: 1}, **dict(member=self.id, generation=self.generation, groupInstanceId=self.instance) | more)

    def leave(self, **more):
        member = dict(memberId=self.id, groupInstanceId=self.instance) | more
        return self.s.call("LeaveGroup", groupId=self.s.name(self.group), memberId=member["memberId"], members=[member])


def stable(s, name, group="g", instance=None):
    member = Member(s, name, group, instance)
    member.join()
    member.sync(member)
    return member


@case("groups", "JoinGroup")
def join_validation(s):
    create(s, "t")
    unusual = {
        "empty group id": dict(groupId=""),
        "session timeout 999": dict(sessionTimeoutMs=999),
        "session timeout 1800001": dict(sessionTimeoutMs=1_800_001),
        "rebalance timeout 500": dict(rebalanceTimeoutMs=500),
        "largest rebalance timeout": dict(rebalanceTimeoutMs=2**31 - 1),
        "no protocols": dict(protocols=[]),
        "empty protocol type": dict(protocolType=""),
        "another protocol type": dict(protocolType="connect", protocols=[dict(name="default", metadata=b"opaque")]),
        "empty metadata": dict(protocols=[dict(name="range", metadata=b"")]),
        "empty protocol name": dict(protocols=[dict(name="", metadata=b"x")]),
        "unknown member id in a new group": dict(memberId="nobody"),
    }
    pending = {name: Member(s, f"m{number}", f"g{number}").begin_join(**fields) for number, (name, fields) in enumerate(unusual.items())}
    for name, response in pending.items():
        s.check(name, response())
    member = stable(s, "a")
    s.check("protocol type of another group", Member(s, "b").join(protocolType="connect"))
    s.check("no common protocol", Member(s, "b").join(protocols=[dict(name="sticky", metadata=subscription(s, "t"))]))
    s.check("the group is undisturbed", member.beat())


@case("groups", "JoinGroup")
def rebalances(s):
    create(s, "t")
    a, b = Member(s, "a"), Member(s, "b")
    s.check("first join", a.join())
    s.check("describe before the sync", describe_group(s, "g"))
    s.check("heartbeat before the sync", a.beat())
    s.check("commit before the sync", a.commit())
    s.check("first sync", a.sync(a))
    s.check("sync again", a.sync())
    s.check("describe a stable group", describe_group(s, "g"))
    joining = b.begin_join()
    s.check("heartbeat in a rebalance", a.await_rebalance())
    s.check("commit in a rebalance", a.commit())
    s.check("sync in a rebalance", a.sync(a))
    s.check("list in a rebalance", s.call("ListGroups"))
    previous, leader = a.generation, a.join()
    s.check("the follower joins", joining())
    s.check("the leader joins", leader)
    s.check("the leader leaves the follower out", a.sync(a))
    s.check("the follower syncs", b.sync())
    s.check("heartbeat of the previous generation", a.beat(generationId=previous))
    s.check("commit of the previous generation", a.commit(generation=previous))
    s.check("the follower joins again unchanged", b.join())
    s.check("heartbeat after that", a.beat())
    s.check("the leader leaves", a.leave())
    s.check("heartbeat after the leader left", b.beat())
    s.check("the follower takes over", b.join())
    s.check("its sync", b.sync(b))
    previous = b.generation
    s.check("the leader joins again unchanged", b.join())
    s.check("heartbeat of the generation before that", b.beat(generationId=previous))
    s.check("the last member leaves", b.leave())
    s.check("describe an empty group", describe_group(s, "g"))
    s.check("commit after leaving", b.commit())
    s.check("offsets", committed(s, "g", "t"))


@case("groups", "SyncGroup")
def member_validation(s):
    create(s, "t")
    create(s, "other")
    member = stable(s, "a")
    unusual = {
        "unknown member": dict(memberId="nobody"),
        "empty member id": dict(memberId=""),
        "future generation": dict(generationId=member.generation + 1),
        "generation -1": dict(generationId=-1),
        "unknown group": dict(groupId=s.name("missing")),
        "empty group id": dict(groupId=""),
        "unknown instance id": dict(groupInstanceId="nobody"),
    }
    s.at_least(Heartbeat=s.versions["SyncGroup"] - 1, OffsetCommit=7)
    for name, fields in unusual.items():
        s.check(f"heartbeat, {name}", member.beat(**fields))
        s.check(f"sync, {name}", member.sync(**fields))
        renamed = {"generation" if field == "generationId" else field: value for field, value in fields.items()}
        if name != "empty group id":
            s.check(f"commit, {name}", member.commit(**renamed))
    s.check("sync, another protocol", member.sync(protocolName="sticky"))
    s.check("sync, another protocol type", member.sync(protocolType="connect"))
    s.check("commit by an outsider", commit(s, "g", "t", {0: 1}))
    s.check("commit for a topic that is not subscribed", commit(s, "g", "other", {0: 1}, member.id, member.generation))
    s.check("delete offsets of a subscribed topic", delete_offsets(s, "g", "t"))
    s.check("delete offsets of another topic", delete_offsets(s, "g", "other"))
    s.check("delete a group with members", delete_group(s, "g"))
    s.check("unknown member id joins", Member(s, "b").join(memberId="nobody", protocols=[dict(name="sticky", metadata=b"")]))


@case("groups", "LeaveGroup")
def leaving(s):
    create(s, "t")
    member = stable(s, "a")
    s.check("unknown member", member.leave(memberId="nobody"))
    s.check("empty member id", member.leave(memberId=""))
    s.check("unknown group", Member(s, "b", "missing").leave(memberId="nobody"))
    s.check("empty group id", s.call("LeaveGroup", groupId="", memberId="nobody", members=[dict(memberId="nobody")]))
    s.check("leave", member.leave())
    s.check("leave again", member.leave())
    s.check("describe a group that never committed", describe_group(s, "g"))
    s.check("delete it", delete_group(s, "g"))


@case("groups", "JoinGroup", since=5)
def static_members(s):
    create(s, "t")
    s.at_least(Heartbeat=3, SyncGroup=3, LeaveGroup=3, OffsetCommit=7, DescribeGroups=4)
    old, new = stable(s, "old", instance="i"), Member(s, "new", instance="i")
    s.check("the successor joins", new.join())
    s.check("the successor syncs", new.sync())
    s.check("describe", describe_group(s, "g"))
    s.check("heartbeat of the replaced member", old.beat())
    s.check("sync of the replaced member", old.sync())
    s.check("commit of the replaced member", old.commit())
    s.check("leave of the replaced member", old.leave())
    s.check("heartbeat of the successor", new.beat())
    s.check("heartbeat without the instance id", new.beat(groupInstanceId=None))
    s.check("join of the replaced member", old.join())
    s.check("heartbeat of the successor after that", new.beat())
    s.check("remove an unknown instance", new.leave(memberId="", groupInstanceId="nobody"))
    s.check("remove by instance id", new.leave(memberId=""))
    s.check("heartbeat of the removed member", new.beat())


@case("groups", "ListGroups")
def group_lists(s):
    create(s, "t")
    stable(s, "a")
    commit(s, "offsets", "t", {0: 1})
    Member(s, "b", "syncing").join()
    s.check("all", s.call("ListGroups"))
    for states in (["Stable"], ["empty", "CompletingRebalance"], ["nonsense"]):
        s.check(f"states {states}", s.call("ListGroups", statesFilter=states))
    for types in (["Classic"], ["consumer"], ["nonsense"]):
        s.check(f"types {types}", s.call("ListGroups", typesFilter=types))
