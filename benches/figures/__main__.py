"""Runs one measurement of a whole broker or of the machine. `benches/README.md` describes them."""

import argparse
import sys
from typing import Protocol

from benches.figures.measurements import blocks, delayed, fleet, idle, ids, keys, partitions, producers, replays, starts, streams, tls, topics, trace
from tests.testbed import Broken, lifeline


class Measurement(Protocol):
    """A module of `measurements`. Its docstring is its help."""

    def add_options(self, parser: argparse.ArgumentParser) -> None: ...

    def run(self, options: argparse.Namespace) -> None: ...


MEASUREMENTS: dict[str, Measurement] = {
    "blocks": blocks,
    "delayed": delayed,
    "fleet": fleet,
    "idle": idle,
    "ids": ids,
    "keys": keys,
    "partitions": partitions,
    "producers": producers,
    "replays": replays,
    "starts": starts,
    "streams": streams,
    "tls": tls,
    "topics": topics,
    "trace": trace,
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python3 -m benches.figures", description=__doc__)
    subcommands = parser.add_subparsers(dest="measurement", metavar="MEASUREMENT", required=True)
    for name, measurement in MEASUREMENTS.items():
        text = measurement.__doc__ or ""
        subcommand = subcommands.add_parser(name, help=text.splitlines()[0], description=text)
        subcommand.formatter_class = argparse.RawDescriptionHelpFormatter
        measurement.add_options(subcommand)
        subcommand.add_argument("--dir", help="a directory on the disk to measure (default: TMPDIR)")
    options = parser.parse_args()
    try:
        MEASUREMENTS[options.measurement].run(options)
    except (Broken, OSError) as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    lifeline.main(main)
