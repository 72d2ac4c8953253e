"""Which permission each request needs: users with one or two ACLs send every request."""

from tests.kafka.differential import calls
from tests.kafka.differential.batches import batch
from tests.kafka.differential.brokers import ADMIN
from tests.kafka.differential.calls import CLUSTER, GROUP, LATEST, SET, TOPIC
from tests.kafka.differential.cases.access import PREFIXED, acl, acl_filter, password
from tests.kafka.differential.cases.classic import Member
from tests.kafka.differential.cases.configs import BROKER, GROUP_CONFIG
from tests.kafka.differential.cases.topics import without_configs
from tests.kafka.differential.session import case

KINDS = dict(topic=TOPIC, group=GROUP, cluster=CLUSTER)

# A user's name lists its permissions.
USERS = [
    "nothing",
    *(f"topic.{operation}" for operation in "read write create delete alter describe describe_configs alter_configs".split()),
    *(f"group.{operation}" for operation in "read describe delete".split()),
    *(f"cluster.{operation}" for operation in "create alter describe describe_configs alter_configs idempotent_write".split()),
    *("group.read-topic.read", "group.read-topic.describe", "group.describe-topic.describe", "group.delete-topic.read"),
]


def prepare(s, user):
    calls.create(s, "t")
    calls.commit(s, "g", "t", {0: 0})
    calls.consumer_join(s, "running", "member")
    s.call("AlterUserScramCredentials", upsertions=[password(user)])
    for kind, operation in (permission.split(".") for permission in user.split("-") if "." in permission):
        resource = (CLUSTER, "kafka-cluster", operation) if kind == "cluster" else (KINDS[kind], s.prefix, operation, PREFIXED)
        assert calls.first(s.call("CreateAcls", creations=[acl(user, *resource)]), "errorCode") == 0
    s.login(user)


def topic_requests(s):
    s.at_least(Metadata=8, CreateTopics=5)
    for topic in ("t", "missing"):
        s.check(f"Metadata of {topic}", calls.metadata(s, topic, includeTopicAuthorizedOperations=True))
        s.check(f"DescribeTopicPartitions of {topic}", s.call("DescribeTopicPartitions", topics=[dict(name=s.name(topic))]))
        s.check(f"Produce to {topic}", calls.produce(s, topic, batch([s.now]), version=12))
        s.check(f"Fetch from {topic}", calls.fetch(s, topic, {0: 0}, version=12))
        s.check(f"ListOffsets of {topic}", calls.list_offsets(s, topic, LATEST))
        s.check(f"DescribeConfigs of {topic}", calls.describe_configs(s, topic, ["retention.ms"]))
        s.check(f"IncrementalAlterConfigs of {topic}", calls.alter_configs(s, topic, (SET, "flush.ms", "1")))
        s.check(f"CreatePartitions of {topic}", calls.add_partitions(s, topic, 2, validateOnly=True))
        s.check(f"DeleteRecords of {topic}", calls.delete_records(s, topic, 0))
    s.check("Produce by id", calls.produce(s, "t", batch([s.now]), version=13))
    s.check("Fetch by id", calls.fetch(s, "t", {0: 0}, version=13))
    s.check("Metadata by id", s.call("Metadata", 12, topics=[dict(name=None, topicId=calls.topic_id(s, "t"))]))
    s.check("Metadata of all", s.call("Metadata", 10, topics=None, includeClusterAuthorizedOperations=True))
    response = calls.metadata(s, "on-demand", create=True)
    response["topics"] = "denied" if calls.first(response["topics"], "errorCode") == 29 else "allowed"
    s.check("Metadata that creates", response)
    s.check("OffsetForLeaderEpoch", calls.epoch_end(s, "t", -1))
    s.check("InitProducerId", calls.init_producer(s))
    s.check("AlterConfigs", calls.replace_configs(s, "t"))
    s.check("CreateTopics", without_configs(calls.create_topics(s, calls.new_topic(s, "new"))))
    s.check("CreateTopics of t", calls.create_topics(s, calls.new_topic(s, "t")))


