"""The scenario of degraded.py in which settings, topics and users change."""

import os
import time
from unittest import mock

from tests.testbed import Broken, Remote
from tests.faults.degraded_cluster import running

RECORDS = 100
RETENTION_SECONDS = 30
# Two of the broker's retention passes.
PASSES_SECONDS = 20


def create(cluster, topic, *options):
    """Creates a topic with a partition on each broker, and fills it."""
    cluster.must("topic", "create", topic, "-p", "3", *options)
    records = "".join(f"{partition} record\n" for partition in range(3)) * RECORDS
    cluster.must("produce", topic, "-f", r"%p %v\n", stdin=records.encode())


def count(cluster, topic):
    return len(cluster.must("consume", topic, "-o", "start", "-e").splitlines())


def change(cluster, *command, expected=0):
    """The command must exit with this code, and name the broker that it has not reached."""
    code, _, errors = cluster.healthy.run(*command)
    if code != expected or f"node {cluster.victim.node} has not confirmed" not in errors:
        raise Broken(f"`{' '.join(command)}` exited with code {code}, and must name node {cluster.victim.node}: {errors}")


def run(binary, directory):
    """Cuts the link between the controller and one broker of a secured cluster."""
    key = directory / "cluster.key"
    Remote(binary, "127.0.0.1:0").must("security", "init", "--cluster-key", str(key))
    environment = {"CAUDAL_CLUSTER_KEY": key.read_text(), "XDG_CONFIG_HOME": str(directory)}
    with mock.patch.dict(os.environ, environment), running(binary, directory) as cluster:
        cluster.choose_victim(is_controller=False)
        victim = cluster.victim
        controller = cluster.healthy.brokers[0]
        victim.must("user", "create", "alice", "--admin", "--save")
        create(cluster, "recreated", "-r", "1")
        [partition] = [number for number in range(3) if cluster.leader("recreated", number) is victim]

        def accepts_write():
            return victim.run("--timeout", "3s", "produce", "recreated", "-p", str(partition), stdin=b"late\n")[0] == 0

        def accepts_user():
            with mock.patch.dict(os.environ):
                del os.environ["CAUDAL_CLUSTER_KEY"]
                return victim.run("--timeout", "3s", "--no-cluster-key", "--profile", "alice", "topic", "list")[0] == 0

        cluster.wait_until("the victim accepts the user and a write", lambda: accepts_user() and accepts_write())
        kept = {"single": "1", "replicated": "3"}
        for topic, replicas in kept.items():
            create(cluster, topic, "-r", replicas, "-c", f"retention.ms={RETENTION_SECONDS}s", "-c", "segment.ms=1s")
        expired = time.monotonic() + RETENTION_SECONDS + PASSES_SECONDS

        with cluster.cut(controller):
            began = time.monotonic()
            change(cluster, "topic", "alter", *kept, "--set", "retention.ms=-1")
            change(cluster, "user", "delete", "alice", "--yes", expected=4)
            cluster.wait_until("the victim rejects the deleted user", lambda: not accepts_user())
            print(f"  seconds: from the cut until the deleted user had given up {time.monotonic() - began:.1f}", flush=True)
            change(cluster, "topic", "delete", "recreated", "--yes")
            cluster.healthy.must("topic", "create", "recreated", "-p", "3", "-r", "1")
            for broker in cluster.brokers:
                cluster.wait_until(f"node {broker.node} reports the stale broker", lambda asked=broker: demotions(asked) == {victim.node: "stale-metadata"}, 1)

            # A write may succeed, but only by reaching the new topic on another broker.
            acknowledged = 0
            while True:
                acknowledged += accepts_write()
                if accepts_user():
                    raise Broken("the stale broker accepts a deleted user")
                if time.monotonic() > expired:
                    break
                time.sleep(2)

        cluster.wait_until_well()
        counts = {topic: count(cluster, topic) for topic in (*kept, "recreated")}
        if counts["recreated"] < acknowledged or any(counts[topic] != 3 * RECORDS for topic in kept):
            raise Broken(f"records are lost: {counts} remain of {3 * RECORDS}, {3 * RECORDS} and {acknowledged}")
        cluster.wait_until("the victim accepts writes again", accepts_write)
        print(f"  records: {counts}", flush=True)


def demotions(asked):
    return {node["node_id"]: node["demotion"] for node in asked.json("cluster", "nodes")["nodes"] if node["demotion"]}
