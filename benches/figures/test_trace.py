"""Tests how `trace` divides a record's latency, with made-up notes and events: `python3 -m benches.figures.test_trace`."""

import unittest

from benches.figures.measurements import trace, trace_paths
from benches.figures.measurements.trace_paths import DURABLE, RECEIVED, SCHEDULE_BEGAN, SENT, SYNC_BEGAN, SYNC_ENDED, Note
from benches.figures.measurements.trace_threads import Threads
from tests.testbed import Broken

# A thread's process is its tens digit.
PRODUCER, CONSUMER, LEADER, LEADER_DISK, FOLLOWER, FOLLOWER_DISK, LATE, LATE_DISK = 10, 11, 20, 21, 30, 31, 40, 41

# The millisecond, the thread, and the kind of each note.
NOTES = [
    (0, PRODUCER, SCHEDULE_BEGAN),
    (2, PRODUCER, SENT),
    (3, LEADER, RECEIVED),
    (4, LEADER, SENT),
    (5, LATE, RECEIVED),
    (6, LEADER_DISK, DURABLE),
    (7, FOLLOWER, RECEIVED),
    (8, FOLLOWER_DISK, SYNC_BEGAN),
    (13, FOLLOWER_DISK, SYNC_ENDED),
    (13, FOLLOWER_DISK, DURABLE),
    (14, LATE_DISK, DURABLE),
    (15, LEADER, SENT),
    (16, CONSUMER, RECEIVED),
]


def event(millisecond: int, thread: int, text: str) -> str:
    return f"  {thread} {1 + millisecond / 1000:.9f}: {text}"


def notes(rows: list[tuple[int, int, int]]) -> list[Note]:
    return [Note(1 + millisecond / 1000, 0, 0, thread // 10, thread, kind) for millisecond, thread, kind in rows]


class Breakdown(unittest.TestCase):
    def test_a_record_is_followed_through_the_replica_that_completes_its_quorum(self) -> None:
        events = [
            event(1, PRODUCER, "PERF_RECORD_SWITCH IN"),
            event(2, PRODUCER, "PERF_RECORD_SWITCH OUT preempt"),
            event(3, LEADER, "PERF_RECORD_SWITCH IN"),
            event(4, LEADER, f"comm=shard-0 pid={FOLLOWER} prio=120"),
            event(4, LEADER, "comm=kworker/1:1H pid=99 prio=100"),
            event(7, FOLLOWER, "PERF_RECORD_SWITCH IN"),
            event(11, LEADER, f"comm=disk pid={FOLLOWER_DISK} prio=120"),
            event(13, FOLLOWER_DISK, "PERF_RECORD_SWITCH IN"),
            event(15, LEADER, "PERF_RECORD_SWITCH OUT"),
        ]
        threads = Threads(events, trace_paths.syncs(notes(NOTES)))

        result = trace.breakdown(trace_paths.records(notes(NOTES), 0, 1), threads)

        states = {"running": 5, "waiting for a core": 6, "waiting for a sync": 3, "idle": 2}
        stages = {"producer": 2, "replication": 5, "round": 6, "commit": 2, "consumer": 1}
        self.assertEqual(result["ms"], {"total": 16, **states, **stages})
        self.assertEqual(result["threads"], {"running": round(25 / 16, 2), "waiting for a core": round(19 / 16, 2)})

    def test_a_record_with_a_missing_note_keeps_its_latency_and_has_no_steps(self) -> None:
        (record,) = trace_paths.records(notes([row for row in NOTES if row[1] != FOLLOWER]), 0, 1)

        self.assertAlmostEqual(record.latency, 0.016)
        self.assertEqual(record.steps, [])

    def test_lost_events_are_an_error(self) -> None:
        with self.assertRaises(Broken):
            Threads([event(1, LEADER, "PERF_RECORD_LOST lost 7")], {})


if __name__ == "__main__":
    unittest.main()
