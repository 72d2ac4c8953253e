"""Clients that connect to every broker: librdkafka's transactional producer and KIP-848 consumer, and `caudal consume -g`.

usage: python3 -m tests.streams.full_clients transact|librdkafka|cli SETTINGS_JSON

SIGTERM stops each gracefully.
"""

import itertools
import json
import signal
import subprocess
import sys
import tempfile
import time
from typing import Any

import confluent_kafka

from tests.testbed import lifeline
from tests.streams.events import Flag, batches, report, settings

TRANSACTION_RECORDS = 10
PAUSE_SECONDS = 0.5
# Also how long a transaction that a fault has left open holds the consumers up.
TIMEOUT_SECONDS = 10
# The exit code of `caudal consume` after a signal.
INTERRUPTED = 130


def kafka_settings(options: dict[str, Any]) -> dict[str, Any]:
    return {
        "bootstrap.servers": options["address"],
        "client.id": options["name"],
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "SCRAM-SHA-256",
        "sasl.username": options["user"],
        "sasl.password": options["password"],
        "ssl.ca.location": options["ca"],
    }


def run_transaction(producer: Any, topic: str, batch: dict[str, str], commits: bool) -> None:
    stored = []

    def delivered(error: Any, message: Any) -> None:
        if not error:
            stored.append([message.value().decode(), message.key().decode(), message.partition(), message.offset()])

    if not commits:
        report("forbidden", values=list(batch))
    producer.begin_transaction()
    for value, key in batch.items():
        producer.produce(topic, value, key, on_delivery=delivered)
    # An abort would otherwise discard the records before they reach the log.
    producer.flush(TIMEOUT_SECONDS)
    if commits:
        producer.commit_transaction(TIMEOUT_SECONDS)
        report("acknowledged", records=stored)
    else:
        producer.abort_transaction(TIMEOUT_SECONDS)
        report("aborted", count=len(stored))


def transact(options: dict[str, Any], stopping: Flag) -> None:
    """Aborts every second transaction, and the last one."""
    transactional = {"transactional.id": options["name"], "transaction.timeout.ms": TIMEOUT_SECONDS * 1000, "partitioner": "murmur2_random"}
    source = batches(options["log"], options["name"], TRANSACTION_RECORDS)
    while True:
        producer = confluent_kafka.Producer(kafka_settings(options) | transactional)
        try:
            producer.init_transactions(TIMEOUT_SECONDS)
            for commits in itertools.cycle((True, False)):
                run_transaction(producer, options["topic"], next(source), commits)
                if stopping.is_set and not commits:
                    return
                time.sleep(PAUSE_SECONDS)
        except confluent_kafka.KafkaException as error:
            # The outcome is unknown. The next producer fences this one.
            report("failed", status=error.args[0].name(), details=error.args[0].str())


def librdkafka(options: dict[str, Any], stopping: Flag) -> None:
    """The library commits the stored offsets periodically, before it releases a partition, and when it is closed."""
    group = {"group.id": options["group"], "group.protocol": "consumer", "auto.offset.reset": "earliest", "enable.auto.offset.store": False}
    consumer = confluent_kafka.Consumer(kafka_settings(options) | group | {"auto.commit.interval.ms": 1000})
    consumer.subscribe(options["topics"])
    report("opened", stream=options["name"])
    while not stopping.is_set:
        message = consumer.poll(0.2)
        if message is None:
            continue
        if message.error():
            raise confluent_kafka.KafkaException(message.error())
        report("handled", stream=options["name"], record=[message.value().decode(), message.key().decode(), message.partition(), message.offset()])
        consumer.store_offsets(message)
    consumer.close()


def cli(options: dict[str, Any], stopping: Flag) -> None:
    """The command does not say when it printed a record, so this reports the last time at which it had not."""
    command = [options["binary"], "consume", *options["topics"], "-g", options["group"], "-b", options["address"], "-f", "json"]
    with tempfile.NamedTemporaryFile() as output, open(output.name, "rb", buffering=0) as printed:
        earliest = time.monotonic()
        child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, preexec_fn=lifeline.tie)
        report("opened", stream="caudal-cli")
        rest = b""
        is_terminated = False
        while True:
            code = child.poll()
            now = time.monotonic()
            *lines, rest = (rest + printed.readall()).split(b"\n")
            for line in lines:
                record = json.loads(line)
                report("handled", stream=options["name"], earliest=earliest, record=[record[name] for name in ("value", "key", "partition", "offset")])
            earliest = now

            if code is not None:
                sys.exit(0 if is_terminated and code == INTERRUPTED else code)
            if stopping.is_set and not is_terminated:
                child.terminate()
                is_terminated = True
            time.sleep(0.05)


if __name__ == "__main__":
    {"transact": transact, "librdkafka": librdkafka, "cli": cli}[sys.argv[1]](settings(), Flag(signal.SIGTERM))
