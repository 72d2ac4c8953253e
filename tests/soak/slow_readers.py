"""Consumers that stop in the middle of a backlog. Together they request more than a broker's memory, and must still get every record."""

import json
import os
import random
import signal
import subprocess
import sys
import threading
from contextlib import ExitStack, contextmanager

from tests.testbed import Broken, lifeline
from tests.soak.copies import LIBRDKAFKA_READER
from tests.soak.site import PASSWORD

TOPIC = "backlog"
# They have their own user, because the clients of one user share its part of the memory.
USER = "analyst"
PARTITIONS, RECORDS_PER_PARTITION, RECORD_BYTES = 4, 128, 64 << 10
GRPC_READERS, KAFKA_READERS = 6, 3


class SlowReaders:
    def __init__(self, site):
        self.site = site
        self.log = site.stack.enter_context(open(site.directory / "slow-readers.log", "a"))
        door = site.door
        door.must("user", "create", USER, "--password-stdin", "--save", stdin=PASSWORD.encode())
        door.must("access", "allow", USER, "all", TOPIC, "--group", "*")
        door.must("topic", "create", TOPIC, "-p", str(PARTITIONS))
        self.values = []
        for partition in range(PARTITIONS):
            values = [random.randbytes(RECORD_BYTES // 2).hex().encode() for _ in range(RECORDS_PER_PARTITION)]
            door.must("produce", TOPIC, "-p", str(partition), stdin=b"\n".join(values) + b"\n")
            self.values.append(values)

    def start_grpc_reader(self):
        arguments = ("consume", TOPIC, "--profile", USER, "--timeout", "60s", "-f", r"%p %o %v\n")
        return self.site.door.caudal(*arguments, stdout=subprocess.PIPE, stderr=self.log)

    def start_kafka_reader(self):
        settings = self.site.kafka_settings | {"sasl.username": USER, "max.partition.fetch.bytes": RECORDS_PER_PARTITION * RECORD_BYTES}
        command = [sys.executable, "-B", LIBRDKAFKA_READER, self.site.addresses("kafka"), TOPIC, str(PARTITIONS), "read_committed"]
        environment = os.environ | {"LIBRDKAFKA_SETTINGS": json.dumps(settings)}
        return subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=self.log, preexec_fn=lifeline.tie)

    @contextmanager
    def stalled(self):
        """Yields the number of readers. Each has received its first records, and nobody reads its output."""
        starters = [self.start_grpc_reader] * GRPC_READERS + [self.start_kafka_reader] * KAFKA_READERS
        with ExitStack() as stack:
            readers = []
            for number, start in enumerate(starters):
                reader = stack.enter_context(start())
                stack.callback(reader.kill)
                readers.append(reader)
                with self.bounded(reader):
                    reader.stdout.peek(1)
                # A stopped process also leaves its sockets unread. The others apply their own flow control.
                if number >= GRPC_READERS // 2:
                    reader.send_signal(signal.SIGSTOP)
            yield len(readers)
            for reader in readers:
                reader.send_signal(signal.SIGCONT)
            for reader in readers:
                with self.bounded(reader):
                    self.check_output(reader)

    @contextmanager
    def bounded(self, reader):
        """Killing the reader ends a wait for its output."""
        timer = threading.Timer(self.site.door.patience, reader.kill)
        timer.start()
        try:
            yield
        finally:
            timer.cancel()

    def check_output(self, reader):
        counts = [0] * PARTITIONS
        for _ in range(PARTITIONS * RECORDS_PER_PARTITION):
            line = reader.stdout.readline()
            if not line.endswith(b"\n"):
                raise Broken(f"a slow reader exited with {reader.wait()} after {counts} records: {reader.args}")
            partition, offset, value = line.split()
            partition = int(partition)
            if [value] != self.values[partition][counts[partition] : counts[partition] + 1]:
                place = f"offset {int(offset)} of partition {partition}, after {counts[partition]} of its records"
                raise Broken(f"a slow reader got a wrong value of {len(value)} bytes at {place}: {reader.args}")
            counts[partition] += 1
