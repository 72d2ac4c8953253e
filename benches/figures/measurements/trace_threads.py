"""What each traced thread did at each moment, from the scheduler's events."""

import re
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence

from tests.testbed import Broken

RUNNING, CORE, SYNC, IDLE = STATES = ("running", "waiting for a core", "waiting for a sync", "idle")

# `perf record` writes the events, and `perf script` prints them as the pattern expects.
RECORD = ("record", "--quiet", "--no-buildid", "--clockid=monotonic", "--mmap-pages=32M", "--switch-events", "--event=sched:sched_waking")
SCRIPT = ("script", "--ns", "--show-switch-events", "--show-lost-events", "--fields=tid,time,trace")
EVENT = re.compile(r"\s*(?P<thread>-?\d+)\s+(?P<time>[\d.]+):\s+(?:PERF_RECORD_SWITCH (?P<switch>IN|OUT preempt|OUT)|comm=.* pid=(?P<woken>\d+))")
STATE_AFTER = {"IN": RUNNING, "OUT preempt": CORE, "OUT": IDLE}


class Timeline:
    """A state that changes at certain times."""

    def __init__(self) -> None:
        self.times, self.states = [0.0], [IDLE]

    def change(self, time: float, state: str) -> None:
        self.times.append(time)
        self.states.append(state)

    def between(self, start: float, end: float) -> Iterator[tuple[float, float, str]]:
        place = bisect_right(self.times, start)
        while place < len(self.times) and self.times[place] < end:
            yield start, self.times[place], self.states[place - 1]
            start = self.times[place]
            place += 1
        yield start, end, self.states[place - 1]


NEVER = Timeline()


class Threads:
    def __init__(self, events: Iterable[str], syncs: dict[int, Timeline]) -> None:
        """`events` are the lines of `perf script`. `syncs` says when each thread was in a sync."""
        self.syncs = syncs
        self.scheduled: dict[int, Timeline] = defaultdict(Timeline)
        for line in events:
            event = EVENT.match(line)
            if not event:
                raise Broken(f"perf has lost events, or prints them in an unknown format: {line}")
            timeline = self.scheduled[int(event["woken"] or event["thread"])]
            if event["switch"]:
                timeline.change(float(event["time"]), STATE_AFTER[event["switch"]])
            elif timeline.states[-1] == IDLE:
                timeline.change(float(event["time"]), CORE)

        # The traced threads also wake others, such as the kernel's, whose switches are not recorded.
        for thread in [thread for thread, timeline in self.scheduled.items() if RUNNING not in timeline.states]:
            del self.scheduled[thread]

    def states(self, threads: Sequence[int], start: float, end: float) -> Iterator[tuple[str, float]]:
        """Divides a period into states and their seconds. At each moment, the first of the threads that is not idle counts."""
        if not threads:
            yield IDLE, end - start
            return

        for since, until, state in self.scheduled[threads[0]].between(start, end):
            if state != IDLE:
                yield state, until - since
                continue
            for began, ended, reason in self.syncs.get(threads[0], NEVER).between(since, until):
                if reason == SYNC:
                    yield SYNC, ended - began
                else:
                    yield from self.states(threads[1:], began, ended)

    def mean_counts(self, periods: Sequence[tuple[float, float]]) -> dict[str, float]:
        """How many threads were in each state during these periods, on average."""
        duration = sum(end - start for start, end in periods)
        counts: dict[str, float] = defaultdict(float)
        for timeline in self.scheduled.values():
            for start, end in periods:
                for since, until, state in timeline.between(start, end):
                    counts[state] += (until - since) / duration
        return counts
