"""Loads a deployment with the light client, and measures periods of that load."""

import array
import math
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from benches.compare import machine
from benches.compare.light.system import Arguments
from benches.compare.servers import Caudal
from benches.runner.deployment import Deployment
from benches.runner.row import Sample
from tests.testbed import PATIENCE, Broken

RECORD_BYTES = 1000
FILL_RECORDS = 16
WARM_UP_SECONDS = 1
# More than the two files of the journal hold.
JOURNAL_FILL_BYTES = 70e6
# A system that completes less of a scheduled load does not sustain it.
SUSTAINED_SHARE = 0.9
# A client runs until it is stopped.
UNBOUNDED_SECONDS = 10**6


class Load(NamedTuple):
    """Records of RECORD_BYTES for a new topic. The arguments are those of `client.c`."""

    partitions: int
    arguments: Arguments

    @property
    def request_bytes(self) -> float:
        return self.arguments.get("width", 1) * self.arguments.get("records", 1) * RECORD_BYTES


class Period:
    """A part of a run, from its creation until `end`, with what the brokers and their volumes did in it."""

    def __init__(self, deployment: Deployment) -> None:
        self.deployment = deployment
        self.before = self._read()
        self.began = self.ended = time.monotonic()
        self.costs: Sample = {}

    @property
    def seconds(self) -> float:
        return self.ended - self.began

    def end(self, seconds_min: float = 0) -> "Period":
        """Waits until the period has lasted `seconds_min`."""
        time.sleep(max(0, self.began + seconds_min - time.monotonic()))
        self.ended = time.monotonic()
        self.costs = {name: (after - self.before[name]) / self.seconds for name, after in self._read().items()}
        return self

    def _read(self) -> Sample:
        disks = self.deployment.disk_counts()
        volume_count = max(1, len(self.deployment.volumes))
        return {
            "IOPS": (disks.reads + disks.writes) / volume_count,
            "disk reads": disks.read_bytes / 1e6,
            "broker cores": machine.cpu_seconds(self.deployment.servers.pids),
            "idle cores": machine.idle_seconds(),
            "JIT cores": machine.stat_seconds(self.deployment.compilers),
        }


class Trace:
    """When each request of a load was due, and when it was acknowledged or, if the load has readers, delivered."""

    def __init__(self, load: Load) -> None:
        self.load = load
        self.times = array.array("d")

    @property
    def total_bytes(self) -> float:
        return len(self.times) / 2 * self.load.request_bytes

    def during(self, period: Period) -> Sample:
        """A latency belongs to the period in which its request was due, however late it completed."""
        requests = list(zip(self.times[::2], self.times[1::2]))
        latencies = sorted(1000 * (done - due) for due, done in requests if period.began <= due < period.ended)
        completed = sum(period.began <= done < period.ended for _, done in requests)
        # Without a schedule, a stall can span a whole period.
        latencies = latencies or [math.inf]
        return {
            "MB/s": completed * self.load.request_bytes / 1e6 / period.seconds,
            "p50": latencies[len(latencies) // 2],
            "p99": latencies[len(latencies) * 99 // 100],
            "sustained": completed >= SUSTAINED_SHARE * self.load.arguments.get("rate", 0) * period.seconds,
        }


@contextmanager
def running(deployment: Deployment, topic: str, load: Load) -> Iterator[Trace]:
    """Enters when the load has warmed up. The trace is filled on exit."""
    trace = Trace(load)
    file = deployment.servers.folder / "trace"
    with deployment.light.client(topic, load.arguments | {"size": RECORD_BYTES, "seconds": UNBOUNDED_SECONDS}, file) as client:
        assert client.stdout
        client.stdout.readline()
        time.sleep(WARM_UP_SECONDS)
        yield trace
        client.terminate()
        deployment.light.report(client, 0)
    trace.times.frombytes(file.read_bytes())


def fill(deployment: Deployment, topic: str, total_bytes: float, records: int = FILL_RECORDS, width: int = 1, window: int = 64) -> None:
    """Writes batches of `records` to the partitions in turn, as fast as possible."""
    arguments: Arguments = {"producers": 1, "window": window, "width": width, "records": records, "size": RECORD_BYTES}
    with deployment.light.client(topic, arguments | {"fill": total_bytes, "seconds": PATIENCE}) as client:
        if deployment.light.report(client, PATIENCE)["acknowledged"] * RECORD_BYTES < total_bytes:
            raise Broken(f"{deployment.light.label} did not fill topic {topic} in {PATIENCE} s")


def fill_journal(deployment: Deployment) -> None:
    """A busy broker overwrites its journal's files, but a new one extends them first, which takes more writes."""
    if isinstance(deployment.servers, Caudal) and "journal" not in deployment.light.topics:
        deployment.create_lasting_topic("journal", 16)
        fill(deployment, "journal", JOURNAL_FILL_BYTES, records=4, width=16, window=8)
