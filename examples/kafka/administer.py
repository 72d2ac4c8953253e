"""What people do to Kafka clusters with tools, done to Caudal by the libraries that these are made of.

    administer.py HOST:PORT [HOST:PORT ...]

The addresses are those of `kafka.listen`.
"""

import sys
import time
import uuid
from collections.abc import Callable

from confluent_kafka import ElectionType, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, OffsetSpec
from kafka import KafkaAdminClient, KafkaProducer
from kafka import TopicPartition as Partition
from kafka.admin import ConfigResource as Resource
from kafka.admin import NewTopic

PATIENCE_S = 60


def wait_for(expected: object, read: Callable[[], object]) -> None:
    """As in Kafka, the next request may go to a broker that has not applied a change yet."""
    deadline = time.monotonic() + PATIENCE_S
    while (found := read()) != expected:
        assert time.monotonic() < deadline, f"expected {expected}, found {found}"
        time.sleep(0.05)


def by_confluent(brokers: str, topic: str) -> None:
    """Configurations, offsets, records, leaders."""
    admin = AdminClient({"bootstrap.servers": brokers})
    told = admin.describe_cluster().result(PATIENCE_S)
    assert len(told.nodes) == len(brokers.split(",")) and told.controller, told
    wait_for(True, lambda: topic in admin.list_topics(timeout=PATIENCE_S).topics)

    of_topic = ConfigResource("topic", topic)
    change = ConfigEntry("retention.ms", "86400000", incremental_operation=AlterConfigOpType.SET)
    changed = ConfigResource("topic", topic, incremental_configs=[change])
    admin.incremental_alter_configs([changed])[changed].result(PATIENCE_S)
    wait_for("86400000", lambda: admin.describe_configs([of_topic])[of_topic].result(PATIENCE_S)["retention.ms"].value)
    of_broker = ConfigResource("broker", str(told.nodes[0].id))
    assert "log.retention.ms" in admin.describe_configs([of_broker])[of_broker].result(PATIENCE_S)

    at = TopicPartition(topic, 0)
    for spec, offset in [(OffsetSpec.earliest(), 0), (OffsetSpec.latest(), 10), (OffsetSpec.max_timestamp(), 9)]:
        assert admin.list_offsets({at: spec})[at].result(PATIENCE_S).offset == offset, spec
    until = TopicPartition(topic, 0, 5)
    assert admin.delete_records([until])[until].result(PATIENCE_S).low_watermark == 5

    elected = admin.elect_leaders(ElectionType.PREFERRED, [at]).result(PATIENCE_S)
    error = elected[at]
    assert error is None or KafkaException(error).args[0].name() == "ELECTION_NOT_NEEDED", error


def by_kafka_python(brokers: str, topic: str) -> None:
    """Partitions, folders, moves, the quorum."""
    admin = KafkaAdminClient(bootstrap_servers=brokers.split(","))
    admin.create_partitions({topic: 4})
    wait_for(4, lambda: len(admin.describe_topics([topic])[0]["partitions"]))

    def partitions_by_page() -> list[list[int]]:
        first = admin.describe_topic_partitions([topic], response_partition_limit=3)
        second = admin.describe_topic_partitions([topic], cursor=first["next_cursor"])
        return [[partition["partition_index"] for partition in page["topics"][0]["partitions"]] for page in (first, second)]

    wait_for([[0, 1, 2], [3]], partitions_by_page)

    admin.alter_configs([Resource("TOPIC", topic, {"segment.ms": "3600000"})])
    wait_for({"retention.ms", "segment.ms"}, lambda: set(admin.describe_configs([Resource("TOPIC", topic, None)])["topic"][topic]))

    folders = admin.describe_log_dirs()
    assert len(folders) == len(brokers.split(",")), folders
    quorum = admin.describe_metadata_quorum()
    assert quorum, quorum

    at = Partition(topic, 0)
    replicas = admin.describe_topics([topic])[0]["partitions"][0]["replica_nodes"]
    assert admin.alter_partition_reassignments({at: replicas})[at] is None
    admin.list_partition_reassignments()
    admin.close()


def main() -> None:
    """Both, one after the other, on a topic with ten records."""
    brokers = ",".join(sys.argv[1:])
    topic = f"administered-{uuid.uuid4().hex[:8]}"
    admin = KafkaAdminClient(bootstrap_servers=brokers.split(","))
    admin.create_topics([NewTopic(topic, 1, -1)])
    admin.close()
    producer = KafkaProducer(bootstrap_servers=brokers.split(","), acks="all")
    for n in range(10):
        producer.send(topic, b"x", partition=0, timestamp_ms=1_700_000_000_000 + n).get(PATIENCE_S)
    producer.close()
    by_confluent(brokers, topic)
    by_kafka_python(brokers, topic)
    print("administered by two clients")


if __name__ == "__main__":
    main()
