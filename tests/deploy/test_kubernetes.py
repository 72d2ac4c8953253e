"""The chart's pods form a cluster, and keep its records through restarts at new addresses and through scaling."""

import base64
import contextlib
import re
import shutil
import ssl
import subprocess
import threading

import pytest

from tests.deploy.containers import PATIENCE, Container, get, run, until
from tests.deploy.statefulset import StatefulSet

PASSWORD = "only-for-this-test"


def create_cluster(engine, **values):
    cluster = StatefulSet(engine, **values)
    cluster.scale()
    return cluster


def lines(count):
    return "".join(f"{number}\n" for number in range(count))


def stored(cluster, topic):
    return "".join(sorted(cluster.caudal("consume", topic, "-e").splitlines(keepends=True), key=int))


@contextlib.contextmanager
def producing(cluster, topic):
    """One producer in another pod writes numbers throughout. Afterwards the topic must hold each of them once."""
    client = Container(cluster.engine, [], {"CAUDAL_CLUSTER_KEY": cluster.engine.key}, cluster.engine.directory)
    command = client.command(["caudal", "produce", topic, "-b", cluster.domain, "--print", r"%v\n"])
    producer = subprocess.Popen(command, env=client.environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1)
    done, acknowledged = threading.Event(), []

    def write():
        while not done.wait(0.01):
            producer.stdin.write(f"{len(acknowledged)}\n")
            acknowledged.append(producer.stdout.readline())

    def await_progress():
        before = len(acknowledged)
        until("the producer makes progress", lambda: len(acknowledged) > before + 10 or not writer.is_alive())

    writer = threading.Thread(target=write, daemon=True)
    writer.start()
    try:
        await_progress()
        yield await_progress
        await_progress()
    finally:
        done.set()
    writer.join(PATIENCE)
    producer.stdin.close()
    assert producer.wait(PATIENCE) == 0
    assert stored(cluster, topic) == "".join(acknowledged) == lines(len(acknowledged))


def local_high_watermark(cluster, ordinal, topic, authority):
    login = {"Authorization": "Basic " + base64.b64encode(f"alice:{PASSWORD}".encode()).decode()}
    status, page = get(f"https://{cluster.pods[ordinal].names[0]}:7173/metrics", login, ssl.create_default_context(cadata=authority))
    assert status == 200, page
    return int(re.search(rf'^caudal_partition_high_watermark{{.*topic="{topic}".*}} (\d+)', page, re.M)[1])


def test_pods_wait_for_all_seeds_and_then_serve_kafka_clients_by_the_name_of_the_service(engine):
    cluster = StatefulSet(engine)
    cluster.start(2)
    until("the pod is alive", lambda: cluster.passes(2, "livenessProbe"))
    assert not cluster.passes(2, "readinessProbe")
    cluster.scale()
    cluster.caudal("topic", "create", "orders", "-p", "6", "-r", "3")
    kcat = [*cluster.pods[0].kcat(), "-b", f"{cluster.domain}:9092", "-t", "orders"]
    run(*kcat, "-P", input=lines(100))
    assert sorted(run(*kcat, "-C", "-e").split(), key=int) == lines(100).split()
    with pytest.raises(AssertionError, match="exit code .*TLS"):
        Container(engine, [], {}, cluster.volume(0)).execute("caudal", "topic", "list", "-b", cluster.domain)
    assert "other users" not in cluster.pods[0].log.read_text()


def test_a_rolling_update_waits_until_each_broker_has_caught_up(engine):
    cluster = create_cluster(engine)
    cluster.caudal("user", "create", "alice", "--admin", "--password-stdin", input=PASSWORD)
    authority = cluster.caudal("security", "authority", "--pem")
    cluster.caudal("topic", "create", "orders", "-p", "6", "-r", "3")
    cluster.caudal("topic", "create", "backlog", "-p", "1", "-r", "3")
    cluster.configure(settings={"log.format": "json"})
    backlog = 0
    with producing(cluster, "orders") as await_progress:
        for ordinal in (2, 1, 0):
            cluster.pods.pop(ordinal).stop()
            await_progress()
            cluster.pods[(ordinal + 1) % 3].execute("caudal", "produce", "backlog", input=("x" * 100_000 + "\n") * 500)
            backlog += 500
            cluster.start(ordinal)
            cluster.await_ready(ordinal)
            assert local_high_watermark(cluster, ordinal, "backlog", authority) == backlog


def test_all_pods_are_killed_and_return_at_new_addresses(engine):
    cluster = create_cluster(engine)
    cluster.caudal("topic", "create", "orders", "-p", "6", "-r", "3")
    cluster.caudal("produce", "orders", input=lines(100))
    while cluster.pods:
        cluster.pods.popitem()[1].kill()
    cluster.scale()
    assert stored(cluster, "orders") == lines(100)


def test_a_broker_is_added_and_removed(engine):
    cluster = create_cluster(engine)
    cluster.caudal("topic", "create", "orders", "-p", "6", "-r", "3")
    with producing(cluster, "orders") as await_progress:
        cluster.configure(replicaCount=4)
        cluster.scale()
        until("four brokers are listed", lambda: len(cluster.nodes()) == 4)
        nodes = cluster.nodes()
        cluster.caudal("cluster", "move", "orders:0", "--to", ",".join(nodes[f"caudal-{n}"] for n in (3, 2, 1)), "--yes")
        cluster.await_health()
        await_progress()
        cluster.caudal("cluster", "remove", nodes["caudal-3"], "--yes")
        assert cluster.pods[3].process.wait(PATIENCE) == 1
        cluster.pods.pop(3).kill()
        cluster.await_health()


def test_volumes_are_replaced_in_turn_without_a_command(engine):
    cluster = create_cluster(engine)
    cluster.caudal("topic", "create", "orders", "-p", "6", "-r", "3")
    cluster.caudal("produce", "orders", input=lines(100))
    old = set(cluster.nodes().values())
    for number in range(3):
        cluster.pods.pop(number).kill()
        shutil.rmtree(cluster.volume(number))
        cluster.scale()
    cluster.await_health()
    assert not old & set(cluster.nodes().values())
    assert stored(cluster, "orders") == lines(100)


def test_an_existing_volume_opens_under_another_uid(engine):
    cluster = create_cluster(engine, replicaCount=1)
    cluster.caudal("topic", "create", "orders", "-p", "1", "-r", "1")
    cluster.caudal("produce", "orders", input=lines(100))
    cluster.pods.pop(0).kill()
    ids = dict.fromkeys(["runAsUser", "runAsGroup", "fsGroup"], 1000680000)
    cluster.configure(replicaCount=1, podSecurityContext=ids | {"fsGroupChangePolicy": "OnRootMismatch"})
    cluster.scale()
    cluster.caudal("produce", "orders", input="100\n")
    assert stored(cluster, "orders") == lines(101)
    cluster.pods.pop(0).stop()


def test_a_single_broker_grows_to_three(engine):
    cluster = create_cluster(engine, replicaCount=1)
    cluster.caudal("topic", "create", "orders", "-p", "1", "-r", "1")
    cluster.caudal("produce", "orders", input=lines(100))
    # The seeds change, so the first pod is replaced as well. Here the new pods start while it is away.
    cluster.configure(replicaCount=3)
    cluster.pods.pop(0).stop()
    cluster.start(1)
    cluster.start(2)
    cluster.scale()
    until("three brokers are listed", lambda: len(cluster.nodes()) == 3)
    cluster.await_health()
    assert stored(cluster, "orders") == lines(100)
