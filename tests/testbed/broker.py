"""A broker as a process, and `caudal` commands against brokers."""

import json
import os
import signal
import subprocess
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from tests.testbed import lifeline
from tests.testbed.waiting import PATIENCE, Broken, T, wait_until

CLOCK_TICKS = os.sysconf("SC_CLK_TCK")


class Door:
    """Where clients come in: `address` is what they are told, `binary` what they run."""

    binary: str
    # Seconds for a command, a start or a shutdown.
    patience: float = PATIENCE

    @property
    def address(self) -> str:
        raise NotImplementedError

    def tail(self) -> str:
        """The end of the brokers' logs, if they are known."""
        return ""

    def caudal(self, *arguments: str, **more: Any) -> subprocess.Popen[Any]:
        environment = {**os.environ, "CAUDAL_BROKERS": self.address, "NO_COLOR": "1"}
        return subprocess.Popen([self.binary, *arguments], env=environment, preexec_fn=lifeline.tie, **more)

    def run(self, *arguments: str, stdin: bytes = b"") -> tuple[int, bytes, str]:
        """The exit code, stdout and stderr of a command."""
        child = self.caudal(*arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        try:
            out, error = child.communicate(stdin, timeout=self.patience)
        except subprocess.TimeoutExpired:
            child.kill()
            child.communicate()
            raise Broken(f"caudal {' '.join(arguments)} did not end in {self.patience} s:\n{self.tail()}") from None
        return child.returncode, out, error.decode(errors="replace")

    def must(self, *arguments: str, stdin: bytes = b"") -> bytes:
        code, out, error = self.run(*arguments, stdin=stdin)
        if code != 0:
            raise Broken(f"caudal {' '.join(arguments)} ended with {code}: {error}\n{self.tail()}")
        return out

    def json(self, *arguments: str) -> Any:
        return json.loads(self.must(*arguments, "--output", "json"))

    def wait_until(self, what: str, condition: Callable[[], T | None], interval: float = 0.1) -> T:
        """A wait whose error includes the brokers' logs."""
        return wait_until(what, condition, seconds=self.patience, interval=interval, details=self.tail)


class Remote(Door):
    """Brokers that this script did not start."""

    address = ""

    def __init__(self, binary: str, address: str) -> None:
        self.binary, self.address = binary, address


class Broker(Door):
    """`caudal serve` over one folder. Unless its settings say otherwise every start takes a free port; `address` is
    the latest."""

    LISTENERS = ("grpc", "peer", "http")

    address = ""
    # Set by the first start.
    process: subprocess.Popen[str]

    def __init__(self, binary: str, data: str | Path, log: str | Path, wrap: Sequence[str] = (), settings: list[str] | None = None) -> None:
        self.binary, self.data, self.log, self.wrap = binary, data, log, list(wrap)
        self.settings = settings or [f"{listener}.listen=127.0.0.1:0" for listener in self.LISTENERS]
        self.node, self.window = 0, ""

    def command(self) -> list[str]:
        command = [*self.wrap, self.binary, "serve", "--data-dir", str(self.data)]
        # Only one broker of a machine can have the default port of an optional listener.
        for name in ("kafka", "registry"):
            if not any(setting.startswith(f"{name}.listen=") for setting in self.settings):
                command += ["--set", f"{name}.listen="]
        # They may have a secret, which the broker rejects on its command line.
        options = [setting.removeprefix("remote.options=") for setting in self.settings if setting.startswith("remote.options=")]
        if options:
            config = Path(f"{self.log}.toml")
            config.write_text(f"[remote]\noptions = {json.dumps(options[-1].split(','))}\n")
            command += ["--config", str(config)]
        for setting in self.settings:
            if not setting.startswith("remote.options="):
                command += ["--set", setting]
        return command

    def spawn(self) -> None:
        with open(self.log, "a") as log:
            self.process = subprocess.Popen(
                self.command(), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, text=True, preexec_fn=lifeline.tie
            )

    def wait_until_ready(self) -> None:
        assert self.process.stdout
        bound = threading.Timer(self.patience, self.process.kill)
        bound.daemon = True
        bound.start()
        line = self.process.stdout.readline()
        bound.cancel()
        if not line.startswith("ready "):
            raise Broken(f"the broker said {line!r} and ended with {self.process.wait(self.patience)}:\n{self.tail()}")
        fields = dict(field.split("=", 1) for field in line.split()[1:])
        self.address, self.node, self.window = fields["grpc"], int(fields["node"]), fields["http"]
        self.ready = fields

    def start(self) -> None:
        self.spawn()
        self.wait_until_ready()

    def kill(self) -> None:
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()

    def stop(self) -> None:
        self.process.terminate()
        self.wait_for_the_end()

    def wait_for_the_end(self) -> None:
        code = self.process.wait(self.patience)
        if code != 0:
            raise Broken(f"an orderly stop ended with exit code {code}:\n{self.tail()}")

    def ended(self) -> bool:
        return self.process.poll() is not None

    def close(self) -> None:
        if hasattr(self, "process") and not self.ended():
            self.kill()

    def tail(self) -> str:
        with open(self.log, errors="replace") as log:
            return "".join(log.readlines()[-15:])

    def cpu_seconds(self) -> float:
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / CLOCK_TICKS

    def memory_mib(self) -> int:
        return self.memory_kib() // 1024

    def memory_kib(self) -> int:
        """RssAnon: without mapped files."""
        status = Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in status if line.startswith("RssAnon"))
