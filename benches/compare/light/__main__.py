"""Measures the brokers' own cost with a Kafka client that costs almost nothing. See benches/README.md."""

from pathlib import Path

from benches.compare.light.rows import ROWS
from benches.runner import command, options
from tests.testbed import lifeline


def main() -> None:
    parser = options.parser("benches.compare.light", __doc__, ROWS, seconds=5)
    parser.add_argument("caudal", type=Path, help="the binary to measure")
    chosen = parser.parse_args()
    command.run(parser, chosen, [row for row in ROWS if row.table or chosen.only or chosen.no_kafka])


if __name__ == "__main__":
    lifeline.main(main)
