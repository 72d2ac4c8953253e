"""A server of Caudal or NATS with one record for each key, and the loads of `key_load` on it."""

import argparse
import json
import os
import resource
import subprocess
import time
import urllib.request
from abc import ABC, abstractmethod
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from benches.compare import machine, packages
from benches.compare.servers import Nats
from tests.testbed import Broken, free_ports, lifeline

from .brokers import TIMEOUT, Cluster, output, running
from .builds import Sample
from .system import scratch

TOPIC = "keys"
# About 16 kB, which is the default of Kafka's Java producer, and about 1 MB before compression.
BATCH_RECORDS, ZSTD_BATCH_RECORDS = 130, 8000
MEMORY_INTERVAL_SECONDS = 0.05
# The interval of the index's checkpoints, and time to write one.
CHECKPOINT_SECONDS = 33


class Store(ABC):
    def __init__(self, options: argparse.Namespace, keys: int, address: str, protocol: str) -> None:
        self.options, self.keys, self.address, self.protocol = options, keys, address, protocol
        # The number of the key to get after a restart.
        self.first_key = 0

    @property
    @abstractmethod
    def process(self) -> subprocess.Popen[Any]: ...

    @abstractmethod
    def spawn(self) -> None: ...

    @abstractmethod
    def wait_until_ready(self) -> None: ...

    @abstractmethod
    def stored(self) -> int:
        """How many records the server has appended."""

    def command(self, load: str, **flags: object) -> list[str]:
        flags = {"address": self.address, "protocol": self.protocol, "topic": TOPIC, "keys": self.keys} | flags
        return [self.options.key_load, *(f"-{name.replace('_', '-')}={value}" for name, value in flags.items()), load]

    def memory_mb(self) -> float:
        return machine.memory_bytes([self.process.pid]) / 1e6

    def run(self, load: str, **flags: object) -> Sample:
        """The client's report, with its CPU time, and the server's CPU time and peak memory."""

        def cpu_seconds() -> tuple[float, float]:
            return machine.cpu_seconds([self.process.pid]), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

        before, memory = cpu_seconds(), self.memory_mb()
        with ThreadPoolExecutor(1) as pool:
            client = pool.submit(output, self.command(load, **flags))
            while not wait([client], MEMORY_INTERVAL_SECONDS).done:
                memory = max(memory, self.memory_mb())
        result: Sample = json.loads(client.result())
        server_seconds, client_seconds = (late - early for early, late in zip(before, cpu_seconds()))
        return result | {"server_seconds": server_seconds, "client_seconds": client_seconds, "memory_mb": memory}

    def get(self, per_call: int, seconds: float, protocol: str = "") -> Sample:
        run = self.run("get", protocol=protocol or self.protocol, callers=self.options.callers, per_call=per_call, seconds=seconds)
        return {
            "keys_per_second": run["keys"] / run["seconds"],
            "server_us_per_key": run["server_seconds"] * 1e6 / run["keys"],
            "client_us_per_key": run["client_seconds"] * 1e6 / run["keys"],
            "peak_memory_mb": run["memory_mb"],
        }

    def restart(self, is_killed: bool) -> float:
        """Returns the seconds from the start of the new process until a get succeeds."""
        if is_killed:
            self.process.kill()
        else:
            self.process.terminate()
        self.process.wait(TIMEOUT)
        os.sync()
        with subprocess.Popen(self.command("first", key=self.first_key), stdout=subprocess.PIPE, preexec_fn=lifeline.tie) as client:
            try:
                began = time.time()
                self.spawn()
                self.wait_until_ready()
                out, _ = client.communicate()
            finally:
                client.kill()
        if client.returncode:
            raise Broken("no get has succeeded after a restart")
        return float(json.loads(out)["unix_seconds"]) - began


