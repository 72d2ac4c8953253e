"""The checker of ids and conditions. Every write was retried until its outcome was known, so the receipts determine the log.

A record's name is its id. Each violation begins with its kind and a colon.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple


class Record(NamedTuple):
    name: str
    partition: int
    offset: int


class Receipt(NamedTuple):
    """`begin` is the time of the call's first attempt."""

    record: Record
    is_duplicate: bool
    begin: float
    end: float


@dataclass
class IdHistory:
    """Of one topic."""

    receipts: list[Receipt] = field(default_factory=list)
    # The names of the writes that were rejected with a conflict.
    conflicts: set[str] = field(default_factory=set)
    # As a consumer has read them at the end.
    final: list[Record] = field(default_factory=list)
    # For a counter, the count in each of those records.
    counts: list[int] = field(default_factory=list)


def _check_log(history: IdHistory) -> Iterator[str]:
    stored = Counter(record.name for record in history.final)
    acknowledged = {receipt.record.name for receipt in history.receipts}
    yield from (f"twice: {name} has {count} records" for name, count in stored.items() if count > 1)
    yield from (f"lost: {name} has a receipt, but no record" for name in acknowledged - stored.keys())
    yield from (f"no receipt: {name} has a record" for name in stored.keys() - acknowledged - history.conflicts)
    yield from (f"false conflict: {name} has a record" for name in history.conflicts & stored.keys())

    for previous, count, record in zip([0, *history.counts], history.counts, history.final):
        if count != previous + 1:
            yield f"lost update: {record} has the count {count} after {previous}"


def _check_receipts(history: IdHistory) -> Iterator[str]:
    final = set(history.final)
    by_name = defaultdict(list)
    for receipt in history.receipts:
        by_name[receipt.record.name].append(receipt)
        if receipt.record not in final:
            yield f"wrong position: the log has no {receipt.record}"

    # All of a record's receipts may be duplicates, because the first response can be lost.
    for name, receipts in by_name.items():
        originals = [receipt for receipt in receipts if not receipt.is_duplicate]
        if len(originals) > 1 or any(original.begin > receipt.end for original in originals for receipt in receipts):
            yield f"not marked: a repeat of {name} was not reported as a duplicate"


def violations(history: IdHistory) -> list[str]:
    return [*_check_log(history), *_check_receipts(history)]
