"""Runs rows. The systems take turns: Caudal on new brokers and volumes for each run, and Kafka on brokers that stay warm."""

import argparse
import itertools
import os
import sys
import time
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

from benches.cloud import floors, models
from benches.cloud.deployment import Deployment, Site
from benches.cloud.report import Result
from benches.cloud.rows import BOTH_KAFKAS, BUSY_CLUSTER, KAFKA, SYNCED_KAFKA, Place, Row
from benches.compare import machine
from benches.compare.light.system import Programs, Sample
from benches.compare.loads import JavaLoad
from benches.compare.packages import Packages
from benches.compare.runs import FAILURES, KAFKA_TIMING
from benches.compare.servers import Caudal, Kafka
from benches.compare.tables import WARM_COMPILING, number
from benches.compare.usage import WARM_UP_NICE

WARM_UP_SECONDS = 5
# The JVMs are warm after this many consecutive runs with idle compilers.
WARM_RUNS = 2
# A new Kafka may warm up for `--warm` seconds, and then for this share of them before each row.
ROW_WARM_UP_SHARE = 0.25


def log(text: str) -> None:
    """Progress stays out of the standard output, which has only the tables."""
    print(text, file=sys.stderr, flush=True)


class Runner:
    def __init__(self, builds: dict[str, Path], packages: Packages | None, scratch: Path, options: argparse.Namespace) -> None:
        self.builds = builds
        self.packages = packages
        self.scratch = scratch
        self.options = options
        self.programs = Programs(scratch)
        self.volume_floors: dict[str, Sample] = {}
        self.network_floors: dict[float, Sample] = {}
        self.results: list[Result] = []
        # The JVMs of the current group of rows, each started when it is first needed.
        self.jvms = ExitStack()
        self.kafka: Deployment | None = None
        self.java: JavaLoad | None = None

    def run(self, rows: list[Row]) -> None:
        # An idle Kafka takes CPU time, so it runs only for the rows that need it.
        for (place, _), group in itertools.groupby(rows, lambda row: (self._place(row), bool(self._kafkas(row)))):
            self._run_group(place, list(group))

    def _place(self, row: Row) -> Place:
        return row.place._replace(volume=self.options.volume or row.place.volume)

    def _kafkas(self, row: Row) -> list[str]:
        return [] if self.options.no_kafka else row.kafkas

    def _run_group(self, place: Place, rows: list[Row]) -> None:
        site = Site(self.scratch, self.programs, place.volume, self.options.file_system, self._java)
        with ExitStack() as stack:
            if place.round_trip_ms:
                stack.enter_context(models.delayed_network(place.round_trip_ms, self.scratch))
            stack.callback(self._stop_jvms)
            measured_floors = self._floors(site, place, rows)
            for row in rows:
                samples: dict[str, list[Sample]] = {system: [] for system in [*self.builds, *self._kafkas(row)]}
                self.results.append(Result(row, place, measured_floors, samples))
                self._measure(self.results[-1], site)

    def _floors(self, site: Site, place: Place, rows: list[Row]) -> Sample:
        if place.volume not in self.volume_floors:
            self.volume_floors[place.volume] = floors.of_volume(site)
        if place.round_trip_ms not in self.network_floors and any(target.against == floors.TCP for row in rows for target in row.targets):
            self.network_floors[place.round_trip_ms] = floors.of_network()
        return self.volume_floors[place.volume] | self.network_floors.get(place.round_trip_ms, {})

    def _measure(self, result: Result, site: Site) -> None:
        row = result.row
        systems = list(result.samples)
        if KAFKA in systems or row.uses_java:
            self._warm_up(result, site, KAFKA if KAFKA in systems else systems[0])
        repeats, seconds = (1, self.options.long_seconds) if row.is_long else (self.options.repeats, self.options.seconds)
        for repeat in range(repeats):
            first = repeat % len(systems)
            for system in systems[first:] + systems[:first]:
                if sample := self._attempt(result, site, system, f"repeat {repeat + 1}", seconds):
                    result.samples[system].append(sample)
        result.is_complete = not result.failed

    def _warm_up(self, result: Result, site: Site, system: str) -> None:
        if system == KAFKA and not self.kafka:
            self._kafka(site, result.place)
            # The rows of three zones send too few requests to get Kafka's code compiled in any reasonable time.
            busy = Result(BUSY_CLUSTER, result.place, {}, failed=result.failed) if result.place.brokers > 1 else result
            self._repeat_until_warm(busy, site, system, self.options.warm)
        self._repeat_until_warm(result, site, system, self.options.warm * ROW_WARM_UP_SHARE)

    def _repeat_until_warm(self, result: Result, site: Site, system: str, seconds_max: float) -> None:
        pids = [self._java().process.pid] if result.row.uses_java else []
        if self.kafka:
            pids += self.kafka.servers.pids
        compilers = machine.compiler_threads(pids)
        machine.set_priority(compilers, os.nice(0) + WARM_UP_NICE)
        deadline = time.monotonic() + seconds_max
        warm_runs = 0
        while warm_runs < WARM_RUNS and time.monotonic() < deadline:
            if not (sample := self._attempt(result, site, system, "warming up", WARM_UP_SECONDS)):
                return
            warm_runs = warm_runs + 1 if sample["JIT cores"] <= WARM_COMPILING / 2 else 0
        machine.set_priority(compilers, os.nice(0))

    def _attempt(self, result: Result, site: Site, system: str, step: str, seconds: float) -> Sample | None:
        """A system that fails is left out of the rest of its row."""
        if system in result.failed:
            return None
        run = self._run_kafka if system in BOTH_KAFKAS else self._run_caudal
        began = time.monotonic()
        try:
            sample = run(result.row, site, system, seconds)
        except FAILURES as failure:
            log(f"{result.row.name}, {step}, {system} failed: {failure}")
            result.failed.add(system)
            if system in BOTH_KAFKAS or result.row.uses_java:
                # Their state is unknown, and new ones would be cold.
                self._stop_jvms()
                result.failed.update(BOTH_KAFKAS)
            return None
        metrics = ", ".join(f"{name} {number(value)}" for name, value in sample.items())
        log(f"{result.row.name}, {step}, {system}, in {time.monotonic() - began:.0f} s: {metrics}")
        return sample

    def _run_caudal(self, row: Row, site: Site, label: str, seconds: float) -> Sample:
        with site.deploy(label, row.place.brokers, partial(Caudal, binary=self.builds[label], tls=row.uses_tls)) as caudal:
            caudal.uses_tls = row.uses_tls
            return row.workload(caudal, seconds)

    def _run_kafka(self, row: Row, site: Site, label: str, seconds: float) -> Sample:
        kafka = self._kafka(site, row.place)
        kafka.is_synced = label == SYNCED_KAFKA
        kafka.uses_tls = row.uses_tls
        sample = row.workload(kafka, seconds)
        kafka.clear()
        return sample

    def _kafka(self, site: Site, place: Place) -> Deployment:
        if not self.kafka:
            assert self.packages
            log(f"starting {place.brokers} × Kafka")
            flags = ["-XX:TieredStopAtLevel=1"] if self.options.kafka_c1 and place.brokers > 1 else []
            # One warm cluster serves the rows with and without TLS.
            has_tls = place.brokers > 1
            start = partial(Kafka, packages=self.packages, more_settings=KAFKA_TIMING, tls=has_tls, sasl=has_tls, jvm_flags=flags)
            self.kafka = self.jvms.enter_context(site.deploy(KAFKA, place.brokers, start))
        return self.kafka

    def _java(self) -> JavaLoad:
        if not self.java:
            assert self.packages
            self.java = self.jvms.enter_context(closing(JavaLoad(self.packages.classpath, self.scratch / "java.log")))
        return self.java

    def _stop_jvms(self) -> None:
        self.kafka = self.java = None
        self.jvms.close()
