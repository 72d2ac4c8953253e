"""The brokers of a test, and a bounded wait."""

import contextlib
import json
import os
import time

import cluster
from clients import PATIENCE


def eventually(what, condition):
    """The first true result of `condition`."""
    deadline = time.monotonic() + PATIENCE
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.05)
    return result


@contextlib.contextmanager
def running(directory, count):
    """A cluster whose brokers keep their ports when they restart."""
    with contextlib.closing(cluster.in_folder(os.environ["CAUDAL_BIN"], directory, count)) as brokers:
        brokers.start()
        brokers.wait_until_well()
        try:
            yield brokers
        except Exception:
            print(brokers.tail())
            raise


def lag(brokers, subscription):
    """The unacknowledged messages of a subscription; None during an election."""
    _, project, _, name = subscription.split("/")
    code, out, error = brokers.run("queue", "describe", f"{project}.{name}", "--output", "json")
    if code != 0:
        print(error)
        return None
    return json.loads(out)["lag"]
