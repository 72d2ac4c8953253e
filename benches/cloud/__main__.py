"""Measures brokers on models of cloud disks and distances. It needs root. See benches/README.md."""

import argparse
from dataclasses import replace
from pathlib import Path

from benches.cloud import volumes
from benches.cloud.rows import LONG, ROWS
from benches.runner import command, options
from benches.runner.row import Row
from tests.testbed import lifeline


def adapted(row: Row, chosen: argparse.Namespace) -> Row:
    uses_c1 = chosen.kafka_c1 and row.place.brokers > 1 and row.has_kafka
    if uses_c1:
        # Caudal's results come from the runs without this option.
        row = replace(row, systems=tuple(system for system in row.systems if system.is_kafka))
    place = row.place._replace(volume=chosen.volume or row.place.volume, file_system=chosen.file_system, uses_c1=uses_c1)
    primer = adapted(row.primer, chosen) if row.primer else None
    return replace(row, place=place, primer=primer, single_run_seconds=chosen.long_seconds if row.single_run_seconds else 0)


def main() -> None:
    parser = options.parser("benches.cloud", __doc__, ROWS, seconds=5)
    parser.add_argument("caudal", type=Path, nargs="+", help="the binary to measure; of several, all but the last are baselines")
    parser.add_argument("--long-seconds", type=float, default=LONG.single_run_seconds, help="of the row `long`, which runs once; default: %(default)s")
    parser.add_argument("--kafka-c1", action="store_true", help="in the rows with three Kafka brokers, run only those, with only the quick JIT compiler")
    parser.add_argument("--volume", choices=[*volumes.MODELS, volumes.LOCAL], help="for all rows; default: each row's own, which is gp3 for most")
    parser.add_argument("--file-system", choices=volumes.FORMAT_COMMANDS, default="xfs", help="of the modelled volumes; default: %(default)s")
    chosen = parser.parse_args()
    if min(chosen.seconds, chosen.long_seconds) < 1:
        parser.error("--seconds and --long-seconds must be 1 or more")
    *chosen.baseline, chosen.caudal = chosen.baseline + chosen.caudal
    chosen.alters_rows = bool(chosen.volume) or chosen.file_system != "xfs"
    command.run(parser, chosen, [adapted(row, chosen) for row in ROWS])


if __name__ == "__main__":
    lifeline.main(main)
