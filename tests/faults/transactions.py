"""Transactions across partitions while brokers and producers are killed or paused, and while the power is cut.

usage: python3 -m tests.faults.transactions CAUDAL [TRANSACTIONS] [SEED]

librdkafka uses the protocol from before KIP-890, and Java the newer one. Faults follow each other until each has happened and there
were enough transactions. No transaction may be torn or lost, no aborted record may be read, and offsets must agree with the records.
Two readers follow the topic throughout, one on each listener; they must reach its end, and see what a final read sees.
Needs root, a JDK and Maven.
"""

import itertools
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import ExitStack, closing
from pathlib import Path

from tests.testbed import PATIENCE, Broken, free_ports, lifeline
from tests.testbed.environment import default_seed
from tests.faults import cluster_powercut, image, kafka_clients
from tests.faults.clients import TOPIC, create_topic
from tests.faults.drivers import Driver
from tests.faults.transaction_check import offset_violations, record_violations, self_test
from tests.faults.transaction_load import PARTITIONS, TIMEOUT_MS, Load

DRIVERS = Path(__file__).resolve().parents[1] / "kafka/transactions"
PRODUCERS_PER_CLIENT, COMMITS_BETWEEN_FAULTS = 3, 20
END = "end"


class Faults:
    def __init__(self, cluster, disks, load):
        self.cluster, self.load, self.machines = cluster, load, list(zip(cluster.brokers, disks))

    def in_turn(self):
        """Each fault of producers hits each client."""
        of_brokers = [self.kill_broker, self.pause_broker, self.cut_power_of_one, self.kill_all_brokers, self.cut_power_of_all]
        of_producers = [self.restart_producer, self.abandon_producer, self.pause_producer, self.fence_producer]
        return [(fault,) for fault in of_brokers] + list(itertools.product(of_producers, self.load.commands))

    def kill_broker(self):
        broker = self.cluster.leader(TOPIC, random.randrange(PARTITIONS))
        broker.kill()
        self.load.wait_for_commits(3)
        broker.start()

    def pause_broker(self):
        process = self.cluster.leader(TOPIC, random.randrange(PARTITIONS)).process
        process.send_signal(signal.SIGSTOP)
        time.sleep(random.uniform(2, 8))
        process.send_signal(signal.SIGCONT)

    def kill_all_brokers(self):
        for broker in self.cluster.brokers:
            broker.kill()
        self.cluster.start()

    def cut_power(self, machines):
        cluster_powercut.cut(machines)
        cluster_powercut.power_on(machines)
        self.cluster.start([broker for broker, _ in machines])

    def cut_power_of_one(self):
        self.cut_power(random.sample(self.machines, 1))

    def cut_power_of_all(self):
        self.cut_power(self.machines)

    def writer(self, client):
        return random.choice([writer for writer in self.load.writers if writer.client == client])

    def restart_producer(self, client):
        writer = self.writer(client)
        writer.kill()
        self.load.replace(writer, writer.name)

    def abandon_producer(self, client):
        """Only the timeout can end its transaction."""
        writer = self.writer(client)
        writer.kill()
        self.load.replace(writer, None)

    def pause_producer(self, client):
        process = self.writer(client).driver.process
        process.send_signal(signal.SIGSTOP)
        time.sleep(TIMEOUT_MS / 1000 * random.uniform(0.9, 1.3))
        process.send_signal(signal.SIGCONT)

    def fence_producer(self, client):
        zombie = self.writer(client)
        zombie.is_zombie = True
        zombie.driver.process.send_signal(signal.SIGSTOP)
        self.load.wait_for_commits(3, [self.load.replace(zombie, zombie.name)])
        zombie.driver.process.send_signal(signal.SIGCONT)
        zombie.finish()


class Reader:
    """A consumer that prints lines of partition, offset and value to a file."""

    def __init__(self, path, *command):
        self.path = path
        with open(path, "w") as file, open(path.with_suffix(".log"), "w") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file, stderr=log, preexec_fn=lifeline.tie)

    def records(self):
        """Waits until it has reached the end of each partition. The sort is stable, so it keeps the order of delivery."""
        deadline = time.monotonic() + PATIENCE
        while (text := self.path.read_text()).count(f" {END}\n") < PARTITIONS:
            if self.process.poll() is not None or time.monotonic() > deadline:
                log = self.path.with_suffix(".log").read_text()[-1000:]
                raise Broken(f"the reader {self.path.name} did not reach the end; it read last:\n{text[-300:]}{log}")
            time.sleep(0.5)
        return sorted((line.split() for line in text.splitlines()), key=lambda record: record[0])

    def close(self):
        self.process.kill()
        self.process.wait()


