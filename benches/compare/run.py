"""Compares Caudal with Kafka, NATS JetStream and Redis streams, and writes the results into the benchmarks page and its chart.

With --only, the other rows keep their last results. --baseline, --systems, --rate and --profile only print. See benches/README.md.
"""

import argparse
import datetime
import json
import os
import shutil
import sys
import tempfile
from contextlib import closing
from dataclasses import replace
from pathlib import Path

from benches.compare import chart, machine, regression, tables
from benches.compare.measurement import Measurement
from benches.compare.packages import ROOT, Packages, output
from benches.compare.rows import PUBLISHED, ROWS, SATURATING_RATE, SYSTEMS, Row
from benches.compare.runs import FAILURES, Runs, saturating
from benches.compare.tables import Result
from testbed import lifeline

# Shorter runs are below the resolution of processor time; after longer ones the load counts as hung.
SECONDS_MIN, SECONDS_MAX = 0.1, 20
PAGE = ROOT / "docs/reference/benchmarks.md"
SYSTEM_NAMES = dict(zip(("sdk", "listener", "kafka", "nats", "redis", "disk"), SYSTEMS))


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    names = [row.name for row in ROWS]
    parser.add_argument("--caudal", type=Path, metavar="BINARY", help="default: a new release build")
    parser.add_argument("--baseline", type=Path, metavar="OLD_BINARY", help="compare Caudal with this build instead of the other systems")
    parser.add_argument("--only", nargs="*", choices=names, metavar="ROW", help=f"{' '.join(names)}; without a row, only rewrite the pages")
    parser.add_argument("--systems", nargs="+", choices=SYSTEM_NAMES, metavar="SYSTEM", help=" ".join(SYSTEM_NAMES))
    parser.add_argument("--repeats", type=int, default=3, help="runs of each system in a row; default: %(default)s")
    parser.add_argument("--searches", type=int, default=1, help="repeats of each search for the highest rate; default: %(default)s")
    parser.add_argument("--seconds", type=float, default=10, help="of one run; default: %(default)s")
    parser.add_argument("--warm", type=float, default=20, help="seconds that a system may warm up for a row; a new Kafka gets more; default: %(default)s")
    parser.add_argument("--rate", type=int, help="records per second, instead of a row's own rate or search")
    parser.add_argument("--work", type=Path, default=ROOT / "target/compare", help="for packages, data and results; default: target/compare")
    parser.add_argument("--page", type=Path, default=PAGE, help="write this page and its chart instead of the benchmarks page")
    parser.add_argument("--profile", type=Path, metavar="FILE", help="record one run of one system in one row with perf")
    options = parser.parse_args()
    if min(options.repeats, options.searches) < 1 or not SECONDS_MIN <= options.seconds <= SECONDS_MAX or options.warm < 0:
        parser.error(f"--repeats and --searches must be 1 or more, --warm 0 or more, and --seconds from {SECONDS_MIN} to {SECONDS_MAX}")
    if options.rate is not None and not 1 <= options.rate <= SATURATING_RATE:
        parser.error(f"--rate must be from 1 to {SATURATING_RATE}")
    if options.profile:
        if len(options.only or []) != 1 or len(options.systems or []) != 1 or options.baseline or not shutil.which("perf"):
            parser.error("--profile needs perf, one row in --only, one system in --systems, and no --baseline")
        options.repeats = 1
    options.publish = not (options.systems or options.rate)
    options.systems = [SYSTEM_NAMES[name] for name in options.systems or SYSTEM_NAMES]
    return options


def selected(options: argparse.Namespace) -> list[Row]:
    names = [row.name for row in (ROWS if options.baseline else PUBLISHED)] if options.only is None else options.only
    rows = [row for row in ROWS if row.name in names]
    if options.rate:
        fixed = f"At {options.rate:,} records/s"
        return [replace(row, title=fixed, rate=options.rate, limit_ms=0, metrics=("p99",), goals=()) if row.rate or row.limit_ms else row for row in rows]
    return [saturating(row) for row in rows] if options.profile else rows


def build() -> Path:
    print("building Caudal with cargo", flush=True)
    output("cargo", "build", "--release", "--locked", "-p", "caudal", "--manifest-path", ROOT / "Cargo.toml")
    return Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "release/caudal"


def describe(runs: Runs, options: argparse.Namespace) -> str:
    packages = runs.packages
    versions = ", ".join([output(runs.binary, "--version").strip(), *(f"{name} {version}" for name, version in packages.versions.items())])
    repeats = f"Runs last {options.seconds:g} s; runs per result: {options.repeats}; searches per highest rate: {options.searches}."
    missing = "".join(f" {system} is left out: {why}." for system, why in packages.missing.items())
    return f"{datetime.date.today()}, {machine.describe(packages.folder)}; {versions}. {repeats}{missing}"


def publish(page: Path, measured: tables.Measured) -> None:
    image = page.with_suffix(".svg")
    image.write_text(chart.draw(measured), "utf-8")
    tables.write(page, f"![{chart.TITLE}]({image.name})\n\n{tables.for_manual(measured)}")


def compare(runs: Runs, rows: list[Row], options: argparse.Namespace) -> bool:
    """Returns whether every run succeeded."""
    setup, file = describe(runs, options), options.work / "results.json"
    results: dict[str, Result] = json.loads(file.read_text()) if options.publish and options.only is not None and file.exists() else {}
    try:
        for row in rows:
            results[row.name] = Measurement(runs, row, options, setup).run()
            if options.publish:
                file.write_text(json.dumps(results, indent=1))
    finally:
        measured = [(row, results[row.name]) for row in (ROWS if options.publish else rows) if row.name in results]
        if measured and not options.profile:
            print(f"\n{tables.for_manual(measured)}\n\n{tables.for_developers(measured)}")
        if measured and options.publish:
            publish(options.page.resolve(), measured)
    return not any(results[row.name]["failed"] for row in rows)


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
