"""Writes the light client's section of the benchmarks page."""

from pathlib import Path
from statistics import median
from typing import TypedDict

from benches.compare import page
from benches.compare.light.rows import ROWS, Row
from benches.compare.light.system import Sample
from benches.compare.rows import KAFKA
from benches.compare.tables import WARM_COMPILING, line, number, table


class Result(TypedDict):
    setup: str
    caudal: list[Sample]
    kafka: list[Sample]


def unit_and_divisor(row: Row, metric: str) -> tuple[str, int]:
    if metric == "rate":
        return "MB/s" if row.is_replay else "records/s", 1
    if metric == "CPU":
        work = "KiB" if row.is_replay else "delivery" if "readers" in row.arguments else "record"
        return f"CPU, µs per {work}", 1
    return (metric, 1) if metric.endswith("/s") else (f"{metric}, ms", 1000)


def row_lines(row: Row, result: Result) -> list[str]:
    lines: list[str] = []
    for metric in row.published:
        unit, divisor = unit_and_divisor(row, metric)
        ours = [sample[metric] / divisor for sample in result["caudal"]]
        theirs = [sample[metric] / divisor for sample in result["kafka"]]
        comparison = page.Comparison(ours, theirs, more_is_better=unit.endswith("/s"))
        title = "" if lines else f"`{row.name}`: {row.title}"
        lines.append(line([title, unit, number(median(ours)), number(median(theirs)), comparison.ratio_with_range(), comparison.winner(KAFKA)]))
    return lines


def add(work: Path, row: Row, result: Result) -> None:
    """A result in which Kafka was not warm leaves the page as it is."""
    if median(sample["JIT cores"] for sample in result["kafka"]) > WARM_COMPILING:
        print(f"{row.name} is not published, because Kafka was still compiling: repeat it with a higher --warm", flush=True)
        return
    saved = page.Saved[Result](work / "light.json")
    saved.add(row.name, result)
    measured = [(row, saved.results[row.name]) for row in ROWS if row.published and row.name in saved.results]
    lines = [text for row, result in measured for text in row_lines(row, result)]
    conditions = page.conditions({row.name: result["setup"] for row, result in measured})
    page.write("benches.compare.light", f"{conditions}\n\n{table(['workload', 'unit', 'Caudal', KAFKA, 'Caudal ÷ Kafka', 'ahead'], lines)}")
