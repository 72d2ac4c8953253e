"""The unmodified librdkafka, by confluent-kafka, as a process of fault scripts: see kafka_clients.py.

    librdkafka_client.py produce ADDRESSES TOPIC
    librdkafka_client.py consume ADDRESSES TOPIC GROUP NUMBER PROTOCOL [ASSIGNOR]
"""

import os
import signal
import sys

import confluent_kafka

OUT = sys.stdout.fileno()
AT_ONCE = 100  # records between two commits

# Kafka's protocol makes these retriable, but librdkafka does not mark a commit that has failed with them as such.
COORDINATOR_ERRORS = {
    confluent_kafka.KafkaError.COORDINATOR_LOAD_IN_PROGRESS,
    confluent_kafka.KafkaError.COORDINATOR_NOT_AVAILABLE,
    confluent_kafka.KafkaError.NOT_COORDINATOR,
}


def produce(brokers, topic):
    """Each line of the input is `PARTITION VALUE`, each of the output `PARTITION OFFSET VALUE`, with tabs."""
    producer = confluent_kafka.Producer({"bootstrap.servers": brokers, "enable.idempotence": True, "linger.ms": 5})

    def told(error, message):
        if error:
            sys.stderr.write(f"{error}\n")
            os._exit(1)
        os.write(OUT, b"%d\t%d\t%s\n" % (message.partition(), message.offset(), message.value()))

    for line in sys.stdin.buffer:
        partition, value = line.rstrip(b"\n").split(b"\t")
        while True:
            try:
                producer.produce(topic, value, partition=int(partition), on_delivery=told)
                break
            except BufferError:
                producer.poll(0.1)
        producer.poll(0)
    sys.exit(1 if producer.flush(120) else 0)


def consume(brokers, topic, group, number, protocol, assignor=None):
    """Writes down what it handles, then commits it."""
    settings = {
        "bootstrap.servers": brokers,
        "group.id": group,
        "group.protocol": protocol,
        "client.id": f"librdkafka-{number}",
        "enable.auto.commit": False,
        "auto.offset.reset": "earliest",
    }
    if assignor:
        settings |= {"session.timeout.ms": 10_000, "partition.assignment.strategy": assignor}
    consumer, going, at_hand = confluent_kafka.Consumer(settings), [], []

    def finish():
        """Also before a partition goes to another member."""
        if at_hand:
            line = "\nhandle\t{}\t{}\t{}\t{}\t.\n"
            told = [line.format(number, m.partition(), m.offset(), m.value().decode()) for m in at_hand]
            os.write(OUT, "".join(told).encode())
            at_hand.clear()
            commit(consumer)

    signal.signal(signal.SIGTERM, lambda *_: going.append(True))
    consumer.subscribe([topic], on_revoke=lambda *_: finish(), on_lost=lambda *_: at_hand.clear())
    while not going:
        message = consumer.poll(0 if at_hand else 0.2)
        if message and not message.error():
            at_hand.append(message)
        if not message or len(at_hand) >= AT_ONCE:
            finish()
        if message and message.error() and message.error().fatal():
            sys.exit(f"{message.error()}")
    finish()
    consumer.close()


def commit(consumer):
    """Until the coordinator has it: another broker may have to take over first."""
    while True:
        try:
            return consumer.commit(asynchronous=False)
        except confluent_kafka.KafkaException as failed:
            error = failed.args[0]
            if not error.retriable() and error.code() not in COORDINATOR_ERRORS:
                raise


if __name__ == "__main__":
    {"produce": produce, "consume": consume}[sys.argv[1]](*sys.argv[2:])
