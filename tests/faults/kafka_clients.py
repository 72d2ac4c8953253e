"""Three brokers are killed, one after the other, under unmodified Kafka clients that are told nothing.

usage: python3 -m tests.faults.kafka_clients CAUDAL CHECK_HISTORY [ROUNDS] [SEED]

Idempotent producers of Java and librdkafka write; a group reads whose members are of both of Kafka's protocols, and one is
Caudal's own. In each round a broker is killed that leads partitions, and a member of the group; every third round has killed
all brokers. Nothing acknowledged may be lost, nothing may be there twice, and each record is handled: again only where its
member was killed before it had committed. Needs a JDK and Maven, and no root.
"""

import functools
import itertools
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time

from tests.testbed import free_ports, in_folder, lifeline
from tests.faults import clients, seeded
from tests.faults.clients import finish
from tests.faults.group import GROUP, Group, Member, Sheet, stop

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
HERE = os.path.dirname(os.path.abspath(__file__))
PARTITIONS = 6
LIBRDKAFKA = "confluent-kafka==2.16.2"
# What ends a process that was told to go by SIGTERM, as Java and Python say it.
JAVA_ENDED, PYTHON_ENDED = 143, 0


def unusable():
    """Why it cannot be done here, or nothing."""
    missing = [name for name in ("javac", "mvn") if not shutil.which(name)]
    return f"needs {' and '.join(missing)}" if missing else None


