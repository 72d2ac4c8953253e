"""The input of the stream jobs, and the totals that they must compute from it."""

import random
import time
from collections import Counter

from tests.engines.checks import wait_until

WINDOW_MS = 600_000


class Sales:
    """An endless iterator of lines `SHOP=PRODUCT,UNITS,TIME_MS`. Times are spread over the past hour, in no order."""

    def __init__(self):
        self.rng, self.now = random.Random(1), int(time.time() * 1000)
        self.count, self.by_shop, self.by_product, self.by_window = 0, Counter(), Counter(), Counter()

    def __iter__(self):
        return self

    def __next__(self):
        shop, product = f"shop{self.rng.randrange(200)}", f"product{self.rng.randrange(100)}"
        units, at = self.rng.randint(1, 99), self.now - self.rng.randrange(6 * WINDOW_MS)
        self.count += 1
        self.by_shop[shop] += units
        self.by_product[product] += units
        self.by_window[f"{shop}@{at - at % WINDOW_MS}"] += units
        return f"{shop}={product},{units},{at}"

    def wait_for_totals(self, topics, topic, totals):
        """Waits until the newest values in `topic` are `totals`."""
        what = f"{topic} has the exact totals of {self.count} sales: {len(totals)} keys, {totals.total()} units"
        wait_until(what, lambda: topics.state(topic), {key: str(units) for key, units in totals.items()})
