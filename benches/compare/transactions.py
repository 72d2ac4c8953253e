"""Measures transactions with the Java client on Caudal and Kafka, or with --baseline on two builds. See benches/README.md."""

from dataclasses import replace
from pathlib import Path

from benches.compare.coordinated import FAILOVER, IDEMPOTENT, INTERVAL, TRANSACTIONS
from benches.runner import command, options
from benches.runner.row import CAUDAL, Place
from tests.testbed import lifeline


def main() -> None:
    parser = options.parser("benches.compare.transactions", __doc__, [*TRANSACTIONS, INTERVAL, IDEMPOTENT, FAILOVER], seconds=5)
    parser.add_argument("caudal", type=Path, help="the binary to measure")
    parser.add_argument("--before", type=Path, help="an earlier binary, which runs only the row without transactions")
    parser.add_argument("--brokers", type=int, choices=(1, 3), default=3, help="--publish needs 1; default: %(default)s")
    chosen = parser.parse_args()
    chosen.no_kafka |= bool(chosen.baseline)
    before = [CAUDAL._replace(build="before")] if chosen.before else []
    rows = [*TRANSACTIONS, INTERVAL, replace(IDEMPOTENT, systems=(*IDEMPOTENT.systems, *before))]
    if chosen.brokers > 1:
        chosen.alters_rows = True
        rows = [replace(row, place=Place(chosen.brokers)) for row in [*rows, FAILOVER]]
    command.run(parser, chosen, rows)


if __name__ == "__main__":
    lifeline.main(main)
