"""Three brokers of which one has a wrong clock, by minutes to years: nothing is deleted, forgotten or refused for it.

usage: python3 -m tests.faults.clocks CAUDAL CHECK_HISTORY [ROUNDS] [SEED]

In each round the clock of one broker is set, while it runs or before it starts. The cluster must name it, let others lead,
and go on; then the clock is right again. Producers and a reader live through all rounds, and a group at rest keeps its
offsets. Only the brokers see another time (`wrong_clock.c`, preloaded): the machine's clock is not touched. Needs no root.
"""

import os
import random
import shutil
import struct
import subprocess
import sys
import tempfile
import time

from tests import testbed
from tests.testbed import Broken, Cluster, lifeline, loopback_settings
from tests.faults import clients, seeded
from tests.faults.clients import finish

PARTITIONS = 3
GROUP = "at-rest"
HOUR, DAY = 3600, 86400
WRONG = [seconds * sign for seconds in (90, 2 * HOUR, 8 * DAY, 400 * DAY, 30 * 365 * DAY) for sign in (1, -1)]
RETENTION_LOOKS = 11  # seconds in which every partition is looked at for what is too old


def unusable():
    """Why it cannot be done here, or nothing."""
    return None if shutil.which("cc") else "needs cc"


class Broker(testbed.Broker):
    """A broker whose clock can be set."""

    def __init__(self, binary, data, settings, library):
        self.clock = f"{data}.clock"
        self.set_clock(0)
        wrap = ("env", f"LD_PRELOAD={library}", f"WRONG_CLOCK={self.clock}")
        super().__init__(binary, data, f"{data}.log", wrap, settings)

    def set_clock(self, ahead_seconds):
        with open(self.clock, "r+b" if os.path.exists(self.clock) else "wb") as file:
            file.write(struct.pack("=q", ahead_seconds * 1000))


def build_library(folder):
    library = os.path.join(folder, "wrong_clock.so")
    source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "wrong_clock.c")
    subprocess.run(["cc", "-shared", "-fPIC", "-O1", "-o", library, source, "-ldl"], check=True)
    return library


def start(binary, folder):
    library = build_library(folder)
    settings = enumerate(loopback_settings(3), 1)
    return Cluster([Broker(binary, os.path.join(folder, f"broker{n}"), each, library) for n, each in settings])


def is_named(cluster, broker):
    _, out, _ = cluster.run("cluster", "health", "--output", "json")
    return "clock-apart" in out.decode() and f"node {broker.node}" in out.decode()


def leads(cluster, broker):
    partitions = cluster.json("cluster", "partitions", clients.TOPIC)["partitions"]
    return any(one["leader_node"] == broker.node for one in partitions)


def clock_round(cluster, producers):
    broker, wrong, restarts = random.choice(cluster.brokers), random.choice(WRONG), random.random() < 0.5
    others = Cluster([one for one in cluster.brokers if one is not broker])
    if restarts:
        broker.kill()
    broker.set_clock(wrong)
    if restarts:
        cluster.start([broker])
    cluster.wait_until(f"broker {broker.node} is named, {wrong} s off", lambda: is_named(others, broker))
    cluster.wait_until(f"broker {broker.node} leads nothing", lambda: not leads(others, broker))
    time.sleep(RETENTION_LOOKS)
    clients.wait_for_more_acks(cluster, producers, 50)
    if leads(others, broker):
        raise Broken(f"broker {broker.node} leads again with a clock {wrong} s off\n{cluster.tail()}")
    broker.set_clock(0)
    cluster.wait_until_well()
    return f"broker {broker.node} {'started' if restarts else 'was'} {wrong} s off"


def committed(cluster):
    """What the group that nobody is in has committed, by partition."""
    partitions = cluster.json("group", "describe", GROUP)["groups"][0]["partitions"]
    return {one["partition"]: one["committed"] for one in partitions}


def run(cluster, history, count):
    cluster.start()
    clients.create_topic(cluster, PARTITIONS)
    cluster.must("group", "seek", GROUP, "--to", "start", "--topic", clients.TOPIC, "--execute")
    before = committed(cluster)
    reader, producers = clients.Reader(cluster), clients.load(cluster, history, PARTITIONS, per_second=200)
    try:
        clients.wait_for_acks(cluster, producers, 50)
        for number in range(count):
            print(f"round {number + 1}/{count}: {clock_round(cluster, producers)}", flush=True)
        if committed(cluster) != before:
            raise Broken(f"the group had committed {before}, and now {committed(cluster)}")
        finish(cluster, producers, [reader], history)
    finally:
        reader.close()
        for producer in producers:
            producer.kill()
    return sum(producer.acked for producer in producers)


def main():
    binary, checker, count, seed = seeded.arguments(3)
    with tempfile.TemporaryDirectory(prefix="caudal-clocks-") as folder:
        history, cluster = clients.History(os.path.join(folder, "history")), start(binary, folder)
        try:
            acked = run(cluster, history, count)
        finally:
            cluster.close()
        code, said = history.check(checker)
    print(said)
    if code != 0:
        sys.exit(f"FAILED: the brokers broke their word (seed {seed})")
    print(f"clocks: {count} rounds, {acked} records acknowledged, none lost or refused")


if __name__ == "__main__":
    lifeline.main(main)
