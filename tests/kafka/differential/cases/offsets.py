"""Committed offsets of groups without members, and the administration of such groups."""

from tests.kafka.differential.calls import commit, committed, create, delete_group, delete_offsets, delete_topics, describe_group, first
from tests.kafka.differential.session import case


@case("groups", "OffsetCommit")
def commits(s):
    create(s, "t", 2)
    s.at_least(OffsetFetch=5)
    unusual = {
        "offset past the end": (99, {}),
        "offset -1": (-1, {}),
        "offset -2": (-2, {}),
        "offset -100": (-100, dict(committedMetadata="note")),
        "largest offset": (2**63 - 1, {}),
        "null metadata": (1, dict(committedMetadata=None)),
        "metadata of 4096 bytes": (2, dict(committedMetadata="m" * 4096)),
        "metadata of 4097 bytes": (2, dict(committedMetadata="m" * 4097)),
        "metadata of 3000 characters of two bytes": (3, dict(committedMetadata="é" * 3000)),
        "leader epoch 77": (4, dict(committedLeaderEpoch=77)),
        "leader epoch -5": (5, dict(committedLeaderEpoch=-5)),
    }
    for number, (name, (offset, fields)) in enumerate(unusual.items()):
        commit(s, f"g{number}", "t", {0: 0})
        if first(s.check(name, commit(s, f"g{number}", "t", {0: offset}, partition=fields)), "errorCode") == 0:
            s.check(f"{name}, read back", committed(s, f"g{number}", "t"))
    s.check("unknown partition", commit(s, "g", "t", {0: 1, 2: 1, -1: 1}))
    s.check("unknown topic", commit(s, "g", "missing", {0: 1}))
    s.check("no topics", commit(s, "g", "t", {}, topics=[]))
    s.check("retention time", commit(s, "g", "t", {0: 1}, retentionTimeMs=86_400_000))
    twice = [dict(name=s.name("t"), partitions=[dict(partitionIndex=0, committedOffset=offset) for offset in (8, 7)])]
    s.check("partition named twice", commit(s, "g", "t", {}, topics=twice))
    s.check("partition named twice, read back", committed(s, "g", "t"))
    for group in ("g", "new"):
        s.check(f"generation without a member id, group {group}", commit(s, group, "t", {0: 1}, generation=1))
        s.check(f"generation 0 without a member id, group {group}", commit(s, group, "t", {0: 1}, generation=0))
        s.check(f"unknown member, group {group}", commit(s, group, "t", {0: 1}, "nobody", 1))
        s.check(f"member id without a generation, group {group}", commit(s, group, "t", {0: 1}, "nobody"))
    s.check("instance id without a generation", commit(s, "g", "t", {0: 1}, groupInstanceId="i"))
    s.check("empty group id", commit(s, "", "t", {0: 1}, groupId=""))
    s.check("group id with spaces and slashes", commit(s, "a b/ü", "t", {0: 1}))
    s.check("group id with a tab", commit(s, "a\tb", "t", {0: 1}))
    s.check("group id of 300 bytes", commit(s, "g" * 300, "t", {0: 1}))


@case("groups", "OffsetFetch")
def offset_fetches(s):
    create(s, "t", 2)
    commit(s, "g", "t", {0: 5}, partition=dict(committedMetadata="note"))
    s.check("committed, not committed and unknown", committed(s, "g", "t", [0, 1, 2, -1]))
    s.check("partition named twice", committed(s, "g", "t", [0, 0]))
    s.check("no partitions", committed(s, "g", "t", []))
    s.check("unknown topic", committed(s, "g", "missing"))
    s.check("invalid topic name", committed(s, "g", "not valid"))
    s.check("unknown group", committed(s, "missing", "t"))
    s.check("empty group id", committed(s, "", "t", group_id=""))
    s.check("require stable", committed(s, "g", "t", requireStable=True))
    s.check("unknown member", committed(s, "g", "t", member=dict(memberId="nobody", memberEpoch=3)))
    if s.versions["OffsetFetch"] >= 2:
        s.check("all topics", committed(s, "g"))
        s.check("all topics of an unknown group", committed(s, "missing"))
    if s.versions["OffsetFetch"] >= 8:
        s.check("two groups", s.call("OffsetFetch", groups=[dict(groupId=s.name(group), topics=None) for group in ("g", "missing")]))
    delete_topics(s, "t")
    create(s, "t")
    s.check("recreated topic", s.until("the offset to go", lambda: committed(s, "g", "t"), lambda response: "note" not in str(response)))


@case("groups", "FindCoordinator")
def coordinators(s):
    find = lambda *keys, **more: s.call("FindCoordinator", key=keys[0], coordinatorKeys=keys, **more)  # noqa: E731
    s.check("groups", find(s.name("a"), s.name("b")))
    s.check("empty group id", find(""))
    s.check("transaction", s.until("the coordinator", lambda: find("id", keyType=1), lambda response: "'errorCode': 15" not in str(response)))


@case("groups", "DescribeGroups")
def groups_without_members(s):
    create(s, "t", 2)
    commit(s, "g", "t", {0: 1, 1: 1})
    s.check("describe", describe_group(s, "g", includeAuthorizedOperations=True))
    s.check("describe an unknown group", describe_group(s, "missing"))
    s.check("describe as a consumer group", s.call("ConsumerGroupDescribe", groupIds=[s.name("g"), s.name("missing"), ""]))
    s.check("delete offsets of an unknown partition", delete_offsets(s, "g", "t", [0, 2]))
    s.check("delete offsets of an unknown topic", delete_offsets(s, "g", "missing"))
    s.check("delete offsets of an unknown group", delete_offsets(s, "missing", "t"))
    s.check("delete offsets of an empty group id", delete_offsets(s, "", "t", groupId=""))
    s.check("delete offsets again", delete_offsets(s, "g", "t"))
    s.check("remaining offsets", committed(s, "g", "t", [0, 1]))
    s.check("delete the last offset", delete_offsets(s, "g", "t", [1]))
    s.check("describe without offsets", describe_group(s, "g"))
    commit(s, "g", "t", {0: 1})
    s.check("delete twice in one request", s.call("DeleteGroups", groupsNames=[s.name("g")] * 2))
    s.check("delete an unknown group", delete_group(s, "g"))
    s.check("offsets of a deleted group", committed(s, "g", "t"))


@case("groups", "DeleteGroups", stateful=True)
def random_offsets(s):
    create(s, "t", 3)
    pick = s.random
    for _ in range(40):
        group, partitions = pick.choice("ab"), pick.sample(range(4), pick.randint(1, 3))
        action = pick.choice(["commit", "commit", "commit", "fetch", "fetch", "delete offsets", "delete"])
        if action == "commit":
            fields = dict(committedMetadata=pick.choice(["", None, "note"]), committedLeaderEpoch=pick.randint(-1, 2))
            s.check(action, commit(s, group, "t", {index: pick.randint(-2, 9) for index in partitions}, partition=fields))
        elif action == "fetch":
            s.check(action, committed(s, group, "t", partitions))
        else:
            commit(s, group, "t", {0: 0, 2: 0})
            s.check(action, delete_group(s, group) if action == "delete" else delete_offsets(s, group, "t", partitions))
