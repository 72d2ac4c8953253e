"""librdkafka's share consumer: two workers accept, release or reject records. The arguments are those of go/share/main.go."""

import os
import signal
import sys
import time

from confluent_kafka import AcknowledgeType, Producer, ShareConsumer

RECORDS = 400


def work(consumer, confirmed):
    """Handles one poll, and returns the records that it has finished."""
    finished = set()
    for message in consumer.poll(0.2):
        assert message.error() is None, message.error()
        n = int(message.value())
        assert n not in confirmed, f"record {n} was delivered after its acknowledgement was confirmed"
        if n % 100 == 1 and message.delivery_count() == 1:
            consumer.acknowledge(message, AcknowledgeType.RELEASE)
        else:
            consumer.acknowledge(message, AcknowledgeType.REJECT if n % 100 == 3 else AcknowledgeType.ACCEPT)
            finished.add(n)
    if not any(consumer.commit_sync(10).values()):
        confirmed |= finished
    return finished


def main(servers, name, victim=None):
    common = {"bootstrap.servers": servers, "enable.metrics.push": False}
    producer = Producer({**common, "batch.num.messages": 20})
    for n in range(RECORDS):
        producer.produce(name, str(n))
    assert producer.flush(60) == 0
    settings = {**common, "group.id": name, "share.acknowledgement.mode": "explicit", "max.poll.records": 20}
    handled, confirmed, must_kill, deadline = set(), set(), victim is not None, time.monotonic() + 120
    with ShareConsumer(settings) as first, ShareConsumer(settings) as second:
        for consumer in first, second:
            consumer.subscribe([name])
        while len(handled) < RECORDS:
            assert time.monotonic() < deadline, f"timed out after {len(handled)} of {RECORDS} records"
            handled |= work(first, confirmed) | work(second, confirmed)
            if must_kill and len(handled) >= RECORDS // 2:
                os.kill(int(victim), signal.SIGKILL)
                must_kill = False
    assert victim or confirmed == handled, f"unconfirmed: {handled - confirmed}"
    print(RECORDS, "records, handled by librdkafka's share consumer")


if __name__ == "__main__":
    main(*sys.argv[1:])
