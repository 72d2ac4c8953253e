"""Fills a broker's disk: writes are refused with DISK_FULL, reads go on, and it recovers when there is room.

usage: python3 -m tests.faults.disk_full CAUDAL CHECK_HISTORY [ext4|xfs|btrfs]...

Without names of file systems it uses ext4 and XFS.
A producer tries for its delivery timeout before it gives up: here for some seconds.
The disk is filled twice: by the broker's own records beside a filler file, and, after a power cut, before the journal
is replayed. The broker says that it is full, and makes room by deletion and retention. btrfs is filled while a snapshot
shares all blocks, so that nothing can be written in its place. XFS is filled while a copy shares the blocks, and
then frozen. On another ext4 a compacted topic fills the disk, and cleaning frees it. In the end every acknowledged record must be there.
"""

import contextlib
import errno
import os
import shutil
import sys
import tempfile
import time
import urllib.error
import urllib.request

from tests.testbed import PATIENCE, Broken, Broker, lifeline, wait_until
from tests.faults import clients, image, journal, keyed

PARTITIONS, MANY_PARTITIONS = 3, 32
IMAGE, LEFT, COMPACTED_LEFT = 512, 24, 12  # MiB
DELIVERY_TIMEOUT = "15s"


def fill(disk, leave):
    """Takes all room but so many MiB. The name of the file that takes it."""
    path = os.path.join(disk.mount, "filler")
    with open(path, "ab") as filler:
        # Room that is freed or promised meanwhile, and the file's own blocks, make the number a guess: step by step.
        while True:
            room = os.statvfs(disk.mount)
            size = min(16 << 20, room.f_bavail * room.f_frsize - (leave << 20))
            if size < 1 << 20:
                return path
            try:
                os.posix_fallocate(filler.fileno(), os.fstat(filler.fileno()).st_size, size)
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
                return path


def fill_last_blocks(filler):
    with open(filler, "ab", buffering=0) as rest, contextlib.suppress(OSError):
        while True:
            rest.write(bytes(4096))


def alive(broker):
    if broker.process.poll() is not None:
        raise Broken(f"the broker ended with {broker.process.returncode}:\n{broker.tail()}")


def write_until_full(broker, history, meanwhile=lambda: None, reasons=("space on the disk",)):
    soon = ("--delivery-timeout", DELIVERY_TIMEOUT)
    producers = clients.load(broker, history, PARTITIONS, per_second=5_000, options=soon)
    clients.wait_for_acks(broker, producers, 100)
    meanwhile()
    codes = [producer.wait() for producer in producers]
    alive(broker)
    if not all(codes) or not all(producer.acked for producer in producers):
        raise Broken(f"producers on a full disk ended with {codes}")
    for producer in producers:
        if not any(reason in producer.errors for reason in reasons):
            raise Broken(f"a producer was not told why: {producer.errors}")
    print(f"full after {sum(p.acked for p in producers)} records: {producers[0].errors.strip().splitlines()[-1]}")
    print(f"reads go on: {clients.scan(broker, history)} read")
    broker.must("topic", "list")


def why_not_ready(broker):
    """Empty where it is ready."""
    try:
        with urllib.request.urlopen(f"http://{broker.window}/readyz", timeout=PATIENCE):
            return ""
    except urllib.error.HTTPError as error:
        return error.read().decode()


def says_that_it_is_full(broker):
    """To whoever sends it requests, and to people."""
    said = broker.wait_until("the broker is not ready", lambda: why_not_ready(broker))
    _, health, _ = broker.run("cluster", "health")
    if "the disk is full" not in said or "largest topics" not in said or b"writes are rejected" not in health:
        raise Broken(f"nobody hears of the full disk: {said} {health.decode()}")
    print(f"it says so: {said.strip()}")


def cut_power_under_load(broker, disk, history):
    broker.must("topic", "add-partitions", clients.TOPIC, "-n", str(MANY_PARTITIONS - PARTITIONS))
    producers = clients.wide_load(broker, history, MANY_PARTITIONS)
    clients.wait_for_acks(broker, producers, 500)
    journal.wait_until_in_use(broker)
    disk.cut_power()
    broker.kill()
    for producer in producers:
        producer.kill()
    disk.power_on()


