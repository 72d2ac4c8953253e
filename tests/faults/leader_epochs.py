"""A partition continues without its log, under Java clients that remember its leader epoch.

usage: python3 -m tests.faults.leader_epochs CAUDAL CHECK_HISTORY

Twice, all brokers crash, the one with the only replica stays down, and `caudal cluster recover` continues without it. Then the topic
is deleted and restored from a backup. After each step, a running producer must write, and a running consumer and a restarted one
must read. The Java client ignores a leader whose epoch is below one that it has seen, or that its group has committed. Needs a JDK
and Maven, and no root.
"""

import contextlib
import itertools
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from tests.testbed import in_folder, lifeline
from tests.testbed.cluster import Cluster
from tests.testbed.waiting import wait_until
from tests.faults.kafka_clients import fetched

TOPIC = "orders"
# A classic group waits for its coordinator, and then for the session of a member that was killed.
PATIENCE_SECONDS = 90
ASSIGNOR = "org.apache.kafka.clients.consumer.RangeAssignor"


class Java:
    """A process of JavaClient.java, whose output goes to a file."""

    numbers = itertools.count()

    def __init__(self, command: list[str], folder: str) -> None:
        self.output = Path(folder, f"java{next(self.numbers)}")
        with self.output.open("wb") as output:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output, stderr=output, preexec_fn=lifeline.tie)

    def send(self, value: str) -> None:
        assert self.process.stdin
        self.process.stdin.write(f"0\t{value}\n".encode())
        self.process.stdin.flush()

    def wait_for(self, what: str, value: str) -> None:
        def has_value() -> bool:
            return f"\t{value}" in self.output.read_text()

        wait_until(f"{what} {value}", has_value, seconds=PATIENCE_SECONDS, details=lambda: self.output.read_text()[-2000:])

    def stop(self) -> None:
        """A consumer commits its offset and epoch, and leaves its group."""
        self.process.terminate()
        self.process.wait(PATIENCE_SECONDS)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


class Clients:
    """A producer and a consumer that keep running, and a group whose only member is started for each check."""

    def __init__(self, start: list[str], brokers: str, folder: str) -> None:
        self.start, self.brokers, self.folder = start, brokers, folder
        self.producer = Java([*start, "produce", brokers, TOPIC], folder)
        self.consumer = self.member("running")

    def member(self, group: str) -> Java:
        return Java([*self.start, "consume", self.brokers, TOPIC, group, "1", "classic", ASSIGNOR], self.folder)

    def check(self, cluster: Cluster, value: str) -> None:
        self.producer.send(value)
        self.producer.wait_for("the running producer has written", value)
        self.consumer.wait_for("the running consumer has read", value)
        with contextlib.closing(self.member("restarted")) as restarted:
            restarted.wait_for("the restarted consumer has read", value)
            restarted.stop()
        print(f"{value}: epoch {cluster.json('cluster', 'partitions', TOPIC)['partitions'][0]['leader_epoch']}", flush=True)

    def close(self) -> None:
        self.producer.close()
        self.consumer.close()


def raise_epoch(cluster: Cluster) -> None:
    holder = cluster.leader(TOPIC, 0)
    for _ in range(3):
        holder.kill()
        cluster.start([holder])
        cluster.wait_until_well()


@contextlib.contextmanager
def recovered(cluster: Cluster) -> Iterator[None]:
    """No running broker knows the partition's epoch during the recovery."""
    holder = cluster.leader(TOPIC, 0)
    for broker in cluster.brokers:
        broker.kill()
    cluster.start([broker for broker in cluster.brokers if broker is not holder])
    recover = ("cluster", "recover", f"{TOPIC}:0", "--accept-loss", "--yes")
    cluster.wait_until("the partition is recovered", lambda: cluster.run(*recover)[0] == 0)
    yield
    cluster.start([holder])
    cluster.wait_until_well()


def run(cluster: Cluster, start: list[str], folder: str) -> None:
    cluster.start()
    cluster.wait_until_well()
    cluster.must("topic", "create", TOPIC, "-p", "1", "-r", "1")
    with contextlib.closing(Clients(start, cluster.addresses("kafka"), folder)) as clients:
        for number in (1, 2):
            raise_epoch(cluster)
            clients.check(cluster, f"before-recovery-{number}")
            with recovered(cluster):
                clients.check(cluster, f"after-recovery-{number}")

        backup = os.path.join(folder, "backup")
        cluster.must("backup", "create", backup)
        # A restore is rejected while a group from the backup has members.
        clients.consumer.stop()
        clients.consumer = clients.member("newer")
        clients.check(cluster, "before-restore")
        cluster.must("topic", "delete", TOPIC, "--yes")
        cluster.must("backup", "restore", backup)
        clients.check(cluster, "after-restore")


def main() -> None:
    start = fetched()["java"]
    with tempfile.TemporaryDirectory(prefix="caudal-leader-epochs-") as folder:
        cluster = in_folder(os.path.abspath(sys.argv[1]), folder, 3, ["kafka.auto_create_topics=false"], ["kafka"])
        with contextlib.closing(cluster):
            run(cluster, start, folder)
    print("leader_epochs: Java's clients continued after two recoveries and a restore")


if __name__ == "__main__":
    lifeline.main(main)
