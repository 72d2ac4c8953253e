"""The output of a measurement."""

import json
import statistics
from collections.abc import Mapping, Sequence

Report = dict[str, object]


def report(results: Mapping[str, object]) -> None:
    print(json.dumps(results), flush=True)


def spread(values: Sequence[float]) -> list[float]:
    """The median, the minimum and the maximum."""
    return [round(value, 2) for value in (statistics.median(values), min(values), max(values))]
