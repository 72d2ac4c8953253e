"""Producers that load a broker, a reader, and the history of what they saw.

The history is the format of `tests/harness/history_text.rs`; the binary `check-history` checks it.
"""

import itertools
import math
import random
import signal
import subprocess
import threading
import time
import zlib

from tests.testbed import PATIENCE, Broken

TOPIC = "faults"
RECORD = r"%p\t%o\t%v\n"
SILENCE = 0.05  # seconds without an acknowledgement that are written down

# Starts a process whose syncs do nothing and say that they did: the kernel skips the call and returns 0. With -D the
# tracer stands aside, so that the process started is the broker itself.
_SYNCS = "fsync,fdatasync,syncfs,sync_file_range,msync"
WITHOUT_SYNC = ["strace", "-D", "-f", "--seccomp-bpf", "-qq", "-o", "/dev/null"]
WITHOUT_SYNC += ["-e", f"trace={_SYNCS}", "-e", f"inject={_SYNCS}:retval=0"]


class History:
    def __init__(self, path):
        self.path, self.lock, self.file = path, threading.Lock(), open(path, "wb")
        self.acks = 0

    def add(self, lines):
        with self.lock:
            self.file.write(lines)

    def has_acks(self):
        self.file.flush()
        with open(self.path, "rb") as file:
            return any(line.startswith(b"ack\t") for line in file)

    def check(self, binary):
        """The exit code of check-history, and what it says."""
        self.file.flush()
        done = subprocess.run([binary, self.path], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
        return done.returncode, done.stdout.strip()

    def losses(self, binary):
        """Whether an acknowledged record was lost, and what check-history says."""
        code, said = self.check(binary)
        return code == 1 and "Lost {" in said, said


class Producer:
    """`caudal produce`, fed with values that tell themselves apart and carry their own checksum, each for one of its
    partitions."""

    numbers = itertools.count(1)
    PADDINGS = (0, 10, 100, 100, 1000)

    def __init__(self, broker, history, partitions, per_second, timeout, options=(), records=math.inf):
        self.number, self.history, self.partitions, self.per_second = next(Producer.numbers), history, partitions, per_second
        self.acked, self.stopping, self.records_max = 0, False, records
        # The values that were sent, but not yet acknowledged.
        self.pending = set()
        # Between which moments nothing was acknowledged, where that took long.
        self.silences, self.heard = [], time.monotonic()
        pipes = dict(stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.child = self.spawn(broker, timeout, options, **pipes)
        self.threads = [threading.Thread(target=work, daemon=True) for work in (self._feed, self._listen, self._hear)]
        self.errors = ""
        for thread in self.threads:
            thread.start()

    def spawn(self, broker, timeout, options, **more):
        form = ("-f", r"%p\t%v\n", "--print", RECORD)
        return broker.caudal("--timeout", timeout, "produce", TOPIC, *form, *options, **more)

    def _record(self, place):
        """A partition and a value."""
        partition, pad = random.choice(self.partitions), "x" * random.choice(self.PADDINGS)
        text = f"{self.number}-{partition}-{place}-{pad}"
        return f"{partition}\t{text}-{zlib.crc32(text.encode()):08x}\n"

    def _feed(self):
        place, step = 0, max(0.01, 1 / self.per_second)
        try:
            while not self.stopping and place < self.records_max:
                records = [self._record(place + n) for n in range(max(1, int(self.per_second * step)))]
                place += len(records)
                self.pending.update(record.split()[-1].encode() for record in records)
                self.history.add("".join(f"send\t{self.number}\t{record}" for record in records).encode())
                self.child.stdin.write("".join(records).encode())
                self.child.stdin.flush()
                time.sleep(step)
            self.child.stdin.close()
        except (BrokenPipeError, ValueError):
            pass  # it was killed, or gave up; its exit code says which

    def _listen(self):
        for line in self.child.stdout:
            if line.endswith(b"\n"):  # a killed process may leave half a line
                self.history.add(b"ack\t" + line)
                self.acked += 1
                self.pending.discard(line.split()[-1])
                now = time.monotonic()
                if now - self.heard > SILENCE:
                    self.silences.append((self.heard, now))
                self.heard = now

    def _hear(self):
        self.errors = self.child.stderr.read().decode(errors="replace")

    def longest_silence(self, begin, end):
        """The longest time without an acknowledgement that began or ended between two moments, in seconds."""
        silences = [*self.silences, (self.heard, end)]
        return max((until - since for since, until in silences if until > begin and since < end), default=0)

    def kill(self):
        self.stopping = True
        self.child.kill()
        return self.wait()

    def finish(self):
        """Ends its input, and waits until everything is acknowledged or given up."""
        self.stopping = True
        return self.wait()

    def wait(self):
        code = self.child.wait(PATIENCE * 3)
        for thread in self.threads:
            thread.join()
        return code


def create_topic(cluster, partitions, *options):
    cluster.must("topic", "create", TOPIC, "-p", str(partitions), "-r", "3", *options)


def load(broker, history, partitions, per_second=2000, timeout="10s", options=()):
    """A producer for each partition."""
    return [Producer(broker, history, [partition], per_second, timeout, options) for partition in range(partitions)]


def wide_load(broker, history, partitions, per_second=2000):
    """Three producers. Two have one partition each, whose segments fill up; the third writes small batches to all others."""
    return [Producer(broker, history, some, per_second, "10s") for some in ([0], [1], range(2, partitions))]


def wait_for_acks(broker, producers, each):
    """Until every producer has so many acknowledgements: a fault before that would have no effect."""
    until = time.monotonic() + PATIENCE
    while any(producer.acked < each for producer in producers):
        ended = [p for p in producers if p.child.poll() is not None]
        if ended or broker.ended() or time.monotonic() > until:
            acked = [producer.acked for producer in producers]
            codes = [producer.child.poll() for producer in producers]
            raise Broken(f"acknowledged {acked}, not {each} each; producers ended with {codes}:\n{broker.tail()}")
        time.sleep(0.01)


def wait_for_more_acks(broker, producers, more):
    """Until every producer has so many acknowledgements more than it has."""
    before = [producer.acked for producer in producers]
    until = time.monotonic() + PATIENCE
    while any(producer.acked < acked + more for producer, acked in zip(producers, before)):
        ended = [producer.child.poll() for producer in producers if producer.child.poll() is not None]
        if ended or time.monotonic() > until:
            now = [producer.acked for producer in producers]
            errors = "".join(producer.errors for producer in producers)
            raise Broken(f"acknowledged {before}, then {now}; ended with {ended}: {errors}\n{broker.tail()}")
        time.sleep(0.01)


def scan(broker, history):
    """Reads everything back."""
    lines = read_all(broker)
    history.add(as_scan(lines))
    return len(lines)


def read_all(broker):
    out = broker.must("consume", TOPIC, "-o", "start", "-e", "-f", RECORD)
    lines = out.split(b"\n")
    if lines.pop() != b"":
        raise Broken("consume ended within a line")
    return lines


def as_scan(lines):
    return b"scan\n" + b"".join(b"read\t" + line + b"\n" for line in lines) + b"end\n"


def finish(cluster, producers, readers, history):
    """Ends a run: everything is acknowledged, read once more, and the brokers stop in order."""
    codes = [producer.finish() for producer in producers]
    if any(codes):
        raise Broken(f"producers ended with {codes}: {''.join(p.errors for p in producers)}")
    lines = read_all(cluster)
    for reader in readers:
        reader.finish(history, len(lines))
    history.add(as_scan(lines))
    cluster.stop()


class Reader:
    """`caudal consume`, which follows the topic through everything that happens."""

    def __init__(self, broker):
        self.lines = []
        command = ("consume", TOPIC, "-o", "start", "-f", RECORD)
        self.child = broker.caudal(*command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        self.thread = threading.Thread(target=self._listen, daemon=True)
        self.thread.start()

    def _listen(self):
        for line in self.child.stdout:
            if line.endswith(b"\n"):
                self.lines.append(line[:-1])

    def finish(self, history, count):
        """Waits until it has read so many records, ends it, and writes them down."""
        until = time.monotonic() + PATIENCE
        while len(self.lines) < count and self.child.poll() is None and time.monotonic() < until:
            time.sleep(0.01)
        code = self.close()
        if len(self.lines) < count or code != -signal.SIGKILL:
            raise Broken(f"a reader that followed saw {len(self.lines)} of {count} records and ended with {code}")
        history.add(as_scan(self.lines))

    def close(self):
        """The exit code."""
        if self.child.poll() is None:
            self.child.kill()
        code = self.child.wait()
        self.thread.join()
        return code
