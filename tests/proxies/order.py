"""Compares what a client has received with what was sent. A value is `KEY/NUMBER`, and is sent once."""

from collections import defaultdict
from collections.abc import Iterable


def by_key(values: Iterable[str]) -> dict[str, list[str]]:
    grouped = defaultdict(list)
    for value in values:
        grouped[value.partition("/")[0]].append(value)
    return grouped


def differences(sent: Iterable[str], received: Iterable[str], may_repeat: bool) -> list[str]:
    """The first difference of each key. With `may_repeat`, only the first delivery of a value counts."""
    expected, actual = by_key(sent), by_key(dict.fromkeys(received) if may_repeat else received)
    found = []
    for key in sorted({*expected, *actual}):
        pairs = zip([*expected[key], "nothing"], [*actual[key], "nothing"])
        found += [f"expected {one}, but got {other}" for one, other in pairs if one != other][:1]
    return found
