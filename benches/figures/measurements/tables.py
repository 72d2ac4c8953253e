"""The two tables that the Rust program `figures` measures."""

import argparse
import os
import subprocess
from pathlib import Path

from testbed import Broken

from .arguments import add_count, program

ROOT = Path(__file__).resolve().parents[3]


def add_common(parser: argparse.ArgumentParser, parts: tuple[str, ...]) -> None:
    add_count(parser, "--repeats", 5, "repeats of each measurement")
    parser.add_argument("--only", choices=parts, help="measure one part")
    for name in ("caudal", "figures"):
        parser.add_argument(f"--{name}", type=program, metavar="BINARY", help="a prebuilt binary (default: build it)")


def measure(table: str, options: argparse.Namespace) -> None:
    if not (options.caudal and options.figures):
        build = ["cargo", "build", "--release", "-p", "caudal", "-p", "caudal-benches", "--bin", "caudal", "--bin", "figures"]
        if subprocess.run(build, cwd=ROOT).returncode:
            raise Broken("the release build failed")
    built = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "release"
    command = [options.figures or str(built / "figures"), table, options.caudal or str(built / "caudal")]
    for name in ("repeats", "dir", "only", "kafka"):
        if value := getattr(options, name, None):
            command += [f"--{name}", str(value)]
    os.execv(command[0], command)


class OneBroker:
    """Throughput, latency, start time and idle cost of one broker, with the machine's floors. About five minutes."""

    def add_options(self, parser: argparse.ArgumentParser) -> None:
        add_common(parser, ("traffic", "starts", "idle"))

    def run(self, options: argparse.Namespace) -> None:
        measure("one", options)


class ThreeBrokers:
    """Throughput, latency, topic creation and idle cost of three brokers. About six minutes."""

    def add_options(self, parser: argparse.ArgumentParser) -> None:
        add_common(parser, ("traffic", "topics", "idle"))
        parser.add_argument("--kafka", metavar="DIRECTORY", help="Kafka's jars, to measure it in turn")

    def run(self, options: argparse.Namespace) -> None:
        measure("three", options)
