"""Lets the write-back of a broker's disk fail for real, then restarts it: nothing that was acknowledged may be lost.

usage: python3 -m tests.faults.fsyncgate CAUDAL CHECK_HISTORY [PREFIX_OF_THE_BROKERS_COMMAND…]

Most free blocks of the broker's ext4 have no memory behind them (a loop device over a file with holes, on a tmpfs that
is full): at some point the kernel cannot write pages back, and a sync fails. From then on those pages are clean in the cache, are not on the disk,
and the next sync says that all is well. So the broker must stop at the failed sync (exit code 5), and its next start
must believe the disk and not the cache. That is tested with the cache still there: what a reader sees after the
restart must still be there when the image is mounted afresh.
"""

import contextlib
import glob
import os
import sys
import tempfile
import time

from tests.testbed import PATIENCE, Broken, Broker, lifeline
from tests.faults import clients, image, journal

PARTITIONS = 64
IMAGE, BACKED = 512, 16  # MiB
EXIT_DISK_FAILED = 5


def segments(broker, partitions):
    return glob.glob(f"{broker.data}/topics/*/{partitions}/*/*.log")


def lose_journaled_pages(broker, disk):
    """Their writeback fails too. Half of them are then evicted, and the others stay in the cache."""
    with contextlib.suppress(RuntimeError):
        disk.sync()
    for path in segments(broker, "2?"):
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def fill_until_it_stops(broker, disk, history):
    producers = clients.wide_load(broker, history, PARTITIONS)
    clients.wait_for_acks(broker, producers, 50)
    journal.wait_until_in_use(broker)
    # These partitions get only small writes, so the journal will have the only copy of their records.
    disk.stop_backing(segments(broker, "[23]?"))
    until = time.monotonic() + 2 * PATIENCE
    while broker.process.poll() is None and time.monotonic() < until:
        time.sleep(0.05)
    for producer in producers:
        producer.kill()
    if broker.process.poll() is None:
        raise Broken("the disk failed and the broker goes on")
    if broker.process.returncode != EXIT_DISK_FAILED:
        raise Broken(f"exit code {broker.process.returncode}, not {EXIT_DISK_FAILED}:\n{broker.tail()}")
    return sum(producer.acked for producer in producers)


def main():
    binary, checker = (os.path.abspath(path) for path in sys.argv[1:3])
    why = image.unusable()
    if why:
        sys.exit(f"fsyncgate: {why}")
    with tempfile.TemporaryDirectory(prefix="caudal-fsyncgate-") as folder:
        history = clients.History(os.path.join(folder, "history"))
        with image.Image(IMAGE, backed_mebibytes=BACKED) as disk:
            broker = Broker(binary, os.path.join(disk.mount, "data"), os.path.join(folder, "broker.log"), wrap=sys.argv[3:])
            try:
                broker.start()
                broker.must("topic", "create", clients.TOPIC, "-p", str(PARTITIONS))
                acked = fill_until_it_stops(broker, disk, history)
                print(f"the disk failed after {acked} acknowledgements; the broker said:\n{broker.tail().strip()}")
                lose_journaled_pages(broker, disk)
                disk.back_everything()
                broker.start()
                read = clients.scan(broker, history)
                print(f"restarted on the cache that lies: {read} read")
                broker.kill()
                disk.power_on()
                broker.start()
                print(f"mounted afresh: {clients.scan(broker, history)} read")
                broker.stop()
                journal.check_replayed(broker)
            finally:
                broker.close()
        code, said = history.check(checker)
        print(said)
        if code != 0:
            sys.exit("FAILED: the broker broke its word")
    print("fsyncgate: a failed sync stopped the broker, and nothing acknowledged was lost")


if __name__ == "__main__":
    lifeline.main(main)
