"""Measures small keyed records on many partitions, with Kafka's Java client, and prints a table. See benches/README.md.

The network disk is a model: see benches/cloud/cloud_disk.c.
"""

import argparse
import math
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from statistics import median
from typing import NamedTuple

from benches.cloud import models, volumes
from benches.compare import machine
from benches.compare.measurement import log
from benches.compare.packages import ROOT, Packages, output
from benches.compare.rows import KIB, LISTENER, Row, fleet
from benches.compare.runs import FAILURES, Runs, Sample
from benches.compare.tables import WARM_COMPILING, line, number, ratio, spread, table
from testbed import lifeline

# Records per second, by the number of brokers.
RATES = {1: 20_000, 3: 10_000}
WARM_UP_SECONDS = 10
# A system is warm when a run's p50 is no longer below this share of the previous one's.
STABLE = 0.9
# After longer runs the load counts as hung.
SECONDS_MAX = 90
# The metric of each column, and its divisor.
COLUMNS = {
    "p50, ms": ("p50", 1000), "p99, ms": ("p99", 1000), "broker cores": ("broker cores", 1), "disk writes/s": ("disk writes/s", 1),
    "disk MB/s": ("disk MB/s", 1), "memory, MB": ("memory", 1), "JIT cores": ("compiling", 1),
}
RATIOS = ("p50", "p99", "broker cores")


class System(NamedTuple):
    label: str
    binary: Path
    # None for the local disk.
    volume: volumes.Limits | None = None

    def run(self, runs: Runs, row: Row, step: str, seconds: float, settled: bool = True) -> Sample:
        return log(row, step, self.label, runs.run(row, LISTENER, row.choices(LISTENER)[0], seconds, settled=settled, binary=self.binary, volume=self.volume))


def workload(brokers: int, partitions: int) -> Row:
    name = f"{brokers} × {partitions:,}"
    return Row(name, name, "fleet", ("p50",), fleet(16 * KIB, 5), size=100, replicas=brokers, rate=RATES[brokers], partitions=partitions)


def warm_up(runs: Runs, row: Row, system: System, budget: float) -> None:
    deadline, previous = time.monotonic() + budget, math.inf
    while (left := deadline - time.monotonic()) > 1:
        sample = system.run(runs, row, "warming up", min(WARM_UP_SECONDS, left), settled=False)
        if sample["compiling"] <= WARM_COMPILING / 2 and sample["p50"] >= STABLE * previous:
            return
        previous = sample["p50"]


def measure(runs: Runs, row: Row, systems: list[System], seconds: float, repeats: int) -> Iterator[str]:
    """Yields a line of the table for each system. Ratios are to the first system in the same repeat."""
    samples: dict[System, list[Sample]] = {system: [] for system in systems}
    for repeat in range(repeats):
        first = repeat % len(systems)
        for system in systems[first:] + systems[:first]:
            samples[system].append(system.run(runs, row, f"repeat {repeat + 1}", seconds))
    for system, own in samples.items():
        label = system.label + ("" if all(sample["sustained"] for sample in own) else " (rate not sustained)")
        medians = [number(median(sample[metric] for sample in own) / divisor) for metric, divisor in COLUMNS.values()]
        ratios = [spread([ratio(ours[metric], theirs[metric]) for ours, theirs in zip(own, samples[systems[0]])]) for metric in RATIOS]
        yield line([row.name, label, *medians, *ratios])


def compare(runs: Runs, options: argparse.Namespace) -> None:
    """Prints the table, also if it is interrupted."""
    systems = [System("baseline", options.baseline.resolve())] if options.baseline else []
    systems.append(System("Caudal", runs.binary))
    if not options.no_model:
        systems.append(System("Caudal, modelled network disk", runs.binary, volumes.MODELS["gp3"]))
    lines: list[str] = []
    try:
        for row in (workload(brokers, partitions) for brokers in options.brokers for partitions in options.partitions):
            warm_up(runs, row, systems[0], options.warm)
            lines += measure(runs, row, systems, options.seconds, options.repeats)
    finally:
        print("\n" + table(["brokers × partitions", "system", *COLUMNS, *(f"{metric} / {systems[0].label}" for metric in RATIOS)], lines))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("caudal", type=Path, help="the binary to measure")
    parser.add_argument("--baseline", type=Path, metavar="OLD_BINARY", help="also measure this build")
    parser.add_argument("--brokers", type=int, nargs="+", choices=RATES, default=list(RATES), help="default: both")
    parser.add_argument("--partitions", type=int, nargs="+", choices=(16, 200, 1000), default=[16, 200, 1000], help="default: all")
    parser.add_argument("--no-model", action="store_true", help="leave out the modelled network disk, which needs root")
    parser.add_argument("--seconds", type=float, default=60, help="of each run; default: %(default)s")
    parser.add_argument("--repeats", type=int, default=3, help="default: %(default)s")
    parser.add_argument("--warm", type=float, default=60, help="seconds that the client may warm up for a row; default: %(default)s")
    parser.add_argument("--work", type=Path, default=ROOT / "target/compare", help="for packages and data; default: target/compare")
    options = parser.parse_args()
    if options.repeats < 1 or not 1 <= options.seconds <= SECONDS_MAX:
        parser.error(f"--repeats must be 1 or more, and --seconds from 1 to {SECONDS_MAX}")
    try:
        if not options.no_model:
            models.isolate_mounts()
        work, binary = options.work.resolve(), options.caudal.resolve()
        work.mkdir(parents=True, exist_ok=True)
        packages = Packages(work, only_kafka=True)
        print(f"{machine.describe(work)}; {output(binary, '--version').strip()}, Kafka {packages.versions['Kafka']}", flush=True)
        with tempfile.TemporaryDirectory(dir=work) as scratch, closing(Runs(binary, packages, Path(scratch))) as runs:
            compare(runs, options)
    except FAILURES as failure:
        sys.exit(f"error: {failure}")


if __name__ == "__main__":
    lifeline.main(main)
