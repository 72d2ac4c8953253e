"""Follows a topic from its start with librdkafka, and prints partition, offset and value. Any error of a partition is fatal.

usage: librdkafka_reader.py BOOTSTRAP_SERVERS TOPIC PARTITIONS ISOLATION_LEVEL

LIBRDKAFKA_SETTINGS holds further settings, as a JSON object.
"""

import json
import os
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

brokers, topic, partitions, level = sys.argv[1:]
settings = {"bootstrap.servers": brokers, "group.id": "unused", "enable.auto.commit": False, "isolation.level": level}
consumer = Consumer(settings | json.loads(os.environ.get("LIBRDKAFKA_SETTINGS", "{}")))
consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(int(partitions))])
while True:
    for message in consumer.consume(1000, 0.2):
        if message.error():
            sys.exit(str(message.error()))
        print(message.partition(), message.offset(), message.value().decode())
    sys.stdout.flush()
