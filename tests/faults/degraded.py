"""One broker of three half works. Clients must make progress while that lasts, and health must name the cause.

usage: python3 -m tests.faults.degraded CAUDAL CHECK_HISTORY [all | SCENARIO…]

Without a name it runs link, frozen and mtu. Each scenario has a new cluster, in which the faulty broker coordinates all groups and
transactions. Kafka clients keep their default timeouts. The longest wait of each client is printed, and decides nothing; the target
is 10 s. Needs root, a JDK and Maven.
"""

import os
import random
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from tests.testbed import Broken, lifeline
from tests.testbed.environment import default_seed
from tests.faults import image, isolated, kafka_clients, stale_metadata, transactions
from tests.faults.degraded_cluster import running
from tests.faults.degraded_load import Load, progressing, run_once

SHORT = ("link", "frozen", "mtu")
ALL = (*SHORT, "other-link", "one-way-link", "throttled", "lossy", "starved", "stale")


def unusable():
    """Why the scenarios cannot run here, or nothing."""
    return isolated.unusable() or image.unusable()


def fault_of(name, cluster):
    """The fault, and patterns of what health must report."""
    first, second = cluster.healthy.brokers
    demoted = f"demoted node {cluster.victim.node}: "

    def link(peer):
        lower, higher = sorted([peer.node, cluster.victim.node])
        return f"link-broken .*node {lower} and node {higher} are running"

    return {
        "link": (cluster.cut(first), [link(first), demoted]),
        "other-link": (cluster.cut(second), [link(second), demoted]),
        "one-way-link": (cluster.cut(first, ["in"]), [link(first), demoted]),
        "frozen": (cluster.frozen(), [demoted + "disk-hung"]),
        "mtu": (cluster.drop([first, second], mtu=1400), [link(first) + ".*MTU", link(second) + ".*MTU", demoted]),
        "throttled": (cluster.cable({"rate": 25_000}), [demoted]),
        "lossy": (cluster.cable({"loss": 0.25}), [demoted]),
        "starved": (cluster.starved(), [demoted + "starved"]),
    }[name]


def place_leaders(cluster):
    """Makes every client depend on the victim: as a coordinator, as a leader and as a follower."""
    brokers = [cluster.victim, *cluster.healthy.brokers]
    transfers = []
    with ThreadPoolExecutor(8) as pool:
        for state in cluster.json("cluster", "partitions", "--internal")["partitions"]:
            topic, partition = state["topic"], state["partition"]
            leader = cluster.victim if topic.startswith("__") else brokers[partition % len(brokers)]
            if topic != "__control" and state["leader_node"] != leader.node:
                transfers.append(pool.submit(cluster.make_leader, leader, topic, partition))
    for transfer in transfers:
        transfer.result()


def survive(name, cluster, load):
    fault, diagnosis = fault_of(name, cluster)
    # An election while the clients started may have moved the controller.
    cluster.make_controller(cluster.healthy.brokers[0] if name.endswith("link") else cluster.victim)
    place_leaders(cluster)
    run_once("before the fault", load.steps())

    # A frozen broker is like a crashed one: clients need another address.
    victim, healthy = cluster.victim, cluster.healthy.brokers
    responding, bootstrap = (healthy, [victim, *healthy]) if name == "frozen" else (cluster.brokers, [victim])
    health = {f"health of node {broker.node}": partial(cluster.wait_for_diagnosis, broker, diagnosis) for broker in responding}
    with fault, progressing("longest wait", load.steps()):
        run_once("from the start of the fault", health | load.new_clients(bootstrap))
        run_once("after the demotion", load.new_clients(bootstrap))

    cluster.wait_until_well()
    run_once("after the fault", load.new_clients([victim]))


def run(name, binary, checker, directory, start_load):
    if name == "stale":
        stale_metadata.run(binary, directory)
        return
    with running(binary, directory, has_images=name == "frozen") as cluster, ExitStack() as stack:
        cluster.choose_victim(is_controller=not name.endswith("link"))
        load = start_load(stack, cluster, directory)
        survive(name, cluster, load)
        load.verify(checker)


def main():
    names = ALL if sys.argv[3:] == ["all"] else sys.argv[3:] or SHORT
    if len(sys.argv) < 3 or not set(names) <= set(ALL):
        sys.exit(f"{__doc__}\nscenarios: {', '.join(ALL)}")
    if why := unusable():
        sys.exit(f"degraded: {why}")
    binary, checker = (os.path.abspath(path) for path in sys.argv[1:3])
    random.seed(default_seed())

    with tempfile.TemporaryDirectory(prefix="caudal-degraded-") as scratch:
        # Downloads and builds come first, because the namespaces have no route to the outside.
        drivers = {client: command[:-1] for client, command in transactions.client_commands("", scratch).items()}
        start_load = partial(Load, programs=kafka_clients.fetched(), drivers=drivers)
        for name in names:
            print(f"{name}:", flush=True)
            began = time.monotonic()
            directory = Path(tempfile.mkdtemp(dir=scratch))
            try:
                run(name, binary, checker, directory, start_load)
            except Broken as failure:
                for log in sorted(directory.glob("*.log")):
                    print(f"--- {log.name}", *log.read_text(errors="replace").splitlines()[-20:], sep="\n", file=sys.stderr)
                sys.exit(f"FAILED: {name}: {failure}")
            print(f"  passed in {time.monotonic() - began:.0f} s", flush=True)


if __name__ == "__main__":
    lifeline.main(main)
