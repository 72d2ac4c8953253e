"""Brokers as processes on the loopback interface, and commands against them."""

import argparse
import json
import os
import random
import socket
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from .system import die_with_parent, scratch

# Seconds for a start, a command, or a cluster to become healthy.
TIMEOUT = 600
CLOCK_TICKS = os.sysconf("SC_CLK_TCK")


class Failed(Exception):
    """A measurement cannot continue."""


def output(command: Sequence[str], stdin: bytes = b"", timeout: float | None = TIMEOUT) -> tuple[str, str]:
    """The stdout and stderr of a command that must succeed."""
    try:
        done = subprocess.run(command, input=stdin, capture_output=True, timeout=timeout, preexec_fn=die_with_parent)
    except subprocess.TimeoutExpired:
        raise Failed(f"{' '.join(command)} did not finish in {timeout} s") from None
    stdout, stderr = (text.decode(errors="replace") for text in (done.stdout, done.stderr))
    if done.returncode:
        raise Failed(f"{' '.join(command)} exited with {done.returncode}: {stderr or stdout}")
    return stdout, stderr


class Broker:
    """`caudal serve` on one data directory."""

    process: subprocess.Popen[str]

    def __init__(self, binary: str, data: Path, settings: Sequence[str]) -> None:
        self.data, self.address, self.node, self.console = data, "", 0, ""
        self._log = data.with_suffix(".log")
        # Release 0.1.0 has no Kafka listener, and rejects its key.
        with suppress(Failed):
            output([binary, "serve", "--set", "kafka.listen=", "--check"])
            settings = ["kafka.listen=", *settings]
        self._command = [binary, "serve", "--data-dir", str(data), *(f"--set={setting}" for setting in settings)]

    def spawn(self) -> None:
        with self._log.open("a") as log:
            self.process = subprocess.Popen(
                self._command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, text=True, preexec_fn=die_with_parent
            )

    def wait_until_ready(self) -> None:
        assert self.process.stdout
        deadline = threading.Timer(TIMEOUT, self.process.kill)
        deadline.daemon = True
        deadline.start()
        line = self.process.stdout.readline()
        deadline.cancel()
        if not line.startswith("ready "):
            raise Failed(f"a broker did not start:\n{self.log()[-4000:]}")
        fields = dict(field.split("=", 1) for field in line.split()[1:])
        self.address, self.node, self.console = fields["grpc"], int(fields["node"]), fields.get("console", "")

    def kill(self) -> None:
        self.process.kill()
        self.process.communicate()

    def log(self) -> str:
        return self._log.read_text(errors="replace")

    def cpu_seconds(self) -> float:
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / CLOCK_TICKS

    def memory_mib(self) -> int:
        return self.memory_kib() // 1024

    def memory_kib(self) -> int:
        """RssAnon: without mapped files."""
        status = Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in status if line.startswith("RssAnon"))


class Cluster:
    """One broker or several. Clients run the same binary, with `flags`."""

    def __init__(self, binary: str, brokers: list[Broker]) -> None:
        self.binary, self.brokers = binary, brokers
        self.flags: list[str] = []

    def command(self, *arguments: str) -> list[str]:
        return [self.binary, "--brokers", ",".join(broker.address for broker in self.brokers), *self.flags, *arguments]

    def run(self, *arguments: str, stdin: bytes = b"") -> str:
        return output(self.command(*arguments), stdin)[0]

    def json(self, *arguments: str, timeout: float | None = TIMEOUT) -> Any:
        return json.loads(output(self.command(*arguments, "--output", "json"), timeout=timeout)[0])

    def fill(self, topic: str, records: int) -> None:
        """Writes records of 1 KiB."""
        self.run("bench", "produce", "--topic", topic, "--records", str(records), "--no-verify")

    def light_writes(self, topic: str, seconds: int) -> object:
        """The latencies of 200 writes a second, in microseconds."""
        load = ("--topic", topic, "--rate", "200/s", "--duration", f"{seconds}s", "--no-verify")
        return self.json("bench", "produce", *load)["latency_us"]

    def busy_cores(self, seconds: float) -> float:
        """How many cores the brokers use together, on average, during the next seconds."""
        before, since = sum(map(Broker.cpu_seconds, self.brokers)), time.monotonic()
        time.sleep(seconds)
        return (sum(map(Broker.cpu_seconds, self.brokers)) - before) / (time.monotonic() - since)

    def wait_until_healthy(self) -> None:
        deadline = time.monotonic() + TIMEOUT
        while True:
            try:
                self.run("cluster", "health")
                return
            except Failed:
                if time.monotonic() > deadline:
                    raise
            time.sleep(0.2)


def free_addresses(number: int) -> list[str]:
    """Their ports are below the ephemeral range, so no outgoing connection takes one before its broker does."""
    listeners: list[socket.socket] = []
    with ExitStack() as stack:
        while len(listeners) < number:
            with suppress(OSError):
                listeners.append(stack.enter_context(socket.create_server(("127.0.0.1", random.randrange(10_240, 32_768)))))
        return [f"127.0.0.1:{listener.getsockname()[1]}" for listener in listeners]


@contextmanager
def running(options: argparse.Namespace, binary: str, size: int, settings: Sequence[str] = ()) -> Iterator[Cluster]:
    """A new cluster in a scratch directory."""
    with scratch(options) as directory, ExitStack() as stack:
        addresses, brokers = free_addresses(2 * size), []
        common = ["http.listen=127.0.0.1:0", f"cluster.seeds={','.join(addresses[size:])}", *settings]
        for number, (grpc, peer) in enumerate(zip(addresses[:size], addresses[size:]), 1):
            broker = Broker(binary, directory / f"broker{number}", [f"grpc.listen={grpc}", f"peer.listen={peer}", *common])
            broker.spawn()
            stack.callback(broker.kill)
            brokers.append(broker)
        # The founders of a cluster wait for each other.
        for broker in brokers:
            broker.wait_until_ready()
        yield Cluster(binary, brokers)
