"""Measures brokers on models of cloud disks and distances, and prints Markdown tables. It needs root. See benches/README.md."""

import argparse
import fnmatch
import resource
import string
import sys
import tempfile
from contextlib import redirect_stdout
from pathlib import Path

from benches.cloud import models, publish, report, volumes
from benches.cloud.rows import ROWS, Row
from benches.cloud.runner import Runner
from benches.compare import machine, page
from benches.compare.packages import ROOT, Packages, output
from benches.compare.runs import FAILURES
from testbed import lifeline


def parse() -> tuple[argparse.Namespace, list[Row]]:
    listing = "rows:\n" + "\n".join(f"  {row.name:<18}{row.title}" for row in ROWS)
    parser = argparse.ArgumentParser("python3 -m benches.cloud", description=__doc__, epilog=listing, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("caudal", type=Path, nargs="+", help="the binary to measure; several take turns, and are compared with the first")
    parser.add_argument("--only", nargs="+", default=["*"], metavar="ROW", help="names, or patterns such as 'write-*'")
    parser.add_argument("--skip", nargs="+", default=[], metavar="ROW", help="names or patterns of rows to leave out")
    parser.add_argument("--no-kafka", action="store_true", help="leave out Kafka")
    parser.add_argument("--seconds", type=float, default=5, help="of each measured period; default: %(default)s")
    parser.add_argument("--repeats", type=int, default=3, help="default: %(default)s")
    parser.add_argument("--long-seconds", type=float, default=600, help="of the row `long`, which runs once; default: %(default)s")
    parser.add_argument("--warm", type=float, default=180, help="seconds that a new Kafka may warm up, and a quarter more for each row; default: %(default)s")
    parser.add_argument("--kafka-c1", action="store_true", help="give three Kafka brokers only the quick JIT compiler: warm sooner, but slower")
    parser.add_argument("--volume", choices=[*volumes.MODELS, volumes.LOCAL], help="for all rows; default: each row's own, which is gp3 for most")
    parser.add_argument("--file-system", choices=volumes.FORMAT_COMMANDS, default="xfs", help="of the modelled volumes; default: %(default)s")
    parser.add_argument("--work", type=Path, default=ROOT / "target/compare", help="for packages, and the local disk; default: target/compare")
    parser.add_argument("--publish", action="store_true", help="write the benchmarks page and its chart; rows that do not run keep their last results")
    options = parser.parse_args()
    if options.publish and (len(options.caudal) > 1 or options.no_kafka or options.volume or options.file_system != "xfs"):
        parser.error("--publish needs one binary, Kafka, and the rows' own volumes with XFS")
    if options.repeats < 1 or min(options.seconds, options.long_seconds) < 1:
        parser.error("--repeats, --seconds and --long-seconds must be 1 or more")
    for pattern in options.only + options.skip:
        if not any(matches(row, [pattern]) for row in ROWS):
            parser.error(f"no row matches {pattern!r}; --help lists the rows")
    rows = [row for row in ROWS if matches(row, options.only) and not matches(row, options.skip)]
    if not rows:
        parser.error("--skip leaves no row to run")
    return options, rows


def matches(row: Row, patterns: list[str]) -> bool:
    return any(fnmatch.fnmatchcase(row.name, pattern) for pattern in patterns)


def label_builds(binaries: list[Path]) -> dict[str, Path]:
    labels = ["Caudal"] if len(binaries) == 1 else [f"Caudal {letter}" for letter in string.ascii_uppercase]
    return {label: binary.resolve() for label, binary in zip(labels, binaries)}


def measure(options: argparse.Namespace, rows: list[Row]) -> bool:
    """Prints the tables, also if it is interrupted. Returns whether every run succeeded."""
    models.isolate_mounts()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    work = options.work.resolve()
    work.mkdir(parents=True, exist_ok=True)
    builds = label_builds(options.caudal)
    setup = [f"{machine.describe(work)} on the local disk, {options.file_system} on the models"]
    setup += [f"{label}: {output(binary, '--version').strip()}" for label, binary in builds.items()]
    packages = None
    if any(row.uses_java or (row.kafkas and not options.no_kafka) for row in rows):
        with redirect_stdout(sys.stderr):
            packages = Packages(work, only_kafka=True)
        setup.append(f"Kafka {packages.versions['Kafka']} on Java {packages.versions['Java']}" + (", C1 only in three zones" if options.kafka_c1 else ""))
    setup.append(f"medians of {options.repeats} × {options.seconds:g} s")
    with tempfile.TemporaryDirectory(prefix="cloud-", dir=work) as scratch:
        runner = Runner(builds, packages, Path(scratch), options)
        try:
            runner.run(rows)
        finally:
            if runner.results:
                print(f"\n{'; '.join(setup)}\n\n{report.render(runner.results)}", flush=True)
            if packages and options.publish:
                conditions = page.describe(work, builds[publish.CAUDAL], packages.versions, options.repeats, options.seconds)
                publish.add(work, runner.results, conditions, options.kafka_c1)
    return not any(result.failed for result in runner.results)


def main() -> None:
    options, rows = parse()
    try:
        if not measure(options, rows):
            sys.exit("error: some runs failed, and have printed why")
    except FAILURES as failure:
        sys.exit(f"error: {failure}")


if __name__ == "__main__":
    lifeline.main(main)
