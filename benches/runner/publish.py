"""Writes saved results into the benchmarks page, its summary and its chart."""

import re
from dataclasses import replace
from pathlib import Path
from statistics import median

from benches.cloud.volumes import LOCAL
from benches.runner import chart, summary
from benches.runner.loop import log
from benches.runner.markdown import blocks, number, paragraph, table, two_digits
from benches.runner.results import JIT_CORES_MAX, Comparison, Measured, Result
from benches.runner.row import COLUMNS, EACH_DURABILITY, KAFKA, SYNCED_KAFKA, Row, Sample, System, more_is_better
from tests.testbed import Broken

END = "<!-- to here -->"
# With less, three Kafka brokers wait for the cores that they share, which they would not on machines of their own.
IDLE_CORES_MIN = 0.25


class Unpublishable(Exception):
    """A row has no result that is fair to Kafka."""


def setup_of(row: Row, result: Result) -> str:
    """The saved text names the file system of the work directory, which a modelled volume does not use."""
    if row.place.volume == LOCAL:
        return result.setup
    return re.sub(r"\S+ on the local disk", f"{row.place.file_system} on the modelled volume `{row.place.volume}`", result.setup)


def runs(measured: Measured) -> str:
    """Names the rows that differ from the majority."""
    rows_by_runs: dict[str, list[str]] = {}
    for row, result in measured:
        rows_by_runs.setdefault(result.runs, []).append(f"`{row.name}`")
    usual = max(rows_by_runs, key=lambda text: len(rows_by_runs[text]))
    parts = [f"Medians of {usual}"]
    for text, names in rows_by_runs.items():
        if text != usual:
            parts.append(f"in {', '.join(names)}, of {text}")
    return f"{'; '.join(parts)}."


def conditions(measured: Measured) -> str:
    """Names the rows only if they were measured under different conditions."""
    rows_by_text: dict[str, list[str]] = {}
    for row, result in measured:
        rows_by_text.setdefault(f"{setup_of(row, result)} {result.context}", []).append(f"`{row.name}`")
    if len(rows_by_text) == 1:
        return paragraph(f"{next(iter(rows_by_text))} {runs(measured)}")
    return paragraph(" ".join(f"{', '.join(rows)}: {text}" for text, rows in rows_by_text.items()) + f" {runs(measured)}")


def value_cell(result: Result, system: System, metric: str) -> str:
    if system.label in result.failed:
        return "failed"
    if system.is_kafka and result.is_cold(system):
        return "not warm"
    values = result.series(system, metric)
    return number(median(values)) if values else ""


def ratio_cell(comparison: Comparison | None) -> str:
    if not comparison:
        return ""
    ratios = comparison.paired_ratios
    ahead = "Caudal" if comparison.advantage > 1 else "Kafka"
    return f"{two_digits(comparison.ratio)} ({two_digits(min(ratios))} to {two_digits(max(ratios))}), {'tie' if comparison.is_tie else ahead}"


def comparison_cell(result: Result, metric: str, ours: System, theirs: System) -> str:
    """A ratio says nothing if a system fell behind: its latencies then grow with the length of the run."""
    comparison = result.compare(metric, ours, theirs)
    if comparison and (behind := result.fell_behind(metric, ours, theirs)):
        return f"{' and '.join(behind)} could not sustain the rate"
    return ratio_cell(comparison)


def main_table(measured: Measured) -> str:
    lines = []
    for row, result in measured:
        for index, metric in enumerate(row.metrics):
            values = [value_cell(result, system, metric) for system in EACH_DURABILITY]
            ratios = [comparison_cell(result, metric, ours, theirs) for ours, theirs in COLUMNS.values()]
            lines.append(["" if index else f"`{row.name}`: {row.title}", row.unit(metric), *values, *ratios])
    return table(["workload", "unit", *(system.label for system in EACH_DURABILITY), *COLUMNS], lines)


def other_clients_table(measured: Measured) -> str:
    others = sorted({system for row, _ in measured for system in row.systems} - set(EACH_DURABILITY), key=lambda system: system.label)
    lines = []
    for row, result in measured:
        if any(result.has(system) for system in others):
            for index, metric in enumerate(row.metrics):
                lines.append(["" if index else f"`{row.name}`", row.unit(metric), *(value_cell(result, system, metric) for system in others)])
    return table(["with other clients", "unit", *(system.label for system in others)], lines)


def lacks_cpu(result: Result, system: System) -> bool:
    return median(result.series(system, "idle cores") or [1]) < IDLE_CORES_MIN