def group_requests(s):
    s.check("FindCoordinator", s.call("FindCoordinator", key=s.name("g"), coordinatorKeys=[s.name("g")]))
    s.check("OffsetCommit", calls.commit(s, "g", "t", {0: 1}))
    s.check("OffsetCommit to missing", calls.commit(s, "g", "missing", {0: 1}))
    s.check("OffsetFetch", calls.committed(s, "g", "t"))
    s.check("OffsetFetch of all", calls.committed(s, "g", version=8))
    response = s.call("ListGroups", 0)
    response["groups"] = [group for group in response["groups"] if group["groupId"].startswith(s.prefix)]
    s.check("ListGroups", response)
    s.check("DescribeGroups", calls.describe_group(s, "g", includeAuthorizedOperations=True))
    response = s.call("ConsumerGroupDescribe", groupIds=[s.name("running")])
    response["groups"][0]["members"] = len(response["groups"][0]["members"])
    s.check("ConsumerGroupDescribe", response)
    s.check("ConsumerGroupHeartbeat", calls.consumer_join(s, "consumers", "member").without("assignment"))
    member = Member(s, "a", "classic")
    s.check("JoinGroup", member.join())
    s.check("SyncGroup", member.sync(member))
    s.check("Heartbeat", member.beat())
    s.check("LeaveGroup", member.leave())
    s.check("OffsetDelete", calls.delete_offsets(s, "g", "t"))
    s.check("DeleteGroups", calls.delete_group(s, "running"))


def cluster_requests(s, user):
    resource = lambda kind, name: [dict(resourceType=kind, resourceName=name)]  # noqa: E731
    quota = dict(entity=[dict(entityType="user", entityName=user)], ops=[dict(key="producer_byte_rate", value=1e9)])
    unset = [dict(name="leader.replication.throttled.rate", configOperation=calls.DELETE, value=None)]
    requests = {
        "DescribeCluster": dict(includeClusterAuthorizedOperations=True),
        "DescribeConfigs of a broker": dict(resources=[dict(resource(BROKER, "1")[0], configurationKeys=["nonsense"])]),
        "DescribeConfigs of a group": dict(resources=[dict(resource(GROUP_CONFIG, s.name("g"))[0], configurationKeys=["nonsense"])]),
        "IncrementalAlterConfigs of a broker": dict(resources=[dict(resource(BROKER, "1")[0], configs=unset)], validateOnly=True),
        "ListConfigResources": dict(resourceTypes=[TOPIC]),
        "DescribeLogDirs": dict(topics=[]),
        "DescribeQuorum": dict(topics=[dict(topicName="other", partitions=[dict(partitionIndex=0)])]),
        "ElectLeaders": dict(topicPartitions=[dict(topic=s.name("t"), partitions=[0])]),
        "AlterPartitionReassignments": dict(topics=[dict(name=s.name("t"), partitions=[dict(partitionIndex=0, replicas=[1])])]),
        "ListPartitionReassignments": dict(topics=None),
        "DescribeAcls": acl_filter("nobody"),
        "CreateAcls": dict(creations=[acl(user, TOPIC, s.name("unused"), "read")]),
        "DeleteAcls": dict(filters=[acl_filter("nobody")]),
        "DescribeClientQuotas": dict(components=[dict(entityType="user", matchType=0, match="nobody")]),
        "AlterClientQuotas": dict(entries=[quota], validateOnly=True),
        "DescribeUserScramCredentials": dict(users=[dict(name="nobody")]),
        "AlterUserScramCredentials": dict(upsertions=[password(s.name("user"))]),
    }
    for name, request in requests.items():
        s.check(name, s.call(name.split()[0], **request).without("nodes"))
    s.check("DeleteTopics of missing", calls.delete_topics(s, "missing"))
    s.check("DeleteTopics", calls.delete_topics(s, "t"))


def register(user):
    @case("admin", user=ADMIN, name=f"permissions of {user}")
    def permissions(s):
        prepare(s, user)
        topic_requests(s)
        group_requests(s)
        cluster_requests(s, user)


for name in USERS:
    register(name)
