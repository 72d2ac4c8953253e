"""A compacted topic: a producer of keyed records and tombstones, and the check of what a consumer receives."""

import collections
import contextlib
import glob
import os
import random
import subprocess
import threading
import time
import zlib

from tests.testbed import PATIENCE, Broken

TOPIC = "compacted"
RECORD = r"%p\t%o\t%k\t%v\n"
PADDING = "y" * 900
HOT_KEYS = 20
# Small files, and cleaning as soon as possible.
SETTINGS = {"cleanup.policy": "compact", "segment.bytes": "1MiB", "segment.ms": "500", "min.cleanable.dirty.ratio": "0"}


class Violation(Broken):
    """A consumer has received something that compaction must not cause."""


def create(door, *options, **settings):
    """In the names of `settings`, underscores stand for dots."""
    settings = SETTINGS | {name.replace("_", "."): value for name, value in settings.items()}
    door.must("topic", "create", TOPIC, *options, *(f"--config={name}={value}" for name, value in settings.items()))


def files(broker, pattern, partition="*"):
    """Files below the directories of partitions. The ids of internal topics begin with zeros."""
    found = glob.glob(os.path.join(broker.data, "topics", "*", str(partition), pattern))
    return {path for path in found if "/topics/00000000-" not in path}


def read(door):
    """All records, as (partition, offset, key, value). A tombstone has an empty value."""
    lines = door.must("consume", TOPIC, "-o", "start", "-e", "-f", RECORD).decode(errors="replace").splitlines()
    fields = (line.split("\t", 3) for line in lines)
    return [(int(partition), int(offset), key, value) for partition, offset, key, value in fields]


class Table:
    """What each key must hold."""

    def __init__(self):
        # The value and the offset of the newest record that was acknowledged or read.
        self.newest = {}
        # The values that were sent after it.
        self.unacknowledged = collections.defaultdict(collections.deque)
        self.cold_keys, self.sent, self.acknowledged = [], 0, 0
        # At the last check: deleted keys without any record, and records of a key that has a newer one.
        self.expired, self.superseded = 0, 0

    def next_record(self, hot_share):
        """Most keys are written once or twice, so that no later record hides a loss."""
        self.sent += 1
        kind = "hot" if random.random() < hot_share else random.choice(("new", "new", "new", "update", "delete"))
        if kind == "new" or not self.cold_keys:
            self.cold_keys.append(key := f"cold{self.sent}")
        else:
            key = f"hot{random.randrange(HOT_KEYS)}" if kind == "hot" else random.choice(self.cold_keys)
        value = "" if kind == "delete" else signed(key, f"{self.sent}-{PADDING}")
        self.unacknowledged[key].append(value)
        return f"{key}\t{value}\n"

    def acknowledge(self, key, offset):
        self.newest[key] = (self.unacknowledged[key].popleft(), offset)
        self.acknowledged += 1

    def tombstones(self):
        """The deleted keys, except those whose tombstones were already gone at the last check."""
        return {key for key, (value, offset) in self.newest.copy().items() if not value and offset >= 0}

    def check(self, records):
        """Checks a read of the whole topic while no producer runs. Whatever was read must stay from then on."""
        found, positions = {}, {}
        for partition, offset, key, value in records:
            if offset <= positions.get(partition, -1):
                raise Violation(f"offset {offset} of partition {partition} follows offset {positions[partition]}")
            if key not in self.unacknowledged or (value and value != signed(key, value.rpartition("-")[0])):
                raise Violation(f"nobody wrote the record at offset {offset} of partition {partition}: {key} {value[:20]}")
            positions[partition], found[key] = offset, (value, offset)
        for key, later in self.unacknowledged.items():
            expected, expected_offset = self.newest.get(key, ("", -1))
            value, offset = found.get(key, ("", None))
            is_expected = value == expected and offset in (expected_offset, None)
            if not is_expected and not (value in later and (offset is None or offset > expected_offset)):
                problem = "has lost its newest value" if expected else "was deleted and is back"
                raise Violation(f"{key} {problem}: expected {expected[:20]!r} at {expected_offset}, found {value[:20]!r} at {offset}")
        self.expired = sum(key not in found for key in self.newest)
        self.superseded = len(records) - len(found)
        for key, later in self.unacknowledged.items():
            later.clear()
            if key in found or key in self.newest:
                self.newest[key] = found.get(key, ("", -1))


def signed(key, text):
    return f"{text}-{zlib.crc32(f'{key} {text}'.encode()):08x}"


class Producer:
    """`caudal produce`, which writes `count` records of a table. It pauses for `pause` seconds after every hundred."""

    def __init__(self, door, table, count, hot_share=0.4, pause=0):
        self.table, self.count = table, count
        command = ("produce", TOPIC, "-f", r"%k\t%v\n", "--tombstone", "--print", r"%k\t%o\n")
        self.child = door.caudal(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        feed = threading.Thread(target=self._feed, args=(hot_share, pause), daemon=True)
        self.errors = b""
        self.threads = [feed, *(threading.Thread(target=work, daemon=True) for work in (self._listen, self._read_errors))]
        for thread in self.threads:
            thread.start()

    def _feed(self, hot_share, pause):
        # The pipe breaks if the process is killed or fails; `finish` reports that.
        with contextlib.suppress(BrokenPipeError), self.child.stdin as stdin:
            for first in range(0, self.count, 100):
                stdin.write("".join(self.table.next_record(hot_share) for _ in range(min(100, self.count - first))).encode())
                stdin.flush()
                time.sleep(pause)

    def _listen(self):
        for line in self.child.stdout:
            if line.endswith(b"\n"):
                key, offset = line.decode().split()
                self.table.acknowledge(key, int(offset))

    def _read_errors(self):
        self.errors = self.child.stderr.read()

    def finish(self):
        if code := self._wait():
            raise Broken(f"the producer of {TOPIC} exited with {code}: {self.errors.decode(errors='replace')}")

    def kill(self):
        self.child.kill()
        self._wait()

    def _wait(self):
        code = self.child.wait(2 * PATIENCE)
        for thread in self.threads:
            thread.join()
        return code
