"""`caudal migrate` copies from Apache Kafka under load, and Java and librdkafka clients continue on Caudal where they stopped.

`orders` has a trimmed start and `accounts` is compacted. A Java program relays `orders` to `invoices` in transactions, of which it
aborts some. `clicks` is trimmed and gains a partition during the migration.

Kafka is not on its defaults. The test applies the settings that the dry run advises. Each client then continues unchanged, except
one that declares too large a `max.message.bytes`, which the dry run has named.
"""

import itertools
import json
import signal
import sys
from collections import Counter
from pathlib import Path

from tests.testbed import Broken
from tests.engines.apache import Apache
from tests.engines.checks import check, say, wait_until
from tests.engines.load import Load
from tests.engines.mirror import updates
from tests.engines.programs import output
from tests.engines.topics import Topics

LARGE, LARGEST = 50 << 20, 16 << 20
# Kafka's settings. Release 2.1 ignores the session timeout of the consumer protocol.
CHANGED = {
    "offsets.retention.minutes": 525_600,
    "log.retention.ms": -1,
    "log.roll.hours": 24,
    "num.partitions": 4,
    "message.max.bytes": LARGE,
    "group.min.session.timeout.ms": 1000,
    "group.consumer.session.timeout.ms": 60_000,
}
ADVISED = {
    "offsets.retention.minutes": "offset_retention=365d",
    "log.retention.ms": "topic.retention.ms=-1",
    "log.roll.ms": "topic.segment.ms=86400000",
    "num.partitions": "kafka.partitions=4",
    "auto.create.topics.enable": "kafka.auto_create_topics=false",
    "message.max.bytes": f"topic.max.message.bytes={LARGEST}",
}
ADVISED_BY_RELEASE = {
    "kafka": {"group.consumer.session.timeout.ms": "kafka.consumer_session_timeout_ms=1m"},
    "kafka2": {"log.message.timestamp.after.max.ms": f"topic.message.timestamp.after.max.ms={2**63 - 1}"},
}
COMPACTED = ["cleanup.policy=compact", "segment.bytes=1048576", "delete.retention.ms=3600000"]
TOPICS = ("orders", "invoices", "accounts", "clicks")


class Clients:
    """The applications, which know nothing but their bootstrap servers."""

    def __init__(self, programs, bootstrap):
        self.programs, self.bootstrap, self.topics = programs, bootstrap, Topics(bootstrap)
        self.java = ["java", "-cp", f"{programs.directory}/classes:{programs.jars}/kafka/*", "MigratedClients", bootstrap]

    def administer(self, *arguments):
        output(*self.java, *map(str, arguments))

    def write(self, topic, lines, count, *options):
        path = self.programs.directory / "lines"
        path.write_text("".join(f"{line}\n" for line in itertools.islice(lines, count)))
        output(*self.topics.producer(topic), *options, "-l", path)

    def load(self, topic, lines, *options):
        # -E: an outage of the only broker is not fatal.
        return Load(self.programs, [*self.topics.producer(topic), "-E", *options], lines, step=10)

    def relay(self):
        return self.programs.start("relay", *self.java, "relay", "orders", "invoices")

    def consumers(self, protocol):
        """Starts the groups, and returns for each the topic that it reads."""
        # Like the Java program, it commits only what it has printed.
        librdkafka = [sys.executable, "-m", "tests.faults.librdkafka_client", "consume", self.bootstrap]
        commands = {
            ("java-classic", "orders"): [*self.java, "consume", "java-classic", "classic", "orders"],
            ("java-current", "invoices"): [*self.java, "consume", "java-current", protocol, "invoices"],
            ("librdkafka", "invoices"): [*librdkafka, "invoices", "librdkafka", "0", "classic"],
        }
        return {self.programs.start(group, *command): topic for (group, topic), command in commands.items()}

    def read_with_short_session(self):
        """How many records a group receives that asks for one, with the session timeout of many test suites."""
        options = ["-X", "session.timeout.ms=1000", "-X", "heartbeat.interval.ms=100", "-X", "auto.offset.reset=earliest"]
        return len(output(*self.topics.kcat, *options, "-c", "1", "-G", "short-session", "orders").splitlines())

    def consumed(self, consumer):
        """What a group has received, on either cluster."""
        lines = (self.programs.directory / f"{consumer.name}.log").read_text().splitlines()
        return [line for line in lines if line.startswith("handle\t")]

    def dump(self, topic, level="read_committed"):
        """Every field of every record: offset, timestamp and its type, key, value and headers."""
        options = ["-C", "-t", topic, "-e", "-J", "-X", "check.crcs=true", "-X", "fetch.wait.max.ms=20", "-X", f"isolation.level={level}"]
        records = [json.loads(line) | {"broker": None} for line in output(*self.topics.kcat, *options).splitlines()]
        # Each cluster compacts in its own time, so only the newest record of a key must be on both.
        identity = "key" if topic == "accounts" else "offset"
        return {(record["partition"], record[identity]): record for record in records}

    def bounds(self, topic, partitions):
        """The log start and the log end of each partition, as text."""
        queries = ([word for index in range(partitions) for word in ("-t", f"{topic}:{index}:{time}")] for time in (-2, -1))
        return [sorted(output(*self.topics.kcat, "-Q", *query).splitlines()) for query in queries]


