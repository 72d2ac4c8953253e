"""What every comparison does with its rows: it measures, saves, reports and publishes them."""

import argparse
import datetime
import itertools
import resource
import sys
import tempfile
import time
from contextlib import closing, redirect_stdout
from dataclasses import replace
from pathlib import Path

from benches.cloud import models, volumes
from benches.cloud import rows as cloud
from benches.compare import coordinated, machine
from benches.compare import rows as full_clients
from benches.compare.light import rows as light
from benches.compare.packages import Packages, output
from benches.runner import publish, report
from benches.runner.lab import Lab
from benches.runner.loop import FAILURES, Loop, Timing, log
from benches.runner.options import baselines, is_publishable, select
from benches.runner.results import Measured, Saved
from benches.runner.row import CAUDAL, HEADLINE_SECONDS, NATS, REDIS, Row

PUBLISHED = [row for row in [*light.ROWS, *full_clients.rows(), *coordinated.ROWS, *cloud.ROWS] if row.table]
TRIAL_SECONDS_MAX = 1.5


def timing(options: argparse.Namespace) -> Timing:
    rewarm = options.warm / 2 if options.rewarm is None else options.rewarm
    trial_seconds = 0 if options.profile or options.no_kafka else min(TRIAL_SECONDS_MAX, options.seconds / 2)
    result = Timing(1 if options.profile else options.repeats, options.seconds, options.warm, rewarm, trial_seconds)
    if not is_publishable(options):
        return result
    return result._replace(headline_repeats=options.headline_repeats, headline_seconds=HEADLINE_SECONDS)


def describe_setup(options: argparse.Namespace) -> str:
    version = output(options.caudal.absolute(), "--version").strip()
    return f"{machine.describe(options.work.resolve())} on the local disk; {version}, a {options.build} build."


def describe_context(packages: Packages | None) -> str:
    parts = []
    if packages:
        parts += [f"{name} {version}" for name, version in packages.versions.items()]
        parts += [f"{name} is left out ({why})" for name, why in packages.missing.items()]
    return ", ".join([*parts, f"{datetime.date.today()}."])


def prepare(rows: list[Row], work: Path) -> Packages | None:
    systems = [system for row in rows for system in row.systems]
    if any(row.place.volume != volumes.LOCAL for row in rows) or any(system.volume for system in systems):
        models.isolate_mounts()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    if not any(system.is_kafka or row.has_java_client(system) for row in rows for system in row.systems):
        return None
    with redirect_stdout(sys.stderr):
        return Packages(work, only_kafka=not any(system.product in (NATS.product, REDIS.product) for system in systems))


def warm_up_until(signal: Path, pause: Path | None, loop: Loop, rows: list[Row]) -> None:
    def must_stop() -> bool:
        return signal.exists() or (pause is not None and pause.exists())

    loop.warm_up_ahead(list(itertools.takewhile(lambda row: row.has_kafka and row.place == rows[0].place, rows)), must_stop)
    log(f"the warm-up has ended; the measurements begin when {signal} exists")
    while not signal.exists():
        time.sleep(0.5)


def log_versions(builds: dict[str, Path]) -> None:
    for name, binary in builds.items():
        log(f"{name or CAUDAL.label} is {binary}: {output(binary, '--version').strip()}")


def measure(rows: list[Row], options: argparse.Namespace, saved: Saved, measured: Measured) -> None:
    """Adds each result to `saved` and `measured` at once, so that an interrupt loses only the current row."""
    binaries = {CAUDAL.build: options.caudal, "before": options.before, **baselines(options)}
    builds = {name: binary.absolute() for name, binary in binaries.items() if binary}
    if not options.start_when:
        # A wrong path must not wait for the downloads.
        log_versions(builds)
    work = options.work.resolve()
    work.mkdir(parents=True, exist_ok=True)
    packages = prepare(rows, work)
    missing = packages.missing if packages else {}
    pending = []
    for selected in rows:
        row = replace(selected, systems=tuple(system for system in selected.systems if system.product not in missing))
        if options.resume and (result := saved.reusable(row, describe_setup(options), timing(options).describe(row))):
            log(f"{row.name} has a saved result")
            measured.append((row, result))
        elif row.systems:
            pending.append(row)
    with tempfile.TemporaryDirectory(dir=work) as scratch, closing(Lab(builds, packages, Path(scratch), options.profile)) as lab:
        loop = Loop(lab.run, timing(options))
        if options.start_when:
            warm_up_until(options.start_when, options.warm_until, loop, pending)
            log_versions(builds)
        setup, context = describe_setup(options), describe_context(packages)
        for row in pending:
            result = replace(loop.measure(row), setup=setup, context=context)
            saved.add(row, result)
            measured.append((row, result))
            lab.finish(row)


def run(parser: argparse.ArgumentParser, options: argparse.Namespace, rows: list[Row]) -> None:
    """Reports and publishes even if it is interrupted. Exits with an error if a system failed."""
    rows = select(parser, options, rows)
    # An experiment must not replace a result that can be published.
    saved = Saved(options.work / ("comparisons.json" if is_publishable(options) else "experiments.json"))
    measured: Measured = []
    try:
        try:
            if not options.publish_only:
                measure(rows, options, saved, measured)
        finally:
            if options.publish or options.publish_only:
                publish.write(options.page, PUBLISHED, saved.results)
    except FAILURES as failure:
        sys.exit(f"error: {failure}")
    finally:
        if measured:
            print(report.render(measured), flush=True)
        finished = {row.name for row, _ in measured}
        if finished and (omitted := [row.name for row in rows if row.name not in finished]):
            log(f"these rows were not measured: {', '.join(omitted)}. Continue with --resume")
    if failed := [f"{label} in {row.name}" for row, result in measured for label in result.failed]:
        sys.exit(f"error: these systems failed: {'; '.join(failed)}. Repeat their rows with --resume")
