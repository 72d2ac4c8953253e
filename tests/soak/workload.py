"""What all workloads share: background threads whose failures end the run, and a record of their writes."""

import math
import threading
import time
from collections import Counter
from concurrent.futures import Future


class Writes:
    """The values that were sent to one topic. A value may be stored as often as it was sent."""

    def __init__(self, retention=math.inf):
        self.retention, self.attempts, self.sent_at, self.acknowledged_at = retention, Counter(), {}, {}
        # If the client notes them: the acknowledged partition and offset by value, and the errors that call a valid write invalid.
        self.positions, self.rejections = {}, []

    def send(self, value, attempts=1):
        self.sent_at.setdefault(value, time.monotonic())
        self.attempts[value] += attempts

    def acknowledge(self, value):
        self.acknowledged_at.setdefault(value, time.monotonic())

    def required(self, view):
        """The values that were acknowledged before the view was taken, and cannot have expired by then."""
        oldest = view.ended - self.retention
        return [value for value, at in self.acknowledged_at.items() if at < view.began and self.sent_at[value] >= oldest]


class Workload:
    """Writes from its creation until `finish`. `writes` has its topics, except compacted ones."""

    def __init__(self, site):
        self.site, self.writes, self.stopping, self.loops = site, {}, threading.Event(), []
        site.stack.callback(self.stopping.set)

    def repeat(self, step, interval, until=None):
        """A daemon thread, so that a failed run does not wait for a client's retries."""

        def run():
            try:
                while not (until or self.stopping).wait(interval):
                    step()
                loop.set_result(None)
            except Exception as error:
                loop.set_exception(error)

        self.loops.append(loop := Future())
        threading.Thread(target=run, daemon=True).start()
        return loop

    def check(self):
        """Raises what has gone wrong in the background."""
        for loop in self.loops:
            if loop.done():
                loop.result()

    def progress(self):
        """Counters by name. Each must grow again after every fault."""
        return {}

    def finish(self):
        """Stops writing. A subclass also waits until its consumers have received everything."""
        self.stopping.set()
        for loop in self.loops:
            loop.result()
