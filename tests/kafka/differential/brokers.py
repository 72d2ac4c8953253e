"""Starts one Kafka broker and two of Caudal, one of them secured, on free ports of the loopback interface."""

import contextlib
import itertools
import os
import secrets
import socket
import ssl
import subprocess
import threading

from tests.testbed import Broken, Broker, TimedOut, free_ports, lifeline, wait_until
from tests.kafka.differential.wire import JAVA, PATIENCE, Connection

ADMIN = "admin"
CLUSTER_ID = "Y2F1ZGFsLWNvbXBhcmUtMQ"  # any 16 bytes in Base64
PASSWORD = secrets.token_hex(12)

# Kafka's defaults, except for those that suit one small broker and make it respond sooner.
KAFKA_SETTINGS = """
process.roles=broker,controller
node.id=1
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT
controller.quorum.append.linger.ms=0
offsets.topic.num.partitions=1
offsets.topic.replication.factor=1
transaction.state.log.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
group.initial.rebalance.delay.ms=0
group.consumer.assignment.interval.ms=0
log.cleaner.dedupe.buffer.size=2097152
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS;User:admin
sasl.enabled.mechanisms=PLAIN
"""


def wait_for(what, probe):
    return wait_until(what, probe, seconds=PATIENCE, interval=0.02)


class Kafka:
    name = "Kafka"

    def __init__(self, directory, codec, jars, users):
        self.codec, self.log = codec, directory / "kafka.log"
        self.port, self.secured_port, controller = free_ports(3)
        passwords = " ".join(f'user_{user}="{PASSWORD}"' for user in [ADMIN, *users])
        settings = directory / "kafka.properties"
        settings.write_text(
            f"{KAFKA_SETTINGS}log.dirs={directory}/kafka\ncontroller.quorum.voters=1@127.0.0.1:{controller}\n"
            f"listeners=PLAINTEXT://127.0.0.1:{self.port},SASL_PLAINTEXT://127.0.0.1:{self.secured_port},CONTROLLER://127.0.0.1:{controller}\n"
            f"listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required {passwords};\n"
        )
        java = [*JAVA, "-Xmx512m", "-cp", f"{jars}/*"]
        with open(self.log, "w") as log:
            quiet = dict(stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=lifeline.tie)
            if subprocess.run([*java, "kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c", settings], **quiet).returncode:
                raise Broken(f"cannot format Kafka's directory:\n{self.log.read_text()[-2000:]}")
            self.process = subprocess.Popen([*java, "kafka.Kafka", settings], **quiet)
        self.marks, self.lock = itertools.count(1), threading.Lock()
        self.admin = self.connect()

    def wait_until_ready(self):
        def listens():
            if self.process.poll() is not None:
                raise Broken(f"Kafka did not start:\n{self.log.read_text()[-2000:]}")
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.port)):
                return True

        # A JVM on a busy machine needs longer to start than any response may take.
        with contextlib.suppress(TimedOut):
            wait_for("Kafka's port", listens)
        wait_for("Kafka's port", listens)
        self.admin.call("CreateTopics", 7, topics=[dict(name="__marks", numPartitions=1, replicationFactor=1)], timeoutMs=30_000)
        wait_for("Kafka's coordinator", lambda: self.admin.call("FindCoordinator", 3, key="any")["errorCode"] == 0)
        wait_for("Kafka's groups", lambda: self.admin.call("OffsetFetch", 7, groupId="any", topics=None)["errorCode"] == 0)
        wait_for("Kafka's producer ids", lambda: self.admin.call("InitProducerId", 4, transactionalId=None)["errorCode"] == 0)

    def connect(self, user=None):
        return Connection(self.codec, self.secured_port if user else self.port, login=user and (user, PASSWORD))

    def settle(self):
        """Waits until the broker has applied all that its controller has acknowledged.

        The broker applies changes in order, and shows each before it has finished it. So the second mark proves the first."""
        self._mark()
        self._mark()

    def _mark(self):
        resource = dict(resourceType=2, resourceName="__marks")

        def visible():
            with self.lock:
                response = self.admin.call("DescribeConfigs", 4, resources=[dict(resource, configurationKeys=["segment.jitter.ms"])])
            return int(response["results"][0]["configs"][0]["value"]) >= mark

        with self.lock:
            mark = next(self.marks)
            self.admin.call("IncrementalAlterConfigs", 1, resources=[dict(resource, configs=[dict(name="segment.jitter.ms", value=str(mark))])])
        wait_for("Kafka's metadata", visible)

    def close(self):
        self.process.kill()
        self.process.wait()


class Caudal:
    name = "Caudal"

    def __init__(self, directory, codec, binary):
        self.codec = codec
        self.port, self.secured_port = free_ports(2)
        self.key = directory / "secured" / "cluster.key"
        self.key.parent.mkdir()
        subprocess.run([binary, "security", "init"], cwd=self.key.parent, check=True, capture_output=True)
        listeners = [f"{listener}.listen=127.0.0.1:0" for listener in Broker.LISTENERS]
        settings = {
            "open": [f"kafka.listen=127.0.0.1:{self.port}"],
            "secured": [f"kafka.listen=127.0.0.1:{self.secured_port}", f"security.key={self.key}"],
        }
        self.brokers = [
            Broker(binary, os.fspath(directory / name / "data"), directory / f"{name}.log", (), listeners + more)
            for name, more in settings.items()
        ]
        for broker in self.brokers:
            broker.spawn()

    def wait_until_ready(self):
        for broker in self.brokers:
            broker.wait_until_ready()

        def operator(*arguments, stdin=b""):
            child = self.brokers[1].caudal(*arguments, cwd=self.key.parent, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
            output, error = child.communicate(stdin, PATIENCE)
            if child.returncode:
                raise Broken(f"caudal {' '.join(arguments)}: {error.decode()}")
            return output.decode()

        self.tls = ssl.create_default_context(cadata=operator("security", "authority", "--pem"))
        operator("user", "create", ADMIN, "--admin", "--password-stdin", stdin=PASSWORD.encode())
        for user in (None, ADMIN):
            with contextlib.closing(self.connect(user)) as connection:
                wait_for("Caudal's groups", lambda c=connection: c.call("OffsetFetch", 7, groupId="any", topics=None)["errorCode"] == 0)

    def connect(self, user=None):
        return Connection(self.codec, self.secured_port, self.tls, (user, PASSWORD)) if user else Connection(self.codec, self.port)

    def settle(self):
        """A single broker has applied a change when it responds."""

    def close(self):
        for broker in self.brokers:
            broker.close()
