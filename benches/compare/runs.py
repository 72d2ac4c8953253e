"""One run of one system in a row, on a topic of its own. Systems start when they are first needed, and stay warm."""

import itertools
import shutil
import statistics
import tempfile
from contextlib import AbstractContextManager, ExitStack, nullcontext
from functools import partial
from pathlib import Path
from typing import NamedTuple

from benches.cloud import volumes
from benches.compare import machine, usage
from benches.compare.loads import CaudalBench, JavaLoad, Report
from benches.compare.packages import Packages, Unavailable, output
from benches.compare.rows import CAUDAL, DISK, KAFKA, NATS, OURS, REDIS, Row
from benches.compare.servers import Caudal, Kafka, Nats, Redis, Servers, data_directories
from testbed import Broken

BARE_BLOCK_BYTES = 1 << 20
# The backlog of a catch-up must fit into the page cache, so it is written for at most this long and read repeatedly.
FILL_SECONDS_MAX = 2
# A new group starts quickly, and saturated cores cause neither a controller election nor a fenced broker.
KAFKA_TIMING = "group.initial.rebalance.delay.ms=100\ncontroller.quorum.fetch.timeout.ms=20000\nbroker.session.timeout.ms=60000\n"
# The memory that the model of each volume touches in advance.
PREPARED_MIB = 512
FAILURES = (Broken, Unavailable, OSError)

# The metrics of a row, and what the run cost.
Sample = dict[str, float]


class Deployment(NamedTuple):
    system: str
    replicas: int
    synced: bool
    tls: bool
    binary: Path
    volume: volumes.Limits | None


class Runs:
    def __init__(self, binary: Path, packages: Packages, scratch: Path) -> None:
        self.binary, self.packages, self.scratch = binary, packages, scratch
        self.java: JavaLoad | None = None
        self.running: dict[Deployment, Servers] = {}
        self.topics = (f"t{number}" for number in itertools.count())

    def close(self) -> None:
        if self.java:
            self.java.close()
        for servers in self.running.values():
            servers.close()

    def is_running(self, row: Row, system: str) -> bool:
        return self._deployment(row, system) in self.running

    def run(
        self, row: Row, system: str, settings: str, seconds: float, *,
        settled: bool = True, binary: Path | None = None, around: AbstractContextManager[None] | None = None,
        volume: volumes.Limits | None = None,
    ) -> Sample:
        """`binary` is another build of Caudal, and `volume` a model of its disks. `around` is entered while the load runs."""
        if system == DISK:
            quiet = settled and machine.settle()
            return {"MB/s": BARE_BLOCK_BYTES / statistics.fmean(machine.bare_writes(self.scratch, BARE_BLOCK_BYTES, seconds)) / 1e6, "quiet": quiet}
        deployment = self._deployment(row, system, binary, volume)
        try:
            servers, load = self._servers(deployment), self._load(row, system, deployment.binary)
            used = shutil.disk_usage(self.scratch).used
            load.prepare(servers, next(self.topics), system in row.synced, row)
            if row.workload == "catch-up":
                load.run("pipelined", row, settings, min(seconds / 2, FILL_SECONDS_MAX))
            quiet = settled and machine.settle()
            with around or nullcontext():
                report, costs = usage.observe(partial(drive, load, row, settings, seconds), servers, load, warming_up=not settled)
            load.delete()
            machine.wait_for_deletion(self.scratch, used)
        except FAILURES:
            # Their state is unknown, so the next run starts new ones.
            if deployment in self.running:
                self.running.pop(deployment).close()
            if self.java and system != CAUDAL:
                self.java.close()
                self.java = None
            raise
        return metrics(row, report) | costs | {"quiet": quiet}

    def _load(self, row: Row, system: str, binary: Path) -> CaudalBench | JavaLoad:
        if system == CAUDAL:
            supported = row.workload != "fleet" or "\n  group " in output(binary, "bench", "--help")
            return CaudalBench(binary if supported else self.binary)
        self.java = self.java or JavaLoad(self.packages.classpath, self.scratch / "load.log")
        return self.java

    def _deployment(self, row: Row, system: str, binary: Path | None = None, volume: volumes.Limits | None = None) -> Deployment:
        ours, synced = system in OURS, system in (NATS, REDIS) and system in row.synced
        return Deployment(CAUDAL if ours else system, row.replicas, synced, ours and row.tls, binary or self.binary, volume)

    def _servers(self, deployment: Deployment) -> Servers:
        for other in [other for other in self.running if other.replicas != deployment.replicas]:
            self.running.pop(other).close()
        if deployment not in self.running:
            self.running[deployment] = self._start(*deployment)
        return self.running[deployment]

    def _start(self, system: str, count: int, synced: bool, tls: bool, binary: Path, volume: volumes.Limits | None) -> Servers:
        print(f"starting {count} × {system}", flush=True)
        directory = Path(tempfile.mkdtemp(prefix=system, dir=self.scratch))
        if system == KAFKA:
            # One warm cluster serves the rows with and without TLS.
            return Kafka(directory, count, self.packages, KAFKA_TIMING, tls=count > 1)
        if system == NATS:
            return Nats(directory, count, self.packages, synced)
        if system == REDIS:
            return Redis(directory, self.packages, synced)
        with ExitStack() as mounts:
            if volume:
                for data in data_directories(directory, count):
                    mounts.enter_context(volumes.mounted(data, "xfs", PREPARED_MIB, self.scratch)).set_limits(volume)
            caudal = Caudal(directory, count, binary, tls)
            caudal.mounts = mounts.pop_all()
        return caudal


def drive(load: CaudalBench | JavaLoad, row: Row, settings: str, seconds: float) -> Report:
    report = load.run(row.workload, row, settings, seconds)
    while row.workload == "catch-up" and report["seconds"] < seconds:
        again = load.run(row.workload, row, settings, seconds)
        report["records"] += again["records"]
        report["seconds"] += again["seconds"]
    return report


def metrics(row: Row, report: Report) -> Sample:
    records, latency = report["records"], report["latency_us"]
    rate = records / report["seconds"] if records else 0
    sample = {"records/s": rate, "MB/s": rate * row.size / 1e6, "sustained": records == report.get("scheduled", records)}
    # A system that is too slow to reach the first measured record has no finite latency.
    return sample | {name: latency[name.replace(".", "")] if records else float("inf") for name in ("p50", "p99", "p99.9")}
