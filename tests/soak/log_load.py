"""Kafka transactions across a tiered and a compacted topic, and plain records over gRPC in the same tiered topic."""

import json
import sys
import time
import zlib
from collections import defaultdict
from contextlib import closing

from tests.testbed import Broken
from tests.faults import clients, mixed_load, transaction_load
from tests.faults.transaction_check import ABORTED, COMMITTED
from tests.soak.site import SMALL_SEGMENTS
from tests.soak.workload import Workload, Writes

TOPIC, TABLE = clients.TOPIC, "accounts"
# The partitions before these are written by transactions.
PLAIN = (transaction_load.PARTITIONS, transaction_load.PARTITIONS + 1)
COMPACTED = ("cleanup.policy=compact", "min.cleanable.dirty.ratio=0.1", "delete.retention.ms=10m")


def update_of(writer, value):
    """The key and value that accompany a record. Keys are skewed, so that many are written once and no later record hides a loss."""
    chance = zlib.crc32(value.encode())
    return f"{writer}-{int(2 ** (chance / 2**32 * 14))}", "" if chance % 7 == 0 else json.dumps({"write": value}, separators=(",", ":"))


class Writer(transaction_load.Writer):
    def _call(self, *words):
        time.sleep(0.03)
        if not super()._call(*words):
            return False
        return words[0] != "send" or super()._call("put", TABLE, *("=".join(update_of(self.name, value)) for value in words[2:]))

    def _transact(self, transaction):
        self.load.owners[transaction.series] = self.name
        succeeded = super()._transact(transaction)
        for value in transaction.values if transaction.outcome != ABORTED else ():
            self.load.writes.send(value)
            if transaction.outcome == COMMITTED:
                self.load.writes.acknowledge(value)
        return succeeded


class Transactions(transaction_load.Load):
    def __init__(self, site, writes):
        self.writes, self.owners = writes, {}
        super().__init__({"librdkafka": [sys.executable, "-B", mixed_load.DRIVER, "librdkafka", site.addresses("kafka")]}, site.directory, 2)

    def start(self, client, name=None):
        return Writer(self, client, f"writer{next(self.names)}")


class History(clients.History):
    def __init__(self, path, writes):
        super().__init__(path)
        self.writes = writes

    def add(self, lines):
        super().add(lines)
        for kind, *_, value in map(str.split, lines.decode().splitlines()):
            (self.writes.send if kind == "send" else self.writes.acknowledge)(value)


class LogLoad(Workload):
    def __init__(self, site):
        super().__init__(site)
        self.writes[TOPIC] = writes = Writes()
        # These two wait for `caudal topic replicate`. The other topics gain replicas by themselves when the cluster grows.
        site.create_tiered(TOPIC, PLAIN[-1] + 1, "-r", "1")
        site.door.must("topic", "create", TABLE, "-p", "2", "-r", "1", *SMALL_SEGMENTS, *(f"--config={it}" for it in COMPACTED))
        self.history = History(site.directory / "history", writes)
        self.producer = clients.Producer(site.door, self.history, PLAIN, per_second=100, timeout="60s", options=("--delivery-timeout", "10m"))
        site.stack.callback(self.producer.kill)
        self.transactions = site.stack.enter_context(closing(Transactions(site, writes)))

    def check(self):
        if not self.stopping.is_set() and self.producer.child.poll() is not None:
            raise Broken(f"caudal produce exited with {self.producer.kill()}: {self.producer.errors}")
        for writer in self.transactions.writers:
            if writer.failure:
                raise writer.failure

    def progress(self):
        return {"plain records": self.producer.acked} | {f"commits of {writer.name}": writer.commits for writer in self.transactions.writers}

    def finish(self):
        super().finish()
        for writer in self.transactions.writers:
            writer.stopping = True
            writer.finish()
        if self.producer.finish():
            raise Broken(f"caudal produce failed: {self.producer.errors}")
        self.history.file.flush()
        door = self.site.door
        door.wait_until("all transactions have ended", lambda: not door.json("transaction", "list")["transactions"], 1)

    def versions(self, stored):
        """By key of the compacted topic: the values of the transactions that took effect, each with the record that it accompanied."""
        versions = defaultdict(list)
        for transaction in self.transactions.transactions:
            for value in transaction.values if transaction.values[0] in stored else ():
                key, update = update_of(self.transactions.owners[transaction.series], value)
                versions[key].append((update, value))
        return versions
