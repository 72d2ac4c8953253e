"""Measures one row: warms each system up, chooses its settings, and runs the systems in rotating order."""

import argparse
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from benches.compare.rows import DISK, KAFKA, LISTENER, ROWS, Row, more_is_better
from benches.compare.runs import FAILURES, Runs, Sample
from benches.compare.tables import WARM_COMPILING, Result, number
from testbed import lifeline

TRIAL_SECONDS = 1.5
# Kafka's warm-up runs on a cluster are longer, because each new topic and group takes seconds.
CLUSTER_WARM_UP_SECONDS = 15
# Kafka gets --warm for each of its brokers, and this multiple of it if they are new or have not served TLS yet.
NEW_BROKER_FACTOR, TLS_FACTOR = 8, 2
# The additional time that a new load JVM may warm up.
NEW_CLIENT_SECONDS = 30
STARTED = time.monotonic()


def log(row: Row, step: str, system: str, sample: Sample) -> Sample:
    fleet = ("records/s", "p50", "p99", "p99.9", "broker cores", "client cores", "disk writes/s", "disk MB/s", "memory")
    names = [*(fleet if row.workload == "fleet" else (*row.metrics, "broker CPU")), "compiling"]
    values = ", ".join(f"{name} {number(sample[name])}" for name in names if sample.get(name))
    note = "" if sample.get("sustained", True) else "; not sustained"
    print(f"{time.monotonic() - STARTED:4.0f} s  {row.name}, {step}: {system}: {values}{note}", flush=True)
    return sample


def warm_up_deadline(runs: Runs, budget: float) -> float:
    return time.monotonic() + budget + (NEW_CLIENT_SECONDS if budget and not runs.java else 0)


@contextmanager
def recording(file: Path) -> Iterator[None]:
    """A profile of the whole machine, with its idle time: the client and the kernel's threads share the cores with the broker."""
    command = ["perf", "record", "--quiet", "--no-buildid", "--no-bpf-event", "-a", "-g", "-e", "cpu-clock", "-F", "1999", "-o", str(file)]
    with subprocess.Popen(command, preexec_fn=lifeline.tie) as perf:
        try:
            yield
        finally:
            perf.send_signal(signal.SIGINT)


class Measurement:
    def __init__(self, runs: Runs, row: Row, options: argparse.Namespace, setup: str) -> None:
        self.runs, self.row, self.options = runs, row, options
        self.systems = [system for system in row.systems if system in options.systems and system not in runs.packages.missing]
        self.settings: dict[str, str] = {}
        self.result: Result = {"setup": setup, "settings": self.settings, "samples": {}, "failed": {}}
        self.trial_seconds: float = min(TRIAL_SECONDS, options.seconds)
        self.turn = [other.name for other in ROWS].index(row.name)

    def run(self) -> Result:
        for system in list(self.systems):
            with self._isolated(system):
                self._warm_up(system)
                self.settings[system] = self._best_settings(system)
        for repeat in range(self.options.repeats):
            samples = self._round(f"repeat {repeat + 1}", self.row, self.options.seconds)
            for system, sample in samples.items():
                self.result["samples"].setdefault(system, []).append(sample)
        return self.result

    @contextmanager
    def _isolated(self, system: str) -> Iterator[None]:
        """A system that fails leaves the row, and the others continue."""
        try:
            yield
        except FAILURES as failure:
            print(f"{self.row.name}: {system} failed: {failure}", flush=True)
            self.systems.remove(system)
            self.result["samples"].pop(system, None)
            self.result["failed"][system] = str(failure)

    def _rotated(self) -> list[str]:
        self.turn += 1
        first = self.turn % max(1, len(self.systems))
        return self.systems[first:] + self.systems[:first]

    def _warm_up(self, system: str) -> None:
        """Runs that do not count, until the JVMs have compiled what the row needs."""
        row, seconds, budget = self.row, self.trial_seconds, self.options.warm
        if system == DISK or not budget:
            return
        if system == KAFKA:
            budget *= row.replicas * (NEW_BROKER_FACTOR if not self.runs.is_running(row, system) else TLS_FACTOR if row.tls else 1)
            seconds = min(CLUSTER_WARM_UP_SECONDS, budget) if row.replicas > 1 else seconds
        deadline = warm_up_deadline(self.runs, budget)
        while True:
            sample = log(row, "warming up", system, self.runs.run(row, system, row.choices(system)[0], seconds, settled=False))
            if sample["compiling"] <= WARM_COMPILING or time.monotonic() + seconds >= deadline:
                return

    def _best_settings(self, system: str) -> str:
        choices, metric = self.row.choices(system), self.row.metrics[0]
        if system == LISTENER and KAFKA in self.settings:
            return self.settings[KAFKA]
        if len(choices) == 1 or self.options.profile:
            return choices[0]
        trials = [(self._run(f"trial {index}", self.row, system, choice, self.trial_seconds)[metric], choice) for index, choice in enumerate(choices, 1)]
        return (max(trials) if more_is_better(metric) else min(trials))[1]

    def _run(self, step: str, row: Row, system: str, settings: str, seconds: float) -> Sample:
        around = recording(self.options.profile) if self.options.profile else None
        return log(row, step, system, self.runs.run(row, system, settings, seconds, around=around))

    def _round(self, step: str, row: Row, seconds: float) -> dict[str, Sample]:
        samples = {}
        for system in self._rotated():
            with self._isolated(system):
                samples[system] = self._run(step, row, system, self.settings[system], seconds)
        return samples
