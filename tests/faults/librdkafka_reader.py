"""Follows a topic from its start with librdkafka, and prints partition, offset and value. Any error of a partition is fatal.

usage: librdkafka_reader.py BOOTSTRAP_SERVERS TOPIC PARTITIONS ISOLATION_LEVEL [RACK]

LIBRDKAFKA_SETTINGS holds further settings, as a JSON object. With a rack, it reports on stderr how many records followers have served.
"""

import json
import os
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

brokers, topic, partitions, level, *rack = sys.argv[1:]
previous = {}


def report(statistics):
    """Counts a partition only if it had the same follower and the same leader at both ends of the interval."""
    count = 0
    for partition, now in json.loads(statistics)["topics"].get(topic, {}).get("partitions", {}).items():
        before, previous[partition] = previous.get(partition, now), now
        if now["broker"] != now["leader"] and all(now[role] == before[role] >= 0 for role in ("broker", "leader")):
            count += now["rxmsgs"] - before["rxmsgs"]
    sys.stderr.write(f"from followers: {count}\n")


settings = {"bootstrap.servers": brokers, "group.id": "unused", "enable.auto.commit": False, "isolation.level": level}
if rack:
    settings |= {"client.rack": rack[0], "statistics.interval.ms": 2000, "stats_cb": report}
consumer = Consumer(settings | json.loads(os.environ.get("LIBRDKAFKA_SETTINGS", "{}")))
consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(int(partitions))])
# With PYTHONUNBUFFERED, sys.stdout would drop the rest of a write that SIGSTOP has interrupted.
with open(sys.stdout.fileno(), "w", closefd=False) as output:
    while True:
        for message in consumer.consume(1000, 0.2):
            if message.error():
                sys.exit(str(message.error()))
            print(message.partition(), message.offset(), message.value().decode(), file=output)
        output.flush()
