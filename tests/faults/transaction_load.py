"""Transactional producers that write until they are stopped, and note the outcome of each transaction."""

import itertools
import random
import re
import threading
import time
from collections import Counter

from tests.testbed import PATIENCE, Broken
from tests.faults.clients import TOPIC
from tests.faults.drivers import Driver
from tests.faults.transaction_check import COMMITTED, UNKNOWN, Transaction

PARTITIONS = 4
TIMEOUT_MS = 10_000
ABORT_SHARE, OFFSET_SHARE = 0.15, 0.3


class Writer:
    """One client process. After any error it initializes a new producer, which ends the open transaction."""

    def __init__(self, load, client, name):
        self.load, self.client, self.name = load, client, name
        self.driver = Driver(load.commands[client], load.folder / f"{client}.log")
        self.rng, self.commits, self.failure = random.Random(random.random()), 0, None
        # A zombie has a successor with the same transactional id, and stops at its first error.
        self.is_zombie = self.stopping = False
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def _run(self):
        try:
            while not (self.stopping or self.is_zombie):
                if self._call("init", self.name, self.load.timeout_ms):
                    self._write(f"series{next(self.load.series)}")
        except Broken as failure:
            self.failure = failure

    def _call(self, *words):
        succeeded, error = self.driver.call(*words)
        if not succeeded:
            self.load.errors.append(f"{self.client} {words[0]}: {re.sub('[0-9]+', 'N', error)[:200]}")
        return succeeded

    def _write(self, series):
        for number in itertools.count():
            time.sleep(self.load.pause)
            partitions = self.rng.sample(range(PARTITIONS), 2) + self.rng.choices(range(PARTITIONS), k=self.rng.randrange(5))
            if self.stopping or not self._transact(Transaction(series, number, partitions, self.rng.random() < OFFSET_SHARE)):
                return

    def _transact(self, transaction):
        self.load.transactions.append(transaction)
        # In two rounds, so that some batches find their transaction open and others open it.
        values = transaction.values
        steps = [("begin",), *(("send", self.load.topic, *part) for part in (values[:3], values[3:]) if part)]
        if transaction.has_offset:
            steps.append(("offset", transaction.series, self.load.topic, transaction.number))
        if not all(self._call(*step) for step in steps):
            return False
        if self.rng.random() < ABORT_SHARE:
            return self._call("abort")
        transaction.outcome = UNKNOWN
        if not self._call("commit"):
            return False
        transaction.outcome = COMMITTED
        self.commits += 1
        return True

    def finish(self):
        self.thread.join(PATIENCE)
        failure = "it did not stop" if self.thread.is_alive() else self.failure
        self.kill()
        if failure:
            raise Broken(f"{self.client} producer {self.name}: {failure}")

    def kill(self):
        self.driver.close()
        self.thread.join()


class Load:
    def __init__(self, commands, folder, each, topic=TOPIC, timeout_ms=TIMEOUT_MS, pause=0):
        self.topic, self.timeout_ms, self.pause = topic, timeout_ms, pause
        self.commands, self.folder = commands, folder
        self.transactions, self.errors, self.series, self.names = [], [], itertools.count(), itertools.count()
        self.writers = [self.start(client) for client in commands for _ in range(each)]

    def start(self, client, name=None):
        return Writer(self, client, name or f"{client}-{next(self.names)}")

    def replace(self, writer, name):
        successor = self.start(writer.client, name)
        self.writers[self.writers.index(writer)] = successor
        return successor

    def wait_for_commits(self, count, writers=None):
        targets, deadline = {writer: writer.commits + count for writer in writers or self.writers}, time.monotonic() + PATIENCE
        while waiting := [writer for writer, target in targets.items() if writer.commits < target]:
            if time.monotonic() > deadline or any(writer.failure for writer in waiting):
                stuck = {writer.name: writer.failure for writer in waiting}
                raise Broken(f"producers do not commit: {stuck}; the last errors: {self.errors[-5:]}")
            time.sleep(0.1)

    def outcomes(self):
        return Counter(transaction.outcome for transaction in self.transactions[:])

    def close(self):
        for writer in self.writers:
            writer.kill()
