"""The options that all comparisons share, and the rows and systems that they select."""

import argparse
import itertools
import shutil
from dataclasses import replace
from fnmatch import fnmatchcase
from pathlib import Path

from benches.compare.packages import ROOT
from benches.runner.row import DISK, HEADLINE_SECONDS, Row, System

SYSTEM_NAMES = ["sdk", "listener", "kafka", "nats", "redis", "disk"]
# After longer runs, a client counts as hung.
SECONDS_MIN, SECONDS_MAX = 0.1, 90


def parser(module: str, description: str | None, rows: list[Row], seconds: float) -> argparse.ArgumentParser:
    """The caller adds the argument `caudal`."""
    listing = "rows:\n" + "\n".join(f"  {row.name:<25} {row.title}" for row in rows)
    result = argparse.ArgumentParser(f"python3 -m {module}", description=description, epilog=listing, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = result.add_argument
    add("--baseline", type=Path, action="append", default=[], metavar="OLD_BINARY", help="another build that takes turns; can be repeated")
    add("--only", nargs="+", default=[], metavar="ROW", help="names, or patterns such as 'wide-*'")
    add("--skip", nargs="+", default=[], metavar="ROW", help="names or patterns of rows to leave out")
    add("--systems", nargs="+", choices=SYSTEM_NAMES, metavar="SYSTEM", help="of: %(choices)s")
    add("--no-kafka", action="store_true", help="measure only Caudal")
    add("--durability", choices=("synced", "unsynced"), help="measure only the systems that sync, or only the others")
    add("--seconds", type=float, default=seconds, help=f"of each run; headline rows take at least {HEADLINE_SECONDS}; default: %(default)s")
    add("--repeats", type=int, default=3, help="runs of each system in a row; default: %(default)s")
    add("--headline-repeats", type=int, default=0, metavar="REPEATS", help="the same for headline rows; default: --repeats")
    add("--warm", type=float, default=60, help="seconds that a row may warm up, and four times that for new JVMs; default: %(default)s")
    add("--rewarm", type=float, help="seconds that a row may spend on repeating cold runs of Kafka; default: half of --warm")
    add("--start-when", type=Path, metavar="FILE", help="warm up Kafka now, and measure when this file exists")
    add("--warm-until", type=Path, metavar="FILE", help="with --start-when, end the warm-up when this file exists, and keep waiting")
    add("--resume", action="store_true", help="skip the rows that have a complete saved result for the same build and run length")
    add("--work", type=Path, default=ROOT / "target/compare", help="for packages, data and results; default: target/compare")
    add("--build", choices=("plain", "profile-guided"), default="plain", help="how the binary was built, for the tables; default: %(default)s")
    add("--publish", action="store_true", help="rewrite each table of the benchmarks page whose rows all have a saved result")
    add("--publish-only", action="store_true", help="the same, without measuring")
    add("--page", type=Path, default=ROOT / "docs/reference/benchmarks.md", help="a copy of that page to rewrite instead")
    add("--profile", type=Path, metavar="FILE", help="record one run of one system in one row with perf")
    # A command sets `alters_rows` if its own options make the rows differ from the published ones.
    result.set_defaults(alters_rows=False, before=None)
    return result


def is_publishable(options: argparse.Namespace) -> bool:
    return not (options.no_kafka or options.systems or options.durability or options.profile or options.alters_rows)


def baselines(options: argparse.Namespace) -> dict[str, Path]:
    return {"baseline" if index == 1 else f"baseline {index}": binary for index, binary in enumerate(options.baseline, 1)}


def is_selected(system: System, options: argparse.Namespace) -> bool:
    if system.is_caudal:
        name = "sdk" if system.uses_sdk else "listener"
    else:
        name = "disk" if system == DISK else system.product.lower()
    if options.durability and system.is_synced != (options.durability == "synced"):
        return False
    return name in (options.systems or SYSTEM_NAMES) and (system.is_caudal or not options.no_kafka)


def with_systems(row: Row, options: argparse.Namespace) -> Row:
    """Alongside Kafka, other builds run only on their defaults, which saves time."""
    row = replace(row, systems=tuple(system for system in row.systems if is_selected(system, options)))
    ours = [system for system in row.systems if system.is_caudal and not system.build]
    if row.has_kafka and not options.durability:
        ours = [system for system in ours if system.is_synced]
    systems = (*row.systems, *(system._replace(build=build) for build in baselines(options) for system in ours))
    return replace(row, systems=systems[:1] if options.profile else systems)


def matches(row: Row, patterns: list[str]) -> bool:
    return any(fnmatchcase(row.name, pattern) for pattern in patterns)


def select(parser: argparse.ArgumentParser, options: argparse.Namespace, rows: list[Row]) -> list[Row]:
    """Checks the options. Within each place, the rows that need Kafka come first."""
    if options.repeats < 1 or min(options.warm, options.headline_repeats) < 0 or not SECONDS_MIN <= options.seconds <= SECONDS_MAX:
        parser.error(f"--repeats must be 1 or more, --warm and --headline-repeats 0 or more, and --seconds from {SECONDS_MIN} to {SECONDS_MAX}")
    if (options.publish or options.publish_only) and not is_publishable(options):
        parser.error("--publish needs all systems, and the rows' own rates and volumes")
    for pattern in options.only + options.skip:
        if not any(matches(row, [pattern]) for row in rows):
            parser.error(f"no row matches {pattern!r}; --help lists the rows")
    named = [with_systems(row, options) for row in rows if matches(row, options.only or ["*"]) and not matches(row, options.skip)]
    selected = []
    for _, group in itertools.groupby(named, lambda row: row.place):
        selected += sorted((row for row in group if row.systems), key=lambda row: not row.has_kafka)
    if not selected:
        parser.error("these options leave no row to run")
    if options.profile and (len(selected) != 1 or len(options.systems or []) != 1 or options.baseline or not shutil.which("perf")):
        parser.error("--profile needs perf, one row in --only, one system in --systems, and no --baseline")
    return selected
