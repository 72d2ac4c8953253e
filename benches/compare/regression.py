"""Compares two builds of Caudal in pairs of runs."""

import argparse
import time
from statistics import median

from benches.compare.measurement import TRIAL_SECONDS, log, warm_up_deadline
from benches.compare.rows import LABELS, OURS, Metric, Row, more_is_better
from benches.compare.runs import FAILURES, Runs, Sample
from benches.compare.tables import WARM_COMPILING, line, number, ratio, spread, table

TOLERANCE = 0.05


def measure(runs: Runs, row: Row, system: str, options: argparse.Namespace) -> list[dict[str, Sample]]:
    builds = [("old", options.baseline.resolve()), ("new", runs.binary)]

    def pair(step: str, seconds: float, settled: bool) -> dict[str, Sample]:
        builds.reverse()
        settings = row.choices(system)[0]
        return {age: log(row, f"{step}, {age}", system, runs.run(row, system, settings, seconds, settled=settled, binary=path)) for age, path in builds}

    deadline = warm_up_deadline(runs, options.warm)
    while time.monotonic() < deadline:
        samples = pair("warming up", min(TRIAL_SECONDS, options.seconds / 2), settled=False)
        if min(sample["compiling"] for sample in samples.values()) <= WARM_COMPILING:
            break
    return [pair(f"pair {repeat + 1}", options.seconds, settled=True) for repeat in range(options.repeats)]


def change(pairs: list[dict[str, Sample]], metric: Metric) -> str:
    ratios = [ratio(pair["new"][metric], pair["old"][metric]) for pair in pairs]
    if abs(median(ratios) - 1) <= TOLERANCE:
        return spread(ratios)
    verdict = "better" if (median(ratios) > 1) == more_is_better(metric) else "worse"
    return f"{spread(ratios)} {verdict}{'?' if min(ratios) <= 1 <= max(ratios) else ''}"


def compare(runs: Runs, rows: list[Row], options: argparse.Namespace) -> bool:
    """Prints a table, also if it is interrupted. Returns whether every run succeeded."""
    lines, succeeded = [], True
    try:
        for row, system in ((row, system) for row in rows for system in OURS if system in row.systems and system in options.systems):
            metric = row.metrics[0]
            try:
                pairs = measure(runs, row, system, options)
                cells = [number(median(pair[age][metric] for pair in pairs)) for age in ("old", "new")]
                cells += [change(pairs, metric), change(pairs, "broker CPU")]
            except FAILURES as failure:
                print(f"{row.name}: {system} failed: {failure}", flush=True)
                cells, succeeded = ["", "", "failed", ""], False
            lines.append(line([row.name, LABELS[system], metric, *cells]))
    finally:
        print("\n" + table(["row", "system", "metric", "old", "new", "new / old", "broker CPU per record, new / old"], lines))
        print("\nMedians and ranges of the pairs. A question mark means that the pairs disagree.")
    return succeeded
