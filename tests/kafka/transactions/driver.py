"""The Python clients behind the commands of tests/faults/drivers.py.

usage: driver.py librdkafka|kafka-python|aiokafka BOOTSTRAP_SERVERS

LIBRDKAFKA_SETTINGS holds further settings of librdkafka, as a JSON object.
"""

import asyncio
import importlib
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor, wait

PATIENCE, HANG, POLL, LINGER = 60, 15, 0.1, 0.5


def partition_of(value):
    return int(value.split(":")[0])


class Commands:
    """A subclass adapts one library. Its `poll` returns one record as (value, partition, offset), or None."""

    def __init__(self, brokers):
        self.library, self.brokers, self.producer = importlib.import_module(self.MODULE), brokers, None

    def read(self, topic, level, *awaited):
        consumer, values = self.consumer(None, level), []
        self.call(consumer.assign, [self.library.TopicPartition(topic, partition) for partition in (0, 1)])
        while True:
            complete = set(awaited) <= set(values)
            if record := self.poll(consumer, LINGER if complete else POLL):
                values.append(record[0])
            elif complete:
                self.close(consumer)
                return " ".join(values)

    def copy(self, name, source, target, count, end):
        self.init(name, 60_000)
        consumer, values, offsets = self.consumer(name, "read_committed"), [], {}
        self.call(consumer.subscribe, [source])
        while len(values) < int(count):
            if record := self.poll(consumer, POLL):
                value, partition, offset = record
                values.append(value)
                offsets[source, partition] = offset + 1
        self.begin()
        self.send(target, *values)
        self.send_offsets(offsets, consumer, name)
        getattr(self, end)()
        self.close(consumer)

    def call(self, function, *arguments):
        return function(*arguments)

    def begin(self):
        self.producer.begin_transaction()

    def close(self, consumer):
        consumer.close()


class Librdkafka(Commands):
    MODULE = "confluent_kafka"
    SETTINGS = json.loads(os.environ.get("LIBRDKAFKA_SETTINGS", "{}"))
    # A consumer that never joins a group, and the name of that group.
    outsider = outsider_group = None
    thread = ThreadPoolExecutor(1)

    def consumer(self, group, level):
        settings = {"bootstrap.servers": self.brokers, "group.id": group or "unused", "isolation.level": level}
        return self.library.Consumer(self.SETTINGS | settings | {"auto.offset.reset": "earliest", "enable.auto.commit": False})

    def poll(self, consumer, seconds):
        message = consumer.poll(seconds)
        if message is None:
            return None
        if message.error():
            raise self.library.KafkaException(message.error())
        return message.value().decode(), message.partition(), message.offset()

    def init(self, name, timeout_ms):
        settings = {"bootstrap.servers": self.brokers, "transactional.id": name, "transaction.timeout.ms": timeout_ms, "linger.ms": 0}
        self.producer = self.library.Producer(self.SETTINGS | settings)
        self.producer.init_transactions(PATIENCE)

    def send(self, topic, *values):
        self.produce(topic, [{"value": value, "partition": partition_of(value)} for value in values])

    def put(self, topic, *pairs):
        self.produce(topic, [{"key": key, "value": value or None} for key, value in (pair.split("=") for pair in pairs)])

    def produce(self, topic, records):
        errors = []
        for record in records:
            self.producer.produce(topic, **record, on_delivery=lambda error, _: errors.append(error))
        if self.producer.flush(PATIENCE):
            raise TimeoutError("flush")
        if error := next((error for error in errors if error is not None), None):
            raise self.library.KafkaException(error)

    def send_offsets(self, offsets, consumer, _group):
        positions = [self.library.TopicPartition(*partition, offset) for partition, offset in offsets.items()]
        self.producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata(), PATIENCE)

    def offset(self, group, topic, offset):
        if group != self.outsider_group:
            self.outsider, self.outsider_group = self.consumer(group, "read_committed"), group
        sending = self.thread.submit(self.send_offsets, {(topic, 0): int(offset)}, self.outsider, group)
        # librdkafka 2.16 hangs beyond its timeout if the group's coordinator is unavailable for long. Only a restart helps.
        if not wait([sending], HANG).done:
            print("error send_offsets_to_transaction hangs", flush=True)
            os.execv(sys.executable, sys.orig_argv)
        sending.result()

    def committed(self, group, topic):
        consumer = self.consumer(group, "read_committed")
        [position] = consumer.committed([self.library.TopicPartition(topic, 0)], PATIENCE)
        consumer.close()
        if position.error:
            raise self.library.KafkaException(position.error)
        return str(max(position.offset, -1))

    def commit(self):
        self.producer.commit_transaction(PATIENCE)

    def abort(self):
        self.producer.abort_transaction(PATIENCE)


