"""The summary of the benchmarks page: which system is ahead in the headline rows, and how often in all rows."""

from collections import Counter
from typing import NamedTuple

from benches.cloud.volumes import LOCAL
from benches.runner import chart
from benches.runner.markdown import blocks, paragraph, table, two_digits
from benches.runner.results import Measured, Result
from benches.runner.row import BOTH_SYNC, CAUDAL, COLUMNS, DEFAULTS, KAFKA, NEITHER_SYNCS, SYNCED_KAFKA, Row

TIE = "tie"


class Verdict(NamedTuple):
    # A product, TIE, or empty without a comparison.
    ahead: str
    text: str


def verdict(row: Row, result: Result, column: str) -> Verdict:
    """In the row's first metric."""
    metric = row.metrics[0]
    comparison = result.compare(metric, *COLUMNS[column])
    if not comparison:
        return Verdict("", "")

    behind = result.fell_behind(metric, *COLUMNS[column])
    if len(behind) > 1:
        return Verdict("", "neither sustained the rate")
    if behind:
        ahead = CAUDAL.product if behind == [KAFKA.product] else KAFKA.product
        return Verdict(ahead, f"{behind[0]} could not sustain the rate")

    if comparison.is_tie:
        return Verdict(TIE, TIE)
    if comparison.advantage > 1:
        return Verdict(CAUDAL.product, f"Caudal, {two_digits(comparison.advantage)} ×")
    factor = comparison._replace(more_is_better=not comparison.more_is_better).advantage
    return Verdict(KAFKA.product, f"Kafka, {two_digits(factor)} ×")


def setup_of(row: Row) -> str:
    if row.place.brokers > 1:
        return "three zones"
    return "local disk" if row.place.volume == LOCAL else "cloud volume"


def headlines(measured: Measured) -> str:
    lines = []
    for row, result in sorted(measured, key=lambda pair: not pair[0].place.is_cloud):
        if row.is_headline:
            cells = [verdict(row, result, column).text for column in COLUMNS]
            lines.append([f"{chart.heading_of(row)} (`{row.name}`)", setup_of(row), row.unit(row.metrics[0]), *cells])
    return table(["headline row", "setup", "unit", *COLUMNS], lines)


def counts(measured: Measured) -> str:
    lines = []
    for column in COLUMNS:
        wins = Counter(verdict(row, result, column).ahead for row, result in measured)
        lines.append([column, str(wins[CAUDAL.product]), str(wins[TIE]), str(wins[KAFKA.product])])
    return table(["all rows, by their first metric", "Caudal is ahead", TIE, "Kafka is ahead"], lines)


def losses(measured: Measured) -> str:
    names = []
    for row, result in measured:
        only_reads = SYNCED_KAFKA not in row.systems
        columns = [DEFAULTS] if only_reads else [NEITHER_SYNCS, BOTH_SYNC]
        if any(verdict(row, result, column).ahead == KAFKA.product for column in columns):
            names.append(f"`{row.name}`")
    return paragraph(f"In reads or at equal durability, Kafka is ahead in {', '.join(names)}.") if names else ""


def render(measured: Measured) -> str:
    return blocks(headlines(measured), counts(measured), losses(measured))
