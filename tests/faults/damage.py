"""Ruins files on one disk of three under load: every reader still gets every record, once and right, and the disk is made
whole again.

usage: python3 -m tests.faults.damage CAUDAL CHECK_HISTORY [TRIALS] [SEED] [FIRST]

With the SEED of an earlier run and the number at which it ended as FIRST it goes on there. What was found is summed up after every
60 trials, and when it is ended.

A trial damages one file of a broker that runs, was stopped, or was killed: bits flip, a range becomes zeros or noise, the file is
cut short, deleted, loses its header, or changes names with another. Most trials hit a segment with records. The others hit an
index, the meta log, the journal, the identity, or a log of the cluster's own. Then that broker is made to lead, a consumer reads everything,
alone or in a group, and the broker must say that nothing is damaged any more. A scrub looks for what the consumer did not meet.
Producers write, and a consumer follows, through all of it. Needs no root.

Then as many trials hit the clean files of a compacted topic. A consumer must receive exactly the same records as before, the broker
must replace what was damaged, and a scrub must leave no damage.
"""

import contextlib
import glob
import os
import random
import shutil
import statistics
import sys
import tempfile
import time
import zlib

from tests.testbed import PATIENCE, Broken, in_folder, lifeline
from tests.faults import clients, keyed, seeded
from tests.faults.clients import finish

PARTITIONS = 4
SEGMENT = 1 << 20
SETTINGS = ("-c", f"segment.bytes={SEGMENT}", "-c", "max.message.bytes=65536")
# So many trials are made on one cluster: the next one begins with little to read again.
TRIALS_OF_A_CLUSTER = 60
HEADER = 4096
STATES = ("runs", "runs", "stopped", "killed")
# Files that are no segments with records. The ids of the cluster's own topics begin with zeros.
OTHER_FILES = ("meta.*", "journal.?", "identity*", "topics/*/*/*/*.idx", "topics/00000000-*/*/*/*.log", "topics/00000000-*/0/*/*.log")


def unusable():
    """Why it cannot be done here: that is never so."""
    return None


def segments(broker, partition):
    """The segment files of a partition on a broker's disk that hold something, the newest last."""
    found = []
    for folder, _, names in os.walk(os.path.join(broker.data, "topics")):
        if os.path.basename(os.path.dirname(folder)) == str(partition):
            paths = [os.path.join(folder, name) for name in names if name.endswith(".log")]
            found += [path for path in paths if holds_records(path)]
    return sorted(found)


def holds_records(path):
    with open(path, "rb") as file:
        file.seek(HEADER)
        return b"-xxxxxxxxxx-" in file.read(1 << 16)


def written_position(path):
    """Any position before the zeros at the end of a file."""
    with open(path, "rb") as file:
        return random.randrange(len(file.read().rstrip(b"\0")) or 1)


def change(path, make):
    """Changes a range of a file in place, as a disk would."""
    at = written_position(path)
    with open(path, "r+b", buffering=0) as file:
        file.seek(at)
        before = file.read(random.choice((1, 1, 600, 5000, 70_000)))
        file.seek(at)
        file.write(make(before))


def flip(path):
    for _ in range(random.choice((1, 1, 4))):
        change(path, lambda before: bytes([before[0] ^ 1 << random.randrange(8)]) if before else before)


def zeros(path):
    change(path, lambda before: bytes(len(before)))


def noise(path):
    change(path, lambda before: random.randbytes(len(before)))


def cut(path):
    os.truncate(path, written_position(path))


def header(path):
    with open(path, "r+b", buffering=0) as file:
        file.write(random.randbytes(random.choice((1, 60, HEADER))))


def swap(path, pattern="*.log"):
    """Exchanges the names of a segment and another one of its log."""
    others = sorted(set(glob.glob(os.path.join(os.path.dirname(path), pattern))) - {path})
    other, between = random.choice(others), f"{path}.between"
    for old, new in ((path, between), (other, path), (between, other)):
        os.rename(old, new)


KINDS = (flip, flip, zeros, noise, cut, header, os.remove)


def ruin_other(broker):
    """Something happens to a file that is no segment with records. What it was."""
    found = [sorted(glob.glob(os.path.join(broker.data, pattern))) for pattern in OTHER_FILES]
    path, kind = random.choice(random.choice([paths for paths in found if paths])), random.choice(KINDS)
    kind(path)
    return f"{os.path.relpath(path, broker.data)} {kind.__name__}"


def ruin(broker, partition, trial):
    """Something happens to a segment, also to the one that a running broker writes to. What it was. The kinds take turns."""
    kinds = (*KINDS, swap)
    path, kind = random.choice(segments(broker, partition)), kinds[trial % len(kinds)]
    kind(path)
    if random.random() < 0.3:
        # Without its index a start reads the segment.
        index = path.removesuffix("log") + "idx"
        if os.path.exists(index):
            os.remove(index)
    return f"{partition}/{os.path.basename(path)} {kind.__name__}"


