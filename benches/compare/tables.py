"""Turns results into the tables of `docs/reference/benchmarks.md`."""

import math
from collections.abc import Iterable, Iterator
from statistics import median
from typing import TypedDict

from benches.compare import page
from benches.compare.rows import DISK, KAFKA, LABELS, LISTENER, OURS, SYSTEMS, Goal, Row, more_is_better
from benches.compare.runs import Sample

# The rows whose costs the manual shows.
COST_ROWS = ("W1", "W2", "W6")

# A JVM is warm when its compilers take less than this share of a core.
WARM_COMPILING = 0.1


class Result(TypedDict):
    """Of one row. By system, the settings that were chosen and a sample for each repeat, or why it failed."""

    setup: str
    settings: dict[str, str]
    samples: dict[str, list[Sample]]
    failed: dict[str, str]


Measured = list[tuple[Row, Result]]


def number(value: float) -> str:
    """Three digits."""
    return f"{float(f'{value:.3g}'):,.0f}" if value >= 100 else f"{value:.3g}"


def line(cells: Iterable[str]) -> str:
    return f"| {' | '.join(cells)} |"


def table(head: list[str], lines: Iterable[str]) -> str:
    return "\n".join([line(head), "|---" * len(head) + "|", *lines])


def ratio(dividend: float, divisor: float) -> float:
    return dividend / divisor if divisor else math.inf if dividend else math.nan


def spread(values: list[float]) -> str:
    return number(median(values)) + (f" ({number(min(values))} to {number(max(values))})" if len(values) > 1 else "")


def series(result: Result, system: str, metric: str) -> list[float]:
    return [sample[metric] for sample in result["samples"].get(system, []) if metric in sample]


def value(result: Result, system: str, metric: str) -> float:
    return median(series(result, system, metric))


def verdict(goal: Goal, result: Result, system: str) -> str:
    values = series(result, system, goal.metric) if system in goal.ours else []
    if goal.against:
        values = [ratio(*pair) for pair in zip(values, series(result, goal.against, goal.metric))]
    if not values:
        return ""
    if goal.against and not all(map(math.isfinite, values)):
        return "no ratio"
    met = median(values) >= goal.bound if more_is_better(goal.metric) else median(values) <= goal.bound
    return f"{'met' if met else '**missed**'}: {spread(values)}"


def goal_line(row: Row, goal: Goal, result: Result) -> str:
    bound = f"{goal.metric} {'≥' if more_is_better(goal.metric) else '≤'} {goal.bound:,} {f'× {goal.against}' if goal.against else 'µs'}"
    return line([f"{row.name}: {row.title}", bound, *(verdict(goal, result, system) for system in OURS)])


def medians(result: Result, system: str, metrics: tuple[str, ...]) -> str:
    if not series(result, system, metrics[0]):
        return "failed" if system in result["failed"] else ""
    return " / ".join(number(value(result, system, metric)) for metric in metrics)


def measured_systems(measured: Measured) -> list[str]:
    return [system for system in SYSTEMS if any(system in result["samples"] or system in result["failed"] for _, result in measured)]


def is_compiling(result: Result, system: str) -> bool:
    return median(series(result, system, "compiling") or [0]) > WARM_COMPILING


def against_kafka(row: Row, result: Result) -> list[str]:
    """Two cells for the Java client, which both systems have: the ratio, and which is ahead."""
    metric = row.metrics[0]
    comparison = page.Comparison(series(result, LISTENER, metric), series(result, KAFKA, metric), more_is_better(metric))
    if not comparison.ours or not comparison.theirs or is_compiling(result, KAFKA):
        return ["", ""]
    return [comparison.ratio_with_range(), comparison.winner(KAFKA)]


def results_table(measured: Measured) -> str:
    systems = measured_systems(measured)
    lines = []
    for row, result in measured:
        unit = " / ".join(row.metrics) + ("" if more_is_better(row.metrics[0]) else ", µs")
        values = [medians(result, system, row.metrics) for system in systems]
        lines.append(line([f"`{row.name}`: {row.title}", unit, *values, *against_kafka(row, result)]))
    return table(["workload", "unit", *(LABELS[system] for system in systems), "Java client: Caudal ÷ Kafka", "ahead"], lines)


def costs_table(measured: Measured, metrics: tuple[str, ...]) -> str:
    systems = [system for system in measured_systems(measured) if system != DISK]
    lines = [line([f"`{row.name}`", *(medians(result, system, metrics) for system in systems)]) for row, result in measured]
    return table(["workload", *(LABELS[system] for system in systems)], lines)


def caveats(measured: Measured) -> Iterator[str]:
    cells = {f"{row.name} on {LABELS[system]}": samples for row, result in measured for system, samples in result["samples"].items()}
    runs = [sample for samples in cells.values() for sample in samples]
    if busy := sum(not sample.get("quiet", True) for sample in runs):
        yield f"The machine was not quiet before {busy} of {len(runs)} runs."
    compiling = {name: median(sample.get("compiling", 0) for sample in samples) for name, samples in cells.items()}
    if cold := [f"{name} ({share * 100:.0f} %)" for name, share in compiling.items() if share > WARM_COMPILING]:
        yield f"JIT compilers still took over {WARM_COMPILING * 100:.0f} % of a core in {'; '.join(cold)}."
    if overloaded := [name for name, samples in cells.items() if not all(sample.get("sustained", True) for sample in samples)]:
        yield f"The rate was not sustained, so the latencies are lower bounds, in {'; '.join(overloaded)}."


def for_manual(measured: Measured) -> str:
    """The conditions and the results, without goals."""
    parts = [page.conditions({row.name: result["setup"] for row, result in measured}), results_table(measured)]
    if costs := [(row, result) for row, result in measured if row.name in COST_ROWS]:
        parts += ["CPU time per record in µs / resident memory (`RssAnon`) in MB, of the broker:", costs_table(costs, ("broker CPU", "memory"))]
    return "\n\n".join([*parts, page.paragraph(" ".join(caveats(measured)))]).rstrip()


def for_developers(measured: Measured) -> str:
    """The goals with the median and range of their ratios, and the costs of every row."""
    goals = (goal_line(row, goal, result) for row, result in measured for goal in row.goals)
    parts = [
        table(["workload", "goal", *(LABELS[system] for system in OURS)], goals),
        "CPU time per record in µs, of all brokers / of the client / memory (RssAnon) of all brokers in MB:",
        costs_table(measured, ("broker CPU", "client CPU", "memory")),
    ]
    return "\n\n".join(parts)
