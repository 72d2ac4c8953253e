"""Each of three brokers loses its data directory in turn, under load. Only the readiness probe holds back the next one.

usage: python3 -m tests.faults.wipes CAUDAL CHECK_HISTORY [ROUNDS] [SEED] [secured]

From the second round on, some brokers are wiped again or killed during their takeover. A transaction stays open throughout,
except in a secured cluster. Needs what kafka_clients.py needs.
"""

import random
import shutil
import sys
import time

from tests.testbed import lifeline
from tests.faults import seeded
from tests.faults.mixed_load import Load, members, running, wait_for_probe


def wipe(broker):
    broker.kill()
    shutil.rmtree(broker.data)
    broker.start()


def restart(broker):
    broker.kill()
    broker.start()


def wipe_all(cluster, interruptions):
    for broker in random.sample(cluster.brokers, 3):
        old, began = broker.node, time.monotonic()
        wipe(broker)
        if interrupt := random.choice(interruptions):
            time.sleep(random.uniform(0, 2))
            interrupt(broker)
        wait_for_probe(cluster, broker)
        print(f"node {broker.node} took over from node {old} in {time.monotonic() - began:.1f} s", flush=True)


def main():
    binary, checker, count, _ = seeded.arguments(1)
    secured = sys.argv[5:] == ["secured"]
    with running(binary, 3, secured) as cluster, Load(cluster) as load:
        load.start()
        if not secured:
            load.open_transaction()
        for number in range(count):
            wipe_all(cluster, [None, wipe, restart] if number else [None])
        cluster.wait_until("the predecessors have retired", lambda: members(cluster) == sorted(broker.node for broker in cluster.brokers))
        # Removing a broker that has already retired succeeds.
        cluster.must("cluster", "remove", "1", "--yes")
        load.finish(checker)


if __name__ == "__main__":
    lifeline.main(main)
