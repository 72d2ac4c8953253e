"""Turns results into the tables of `docs/reference/benchmarks.md`."""

import math
import textwrap
from collections.abc import Iterable, Iterator
from pathlib import Path
from statistics import median
from typing import TypedDict

from benches.compare.rows import LABELS, OURS, SYSTEMS, Goal, Row, more_is_better
from benches.compare.runs import Sample

BEGIN, END = "<!-- benches/compare/run.py writes from here -->", "<!-- to here -->"
LINE_WIDTH = 130
SECTIONS = {3: "Three brokers, three replicas", 1: "One broker, one partition"}

# The rows whose costs the manual shows.
COST_ROWS = ("fleet", "W1", "W2", "W6")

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


def medians(result: Result, system: str, metrics: tuple[str, ...], scale: float = 1) -> str:
    if not series(result, system, metrics[0]):
        return "failed" if system in result["failed"] else ""
    return " / ".join(number(value(result, system, metric) * scale) for metric in metrics)


def by_system(head: list[str], lines: list[tuple[list[str], Result, tuple[str, ...], float]]) -> str:
    """Each line has its first cells, a result, metrics and their scale. Systems without any result get no column."""
    systems = [system for system in SYSTEMS if any(medians(result, system, metrics) for _, result, metrics, _ in lines)]
    body = (line([*cells, *(medians(result, system, metrics, scale) for system in systems)]) for cells, result, metrics, scale in lines)
    return table([*head, *(LABELS[system] for system in systems)], body)


def results_table(measured: Measured) -> str:
    lines: list[tuple[list[str], Result, tuple[str, ...], float]] = []
    for row, result in measured:
        name = f"{row.name}: {row.title}"
        if row.workload == "fleet" and not row.limit_ms:
            lines.append(([name, "p50 / p99 / p99.9, ms"], result, ("p50", "p99", "p99.9"), 1e-3))
            lines.append((["", "CPU cores, brokers / clients"], result, ("broker cores", "client cores"), 1))
        elif row.limit_ms:
            lines.append(([name, f"records/s, p99 under {row.limit_ms} ms"], result, row.metrics, 1))
            lines.append((["", "records/s, no latency limit"], result, ("full speed",), 1))
        else:
            lines.append(([name, " / ".join(row.metrics) + ("" if more_is_better(row.metrics[0]) else ", µs")], result, row.metrics, 1))
    return by_system(["workload", "unit"], lines)


def costs_table(measured: Measured, metrics: tuple[str, ...]) -> str:
    return by_system(["workload"], [([row.name], result, metrics, 1) for row, result in measured])


def paragraph(sentences: Iterable[str]) -> str:
    return textwrap.fill(" ".join(sentences), LINE_WIDTH, break_on_hyphens=False)


def conditions(measured: Measured) -> str:
    setups: dict[str, list[str]] = {}
    for row, result in measured:
        setups.setdefault(result["setup"], []).append(row.name)
    return paragraph(f"{', '.join(names)}: {setup}" if len(setups) > 1 else setup for setup, names in setups.items())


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
    if any(sample.get("records/s") == 0 for sample in runs):
        yield "A highest rate of 0 means that no probe met the limit."


def for_manual(measured: Measured) -> str:
    """The conditions and the results, without goals."""
    parts = [conditions(measured)]
    for replicas, title in SECTIONS.items():
        if section := [(row, result) for row, result in measured if row.replicas == replicas]:
            parts += [f"{title}:", results_table(section)]
    if costs := [(row, result) for row, result in measured if row.name in COST_ROWS]:
        parts += ["CPU time per record in µs / resident memory (`RssAnon`) in MB, summed over all brokers:", costs_table(costs, ("broker CPU", "memory"))]
    return "\n\n".join([*parts, paragraph(caveats(measured))]).rstrip()


def for_developers(measured: Measured) -> str:
    """The goals with the median and range of their ratios, and the costs of every row."""
    goals = (goal_line(row, goal, result) for row, result in measured for goal in row.goals)
    parts = [
        table(["workload", "goal", *(LABELS[system] for system in OURS)], goals),
        "CPU time per record in µs, of all brokers / of the client / memory (RssAnon) of all brokers in MB:",
        costs_table(measured, ("broker CPU", "client CPU", "memory")),
    ]
    return "\n\n".join(parts)


def write(page: Path, tables: str) -> None:
    """Replaces what stands between the two marks. A page without them gets them at its end."""
    before, _, rest = (page.read_text("utf-8") if page.exists() else "").partition(BEGIN)
    after = rest.partition(END)[2] if END in rest else f"\n{rest}"
    page.write_text(f"{before}{BEGIN}\n\n{tables}\n\n{END}{after}", "utf-8")