def configure(brokers, _directory):
    """Called before the brokers start. By default, Caudal keeps offsets for longer than any Kafka, and the dry run would not name that."""
    for broker in brokers.brokers:
        broker.settings.append("offset_retention=7d")


def prepare(old, orders, changes):
    old.administer("create", "orders", 3)
    old.administer("create", "invoices", 2, "message.timestamp.type=LogAppendTime")
    old.administer("create", "accounts", 1, *COMPACTED)
    old.administer("create", "clicks", 1)
    old.administer("create", "large", 1, f"max.message.bytes={LARGE}")
    old.write("orders", orders, 3000, "-z", "snappy")
    old.administer("trim", "orders", 333)
    old.write("clicks", (f"page={number}" for number in range(1000)), 1000, "-z", "gzip")
    check("Kafka accepts a session timeout of 1 s", old.read_with_short_session(), 1)
    old.write("accounts", changes, 50_000, "-X", "batch.num.messages=100")
    wait_until("Kafka has compacted accounts", lambda: len(old.topics.read("accounts")) < 50_000)


def advised(document):
    return {difference["name"]: difference["setting"] for difference in document["broker_settings"]}


def follow_advice(brokers, source, jars):
    """Restarts Caudal with the settings that the dry run names."""
    plan = brokers.json("migrate", *source, "--dry-run")
    check("the dry run names each changed setting, and no other", advised(plan), ADVISED | ADVISED_BY_RELEASE[jars])
    changes = {topic["name"]: " ".join(topic["changes"]) for topic in plan["topics"]}
    check("it says what to declare for large batches", f"max.message.bytes={LARGE} becomes {LARGEST}" in changes["large"])
    brokers.stop()
    for broker in brokers.brokers:
        broker.settings.extend(advised(plan).values())
    brokers.start()
    brokers.wait_until_well()
    remaining = advised(brokers.json("migrate", *source, "--dry-run"))
    check("with its advice, only the limit of batches differs", list(remaining), ["message.max.bytes"])


def check_other_clients(brokers, new):
    """The clients that rely on Kafka's changed settings."""
    check("a group with a session timeout of 1 s continues", new.read_with_short_session(), 1)
    new.administer("create", "defaults", -1)
    [topic] = brokers.json("topic", "describe", "defaults")["topics"]
    actual = len(topic["partitions"]), brokers.config("defaults")["retention.ms"]
    check("a new topic has four partitions and keeps its records, as on Kafka", actual, (4, "-1"))
    error = ""
    try:
        new.administer("create", "larger", 1, f"max.message.bytes={LARGE}")
    except Broken as failure:
        error = str(failure)
    check("the declaration that the dry run named is rejected with advice", f"declare max.message.bytes={LARGEST}" in error)
    new.administer("create", "larger", 1, f"max.message.bytes={LARGEST}")


