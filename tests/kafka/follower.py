"""Prints the committed records of partition 0 for followers.py. The arguments are the bootstrap servers, a rack, a topic and an offset."""

import sys

from confluent_kafka import Consumer, TopicPartition

servers, rack, topic, offset = sys.argv[1:]
settings = {"bootstrap.servers": servers, "client.rack": rack, "auto.offset.reset": "error", "isolation.level": "read_committed"}
consumer = Consumer(settings | {"group.id": "unused", "enable.auto.commit": False})
consumer.assign([TopicPartition(topic, 0, int(offset))])
while True:
    if message := consumer.poll(1):
        if message.error():
            sys.exit(str(message.error()))
        print("record", message.offset(), message.value().decode(), flush=True)
