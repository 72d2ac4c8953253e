"""Writes the rows that have a Kafka into the benchmarks page and its chart, unless a row was unfair to Kafka."""

from pathlib import Path
from statistics import median
from typing import TypedDict

from benches.cloud import chart
from benches.cloud.report import Result
from benches.cloud.rows import KAFKA, ROWS, SYNCED_KAFKA, Row, Target
from benches.compare import page
from benches.compare.light.system import Sample
from benches.compare.tables import WARM_COMPILING, line, number, table

CAUDAL = "Caudal"
# The modes of three Kafka brokers. Which is faster depends on the row, so each row needs both.
DEFAULT_JIT, QUICK_JIT = "default", "C1"
# With less, three Kafka brokers wait for the cores that they share, which they would not on machines of their own.
IDLE_CORES_MIN = 0.25
UNITS = {"p50": "p50, ms", "p99": "p99, ms", "MB/s": "MB/s", "background MB/s": "replay, MB/s"}

# The row, the heading and the subheading of each of the chart's panels.
PANELS = [
    ("java-producer", "Three zones: one producer, one partition", "Kafka's Java producer on its defaults"),
    ("tls-producer", "The same with TLS and SASL", "Only Caudal also encrypts replication"),
    ("zones-one", "Three zones: latency of one write", "Median, with a client that does not linger"),
    ("write-5000", "One broker, no replication: latency", "Median, at 5,000 writes a second"),
]


class Series(TypedDict):
    """The repeats of one row, with Kafka in one mode."""

    setup: str
    samples: dict[str, list[Sample]]


def values(series: Series, system: str, metric: str) -> list[float]:
    return [sample[metric] for sample in series["samples"][system]]


def compared(series: Series, target: Target, kafka: str) -> page.Comparison:
    return page.Comparison(values(series, CAUDAL, target.metric), values(series, kafka, target.metric), target.more_is_better)


def is_warm(series: Series, kafka: str) -> bool:
    return median(values(series, kafka, "JIT cores")) <= WARM_COMPILING


def kafka_targets(row: Row) -> list[Target]:
    return [target for target in row.targets if target.against == KAFKA]


def best_for_kafka(row: Row, saved: dict[str, Series]) -> Series | str:
    """Returns the series in which Kafka did best, or why the row cannot be published."""
    modes = (DEFAULT_JIT, QUICK_JIT) if row.place.brokers > 1 else (DEFAULT_JIT,)
    candidates = []
    for mode in modes:
        if f"{row.name} {mode}" not in saved:
            return f"it has no result {'with' if mode == QUICK_JIT else 'without'} --kafka-c1"
        series = saved[f"{row.name} {mode}"]
        # A cold Kafka also leaves open whether this mode is the better one.
        if not is_warm(series, KAFKA):
            return f"a JVM was still compiling in the mode {mode}; repeat it with a higher --warm"
        candidates.append(series)
    target = kafka_targets(row)[0]
    choose = max if target.more_is_better else min
    best = choose(candidates, key=lambda series: median(values(series, KAFKA, target.metric)))
    if row.place.brokers > 1 and median(values(best, KAFKA, "idle cores")) < IDLE_CORES_MIN:
        return "Kafka was limited by the CPU"
    return best


def results_table(measured: list[tuple[Row, Series]]) -> str:
    has_synced = all(SYNCED_KAFKA in row.kafkas for row, _ in measured)
    lines = []
    for row, series in measured:
        for index, target in enumerate(kafka_targets(row)):
            comparison = compared(series, target, KAFKA)
            cells = ["" if index else f"`{row.name}`: {row.title.removeprefix('three zones, ')}", UNITS[target.metric]]
            cells += [number(median(comparison.ours)), number(median(comparison.theirs)), comparison.ratio_with_range(), comparison.winner(KAFKA)]
            if has_synced:
                synced = compared(series, target, SYNCED_KAFKA)
                cells += [number(median(synced.theirs)), synced.ratio_with_range()] if is_warm(series, SYNCED_KAFKA) else ["", ""]
            lines.append(line(cells))
    heading = ["workload", "unit", CAUDAL, KAFKA, "Caudal ÷ Kafka", "ahead"]
    return table(heading + ([SYNCED_KAFKA, "Caudal ÷ synced"] if has_synced else []), lines)


def panels(measured: list[tuple[Row, Series]]) -> list[chart.Panel]:
    by_name = {row.name: (row, series) for row, series in measured}
    result = []
    for name, heading, subheading in PANELS:
        if name in by_name:
            row, series = by_name[name]
            target = kafka_targets(row)[0]
            systems = [CAUDAL, *(kafka for kafka in row.kafkas if is_warm(series, kafka))]
            bars = {system: median(values(series, system, target.metric)) for system in systems}
            result.append(chart.Panel(heading, subheading, bars, compared(series, target, KAFKA)))
    return result


def add(work: Path, results: list[Result], setup: str, uses_c1: bool) -> None:
    saved = page.Saved[Series](work / "cloud.json")
    for result in results:
        if result.row.kafkas and result.is_complete:
            mode = QUICK_JIT if uses_c1 and result.place.brokers > 1 else DEFAULT_JIT
            saved.add(f"{result.row.name} {mode}", {"setup": setup, "samples": result.samples})

    measured = []
    for row in (row for row in ROWS if row.kafkas):
        outcome = best_for_kafka(row, saved.results)
        if isinstance(outcome, str):
            print(f"{row.name} is not published: {outcome}", flush=True)
        else:
            measured.append((row, outcome))

    for section, brokers in (("benches.cloud, three zones", 3), ("benches.cloud, one broker", 1)):
        if rows := [(row, series) for row, series in measured if row.place.brokers == brokers]:
            conditions = page.conditions({row.name: series["setup"] for row, series in rows})
            page.write(section, f"{conditions}\n\n{results_table(rows)}")
    if measured:
        page.PAGE.with_suffix(".svg").write_text(chart.draw(panels(measured)), "utf-8")
