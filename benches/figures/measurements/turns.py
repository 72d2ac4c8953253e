"""Repeats several measurements in turns, so that a change in the machine's load affects all of them."""

import argparse
from collections import defaultdict
from collections.abc import Callable

from .builds import Sample
from .results import report, spread

# What a line of the output is about, and the function that measures it once.
Case = tuple[dict[str, object], Callable[[], Sample]]


def measure_in_turns(options: argparse.Namespace, cases: list[Case]) -> None:
    series: list[dict[str, list[float]]] = [defaultdict(list) for _ in cases]
    for _ in range(options.repeats):
        for (_, measure), metrics in zip(cases, series):
            for name, value in measure().items():
                metrics[name].append(value)
    for (subject, _), metrics in zip(cases, series):
        report(subject | {name: spread(values) for name, values in metrics.items()})