class KafkaPython(Commands):
    MODULE = "kafka"

    def consumer(self, group, level):
        settings = {"group_id": group, "isolation_level": level, "auto_offset_reset": "earliest", "enable_auto_commit": False}
        return self.library.KafkaConsumer(bootstrap_servers=self.brokers.split(","), **settings)

    def poll(self, consumer, seconds):
        for [record] in consumer.poll(seconds * 1000, max_records=1).values():
            return record.value.decode(), record.partition, record.offset
        return None

    def init(self, name, timeout_ms):
        if self.producer:
            self.producer.close(0)
        settings = {"transactional_id": name, "transaction_timeout_ms": int(timeout_ms)}
        self.producer = self.library.KafkaProducer(bootstrap_servers=self.brokers.split(","), **settings)
        self.producer.init_transactions()

    def send(self, topic, *values):
        for sent in [self.producer.send(topic, value.encode(), partition=partition_of(value)) for value in values]:
            sent.get(PATIENCE)

    def send_offsets(self, offsets, consumer, _group):
        kafka = self.library
        positions = {kafka.TopicPartition(*partition): kafka.OffsetAndMetadata(offset, "", -1) for partition, offset in offsets.items()}
        self.producer.send_offsets_to_transaction(positions, consumer.group_metadata())

    def commit(self):
        self.producer.commit_transaction()

    def abort(self):
        self.producer.abort_transaction()


class Aiokafka(Commands):
    MODULE = "aiokafka"

    def __init__(self, brokers):
        super().__init__(brokers)
        self.wait = asyncio.new_event_loop().run_until_complete

    def call(self, function, *arguments):
        async def in_loop():
            return function(*arguments)

        return self.wait(in_loop())

    def started(self, kind, **settings):
        client = self.call(lambda: kind(bootstrap_servers=self.brokers, **settings))
        self.wait(client.start())
        return client

    def consumer(self, group, level):
        settings = {"group_id": group, "isolation_level": level, "auto_offset_reset": "earliest", "enable_auto_commit": False}
        return self.started(self.library.AIOKafkaConsumer, **settings)

    def poll(self, consumer, seconds):
        for [record] in self.wait(consumer.getmany(timeout_ms=seconds * 1000, max_records=1)).values():
            return record.value.decode(), record.partition, record.offset
        return None

    def close(self, consumer):
        self.wait(consumer.stop())

    def init(self, name, timeout_ms):
        self.producer = self.started(self.library.AIOKafkaProducer, transactional_id=name, transaction_timeout_ms=int(timeout_ms))

    def begin(self):
        self.wait(self.producer.begin_transaction())

    def send(self, topic, *values):
        for sent in [self.wait(self.producer.send(topic, value.encode(), partition=partition_of(value))) for value in values]:
            self.wait(sent)

    def send_offsets(self, offsets, _consumer, group):
        positions = {self.library.TopicPartition(*partition): offset for partition, offset in offsets.items()}
        self.wait(self.producer.send_offsets_to_transaction(positions, group))

    def commit(self):
        self.wait(self.producer.commit_transaction())

    def abort(self):
        self.wait(self.producer.abort_transaction())


def main():
    library, brokers = sys.argv[1:]
    client = {"librdkafka": Librdkafka, "kafka-python": KafkaPython, "aiokafka": Aiokafka}[library](brokers)
    for line in sys.stdin:
        command, *arguments = line.split()
        try:
            print("ok", getattr(client, command)(*arguments) or "", flush=True)
        except Exception as error:
            cause = error.__cause__ or error
            print("error", *f"{type(cause).__name__}: {cause}".split(), flush=True)
    os._exit(0)


if __name__ == "__main__":
    main()