def client_commands(bootstrap, folder):
    fetched = kafka_clients.fetched()
    *java, classpath, _ = fetched["java"]
    kafka_clients.must("javac", "-cp", classpath, "-d", folder, DRIVERS / "Driver.java")
    return {
        "java": [*java, f"{folder}:{classpath}", "Driver", bootstrap],
        "librdkafka": [fetched["librdkafka"][0], "-B", DRIVERS / "driver.py", "librdkafka", bootstrap],
    }


def write(cluster, disks, load, count):
    """Returns the number of faults."""
    faults, happened = Faults(cluster, disks, load), 0
    load.wait_for_commits(COMMITS_BETWEEN_FAULTS)
    while True:
        kinds = faults.in_turn()
        for fault, *arguments in random.sample(kinds, len(kinds)):
            fault(*arguments)
            load.wait_for_commits(COMMITS_BETWEEN_FAULTS)
            cluster.wait_until_well()
            happened += 1
            print(f"fault {happened}:", fault.__name__.replace("_", " "), *arguments, dict(load.outcomes()), flush=True)
            if happened >= len(kinds) and len(load.transactions) >= count:
                return happened


def verify(load, reads, uncommitted):
    def values(records):
        return [(int(partition), value) for partition, _, value in records if value != END]

    with closing(Driver(load.commands["java"], load.folder / "java.log")) as driver:
        groups = {transaction.series for transaction in load.transactions}
        offsets = {group: int(driver.must("committed", group, TOPIC)) for group in groups}
    final = values(reads["final"])
    violations = [*record_violations(load.transactions, final), *offset_violations(load.transactions, final, offsets)]
    for name, records in reads.items():
        if records != reads["final"]:
            first = next(pair for pair in itertools.zip_longest(records, reads["final"]) if pair[0] != pair[1])
            violations.append(f"the reader {name} differs from the final read: {first}")
    if violations:
        raise Broken("\n".join([f"{len(violations)} violations", *violations[:20]]))
    if not any(violation.startswith("aborted") for violation in record_violations(load.transactions, values(uncommitted))):
        raise Broken("a read of uncommitted records has no aborted one, so this run proves nothing")
    return len(final)


def run(stack, binary, folder, count):
    cluster, disks = stack.enter_context(cluster_powercut.three(binary, folder))
    listeners = [f"127.0.0.1:{port}" for port in free_ports(3)]
    for broker, listener in zip(cluster.brokers, listeners):
        broker.settings.append(f"kafka.listen={listener}")
    bootstrap = ",".join(listeners)
    commands = client_commands(bootstrap, folder)
    cluster.start()
    create_topic(cluster, PARTITIONS, *cluster_powercut.SMALL_SEGMENTS)

    def reader(name, *command):
        return stack.enter_context(closing(Reader(folder / name, *command)))

    follow = [commands["librdkafka"][0], "-B", Path(__file__).with_name("librdkafka_reader.py"), bootstrap, TOPIC, str(PARTITIONS)]
    consume = [binary, "consume", TOPIC, "-b", cluster.address, "-f", r"%p %o %v\n"]
    readers = [reader("kafka", *follow, "read_committed"), reader("grpc", *consume)]
    load = stack.enter_context(closing(Load(commands, folder, PRODUCERS_PER_CLIENT)))
    try:
        faults = write(cluster, disks, load, count)
    finally:
        print("errors of producers:", *(f"{times:6} {error}" for error, times in Counter(load.errors).most_common()), sep="\n", flush=True)
    # The transactions that are open now must time out.
    load.close()
    for partition in range(PARTITIONS):
        cluster.must("produce", TOPIC, "-p", str(partition), stdin=f"{END}\n".encode())
    reads = {one.path.name: one.records() for one in readers}
    reads["final"] = reader("final", *follow, "read_committed").records()
    records = verify(load, reads, reader("uncommitted", *follow, "read_uncommitted").records())
    cluster.stop()
    print(f"transactions: {len(load.transactions)} {dict(load.outcomes())}, {faults} faults, {records} records read, no violation")


def main():
    if why := image.unusable() or kafka_clients.unusable():
        sys.exit(f"transactions: {why}")
    count = int(sys.argv[2]) if len(sys.argv) > 2 else 100_000
    seed = int(sys.argv[3]) if len(sys.argv) > 3 else default_seed()
    print(f"transactions: at least {count}, seed {seed}", flush=True)
    random.seed(seed)
    self_test()
    with tempfile.TemporaryDirectory(prefix="caudal-transactions-") as folder, ExitStack() as stack:
        try:
            run(stack, os.path.abspath(sys.argv[1]), Path(folder), count)
        except Broken as failure:
            for log in sorted(Path(folder).glob("*.log")):
                print(f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-20:], sep="\n", file=sys.stderr)
            sys.exit(f"FAILED (seed {seed}): {failure}")


if __name__ == "__main__":
    lifeline.main(main)
