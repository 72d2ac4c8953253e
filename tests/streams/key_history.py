"""The checker of reads by key. It compares what each read returned with what was known to be committed when the read began.

Offsets decide which record is newer, and not the counters in the values: a write that timed out can be stored after a later one.
"""

import bisect
import itertools
import math
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Literal, NamedTuple


class Record(NamedTuple):
    offset: int
    value: str


class Write(NamedTuple):
    """Its value is unique for its key. Without an offset, its outcome is unknown."""

    key: str
    value: str
    begin: float
    end: float = math.inf
    offset: int | None = None


class Read(NamedTuple):
    """The result of a successful call for one key. That of a get has one record or none."""

    kind: Literal["get", "forward", "backward"]
    key: str
    records: list[Record]
    begin: float
    end: float
    reader: str = ""


@dataclass
class KeyHistory:
    """Of one topic, without tombstones."""

    is_compacted: bool = False
    writes: list[Write] = field(default_factory=list)
    reads: list[Read] = field(default_factory=list)
    # The records of each key, as a consumer has read them at the end.
    final: dict[str, list[Record]] = field(default_factory=dict)


class _Key:
    def __init__(self, writes: list[Write], reads: list[Read], final: list[Record], is_compacted: bool) -> None:
        self.is_compacted = is_compacted
        self.writes = {write.value: write for write in writes}
        self.final = set(final)
        # A record is known to be committed once it has been acknowledged, or returned to any reader.
        self.committed = {Record(write.offset, write.value): write.end for write in writes if write.offset is not None}
        for read in reads:
            for record in read.records:
                self.committed[record] = min(read.end, self.committed.get(record, math.inf))
        self.by_time = sorted(self.committed, key=self.committed.__getitem__)
        self.newest = list(itertools.accumulate(self.by_time, max))

    def check_log(self) -> Iterator[str]:
        records = self.final.union(self.committed)
        if len({record.offset for record in records}) < len(records):
            yield "conflict: two values have the same offset"
        if len({record.value for record in records}) < len(records):
            yield "conflict: a value has two offsets"
        kept = [max(records)] if records and self.is_compacted else records
        if lost := sorted(set(kept) - self.final):
            yield f"lost: the final log lacks {lost[:3]}"

    def check_read(self, read: Read) -> Iterator[str]:
        for record in read.records:
            if record.value not in self.writes or self.writes[record.value].begin > read.end:
                yield f"not written: {record}"

        count = bisect.bisect_left(self.by_time, read.begin, key=self.committed.__getitem__)
        if read.kind != "get":
            yield from self._check_history(read, count)
        elif count and not read.records:
            yield f"no record: expected at least {self.newest[count - 1]}"
        elif count and read.records[0].offset < self.newest[count - 1].offset:
            yield f"stale: {read.records[0]}, expected at least {self.newest[count - 1]}"

    def _check_history(self, read: Read, count: int) -> Iterator[str]:
        if read.records != sorted(set(read.records), reverse=read.kind == "backward"):
            yield "order: records are repeated or out of order"
        required = self.by_time[:count]
        if self.is_compacted and count:
            # The cleaner may remove even the newest one, if another write replaces it before the read ends.
            newest = self.newest[count - 1]
            later = (record for record in self.final.union(self.committed) if record.offset > newest.offset)
            is_replaced = any(record.value in self.writes and self.writes[record.value].begin < read.end for record in later)
            required = [] if is_replaced else [newest]
        if missing := sorted(set(required) - set(read.records)):
            yield f"gap: {len(missing)} records are missing, such as {missing[-1]}"


def violations(history: KeyHistory) -> list[str]:
    """Each begins with its kind and a colon."""
    writes, reads = defaultdict(list), defaultdict(list)
    for write in history.writes:
        writes[write.key].append(write)
    for read in history.reads:
        reads[read.key].append(read)

    found = []
    for name in sorted({*writes, *reads}):
        key = _Key(writes[name], reads[name], history.final.get(name, []), history.is_compacted)
        found += [f"{problem} (key {name})" for problem in key.check_log()]
        for read in reads[name]:
            found += [f"{problem} ({read.kind} of {name} by {read.reader} at {read.begin:.3f})" for problem in key.check_read(read)]
    return found
