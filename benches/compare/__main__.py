"""Runs every published row that has one broker on the local disk, against one Kafka. See benches/README.md."""

from pathlib import Path

from benches.compare import coordinated
from benches.runner import command, options
from tests.testbed import lifeline


def main() -> None:
    rows = [row for row in command.PUBLISHED if not row.place.is_cloud]
    rows += [row for row in coordinated.ROWS if not row.table]
    parser = options.parser("benches.compare", __doc__, rows, seconds=3)
    parser.add_argument("caudal", type=Path, help="the binary to measure")
    command.run(parser, parser.parse_args(), rows)


if __name__ == "__main__":
    lifeline.main(main)
