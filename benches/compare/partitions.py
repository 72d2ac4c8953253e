"""Measures small keyed records on many partitions, with Kafka's Java client. See benches/README.md."""

from pathlib import Path

from benches.compare.rows import fleet
from benches.compare.streams import KIB, Stream
from benches.runner import command, options
from benches.runner.row import CAUDAL, Goal, Place, Row, System
from tests.testbed import lifeline

# Records per second, by the number of brokers.
RATES = {1: 20_000, 3: 10_000}
PARTITIONS = [16, 200, 1000]
METRICS = ("p50", "p99", "broker cores")
MODELLED = CAUDAL._replace(volume="gp3")


def row(brokers: int, partitions: int, systems: tuple[System, ...] = (CAUDAL, MODELLED)) -> Row:
    return Row(
        f"partitions-{brokers}x{partitions}", f"{RATES[brokers]:,} records/s on {partitions:,} partitions",
        Stream("fleet", 100, RATES[brokers], partitions=partitions).run, METRICS, systems,
        tuple(Goal(metric, CAUDAL, ours=MODELLED) for metric in METRICS), Place(brokers), settings=fleet(16 * KIB, 5), uses_java=True,
    )


def main() -> None:
    parser = options.parser("benches.compare.partitions", __doc__, [row(brokers, count) for brokers in RATES for count in PARTITIONS], seconds=60)
    parser.add_argument("caudal", type=Path, help="the binary to measure")
    parser.add_argument("--brokers", type=int, nargs="+", choices=RATES, default=list(RATES), help="default: both")
    parser.add_argument("--partitions", type=int, nargs="+", choices=PARTITIONS, default=PARTITIONS, help="default: all")
    disks = parser.add_mutually_exclusive_group()
    disks.add_argument("--no-model", dest="disks", action="store_const", const=(CAUDAL,), help="leave out the modelled network disk, which needs root")
    disks.add_argument("--only-model", dest="disks", action="store_const", const=(MODELLED,), help="leave out the local disk")
    parser.set_defaults(disks=(CAUDAL, MODELLED))
    chosen = parser.parse_args()
    command.run(parser, chosen, [row(brokers, count, chosen.disks) for brokers in chosen.brokers for count in chosen.partitions])


if __name__ == "__main__":
    lifeline.main(main)
