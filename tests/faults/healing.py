"""A cluster repairs and balances itself under load, without a command.

usage: python3 -m tests.faults.healing CAUDAL CHECK_HISTORY [SCENARIO…]

Balancing begins after a stable minute, so this takes several. `full_disk` needs root.
"""

import contextlib
import os
import shutil
import sys
import tempfile
import time

from tests.testbed import PATIENCE, in_folder, lifeline
from tests.faults import clients, keyed
from tests.faults.image import Image
from tests.faults.mixed_load import Load, add_broker, expect, members, placements, probe, running, wait_for_probe
from tests.faults.wipes import restart, wipe_all

TOPICS = (clients.TOPIC, keyed.TOPIC, "tasks", "__groups")


def dead_broker(binary, checker):
    """The controller never returns. Afterwards the cluster survives the loss of another broker."""
    with running(binary, 4) as cluster, Load(cluster) as load:
        cluster.patience = 3 * PATIENCE
        cluster.must("cluster", "balancer", "set", "--dead-after", "5s", "--yes")
        load.start()
        cluster.brokers.remove(dead := cluster.control_leader())
        dead.kill()
        # No broker is left that has ever reached it.
        cluster.close()
        cluster.start()
        alive = sorted(broker.node for broker in cluster.brokers)
        cluster.wait_until("its replicas are recreated", lambda: all(nodes == alive for nodes in placements(cluster, *TOPICS)), 1)

        def voters():
            replicas = cluster.json("cluster", "partitions", "__control")["partitions"][0]["replicas"]
            return sorted(replica["node_id"] for replica in replicas if replica["voter"])

        cluster.wait_until("the others are the control voters", lambda: voters() == alive, 1)
        (second := cluster.control_leader()).kill()
        clients.wait_for_more_acks(cluster, [load.producer], 200)
        cluster.must("--timeout", "60s", "cluster", "remove", str(dead.node), "--yes")
        second.start()
        load.finish(checker)


def fourth_broker(binary, checker):
    with running(binary, 3) as cluster, Load(cluster) as load:
        load.start()
        cluster.must("topic", "create", "wide", "-p", "24", "-r", "3")
        fourth = add_broker(cluster)
        cluster.wait_until_well()
        cluster.patience = 4 * PATIENCE

        def has_its_share():
            all_nodes = placements(cluster, "wide", *TOPICS)
            is_filled = sum(fourth.node in nodes for nodes in all_nodes) >= 0.6 * len(all_nodes)
            return is_filled and not cluster.json("cluster", "balancer", "status")["moves"]

        cluster.wait_until("the fourth broker has its share", has_its_share, 1)
        load.finish(checker)


def full_disk(binary, checker):
    """Another program fills one of four equal disks to 85%."""
    with contextlib.ExitStack() as stack:
        images = [stack.enter_context(Image(512)) for _ in range(4)]
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="caudal-healing-"))
        cluster = stack.enter_context(contextlib.closing(in_folder(binary, directory, 4)))
        for broker, image in zip(cluster.brokers, images):
            broker.data = os.path.join(image.mount, "data")
        cluster.start()
        cluster.wait_until_well()
        cluster.patience = 4 * PATIENCE
        load = stack.enter_context(Load(cluster))
        load.start()
        cluster.must("topic", "create", "bulk", "-p", "12", "-r", "3", "-c", "segment.bytes=1MiB")
        cluster.must("bench", "produce", "--topic", "bulk", "--records", "120000", "--batch", "64KiB", "--no-verify")
        cluster.wait_until_well()

        def bytes_below(share):
            _, used, free = shutil.disk_usage(images[0].mount)
            return int(share * (used + free)) - used

        with open(os.path.join(images[0].mount, "ballast"), "wb") as ballast:
            os.posix_fallocate(ballast.fileno(), 0, bytes_below(0.85))
        cluster.wait_until("the disk is relieved", lambda: bytes_below(0.76) > 0, 1)
        load.finish(checker)


def forgotten_mount(binary, checker):
    """A broker starts without its disk, which has the only replica of a topic, and later with it. Then the stand-in returns."""
    with running(binary, 3) as cluster, Load(cluster) as load:
        load.start()
        cluster.must("topic", "create", "single", "-p", "1", "-r", "1")
        cluster.must("produce", "single", stdin=b"kept\n")
        broker = cluster.leader("single", 0)
        disk, mount_point = broker.data, f"{broker.data}-unmounted"
        for broker.data in (mount_point, disk):
            restart(broker)
            wait_for_probe(cluster, broker)
            expect("partitions without the ready broker", [nodes for nodes in placements(broker, *TOPICS) if broker.node not in nodes], [])
        expect("the unreplicated topic", cluster.must("consume", "single", "-o", "start", "-e"), b"kept\n")
        cluster.wait_until("the stand-in has retired", lambda: members(cluster) == [1, 2, 3])
        broker.kill()
        broker.data = mount_point
        broker.spawn()
        expect("the retired broker's exit", (broker.process.wait(PATIENCE), "the broker that replaced it" in broker.tail()), (1, True))
        broker.data = disk
        broker.start()
        load.finish(checker)


def new_address(binary, checker):
    """A replacement has only `node.name` in common with its predecessor. It is not ready while the balancer is paused."""
    with running(binary, 3) as cluster, Load(cluster) as load:
        old = cluster.brokers[2]
        old.settings.append("node.name=third")
        restart(old)
        cluster.wait_until("the name is known", lambda: b"third" in cluster.must("cluster", "nodes"))
        load.start()
        cluster.must("cluster", "balancer", "pause", "--yes")
        cluster.brokers.pop().kill()
        new = add_broker(cluster, "node.name=third")
        cluster.wait_until("the probe names the predecessor", lambda: f"taking over from node {old.node}" in probe(new)[1])
        cluster.must("cluster", "balancer", "resume")
        wait_for_probe(cluster, new)
        load.finish(checker)


def long_absence(binary, checker):
    """A broker returns to a secured cluster in which all the others have been replaced. Its only seed is not the controller."""
    with running(binary, 3, secured=True) as cluster, Load(cluster) as load:
        load.start()
        wait_for_probe(cluster, add_broker(cluster))
        (absent := cluster.brokers.pop()).stop()
        wipe_all(cluster, [None])
        seed = cluster.brokers[0]
        cluster.wait_until("another broker is the controller", lambda: cluster.control_leader() is not seed or restart(seed))
        cluster.brokers.append(absent)
        absent.start()
        wait_for_probe(cluster, absent)
        load.finish(checker)


def run_scenarios(*scenarios):
    """Runs those that the command line names, or all."""
    known = {scenario.__name__: scenario for scenario in scenarios}
    for name in sys.argv[3:] or known:
        began = time.monotonic()
        known[name](*map(os.path.abspath, sys.argv[1:3]))
        print(f"{name}: passed in {time.monotonic() - began:.0f} s", flush=True)


if __name__ == "__main__":
    lifeline.main(lambda: run_scenarios(forgotten_mount, new_address, long_absence, dead_broker, fourth_broker, full_disk))