def caveats(measured: Measured) -> str:
    quiet, cold, overloaded, saturated, sentences = [], [], [], [], []
    for row, result in measured:
        for system in row.systems:
            quiet += result.series(system, "quiet")
            if result.is_cold(system):
                cold.append(f"`{row.name}` on {system.label} ({median(result.series(system, 'JIT cores')) * 100:.0f} %)")
            if not all(result.series(system, "sustained")):
                overloaded.append(f"`{row.name}` on {system.label}")
            if row.place.is_cloud and lacks_cpu(result, system):
                saturated.append(f"`{row.name}` on {system.label}")
    if saturated:
        sentences.append(f"The cores were saturated, so the CPU may have limited {'; '.join(saturated)}.")
    if not all(quiet):
        sentences.append(f"The machine was not quiet before {quiet.count(False)} of {len(quiet)} runs.")
    if cold:
        sentences.append(f"JIT compilers still took over {JIT_CORES_MAX * 100:.0f} % of a core in {'; '.join(cold)}.")
    if overloaded:
        sentences.append(f"The rate was not sustained, so the latencies are lower bounds, in {'; '.join(overloaded)}.")
    return paragraph(" ".join(sentences))


def best_samples(row: Row, kafka: System, modes: list[Result]) -> list[Sample]:
    """Each metric comes from the JIT mode in which its median is better, and the rest from the mode of the first."""
    samples: list[Sample] = []
    for metric in row.metrics:
        medians = [median(mode.series(kafka, metric)) for mode in modes]
        best = modes[medians.index(max(medians) if more_is_better(metric) else min(medians))]
        samples = samples or [dict(sample) for sample in best.samples[kafka.label]]
        for sample, value in zip(samples, best.series(kafka, metric), strict=True):
            sample[metric] = value
    return samples


def result_of(row: Row, saved: dict[str, Result]) -> Result:
    """Three Kafka brokers need a warm result of both JIT modes, and get the better one."""
    if row.key not in saved:
        raise Unpublishable(f"{row.name} has no result")
    if row.place.brokers == 1:
        return saved[row.key]
    default = saved[row.key]
    quick = saved.get(replace(row, place=row.place._replace(uses_c1=True)).key, Result())
    if not default.is_warm(KAFKA) or not quick.is_warm(KAFKA) or quick.runs != default.runs:
        raise Unpublishable(f"{row.name} needs a warm result with --kafka-c1, and one without, with the same number and length of runs")

    best = replace(default, samples=dict(default.samples))
    for kafka in (KAFKA, SYNCED_KAFKA):
        if default.is_warm(kafka) and quick.is_warm(kafka):
            best.samples[kafka.label] = best_samples(row, kafka, [default, quick])
        if lacks_cpu(best, kafka):
            raise Unpublishable(f"Kafka was limited by the CPU in {row.name}")
    return best


def replace_table(page: Path, name: str, text: str) -> None:
    begin = f"<!-- {name} is generated from here -->"
    before, _, rest = page.read_text("utf-8").partition(begin)
    if END not in rest:
        raise Broken(f"{page} lacks the marks of the table {name!r}")
    page.write_text(f"{before}{begin}\n\n{text}\n\n{END}{rest.partition(END)[2]}", "utf-8")


def write(page: Path, rows: list[Row], saved: dict[str, Result]) -> None:
    """A table changes only if all its rows have a result, so that no row drops out."""
    published: Measured = []
    for name in dict.fromkeys(row.table for row in rows if row.table):
        try:
            measured = [(row, result_of(row, saved)) for row in rows if row.table == name]
        except Unpublishable as reason:
            log(f"the table {name!r} is unchanged: {reason}")
            continue
        replace_table(page, name, blocks(conditions(measured), main_table(measured), other_clients_table(measured), caveats(measured)))
        log(f"the table {name!r} is published")
        published += measured
    headlines = {row.name for row in rows if row.is_headline}
    if missing := headlines - {row.name for row, _ in published}:
        log(f"the summary is unchanged: it needs the tables of {', '.join(sorted(missing))}")
    elif headlines:
        replace_table(page, "the summary", summary.render(published))
    if missing := chart.ROWS.keys() - {row.name for row, _ in published}:
        log(f"the chart is unchanged: it needs the tables of {', '.join(sorted(missing))}")
    else:
        page.with_suffix(".svg").write_text(chart.draw(chart.select(published)), "utf-8")
