"""librdkafka's transactions continue when their group's coordinator is killed during `send_offsets_to_transaction`.

usage: python3 -m tests.kafka.transactions.failover CAUDAL

Each of three brokers is killed once. Needs confluent-kafka.
"""

import os
import signal
import sys
import tempfile
import threading
import time
from contextlib import closing

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from tests.testbed import PATIENCE, Broken, in_folder, lifeline, wait_until

PRODUCERS = 30


def retried(call, *arguments):
    while True:
        try:
            return call(*arguments, 10)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


class Worker(threading.Thread):
    """Writes a record and commits an offset in each transaction. The thread ends at a fatal error."""

    def __init__(self, config, name):
        super().__init__(name=name, daemon=True)
        self.producer = Producer({**config, "transactional.id": name})
        with closing(Consumer({**config, "group.id": f"group-of-{name}"})) as consumer:
            self.group = consumer.consumer_group_metadata()
        self.commits, self.call, self.stopped = 0, "init_transactions", False
        self.start()

    def step(self, call, *arguments):
        self.call = call.__name__
        retried(call, *arguments)

    def run(self):
        self.step(self.producer.init_transactions)
        while not self.stopped:
            self.producer.begin_transaction()
            try:
                self.producer.produce("t", f"{self.name} {self.commits}")
                # Several calls, so that the kill probably interrupts one.
                for _ in range(5):
                    self.step(self.producer.send_offsets_to_transaction, [TopicPartition("t", 0, 0)], self.group)
                self.step(self.producer.commit_transaction)
                self.commits += 1
            except KafkaException as error:
                if not error.args[0].txn_requires_abort():
                    raise
                self.step(self.producer.abort_transaction)


def wait_for_commits(workers):
    goals = [(worker, worker.commits + 3) for worker in workers]

    def behind():
        return "\n".join(f"{worker.name} is in {worker.call}" for worker, goal in goals if worker.commits < goal)

    wait_until("every producer commits", lambda: not behind(), details=behind)


def kill(cluster, broker):
    """Returns the values that were committed."""
    config = {"bootstrap.servers": cluster.addresses("kafka"), "log_level": 0}
    workers = [Worker(config, f"{broker.node}-{number}") for number in range(PRODUCERS)]
    wait_for_commits(workers)
    # The election takes longer than the client's retries of FindCoordinator.
    voter = next(other.process for other in cluster.brokers if other is not broker)
    voter.send_signal(signal.SIGSTOP)
    broker.kill()
    killed = time.monotonic()
    time.sleep(1.5)
    voter.send_signal(signal.SIGCONT)
    wait_for_commits(workers)
    print(f"broker {broker.node}: all {PRODUCERS} producers had committed again after {time.monotonic() - killed:.1f} s", flush=True)
    for worker in workers:
        worker.stopped = True
    wait_until("the producers stop", lambda: not any(worker.is_alive() for worker in workers))
    admin = AdminClient(config)
    for created in admin.create_topics([NewTopic(f"after-{broker.node}", 1, 1)]).values():
        created.result(PATIENCE)
    wait_until("the metadata omits the broker", lambda: broker.node not in admin.list_topics(timeout=PATIENCE).brokers, interval=1)
    broker.start()
    cluster.wait_until_well()
    return [f"{worker.name} {number}" for worker in workers for number in range(worker.commits)]


def main():
    with tempfile.TemporaryDirectory() as directory, closing(in_folder(os.path.abspath(sys.argv[1]), directory, 3, listeners=["kafka"])) as cluster:
        cluster.start()
        cluster.must("topic", "create", "t", "-p", "3")
        committed = [value for broker in cluster.brokers for value in kill(cluster, broker)]
        read = cluster.must("consume", "t", "-e").decode().splitlines()
        if sorted(read) != sorted(committed):
            raise Broken(f"{len(committed)} records were committed, but {len(read)} were read: {set(read) ^ set(committed)}")
        print(f"{len(read)} transactions, each read once")


if __name__ == "__main__":
    lifeline.main(main)
