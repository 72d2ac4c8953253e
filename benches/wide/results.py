"""The samples of a row, as JSON and in the table."""

from dataclasses import asdict, dataclass, field
from statistics import median

from benches.runner import markdown

from .lab import Sample
from .row import Row


@dataclass
class Result:
    row: Row
    size: str
    # By build, `after` or `before`: the samples of the load and of its floor in each repeat.
    pairs: dict[str, list[tuple[Sample, Sample]]] = field(default_factory=dict)
    errors: dict[str, str] = field(default_factory=dict)

    def ratios(self, build: str) -> list[float]:
        return [self.row.metric.cost(load) / self.row.metric.cost(floor) for load, floor in self.pairs[build]]

    def as_json(self) -> dict[str, object]:
        row = self.row
        subject = {"row": row.name, "size": self.size, "load": row.load.label, "floor": row.floor.label, "metric": row.metric.name.lower()}
        builds = {
            build: {"ratio": median(self.ratios(build)), "runs": [{"load": asdict(load), "floor": asdict(floor)} for load, floor in pairs]}
            for build, pairs in self.pairs.items()
        }
        return {**subject, **builds, "errors": self.errors}

    def cells(self, build: str) -> list[str]:
        """The ratio, and the costs that it divides."""
        if build not in self.pairs:
            return ["failed" if build in self.errors else "", ""]
        costs = (duration(median(map(self.row.metric.cost, samples))) for samples in zip(*self.pairs[build]))
        return [markdown.spread(self.ratios(build)), " / ".join(costs)]

    def line(self) -> list[str]:
        row = self.row
        loads = [load for load, _ in self.pairs.get("after", [])]
        changes = [row.metric.cost(new) / row.metric.cost(old) for new, (old, _) in zip(loads, self.pairs.get("before", []))]
        rate = server = ""
        if loads:
            rate = markdown.number(median(load.count / load.seconds for load in loads)) if loads[0].count > 1 else ""
            server = duration(median(load.server_seconds / load.count for load in loads))

        subject = [row.name, self.size, f"{row.load.label} / {row.floor.label}", row.metric.value, f"{row.goal or ''}"]
        return [*subject, *self.cells("before"), *self.cells("after"), markdown.spread(changes) if changes else "", rate, server]


def duration(seconds: float) -> str:
    unit, factor = ("s", 1) if seconds >= 1 else ("ms", 1e3) if seconds >= 1e-3 else ("µs", 1e6)
    return f"{markdown.number(seconds * factor)} {unit}"


def table(results: list[Result]) -> str:
    """Failures come first, and then the worst ratios."""
    ordered = sorted(results, key=lambda result: float("inf") if result.errors else median(result.ratios("after")), reverse=True)
    head = ["row", "size", "load / floor or peer", "metric", "goal", "ratio before", "costs before", "ratio", "costs", "cost, after / before"]
    return markdown.table([*head, "per second", "server's CPU"], [result.line() for result in ordered])
