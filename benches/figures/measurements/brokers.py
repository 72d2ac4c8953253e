"""A cluster in a scratch directory, and the loads that several measurements put on it."""

import argparse
import os
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from typing import Any

from tests import testbed
from tests.testbed import Broken, Broker, in_folder, lifeline

from .system import scratch

# Seconds for a start, a command, or a cluster to become healthy.
TIMEOUT = 600


def output(command: Sequence[str]) -> str:
    """The stdout of a command that must succeed."""
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, timeout=TIMEOUT, preexec_fn=lifeline.tie)
    except subprocess.TimeoutExpired:
        raise Broken(f"{' '.join(command)} did not finish in {TIMEOUT} s") from None
    stdout, stderr = (text.decode(errors="replace") for text in (done.stdout, done.stderr))
    if done.returncode:
        raise Broken(f"{' '.join(command)} exited with {done.returncode}: {stderr or stdout}")
    return stdout


class Cluster(testbed.Cluster):
    """One broker or several. Clients run the same binary, with `flags`."""

    patience: float = TIMEOUT
    flags: Sequence[str] = ()

    def caudal(self, *arguments: str, **more: Any) -> subprocess.Popen[Any]:
        return super().caudal(*self.flags, *arguments, **more)

    def fill(self, topic: str, records: int) -> None:
        """Writes records of 1 KiB."""
        self.must("bench", "produce", "--topic", topic, "--records", str(records), "--no-verify")

    def light_writes(self, topic: str, seconds: int) -> object:
        """The latencies of 200 writes a second, in microseconds."""
        load = ("--topic", topic, "--rate", "200/s", "--duration", f"{seconds}s", "--no-verify")
        return self.json("bench", "produce", *load)["latency_us"]

    def busy_cores(self, seconds: float) -> float:
        """How many cores the brokers use together, on average, during the next seconds."""
        before, since = sum(map(Broker.cpu_seconds, self.brokers)), time.monotonic()
        time.sleep(seconds)
        return (sum(map(Broker.cpu_seconds, self.brokers)) - before) / (time.monotonic() - since)


def start_seconds(broker: Broker) -> float:
    """Starts a broker once the disk is idle, and returns how long it took to become ready."""
    os.sync()
    since = time.monotonic()
    broker.start()
    return time.monotonic() - since


@contextmanager
def running(options: argparse.Namespace, binary: str, size: int, settings: Sequence[str] = ()) -> Iterator[Cluster]:
    """A new cluster in a scratch directory."""
    with scratch(options) as directory, closing(Cluster(in_folder(binary, directory, size, settings).brokers)) as cluster:
        for broker in cluster.brokers:
            broker.patience = TIMEOUT
        cluster.start()
        yield cluster
