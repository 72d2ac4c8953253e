"""Times each feature through each interface, divides it by its floor or peer, and prints the worst ratios first.

`benches/README.md` describes the method.
"""

import argparse
import json
import re
import sys
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from fnmatch import fnmatch
from pathlib import Path

from benches.compare import packages
from benches.figures.measurements.arguments import add_caudal, add_count, program
from benches.figures.measurements.key_stores import programs
from benches.figures.measurements.system import scratch
from tests.testbed import Broken, buckets, lifeline

from .lab import SIZES, Lab, Sample, Size
from .results import Result, table
from .row import Load, Row
from .rows import calls, cli, cold, compaction, copies, distance, jobs, lists, pages, protocols, queues, replicated, schemas

MODULES = (calls, jobs, distance, pages, schemas, cli, replicated, cold, copies, protocols, queues, lists, compaction)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python3 -m benches.wide", description=__doc__)
    add_caudal(parser)
    parser.add_argument("--baseline", type=program, metavar="OLD_CAUDAL", help="another build that takes turns")
    parser.add_argument("--only", nargs="+", default=["*"], metavar="PATTERN", help="run only the rows with these names")
    parser.add_argument("--skip", nargs="+", default=[], metavar="PATTERN", help="leave these rows out")
    parser.add_argument("--size", choices=[*SIZES, "both"], default="both", help="tiny only shows that the rows work (default: small and large)")
    add_count(parser, "--repeats", 1, "runs of each build")
    parser.add_argument("--list", action="store_true", help="print the selected rows, and measure nothing")
    parser.add_argument("--json", type=Path, metavar="FILE", help="append each row's line of JSON to this file (default: standard error)")
    parser.add_argument("--profile", type=Path, metavar="DIRECTORY", help="run each load of CAUDAL once more with perf, and save the reports here")
    parser.add_argument("--floor", type=program, metavar="PATH", help="the empty services of benches/floor.rs, for the rows floor-*")
    parser.add_argument("--minio", type=program, metavar="PATH", help="MinIO, for the rows bucket-* (default: only bucket-read runs, from a directory)")
    parser.add_argument("--lake", type=program, metavar="PATH", help="caudal-lake, for the rows lake-*")
    parser.add_argument("--dir", help="a directory on the disk to measure (default: TMPDIR)")
    parser.set_defaults(measurement="wide")
    return parser.parse_args()


def selected(options: argparse.Namespace) -> Iterator[tuple[Size, list[Row]]]:
    """The rows of each module, for each size."""

    def matches(row: Row, patterns: list[str]) -> bool:
        return any(fnmatch(row.name, pattern) for pattern in patterns)

    for name in ("small", "large") if options.size == "both" else (options.size,):
        for module in MODULES:
            if rows := [row for row in module.rows(SIZES[name], options) if matches(row, options.only) and not matches(row, options.skip)]:
                yield SIZES[name], rows


def measure(options: argparse.Namespace, size: Size, rows: list[Row]) -> Iterator[Result]:
    """Runs the rows of one module."""
    samples: dict[tuple[str, str, int], Sample] = {}

    def sample(load: Load, build: str, repeat: int) -> Sample:
        build = "after" if load.is_foreign else build
        key = load.label, build, repeat
        if key not in samples:
            samples[key] = load.run(labs[build])
            if options.profile and build == "after" and repeat == 0:
                profile(load, labs[build], options.profile)
        return samples[key]

    with ExitStack() as stack:
        binaries = {"after": options.caudal, "before": options.baseline}
        labs = {build: stack.enter_context(Lab(options, binary, size)) for build, binary in binaries.items() if binary}
        for number, row in enumerate(rows):
            result = Result(row, size.name)
            for repeat in range(options.repeats):
                for build in sorted(labs.keys() - result.errors.keys(), reverse=(number + repeat) % 2 == 1):
                    try:
                        pair = sample(row.load, build, repeat), sample(row.floor, build, repeat)
                        result.pairs.setdefault(build, []).append(pair)
                    except (Broken, OSError) as error:
                        result.errors[build] = str(error)
                        result.pairs.pop(build, None)
            yield result


def profile(load: Load, lab: Lab, directory: Path) -> None:
    """It is a further run, because perf slows it down."""
    directory.mkdir(parents=True, exist_ok=True)
    lab.profile = directory / re.sub(r"\W+", "-", f"{load.label} {lab.size.name}").strip("-")
    try:
        load.run(lab)
    finally:
        lab.profile = None


def prepare(options: argparse.Namespace, names: list[str], stack: ExitStack) -> None:
    """Adds `key_load` to the options, and `nats` and `bucket` if the rows need them."""
    stack.enter_context(programs(options, needs_nats=False, nats_flag=""))
    if any("nats" in name for name in names):
        try:
            options.nats = packages.nats_server(packages.ROOT / "target/compare")
        except packages.Unavailable as why:
            raise Broken(f"cannot build NATS; pass --skip '*nats*' to leave it out: {why}") from None

    if options.minio and any(name.startswith("bucket-") for name in names):
        options.bucket = stack.enter_context(buckets.minio(stack.enter_context(scratch(options)), options.minio)).url


def main() -> None:
    options = parse_options()
    groups = list(selected(options))
    if not groups:
        sys.exit("error: no row is selected; --list shows their names")
    if options.list:
        print("\n".join(f"{row.name:28}{size.name:7}{row.load.label} / {row.floor.label}" for size, rows in groups for row in rows))
        return

    results: list[Result] = []
    with ExitStack() as stack, suppress(KeyboardInterrupt):
        lines = stack.enter_context(options.json.open("a")) if options.json else sys.stderr
        prepare(options, [row.name for _, rows in groups for row in rows], stack)
        stack.callback(lambda: print(table(results)))
        for size, rows in groups:
            for result in measure(options, size, rows):
                results.append(result)
                print(json.dumps(result.as_json()), file=lines, flush=True)

    failures = [f"error: {result.row.name} ({result.size}, {build}): {error}" for result in results for build, error in result.errors.items()]
    if len(results) < sum(len(rows) for _, rows in groups):
        failures.append("error: interrupted")
    sys.exit("\n".join(failures) or None)


if __name__ == "__main__":
    try:
        lifeline.main(main)
    except (Broken, OSError) as error:
        sys.exit(f"error: {error}")