class CaudalStore(Store):
    def __init__(self, options: argparse.Namespace, keys: int, cluster: Cluster, is_indexed: bool) -> None:
        super().__init__(options, keys, cluster.address, "grpc")
        self.cluster, self.is_indexed = cluster, is_indexed
        cluster.must("topic", "create", TOPIC, "-p", str(options.partitions), *(("-c", "key.index=true") if is_indexed else ()))
        cluster.wait_until_well()
        self.broker = cluster.leader(TOPIC, 0)
        self.address = self.broker.address

    @property
    def process(self) -> subprocess.Popen[Any]:
        return self.broker.process

    def spawn(self) -> None:
        self.broker.spawn()

    def wait_until_ready(self) -> None:
        self.broker.wait_until_ready()

    def describe(self) -> Any:
        """Asks the leader, because a follower learns of a commit a moment later."""
        return self.broker.json("topic", "describe", TOPIC)["topics"][0]

    def stored(self) -> int:
        return sum(partition["high_watermark"] for partition in self.describe()["partitions"])

    def write(self, uses_zstd: bool = False) -> Sample:
        """It lasts until the index has caught up."""
        os.sync()
        run = self.run(
            "write",
            address=self.broker.ready["kafka"],
            protocol="kafka",
            partitions=self.options.partitions,
            batch=ZSTD_BATCH_RECORDS if uses_zstd else BATCH_RECORDS,
            zstd=uses_zstd,
            index_address=self.address if self.is_indexed else "",
        )
        if (stored := self.stored()) != self.keys:
            raise Broken(f"the topic has {stored} records instead of {self.keys}")
        if self.is_indexed and not (index := self.describe()["key_index"])["active"]:
            raise Broken(f"the index is {index['state']}")
        return {
            "records_per_second": self.keys / (run["seconds"] + run["index_seconds"]),
            "acknowledged_per_second": self.keys / run["seconds"],
            "server_us_per_record": run["server_seconds"] * 1e6 / self.keys,
            "client_us_per_record": run["client_seconds"] * 1e6 / self.keys,
            "peak_memory_mb": run["memory_mb"],
        }

    def fail_over(self) -> float:
        """Kills the leader of the first partition. Returns the seconds until a get succeeds at another broker."""
        leader = self.cluster.leader(TOPIC, 0)
        survivor = next(broker for broker in self.cluster.brokers if broker is not leader)
        os.sync()

        began = time.time()
        leader.kill()
        result = json.loads(output(self.command("first", address=survivor.address, key=self.first_key)))

        leader.start()
        self.cluster.wait_until_well()
        return float(result["unix_seconds"]) - began

    def index_bytes(self) -> int:
        """Waits until the entries in memory are in files too."""
        time.sleep(CHECKPOINT_SECONDS)
        return sum(path.stat().st_size for path in Path(self.broker.data, "keys").rglob("*") if path.is_file())

    def choose_first_key(self) -> None:
        """With the index, it is an old one. Without it, its record is copied to the end of each partition, so that a get scans little."""
        line = self.cluster.must("consume", TOPIC, "-p", "0", "-n", "1", "-f", r"%k %v\n")
        self.first_key = int(line.split()[0].removeprefix(b"key-"))
        if not self.is_indexed:
            for partition in range(self.options.partitions):
                self.cluster.must("produce", TOPIC, "-p", str(partition), "-f", r"%k %v\n", stdin=line)


class NatsStore(Store):
    def __init__(self, options: argparse.Namespace, keys: int, server: Nats) -> None:
        super().__init__(options, keys, f"127.0.0.1:{server.ports[0]}", "nats")
        self.server = server

    @property
    def process(self) -> subprocess.Popen[Any]:
        return self.server.processes[0]

    def spawn(self) -> None:
        self.server.spawn()

    def wait_until_ready(self) -> None:
        self.server.wait_until_ready()

    def stored(self) -> int:
        without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with without_proxy.open(f"http://{self.server.monitors[0]}/jsz?streams=true", timeout=TIMEOUT) as response:
            [account] = json.load(response)["account_details"]
        return sum(stream["state"]["last_seq"] for stream in account["stream_detail"])


@contextmanager
def programs(options: argparse.Namespace, needs_nats: bool, nats_flag: str) -> Iterator[None]:
    """Builds `options.key_load`, and `options.nats` if it is needed."""
    if needs_nats:
        try:
            options.nats = packages.nats_server(packages.ROOT / "target/compare")
        except packages.Unavailable as why:
            raise Broken(f"cannot build NATS; pass {nats_flag} 0 to leave it out: {why}") from None

    with scratch(options) as directory:
        options.key_load = str(directory / "key_load")
        output(["go", "build", "-C", str(Path(__file__).with_name("key_load")), "-o", options.key_load])
        yield


@contextmanager
def empty_caudal(options: argparse.Namespace, keys: int, is_indexed: bool = True) -> Iterator[CaudalStore]:
    with running(options, options.caudal, 1, [f"kafka.listen=127.0.0.1:{free_ports(1)[0]}"]) as cluster:
        yield CaudalStore(options, keys, cluster, is_indexed)


@contextmanager
def filled_caudal(options: argparse.Namespace, keys: int, is_indexed: bool = True, uses_zstd: bool = False) -> Iterator[CaudalStore]:
    with empty_caudal(options, keys, is_indexed) as store:
        store.write(uses_zstd)
        store.choose_first_key()
        yield store


@contextmanager
def replicated_caudal(options: argparse.Namespace, keys: int, is_indexed: bool) -> Iterator[CaudalStore]:
    """Three brokers. The topic has one partition, because the client writes to one broker."""
    options = argparse.Namespace(**vars(options) | {"partitions": 1})
    with running(options, options.caudal, 3, ["kafka.listen=127.0.0.1:0"]) as cluster:
        store = CaudalStore(options, keys, cluster, is_indexed)
        store.write()
        store.choose_first_key()
        yield store


@contextmanager
def empty_nats(options: argparse.Namespace, keys: int, is_synced: bool = False) -> Iterator[Store]:
    with scratch(options) as directory:
        (directory / "nats").mkdir()
        with closing(Nats(directory / "nats", 1, options.nats, synced=is_synced)) as server:
            yield NatsStore(options, keys, server)


@contextmanager
def filled_nats(options: argparse.Namespace, keys: int) -> Iterator[Store]:
    with empty_nats(options, keys) as store:
        store.run("write", batch=500)
        yield store
