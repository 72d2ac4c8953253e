"""Measures transactions with the same Java client on Caudal and on Kafka, and prints lines of JSON. See benches/README.md.

Caudal syncs every write, and Kafka does not. Each figure is the median, the minimum and the maximum.
"""

import argparse
import json
import statistics
import sys
import tempfile
from contextlib import ExitStack, closing
from pathlib import Path

from benches.compare import machine
from benches.compare.packages import ROOT, Packages, Unavailable
from benches.compare.servers import JVM, Caudal, Kafka, Servers
from testbed import Broken, lifeline
from tests.faults.drivers import Driver

# The command of each load, and the names of its results.
LOADS = {
    "one producer": ("small 1", ["transactions_per_second", "p99_ms"]),
    "sixteen producers": ("small 16", ["transactions_per_second", "p99_ms"]),
    "a commit every 100 ms": ("interval", ["records_per_second"]),
    "idempotent": ("idempotent", ["records_per_second"]),
}


def run(java: Driver, servers: Servers, seconds: float, command: str) -> list[float]:
    bootstrap = ",".join(f"127.0.0.1:{port}" for port in servers.ports)
    return [float(word) for word in java.must(bootstrap, seconds, command).split()]


def spread(values: list[float]) -> list[float]:
    return [round(value, 2) for value in (statistics.median(values), min(values), max(values))]


def compare(java: Driver, systems: dict[str, Servers], load: str, options: argparse.Namespace) -> None:
    command, names = LOADS[load]
    runs: dict[str, list[list[float]]] = {system: [] for system in systems if system != "before" or load == "idempotent"}
    quiet = True
    for _ in range(options.warm + options.repeats):
        for system, results in runs.items():
            quiet &= machine.settle()
            results.append(run(java, systems[system], options.seconds, command))
    figures = {
        name: {system: spread([result[at] for result in results[options.warm :]]) for system, results in runs.items()}
        for at, name in enumerate(names)
    }
    print(json.dumps({"load": load, **figures, "machine_was_quiet": quiet}), flush=True)


def measure(options: argparse.Namespace) -> None:
    work = options.work.resolve()
    work.mkdir(parents=True, exist_ok=True)
    packages = Packages(work, only_kafka=True)
    print(json.dumps({"machine": machine.describe(work), "brokers": options.brokers, **packages.versions}), flush=True)
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=work)))
        command = [*JVM, "-XX:+UseParallelGC", "-cp", packages.classpath, "Transactions"]
        java = stack.enter_context(closing(Driver(command, scratch / "load.log")))
        systems: dict[str, Servers] = {}
        for system, binary in {"caudal": options.caudal, "before": options.before, "baseline": options.baseline}.items():
            if binary:
                systems[system] = stack.enter_context(closing(Caudal(Path(tempfile.mkdtemp(dir=scratch)), options.brokers, binary.resolve())))
        if not options.baseline:
            systems["kafka"] = stack.enter_context(closing(Kafka(Path(tempfile.mkdtemp(dir=scratch)), options.brokers, packages)))
        for load in LOADS:
            compare(java, systems, load, options)
        if options.brokers > 1:
            # Once, and last: the broker is not restarted.
            kills = {system: " ".join(map(str, ["failover", *systems[system].pids])) for system in systems if system != "before"}
            seconds = {system: run(java, systems[system], options.seconds, kill)[0] for system, kill in kills.items()}
            print(json.dumps({"load": "coordinator killed", "seconds_until_readers_resume": seconds}), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("caudal", type=Path, help="the binary to measure")
    parser.add_argument("--before", type=Path, help="an earlier binary, which also runs the load without transactions")
    parser.add_argument("--baseline", type=Path, help="a binary of 0.3.0 or later, which runs every load instead of Kafka")
    parser.add_argument("--brokers", type=int, choices=(1, 3), default=3, help="default: %(default)s")
    parser.add_argument("--seconds", type=float, default=5, help="of each run; default: %(default)s")
    parser.add_argument("--repeats", type=int, default=3, help="default: %(default)s")
    parser.add_argument("--warm", type=int, default=2, help="runs of each load that do not count; default: %(default)s")
    parser.add_argument("--work", type=Path, default=ROOT / "target/compare", help="for packages and data; default: target/compare")
    options = parser.parse_args()
    if options.repeats < 1:
        parser.error("--repeats must be 1 or more")
    try:
        measure(options)
    except (Broken, Unavailable, OSError) as failure:
        sys.exit(f"error: {failure}")


if __name__ == "__main__":
    lifeline.main(main)