def run(broker, disk, history):
    broker.start()
    # A large segment that doubles its reservation could take all the space that is freed below.
    small = ("-c", "segment.bytes=1MiB", "-c", "max.message.bytes=64KiB")
    broker.must("topic", "create", clients.TOPIC, "-p", str(PARTITIONS), *small)
    for topic in ("deleted", "shortened"):
        broker.must("topic", "create", topic, *small)
        broker.must("produce", topic, stdin=b"".join(os.urandom(500).hex().encode() + b"\n" for _ in range(8000)))
    filler = fill(disk, LEFT)
    wait_until("a warning before the disk is full", lambda: "disk-nearly-full" in broker.run("cluster", "health")[2])
    write_until_full(broker, history)
    journal.wait_until_empty(broker)
    fill(disk, 0)
    says_that_it_is_full(broker)
    broker.must("topic", "delete", "deleted", "--yes")
    after(broker, history, "a topic deleted")
    fill(disk, 0)
    broker.must("topic", "alter", "--yes", "shortened", "--set", "retention.bytes=1MiB")
    after(broker, history, "retention shortened")

    os.remove(filler)
    after(broker, history, "room again")

    cut_power_under_load(broker, disk, history)
    filler = fill(disk, 0)
    broker.start()
    journal.check_replayed(broker)
    # The replay has freed the journal's space.
    fill(disk, 0)
    print(f"started on a full disk: {clients.scan(broker, history)} read")
    # More logs than fit into what a start may free of the room that is taken ahead.
    code, _, error = broker.run("topic", "create", "late", "-p", "128")
    if code != 1 or "space on the disk" not in error or "late" not in error:
        raise Broken(f"a topic without room ended with {code}: {error}")
    print(f"a topic created on a full disk: {error.strip()}")
    alive(broker)
    os.remove(filler)
    after(broker, history, "room again")
    wait_until_made(broker, "late")
    broker.stop()


def run_without_room_in_place(broker, disk, history):
    """A snapshot shares all blocks: what is written next needs new ones, wherever room was taken."""
    image.run("btrfs", "subvolume", "create", broker.data)
    broker.start()
    broker.must("topic", "create", clients.TOPIC, "-p", str(PARTITIONS))
    filler = fill(disk, LEFT)
    snapshot = os.path.join(disk.mount, "snapshot")

    def share_and_fill():
        image.run("btrfs", "subvolume", "snapshot", "-r", broker.data, snapshot)
        fill_last_blocks(fill(disk, 0))

    # A batch that was accepted before the disk filled up stalls, and its producer cannot be told that it was rejected.
    write_until_full(broker, history, share_and_fill, reasons=("space on the disk", "may or may not have been written"))
    wait_until("the broker reports the full disk", lambda: "the disk is full" in why_not_ready(broker))
    os.remove(filler)
    after(broker, history, "room again on btrfs")
    broker.stop()


def run_with_backups(broker, disk, history):
    """What backups do: a copy shares the blocks of its original, and a snapshot of the volume freezes it."""
    broker.start()
    broker.must("topic", "create", clients.TOPIC, "-p", str(PARTITIONS))
    broker.must("topic", "create", "shared")
    broker.must("produce", "shared", stdin=b"x\n")
    broker.stop()
    image.run("cp", "-a", "--reflink=always", broker.data, os.path.join(disk.mount, "copy"))
    broker.start()
    filler = fill(disk, 0)
    fill_last_blocks(filler)
    # It fits into the room that the log had taken before the copy.
    broker.must("produce", "shared", "--delivery-timeout", DELIVERY_TIMEOUT, stdin=b"y\n")
    os.remove(filler)

    producers = clients.load(broker, history, PARTITIONS, per_second=100)
    clients.wait_for_acks(broker, producers, 10)
    try:
        image.run("fsfreeze", "--freeze", disk.mount)
        wait_until("not ready on a frozen disk", lambda: "writes have been blocked" in why_not_ready(broker))
    finally:
        image.run("fsfreeze", "--unfreeze", disk.mount)
    wait_until("ready again", lambda: not why_not_ready(broker))
    for producer in producers:
        producer.finish()
    after(broker, history, "copied, filled and frozen on XFS")
    broker.stop()