def fill(cluster, history):
    """Several segments for each partition, quickly. How many records each has."""
    producers = [clients.Producer(cluster, history, [partition], 20_000, "10s", records=10_000) for partition in range(PARTITIONS)]
    if any(producer.wait() for producer in producers):
        raise Broken("the first records were not taken")
    cluster.wait_until_well()
    return [producer.acked for producer in producers]


def lead(cluster, broker, partition, topic=clients.TOPIC):
    until = time.monotonic() + PATIENCE
    while cluster.leader(topic, partition) is not broker:
        cluster.run("cluster", "transfer-leader", f"{topic}:{partition}", "--to", str(broker.node))
        if time.monotonic() > until:
            raise Broken(f"node {broker.node} does not come to lead {partition}:\n{cluster.tail()}")
        time.sleep(0.05)


class Found:
    """What readers got that they should not have, and how long it took until a disk was whole again."""

    def __init__(self):
        self.wrong, self.missing, self.twice, self.seconds = 0, 0, 0, []

    def __str__(self):
        seconds = sorted(self.seconds) or [0]
        return (
            f"records wrong {self.wrong}, missing {self.missing}, given twice {self.twice}; "
            f"whole again after {statistics.median(seconds):.1f} s, at most {seconds[-1]:.1f} s"
        )

    def ok(self):
        return self.wrong + self.missing + self.twice == 0

    def read(self, cluster, ends, group):
        """Reads partitions from their beginning to their end. `ends` has the number of acknowledged records of each."""
        where = ("-g", group) if group else sum((("-p", str(partition)) for partition in ends), ())
        out = cluster.must("consume", clients.TOPIC, *where, "-o", "start", "-e", "-f", clients.RECORD)
        following = {}
        for line in out.splitlines():
            partition, offset, value = line.split(b"\t")
            text, checksum = value.rsplit(b"-", 1)
            self.wrong += int(checksum, 16) != zlib.crc32(text)
            expected = following.get(partition, 0)
            self.twice += int(offset) < expected
            self.missing += max(int(offset) - expected, 0)
            following[partition] = max(int(offset) + 1, expected)
        self.missing += sum(max(end - following.get(b"%d" % partition, 0), 0) for partition, end in ends.items())


def wait_until_whole(broker):
    """Until the broker knows of no damage."""
    until = time.monotonic() + PATIENCE
    while True:
        partitions = broker.json("topic", "describe", clients.TOPIC)["topics"][0]["partitions"]
        damaged = {one["partition"]: one["damaged"] for one in partitions if one["damaged"]}
        if not damaged:
            return
        if time.monotonic() > until:
            raise Broken(f"node {broker.node} stays damaged: {damaged}\n{broker.tail()}")
        time.sleep(0.05)


def trials(cluster, producers, filled, number, found):
    """One broker's disk is ruined in some places; how many."""
    broker, state = random.choice(cluster.brokers), random.choice(STATES)
    partitions = random.sample(range(PARTITIONS), random.randint(1, PARTITIONS))
    if state == "stopped":
        broker.process.terminate()
        broker.wait_for_the_end()
    elif state == "killed":
        broker.kill()
    done = [ruin(broker, partition, trial) for trial, partition in enumerate(partitions, number)]
    if random.random() < 0.3:
        done.append(ruin_other(broker))
        # Only a start reads most of these files, and the next trials must not meet two damaged disks.
        broker.close()
    print(f"{number}: node {broker.node} {state}: {', '.join(done)}", flush=True)
    if state != "runs" or len(done) > len(partitions):
        cluster.start([broker])
        cluster.wait_until_well()
    for partition in partitions:
        lead(cluster, broker, partition)
    begun = time.monotonic()
    group = f"readers-{number}" if random.random() < 0.3 else None
    found.read(cluster, {partition: filled[partition] + producers[partition].acked for partition in partitions}, group)
    if not found.ok():
        raise Broken(f"after {', '.join(done)} on node {broker.node}: {found}\n{cluster.tail()}")
    wait_until_whole(broker)
    took = time.monotonic() - begun
    found.seconds.append(took)
    # A file that is gone can still be read by who has it open: the next start could not.
    cluster.must("cluster", "scrub")
    clients.wait_for_more_acks(cluster, producers, 5)
    print(f"{number}: read and whole after {took:.1f} s", flush=True)
    return len(done)


def run(cluster, history, numbers, seed, found):
    """Makes the trials of these numbers, and perhaps a few more; the number of the next one."""
    cluster.start()
    clients.create_topic(cluster, PARTITIONS, *SETTINGS)
    filled = fill(cluster, history)
    reader, producers = clients.Reader(cluster), clients.load(cluster, history, PARTITIONS, per_second=100)
    try:
        number = numbers.start
        while number < numbers.stop:
            random.seed(f"{seed} {number}")
            number += trials(cluster, producers, filled, number, found)
        finish(cluster, producers, [reader], history)
    finally:
        reader.close()
        for producer in producers:
            producer.kill()
    return number


def contents(path):
    with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
        return file.read()


def swap_clean(path):
    """Exchanges the names of a clean file and another one of its partition."""
    swap(path, "*.clean")


