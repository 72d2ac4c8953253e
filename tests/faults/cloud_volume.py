"""The volume of a broker completes no request, or too few. Unlike a frozen file system, that blocks only the broker's syncs.

usage: python3 -m tests.faults.cloud_volume CAUDAL

Needs root, FUSE and mkfs.xfs.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

from benches.cloud import models, volumes
from tests.testbed import Broken, in_folder, lifeline
from tests.faults import clients

TOPIC = "orders"
# Longer than a volume must be saturated for a warning.
HANG_SECONDS = 30
OVERLOADED = volumes.Limits(latency_us=1000, iops=100, megabytes_per_second=0.25)
# Each sync takes much longer than the producers pause between two batches.
SLOW = volumes.UNLIMITED._replace(latency_us=100_000)


def transfer_to_stalled(cluster, victim, volume):
    """The broker that was to take over a leadership must still name the real leader."""
    cluster.must("topic", "create", TOPIC, "-p", "3", "-r", "3")
    partition = next(number for number in range(3) if cluster.leader(TOPIC, number) is not victim)
    leader = cluster.leader(TOPIC, partition)
    cluster.must("produce", TOPIC, "-p", str(partition), stdin=b"before\n")
    cluster.wait_until_well()

    def leader_and_epoch(broker):
        state = broker.json("cluster", "partitions", TOPIC)["partitions"][partition]
        return state["leader_node"], state["leader_epoch"]

    # The victim is idle, so the new term is the first write that it cannot sync.
    volume.set_limits(volumes.FROZEN)
    leader.run("cluster", "transfer-leader", f"{TOPIC}:{partition}", "--to", str(victim.node), "--timeout", "3s")
    if f'starting an election partition="{TOPIC}:{partition}" term={leader_and_epoch(leader)[1] + 1} ' not in Path(victim.log).read_text():
        raise Broken(f"the transfer did not reach the stalled broker:\n{victim.tail()}")

    victim.wait_until("the stalled broker names the leader", lambda: leader_and_epoch(victim) == leader_and_epoch(leader))
    victim.must("produce", TOPIC, "-p", str(partition), stdin=b"during\n")
    volume.set_limits(volumes.UNLIMITED)
    cluster.wait_until_well()
    records = victim.must("consume", TOPIC, "-e").split()
    if records != [b"before", b"during"]:
        raise Broken(f"{TOPIC} has {records}")


def shutdown_under_load(cluster, victim, volume):
    """The other brokers commit without the victim, so new entries reach it during every sync. It must exit anyway."""
    clients.create_topic(cluster, 3)
    history = clients.History(Path(victim.log).with_name("history"))
    producers = clients.load(cluster, history, 3, per_second=200, timeout="60s")
    try:
        volume.set_limits(SLOW)
        clients.wait_for_more_acks(cluster, producers, 1000)
        victim.stop()
        # The shutdown did not end because the load had.
        clients.wait_for_more_acks(cluster, producers, 100)
    finally:
        for producer in producers:
            producer.kill()

    volume.set_limits(volumes.UNLIMITED)
    victim.start()
    cluster.wait_until_well()


def health(broker):
    """The texts of the problems and warnings, by kind."""
    report = json.loads(broker.run("cluster", "health", "--json")[1])
    return {problem["kind"]: problem["text"] for problem in report["problems"] + report.get("warnings", [])}


def start_producer(broker, megabytes):
    load = ("--topic", TOPIC, "--size", "100000", "--records", str(10 * megabytes), "--no-verify")
    return broker.caudal("bench", "produce", *load, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def hung_or_overloaded(_cluster, broker, volume):
    """Both block a sync for longer than 10 s. Health must tell them apart, also just after the fault."""
    broker.must("topic", "create", TOPIC, "-p", "1")
    broker.must("produce", TOPIC, stdin=b"before\n")

    volume.set_limits(volumes.FROZEN)
    thaw_at = time.monotonic() + HANG_SECONDS
    producer = start_producer(broker, 1)
    broker.wait_until("the disk is reported as hung", lambda: "frozen" in health(broker).get("stalled", ""), 1)
    time.sleep(max(0, thaw_at - time.monotonic()))
    volume.set_limits(volumes.UNLIMITED)
    broker.wait_until("the stall has ended", lambda: "stalled" not in health(broker), 1)
    # The broker looks once a second.
    time.sleep(2)
    if "disk-saturated" in health(broker):
        raise Broken("a disk that was hung is reported as saturated")
    producer.kill()
    producer.wait()

    def is_reported_as_overloaded():
        report = health(broker)
        if "frozen" in report.get("stalled", ""):
            raise Broken(f"an overloaded disk is reported as hung: {report}")
        return "disk-saturated" in report and "overloaded" in report.get("stalled", "")

    volume.set_limits(OVERLOADED)
    producer = start_producer(broker, 64)
    broker.wait_until("the disk is reported as overloaded", is_reported_as_overloaded, 1)
    producer.kill()
    producer.wait()


def run(scenario, binary, brokers):
    with tempfile.TemporaryDirectory(prefix="caudal-volume-") as name:
        directory = Path(name)
        cluster = in_folder(binary, directory, brokers)
        victim = cluster.brokers[-1]
        with volumes.mounted(Path(victim.data), "xfs", 0, directory) as volume, closing(cluster):
            cluster.start()
            cluster.wait_until_well()
            try:
                scenario(cluster, victim, volume)
            finally:
                # A process that waits for the volume cannot be killed.
                volume.set_limits(volumes.UNLIMITED)
    print(f"{scenario.__name__}: passed", flush=True)


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    models.isolate_mounts()
    binary = os.path.abspath(sys.argv[1])
    run(hung_or_overloaded, binary, brokers=1)
    run(transfer_to_stalled, binary, brokers=3)
    run(shutdown_under_load, binary, brokers=3)


if __name__ == "__main__":
    lifeline.main(main)
