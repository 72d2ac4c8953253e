"""Cuts the power of a broker under load, again and again: nothing that was acknowledged or read may be lost.

usage: python3 -m tests.faults.powercut CAUDAL CHECK_HISTORY [ROUNDS] [SEED]

The broker's folder lies on an ext4 of its own, which is shut down under it (EXT4_IOC_SHUTDOWN without a flush of its own
journal): what was not synced is gone, as after a power cut. Then the broker is killed, the image is mounted again and
the broker starts on what the disk holds. Kinds of rounds, in turn:
  load     the power goes while producers write
  reborn   the broker is killed first and starts again on its cache; a reader reads; then the power goes
  starting the power goes while the broker starts after a cut
In the end the history of all rounds is checked. Then the same with a broker whose syncs do nothing: that one must
lose records, else the cuts were none and the run is rejected.
"""

import os
import random
import sys
import tempfile
import time

from tests.testbed import Broken, Broker, lifeline
from tests.faults import clients, image, journal, seeded

PARTITIONS = 64
KINDS = ("load", "reborn", "starting", "load")
CONTROL_ROUNDS = 8  # at most: the first loss ends them
# So that segments are sealed and prepared in the middle of it all.
SMALL_SEGMENTS = ("-c", "segment.bytes=1048576", "-c", "max.message.bytes=65536")


def rounds(binary, disk, history, folder, count, wrap=(), is_enough=lambda: False):
    broker = Broker(binary, os.path.join(disk.mount, "data"), os.path.join(folder, "broker.log"), wrap)
    acked = 0
    try:
        broker.start()
        broker.must("topic", "create", clients.TOPIC, "-p", str(PARTITIONS), *SMALL_SEGMENTS)
        disk.sync()  # so that a broker without syncs has something to lose from
        for number in range(count):
            kind = KINDS[number % len(KINDS)]
            producers = clients.wide_load(broker, history, PARTITIONS)
            clients.wait_for_acks(broker, producers, 50)
            journal.wait_until_in_use(broker)
            time.sleep(random.uniform(0.0, 1.5))
            if kind == "reborn":
                broker.kill()
                for producer in producers:
                    producer.kill()
                broker.start()
                clients.scan(broker, history)
            disk.cut_power()
            broker.kill()
            for producer in producers:
                producer.kill()
            disk.power_on()
            if kind == "starting":
                broker.spawn()
                time.sleep(random.uniform(0.0, 0.2))
                disk.cut_power()
                broker.kill()
                disk.power_on()
            now = sum(producer.acked for producer in producers)
            acked += now
            broker.start()
            read = clients.scan(broker, history)
            print(f"round {number + 1}/{count} {kind}: {now} acknowledged, {read} read", flush=True)
            if is_enough():
                break
        broker.stop()
        if not wrap:
            journal.check_replayed(broker)
    finally:
        broker.close()
    return acked


def control(binary, checker, folder):
    """Whether a broker without sync loses something, and how that showed."""
    history = clients.History(os.path.join(folder, "control"))
    with image.Image(512) as disk:
        try:
            rounds(binary, disk, history, folder, CONTROL_ROUNDS, clients.WITHOUT_SYNC, lambda: history.losses(checker)[0])
        except Broken as broken:
            # It cannot even start, or has no topic any more.
            if history.has_acks():
                return True, f"it does not come back: {str(broken).splitlines()[0]}"
            raise
    return history.losses(checker)


def main():
    why = image.unusable()
    if why:
        sys.exit(f"powercut: {why}")
    binary, checker, count, seed = seeded.arguments(20)
    with tempfile.TemporaryDirectory(prefix="caudal-powercut-") as folder:
        history = clients.History(os.path.join(folder, "history"))
        with image.Image(1024) as disk:
            acked = rounds(binary, disk, history, folder, count)
        code, said = history.check(checker)
        print(said)
        if code != 0:
            sys.exit(f"FAILED: the broker broke its word (seed {seed})")
        lost, how = control(binary, checker, folder)
        print("the same without sync:", *how.splitlines()[:3], sep="\n")
        if not lost:
            sys.exit("REJECTED: a broker without sync lost nothing, so these cuts prove nothing")
    print(f"powercut: {count} cuts, {acked} records acknowledged, none lost")


if __name__ == "__main__":
    lifeline.main(main)
