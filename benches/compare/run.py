"""Compares Caudal with Kafka, NATS JetStream and Redis streams, or with another build, and prints tables. See benches/README.md."""

import argparse
import os
import shutil
import sys
import tempfile
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from benches.compare import page, regression, tables
from benches.compare.measurement import Measurement
from benches.compare.packages import ROOT, Packages, output
from benches.compare.rows import PUBLISHED, ROWS, SATURATING_RATE, SYSTEMS, Row
from benches.compare.runs import FAILURES, Runs
from benches.compare.tables import Result
from testbed import lifeline

# Shorter runs are below the resolution of processor time; after longer ones the load counts as hung.
SECONDS_MIN, SECONDS_MAX = 0.1, 20
SYSTEM_NAMES = dict(zip(("sdk", "listener", "kafka", "nats", "redis", "disk"), SYSTEMS))


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    names = [row.name for row in ROWS]
    parser.add_argument("--caudal", type=Path, metavar="BINARY", help="default: a new release build")
    parser.add_argument("--baseline", type=Path, metavar="OLD_BINARY", help="compare Caudal with this build instead of the other systems")
    parser.add_argument("--only", nargs="+", choices=names, metavar="ROW", help=" ".join(names))
    parser.add_argument("--systems", nargs="+", choices=SYSTEM_NAMES, metavar="SYSTEM", help=" ".join(SYSTEM_NAMES))
    parser.add_argument("--repeats", type=int, default=3, help="runs of each system in a row; default: %(default)s")
    parser.add_argument("--seconds", type=float, default=10, help="of one run; default: %(default)s")
    parser.add_argument("--warm", type=float, default=20, help="seconds that a system may warm up for a row; a new Kafka gets more; default: %(default)s")
    parser.add_argument("--rate", type=int, help="records per second, instead of a row's own rate")
    parser.add_argument("--work", type=Path, default=ROOT / "target/compare", help="for packages, data and results; default: target/compare")
    parser.add_argument("--publish", action="store_true", help="write the benchmarks page; rows that do not run keep their last results")
    parser.add_argument("--profile", type=Path, metavar="FILE", help="record one run of one system in one row with perf")
    options = parser.parse_args()
    if options.repeats < 1 or not SECONDS_MIN <= options.seconds <= SECONDS_MAX or options.warm < 0:
        parser.error(f"--repeats must be 1 or more, --warm 0 or more, and --seconds from {SECONDS_MIN} to {SECONDS_MAX}")
    if options.rate is not None and not 1 <= options.rate <= SATURATING_RATE:
        parser.error(f"--rate must be from 1 to {SATURATING_RATE}")
    if options.profile:
        if len(options.only or []) != 1 or len(options.systems or []) != 1 or options.baseline or not shutil.which("perf"):
            parser.error("--profile needs perf, one row in --only, one system in --systems, and no --baseline")
        options.repeats = 1
    if options.publish and (options.baseline or options.systems or options.rate):
        parser.error("--publish cannot be combined with --baseline, --systems or --rate")
    options.systems = [SYSTEM_NAMES[name] for name in options.systems or SYSTEM_NAMES]
    return options


def selected(options: argparse.Namespace) -> list[Row]:
    names = [row.name for row in (ROWS if options.baseline else PUBLISHED)] if options.only is None else options.only
    rows = [row for row in ROWS if row.name in names]
    if options.rate:
        fixed = f"At {options.rate:,} records/s"
        return [replace(row, title=fixed, rate=options.rate, metrics=("p99",), goals=()) if row.rate else row for row in rows]
    return rows


def build() -> Path:
    print("building Caudal with cargo", flush=True)
    output("cargo", "build", "--release", "--locked", "-p", "caudal", "--manifest-path", ROOT / "Cargo.toml")
    return Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "release/caudal"


def publish(measured: tables.Measured, work: Path) -> None:
    saved = page.Saved[Result](work / "results.json")
    for row, result in measured:
        saved.add(row.name, result)
    page.write("benches.compare.run", tables.for_manual([(row, saved.results[row.name]) for row in PUBLISHED if row.name in saved.results]))


def compare(runs: Runs, rows: list[Row], options: argparse.Namespace) -> bool:
    """Returns whether every run succeeded."""
    packages = runs.packages
    setup = page.describe(packages.folder, runs.binary, packages.versions, options.repeats, options.seconds)
    setup += "".join(f" {system} is left out: {why}." for system, why in packages.missing.items())
    measured: tables.Measured = []
    try:
        for row in rows:
            measured.append((row, Measurement(runs, row, options, setup).run()))
    finally:
        if measured and not options.profile:
            print(f"\n{tables.for_manual(measured)}\n\n{tables.for_developers(measured)}")
        if measured and options.publish:
            publish(measured, packages.folder)
    return not any(result["failed"] for _, result in measured)


def main() -> None:
    options = parse()
    try:
        work, binary = options.work.resolve(), (options.caudal or build()).resolve()
        work.mkdir(parents=True, exist_ok=True)
        packages = Packages(work, only_kafka=bool(options.baseline))
        with tempfile.TemporaryDirectory(dir=work) as scratch, closing(Runs(binary, packages, Path(scratch))) as runs:
            succeeded = (regression.compare if options.baseline else compare)(runs, selected(options), options)
    except FAILURES as failure:
        sys.exit(f"error: {failure}")
    if not succeeded:
        sys.exit("error: some runs failed; see above, and repeat their rows with --only")


if __name__ == "__main__":
    lifeline.main(main)
