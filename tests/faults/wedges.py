"""Clusters that release 0.3.0 has left stuck recover after an upgrade, and an upgrade alone moves nothing.

usage: python3 -m tests.faults.wedges CAUDAL CHECK_HISTORY [SCENARIO…]

released.py provides the old broker.
"""

import contextlib
import time

from tests.testbed import PATIENCE, lifeline
from tests.faults import clients, released
from tests.faults.healing import TOPICS, run_scenarios
from tests.faults.mixed_load import Load, add_broker, expect, members, placements, running, wait_for_probe
from tests.faults.wipes import wipe

RELEASE = "304e1a6"
# Much longer than these moves take, and longer than the minute for which the balancer waits.
STUCK_SECONDS, QUIET_SECONDS = 10, 75


@contextlib.contextmanager
def old_cluster(checker):
    with running(released.binary(RELEASE), 3) as cluster, Load(cluster) as load:
        cluster.patience = 3 * PATIENCE
        cluster.brokers.sort(key=lambda broker: broker.node)
        load.start()
        yield cluster
        load.finish(checker)


def upgrade(cluster, binary):
    cluster.binary = binary
    for broker in cluster.brokers:
        broker.stop()
        broker.binary = binary
        broker.start()
        wait_for_probe(cluster, broker)


def escape(cluster, binary, *dead):
    time.sleep(STUCK_SECONDS)
    expect("the dead members that 0.3.0 keeps", set(members(cluster)) & set(dead), set(dead))
    upgrade(cluster, binary)
    began, alive = time.monotonic(), sorted(broker.node for broker in cluster.brokers)
    for node in dead:
        cluster.must("cluster", "remove", str(node), "--yes")
    cluster.wait_until("the dead members are removed", lambda: members(cluster) == alive, 1)
    cluster.wait_until_well()
    print(f"healthy {time.monotonic() - began:.0f} s after the upgrade", flush=True)
    expect("the replication factors", replica_counts(cluster, *TOPICS), {3})


def replica_counts(cluster, *topics):
    return set(map(len, placements(cluster, *topics)))


def wiped_twice(binary, checker):
    with old_cluster(checker) as cluster:
        for _ in range(2):
            wipe(cluster.brokers[2])
        cluster.must("--timeout", "60s", "cluster", "remove", "3", "--yes")
        expect("0.3.0 accepts a second removal", cluster.run("cluster", "remove", "4", "--yes")[0] == 0, False)
        escape(cluster, binary, 4, 3)


def stuck_move(binary, checker):
    with old_cluster(checker) as cluster:
        add_broker(cluster)
        cluster.brokers.pop(2).kill()
        cluster.must("--timeout", "60s", "cluster", "move", f"{clients.TOPIC}:0", "--to", "1,3,4", "--yes")
        time.sleep(STUCK_SECONDS)
        cluster.must("cluster", "move-cancel", f"{clients.TOPIC}:0")
        cluster.must("cluster", "remove", "3", "--yes")
        escape(cluster, binary, 3)


def shrunken_groups(binary, checker):
    with old_cluster(checker) as cluster:
        add_broker(cluster)
        cluster.wait_until_well()
        cluster.must("cluster", "remove", "3", "--yes")
        cluster.must("cluster", "drain", "4")
        cluster.wait_until("0.3.0 leaves groups with one replica", lambda: 1 in replica_counts(cluster, "__groups"), 1)
        cluster.brokers.pop(2).kill()
        # A drained broker is not ready, so it is undrained once the controller can only be a new one.
        cluster.stop()
        for door in (cluster, *cluster.brokers):
            door.binary = binary
        cluster.start()
        cluster.must("--timeout", "60s", "cluster", "undrain", "4")
        cluster.wait_until("everything has three replicas", lambda: all(nodes == [1, 2, 4] for nodes in placements(cluster, *TOPICS)), 1)


def no_moves(binary, checker):
    """The fourth broker stays empty, also at format level 4, until the operator chooses a mode."""
    with old_cluster(checker) as cluster:
        add_broker(cluster)
        before = placements(cluster, *TOPICS)
        upgrade(cluster, binary)
        cluster.wait_until("level 4 is active", lambda: cluster.run("cluster", "upgrade", "--yes")[0] == 0, 1)
        time.sleep(QUIET_SECONDS)
        expect("the placements", placements(cluster, *TOPICS), before)
        cluster.must("cluster", "balancer", "set", "--mode", "full", "--yes")
        cluster.wait_until("replicas move", lambda: placements(cluster, *TOPICS) != before, 1)


if __name__ == "__main__":
    lifeline.main(lambda: run_scenarios(wiped_twice, stuck_move, shrunken_groups, no_moves))
