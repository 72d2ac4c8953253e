"""Writes the sections of the benchmarks page, and keeps the results from which they are written."""

import datetime
import json
import textwrap
from pathlib import Path
from statistics import median
from typing import Generic, NamedTuple, TypeVar

from benches.compare import machine
from benches.compare.packages import ROOT, output

PAGE = ROOT / "docs/reference/benchmarks.md"
END = "<!-- to here -->"
LINE_WIDTH = 130
# Runs of the same program differ by up to this factor on the machines that publish results.
TIE_FACTOR = 1.25

T = TypeVar("T")


class Comparison(NamedTuple):
    """One metric of Caudal and of another system, with a value for each repeat."""

    ours: list[float]
    theirs: list[float]
    more_is_better: bool

    @property
    def ratio(self) -> float:
        """Of the medians, so that a reader can check it."""
        return median(self.ours) / median(self.theirs)

    @property
    def paired_ratios(self) -> list[float]:
        return [ours / theirs for ours, theirs in zip(self.ours, self.theirs, strict=True)]

    @property
    def is_tie(self) -> bool:
        repeats_disagree = min(self.paired_ratios) <= 1 <= max(self.paired_ratios)
        return repeats_disagree or 1 / TIE_FACTOR < self.ratio < TIE_FACTOR

    def ratio_with_range(self) -> str:
        return f"{two_digits(self.ratio)} ({two_digits(min(self.paired_ratios))} to {two_digits(max(self.paired_ratios))})"

    def winner(self, other: str) -> str:
        if self.is_tie:
            return "tie"
        return "Caudal" if (self.ratio > 1) == self.more_is_better else other


class Saved(Generic[T]):
    """Results by name in a JSON file, so that one row can be measured again without the others."""

    def __init__(self, file: Path) -> None:
        self.file = file
        self.results: dict[str, T] = json.loads(file.read_text()) if file.exists() else {}

    def add(self, name: str, result: T) -> None:
        self.results[name] = result
        self.file.write_text(json.dumps(self.results, indent=1))


def two_digits(value: float) -> str:
    return f"{float(f'{value:.2g}'):,.0f}" if value >= 9.95 else f"{value:#.2g}"


def paragraph(text: str) -> str:
    return textwrap.fill(text, LINE_WIDTH, break_on_hyphens=False)


def describe(work: Path, binary: Path, versions: dict[str, str], repeats: int, seconds: float) -> str:
    programs = [output(binary, "--version").strip(), *(f"{name} {version}" for name, version in versions.items())]
    return f"{machine.describe(work)} on the local disk; {', '.join(programs)}. Medians of {repeats} runs of {seconds:g} s, {datetime.date.today()}."


def conditions(setup_by_row: dict[str, str]) -> str:
    """Names the rows only if they were measured under different conditions."""
    rows_by_setup: dict[str, list[str]] = {}
    for row, setup in setup_by_row.items():
        rows_by_setup.setdefault(setup, []).append(f"`{row}`")
    if len(rows_by_setup) == 1:
        return paragraph(next(iter(rows_by_setup)))
    return paragraph(" ".join(f"{', '.join(rows)}: {setup}" for setup, rows in rows_by_setup.items()))


def write(section: str, text: str) -> None:
    """Replaces what stands between the marks of a section."""
    begin = f"<!-- {section} is generated from here -->"
    before, found, rest = PAGE.read_text("utf-8").partition(begin)
    assert found and END in rest, f"{PAGE} lacks the marks of {section}"
    PAGE.write_text(f"{before}{begin}\n\n{text}\n\n{END}{rest.partition(END)[2]}", "utf-8")
