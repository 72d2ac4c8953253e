#!/usr/bin/env python3
"""Sets Caudal beside Kafka, NATS JetStream and Redis streams, and writes the tables of docs/reference/benchmarks.md.

Results accumulate in the work folder: a row that is measured again replaces its last result. See benches/README.md.
"""

import argparse
import datetime
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/faults"))

import lifeline
import machine
import tables
from clients import Broken
from packages import ROOT, Packages, Unavailable, output
from rows import KAFKA, LISTENER, ROWS, Row, more_is_better
from runs import Runs, Sample
from tables import WARM_COMPILING, Result

# Shorter runs are below the resolution of processor time; after longer ones the load counts as hung.
SECONDS_MIN, SECONDS_MAX = 0.1, 20


def say(row: Row, step: str, system: str, sample: Sample) -> Sample:
    figures = ", ".join(f"{metric} {tables.number(sample[metric])}" for metric in row.metrics)
    print(f"{row.name}, {step}: {system}: {figures}", flush=True)
    return sample


def warm_up(runs: Runs, row: Row, system: str, settings: str, seconds_max: float) -> None:
    """Runs that do not count, until the JVMs have compiled what the row needs."""
    until = None
    while say(row, "warming up", system, runs.run(row, system, settings, settled=False)).get("compiling", 0) > WARM_COMPILING:
        # From the end of the first run, which may have started the system.
        until = until or time.monotonic() + seconds_max
        if time.monotonic() >= until:
            return


def warm_run(runs: Runs, row: Row, step: str, system: str, settings: str) -> Sample:
    """A JVM may compile again later. A run that it disturbed is taken once more, whatever its figures are."""
    sample = runs.run(row, system, settings)
    if sample.get("compiling", 0) > WARM_COMPILING:
        say(row, "disturbed by a compiler", system, sample)
        sample = runs.run(row, system, settings)
    return say(row, step, system, sample)


def best_settings(runs: Runs, row: Row, system: str) -> str:
    choices, metric = row.settings[system], row.metrics[0]
    if len(choices) == 1:
        return choices[0]
    tried = [(warm_run(runs, row, f"trying {choice}", system, choice)[metric], choice) for choice in choices]
    return (max(tried) if more_is_better(metric) else min(tried))[1]


def measure(runs: Runs, row: Row, asked: argparse.Namespace, setup: str) -> Result:
    settings: dict[str, str] = {}
    for system, choices in row.settings.items():
        if system not in runs.packages.missing:
            warm_up(runs, row, system, choices[0], asked.warm)
            settings[system] = best_settings(runs, row, system)
        if system == KAFKA:
            settings[LISTENER] = settings[KAFKA]
            warm_up(runs, row, LISTENER, settings[KAFKA], asked.warm)
    samples: dict[str, list[Sample]] = {system: [] for system in settings}
    for repeat in range(1, asked.repeats + 1):
        # Forwards and backwards, so that no system always follows the same one.
        for system in settings if repeat % 2 else reversed(settings):
            samples[system].append(warm_run(runs, row, f"repeat {repeat}", system, settings[system]))
    return {"setup": setup, "settings": settings, "samples": samples}


@contextmanager
def recording(file: Path) -> Iterator[None]:
    """A profile of the whole machine, with its idle time: the client and the kernel's threads share the cores with the broker."""
    command = ["perf", "record", "--quiet", "--no-buildid", "--no-bpf-event", "-a", "-g", "-e", "cpu-clock", "-F", "1999", "-o", str(file)]
    with subprocess.Popen(command, preexec_fn=lifeline.tie) as perf:
        try:
            yield
        finally:
            perf.send_signal(signal.SIGINT)


def profile(runs: Runs, row: Row, result: Result, folder: Path) -> None:
    for system in {goal.ours for goal in row.goals if goal.against and tables.missed(goal, result)}:
        file = folder / f"{row.name}{'-listener' if system == LISTENER else ''}.perf"
        say(row, f"recording {file}", system, runs.run(row, system, result["settings"][system], around=recording(file)))


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    names = [row.name for row in ROWS]
    parser.add_argument("--caudal", type=Path, metavar="BINARY", help="default: a release build is made")
    parser.add_argument("--only", nargs="+", choices=names, default=names, metavar="ROW", help=" ".join(names))
    parser.add_argument("--repeats", type=int, default=5, help="default: %(default)s")
    parser.add_argument("--seconds", type=float, default=2, help="of one run; default: %(default)s")
    parser.add_argument("--warm", type=float, default=90, help="seconds that a system may warm up for a row; default: %(default)s")
    parser.add_argument("--work", type=Path, default=ROOT / "target/compare", help="for packages, data and results; default: target/compare")
    parser.add_argument("--page", type=Path, default=ROOT / "docs/reference/benchmarks.md", help="gets the tables; default: docs/reference/benchmarks.md")
    parser.add_argument("--profile", action="store_true", help="record one more run with perf where a goal is missed")
    asked = parser.parse_args()
    if asked.repeats < 1 or not SECONDS_MIN <= asked.seconds <= SECONDS_MAX:
        parser.error(f"--repeats must be 1 or more, and --seconds from {SECONDS_MIN} to {SECONDS_MAX}")
    if asked.profile and not shutil.which("perf"):
        parser.error("--profile needs perf: install it")
    return asked


def build() -> Path:
    print("building Caudal with cargo", flush=True)
    output("cargo", "build", "--release", "--locked", "--bin", "caudal", "--manifest-path", ROOT / "Cargo.toml")
    return Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "release/caudal"


def compare(asked: argparse.Namespace) -> None:
    work, binary = asked.work.resolve(), (asked.caudal or build()).resolve()
    caudal = output(binary, "--version").strip()
    work.mkdir(parents=True, exist_ok=True)
    packages = Packages(work)
    versions = ", ".join([caudal, *(f"{name} {version}" for name, version in packages.versions.items())])
    setup = f"{datetime.date.today()}, {machine.describe(work)}; {versions}; {asked.repeats} repeats of {asked.seconds:g} s."
    setup += "".join(f" {system} is left out: {why}." for system, why in packages.missing.items())
    kept = work / "results.json"
    results: dict[str, Result] = json.loads(kept.read_text()) if kept.exists() else {}
    with tempfile.TemporaryDirectory(dir=work) as scratch, closing(Runs(binary, packages, Path(scratch), asked.seconds)) as runs:
        for row in (row for row in ROWS if row.name in asked.only):
            results[row.name] = measure(runs, row, asked, setup)
            kept.write_text(json.dumps(results, indent=1))
            tables.write(asked.page, tables.for_manual(results))
            if asked.profile:
                profile(runs, row, results[row.name], work)
    print(f"\n{tables.for_manual(results)}\n\n{tables.for_developers(results)}")


def main() -> None:
    try:
        compare(parse())
    except (Broken, Unavailable, OSError) as failure:
        sys.exit(f"error: {failure}")


if __name__ == "__main__":
    lifeline.main(main)
