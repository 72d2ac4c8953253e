"""The disks of three brokers are full, and brokers restart with a flipped bit. The operator does what health advises.

usage: python3 -m tests.faults.full_repair CAUDAL

one   one broker is damaged: a trim of the topic frees space on it too, and it is repaired
two   two brokers are damaged, so the partition has no leader and cannot be trimmed: nothing is discarded, and deleting another
      topic frees the space for both repairs
"""

import contextlib
import os
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from tests.testbed import Broken, Broker, Cluster, lifeline, loopback_settings
from tests.faults import disk_full, image

IMAGE = 96  # MiB
RECORDS, RETAINED_FROM, DAMAGED = 40, 28, 30
RECORD_BYTES = 400_000
SETTINGS = ("-r", "3", "-c", "segment.bytes=4MiB", "-c", "max.message.bytes=512KiB")
NEEDS_SPACE = b"the repair needs disk space"


def record(offset: int) -> bytes:
    return b"value-%04d" % offset + b"x" * RECORD_BYTES + b"\n"


@contextlib.contextmanager
def three_disks(binary: str, directory: str) -> Iterator[tuple[Cluster, list[image.Image]]]:
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(image.Image(IMAGE)) for _ in range(3)]
        brokers = []
        for number, settings in enumerate(loopback_settings(3)):
            log = os.path.join(directory, f"broker{number}.log")
            brokers.append(Broker(binary, os.path.join(disks[number].mount, "data"), log, (), settings))
        cluster = stack.enter_context(contextlib.closing(Cluster(brokers)))
        cluster.start()
        yield cluster, disks
        cluster.stop()


def flip_bit(broker: Broker) -> None:
    """Damages a record, and removes the segment's index file, so that the next start finds the damage."""
    for segment in Path(broker.data).glob("topics/*/0/*/*.log"):
        position = segment.read_bytes().find(b"value-%04d" % DAMAGED)
        if position >= 0:
            with segment.open("r+b") as file:
                file.seek(position)
                file.write(b"V")
            segment.with_suffix(".idx").unlink()
            return
    raise Broken(f"REJECTED: node {broker.node} does not have record {DAMAGED}")


def damage_on_full_disks(cluster: Cluster, disks: list[image.Image], count: int) -> None:
    for topic in ("orders", "old"):
        cluster.must("topic", "create", topic, *SETTINGS)
    cluster.must("produce", "old", "--compression", "none", stdin=record(9999) * 25)
    cluster.must("produce", "orders", "--compression", "none", stdin=b"".join(record(offset) for offset in range(RECORDS)))
    cluster.wait_until_well()

    cluster.stop()
    for broker in cluster.brokers[:count]:
        flip_bit(broker)
    for disk in disks:
        disk_full.fill(disk, 0)
    cluster.start()
    cluster.wait_until("health names the real error", lambda: cluster.run("cluster", "health")[1].count(NEEDS_SPACE) == count)


def check_repaired(cluster: Cluster, count: int, first: int) -> None:
    cluster.wait_until_well()
    for broker in cluster.brokers[:count]:
        log = Path(broker.log).read_text()
        if "repaired a damaged segment" not in log or "is replaced" in log:
            raise Broken(f"node {broker.node} was not repaired in place:\n{broker.tail()}")
    if cluster.must("consume", "orders", "-e") != b"".join(record(offset) for offset in range(first, RECORDS)):
        raise Broken("the retained records differ")
    cluster.must("produce", "orders", stdin=b"new\n")


def one(cluster: Cluster, disks: list[image.Image]) -> None:
    damage_on_full_disks(cluster, disks, 1)
    cluster.must("topic", "trim", "orders", "--before-offset", str(RETAINED_FROM), "--yes")
    check_repaired(cluster, 1, RETAINED_FROM)


def two(cluster: Cluster, disks: list[image.Image]) -> None:
    damage_on_full_disks(cluster, disks, 2)
    cluster.must("topic", "delete", "old", "--yes")
    check_repaired(cluster, 2, 0)


def main() -> None:
    binary = os.path.abspath(sys.argv[1])
    why = image.unusable()
    if why:
        sys.exit(f"full_repair: {why}")
    for scenario in (one, two):
        with tempfile.TemporaryDirectory(prefix="caudal-full-repair-") as directory, three_disks(binary, directory) as (cluster, disks):
            scenario(cluster, disks)
        print(f"{scenario.__name__}: repaired, and every retained record is readable", flush=True)


if __name__ == "__main__":
    lifeline.main(main)
