"""Metadata, and the creation, growth and deletion of topics."""

from tests.kafka.differential.batches import batch
from tests.kafka.differential.calls import (
    EARLIEST,
    UNKNOWN_ID,
    add_partitions,
    create,
    create_topics,
    delete_records,
    delete_topics,
    list_offsets,
    metadata,
    new_topic,
    produce,
    topic_id,
)
from tests.kafka.differential.session import case


def without_configs(response):
    """Which settings exist is compared in one place, in `configs.py`."""
    for topic in response.get("topics", ()):
        if topic.get("configs"):
            topic["configs"] = [config for config in topic["configs"] if config["name"] == "retention.ms"]
    return response


def assigned(s, topic, assignments, **more):
    assignments = [dict(partitionIndex=index, brokerIds=brokers) for index, brokers in assignments]
    return new_topic(s, topic, -1, -1, assignments=assignments) | more


@case("admin", "CreateTopics")
def topic_creation(s):
    requests = {
        "plain": [new_topic(s, "t", 2, configs={"retention.ms": "1000000"})],
        "existing": [new_topic(s, "t")],
        "existing, with invalid numbers": [new_topic(s, "t", 0, 0)],
        "defaults": [new_topic(s, "defaults", -1, -1)],
        "named twice": [new_topic(s, "twice"), new_topic(s, "twice"), new_topic(s, "once")],
        "no topics": [],
        "empty name": [new_topic(s, "") | dict(name="")],
        "name with a space": [new_topic(s, "not valid")],
        "name of dots": [new_topic(s, "") | dict(name="..")],
        "name of 250 characters": [new_topic(s, "n" * (250 - len(s.prefix)))],
        "name with a dot": [new_topic(s, "a.b")],
        "name that collides with it": [new_topic(s, "a_b")],
        "0 partitions": [new_topic(s, "bad", 0)],
        "-2 partitions": [new_topic(s, "bad", -2)],
        "a million partitions": [new_topic(s, "bad", 1_000_000)],
        **{f"replication factor {count}": [new_topic(s, "bad", 1, count)] for count in (0, -2, 2, 3)},
        "assignments": [assigned(s, "assigned", [(1, [1]), (0, [1])])],
        "assignments and numbers": [assigned(s, "bad", [(0, [1])], numPartitions=1)],
        "assignments from 1": [assigned(s, "bad", [(1, [1])])],
        "assignment to an unknown broker": [assigned(s, "bad", [(0, [9])])],
        "assignment to one broker twice": [assigned(s, "bad", [(0, [1, 1])])],
        "assignment to no broker": [assigned(s, "bad", [(0, [])])],
        "null setting": [new_topic(s, "null", configs={"retention.ms": None})],
        "unknown setting": [new_topic(s, "bad", configs={"nonsense": "1"})],
        "small segments": [new_topic(s, "small", configs={"segment.bytes": "1048576"})],
    }
    for name, topics in requests.items():
        s.check(name, without_configs(create_topics(s, *topics)))
    s.check("validate only", without_configs(create_topics(s, new_topic(s, "validated", 3), validateOnly=True)))
    s.check("validate an existing topic", create_topics(s, new_topic(s, "t"), validateOnly=True))
    s.check("what exists", metadata(s, "t", "defaults", "twice", "once", "assigned", "bad", "validated", version=12))


@case("admin", "DeleteTopics")
def topic_deletion(s):
    for topic in "abcd":
        create(s, topic)
    s.check("one known, one unknown", delete_topics(s, "a", "missing"))
    s.check("again", delete_topics(s, "a"))
    s.check("named twice", delete_topics(s, "b", "b"))
    s.check("invalid name", delete_topics(s, "not valid"))
    s.check("no topics", delete_topics(s))
    if s.versions["DeleteTopics"] >= 6:
        by_id = lambda topic: dict(name=None, topicId=topic_id(s, topic))  # noqa: E731
        requests = {
            "unknown id": [by_id("missing")],
            "name and id": [by_id("d") | dict(name=s.name("d"))],
            "neither name nor id": [dict(name=None)],
            "id twice": [by_id("c"), by_id("c")],
            "by id": [by_id("c")],
        }
        for name, topics in requests.items():
            s.check(name, s.call("DeleteTopics", topics=topics, timeoutMs=30_000))
    s.check("what remains", metadata(s, *"abcd", version=12))


