"""The search for the highest rate that a system sustains within a latency limit."""

import math

from benches.compare.runs import Sample

# The search descends, because a probe that fails stops early and one that passes takes the full time. It also means that one
# unlucky probe lowers the result by one step at most.
STEP = 0.7
DESCENTS_MAX = 8
# The search ends when a rate that failed is at most this factor above one that passed.
RESOLUTION = 1.12


class Search:
    """`best` is the probe with the highest rate that passed; its rate is 0 if none did."""

    def __init__(self, saturated_rate: float, limit_ms: int) -> None:
        self.limit_ms = limit_ms
        self.first = max(1000, saturated_rate * STEP)
        self.failed: list[int] = []
        self.best: Sample = {"records/s": 0}

    def next_rate(self) -> int | None:
        passed = self.best["records/s"]
        if not self.failed:
            rate = passed / STEP or self.first
        elif not passed and len(self.failed) < DESCENTS_MAX:
            rate = self.failed[-1] * STEP
        elif passed and self.failed[-1] > passed * RESOLUTION:
            rate = math.sqrt(passed * self.failed[-1])
        else:
            return None
        return int(float(f"{rate:.3g}"))

    def record(self, rate: int, sample: Sample) -> None:
        if sample["sustained"] and sample["p99"] < self.limit_ms * 1000:
            self.best = sample | {"records/s": rate}
        else:
            self.failed.append(rate)
