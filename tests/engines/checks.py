"""Checks and bounded waits, which print what they established."""

import time

from tests.testbed import Broken, waiting

_STARTED = time.monotonic()

# The programs that must be running. If one exits, a wait fails at once.
watched = []


def say(text):
    print(f"{time.monotonic() - _STARTED:5.0f} s  {text}", flush=True)


def difference(actual, expected):
    if not (isinstance(actual, dict) and isinstance(expected, dict)):
        return f"got {actual!r}, expected {expected!r}"
    missing = "no entry"
    pairs = {key: (actual.get(key, missing), expected.get(key, missing)) for key in {**actual, **expected}}
    wrong = [f"{key!r}: got {got!r}, expected {wanted!r}" for key, (got, wanted) in pairs.items() if got != wanted]
    return "\n  ".join([f"{len(wrong)} of {len(pairs)} keys differ", *wrong[:10]])


def check(what, actual, expected=True):
    if actual != expected:
        raise Broken(f"not true that {what}: {difference(actual, expected)}")
    say(what)


def wait_until(what, probe, expected=True):
    """Calls `probe` until it returns `expected`."""
    actual = None

    def is_expected():
        nonlocal actual
        if (actual := probe()) == expected:
            return True
        for program in watched:
            program.must_be_running()
        return False

    waiting.wait_until(what, is_expected, interval=0.5, details=lambda: difference(actual, expected))
    say(what)
