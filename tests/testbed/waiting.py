"""A bounded wait, and the errors that end a run."""

import time
from collections.abc import Callable
from typing import TypeVar

PATIENCE = 120  # seconds, for anything that is waited for: it only ends a run that hangs

T = TypeVar("T")


class Broken(Exception):
    """A check or a command failed, so the run cannot continue."""


class TimedOut(Broken):
    """A condition did not become true in time."""


def wait_until(
    what: str, condition: Callable[[], T | None], *, seconds: float = PATIENCE, interval: float = 0.05, details: Callable[[], str] = str
) -> T:
    """Returns the first true result of `condition`. On a timeout, `details` adds to the message, for example the brokers' logs."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimedOut(f"timed out after {seconds} s: {what}\n{details()}".rstrip())
        time.sleep(interval)
    return result
