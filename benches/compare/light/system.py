"""Runs the light client against one system."""

import json
import platform
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from benches.compare import machine
from benches.compare.light import topics
from benches.compare.light.rows import REPLAY_BYTES, Arguments, Row
from benches.compare.packages import output
from benches.compare.servers import Servers
from testbed import PATIENCE, Broken, lifeline

HERE = Path(__file__).resolve().parent
WARM_UP_SECONDS = 1
REPLAYED_VALUE_BYTES = 1000

# Rates are records or deliveries per second, or MB per second for a replay. CPU time is in µs per record, delivery or KiB.
Sample = dict[str, float]


class Programs:
    """The client, compiled."""

    def __init__(self, directory: Path) -> None:
        self.client = directory / "client"
        instructions = "-msse4.2" if platform.machine() == "x86_64" else "-march=armv8-a+crc"
        output("cc", "-O2", "-Wall", instructions, "-o", self.client, HERE / "client.c")


class System:
    """Running servers, and the topics that were created on them."""

    def __init__(self, label: str, servers: Servers, programs: Programs) -> None:
        self.label = label
        self.servers = servers
        self.programs = programs
        self.topics: dict[str, topics.Leaders] = {}

    def run(self, row: Row, seconds: float) -> Sample:
        replayed = self._replayed_topic(row.replayed_records) if row.replayed_records else None
        topic = replayed if replayed and row.is_replay else self._written_topic(row)
        machine.settle()
        timing = {"seconds": seconds, "warm_up": WARM_UP_SECONDS}
        with ExitStack() as clients:
            beside = clients.enter_context(self.client(replayed, {"readers": 4} | timing)) if replayed and not row.is_replay else None
            client = clients.enter_context(self.client(topic, row.arguments | timing))
            assert client.stdout
            client.stdout.readline()
            before = self._cpu_seconds()
            report = self.report(client, seconds)
            cpu, compiling = (after - before for after, before in zip(self._cpu_seconds(), before))
            sample = {"replay MB/s": self.report(beside, 0)["replayed_bytes"] / 1e6 / seconds} if beside else {}
        if row.is_replay:
            sample |= {"rate": report["replayed_bytes"] / 1e6 / seconds, "CPU": cpu * 1e6 / max(1, report["replayed_bytes"] / 1024)}
        else:
            count = report["delivered" if "readers" in row.arguments else "acknowledged"]
            sample |= {"rate": count / seconds, "p50": report["p50"], "p99": report["p99"]}
            sample |= {} if beside else {"CPU": cpu * 1e6 / max(1, count)}
        return sample | {"JIT cores": compiling / seconds}

    def _cpu_seconds(self) -> tuple[float, float]:
        return machine.cpu_seconds(self.servers.pids), machine.compiler_seconds(self.servers.pids)

    def _written_topic(self, row: Row) -> str:
        """Readers start at offset 0, so they get a new topic each time. Other rows write on, as production does."""
        return self._topic(f"{row.name}-{len(self.topics)}" if "readers" in row.arguments else row.name, row.partitions)

    def _replayed_topic(self, records: int) -> str:
        is_new = (name := f"replayed-{records}") not in self.topics
        if self._topic(name, 1) == name and is_new:
            arguments: Arguments = {"producers": 1, "window": 64, "records": records, "size": REPLAYED_VALUE_BYTES}
            with self.client(name, arguments | {"fill": REPLAY_BYTES, "seconds": 4 * PATIENCE}) as client:
                if self.report(client, 4 * PATIENCE)["acknowledged"] * REPLAYED_VALUE_BYTES < REPLAY_BYTES:
                    raise Broken(f"{self.label} did not fill topic {name} in time")
        return self._topic(name, 1)

    def _topic(self, name: str, partitions: int) -> str:
        if name not in self.topics:
            self.topics[name] = topics.create(self.servers.ports[0], name, partitions, len(self.servers.ports))
        return name

    @contextmanager
    def client(self, topic: str, arguments: Arguments, trace: Path | None = None) -> Iterator[subprocess.Popen[str]]:
        # Leadership may have been balanced since the last run.
        running = [port for port, process in zip(self.servers.ports, self.servers.processes) if process.poll() is None]
        leaders = topics.find_leaders(running[0], topic) if len(running) > 1 else self.topics[topic]
        brokers = [f"{port}:{','.join(map(str, led))}" for port, led in leaders.items()]
        command = [str(self.programs.client), topic, *(f"{name}={value}" for name, value in arguments.items()), *brokers]
        if trace:
            command.append(f"trace={trace}")
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, preexec_fn=lifeline.tie) as client:
            try:
                yield client
            finally:
                client.kill()

    def report(self, client: subprocess.Popen[str], seconds: float) -> dict[str, float]:
        assert client.stdout
        try:
            failed = client.wait(seconds + PATIENCE) != 0
        except subprocess.TimeoutExpired:
            raise Broken(f"the client of {self.label} hangs") from None
        if failed:
            raise Broken(f"the client of {self.label} failed, and has printed why")
        report: dict[str, float] = json.loads(client.stdout.readlines()[-1])
        return report
