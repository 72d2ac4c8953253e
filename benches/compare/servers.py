"""Starts each system on free ports of the loopback interface, with its settings."""

import contextlib
import secrets
import shutil
import socket
import subprocess
import time
import urllib.request
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from benches.compare.packages import Packages, output
from tests.testbed import PATIENCE, Broken, Broker, free_ports, in_folder, lifeline

# The heap is touched at the start and not during a run. Compiler threads stay, so that their processor time can be read.
JVM = ["java", "-Xms1g", "-Xmx1g", "-XX:+AlwaysPreTouch", "-XX:+UseTransparentHugePages", "-XX:-UseDynamicNumberOfCompilerThreads"]

# Those of Kafka's start script, and regions in which a request of 1 MiB is no humongous object.
KAFKA_JVM = """-XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent
    -XX:MaxInlineLevel=15 -XX:G1HeapRegionSize=8m""".split()

KAFKA_SETTINGS = """
process.roles=broker,controller
controller.listener.names=CONTROLLER
auto.create.topics.enable=false
# The kernel sizes socket buffers, as for the other systems: Kafka's own 64 to 100 KiB slow large requests down.
socket.send.buffer.bytes=-1
socket.receive.buffer.bytes=-1
replica.socket.receive.buffer.bytes=-1
replica.fetch.max.bytes=8388608
# A follower that asks for a new topic before its leader has it would wait for a second.
replica.fetch.backoff.ms=20
# A run's files go before the next run begins.
log.segment.delete.delay.ms=50
log.initial.task.delay.ms=0
# An idle cleaner would wait for 15 s.
log.cleaner.backoff.ms=200
# A new group starts quickly. A share consumer receives its assignment with a heartbeat.
group.initial.rebalance.delay.ms=100
group.share.min.heartbeat.interval.ms=500
group.share.heartbeat.interval.ms=500
group.share.assignment.interval.ms=0
# Saturated cores cause neither a controller election nor a fenced broker.
controller.quorum.fetch.timeout.ms=20000
broker.session.timeout.ms=60000
"""

# Any 16 bytes in Base64.
KAFKA_CLUSTER_ID = "Y2F1ZGFsLWNvbXBhcmUtMQ"


def data_directories(folder: Path, count: int) -> list[Path]:
    """Where the brokers of Caudal and Kafka keep their data. A volume may be mounted on each before they start."""
    return [folder / f"broker{number}" for number in range(1, count + 1)]


class Servers:
    """One server of a system, or three. The load program connects to `ports` and speaks `protocol`."""

    protocol: str

    def __init__(self, folder: Path, count: int) -> None:
        self.folder = folder
        self.directories = data_directories(folder, count)
        self.ports: list[int] = free_ports(count)
        # If TLS is enabled: its ports, and the settings that the Java client needs for them.
        self.tls_ports, self.tls_properties = self.ports, folder / "client.properties"
        self.processes: list[subprocess.Popen[Any]] = []

    @property
    def pids(self) -> list[int]:
        return [process.pid for process in self.processes]

    def topic_settings(self, synced: bool) -> list[str]:
        """Empty where the durability is a setting of the server."""
        return []

    def close(self) -> None:
        for process in self.processes:
            process.kill()
            process.wait()
        shutil.rmtree(self.folder, ignore_errors=True)

    def _spawn(self, *command: str | Path) -> None:
        with open(self.folder / "log", "a") as log:
            self.processes.append(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=lifeline.tie))

    def _wait_for(self, probe: Callable[[], contextlib.AbstractContextManager[object]]) -> None:
        until = time.monotonic() + PATIENCE
        while time.monotonic() < until and all(process.poll() is None for process in self.processes):
            with contextlib.suppress(OSError), probe():
                return
            time.sleep(0.1)
        logs = "".join(log.read_text()[-2000:] for log in self.folder.glob("*log"))
        self.close()
        raise Broken(f"{type(self).__name__} did not start:\n{logs}")

    def _wait_for_ports(self) -> None:
        for port in self.ports:
            self._wait_for(partial(socket.create_connection, ("127.0.0.1", port)))


class Caudal(Servers):
    """With its defaults."""

    protocol = "kafka"

    def __init__(self, folder: Path, count: int, binary: Path, tls: bool = False) -> None:
        super().__init__(folder, count)
        key = folder / "cluster.key"
        self.binary = binary
        self.flags = ["--cluster-key", str(key)] if tls else []
        if tls:
            output(binary, "security", "init", *self.flags)
        self.cluster = in_folder(str(binary), str(folder), count, [f"security.key={key}"] if tls else [])
        for broker, port in zip(self.cluster.brokers, self.ports):
            broker.settings += [f"kafka.listen=127.0.0.1:{port}", "kafka.auto_create_topics=false"]
        self.start(self.cluster.brokers)
        self._wait_for(self._healthy)
        if tls:
            # The command writes the CA certificate to the current directory.
            with contextlib.chdir(folder):
                self.tls_properties.write_bytes(self.cluster.must("user", "create", "load", "--admin", "--for", "kafka", *self.flags))

    def start(self, brokers: list[Broker]) -> None:
        """Starts or restarts these brokers."""
        self.cluster.start(brokers)
        self.processes = [broker.process for broker in self.cluster.brokers]

    def _healthy(self) -> contextlib.AbstractContextManager[object]:
        if self.cluster.run("cluster", "health", *self.flags)[0] != 0:
            raise ConnectionError("the cluster is not healthy yet")
        return contextlib.nullcontext()

    def topic_settings(self, synced: bool) -> list[str]:
        return [] if synced else ["durability=memory"]


