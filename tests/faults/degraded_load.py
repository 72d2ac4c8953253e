"""A light load of every kind of client, and how long each kind waits: see degraded.py."""

import itertools
import math
import threading
import time
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

from tests.testbed import PATIENCE, Broken, Cluster, wait_until
from tests.faults import clients, kafka_clients, transaction_load
from tests.faults.drivers import Driver
from tests.faults.group import Member, Sheet
from tests.faults.kafka_clients import PARTITIONS, KafkaMember, KafkaProducer
from tests.faults.transaction_check import offset_violations, record_violations
from tests.faults.transactions import END, Reader

TRANSACTIONS, NEWCOMERS = "transactions", "newcomers"
CLIENTS = ("java", "librdkafka", "sdk")
RECORDS_PER_SECOND = 3
TIMEOUT = f"{PATIENCE}s"


class LargeProducer(clients.Producer):
    """Its records need more than one Ethernet frame."""

    PADDINGS = (4000,)


class Load:
    """`stack` ends its processes. `programs` are the Kafka clients of kafka_clients.py, and `drivers` those of drivers.py."""

    def __init__(self, stack, cluster, directory, programs, drivers):
        self.stack, self.cluster, self.directory, self.programs = stack, cluster, directory, programs
        self.history = clients.History(directory / "history")
        self.newcomer_lines = []
        self.newcomers = itertools.count()
        bootstrap = cluster.addresses("kafka")
        clients.create_topic(cluster, PARTITIONS)
        cluster.must("topic", "create", TRANSACTIONS, NEWCOMERS, "-p", str(transaction_load.PARTITIONS))

        members = [partial(KafkaMember, program, None, bootstrap, ["classic"]) for program in programs.values()]
        self.group = self.own(kafka_clients.Mixed(cluster, Sheet(directory / "sheet"), [*members, Member]))
        self.group.cluster = cluster.healthy
        commands = {client: [*command, bootstrap] for client, command in drivers.items()}
        self.transactions = self.own(transaction_load.Load(commands, directory, 1, TRANSACTIONS, timeout_ms=60_000, pause=0.7))
        self.rack_reader = self.reader(clients.TOPIC, PARTITIONS, cluster.rack(cluster.victim))
        self.producers = {client: self.producer(client, cluster, RECORDS_PER_SECOND) for client in CLIENTS}
        self.java = self.own(Driver([*programs["java"], "new-producers", NEWCOMERS], directory / "java.log"))
        self.produce_with_java(cluster)
        self.group.wait_until_well()
        clients.wait_for_acks(cluster, self.producers.values(), 1)
        self.transactions.wait_for_commits(1)

    def own(self, client):
        return self.stack.enter_context(closing(client))

    def reader(self, topic, partitions, *rack):
        program = [self.programs["librdkafka"][0], "-B", Path(__file__).with_name("librdkafka_reader.py")]
        return self.own(Reader(self.directory / topic, *program, self.cluster.addresses("kafka"), topic, str(partitions), "read_committed", *rack))

    def producer(self, client, bootstrap, per_second, records=math.inf):
        arguments = (bootstrap, self.history, range(PARTITIONS), per_second, TIMEOUT, (), records)
        producer = LargeProducer(*arguments) if client == "sdk" else KafkaProducer(self.programs[client], bootstrap.addresses("kafka"), *arguments)
        self.stack.callback(producer.kill)
        return producer

    def steps(self):
        """For each running client, a function that returns when the client has made progress."""
        steps = {f"{client} producer": partial(wait_for_pending, producer) for client, producer in self.producers.items()}
        for writer in self.transactions.writers:
            steps[f"{writer.client} transactions"] = partial(self.transactions.wait_for_commits, 1, [writer])
        return steps | {"group": self.group.wait_until_well, "rack consumer": self.wait_for_rack_reader}

    def new_clients(self, brokers):
        """The same for clients that start with only these brokers' addresses."""
        bootstrap = Cluster(brokers)
        return {
            "new java producer": partial(self.produce_with_java, bootstrap),
            "new librdkafka producer": partial(self.produce_once, "librdkafka", bootstrap),
            "new sdk producer": partial(self.produce_once, "sdk", bootstrap),
            "new sdk transaction": partial(self.produce_atomically, bootstrap),
        }

    def produce_once(self, client, bootstrap):
        producer = self.producer(client, bootstrap, per_second=1000, records=10)
        if producer.child.wait(PATIENCE) | producer.wait() or producer.pending:
            raise Broken(f"{producer.acked} records were acknowledged: {producer.errors}")

    def next_newcomer(self):
        """A new value, and the lines that a consumer must print once it is in every partition."""
        value = f"newcomer{next(self.newcomers)}"
        lines = [f"{partition} {value}" for partition in range(transaction_load.PARTITIONS)]
        self.newcomer_lines.extend(lines)
        return value, lines

    def produce_with_java(self, bootstrap):
        value, _ = self.next_newcomer()
        self.java.must(bootstrap.addresses("kafka"), value)

    def produce_atomically(self, bootstrap):
        _, lines = self.next_newcomer()
        bootstrap.must("--timeout", TIMEOUT, "produce", NEWCOMERS, "--atomic", "-f", r"%p %v\n", stdin="\n".join([*lines, ""]).encode())

    def acknowledged(self):
        with self.history.lock:
            self.history.file.flush()
            return {line.split()[-1] for line in self.history.path.read_bytes().splitlines() if line.startswith(b"ack")}

    def wait_for_rack_reader(self):
        values = self.acknowledged()
        path = self.rack_reader.path
        wait_until("the consumer with a rack catches up", lambda: values.issubset(path.read_bytes().split()), interval=0.3)

    def verify(self, checker):
        """Stops the writers, and checks that nothing is lost."""
        for writer in self.transactions.writers:
            writer.stopping = True
            writer.finish()
        for client, producer in self.producers.items():
            if producer.finish():
                raise Broken(f"the {client} producer failed: {producer.errors}")
        self.wait_for_rack_reader()
        self.group.wait_until_well()
        clients.scan(self.cluster, self.history)

        code, report = self.history.check(checker)
        violations = [report] if code else []
        if skipped := self.acknowledged().difference(self.group.sheet.path.read_bytes().split()):
            violations.append(f"the group skipped {len(skipped)} records")
        loaded = self.cluster.must("consume", NEWCOMERS, "-o", "start", "-e", "-f", r"%p %v\n").decode().splitlines()
        if sorted(loaded) != sorted(self.newcomer_lines):
            violations.append(f"new clients wrote {loaded}, not {self.newcomer_lines}")
        violations += self.transaction_violations()
        if violations:
            raise Broken("\n".join(violations[:20]))
        print(f"  {report}; transactions: {dict(self.transactions.outcomes())}, errors: {self.transactions.errors}", flush=True)

    def transaction_violations(self):
        ends = "".join(f"{partition} {END}\n" for partition in range(transaction_load.PARTITIONS))
        self.cluster.must("produce", TRANSACTIONS, "-f", r"%p %v\n", stdin=ends.encode())
        read = self.reader(TRANSACTIONS, transaction_load.PARTITIONS).records()
        records = [(int(partition), value) for partition, _, value in read if value != END]
        written = self.transactions.transactions
        driver = self.own(Driver(self.transactions.commands["librdkafka"], self.directory / "librdkafka.log"))
        offsets = {group: int(driver.must("committed", group, TRANSACTIONS)) for group in {one.series for one in written}}
        return [*record_violations(written, records), *offset_violations(written, records, offsets)]


