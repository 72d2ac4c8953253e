"""The tables that every command prints: all measurements, the ratios to Kafka, the goals, and the changes between builds."""

import itertools
from statistics import median

from benches.runner import publish
from benches.runner.markdown import blocks, number, spread, table
from benches.runner.results import Comparison, Measured, Result, ratio
from benches.runner.row import Goal, System, more_is_better

# Two builds count as equal within this share.
TOLERANCE = 0.05


def metric_names(result: Result) -> list[str]:
    names = dict.fromkeys(name for samples in result.samples.values() for name in samples[0])
    return [name for name in names if name not in ("quiet", "sustained")]


def measurements(measured: Measured) -> str:
    tables = []
    for metrics, group in itertools.groupby(measured, lambda pair: metric_names(pair[1])):
        lines = []
        for row, result in group:
            for system in row.systems:
                cells = [number(median(values)) if (values := result.series(system, metric)) else "" for metric in metrics]
                lines.append([f"`{row.name}`", system.label + (" (**failed**)" if system.label in result.failed else ""), *cells])
        tables.append(table(["row", "system", *metrics], lines))
    return blocks("Latencies are in ms, CPU time is in µs per unit of work, and memory is in MB.", *tables)


def goal_values(goal: Goal, result: Result) -> list[float]:
    if isinstance(goal.against, System):
        comparison = result.compare(goal.metric, goal.ours, goal.against)
        return comparison.paired_ratios if comparison else []
    values = result.series(goal.ours, goal.metric)
    if goal.against:
        return [ratio(value, divisor) for value, divisor in zip(values, result.series(goal.ours, goal.against))]
    return values


def verdict(goal: Goal, value: float) -> str:
    if goal.bound is None:
        return ""
    sign, is_met = ("≥", value >= goal.bound) if more_is_better(goal.metric) else ("≤", value <= goal.bound)
    return f"{sign} {goal.bound:g}: {'met' if is_met else '**missed**'}"


def goals(measured: Measured) -> str:
    lines = []
    for row, result in measured:
        for goal, system in itertools.product(row.goals, row.systems):
            if system._replace(build="") == goal.ours and (values := goal_values(goal._replace(ours=system), result)):
                divisor = goal.against.label if isinstance(goal.against, System) else goal.against
                lines.append([f"`{row.name}`", system.label, goal.metric, divisor or "", spread(values), verdict(goal, median(values))])
    return table(["row", "system", "metric", "divided by", "result", "goal"], lines)


def change(comparison: Comparison) -> str:
    middle = median(comparison.paired_ratios)
    if abs(middle - 1) <= TOLERANCE:
        return "equal"
    direction = "better" if (middle > 1) == comparison.more_is_better else "**worse**"
    return direction + (", but the repeats disagree" if comparison.repeats_disagree else "")


def builds(measured: Measured) -> str:
    lines = []
    for row, result in measured:
        for other, metric in itertools.product(row.systems, dict.fromkeys([*row.metrics, "broker cores" if row.place.is_cloud else "CPU"])):
            if other.build and (comparison := result.compare(metric, other._replace(build=""), other)):
                medians = [number(median(comparison.theirs)), number(median(comparison.ours))]
                lines.append([f"`{row.name}`", other.label, row.unit(metric), *medians, spread(comparison.paired_ratios), change(comparison)])
    return table(["row", "other build", "unit", "other", "Caudal", "Caudal ÷ other", "Caudal is"], lines)


def render(measured: Measured) -> str:
    against_kafka = publish.main_table([(row, result) for row, result in measured if row.has_kafka])
    return blocks(publish.conditions(measured), measurements(measured), against_kafka, goals(measured), builds(measured), publish.caveats(measured))
