"""What TLS costs: one broker with a cluster key and one without, measured in pairs.

Prints a line of JSON for each figure, with the median, minimum and maximum of all pairs. The client is the operator. Handshakes
come from Python's OpenSSL, without a client certificate; their figure is the broker's CPU time for a whole connection.
"""

import argparse
import os
import socket
import ssl
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from typing import Any

from tests.testbed import Broken

from .arguments import add_caudal, add_count, program
from .brokers import Cluster, output, running
from .results import Report, report, spread
from .system import MIB, scratch
from .threads import cpu_us

CONNECTIONS = 500
HTTP2_GREETING = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"
MEMORY = "-c durability=memory"


def add_options(parser: argparse.ArgumentParser) -> None:
    add_caudal(parser)
    add_count(parser, "--pairs", 7, "pairs of each figure")
    add_count(parser, "--records", 400_000, "records of each throughput run")
    parser.add_argument("--plaintext", type=program, metavar="OTHER_CAUDAL", help='use no key at all: "off" is this other binary')


@dataclass
class Side:
    """One of the two brokers."""

    cluster: Cluster
    tls: ssl.SSLContext | None = None

    def bench(self, arguments: str) -> Any:
        os.sync()
        return self.cluster.json("bench", *arguments.split())

    def megabytes(self, arguments: str) -> float:
        return float(self.bench(arguments)["mib_per_second"]) * MIB / 1e6

    def round_trip_us(self) -> float:
        return float(self.bench(f"produce --size 1KiB --in-flight 1 --duration 1s --no-verify {MEMORY}")["latency_us"]["p50"])

    def connection_us(self) -> float:
        broker = self.cluster.brokers[0]
        (host, port), before = broker.address.split(":"), cpu_us([broker])
        for _ in range(CONNECTIONS):
            tcp = socket.create_connection((host, int(port)))
            tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with self.tls.wrap_socket(tcp, server_hostname=host) if self.tls else tcp as connection:
                connection.sendall(HTTP2_GREETING)
                if not connection.recv(100):
                    raise Broken(f"the broker closed a connection:\n{broker.tail()}")
        return (cpu_us([broker]) - before) / CONNECTIONS


def compare(figure: Callable[[Side], float], off: Side, on: Side, pairs: int) -> Report:
    values: dict[str, list[float]] = {"off": [], "on": []}
    for pair in range(pairs):
        for name, side in (("off", off), ("on", on)) if pair % 2 else (("on", on), ("off", off)):
            values[name].append(figure(side))
    both = list(zip(values["off"], values["on"]))
    values |= {"more": [b - a for a, b in both], "ratio": [b / a for a, b in both]}
    return {name: spread(series) for name, series in values.items()}


def secured(stack: ExitStack, options: argparse.Namespace) -> Side:
    key = stack.enter_context(scratch(options)) / "cluster.key"
    flags = ["--cluster-key", str(key)]
    output([options.caudal, "security", "init", *flags])
    pem = output([options.caudal, "security", "authority", "--pem", *flags])
    cluster = stack.enter_context(running(options, options.caudal, 1, [f"security.key={key}"]))
    cluster.flags = flags
    return Side(cluster, ssl.create_default_context(cadata=pem))


def run(options: argparse.Namespace) -> None:
    many = f"--size 1KiB --records {options.records} --no-verify"
    figures: dict[str, Callable[[Side], float]] = {
        "connection, processor us": Side.connection_us,
        "one in flight, p50 us": Side.round_trip_us,
        "produce synced, MB/s": lambda side: side.megabytes(f"produce {many}"),
        "produce memory, MB/s": lambda side: side.megabytes(f"produce {many} {MEMORY}"),
        "consume, MB/s": lambda side: side.megabytes(f"consume {many}"),
    }
    with ExitStack() as stack:
        off = Side(stack.enter_context(running(options, options.plaintext or options.caudal, 1)))
        on = Side(stack.enter_context(running(options, options.caudal, 1))) if options.plaintext else secured(stack, options)
        for name, figure in figures.items():
            report({"figure": name, **compare(figure, off, on, options.pairs)})
