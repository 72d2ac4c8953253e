"""Brokers whose console the tests visit."""

import os
import subprocess
from unittest import mock

from confluent_kafka import Producer

from tests.testbed import Cluster, in_folder, wait_until

ADMIN, PASSWORD = "admin", "pässword & more+1"


class Site(Cluster):
    """A cluster whose commands run as the operator. The console is that of the first broker."""

    def __init__(self, directory, count, settings=()):
        binary = os.environ["CAUDAL_BIN"]
        super().__init__(in_folder(binary, directory, count, ["kafka.listen=127.0.0.1:0", *settings]).brokers)
        self.directory, self.key, self.kafka = directory, None, {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    @property
    def url(self):
        return self.brokers[0].ready["console"]

    def caudal(self, *arguments, **more):
        with mock.patch.dict(os.environ, {"CAUDAL_CLUSTER_KEY": self.key.read_text()} if self.key else {}):
            return super().caudal("--timeout", "100s", *arguments, **more)

    def start_secured(self):
        """Starts the brokers with a new cluster key, and creates an administrator."""
        subprocess.run([self.binary, "security", "init"], cwd=self.directory, check=True, capture_output=True)
        self.key = self.directory / "cluster.key"
        for broker in self.brokers:
            broker.settings.append(f"security.key={self.key}")
        self.start()
        self.create_user(ADMIN, "--admin")
        self.kafka = {
            "security.protocol": "SASL_SSL",
            "ssl.ca.pem": self.must("security", "authority", "--pem").decode(),
            "sasl.mechanism": "PLAIN",
            "sasl.username": ADMIN,
            "sasl.password": PASSWORD,
        }

    def create_user(self, name, *flags):
        self.must("user", "create", name, "--password-stdin", *flags, stdin=PASSWORD.encode())

    def kill_last(self):
        """Kills a broker, and waits until the others lead its partitions."""
        victim = self.brokers.pop()
        victim.kill()

        def has_failed_over():
            code, out, _ = self.run("cluster", "health")
            return code != 0 and b"node-down" in out and b"no-leader" not in out

        wait_until("the other brokers have taken over", has_failed_over)
        return victim

    def kafka_settings(self):
        return {"bootstrap.servers": self.addresses("kafka"), **self.kafka}

    def producer(self, settings=()):
        return Producer({**self.kafka_settings(), "enable.idempotence": True, "log_level": 0, **dict(settings)})

    def produce(self, topic, values, *flags):
        self.must("produce", topic, *flags, stdin="".join(f"{value}\n" for value in values).encode())

    def values(self, topic):
        return self.must("consume", topic, "-e").decode().splitlines()