def wait_for_pending(producer):
    """Waits for all records that were sent, because a count of acknowledgements would hide one stuck partition."""
    pending = producer.pending.copy()
    acknowledged = producer.acked

    def is_done():
        if producer.child.poll() is not None:
            raise Broken(f"it exited with code {producer.wait()}: {producer.errors}")
        return producer.acked > acknowledged and pending.isdisjoint(producer.pending)

    wait_until("its records are acknowledged", is_done)


@contextmanager
def progressing(title, steps, repeats=True):
    """Runs each step in a thread, and prints the longest waits. With `repeats`, each must also succeed once after the block."""
    ended = threading.Event()
    waits = dict.fromkeys(steps, 0)
    failures = []

    def run(name):
        previous = time.monotonic()
        while True:
            is_last = not repeats or ended.wait(1)
            try:
                steps[name]()
            except Exception as failure:
                failures.append(f"{name}: {failure}")
                is_last = True
            waits[name] = max(waits[name], time.monotonic() - previous)
            previous = time.monotonic()
            if is_last:
                return

    threads = [threading.Thread(target=run, args=[name], daemon=True) for name in steps]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        ended.set()
    for thread in threads:
        thread.join()
    print(f"  seconds, {title}:", ", ".join(f"{name} {seconds:.1f}" for name, seconds in waits.items()), flush=True)
    if failures:
        raise Broken("\n".join(failures))


def run_once(title, steps):
    with progressing(title, steps, repeats=False):
        pass
