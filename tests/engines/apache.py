"""One Apache Kafka broker, with a plaintext listener for applications and a secured one for the migration."""

import signal
import socket

from tests.testbed import free_ports
from tests.engines.checks import say, wait_until
from tests.engines.programs import output

USER, PASSWORD = "migration", "a-test-password"
SINGLE_BROKER = {
    "offsets.topic.num.partitions": 2,
    "offsets.topic.replication.factor": 1,
    "transaction.state.log.num.partitions": 1,
    "transaction.state.log.replication.factor": 1,
    "transaction.state.log.min.isr": 1,
    "group.initial.rebalance.delay.ms": 0,
    "auto.create.topics.enable": "false",
    "log.cleaner.backoff.ms": 500,
    "log.cleaner.dedupe.buffer.size": 8 << 20,
    "inter.broker.listener.name": "PLAINTEXT",
}


def write(path, settings):
    path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return path


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def self_signed(directory, name):
    """The paths of a new certificate, and of a PEM keystore with its key."""
    key, certificate, keystore = (directory / f"{name}.{ending}" for ending in ("key", "pem", "keystore.pem"))
    names = ["-subj", f"/CN={name}", "-addext", "subjectAltName=IP:127.0.0.1"]
    output("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", *names, "-keyout", key, "-out", certificate)
    keystore.write_text(key.read_text() + certificate.read_text())
    return certificate, keystore


def stores(trusted, keystore):
    types = {"ssl.truststore.type": "PEM", "ssl.keystore.type": "PEM"}
    return types | {"ssl.truststore.location": trusted, "ssl.keystore.location": keystore}


def jaas(module, options):
    return f"org.apache.kafka.common.security.{module} required {options};"


class Apache:
    """`jars` is "kafka" for the current release, with SCRAM and mTLS, and a listener with mTLS alone, or "kafka2" for 2.1, with ZooKeeper and PLAIN."""

    crash_signal = signal.SIGKILL

    def __init__(self, programs, jars, defaults):
        self.programs, self.java = programs, ["java", "-cp", f"{programs.jars / jars}/*"]
        self.port, self.secured_port, self.control_port, self.mtls_port = free_ports(4)
        self.bootstrap, self.secured = f"127.0.0.1:{self.port}", f"127.0.0.1:{self.secured_port}"
        listeners = f"PLAINTEXT://{self.bootstrap},SECURED://{self.secured}"
        settings = SINGLE_BROKER | defaults | {"listeners": listeners, "advertised.listeners": listeners}
        settings["log.dirs"] = programs.directory / "kafka"
        self.settings = programs.directory / "server.properties"
        client = self._prepare_kraft(settings) if jars == "kafka" else self._prepare_zookeeper(settings)
        self.client_properties = write(programs.directory / "client.properties", client)
        self.start()

    def _prepare_kraft(self, settings):
        (broker, broker_keys), (client, client_keys) = (self_signed(self.programs.directory, name) for name in ("broker", "client"))
        controller = f"127.0.0.1:{self.control_port}"
        for key in ("listeners", "advertised.listeners"):
            settings[key] += f",MTLS://127.0.0.1:{self.mtls_port},CONTROLLER://{controller}"
        settings |= stores(client, broker_keys) | {
            "process.roles": "broker,controller",
            "node.id": 1,
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.bootstrap.servers": controller,
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURED:SASL_SSL,MTLS:SSL",
            "sasl.enabled.mechanisms": "SCRAM-SHA-512",
            "listener.name.secured.ssl.client.auth": "required",
            "listener.name.mtls.ssl.client.auth": "required",
            "listener.name.secured.scram-sha-512.sasl.jaas.config": jaas("scram.ScramLoginModule", ""),
        }
        user = f"SCRAM-SHA-512=[name={USER},password={PASSWORD}]"
        options = ["--standalone", "-t", "bWlncmF0aW9uLXNvdXJjZQ", "--add-scram", user, "-c", write(self.settings, settings)]
        output(*self.java, "kafka.tools.StorageTool", "format", *options)
        login = jaas("scram.ScramLoginModule", f'username="{USER}" password="{PASSWORD}"')
        return stores(broker, client_keys) | {"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512", "sasl.jaas.config": login}

    def _prepare_zookeeper(self, settings):
        directory = self.programs.directory
        zookeeper = {"dataDir": directory / "zookeeper", "clientPort": self.control_port, "clientPortAddress": "127.0.0.1"}
        path = write(directory / "zookeeper.properties", zookeeper | {"admin.enableServer": "false"})
        self.programs.start("zookeeper", *self.java, "org.apache.zookeeper.server.ZooKeeperServerMain", path)
        wait_until("ZooKeeper is listening", lambda: is_listening(self.control_port))
        settings |= {
            "zookeeper.connect": f"127.0.0.1:{self.control_port}",
            "zookeeper.connection.timeout.ms": 60_000,
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SECURED:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.secured.plain.sasl.jaas.config": jaas("plain.PlainLoginModule", f'user_{USER}="{PASSWORD}"'),
        }
        write(self.settings, settings)
        # A killed broker cannot register again until its session has expired, so this one shuts down gracefully.
        self.crash_signal = signal.SIGTERM
        login = jaas("plain.PlainLoginModule", f'username="{USER}" password="{PASSWORD}"')
        return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.jaas.config": login}

    def start(self):
        self.program = self.programs.start("kafka", *self.java, "kafka.Kafka", self.settings)
        wait_until("Apache Kafka is listening", lambda: is_listening(self.port) and is_listening(self.secured_port))

    def restart(self):
        self.program.stop(self.crash_signal)
        say(f"stopped Apache Kafka with {self.crash_signal.name}")
        self.start()
