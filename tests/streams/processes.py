"""A client process, and the events that it has reported."""

import json
import signal
import subprocess
import sys
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from tests.testbed import PATIENCE, Broken, lifeline


class Client:
    """Runs a role of `thin_clients` or `full_clients`. Its events and its log are files in the working directory."""

    def __init__(self, enter: Sequence[str], module: str, role: str, options: dict[str, Any]) -> None:
        self.name: str = options["name"]
        self.options = options
        self.is_running = True
        self._events: dict[str, list[Any]] = defaultdict(list)
        self._position = 0
        command = [*enter, sys.executable, "-m", f"tests.streams.{module}", role, json.dumps(options)]
        with open(f"{self.name}.events", "wb") as events, open(f"{self.name}.log", "wb") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=events, stderr=log, preexec_fn=lifeline.tie)

    def events(self, kind: str) -> list[Any]:
        with open(f"{self.name}.events", "rb") as file:
            file.seek(self._position)
            for line in file:
                if not line.endswith(b"\n"):
                    break
                self._position += len(line)
                event = json.loads(line)
                self._events[event["event"]].append(event)
        return self._events[kind]

    def count(self, kind: str) -> int:
        return len(self.events(kind))

    def stream(self) -> str:
        """The member's current name in the group."""
        opened = self.events("opened")
        return str(opened[-1]["stream"]) if opened else ""

    def tail(self) -> str:
        problems = [f"{event['status']}: {event['details']}" for event in (self.events("failed") + self.events("ended"))[-3:]]
        log = Path(f"{self.name}.log").read_text(errors="replace").splitlines()[-8:]
        return "".join(f"{self.name}: {line}\n" for line in problems + log)

    def check_alive(self) -> None:
        if self.is_running and self.process.poll() is not None:
            raise Broken(f"{self.name} exited with {self.process.returncode}:\n{self.tail()}")

    def signal(self, number: signal.Signals) -> None:
        self.process.send_signal(number)

    def stop(self) -> None:
        self.is_running = False
        self.process.terminate()
        if self.process.wait(PATIENCE) != 0:
            raise Broken(f"{self.name} exited with {self.process.returncode} after SIGTERM:\n{self.tail()}")

    def kill(self) -> None:
        self.is_running = False
        self.process.kill()
        self.process.wait()
