"""Sets up and runs the programs of docs/guides/grpc.md, with the guide's own commands."""

import os
import shlex
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.testbed import PATIENCE, lifeline, wait_until
from tests.dev.pages import ROOT, block

BUILD_SECONDS = 1800


def shell(commands: str, directory: Path, address: str = "", seconds: float = PATIENCE) -> str:
    command = ["bash", "-eo", "pipefail", "-c", commands.replace("127.0.0.1:7171", address)]
    return subprocess.check_output(command, cwd=directory, env=environment(address), text=True, timeout=seconds)


def environment(address: str) -> dict[str, str]:
    return {**os.environ, "CAUDAL_BROKERS": address}


class Program:
    """A running command, whose output goes to files."""

    def __init__(self, command: str, directory: Path, address: str) -> None:
        self.files = Path(tempfile.mkdtemp(dir=directory))
        with open(self.files / "out", "w") as out, open(self.files / "log", "w") as log:
            self.process = subprocess.Popen(
                ["bash", "-c", command.replace("127.0.0.1:7171", address)],
                cwd=directory,
                env=environment(address),
                stdin=subprocess.PIPE,
                stdout=out,
                stderr=log,
                start_new_session=True,
                preexec_fn=lifeline.tie,
            )

    def __enter__(self) -> "Program":
        return self

    def __exit__(self, *_: object) -> None:
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def output(self) -> str:
        return (self.files / "out").read_text()

    def log(self) -> str:
        return (self.files / "log").read_text()

    def wait_for(self, text: str) -> None:
        """Waits until the program has printed or logged the text."""

        def is_there() -> bool:
            is_running = self.process.poll() is None
            found = text in self.output() + self.log()
            assert found or is_running, self.log()
            return found

        wait_until(f"the program prints {text!r}", is_there, details=lambda: self.output() + self.log())

    def exit_code(self) -> int:
        return self.process.wait(PATIENCE)

    def stop(self) -> None:
        self.process.terminate()
        assert self.exit_code() == 0, self.log()


@dataclass
class Project:
    """A directory that the guide's commands have set up."""

    language: str
    directory: Path

    def start(self, name: str, address: str, setup: str = "", enter: Sequence[str] = ()) -> Program:
        first = {"python": "python3 publish", "go": "bin/publish", "node": "node publish"}[self.language]
        [command] = [line for line in block("grpc", "sh", first).splitlines() if name in line]
        return Program(f"{setup}\nexec {shlex.join(enter)} {command}", self.directory, address)

    def edited(self, copy: str, edits: dict[str, Callable[[str], str]]) -> "Project":
        """A copy in which the source of each named program has passed through its function."""
        directory = shutil.copytree(self.directory, self.directory.with_name(copy), symlinks=True)
        for name, edit in edits.items():
            [path] = [*directory.glob(f"{name}.*"), *directory.glob(f"{name}/main.go")]
            path.write_text(edit(path.read_text()))

        if self.language == "go":
            shell("go build -o bin/ ./...", directory, seconds=BUILD_SECONDS)
        return Project(self.language, directory)


def set_up(language: str, root: Path) -> Project:
    for name in ("proto", "examples/grpc"):
        shutil.copytree(ROOT / name, root / name)
    shell(block("grpc", "sh", f"mkdir shop-{language}"), root, seconds=BUILD_SECONDS)
    return Project(language, root / f"shop-{language}")
