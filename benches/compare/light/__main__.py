"""Measures the brokers' own cost with a Kafka client that costs almost nothing, and prints a table. See benches/README.md.

Caudal syncs every write, and Kafka does not.
"""

import argparse
import itertools
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from statistics import median

from benches.compare import machine, page
from benches.compare.light import publish
from benches.compare.light.rows import ROWS, Row
from benches.compare.light.system import Programs, Sample, System
from benches.compare.packages import ROOT, Packages, output
from benches.compare.runs import FAILURES
from benches.compare.servers import Caudal, Kafka
from benches.compare.tables import WARM_COMPILING, line, number, ratio, spread, table
from testbed import lifeline

KAFKA, CAUDAL = "Kafka", "Caudal"
WARM_UP_SECONDS = 5
# The metric of each column, and its divisor.
COLUMNS = {"rate": ("rate", 1), "CPU, µs": ("CPU", 1), "p50, ms": ("p50", 1000), "p99, ms": ("p99", 1000)}


def run(system: System, row: Row, step: str, seconds: float) -> Sample:
    sample = system.run(row, seconds)
    print(f"{row.name}, {step}, {system.label}: " + ", ".join(f"{name} {number(value)}" for name, value in sample.items()), flush=True)
    return sample


def warm_up(kafka: System, row: Row, budget: float) -> None:
    deadline = time.monotonic() + budget
    while time.monotonic() < deadline and run(kafka, row, "warming up", WARM_UP_SECONDS)["JIT cores"] > WARM_COMPILING / 2:
        pass


def ratios(row: Row, label: str, own: list[Sample], reference: list[Sample], has_goals: bool) -> str:
    """Each ratio is taken within one repeat."""
    texts = []
    for metric in own[0].keys() & reference[0].keys() - {"JIT cores"}:
        values = [ratio(ours[metric], theirs[metric]) for ours, theirs in zip(own, reference)]
        goal = row.goals.get(metric) if has_goals and label == CAUDAL else None
        is_met = goal is not None and (median(values) >= goal if metric == "rate" else median(values) <= goal)
        texts.append(f"{metric} {spread(values)}" + ("" if goal is None else f", goal {goal}: {'met' if is_met else 'MISSED'}"))
    return "; ".join(sorted(texts))


def measure(row: Row, systems: list[System], seconds: float, repeats: int) -> dict[str, list[Sample]]:
    samples: dict[str, list[Sample]] = {system.label: [] for system in systems}
    for repeat in range(repeats):
        first = repeat % len(systems)
        for system in systems[first:] + systems[:first]:
            samples[system.label].append(run(system, row, f"repeat {repeat + 1}", seconds))
    return samples


def table_lines(row: Row, samples: dict[str, list[Sample]]) -> Iterator[str]:
    """Yields a line for each system. The first one is the reference."""
    reference = next(iter(samples))
    for label, own in samples.items():
        medians = [number(median(sample[name] for sample in own) / divisor) if name in own[0] else "" for name, divisor in COLUMNS.values()]
        compared = "" if label == reference else ratios(row, label, own, samples[reference], reference == KAFKA)
        yield line([row.name, label, *medians, compared])


def compare(rows: list[Row], scratch: Path, packages: Packages | None, options: argparse.Namespace) -> Iterator[str]:
    """All rows have the same number of brokers."""
    programs, count = Programs(scratch), rows[0].brokers
    binaries = {"baseline": options.baseline, CAUDAL: options.caudal}
    with ExitStack() as stack:
        systems = []
        if packages:
            kafka = stack.enter_context(closing(Kafka(Path(tempfile.mkdtemp(dir=scratch)), count, packages)))
            systems.append(System(KAFKA, kafka, programs))
        for label, binary in binaries.items():
            if binary:
                caudal = stack.enter_context(closing(Caudal(Path(tempfile.mkdtemp(dir=scratch)), count, binary.resolve())))
                systems.append(System(label, caudal, programs))
        for row in rows:
            if packages:
                warm_up(systems[0], row, options.warm * count)
            samples = measure(row, systems, options.seconds, options.repeats)
            yield from table_lines(row, samples)
            if packages and options.publish:
                setup = page.describe(packages.folder, options.caudal.resolve(), packages.versions, options.repeats, options.seconds)
                publish.add(packages.folder, row, {"setup": setup, "caudal": samples[CAUDAL], "kafka": samples[KAFKA]})


def main() -> None:
    parser = argparse.ArgumentParser(prog="python3 -m benches.compare.light", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("caudal", type=Path, help="the binary to measure")
    parser.add_argument("--baseline", type=Path, metavar="OLD_BINARY", help="also measure this build")
    parser.add_argument("--no-kafka", action="store_true", help="leave out Kafka; ratios are then to the baseline")
    parser.add_argument("--only", nargs="+", choices=[row.name for row in ROWS], metavar="ROW", help="of: %(choices)s")
    parser.add_argument("--seconds", type=float, default=5, help="of each run; default: %(default)s")
    parser.add_argument("--repeats", type=int, default=3, help="default: %(default)s")
    parser.add_argument("--warm", type=float, default=120, help="seconds that each Kafka broker may warm up for a row; default: %(default)s")
    parser.add_argument("--work", type=Path, default=ROOT / "target/compare", help="for packages and data; default: target/compare")
    parser.add_argument("--publish", action="store_true", help="write the benchmarks page; rows that do not run keep their last results")
    options = parser.parse_args()
    if options.publish and options.no_kafka:
        parser.error("--publish cannot be combined with --no-kafka")
    if options.repeats < 1 or options.seconds < 1:
        parser.error("--repeats and --seconds must be 1 or more")
    lines: list[str] = []
    try:
        work = options.work.resolve()
        work.mkdir(parents=True, exist_ok=True)
        packages = None if options.no_kafka else Packages(work, only_kafka=True)
        kafka = f", Kafka {packages.versions['Kafka']}" if packages else ""
        print(f"{machine.describe(work)}; {output(options.caudal.resolve(), '--version').strip()}{kafka}", flush=True)
        chosen = [row for row in ROWS if (row.name in options.only if options.only else row.published or options.no_kafka)]
        for _, rows in itertools.groupby(chosen, lambda row: row.brokers):
            with tempfile.TemporaryDirectory(dir=work) as scratch:
                lines += compare(list(rows), Path(scratch), packages, options)
    except FAILURES as failure:
        sys.exit(f"error: {failure}")
    finally:
        print("\n" + table(["row", "system", *COLUMNS, "ratios to the first system"], lines))


if __name__ == "__main__":
    lifeline.main(main)
