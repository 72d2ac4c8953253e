"""kafka-reassign-partitions with --throttle, --verify, --cancel and --additional, also while the balancer moves partitions.

usage: python3 -m tests.kafka.reassign CAUDAL

`CLASSPATH` has Kafka's jars. Copying must not exceed the throttle by 15%; a lower rate is only printed, since it depends on the machine.
"""

import json
import os
import sys
import time
from pathlib import Path

from tests.testbed import PATIENCE, Broken, lifeline
from tests.faults.mixed_load import add_broker, expect, placements, running
from tests.kafka import tools

MIB = 1 << 20
PARTITIONS, PARTITION_MIB, THROTTLE = 3, 24, 2 * MIB


def tool(cluster, command, *patterns):
    output, problem = tools.run(tools.Step(command, list(patterns)), cluster.addresses("kafka"))
    if problem:
        raise Broken(f"{command}: {problem}\n{output}")
    return output


def reassign(cluster, topic, targets, flags, *patterns):
    plan = Path(cluster.brokers[0].log).with_name("plan.json")
    partitions = [{"topic": topic, "partition": number, "replicas": to} for number, to in enumerate(targets)]
    plan.write_text(json.dumps({"version": 1, "partitions": partitions}))
    tool(cluster, f"kafka-reassign-partitions --reassignment-json-file {plan} {flags}", *patterns)


def create(cluster, topic, partitions, mebibytes):
    cluster.must("topic", "create", topic, "-p", str(partitions), "-r", "3")
    for partition in range(partitions):
        cluster.must("produce", topic, "-p", str(partition), stdin=(b"x" * 1023 + b"\n") * (mebibytes << 10))


def has_throttles(cluster):
    return "throttled.rate=" in tool(cluster, "kafka-configs --describe --entity-type brokers")


def wait_for(cluster, targets):
    cluster.wait_until(f"the replicas are on {targets}", lambda: placements(cluster, "t") == [sorted(to) for to in targets], 0.5)


def throttled(cluster):
    first, second = [[1, 2, 4]] * PARTITIONS, [[2, 3, 4]] * PARTITIONS
    reassign(cluster, "t", first, "--execute --throttle 1000", "throttle limit was set to 1000", "Successfully started")
    reassign(cluster, "t", first, "--verify", "t-0 is still in progress")
    expect("throttles during the move", has_throttles(cluster), True)
    reassign(cluster, "t", first, "--cancel", "Successfully cancelled")
    wait_for(cluster, [[1, 2, 3]] * PARTITIONS)
    reassign(cluster, "t", first, "--execute --throttle 1000", "Successfully started")
    reassign(cluster, "t", second, f"--execute --additional --throttle {THROTTLE}", "Successfully started")
    began = time.monotonic()
    wait_for(cluster, second)
    ratio = PARTITIONS * PARTITION_MIB * MIB / (time.monotonic() - began) / THROTTLE
    print(f"copied at {ratio:.0%} of the throttle", flush=True)
    expect("the throttle is exceeded", ratio > 1.15, False)
    reassign(cluster, "t", second, "--verify", "t-0 is completed", "Clearing broker-level", "Clearing topic-level")
    expect("throttles after --verify", has_throttles(cluster), False)


def alongside_balancing(cluster):
    def moves():
        return cluster.json("cluster", "balancer", "status")["moves"]

    cluster.must("cluster", "balancer", "set", "--mode", "full", "--rate", "64KiB", "--yes")
    cluster.wait_until("the balancer moves a partition", moves, 1)
    reassign(cluster, "other", [[1, 2, 3]] * 8, "--cancel", "None of the specified partition reassignments are active")
    targets = [[4, 3, 2]] * PARTITIONS
    reassign(cluster, "t", targets, "--execute --throttle 1000", "Successfully started")
    cluster.wait_until_well()
    reassign(cluster, "t", targets, "--verify", "t-0 is completed", "Clearing broker-level")
    expect("the balancer's moves continue", bool(moves()), True)


def main():
    with running(os.path.abspath(sys.argv[1]), 3) as cluster:
        cluster.patience = 3 * PATIENCE
        cluster.must("cluster", "balancer", "set", "--mode", "repair", "--yes")
        create(cluster, "t", PARTITIONS, PARTITION_MIB)
        create(cluster, "other", 8, 8)
        add_broker(cluster)
        cluster.wait_until_well()
        throttled(cluster)
        alongside_balancing(cluster)
    print("reassign: passed")


if __name__ == "__main__":
    lifeline.main(main)