@case("admin", "Metadata")
def topic_metadata(s):
    create(s, "t", 2)
    version = s.versions["Metadata"]
    s.check("known", metadata(s, "t", includeTopicAuthorizedOperations=True, includeClusterAuthorizedOperations=True))
    s.check("named twice", metadata(s, "t", "t"))
    s.check("no topics", metadata(s))
    s.check("invalid name", metadata(s, "not valid"))
    s.check("invalid name, on demand", metadata(s, "not valid", create=True))
    s.check("empty name", s.call("Metadata", topics=[dict(name="")]))
    if version >= 1:
        s.check("all", s.call("Metadata", topics=None))
    if version >= 4:
        s.check("unknown", metadata(s, "missing", includeTopicAuthorizedOperations=True))
    if version >= 12:
        s.check("by id", s.call("Metadata", topics=[dict(name=None, topicId=topic_id(s, "t")), dict(name=None, topicId=UNKNOWN_ID)]))
        s.check("by id, with an empty name", s.call("Metadata", topics=[dict(name="", topicId=topic_id(s, "t"))]))
    s.check("on demand", metadata(s, "new", create=True))
    s.until("the topic", lambda: metadata(s, "new"), lambda response: response["topics"][0]["errorCode"] == 0)
    s.broker.settle()
    s.check("created on demand", metadata(s, "new"))


@case("admin", "DescribeTopicPartitions")
def topic_pages(s):
    create(s, "a", 3)
    create(s, "c", 2)

    def describe(*topics, limit=2000, cursor=None):
        cursor = cursor and dict(topicName=s.name(cursor[0]), partitionIndex=cursor[1])
        return s.call("DescribeTopicPartitions", topics=[dict(name=s.name(topic)) for topic in topics], responsePartitionLimit=limit, cursor=cursor)

    for limit in (-1, 0, 1, 3, 4, 5, 2**31 - 1):
        s.check(f"limit {limit}", describe("c", "a", limit=limit))
    for cursor in (("a", 1), ("a", 3), ("a", 9), ("a", -1), ("b", 0), ("c", 1)):
        s.check(f"cursor {cursor}", describe("a", "c", limit=3, cursor=cursor))
    s.check("named twice", describe("a", "a"))
    s.check("unknown", describe("a", "b", "c"))
    s.check("unknown, after a full page", describe("a", "b", "c", limit=3))
    s.check("invalid name", describe("not valid"))


@case("admin", "CreatePartitions")
def partition_growth(s):
    create(s, "t", 2)
    for count in (2, 1, 0, -1, 1_000_000, 3):
        s.check(f"to {count}", add_partitions(s, "t", count))
    s.check("validate only", add_partitions(s, "t", 9, validateOnly=True))
    s.check("unknown topic", add_partitions(s, "missing", 2))
    s.check("invalid name", add_partitions(s, "not valid", 2))
    for name, assignments in {"too many": [[1], [1]], "none": [], "unknown broker": [[9]], "no broker": [[]], "two replicas": [[1, 1]]}.items():
        s.check(f"assignments: {name}", add_partitions(s, "t", 4, assignments, validateOnly=True))
    s.check("assignments", add_partitions(s, "t", 4, [[1]]))
    s.check("named twice", s.call("CreatePartitions", topics=[dict(name=s.name("t"), count=6, assignments=None)] * 2, timeoutMs=30_000))
    s.check("result", metadata(s, "t"))


@case("admin", "DeleteRecords")
def record_deletion(s):
    create(s, "t", 2)
    produce(s, "t", batch([s.now] * 5))
    for offset in (0, 2, 1, 6, -2, 5, -1):
        s.check(f"before {offset}", delete_records(s, "t", offset))
        s.check(f"start after {offset}", list_offsets(s, "t", EARLIEST))
    s.check("empty partition", delete_records(s, "t", -1, 1))
    s.check("unknown partition", delete_records(s, "t", 0, 2))
    s.check("unknown topic", delete_records(s, "missing", 0))


@case("admin", stateful=True)
def random_topics(s):
    pick = s.random
    s.at_least(Metadata=4)
    for _ in range(40):
        topic, action = pick.choice("ab"), pick.choice(["create", "create", "validate only", "grow", "delete", "metadata"])
        if action in ("create", "validate only"):
            s.check(action, without_configs(create_topics(s, new_topic(s, topic, pick.randint(-1, 3)), validateOnly=action != "create")))
        elif action == "grow":
            s.check(action, add_partitions(s, topic, pick.randint(1, 5)))
        else:
            s.check(action, delete_topics(s, topic) if action == "delete" else metadata(s, "a", "b"))
