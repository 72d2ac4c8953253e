"""Turns results into the tables of `docs/reference/benchmarks.md`."""

import textwrap
from collections.abc import Iterable, Iterator
from pathlib import Path
from statistics import median
from typing import TypedDict

from rows import CAUDAL, DISK, KAFKA, LISTENER, NATS, REDIS, ROWS, Goal, Row, more_is_better
from runs import Sample

BEGIN, END = "<!-- benches/compare/run.py writes from here -->", "<!-- to here -->"
SYSTEMS = (CAUDAL, LISTENER, KAFKA, NATS, REDIS, DISK)
LINE_WIDTH = 130

# The rows whose costs the manual shows.
COST_ROWS = ("W1", "W2", "W8-many")

# A JVM is warm when its compilers take less than this share of a core.
WARM_COMPILING = 0.1


class Result(TypedDict):
    """Of one row. By system, the settings that were chosen and a sample for each repeat."""

    setup: str
    settings: dict[str, str]
    samples: dict[str, list[Sample]]


def number(value: float) -> str:
    """Three digits."""
    return f"{float(f'{value:.3g}'):,.0f}" if value >= 100 else f"{value:.3g}"


def line(cells: Iterable[str]) -> str:
    return f"| {' | '.join(cells)} |"


def table(head: list[str], lines: Iterable[str]) -> str:
    return "\n".join([line(head), "|---" * len(head) + "|", *lines])


def ratios(goal: Goal, result: Result) -> list[float]:
    """One for each repeat; none if a system was left out."""
    repeats = zip(*(result["samples"].get(system, []) for system in (goal.ours, *goal.against)))
    return [ours[goal.metric] / (sum(other[goal.metric] for other in others) if others else 1) for ours, *others in repeats]


def missed(goal: Goal, result: Result) -> bool:
    if not (measured := ratios(goal, result)):
        return False
    return median(measured) < goal.bound if more_is_better(goal.metric) else median(measured) > goal.bound


def goal_line(row: Row, goal: Goal, result: Result) -> str:
    against = " + ".join(goal.against)
    times = f" × ({against})" if len(goal.against) > 1 else f" × {against}" if against else ""
    wanted = f"{goal.metric} {'≥' if more_is_better(goal.metric) else '≤'} {goal.bound}{times}"
    verdict = "not measured"
    if measured := ratios(goal, result):
        verdict = "**missed**" if missed(goal, result) else "met"
        verdict += f": {median(measured):.2f} ({min(measured):.2f} to {max(measured):.2f})"
    return line([f"{row.name}: {row.title}", wanted, verdict])


def medians(result: Result, system: str, metrics: tuple[str, ...]) -> str:
    samples = result["samples"].get(system)
    if not samples or metrics[0] not in samples[0]:
        return ""
    return " / ".join(number(median(sample[metric] for sample in samples)) for metric in metrics)


def figures_line(row: Row, result: Result) -> str:
    metrics = row.metrics[:2]
    unit = " / ".join(metrics) + (", µs" if metrics[0] == "p50" else "")
    return line([f"{row.name}: {row.title}", unit, *(medians(result, system, metrics) for system in SYSTEMS)])


def costs_line(row: Row, result: Result, metrics: tuple[str, ...]) -> str:
    return line([row.name, *(medians(result, system, metrics) for system in SYSTEMS[:-1])])


def conditions(measured: list[tuple[Row, Result]]) -> Iterator[str]:
    """How the rows were measured, and what was not as it should be."""
    setups = dict.fromkeys(result["setup"] for _, result in measured)
    for setup in setups:
        names = ", ".join(row.name for row, result in measured if result["setup"] == setup)
        yield f"{names}: {setup}" if len(setups) > 1 else setup
    samples = [sample for _, result in measured for samples in result["samples"].values() for sample in samples]
    if busy := sum(not sample.get("quiet", True) for sample in samples):
        yield f"The machine was not quiet before {busy} of {len(samples)} runs."
    compiling = {
        f"{row.name} of {system}": median(sample.get("compiling", 0) for sample in samples)
        for row, result in measured
        for system, samples in result["samples"].items()
    }
    if cold := [f"{name} ({share * 100:.0f} %)" for name, share in compiling.items() if share > WARM_COMPILING]:
        yield f"JIT compilers still took over {WARM_COMPILING * 100:.0f} % of a core in {', '.join(cold)}."


def in_order(results: dict[str, Result]) -> list[tuple[Row, Result]]:
    return [(row, results[row.name]) for row in ROWS if row.name in results]


def under_load(results: dict[str, Result]) -> list[tuple[Row, Result]]:
    return [(row, result) for row, result in in_order(results) if row.workload != "idle"]


def for_manual(results: dict[str, Result]) -> str:
    """The conditions and the results, without goals."""
    loaded = under_load(results)
    costs = (costs_line(row, result, ("broker CPU", "memory")) for row, result in loaded if row.name in COST_ROWS)
    parts = [
        textwrap.fill(" ".join(conditions(in_order(results))), LINE_WIDTH, break_on_hyphens=False),
        table(["workload", "unit", *SYSTEMS], (figures_line(*pair) for pair in loaded)),
        "CPU time per record in µs / resident memory (`RssAnon`) in MB, summed over all brokers:",
        table(["workload", *SYSTEMS[:-1]], costs),
    ]
    return "\n\n".join(parts)


def for_developers(results: dict[str, Result]) -> str:
    """The ratios with their goals, and the costs of every row."""
    parts = []
    for ours, head in ((CAUDAL, "Caudal with its own client"), (LISTENER, "the same Kafka client on Caudal and on Kafka")):
        goals = [goal_line(row, goal, result) for row, result in in_order(results) for goal in row.goals if goal.ours == ours]
        parts.append(table([head, "goal", "median of the repeats, and range"], goals))
    costs = (costs_line(row, result, ("broker CPU", "client CPU", "memory")) for row, result in under_load(results))
    parts += [
        "CPU time per record in µs, of all brokers / of the client / memory (RssAnon) of all brokers in MB:",
        table(["workload", *SYSTEMS[:-1]], costs),
    ]
    return "\n\n".join(parts)


def write(page: Path, tables: str) -> None:
    """Replaces what stands between the two marks. A page without them gets them at its end."""
    before, _, rest = (page.read_text("utf-8") if page.exists() else "").partition(BEGIN)
    after = rest.partition(END)[2] if END in rest else f"\n{rest}"
    page.write_text(f"{before}{BEGIN}\n\n{tables}\n\n{END}{after}", "utf-8")
