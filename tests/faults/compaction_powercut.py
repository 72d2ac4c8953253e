"""Cuts the power of a broker while it cleans a compacted topic: no key loses its newest value, and no deleted key returns.

usage: python3 -m tests.faults.compaction_powercut CAUDAL CHECK_HISTORY [ROUNDS] [SEED]

The power fails as in powercut.py, while a producer writes. The rounds take turns in what they wait for:
  writing  an unfinished clean file exists
  renamed  a new clean file has its name
  removed  a segment that clean files replace is gone
  expired  a tombstone is gone
Before some cuts the journal is committed, so that names and removals reach the disk without the data that was not synced. A broker
whose syncs do nothing must lose records that were on disk before it cleaned them; otherwise the run is rejected.
"""

import os
import random
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor

from tests.testbed import Broken, Broker, lifeline
from tests.faults import clients, image, keyed, seeded

KINDS = ("writing", "renamed", "removed", "expired")
CONTROL_ATTEMPTS = 5
FIRST_RECORDS = 4000
# The cleaner pauses after each mebibyte, so that its unfinished files can be seen.
SETTINGS = [*(f"{listener}.listen=127.0.0.1:0" for listener in Broker.LISTENERS), "compaction.bytes_per_second=16MiB"]


def wait_for(broker, kind, table):
    if kind == "expired":
        return broker.wait_until("a tombstone expires", lambda: table.tombstones() - {key for _, _, key, _ in keyed.read(broker)})
    pattern = {"removed": "*/*.log", "writing": "*.clean.tmp", "renamed": "*.clean"}[kind]
    before = keyed.files(broker, pattern)

    def has_happened():
        now = keyed.files(broker, pattern)
        return before - now if kind == "removed" else now - before

    return broker.wait_until(f'the cleaner reaches the step "{kind}"', has_happened, interval=0.001)


def commit_journal(disk):
    with open(os.path.join(disk.mount, "unrelated"), "ab", buffering=0) as file:
        file.write(b"x")
        os.fsync(file.fileno())


def cut(broker, disk, is_journal_committed):
    if is_journal_committed:
        commit_journal(disk)
    disk.cut_power()
    broker.kill()


def rounds(broker, disk, count):
    table = keyed.Table()
    broker.start()
    keyed.create(broker, delete_retention_ms=0)
    keyed.Producer(broker, table, FIRST_RECORDS).finish()
    for number in range(count):
        kind = KINDS[number % len(KINDS)]
        producer = keyed.Producer(broker, table, sys.maxsize, pause=0.25)
        try:
            wait_for(broker, kind, table)
            cut(broker, disk, kind in ("removed", "expired") or random.random() < 0.5)
        finally:
            producer.kill()
        disk.power_on()
        broker.start()
        records = keyed.read(broker)
        table.check(records)
        print(f"round {number + 1} {kind}: {table.acknowledged} acknowledged, {len(records)} read, {table.expired} keys expired", flush=True)
    broker.stop()


def control(broker, disk):
    """How a broker without syncs loses records by cleaning them, or nothing."""
    table = keyed.Table()
    broker.start()
    keyed.create(broker, min_compaction_lag_ms="1d")
    keyed.Producer(broker, table, FIRST_RECORDS // 4).finish()
    disk.sync()
    written = min(keyed.files(broker, "*/*.log"))
    broker.must("topic", "alter", "--yes", keyed.TOPIC, "--set", "min.compaction.lag.ms=0")
    broker.wait_until("the first segment is removed", lambda: not os.path.exists(written), interval=0.01)
    cut(broker, disk, True)
    disk.power_on()
    try:
        broker.start()
        table.check(keyed.read(broker))
    except Broken as loss:
        return str(loss).splitlines()[0]
    return None


def on_new_disk(binary, wrap, scene, *arguments):
    with tempfile.TemporaryDirectory(prefix="caudal-powercut-") as directory, image.Image(1024) as disk:
        broker = Broker(binary, os.path.join(disk.mount, "data"), os.path.join(directory, "broker.log"), wrap, SETTINGS)
        try:
            return scene(broker, disk, *arguments)
        finally:
            broker.close()


def main():
    if why := image.unusable():
        sys.exit(f"compaction_powercut: {why}")
    binary, _, count, _ = seeded.arguments(20)
    # The kernel may write the clean file back by itself before the cut.
    attempts = (on_new_disk(binary, clients.WITHOUT_SYNC, control) for _ in range(CONTROL_ATTEMPTS))
    with ThreadPoolExecutor(1) as pool:
        first_loss = pool.submit(next, filter(None, attempts), None)
        on_new_disk(binary, (), rounds, count)
    if not (loss := first_loss.result()):
        sys.exit("REJECTED: a cleaner without syncs lost nothing, so these cuts prove nothing")
    print(f"the same without syncs: {loss}")
    print("compaction_powercut: no newest value was lost, and no deleted key returned")


if __name__ == "__main__":
    lifeline.main(main)
