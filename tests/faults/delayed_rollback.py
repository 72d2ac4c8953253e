"""Delayed records survive a rollback to 0.6.0, which cannot forward them, and arrive after the next upgrade.

usage: python3 -m tests.faults.delayed_rollback CAUDAL

`released.py` describes where the release's binary comes from.
"""

import os
import sys
import tempfile
import time
from contextlib import closing

from tests.testbed import Broken, Broker, Cluster, in_folder, lifeline
from tests.faults import released

RELEASE = "50f61259"
RECORDS = 50
# Attempts to observe a coordinator of the release, since leadership can return to the new broker.
ATTEMPTS_MAX = 30


def schedule(cluster: Cluster, label: str, seconds: int) -> dict[str, int]:
    """Produces records, and returns the due time of each in milliseconds."""
    due = int(time.time() + seconds) * 1000
    values = [f"{label}-{number}" for number in range(RECORDS)]
    cluster.must("produce", "later", "--deliver-at", str(due), stdin="".join(f"{value}\n" for value in values).encode())
    return dict.fromkeys(values, due)


def delivered(cluster: Cluster, due: dict[str, int]) -> set[str]:
    """The values in the target topic. None may have arrived early."""
    values = set()
    for line in cluster.must("consume", "tasks", "-e", "-f", r"%v %d\n").decode().splitlines():
        value, timestamp = line.split()
        if int(timestamp) < due[value]:
            raise Broken(f"{value} arrived {due[value] - int(timestamp)} ms early")
        values.add(value)
    return values


def restart(cluster: Cluster, broker: Broker, binary: str) -> None:
    broker.stop()
    broker.binary = binary
    broker.start()
    cluster.wait_until("the queue responds", lambda: broker.run("queue", "describe", "timer")[0] == 0)


def roll_back(cluster: Cluster, old: str) -> None:
    """Rolls all brokers back. The last new one must report that an old coordinator does not forward."""
    *others, last = cluster.brokers
    for broker in others:
        restart(cluster, broker, old)
    for _ in range(ATTEMPTS_MAX):
        queue = last.json("queue", "describe", "timer")
        if queue["coordinator"] == last.node:
            restart(cluster, last, last.binary)
        elif queue["forwarding"]["problem"]:
            print(f"under an old coordinator: {queue['forwarding']['problem']}", flush=True)
            restart(cluster, last, old)
            return
        else:
            time.sleep(1)
    raise Broken(f"no problem is reported under a coordinator of 0.6.0: {queue}")


def check(cluster: Cluster, old: str) -> None:
    cluster.start()
    cluster.wait_until_well()
    cluster.must("queue", "create", "timer", "--topic", "later", "--forward-to", "tasks")
    distant = schedule(cluster, "distant", 30 * 86400)
    soon = schedule(cluster, "before", 60)
    cluster.wait_until("the input is read", lambda: cluster.json("queue", "describe", "timer")["lag"] == 0)

    roll_back(cluster, old)
    soon |= schedule(cluster, "during", 1)
    time.sleep(max(0, max(soon.values()) / 1000 - time.time()) + 2)
    if delivered(cluster, soon | distant):
        raise Broken("records arrived before the upgrade, so this run proves nothing: the rollback took over a minute")

    for broker in cluster.brokers:
        restart(cluster, broker, cluster.binary)
    cluster.wait_until("the due records arrive", lambda: delivered(cluster, soon | distant) == soon.keys())
    cluster.wait_until_well()
    cluster.wait_until("the distant records wait", lambda: cluster.json("queue", "describe", "timer")["forwarding"]["waiting"] == len(distant))
    print(f"{len(soon)} records arrived after the upgrade, none early, and {len(distant)} still wait")


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    if RELEASE not in released.releases():
        sys.exit(f"this script covers only CAUDAL_FROM={RELEASE}")
    old = released.binary(RELEASE)
    with tempfile.TemporaryDirectory(prefix="caudal-delayed-") as directory:
        with closing(in_folder(os.path.abspath(sys.argv[1]), directory, 3)) as cluster:
            check(cluster, old)


if __name__ == "__main__":
    lifeline.main(main)