def run_compacted(broker, disk, history):
    """The minimum lag keeps the cleaner away until the disk is full, so its first run begins without free space."""
    broker.start()
    broker.must("topic", "create", clients.TOPIC, "-p", str(PARTITIONS))
    after(broker, history, "another topic")
    # This empties the journal, which would otherwise free its space later, for the cleaner.
    broker.stop()
    broker.start()
    table = keyed.Table()
    keyed.create(broker, min_compaction_lag_ms="1d")
    keyed.Producer(broker, table, 1000).finish()
    # The cleaner notices a new topic within a second.
    reserve = os.path.join(broker.data, "reserve.clean")
    wait_until("the cleaner has its reserve", lambda: os.path.exists(reserve) and os.path.getsize(reserve) > 0)
    filler = fill(disk, COMPACTED_LEFT)
    producer = keyed.Producer(broker, table, COMPACTED_LEFT * 1500, hot_share=0.98)
    try:
        wait_until("a compacted topic fills the disk", lambda: "the disk is full" in why_not_ready(broker))
        fill_last_blocks(filler)
        if producer.child.poll() is not None:
            raise Broken("the full disk did not hold the producer back, so cleaning has nothing to prove")
        print(f"full after {table.acknowledged} keyed records; reads of another topic go on: {clients.scan(broker, history)} read")
        broker.must("topic", "alter", "--yes", keyed.TOPIC, "--set", "min.compaction.lag.ms=0")
        producer.finish()
    finally:
        producer.kill()
    records = keyed.read(broker)
    table.check(records)
    print(f"cleaning has freed the disk: {table.acknowledged} acknowledged, {len(records)} remain")
    after(broker, history, "another topic after the cleaning")
    broker.stop()


def wait_until_made(broker, topic):
    deadline = time.monotonic() + PATIENCE
    while True:
        code, _, error = broker.run("topic", "create", topic, "--if-not-exists")
        if code == 0:
            break
        if time.monotonic() > deadline:
            raise Broken(f"there is room and {topic} is not made: {error}")
    broker.must("produce", topic, stdin=b"x\n")


def run_with_held_jobs(broker, disk, history):
    """A queue holds the records of a due topic against any time limit. Only that topic stops before the disk is full."""
    broker.start()
    broker.must("topic", "create", clients.TOPIC, "-p", str(PARTITIONS))
    for topic, count in (("many.due", 20_000), ("few.due", 10)):
        broker.must("topic", "create", topic, "-c", "retention.ms=1s")
        broker.must("queue", "create", topic, "--topic", topic)
        broker.must("produce", topic, "-z", "none", stdin=(b"x" * 1000 + b"\n") * count)
    wait_until("health warns", lambda: broker.run("cluster", "health")[2].count("queue-holds") == 2)
    broker.must("produce", "many.due", stdin=b"a\n")

    fill(disk, LEFT)
    wait_until("health fails", lambda: b"queue-fills-disk" in broker.run("cluster", "health")[1])
    code, _, error = broker.run("produce", "many.due", "--delivery-timeout", "2s", stdin=b"b\n")
    if code == 0 or "a queue holds its records" not in error:
        raise Broken(f"a write behind held jobs ended with {code}: {error}")
    broker.must("produce", "few.due", stdin=b"c\n")
    after(broker, history, "held jobs fill the disk")

    broker.must("queue", "seek", "many.due", "--to", "end", "--execute")
    broker.must("produce", "many.due", stdin=b"d\n")
    wait_until("health passes", lambda: broker.run("cluster", "health")[0] == 0)
    broker.stop()


def after(broker, history, what):
    producers = clients.load(broker, history, PARTITIONS, per_second=300)
    clients.wait_for_acks(broker, producers, 100)
    codes = [producer.finish() for producer in producers]
    if any(codes):
        raise Broken(f"{what}, and producers ended with {codes}: {producers[0].errors}")
    print(f"{what}: {sum(producer.acked for producer in producers)} written, {clients.scan(broker, history)} read")


def main():
    binary, checker = (os.path.abspath(path) for path in sys.argv[1:3])
    why = image.unusable()
    if why:
        sys.exit(f"disk_full: {why}")
    scenes = {"ext4": [run, run_compacted, run_with_held_jobs], "btrfs": [run_without_room_in_place], "xfs": [run_with_backups]}
    kinds = sys.argv[3:] or ["ext4", "xfs"]
    if not set(kinds) <= set(scenes):
        sys.exit(__doc__)
    for kind, scene in [(name, scene) for name in kinds for scene in scenes[name]]:
        if shutil.which(f"mkfs.{kind}") is None:
            print(f"!!! SKIPPED: disk_full on {kind}: needs mkfs.{kind}")
            continue
        with tempfile.TemporaryDirectory(prefix="caudal-disk-full-") as folder:
            history = clients.History(os.path.join(folder, "history"))
            with image.Image(IMAGE, kind=kind) as disk:
                broker = Broker(binary, os.path.join(disk.mount, "data"), os.path.join(folder, "broker.log"))
                try:
                    scene(broker, disk, history)
                finally:
                    broker.close()
            code, said = history.check(checker)
            print(said)
            if code != 0:
                sys.exit("FAILED: the broker broke its word")
    print("disk_full: refused with a reason, read on, recovered, lost nothing")


if __name__ == "__main__":
    lifeline.main(main)
