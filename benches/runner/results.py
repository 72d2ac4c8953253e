"""The results of rows, the rules by which they are compared, and the file that keeps them."""

import json
import math
from dataclasses import asdict, dataclass, field
from pathlib import Path
from statistics import median
from typing import NamedTuple

from benches.runner.row import KAFKA, SYNCED_KAFKA, Row, Sample, System, more_is_better

# A run is cold if JIT compilers take more than this share of a core.
JIT_CORES_MAX = 0.1
# Runs of the same program differ by up to this factor on the machines that publish results.
TIE_FACTOR = 1.25


def ratio(dividend: float, divisor: float) -> float:
    if divisor:
        return dividend / divisor
    return math.inf if dividend else math.nan


class Comparison(NamedTuple):
    """One metric of Caudal and of another system, with a value for each repeat."""

    ours: list[float]
    theirs: list[float]
    more_is_better: bool

    @property
    def ratio(self) -> float:
        """Of the medians, so that a reader can check it."""
        return ratio(median(self.ours), median(self.theirs))

    @property
    def advantage(self) -> float:
        """Above 1 if Caudal is better."""
        return self.ratio if self.more_is_better else ratio(1, self.ratio)

    @property
    def paired_ratios(self) -> list[float]:
        return [ratio(ours, theirs) for ours, theirs in zip(self.ours, self.theirs, strict=True)]

    @property
    def repeats_disagree(self) -> bool:
        return min(self.paired_ratios) <= 1 <= max(self.paired_ratios)

    @property
    def is_tie(self) -> bool:
        return self.repeats_disagree or 1 / TIE_FACTOR < self.ratio < TIE_FACTOR


@dataclass
class Result:
    """Of one row. By the system's label: its client settings and a sample for each repeat, or why it failed."""

    # The machine and Caudal's build.
    setup: str = ""
    # Their number and length.
    runs: str = ""
    # The versions of the other programs, and the date.
    context: str = ""
    settings: dict[str, str] = field(default_factory=dict)
    samples: dict[str, list[Sample]] = field(default_factory=dict)
    failed: dict[str, str] = field(default_factory=dict)

    def has(self, system: System) -> bool:
        return system.label in self.samples or system.label in self.failed

    def series(self, system: System, metric: str) -> list[float]:
        return [sample[metric] for sample in self.samples.get(system.label, []) if metric in sample]

    def is_cold(self, system: System) -> bool:
        return median(self.series(system, "JIT cores") or [0]) > JIT_CORES_MAX

    def is_warm(self, system: System) -> bool:
        return system.label in self.samples and not self.is_cold(system)

    def fell_behind(self, metric: str, *systems: System) -> list[str]:
        """The products that did not sustain the row's rate, if that makes this metric meaningless."""
        if more_is_better(metric):
            return []
        return [system.product for system in systems if not all(self.series(system, "sustained"))]

    def is_complete(self, row: Row) -> bool:
        return all(system.label in self.samples for system in row.systems) and not self.is_cold(KAFKA) and not self.is_cold(SYNCED_KAFKA)

    def compare(self, metric: str, ours: System, theirs: System) -> Comparison | None:
        """None if a system has no result, or if Kafka was cold."""
        comparison = Comparison(self.series(ours, metric), self.series(theirs, metric), more_is_better(metric))
        if not comparison.ours or not comparison.theirs or (theirs.is_kafka and self.is_cold(theirs)):
            return None
        return comparison


Measured = list[tuple[Row, Result]]


class Saved:
    """Results by the row's key, in a JSON file."""

    def __init__(self, file: Path) -> None:
        self.file = file
        stored = json.loads(file.read_text()) if file.exists() else {}
        self.results = {key: Result(**fields) for key, fields in stored.items()}

    def add(self, row: Row, result: Result) -> None:
        self.results[row.key] = result
        # An interrupt must not leave half a file.
        partial = self.file.with_suffix(".partial")
        partial.write_text(json.dumps({key: asdict(saved) for key, saved in self.results.items()}, indent=1))
        partial.replace(self.file)

    def reusable(self, row: Row, setup: str, runs: str) -> Result | None:
        result = self.results.get(row.key)
        return result if result and result.setup == setup and result.runs == runs and result.is_complete(row) else None
