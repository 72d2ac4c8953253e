"""The way of each traced record from its due time to its consumer, from the notes of `trace_shim.c`."""

import struct
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from tests.testbed import Broken

from .trace_threads import IDLE, SYNC, Timeline

SENT, RECEIVED, DURABLE, SYNC_BEGAN, SYNC_ENDED, SCHEDULE_BEGAN = range(1, 7)
NOTE = struct.Struct("=dQQIII4x")

PRODUCER, REPLICATION, ROUND, COMMIT, CONSUMER = STAGES = ("producer", "replication", "round", "commit", "consumer")


class Note(NamedTuple):
    time: float
    sequence: int
    due_ns: int
    process: int
    thread: int
    kind: int


class Step(NamedTuple):
    stage: str
    start: float
    end: float
    # The threads that the record waits for, the later ones on its way first.
    threads: Sequence[int]


class Record(NamedTuple):
    due: float
    latency: float
    # Empty if a note is missing: a read may end within the record, and a write may bypass the journal.
    steps: Sequence[Step]


def read_notes(path: Path) -> list[Note]:
    """In the order of their times."""
    with path.open("rb") as file:
        (count,) = struct.unpack_from("=Q", file.read(NOTE.size))
        content = file.read(count * NOTE.size)
    if len(content) < count * NOTE.size:
        raise Broken("the file of notes was too small")
    return sorted(map(Note._make, NOTE.iter_unpack(content)))


def syncs(notes: Sequence[Note]) -> dict[int, Timeline]:
    """When each thread was in a sync."""
    timelines: dict[int, Timeline] = defaultdict(Timeline)
    for note in notes:
        if note.kind in (SYNC_BEGAN, SYNC_ENDED):
            timelines[note.thread].change(note.time, SYNC if note.kind == SYNC_BEGAN else IDLE)
    return timelines


def records(notes: Sequence[Note], first_second: float, last_second: float) -> list[Record]:
    """The records that were due in this part of the schedule."""
    origin = next((note for note in notes if note.kind == SCHEDULE_BEGAN), None)
    if not origin:
        raise Broken("the client has left no notes: it must be linked dynamically")

    by_sequence: dict[int, list[Note]] = defaultdict(list)
    for note in notes:
        if note.kind in (SENT, RECEIVED, DURABLE) and first_second <= note.due_ns / 1e9 < last_second:
            by_sequence[note.sequence].append(note)

    found = []
    for own in by_sequence.values():
        due = origin.time + own[0].due_ns / 1e9
        if way := until_delivery(own, origin.process):
            found.append(Record(due, way[-1].time - due, steps(due, way)))
    return found


def until_delivery(notes: list[Note], client: int) -> list[Note]:
    """A record's notes up to its arrival at the client; none if that was not seen."""
    arrivals = (place for place, note in enumerate(notes, 1) if (note.kind, note.process) == (RECEIVED, client))
    return notes[: next(arrivals, 0)]


def steps(due: float, notes: Sequence[Note]) -> list[Step]:
    """Follows a record through the replica that completed its quorum."""

    def find(kind: int, process: int) -> list[Note]:
        return [note for note in notes if (note.kind, note.process) == (kind, process)]

    sent, arrived, delivered = notes[0], notes[min(1, len(notes) - 1)], notes[-1]
    durable = [note for note in notes if note.kind == DURABLE]
    leader_sends = find(SENT, arrived.process)
    if (sent.kind, sent.process, arrived.kind) != (SENT, delivered.process, RECEIVED) or len(durable) < 2 or not leader_sends:
        return []

    # The leader sends to its followers before the quorum is complete, and to the consumer afterwards.
    synced, forwarded, served = durable[1], leader_sends[0], leader_sends[-1]
    copies = find(RECEIVED, synced.process)
    if not copies or not forwarded.time < synced.time < served.time:
        return []

    # The thread that forwards is the partition's shard, which need not be the one that has the client's connection.
    copy = copies[0]
    shard = forwarded.thread if copy is arrived else copy.thread
    way = [
        Step(PRODUCER, due, sent.time, [sent.thread]),
        Step(REPLICATION, sent.time, arrived.time, [arrived.thread, sent.thread]),
    ]
    if copy is not arrived:
        way.append(Step(REPLICATION, arrived.time, forwarded.time, [forwarded.thread, arrived.thread]))
        way.append(Step(REPLICATION, forwarded.time, copy.time, [copy.thread, forwarded.thread]))
    return [
        *way,
        Step(ROUND, copy.time, synced.time, [synced.thread, shard, copy.thread]),
        Step(COMMIT, synced.time, served.time, [served.thread, forwarded.thread, shard, synced.thread]),
        Step(CONSUMER, served.time, delivered.time, [delivered.thread, served.thread]),
    ]
