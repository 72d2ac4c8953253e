"""Clients with only generated stubs publish and consume through HAProxy, and a checker verifies their history.

usage: python3 -m tests.streams.main CAUDAL [STEP…]

The steps are those of `steps.py`, which share one cluster, and `mixed`, which has its own with two brokers of the previous release.
`keys` and `ids` have their own too, and run only if they are named. `keys` reads by key through the faults of `key_steps.py`. `ids`
sends CAUDAL_PAYMENTS (100,000) payments with ids, and increments a counter conditionally, through those of `id_steps.py`.
`run.sh` installs the libraries and generates the stubs. After a failure, the logs and the clients' events are kept.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from tests.testbed import Broken, in_folder, lifeline, offline
from tests.faults import released
from tests.streams import haproxy, proxy, steps
from tests.streams.id_steps import run_ids
from tests.streams.key_steps import run_keys
from tests.streams.workload import CA, TOPICS, Workload, check

MEMBERS = 3
# On a busy machine, a starved broker would withdraw and end its streams, although no step has touched it.
SETTINGS = ["cluster.demotion=false"]


@contextmanager
def scratch_directory() -> Iterator[str]:
    """It becomes the working directory, where brokers and commands find the cluster key."""
    previous = os.getcwd()
    directory = tempfile.mkdtemp(prefix="caudal-streams-")
    os.chdir(directory)
    try:
        yield directory
    except Exception:
        print(f"the logs and the clients' events are in {directory}", file=sys.stderr)
        raise
    finally:
        os.chdir(previous)
    shutil.rmtree(directory)


@contextmanager
def running(binary: str, old_binary: str = "") -> Iterator[Workload]:
    """Three secured brokers behind HAProxy. With `old_binary`, the last two run that, and only the first is behind HAProxy."""
    with ExitStack() as stack:
        directory = stack.enter_context(scratch_directory())
        subprocess.run([binary, "security", "init"], check=True, capture_output=True)
        Path(CA).write_bytes(subprocess.run([binary, "security", "authority", "--pem"], check=True, capture_output=True).stdout)

        cluster = stack.enter_context(closing(in_folder(binary, directory, 3, SETTINGS, ["kafka", "http"])))
        first = cluster.brokers[0]
        for broker in cluster.brokers:
            broker.settings.remove("http.listen=127.0.0.1:0")
            broker.settings.append(f"tls.hosts={proxy.NAME}")
            broker.binary = old_binary or binary
        cluster.start()

        # As in a rolling upgrade, the release has founded the cluster.
        if old_binary:
            first.stop()
            first.binary = binary
            first.start()

        balancer = stack.enter_context(closing(haproxy.HAProxy([first] if old_binary else cluster.brokers, CA)))
        load = stack.enter_context(closing(Workload(cluster, balancer)))
        load.prepare()
        balancer.wait_until_all_are_ready()
        balancer.check_isolation()
        yield load


def start_clients(load: Workload) -> None:
    with load.step("the clients start"):
        for topic in (*TOPICS, "orders"):
            load.add_publisher(topic)
        for _ in range(MEMBERS):
            load.add_member()


def check_backlog(load: Workload) -> None:
    """A new group reads everything with a fixed window. Unlike the first, it meets the gaps that compaction has left."""
    reader = load.start_thin("consume", group="audit", open={"topics": list(TOPICS), "window": 1000})
    load.wait_for_commits(group="audit")
    reader.stop()
    check("audit", load.collect("audit"))


def is_compacted(load: Workload) -> bool:
    first_offset = load.admin.must("consume", "profiles", "-p", "0", "-n", "1", "-f", "%o")
    return int(first_offset) > 0


def run_faults(binary: str, names: Sequence[str]) -> None:
    with running(binary) as load:
        writer = load.start_full("transact", topic="orders", log=load.logs["orders"])
        start_clients(load)
        for name in names:
            steps.STEPS[name](load)

        with load.step("the last records are written"):
            load.wait_for_more([writer], "acknowledged")
            load.wait("the compacted topic is cleaned", lambda: is_compacted(load))
        # The writer stops last, so partitions end with an aborted transaction, and the group must commit past it.
        load.stop_publishers()
        writer.stop()
        aborted = sum(event["count"] for event in writer.events("aborted"))
        if not aborted:
            raise Broken("no record of an aborted transaction has reached the log")
        print(f"{aborted} records were written and aborted", flush=True)

        load.finish()
        check_backlog(load)


def has_preferred_coordinators(load: Workload) -> bool:
    partitions = load.admin.json("cluster", "partitions", "__groups")["partitions"]
    return all(partition["leader_node"] == partition["replicas"][0]["node_id"] for partition in partitions)


def choose_group_of_old_coordinator(load: Workload) -> None:
    # The upgraded broker has restarted, and would otherwise take its groups back during the test.
    load.wait("every group is at its preferred coordinator", lambda: has_preferred_coordinators(load))
    for number in range(50):
        load.group = f"mixed-{number}"
        # The topic is still empty, so a consumer would commit nothing, and leave no group.
        load.admin.must("group", "seek", load.group, "--topic", "orders", "--to", "start", "--execute")
        if load.coordinator() is not load.cluster.brokers[0]:
            return
    raise Broken("no broker of the release coordinates a group")


def run_mixed(binary: str, old_binary: str) -> None:
    with running(binary, old_binary) as load:
        choose_group_of_old_coordinator(load)
        start_clients(load)
        steps.join_and_leave(load)

        new = load.cluster.brokers[0]
        leaders = {partition["leader_node"] for partition in load.admin.json("cluster", "partitions", "orders")["partitions"]}
        if load.coordinator() is new or leaders == {new.node}:
            raise Broken("the brokers of the release no longer lead partitions and coordinate the group")
        steps.restart(load, load.coordinator(), "the coordinator of the release is killed", is_killed=True)
        load.stop_publishers()
        load.finish()


def main() -> None:
    defaults = [*steps.STEPS, "mixed"]
    known = [*defaults, "keys", "ids"]
    names = sys.argv[2:] or defaults
    if len(sys.argv) < 2 or not set(names) <= set(known):
        sys.exit(f"usage: python3 -m tests.streams.main CAUDAL [STEP…]\nsteps: {' '.join(known)}")
    binary = os.path.abspath(sys.argv[1])
    old_binary = released.binary() if "mixed" in names else ""
    offline.isolate()
    # gRPC would send the connections to the load balancer's name to the closed proxy.
    os.environ["no_proxy"] += f",{proxy.NAME}"

    try:
        if faults := [name for name in names if name in steps.STEPS]:
            print("--- three brokers behind HAProxy", flush=True)
            run_faults(binary, faults)
        if old_binary:
            print(f"--- one broker behind HAProxy, and two of {released.VERSION}", flush=True)
            run_mixed(binary, old_binary)
        if "keys" in names:
            print("--- reads by key from three brokers behind HAProxy", flush=True)
            with running(binary) as load:
                run_keys(load)
        if "ids" in names:
            print("--- ids and conditional writes at three brokers behind HAProxy", flush=True)
            with running(binary) as load:
                run_ids(load)
    except Broken as error:
        sys.exit(f"FAILED: {error}")


if __name__ == "__main__":
    lifeline.main(main)
