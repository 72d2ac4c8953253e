"""The two programs that load a system: `caudal bench`, and the one in `load/` for all other protocols."""

import json
import os
import select
import subprocess
from pathlib import Path
from typing import TypedDict

import lifeline
import machine
from clients import PATIENCE, Broken
from rows import END_TO_END_RATE, Row, Workload
from servers import JVM, Caudal, Servers


class Report(TypedDict):
    records: int
    seconds: float
    latency_us: dict[str, float]


class JavaLoad:
    """One JVM for all runs."""

    def __init__(self, classpath: str, log: Path) -> None:
        self.log = log
        command = [*JVM, "-XX:+UseParallelGC", "-cp", classpath, "Load"]
        with open(log, "w") as errors:
            pipe = subprocess.PIPE
            self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=errors, text=True, preexec_fn=lifeline.tie)

    def create(self, servers: Servers, topic: str, synced: bool) -> None:
        settings = " ".join(f"topic:{setting}" for setting in servers.topic_settings(synced))
        self.ask(f"create protocol={servers.protocol} port={servers.ports[0]} replicas={len(servers.ports)} topic={topic} {settings}")

    def run(self, workload: Workload, row: Row, settings: str, seconds: float) -> Report:
        return self.ask(f"{workload} size={row.size} ms={seconds * 1000:.0f} rate={END_TO_END_RATE} {settings}")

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

    def create(self, servers: Servers, topic: str, synced: bool) -> None:
        assert isinstance(servers, Caudal)
        self.cluster, self.topic = servers.cluster, topic
        settings = [f"--config={setting}" for setting in servers.topic_settings(synced)]
        self.cluster.must("topic", "create", topic, "-p", "1", "-r", str(len(servers.ports)), *settings)

    def run(self, workload: Workload, row: Row, settings: str, seconds: float) -> Report:
        sent = f"--size {row.size} --duration {seconds * 1000:.0f}ms {settings}"
        command = {
            "pipelined": f"produce {sent}",
            "one-in-flight": f"produce --in-flight 1 {sent}",
            "end-to-end": f"latency --rate {END_TO_END_RATE}/s {sent}",
            "catch-up": "consume",
        }[workload]
        report: Report = self.cluster.json("bench", *command.split(), "--topic", self.topic, "--no-verify")
        return report

    def delete(self) -> None:
        self.cluster.must("topic", "delete", self.topic, "--yes")

    def cpu_seconds(self) -> float:
        times = os.times()
        return times.children_user + times.children_system
