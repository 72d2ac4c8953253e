"""Measures rows: warms up the JVMs, chooses client settings, and runs the systems in rotating order."""

import sys
import time
from collections.abc import Callable
from typing import NamedTuple

from benches.compare.packages import Unavailable
from benches.runner.markdown import number
from benches.runner.results import JIT_CORES_MAX, Result
from benches.runner.row import EACH_DURABILITY, KAFKA, Place, Row, Sample, System, Turn, more_is_better
from tests.testbed import Broken

FAILURES = (Broken, Unavailable, OSError)
# The first row of a place has new JVMs, and may warm up this many times longer.
NEW_JVM_FACTOR = 4
# One row can invalidate the code that was compiled for another.
WARM_UP_PASSES_MAX = 3


class Timing(NamedTuple):
    repeats: int
    seconds: float
    # The seconds that a row may spend on its warm-up, and on cold runs that are repeated.
    warm: float
    rewarm: float
    # For each client setting. With 0, the first is used.
    trial_seconds: float
    # For headline rows. With 0, they are measured like the others.
    headline_repeats: int = 0
    headline_seconds: float = 0

    def repeats_of(self, row: Row) -> int:
        if row.single_run_seconds:
            return 1
        return self.headline_repeats if row.is_headline and self.headline_repeats else self.repeats

    def seconds_of(self, row: Row, system: System) -> float:
        """The results of other clients are not headlines."""
        if row.is_headline and system._replace(build="") in EACH_DURABILITY:
            return max(self.seconds, self.headline_seconds)
        return row.single_run_seconds or self.seconds

    def describe(self, row: Row) -> str:
        lengths = [self.seconds_of(row, system) for system in row.systems]
        repeats = self.repeats_of(row)
        text = f"{repeats} {'run' if repeats == 1 else 'runs'} of {max(lengths):g} s"
        return text if len(set(lengths)) == 1 else f"{text} ({min(lengths):g} s with other clients)"


def log(text: str) -> None:
    """Progress stays out of the standard output, which has only the tables."""
    print(f"{time.strftime('%X')} {text}", file=sys.stderr, flush=True)


class Loop:
    def __init__(self, run: Callable[[Turn], Sample], timing: Timing, clock: Callable[[], float] = time.monotonic) -> None:
        self.run = run
        self.timing = timing
        self.clock = clock
        self.warm_rows: set[str] = set()
        self.place: Place | None = None
        self.rotation = 0

    def warm_up_ahead(self, rows: list[Row], must_stop: Callable[[], bool]) -> None:
        """Warms up rows of one place, so that `measure` need not."""
        self._warm_up_in_passes(rows, must_stop)
        # On a busy machine, compilers can look idle too early. A row that needs a primer is too light to reveal that later.
        for row in rows:
            light = row
            while light.primer:
                self.warm_rows -= {light.name, light.primer.name}
                light = light.primer

    def _warm_up_in_passes(self, rows: list[Row], must_stop: Callable[[], bool]) -> None:
        for _ in range(WARM_UP_PASSES_MAX):
            for row in list(rows):
                if must_stop():
                    return
                if self._warm_up(row, Result()) <= 1:
                    rows = [other for other in rows if other is not row]

    def measure(self, row: Row) -> Result:
        result = Result(runs=self.timing.describe(row))
        if row.name not in self.warm_rows:
            self._warm_up(row, result)
        # Caudal takes over Kafka's settings, and other builds those of the first.
        for system in sorted(row.systems, key=lambda system: (system.is_caudal, bool(system.build))):
            result.settings[system.label] = self._choose_settings(row, system, result)
        spare_seconds = 0 if row.single_run_seconds else self.timing.rewarm
        for repeat in range(self.timing.repeats_of(row)):
            first = self.rotation % len(row.systems)
            self.rotation += 1
            for system in row.systems[first:] + row.systems[:first]:
                turn = Turn(row, system, result.settings[system.label], self.timing.seconds_of(row, system))
                spare_seconds -= self._take_turn(turn, f"repeat {repeat + 1}", result, spare_seconds)
        if result.failed:
            # The failure may have replaced a JVM.
            self.warm_rows.clear()
        return result

    def _take_turn(self, turn: Turn, step: str, result: Result, spare_seconds: float) -> float:
        """Repeats a cold run of Kafka while there is time. Returns the seconds that this took."""
        sample = self._attempt(turn, step, result)
        began = self.clock()
        while sample and turn.system.is_kafka and sample["JIT cores"] > JIT_CORES_MAX and self.clock() - began < spare_seconds:
            sample = self._attempt(turn, f"{step} again", result)
        if sample:
            result.samples.setdefault(turn.system.label, []).append(sample)
        return self.clock() - began

    def _warm_up(self, row: Row, result: Result) -> int:
        """Runs the systems that need a JVM until its compilers are idle. Returns the number of rounds."""
        cold = [system for system in row.systems if system.is_kafka or row.has_java_client(system)]
        # Caudal only has to run if nothing else warms up its client.
        cold = [system for system in cold if not system.is_caudal] or cold[:1]
        if not cold or row.single_run_seconds or not row.warm_up_seconds:
            return 0
        if row.primer and row.has_kafka and row.primer.name not in self.warm_rows:
            self._warm_up(row.primer, result)
        deadline = self.clock() + self.timing.warm * (1 if row.place == self.place else NEW_JVM_FACTOR)
        self.place = row.place
        rounds = 0
        while cold and self.clock() < deadline:
            for system in list(cold):
                choices = row.choices(system)
                turn = Turn(row, system, choices[rounds % len(choices)], min(row.warm_up_seconds, max(1, self.timing.warm)), is_warm_up=True)
                sample = self._attempt(turn, "warming up", result)
                if not sample or sample["JIT cores"] <= JIT_CORES_MAX / 2:
                    cold.remove(system)
            rounds += 1
        if not result.failed:
            self.warm_rows.add(row.name)
        return rounds

    def _choose_settings(self, row: Row, system: System, result: Result) -> str:
        choices, metric = row.choices(system), row.metrics[0]
        models = [system._replace(build="")]
        if system.is_caudal and not system.uses_sdk:
            models.append(KAFKA._replace(is_synced=system.is_synced))
        for model in models:
            if model.label in result.settings:
                return result.settings[model.label]
        scores = {}
        if len(choices) > 1 and self.timing.trial_seconds:
            for index, choice in enumerate(choices, 1):
                if sample := self._attempt(Turn(row, system, choice, self.timing.trial_seconds), f"trial {index}", result):
                    scores[choice] = sample[metric] if more_is_better(metric) else -sample[metric]
        return max(scores, key=lambda choice: scores[choice], default=choices[0])

    def _attempt(self, turn: Turn, step: str, result: Result) -> Sample | None:
        """A system that fails leaves the row, and the others continue."""
        label, began = turn.system.label, self.clock()
        if label in result.failed:
            return None
        try:
            sample = self.run(turn)
        except FAILURES as failure:
            log(f"{turn.row.name}, {step}: {label} failed: {failure}")
            result.failed[label] = str(failure)
            result.samples.pop(label, None)
            return None
        shown = [f"{name} {number(value)}" for name, value in sample.items() if name in (*turn.row.metrics, "CPU", "JIT cores")]
        log(f"{turn.row.name}, {step}: {label}, in {self.clock() - began:.1f} s: {', '.join(shown)}")
        return sample
