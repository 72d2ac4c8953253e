"""The same three scenarios for each client library in PUBSUB_CLIENTS."""

import json
import os
import re
import subprocess
from functools import partial

import pytest

from tests.testbed import wait_until
from tests.pubsub.programs import Drivers
from tests.pubsub.servers import java_trust, lag, running

TOPIC = "projects/shop/topics/orders"
PLAIN, ORDERED, ONCE, BOTH = (f"projects/shop/subscriptions/{name}" for name in ("plain", "ordered", "once", "ordered-once"))
# The load pauses at these numbers of messages, so that a slow machine does not build up a backlog.
UNPUBLISHED_MAX, UNACKED_MAX = 20, 300

pytestmark = pytest.mark.parametrize("client", os.environ["PUBSUB_CLIENTS"].split())


def subscribe(drivers, subscriptions):
    for subscription in subscriptions:
        drivers.all[0].send("subscription", subscription, TOPIC)
        drivers.wait(f"{subscription} exists", partial(drivers.history.count, "created", name=subscription))
        for driver in drivers.all:
            driver.send("subscribe", subscription)


def drain(brokers, drivers, subscriptions):
    """Waits until the brokers have nothing left to deliver. An acknowledgement that they forgot causes a redelivery first."""
    history, sent = drivers.history, sum(driver.sent for driver in drivers.all)
    drivers.wait(f"{sent} messages are published", lambda: len(history.published) == sent)
    drivers.wait("no subscription has lag", lambda: all(lag(brokers, name) == 0 for name in subscriptions))
    drivers.check()
    for subscription in subscriptions:
        assert history.missing(subscription) == [], f"{subscription} has lost messages"
        assert history.count("nack", name=subscription) > 0
    drivers.wait("most acknowledgements are confirmed", lambda: len(history.confirmed[ONCE]) > sent / 2)


def round_trip(brokers, drivers, subscriptions):
    [driver] = drivers.all
    driver.send("topic", TOPIC)
    subscribe(drivers, subscriptions)
    driver.publish(TOPIC, 60)
    drain(brokers, drivers, subscriptions)
    assert set(brokers.must("consume", "shop.orders", "-e").decode().split()) == set(drivers.history.data.values())


def test_the_emulator_setting_is_enough(client, tmp_path):
    with running(tmp_path, 1) as brokers, Drivers(client, tmp_path) as drivers:
        drivers.start(brokers)
        round_trip(brokers, drivers, [PLAIN, ORDERED, ONCE, BOTH])


def apply_load(drivers):
    history = drivers.history
    if all(len(history.missing(name)) < UNACKED_MAX for name in (ORDERED, ONCE)):
        for driver in drivers.all:
            if driver.sent - history.count("published", driver.name) < UNPUBLISHED_MAX:
                driver.publish(TOPIC, 2)


def make_progress(drivers, when, count, driver=None):
    """Applies load until `driver`, or all together, have published `count` more messages and handled as many in each subscription."""
    history, kinds = drivers.read(), [("published", driver, TOPIC), ("ack", driver, ORDERED), ("confirmed", driver, ONCE)]
    targets = {kind: history.count(*kind) + count for kind in kinds}
    drivers.wait(f"messages flow {when}", lambda: all(history.count(*kind) >= targets[kind] for kind in kinds), partial(apply_load, drivers))


def test_killed_brokers_lose_nothing_and_stop_no_subscriber(client, tmp_path):
    """Each broker serves one driver and is killed in turn, so every endpoint, partition leader and coordinator fails."""
    with running(tmp_path, 3) as brokers, Drivers(client, tmp_path) as drivers:
        brokers.must("topic", "create", "shop.orders", "-p", "3", "-r", "3")
        for broker in brokers.brokers:
            drivers.start(broker)
        subscribe(drivers, [ORDERED, ONCE])
        for driver in drivers.all:
            make_progress(drivers, f"through {driver.name}", 1, driver.name)
        kills = [(broker, broker.kill) for broker in brokers.brokers] * int(os.environ.get("CAUDAL_ROUNDS", "1"))
        for broker, fault in [(brokers.brokers[0], brokers.brokers[0].stop), *kills]:
            make_progress(drivers, "with all brokers", 50)
            fault()
            make_progress(drivers, f"without broker {broker.node}", 50)
            broker.start()
            drivers.wait("the cluster is healthy", lambda: brokers.run("cluster", "health")[0] == 0, partial(apply_load, drivers))
        for driver in drivers.all:
            make_progress(drivers, f"through {driver.name} again", 10, driver.name)
        drain(brokers, drivers, [ORDERED, ONCE])
        history = drivers.history
        print(f"{len(kills)} kills, {len(history.published)} messages, {len(history.confirmed[ONCE])} confirmed exactly once")


def trust(client, ca):
    """The environment in which a client trusts a CA."""
    if client != "java":
        return {"SSL_CERT_FILE" if client == "go" else "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": str(ca)}
    return java_trust(ca)


def test_a_credentials_file_authenticates_its_user(client, tmp_path, monkeypatch):
    # Brokers and commands find the cluster key in their working directory.
    monkeypatch.chdir(tmp_path)
    subprocess.run([os.environ["CAUDAL_BIN"], "security", "init"], check=True, capture_output=True)
    ca, credentials = tmp_path / "ca.pem", tmp_path / "billing.json"
    with running(tmp_path, 1) as brokers, Drivers(client, tmp_path) as drivers:
        ca.write_bytes(brokers.must("security", "authority", "--pem"))
        brokers.must("user", "create", "billing", "--no-password")
        brokers.must("access", "allow", "billing", "all", "shop.*", "--group", "shop.*")
        brokers.must("user", "key", "billing", "--for", "pubsub", "--file", str(credentials))
        assert "google" not in json.loads(credentials.read_text())["token_uri"]
        driver = drivers.start(brokers, {"GOOGLE_APPLICATION_CREDENTIALS": str(credentials), **trust(client, ca)})
        round_trip(brokers, drivers, [ORDERED, ONCE])

        driver.send("topic", "projects/bank/topics/orders")
        [failure] = wait_until("a topic in another project is denied", lambda: drivers.read().failures)
        assert re.search("PermissionDenied|PERMISSION_DENIED", failure)