def foreign(path):
    """Replaces a clean file with one of another partition, if possible with one of the same number."""
    home = os.path.dirname(path)
    others = [other for other in sorted(glob.glob(f"{os.path.dirname(home)}/*/*.clean")) if os.path.dirname(other) != home]
    namesakes = [other for other in others if os.path.basename(other) == os.path.basename(path)]
    shutil.copyfile(random.choice(namesakes or others), path)


# `foreign` is the first of a broker's four, so that the file which it copies is still there and intact.
CLEAN_KINDS = (foreign, flip, cut, os.remove, swap_clean, zeros, noise, header)


def fill_compacted(cluster):
    """Returns the records of a topic that every replica has only in clean files, several for each partition."""
    table = keyed.Table()
    # With larger batches, clean files are larger too, and one could hold a whole partition.
    keyed.create(cluster, "-p", str(PARTITIONS), "-r", "3", max_message_bytes="128KiB")
    keyed.Producer(cluster, table, 3000 * PARTITIONS, hot_share=0.1).finish()

    def has_dirty_segments(broker):
        return any(keyed.PADDING.encode() in (contents(path) or b"") for path in keyed.files(broker, "*/*.log"))

    cluster.wait_until("all segments are cleaned and removed", lambda: not any(map(has_dirty_segments, cluster.brokers)), 0.3)
    records = keyed.read(cluster)
    table.check(records)
    if table.superseded:
        raise Broken(f"{table.superseded} superseded records remain after cleaning")
    # This also waits for the removal of replaced clean files.
    cluster.must("cluster", "scrub")
    counts = [len(keyed.files(broker, "*.clean", partition)) for broker in cluster.brokers for partition in range(PARTITIONS)]
    if min(counts) < 2:
        raise Broken(f"the trials need at least two clean files in each replica, but found {counts}")
    return sorted(records)


def read_from(cluster, broker, records, what):
    for partition in range(PARTITIONS):
        lead(cluster, broker, partition, keyed.TOPIC)
    if sorted(keyed.read(cluster)) != records:
        raise Broken(f"a consumer received other records after {what}\n{cluster.tail()}")


def clean_trials(cluster, broker, records, number):
    """Damages a clean file of each partition on one broker."""
    state = random.choice(STATES)
    if state != "runs":
        (broker.stop if state == "stopped" else broker.kill)()
    before, done = keyed.files(broker, "*.clean"), {}
    for partition in range(PARTITIONS):
        path, kind = random.choice(sorted(keyed.files(broker, "*.clean", partition))), CLEAN_KINDS[(number + partition) % len(CLEAN_KINDS)]
        intact = contents(path)
        # Zeros may hit zeros.
        while contents(path) == intact:
            kind(path)
        done[partition] = kind
    what = f"node {broker.node} {state}: clean files: {', '.join(kind.__name__ for kind in done.values())}"
    print(f"{number}: {what}", flush=True)
    if state != "runs":
        cluster.start([broker])
    read_from(cluster, broker, records, what)
    cluster.wait_until("a scrub leaves no damage", lambda: cluster.run("cluster", "scrub")[0] == 0)
    # The names of a partition's files mean nothing to a broker that starts.
    damaged = [partition for partition, kind in done.items() if kind is not swap_clean]
    broker.wait_until("each damage has led to a new file", lambda: all(keyed.files(broker, "*.clean", at) - before for at in damaged))
    # A leader that finds damage may hand over, so the first read need not have come from this broker.
    read_from(cluster, broker, records, f"the repair of {what}")


def run_compacted(binary, numbers, seed):
    """Each replica is damaged once, so that no trial hits a file that is being replaced."""
    with tempfile.TemporaryDirectory(prefix="caudal-damage-") as directory:
        cluster = in_folder(binary, directory, 3)
        try:
            cluster.start()
            random.seed(f"{seed} clean {numbers.start}")
            records = fill_compacted(cluster)
            for broker, number in zip(cluster.brokers, numbers[::PARTITIONS]):
                clean_trials(cluster, broker, records, number - number % PARTITIONS)
        finally:
            cluster.close()


def main():
    binary, checker, count, seed = seeded.arguments(30)
    first = int(sys.argv[5]) if len(sys.argv) > 5 else 0
    number, found = first, Found()
    try:
        while number < first + count:
            folder = tempfile.mkdtemp(prefix="caudal-damage-")
            history, cluster = clients.History(os.path.join(folder, "history")), in_folder(binary, folder, 3)
            try:
                numbers = range(number, min(number + TRIALS_OF_A_CLUSTER, first + count))
                ended = run(cluster, history, numbers, seed, found)
                cluster.close()
                code, said = history.check(checker)
            finally:
                cluster.close()
                shutil.rmtree(folder, ignore_errors=True)
            print(said)
            if code != 0:
                sys.exit(f"FAILED: the brokers broke their word (seed {seed})")
            for start in numbers[:: 3 * PARTITIONS]:
                run_compacted(binary, range(start, min(start + 3 * PARTITIONS, numbers.stop)), seed)
            number = ended
            print(f"trials {first} to {number - 1}: {found}", flush=True)
    finally:
        print(f"damage: {number - first} trials done; to go on: SEED {seed}, FIRST {number}", flush=True)


if __name__ == "__main__":
    lifeline.main(main)
