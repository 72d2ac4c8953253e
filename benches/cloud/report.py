"""Turns the samples into Markdown tables."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from statistics import median

from benches.cloud import floors, volumes
from benches.cloud.rows import BOTH_KAFKAS, Place, Row, Target
from benches.compare.light.system import Sample
from benches.compare.tables import WARM_COMPILING, line, number, ratio, spread, table

# The heading of each metric's column. A column that no row fills is left out.
COLUMNS = {
    "MB/s": "MB/s", "records/s": "records/s", "p50": "p50, ms", "p99": "p99, ms", "p50 alone": "p50 alone", "p99 alone": "p99 alone",
    "p99 overall": "p99 overall", "background MB/s": "background MB/s", "seconds": "seconds", "IOPS": "IOPS",
    "bytes per byte": "bytes per byte", "broker cores": "broker cores", "idle cores": "idle cores",
}
FLOOR_UNITS = {floors.SYNC: "ms", floors.BANDWIDTH: "MB/s", floors.TCP: "MB/s"}


@dataclass
class Result:
    row: Row
    # With the volume that was used.
    place: Place
    floors: Sample
    # By system, a sample for each repeat.
    samples: dict[str, list[Sample]] = field(default_factory=dict)
    failed: set[str] = field(default_factory=set)
    # Every system has run every repeat.
    is_complete: bool = False

    @property
    def builds(self) -> list[str]:
        return [system for system in self.samples if system not in BOTH_KAFKAS]

    def series(self, system: str, metric: str) -> list[float]:
        return [sample[metric] for sample in self.samples.get(system, []) if metric in sample]

    def is_compiling(self, system: str) -> bool:
        return median(self.series(system, "JIT cores") or [0]) > WARM_COMPILING

    def ratios(self, system: str, target: Target) -> list[float]:
        """Empty if the other system did not run."""
        values = self.series(system, target.metric)
        if target.against is None:
            return values
        if target.against in self.floors:
            return [value / self.floors[target.against] for value in values]
        divisors = self.series(system, target.against) or self.series(target.against, target.metric)
        return [ratio(value, divisor) for value, divisor in zip(values, divisors)]


def floors_table(results: list[Result]) -> str:
    lines = {}
    for result in results:
        volume = result.place.volume
        for name, value in result.floors.items():
            if name == floors.TCP:
                where = f"round trip of {result.place.round_trip_ms:g} ms"
            else:
                where = "local disk" if volume == volumes.LOCAL else f"{volume}: {volumes.MODELS[volume]}"
            lines[name, where] = line([name, where, f"{number(value)} {FLOOR_UNITS[name]}"])
    return table(["floor", "on", "measured"], lines.values())


def measurements_table(results: list[Result]) -> str:
    metrics = [metric for metric in COLUMNS if any(result.series(system, metric) for result in results for system in result.samples)]
    lines = []
    for result in results:
        for system in result.samples:
            cells = [number(median(values)) if (values := result.series(system, metric)) else "" for metric in metrics]
            remark = " (**failed**)" if system in result.failed else " (still compiling)" if result.is_compiling(system) else ""
            lines.append(line([f"`{result.row.name}`", system + remark, *cells]))
    return table(["row", "system", *(COLUMNS[metric] for metric in metrics)], lines)


def target_lines(result: Result) -> Iterator[str]:
    for target in result.row.targets:
        cells = [verdict(result, build, target) for build in result.builds]
        if any(cells):
            compared = target.metric + (f" ÷ {target.against}" if target.against else "")
            bound = "" if target.bound is None else f"{'≥' if target.more_is_better else '≤'} {target.bound:g}"
            yield line([f"`{result.row.name}`: {result.row.title}", compared, bound, *cells])


def verdict(result: Result, build: str, target: Target) -> str:
    ratios = result.ratios(build, target)
    if not ratios:
        return ""
    if target.against in BOTH_KAFKAS and result.is_compiling(target.against):
        return f"{spread(ratios)}, but a JVM was still compiling"
    if target.bound is None:
        return spread(ratios)
    is_met = median(ratios) >= target.bound if target.more_is_better else median(ratios) <= target.bound
    return f"{spread(ratios)}, {'met' if is_met else '**missed**'}"


def pair_lines(result: Result) -> Iterator[str]:
    """Compares each build with the first, within each repeat."""
    first, *others = result.builds
    for metric in dict.fromkeys([*(target.metric for target in result.row.targets), "broker cores"]):
        ratios = [result.ratios(build, Target(metric, first)) for build in others]
        if any(ratios):
            yield line([f"`{result.row.name}`", metric, *(spread(values) if values else "" for values in ratios)])


def render(results: list[Result]) -> str:
    first, *others = builds = results[0].builds
    targets = table(["row", "ratio", "target", *builds], (text for result in results for text in target_lines(result)))
    tables = [floors_table(results), measurements_table(results), targets]
    if others:
        heading = ["row", "metric", *(f"{build} ÷ {first}" for build in others)]
        tables.append(table(heading, (text for result in results for text in pair_lines(result))))
    return "\n\n".join(tables)