def follow_under_load(brokers, programs, kafka, old, source):
    """Restarts the source, the migration and a broker of the target in turn. Returns the running migration."""

    def start():
        return programs.start("migrate", brokers.binary, "migrate", "-b", brokers.address, *source, "--replicas", "3")

    migration = start()
    wait_until("the topics exist on Caudal", lambda: set(TOPICS) <= brokers.topics.names())
    brokers.wait_for_records("orders", 200)
    kafka.restart()
    # Kafka saves its log starts only once a minute, so the kill may have undone the first trim.
    old.administer("trim", "orders", 333)
    old.administer("trim", "clicks", 600)
    old.administer("grow", "clicks", 2)
    old.write("clicks", ["page=late"], 1, "-p", "1")
    wait_until("the new partition is copied", lambda: brokers.topics.ends("clicks").get(1), 1)
    migration.stop(signal.SIGKILL)
    say("killed the migration")
    migration = start()
    brokers.kill_leader("orders", 200)
    return migration


def compare(brokers, old, new):
    for topic, partitions in zip(TOPICS, (3, 2, 1, 2), strict=True):
        records = old.dump(topic)
        check(f"the {len(records)} records of {topic} are equal in every field", new.dump(topic, "read_uncommitted"), records)
        check("and so are its log starts and ends", new.bounds(topic, partitions), old.bounds(topic, partitions))
    aborted = len(old.dump("invoices", "read_uncommitted")) - len(old.dump("invoices"))
    check(f"{aborted} aborted records were left behind", aborted > 0)
    check("Kafka's default retention became a topic setting", brokers.config("orders")["retention.ms"], "-1")
    check("accounts is still compacted", brokers.config("accounts")["cleanup.policy"], "compact")


def continue_on_caudal(new, orders, protocol):
    relay, consumers = new.relay(), new.consumers(protocol)
    new.write("orders", orders, 1000)
    expected = Counter(record.value for record in new.topics.read("orders"))

    def relayed():
        return Counter(record.value for record in new.topics.read("invoices"))

    wait_until(f"each of {len(expected)} orders was relayed exactly once", relayed, expected)
    for consumer, topic in consumers.items():
        lines = Counter(f"handle\t0\t{one.partition}\t{one.offset}\t{one.value.decode()}\t." for one in new.topics.read(topic))
        wait_until(f"{consumer.name} received each record exactly once", lambda one=consumer: Counter(new.consumed(one)), lines)
    for program in (relay, *consumers):
        program.stop()


def run(brokers, programs, jars):
    programs.compile("kafka", Path(__file__).with_name("MigratedClients.java"))
    kafka = Apache(programs, jars, CHANGED)
    protocol = "consumer" if jars == "kafka" else "classic"
    old, new = Clients(programs, kafka.bootstrap), Clients(programs, brokers.bootstrap)
    source = ["--from", kafka.secured, "--source-config", str(kafka.client_properties)]
    orders, accounts = (f"customer{number % 97}=order{number}" for number in itertools.count()), {}
    changes = updates(accounts)
    prepare(old, orders, changes)

    plan = brokers.must("migrate", *source, "--dry-run").decode()
    check("the dry run lists the topics and creates none", all(name in plan for name in TOPICS) and not brokers.topics.names() & {*TOPICS})
    follow_advice(brokers, source, jars)
    loads = [old.load("orders", orders, "-z", "lz4", "-H", "origin=shop"), old.load("accounts", changes)]
    migration = follow_under_load(brokers, programs, kafka, old, source)

    relay, consumers = old.relay(), old.consumers(protocol)
    wait_until("every group has consumed records", lambda: all(len(old.consumed(one)) > 3000 for one in consumers))
    code, _, error = brokers.run("migrate", "finish", *source, "--wait", "1s")
    check(f"finish is rejected while clients are running: {error.strip()}", code, 1)
    # Each stage stops before the one that feeds it, so that every group has records left to read.
    for programs_of_stage, topic in ((consumers, "invoices"), ([relay], "orders")):
        for program in programs_of_stage:
            program.stop()
        brokers.wait_for_records(topic, 100)
    for load in loads:
        load.finish()

    finished = brokers.json("migrate", "finish", *source)
    check("finish names the remaining difference", list(advised(finished)), ["message.max.bytes"])
    check("the migration exits by itself", migration.wait(), 0)
    compare(brokers, old, new)
    check(f"accounts has the newest values of {len(accounts)} keys", new.topics.state("accounts"), accounts)
    kafka.program.stop(signal.SIGKILL)
    continue_on_caudal(new, orders, protocol)
    check_other_clients(brokers, new)
