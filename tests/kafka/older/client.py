"""kafka-python 2.0.2, with the commands that check.py describes."""

import sys

import six

sys.modules["kafka.vendor.six.moves"] = six.moves

from kafka import KafkaConsumer, KafkaProducer  # noqa: E402


def produce(address, topic, codec, *values):
    producer = KafkaProducer(bootstrap_servers=address, compression_type=None if codec == "none" else codec, acks="all", linger_ms=50)
    for result in [producer.send(topic, value.encode()) for value in values]:
        result.get()
    producer.close()


def consume(address, topic, last):
    settings = dict(group_id=topic, auto_offset_reset="earliest", enable_auto_commit=False, fetch_max_wait_ms=100)
    consumer = KafkaConsumer(topic, bootstrap_servers=address, **settings)
    for record in consumer:
        print(record.value.decode(), flush=True)
        if record.value.decode() == last:
            break
    consumer.commit()
    consumer.close()


{"produce": produce, "consume": consume}[sys.argv[1]](*sys.argv[2:])
