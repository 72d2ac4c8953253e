"""Requests that several cases send. Topics and groups have their short names here."""

import base64
import struct

UNKNOWN_ID = "dW5rbm93bi10b3BpYy1pZA"
TOPIC, GROUP, CLUSTER = 2, 3, 4  # resource types of ACLs; that of topics is also the one of configurations
SET, DELETE, APPEND, SUBTRACT = range(4)
LATEST, EARLIEST, MAX_TIMESTAMP = -1, -2, -3


def first(response, field):
    """The first value of a field, at any depth."""
    if isinstance(response, dict) and field in response:
        return response[field]
    nested = response.values() if isinstance(response, dict) else response if isinstance(response, list) else ()
    return next((found for item in nested if (found := first(item, field)) is not None), None)


def topic_id(s, topic):
    return s.topic_ids.get(topic, UNKNOWN_ID)


def new_topic(s, topic, partitions=1, replicas=1, configs=(), **more):
    configs = [dict(name=name, value=value) for name, value in dict(configs).items()]
    return dict(name=s.name(topic), numPartitions=partitions, replicationFactor=replicas, configs=configs) | more


def create_topics(s, *topics, **more):
    return s.call("CreateTopics", topics=topics, **dict(timeoutMs=30_000) | more)


def create(s, topic, partitions=1, configs=()):
    """Creates a topic that a case needs."""
    response = create_topics(s, new_topic(s, topic, partitions, configs=configs), version=7)
    assert first(response, "errorCode") == 0, f"cannot create {topic}: {response}"
    s.topic_ids[topic] = s.alias(first(response, "topicId"), topic)


def delete_topics(s, *topics, **more):
    names = [s.name(topic) for topic in topics]
    return s.call("DeleteTopics", topicNames=names, topics=[dict(name=name) for name in names], **dict(timeoutMs=30_000) | more)


def add_partitions(s, topic, count, assignments=None, **more):
    assignments = assignments and [dict(brokerIds=brokers) for brokers in assignments]
    return s.call("CreatePartitions", topics=[dict(name=s.name(topic), count=count, assignments=assignments)], timeoutMs=30_000, **more)


def metadata(s, *topics, create=False, **more):
    return s.call("Metadata", topics=[dict(name=s.name(topic)) for topic in topics], allowAutoTopicCreation=create, **more)


def describe_configs(s, topic, keys, **more):
    return s.call("DescribeConfigs", resources=[dict(resourceType=TOPIC, resourceName=s.name(topic), configurationKeys=keys)], **more)


def alter_configs(s, topic, *changes, **more):
    """A change is an operation, a key and a value."""
    configs = [dict(configOperation=operation, name=name, value=value) for operation, name, value in changes]
    return s.call("IncrementalAlterConfigs", resources=[dict(resourceType=TOPIC, resourceName=s.name(topic), configs=configs)], **more)


def replace_configs(s, topic, *configs, **more):
    configs = [dict(name=name, value=value) for name, value in configs]
    return s.call("AlterConfigs", resources=[dict(resourceType=TOPIC, resourceName=s.name(topic), configs=configs)], **more)


def produce(s, topic, records, partition=0, **more):
    data = dict(name=s.name(topic), topicId=topic_id(s, topic), partitionData=[dict(index=partition, records=records)])
    return s.call("Produce", **dict(acks=-1, timeoutMs=30_000, topicData=[data]) | more)


def init_producer(s, **more):
    return s.call("InitProducerId", **dict(transactionalId=None, transactionTimeoutMs=60_000) | more)


def fetch_request(s, topic, offsets, partition=(), **more):
    """`offsets` has an offset for each partition; `partition` has more fields for each."""
    partitions = [dict(partition=index, fetchOffset=offset, partitionMaxBytes=1 << 20) | dict(partition) for index, offset in offsets.items()]
    topics = [dict(topic=s.name(topic), topicId=topic_id(s, topic), partitions=partitions)] if offsets else []
    return dict(maxWaitMs=0, minBytes=1, maxBytes=1 << 24, topics=topics) | more


def fetch(s, topic, offsets, partition=(), **more):
    return s.call("Fetch", **fetch_request(s, topic, offsets, partition, **more))


def list_offsets(s, topic, timestamp, partitions=(0,), epoch=-1, **more):
    partitions = [dict(partitionIndex=index, timestamp=timestamp, currentLeaderEpoch=epoch) for index in partitions]
    return s.call("ListOffsets", **dict(replicaId=-1, timeoutMs=30_000, topics=[dict(name=s.name(topic), partitions=partitions)]) | more)


def epoch_end(s, topic, epoch, current=-1, partition=0):
    partitions = [dict(partition=partition, leaderEpoch=epoch, currentLeaderEpoch=current)]
    return s.call("OffsetForLeaderEpoch", replicaId=-1, topics=[dict(topic=s.name(topic), partitions=partitions)])


def delete_records(s, topic, offset, partition=0):
    return s.call("DeleteRecords", timeoutMs=30_000, topics=[dict(name=s.name(topic), partitions=[dict(partitionIndex=partition, offset=offset)])])


def commit(s, group, topic, offsets, member="", generation=-1, partition=(), **more):
    partitions = [dict(partitionIndex=index, committedOffset=offset) | dict(partition) for index, offset in offsets.items()]
    request = dict(groupId=s.name(group), memberId=member, generationIdOrMemberEpoch=generation, topics=[dict(name=s.name(topic), partitions=partitions)])
    return s.call("OffsetCommit", **request | more)


def committed(s, group, topic=None, partitions=(0,), member=(), group_id=None, **more):
    """Without a topic: all offsets of the group."""
    request = dict(groupId=s.name(group) if group_id is None else group_id, topics=topic and [dict(name=s.name(topic), partitionIndexes=partitions)])
    return s.call("OffsetFetch", **request, groups=[request | dict(member)], **more)


def delete_offsets(s, group, topic, partitions=(0,), **more):
    topics = [dict(name=s.name(topic), partitions=[dict(partitionIndex=index) for index in partitions])]
    return s.call("OffsetDelete", **dict(groupId=s.name(group), topics=topics) | more)


def describe_group(s, group, **more):
    return s.call("DescribeGroups", groups=[s.name(group)], **more)


def delete_group(s, group):
    return s.call("DeleteGroups", groupsNames=[s.name(group)])


def consumer_beat(s, group, member, epoch, **more):
    return s.call("ConsumerGroupHeartbeat", **dict(groupId=s.name(group), memberId=member, memberEpoch=epoch) | more)


def consumer_join(s, group, member, topics=("t",), **more):
    request = dict(rebalanceTimeoutMs=60_000, subscribedTopicNames=topics and [s.name(topic) for topic in topics], topicPartitions=[])
    return consumer_beat(s, group, member, 0, **request | more)


def subscription(s, *topics):
    """The metadata of a classic consumer."""
    names = b"".join(struct.pack(">h", len(name)) + name for name in (s.name(topic).encode() for topic in topics))
    data = struct.pack(">hi", 0, len(topics)) + names + struct.pack(">i", -1)
    s.alias(base64.b64encode(data).decode(), f"subscription to {topics}")
    return data
