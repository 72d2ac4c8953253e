"""The two programs that load a system: `caudal bench`, and the one in `load/` for all other protocols."""

import contextlib
import json
import os
import select
import subprocess
from pathlib import Path
from typing import TypedDict

from benches.compare import machine
from benches.compare.servers import JVM, Caudal, Servers
from tests.testbed import PATIENCE, Broken, lifeline


class Report(TypedDict, total=False):
    records: int
    seconds: float
    latency_us: dict[str, float]
    # Only in the fleet workload.
    scheduled: int
    # If the measurement began after a lead-in.
    started_ms: int


class JavaLoad:
    """One JVM for all runs."""

    def __init__(self, classpath: str, log: Path) -> None:
        self.log = log
        command = [*JVM, "-XX:+UseParallelGC", "-cp", classpath, "Load"]
        with open(log, "w") as errors:
            pipe = subprocess.PIPE
            self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=errors, text=True, preexec_fn=lifeline.tie)
        # Until its compiler threads exist, the JVM would look warm.
        self.ask("ping")

    def create(self, servers: Servers, topic: str, synced: bool, partitions: int = 1, tls: bool = False) -> None:
        settings = " ".join(f"topic:{setting}" for setting in servers.topic_settings(synced))
        address = f"port={servers.tls_ports[0]} security={servers.tls_properties.as_uri()}" if tls else f"port={servers.ports[0]}"
        self.ask(f"create protocol={servers.protocol} {address} partitions={partitions} replicas={len(servers.ports)} topic={topic} {settings}")

    def delete(self) -> None:
        self.ask("delete")

    def cpu_seconds(self) -> float:
        return machine.cpu_seconds([self.process.pid])

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

    def ask(self, order: str) -> Report:
        assert self.process.stdout
        print(order, file=self.process.stdin, flush=True)
        answered, _, _ = select.select([self.process.stdout], [], [], PATIENCE)
        if not answered or not (line := self.process.stdout.readline()):
            what = "exited" if answered else f"timed out after {PATIENCE} s"
            raise Broken(f"the Java client {what} in `{order}`\n{self.log.read_text()[-3000:]}")
        report: Report = json.loads(line)
        return report


class CaudalBench:
    """A process for each run."""

    def __init__(self, binary: Path, servers: Caudal) -> None:
        self.servers = servers
        self.binary = binary
        self.pids: list[int] = []

    def cpu_seconds(self) -> float:
        times, running = os.times(), 0.0
        # A process that has exited is part of `times`.
        with contextlib.suppress(OSError):
            running = machine.cpu_seconds(self.pids)
        return times.children_user + times.children_system + running

    def execute(self, arguments: str) -> str:
        command = [str(self.binary), *arguments.split(), "--brokers", self.servers.cluster.address, *self.servers.flags]
        pipe = subprocess.PIPE
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=pipe, stderr=pipe, text=True, preexec_fn=lifeline.tie) as process:
            self.pids = [process.pid]
            try:
                printed, errors = process.communicate(timeout=PATIENCE)
            except subprocess.TimeoutExpired:
                process.kill()
                printed, errors = "", f"no result after {PATIENCE} s"
        if process.returncode != 0:
            raise Broken(f"caudal {arguments} failed: {errors}\n{self.servers.cluster.tail()}")
        return printed
