"""Decides whether and when to call again."""

import math
import random
import time

from grpc import StatusCode

# These need a fix. Any other status can come from a proxy or a failed broker.
FINAL = {
    StatusCode.INVALID_ARGUMENT,
    StatusCode.UNAUTHENTICATED,
    StatusCode.PERMISSION_DENIED,
    StatusCode.NOT_FOUND,
    StatusCode.OUT_OF_RANGE,
    StatusCode.DATA_LOSS,
    StatusCode.FAILED_PRECONDITION,
}
SHORTEST_SECONDS, LONGEST_SECONDS = 0.1, 2.0


class Backoff:
    """Doubles its delay while failures follow each other closely."""

    delay, resumed = 0.0, -math.inf

    def wait(self) -> None:
        self.delay = min(2 * self.delay, LONGEST_SECONDS)
        if time.monotonic() - self.resumed > LONGEST_SECONDS:
            self.delay = SHORTEST_SECONDS
        time.sleep(random.uniform(self.delay / 2, self.delay))  # Clients that failed together return at different times.
        self.resumed = time.monotonic()
