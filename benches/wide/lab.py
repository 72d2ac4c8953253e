"""The servers and files of one build, and the measurement of a command against them."""

import argparse
import itertools
import json
import resource
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path

from benches.compare import machine
from benches.figures.measurements.brokers import TIMEOUT, Cluster
from benches.figures.measurements.system import scratch
from tests.testbed import Broken, in_folder, lifeline

from .profiles import profiling

# Those of `key_load`, and its subcommand as `load`.
Flags = dict[str, object]


@dataclass(frozen=True)
class Size:
    name: str
    factor: float
    # For loads that repeat a request.
    seconds: float

    def of(self, small: int) -> int:
        return max(1, round(small * self.factor))


SIZES = {size.name: size for size in (Size("tiny", 0.1, 0.1), Size("small", 1, 1), Size("large", 10, 2))}


@dataclass
class Sample:
    # Of records or calls, or 1 for a whole command.
    count: float = 1
    seconds: float = 0
    server_seconds: float = 0
    client_seconds: float = 0


def expect(what: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise Broken(f"{what}: {actual!r:.300} instead of {expected!r:.300}")


class Lab(ExitStack):
    """The rows of a module share it. They prepare their servers and data in functions with `functools.cache`."""

    def __init__(self, options: argparse.Namespace, binary: str, size: Size) -> None:
        super().__init__()
        self.options, self.binary, self.size = options, binary, size
        self.directory = self.enter_context(scratch(options))
        self.numbers = itertools.count()
        # Receives a profile of the next measurement.
        self.profile: Path | None = None
        # The processes of that profile: the servers, and every client except `key_load`.
        self.pids: list[int] = []

    def name(self, prefix: str) -> str:
        return f"{prefix}-{next(self.numbers)}"

    def path(self, prefix: str) -> Path:
        return self.directory / self.name(prefix)

    def file(self, content: bytes) -> Path:
        path = self.path("file")
        path.write_bytes(content)
        return path

    def start(self, command: Sequence[object]) -> subprocess.Popen[bytes]:
        """A server that runs until the module's rows have ended."""
        process = self.enter_context(subprocess.Popen([str(word) for word in command], stdout=subprocess.PIPE, preexec_fn=lifeline.tie))
        self.callback(process.kill)
        return process

    def cluster(self, *settings: str, brokers: int = 1) -> Cluster:
        """Its shards do not poll, because that would count as work."""
        directory = self.path("cluster")
        directory.mkdir()
        members = in_folder(self.binary, directory, brokers, ["poll_us=0", *settings], ["kafka", "registry", "kinesis"]).brokers
        cluster = self.enter_context(closing(Cluster(members)))
        cluster.start()
        return cluster

    @contextmanager
    def measuring(self, servers: Sequence[int]) -> Iterator[Sample]:
        """The clients are the children that exit meanwhile."""

        def clocks() -> tuple[float, float, float]:
            return time.monotonic(), machine.cpu_seconds(servers), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])

        self.pids = list(servers)
        with profiling(self.profile, self.pids) if self.profile else nullcontext():
            sample = Sample()
            before = clocks()
            yield sample
            sample.seconds, sample.server_seconds, sample.client_seconds = (late - early for early, late in zip(before, clocks()))

    def execute(self, command: Sequence[object], stdin: Path = Path("/dev/null")) -> Path:
        """Runs a command that must succeed. Returns a file with its output, which the next command replaces."""
        words = [str(word) for word in command]
        output = self.directory / "output"
        output.unlink(missing_ok=True)
        with (
            stdin.open("rb") as source, output.open("wb") as sink,
            subprocess.Popen(words, stdin=source, stdout=sink, stderr=subprocess.PIPE, preexec_fn=lifeline.tie) as child,
        ):
            if words[0] != self.options.key_load:
                self.pids.append(child.pid)
            try:
                _, errors = child.communicate(timeout=TIMEOUT)
            except subprocess.TimeoutExpired:
                raise Broken(f"{' '.join(words):.300} did not finish in {TIMEOUT} s") from None
            finally:
                child.kill()
        if child.returncode:
            raise Broken(f"{' '.join(words):.300} exited with {child.returncode}: {errors.decode(errors='replace')[-1000:]}")
        return output

    def timed(self, servers: Sequence[int], command: Sequence[object], stdin: Path = Path("/dev/null")) -> tuple[Sample, bytes]:
        """Measures a command, and returns its output too."""
        (self.directory / "output").unlink(missing_ok=True)
        with self.measuring(servers) as sample:
            output = self.execute(command, stdin)
        return sample, output.read_bytes()

    def key_load(self, flags: Flags) -> list[object]:
        if isinstance(headers := flags.get("headers"), dict):
            flags = flags | {"headers": "|".join(f"{name}: {value}" for name, value in headers.items())}
        words = [f"-{name.replace('_', '-')}={value}" for name, value in flags.items() if name != "load"]
        return [self.options.key_load, f"-seconds={self.size.seconds}", *words, flags["load"]]

    def calls(self, servers: Sequence[int], flags: Flags) -> Sample:
        """Measures a load of `key_load`, which checks each response."""
        sample, output = self.timed(servers, self.key_load(flags))
        result = json.loads(output)
        sample.count, sample.seconds = result.get("records") or result.get("keys"), result["seconds"]
        if not sample.count:
            raise Broken(f"the load {flags['load']} has completed nothing")
        return sample


def pids(*clusters: Cluster) -> list[int]:
    return [broker.process.pid for cluster in clusters for broker in cluster.brokers]