@functools.cache
def fetched():
    """How to start each client. Fetched once, and kept with what Cargo builds."""
    target = os.path.abspath(os.environ.get("CARGO_TARGET_DIR", os.path.join(ROOT, "target")))
    kept = os.path.join(target, "kafka-clients")
    python, jars = os.path.join(kept, "venv", "bin", "python"), os.path.join(kept, "jars")
    pom, whole = os.path.join(ROOT, "examples", "kafka", "pom.xml"), os.path.join(kept, "whole")
    with open(pom) as text:
        versions = LIBRDKAFKA + "\n" + text.read()
    if not is_text_of(whole, versions):
        print("fetching Kafka's clients", flush=True)
        shutil.rmtree(kept, ignore_errors=True)
        must(sys.executable, "-m", "venv", os.path.join(kept, "venv"))
        more = os.environ.get("PIP_ARGS", "").split()
        must(python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", *more, LIBRDKAFKA)
        copy = ("dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={jars}")
        must("mvn", "--quiet", "--batch-mode", "-f", pom, *copy)
        with open(whole, "w") as marker:
            marker.write(versions)
    must("javac", "-cp", f"{jars}/*", "-d", kept, os.path.join(HERE, "JavaClient.java"))
    options = ("-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx128m", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn")
    return {
        "java": ["java", *options, "-cp", f"{kept}:{jars}/*", "JavaClient"],
        "librdkafka": [python, "-B", os.path.join(HERE, "librdkafka_client.py")],
    }


def is_text_of(path, text):
    if not os.path.exists(path):
        return False
    with open(path) as file:
        return file.read() == text


def must(*command):
    subprocess.run(command, stdin=subprocess.DEVNULL, check=True, preexec_fn=lifeline.tie)


class KafkaProducer(clients.Producer):
    """A Kafka client that reads and writes the same lines as `caudal produce`."""

    def __init__(self, start, brokers, *arguments):
        self.start, self.brokers = start, brokers
        super().__init__(*arguments)

    def spawn(self, _broker, _timeout, _options, **more):
        command = [*self.start, "produce", self.brokers, clients.TOPIC]
        return subprocess.Popen(command, preexec_fn=lifeline.tie, **more)


class KafkaMember(Member):
    """A Kafka client that writes down the same lines as `caudal consume` in the group."""

    def __init__(self, start, ends_with, brokers, words, cluster, sheet):
        self.start, self.ends_with, self.brokers, self.words = start, ends_with, brokers, words
        self.newer = words[0] == "consumer"
        super().__init__(cluster, sheet)

    def spawn(self, _cluster, _line, **more):
        command = [*self.start, "consume", self.brokers, clients.TOPIC, GROUP, str(self.number), *self.words]
        return subprocess.Popen(command, preexec_fn=lifeline.tie, **more)


class Mixed(Group):
    """A group with a member of each kind. Who is gone is followed by another one of its kind."""

    def __init__(self, cluster, sheet, kinds):
        self.missing, self.kinds = list(kinds), {}
        super().__init__(cluster, sheet, len(kinds), PARTITIONS)

    def begin(self):
        kind = self.missing.pop(0)
        member = kind(self.cluster, self.sheet)
        self.kinds[member.number] = kind
        return member

    def take(self, newer):
        """A member of the newer protocol, or another one. It is in the group no more, as far as this script goes."""
        member = random.choice([one for one in self.members if getattr(one, "newer", False) == newer])
        self.members.remove(member)
        self.missing.append(self.kinds.pop(member.number))
        return member


def kinds(start, brokers):
    """How members of the group are started."""
    java = "org.apache.kafka.clients.consumer."

    def kafka(client, ends_with, *words):
        return lambda cluster, sheet: KafkaMember(start[client], ends_with, brokers, words, cluster, sheet)

    return [
        kafka("java", JAVA_ENDED, "classic", f"{java}RangeAssignor,{java}CooperativeStickyAssignor"),
        Member,
        kafka("librdkafka", PYTHON_ENDED, "classic", "cooperative-sticky"),
        kafka("java", JAVA_ENDED, "consumer"),
        kafka("librdkafka", PYTHON_ENDED, "consumer"),
    ]


def blow(cluster, broker, producers, group):
    """A broker is killed, and a member. One of the newer protocol is restarted in order, and before: who cannot tell its
    coordinator that it goes is missed for 45 s."""
    killed, restarted = group.take(newer=False), group.take(newer=True)
    stop([restarted])
    group.sheet.wait_for_a_record_of(killed)
    broker.kill()
    killed.kill()
    clients.wait_for_more_acks(cluster, producers, 50)
    time.sleep(random.uniform(0, 2))
    cluster.start([broker])
    group.fill()
    cluster.wait_until_well()
    return f"broker {broker.node} and member {killed.number} killed, member {restarted.number} restarted"


def run(cluster, history, sheet, count, start):
    ports = free_ports(len(cluster.brokers))
    for broker, port in zip(cluster.brokers, ports):
        broker.settings.append(f"kafka.listen=127.0.0.1:{port}")
    brokers = ",".join(f"127.0.0.1:{port}" for port in ports)
    cluster.start()
    clients.create_topic(cluster, PARTITIONS)
    producers = [
        KafkaProducer(start[client], brokers, cluster, history, range(n, PARTITIONS, 2), 300, "")
        for n, client in enumerate(("java", "librdkafka"))
    ]
    group = Mixed(cluster, sheet, kinds(start, brokers))
    # In turn: one that was killed gets its leaderships back after half a minute.
    victims = itertools.cycle(random.sample(cluster.brokers, 3))
    try:
        for number, broker in zip(range(count), victims):
            group.wait_until_well()
            print(f"round {number + 1}/{count}: {blow(cluster, broker, producers, group)}", flush=True)
        finish(cluster, producers, [group], history)
    finally:
        group.close()
        for producer in producers:
            producer.kill()
    return [producer.acked for producer in producers]


def main():
    binary, checker, count, seed = seeded.arguments(3)
    start = fetched()
    with tempfile.TemporaryDirectory(prefix="caudal-kafka-clients-") as folder:
        history, sheet = clients.History(os.path.join(folder, "history")), Sheet(os.path.join(folder, "sheet"))
        cluster = in_folder(binary, folder, 3)
        try:
            java, librdkafka = run(cluster, history, sheet, count, start)
        finally:
            cluster.close()
        code, said = history.check(checker)
    print(said)
    if code != 0:
        sys.exit(f"FAILED: a Kafka client lost something, or nothing happened to it (seed {seed})")
    print(f"kafka_clients: {count} brokers killed, {java} records acknowledged to Java and {librdkafka} to librdkafka, each once")


if __name__ == "__main__":
    lifeline.main(main)