class Kafka(Servers):
    protocol = "kafka"

    def __init__(self, folder: Path, count: int, packages: Packages, tls: bool = False, sasl: bool = False, jvm_flags: Sequence[str] = ()) -> None:
        """`tls` adds a listener for clients, on which `sasl` requires a password. Replication stays in plaintext."""
        super().__init__(folder, count)
        more_settings = ""
        if tls:
            self.tls_ports = free_ports(count)
            more_settings += self._create_certificate() + (self._create_user() if sasl else "")
        controllers = free_ports(count)
        voters = ",".join(f"{node}@127.0.0.1:{port}" for node, port in enumerate(controllers))
        for node, (port, controller) in enumerate(zip(self.ports, controllers)):
            settings = folder / f"{node}.properties"
            secure = f",SSL://127.0.0.1:{self.tls_ports[node]}" if tls else ""
            settings.write_text(
                f"{KAFKA_SETTINGS}{more_settings}node.id={node}\nlog.dirs={self.directories[node]}\ncontroller.quorum.voters={voters}\n"
                f"listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}{secure}\n"
                f"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:{'SASL_SSL' if sasl else 'SSL'}\n"
                f"min.insync.replicas={count // 2 + 1}\noffsets.topic.replication.factor={count}\n"
                f"transaction.state.log.replication.factor={count}\ntransaction.state.log.min.isr={count // 2 + 1}\n"
                f"share.coordinator.state.topic.replication.factor={count}\nshare.coordinator.state.topic.min.isr={count // 2 + 1}\n"
            )
        files = [folder / f"{node}.properties" for node in range(count)]
        storage = ["kafka.tools.StorageTool", "format", "-t", KAFKA_CLUSTER_ID, "-c"]
        with ThreadPoolExecutor(count) as pool:
            list(pool.map(partial(output, "java", "-XX:TieredStopAtLevel=1", "-cp", packages.classpath, *storage), files))
        for settings in files:
            self._spawn(*JVM, *KAFKA_JVM, *jvm_flags, "-cp", packages.classpath, "kafka.Kafka", settings)
        self._wait_for_ports()

    def _create_certificate(self) -> str:
        """Writes the client's settings, and returns the brokers'."""
        store, password = self.folder / "keystore.p12", secrets.token_hex()
        output("keytool", "-genkeypair", "-keyalg", "EC", "-dname", "CN=kafka", "-ext", "san=ip:127.0.0.1", "-keystore", store, "-storepass", password)
        self.tls_properties.write_text(f"security.protocol=SSL\nssl.truststore.location={store}\nssl.truststore.password={password}\n")
        return f"ssl.keystore.location={store}\nssl.keystore.password={password}\n"

    def _create_user(self) -> str:
        """Adds to the client's settings, and returns the brokers'."""
        module, password = "org.apache.kafka.common.security.plain.PlainLoginModule required", secrets.token_hex()
        with self.tls_properties.open("a") as client:
            client.write(f'security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config={module} username="load" password="{password}";\n')
        return f'sasl.enabled.mechanisms=PLAIN\nlistener.name.ssl.plain.sasl.jaas.config={module} user_load="{password}";\n'

    def topic_settings(self, synced: bool) -> list[str]:
        return ["flush.messages=1"] if synced else []


class Nats(Servers):
    protocol = "nats"

    def __init__(self, folder: Path, count: int, binary: Path, synced: bool) -> None:
        super().__init__(folder, count)
        self.binary = binary
        addresses = [f"127.0.0.1:{port}" for port in free_ports(2 * count)]
        peers, self.monitors = addresses[:count], addresses[count:]
        routes = ",".join(f'"nats://{peer}"' for peer in peers)
        for port, peer, monitor in zip(self.ports, peers, self.monitors):
            settings = folder / f"{port}.conf"
            settings.write_text(
                f'server_name: "{port}"\nlisten: "127.0.0.1:{port}"\nhttp: "{monitor}"\n'
                f'jetstream {{ store_dir: "{folder}/{port}", sync_interval: "{"always" if synced else "2m"}" }}\n'
                + (f'cluster {{ name: compare, listen: "{peer}", routes: [{routes}] }}\n' if count > 1 else "")
            )
        self.spawn()
        self.wait_until_ready()

    def spawn(self) -> None:
        """Starts the servers, or restarts them after all have exited."""
        self.processes = []
        for port in self.ports:
            self._spawn(self.binary, "-c", self.folder / f"{port}.conf")

    def wait_until_ready(self) -> None:
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        for monitor in self.monitors:
            self._wait_for(partial(without_proxy.open, f"http://{monitor}/healthz"))


class Redis(Servers):
    """With an append-only file, and without snapshots or rewrites during a run."""

    protocol = "redis"

    def __init__(self, folder: Path, packages: Packages, synced: bool) -> None:
        super().__init__(folder, 1)
        log = ["--appendonly", "yes", "--appendfsync", "always" if synced else "no", "--auto-aof-rewrite-percentage", "0"]
        self._spawn(packages.redis, "--bind", "127.0.0.1", "--port", str(self.ports[0]), "--dir", folder, "--save", "", *log)
        self._wait_for_ports()
