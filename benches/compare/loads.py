"""The two programs that load a system: `caudal bench`, and the one in `load/` for all other protocols."""

import contextlib
import json
import os
import select
import subprocess
from pathlib import Path
from typing import TypedDict

from benches.compare import machine
from benches.compare.rows import FLEET_CONSUMERS, SATURATING_RATE, Row, Workload
from benches.compare.servers import JVM, Caudal, Servers
from testbed import PATIENCE, Broken, lifeline


class Report(TypedDict, total=False):
    records: int
    seconds: float
    latency_us: dict[str, float]
    # Only in the fleet workload.
    scheduled: int
    started_ms: int


def warm_up_ms(row: Row, seconds: float) -> int:
    """The unmeasured start of a fleet run. At full speed the producer would never get past it."""
    return 0 if row.rate == SATURATING_RATE else round(min(500, seconds * 250))


class JavaLoad:
    """One JVM for all runs."""

    def __init__(self, classpath: str, log: Path) -> None:
        self.log = log
        command = [*JVM, "-XX:+UseParallelGC", "-cp", classpath, "Load"]
        with open(log, "w") as errors:
            pipe = subprocess.PIPE
            self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=errors, text=True, preexec_fn=lifeline.tie)

    def create(self, servers: Servers, topic: str, synced: bool, partitions: int = 1, tls: bool = False) -> None:
        settings = " ".join(f"topic:{setting}" for setting in servers.topic_settings(synced))
        address = f"port={servers.tls_ports[0]} security={servers.tls_properties.as_uri()}" if tls else f"port={servers.ports[0]}"
        self.ask(f"create protocol={servers.protocol} {address} partitions={partitions} replicas={len(servers.ports)} topic={topic} {settings}")

    def prepare(self, servers: Servers, topic: str, synced: bool, row: Row) -> None:
        self.create(servers, topic, synced, row.partitions if row.workload == "fleet" else 1, row.tls)

    def run(self, workload: Workload, row: Row, settings: str, seconds: float) -> Report:
        if workload == "fleet":
            settings += f" consumers={FLEET_CONSUMERS} backlog={row.backlog * seconds:.0f} warm-up-ms={warm_up_ms(row, seconds)}"
        return self.ask(f"{workload} size={row.size} ms={seconds * 1000:.0f} rate={row.rate} {settings}")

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
            raise Broken(f"the load program did not answer `{order}`:\n{self.log.read_text()[-3000:]}")
        report: Report = json.loads(line)
        return report


class CaudalBench:
    """A process for each run."""

    def __init__(self, binary: Path) -> None:
        self.binary = binary
        self.pids: list[int] = []

    def prepare(self, servers: Servers, topic: str, synced: bool, row: Row) -> None:
        assert isinstance(servers, Caudal)
        self.servers = servers
        self.topic_flags = " ".join([f"-r {row.replicas}", *(f"-c {setting}" for setting in servers.topic_settings(synced))])
        # `bench group` creates and deletes its own topic.
        self.topic = None if row.workload == "fleet" else topic
        if self.topic:
            self._execute(f"topic create {topic} -p 1 {self.topic_flags}")

    def run(self, workload: Workload, row: Row, settings: str, seconds: float) -> Report:
        sent, topic = f"--size {row.size} --duration {seconds * 1000:.0f}ms {settings}", f"--topic {self.topic} --no-verify"
        group = f"-p {row.partitions} --consumers {FLEET_CONSUMERS} --backlog {row.backlog * seconds:.0f} --warm-up {warm_up_ms(row, seconds)}ms"
        command = {
            "pipelined": f"produce {topic} {sent}",
            "one-in-flight": f"produce {topic} --in-flight 1 {sent}",
            "end-to-end": f"latency {topic} --rate {row.rate}/s {sent}",
            "catch-up": f"consume {topic}",
            "fleet": f"group {self.topic_flags} {group} --rate {row.rate}/s {sent}",
        }[workload]
        report: Report = json.loads(self._execute(f"bench {command} --output json"))
        return report

    def delete(self) -> None:
        if self.topic:
            self._execute(f"topic delete {self.topic} --yes")

    def cpu_seconds(self) -> float:
        times, running = os.times(), 0.0
        # A process that has exited is part of `times`.
        with contextlib.suppress(OSError):
            running = machine.cpu_seconds(self.pids)
        return times.children_user + times.children_system + running

    def _execute(self, arguments: str) -> str:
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
