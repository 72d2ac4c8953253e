"""Runs the light client against one system."""

import json
import platform
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from benches.compare.light import topics
from benches.compare.packages import output
from benches.compare.servers import Servers
from tests.testbed import PATIENCE, Broken, lifeline

HERE = Path(__file__).resolve().parent

# The arguments of `client.c`.
Arguments = dict[str, float]


class Programs:
    """The client, compiled."""

    def __init__(self, directory: Path) -> None:
        self.client = directory / "client"
        instructions = "-msse4.2" if platform.machine() == "x86_64" else "-march=armv8-a+crc"
        output("cc", "-O2", "-Wall", instructions, "-o", self.client, HERE / "client.c")


class LightClient:
    """For running servers, and the topics that were created on them."""

    def __init__(self, label: str, servers: Servers, programs: Programs) -> None:
        self.label = label
        self.servers = servers
        self.programs = programs
        self.topics: dict[str, topics.Leaders] = {}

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
