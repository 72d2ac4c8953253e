#!/usr/bin/env python3
"""Upgrades a cluster from each release to today's brokers under load, one broker at a time, and back again.

usage: upgrade.py CAUDAL CHECK_HISTORY [ROUNDS] [SEED]

Three brokers, three replicas of each partition. Producers, a reader that follows and the members of a group are clients of
both releases, and live through all rounds. In a round each broker is stopped, or killed, and started again with the other
binary, until all are new, and then until all are old. Between two of them topics are made, changed and removed, and a member
is killed. Nobody gets an error, and nothing is lost. Needs no root.

Releases are built from the history of this clone. `CAUDAL_FROM=COMMIT` selects one of them, and `CAUDAL_RELEASED` names a
prebuilt binary of it.
"""

import itertools
import os
import random
import re
import sys
import tempfile

import clients
import lifeline
import released
import seeded
from cluster import Cluster, finish, in_folder
from group import Group, Sheet

PARTITIONS, MEMBERS = 6, 3

# It knows only level 1: a paced topic would end the way back to it.
FIRST_RELEASE = "3830496"

unusable = released.unusable


class Mixed(Cluster):
    """Every second client is of the other release."""

    def __init__(self, brokers, binaries, commit):
        super().__init__(brokers)
        self.durabilities = itertools.cycle(("synced",) if commit == FIRST_RELEASE else ("synced", "memory"))
        self.binaries = itertools.cycle(binaries)

    def caudal(self, *arguments, **more):
        self.binary = next(self.binaries)
        return super().caudal(*arguments, **more)


def replace(cluster, broker, binary):
    """Today's binary instead of the other one, or the other way round, over the same folder."""
    random.choice((broker.stop, broker.stop, broker.stop, broker.kill))()
    broker.binary = binary
    cluster.start([broker])


def manage(cluster, number):
    """What somebody does while brokers of two releases run."""
    topic = f"made-{number}"

    def must(*words, stdin=b""):
        # The machine may be busy: only what never comes is an error.
        return cluster.must("--timeout", f"{clients.PATIENCE}s", *words, stdin=stdin)

    must("topic", "create", topic, "-p", "3", "-r", "3", "-c", f"durability={next(cluster.durabilities)}")
    must("topic", "alter", topic, "--set", "retention.ms=1d")
    must("topic", "add-partitions", topic, "-n", "1")
    must("produce", topic, stdin=b"one\ntwo\n")
    read = must("consume", topic, "-e")
    if sorted(read.split()) != [b"one", b"two"]:
        raise clients.Broken(f"{topic} holds {read!r}")
    must("topic", "delete", topic, "--yes")


def turn(cluster, group, producers, binary, numbers):
    """All brokers to this binary, one after the other."""
    for broker in random.sample(cluster.brokers, len(cluster.brokers)):
        replace(cluster, broker, binary)
        clients.wait_for_more_acks(cluster, producers, 50)
        cluster.wait_until_well()
        manage(cluster, next(numbers))
    for member in group.take_some((1,)):
        member.kill()
    group.fill()
    group.wait_until_well()


def errors(cluster):
    """What brokers logged as lost or stopped."""
    found = []
    for broker in cluster.brokers:
        with open(broker.log, errors="replace") as log:
            found += [f"broker {broker.node}: {line}" for line in log if re.search(r"\bERROR\b|panicked", line)]
    return found


def run(cluster, history, sheet, count, old, new):
    cluster.start()
    cluster.create_topic(PARTITIONS)
    reader, numbers = clients.Reader(cluster), itertools.count(1)
    producers = [clients.Producer(cluster, history, range(n, PARTITIONS, 2), 300, "10s") for n in (0, 1)]
    group = Group(cluster, sheet, MEMBERS, PARTITIONS)
    try:
        group.wait_until_well()
        for number in range(count):
            for name, binary in (("today's", new), ("the release's", old)):
                turn(cluster, group, producers, binary, numbers)
                print(f"round {number + 1}/{count}: all brokers are {name}", flush=True)
        # What was written under both is read by today's.
        turn(cluster, group, producers, new, numbers)
        finish(cluster, producers, [reader, group], history)
    finally:
        group.close()
        reader.close()
        for producer in producers:
            producer.kill()
    return sum(producer.acked for producer in producers)


def upgrade(commit, new, checker, count):
    old = released.binary(commit)
    with tempfile.TemporaryDirectory(prefix="caudal-upgrade-") as folder:
        history, sheet = clients.History(os.path.join(folder, "history")), Sheet(os.path.join(folder, "sheet"))
        cluster = Mixed(in_folder(old, folder, 3).brokers, (old, new), commit)
        try:
            acked = run(cluster, history, sheet, count, old, new)
        finally:
            cluster.close()
        code, said = history.check(checker)
        logged = errors(cluster)
    print(said)
    if code != 0 or logged:
        sys.exit(f"FAILED: whoever upgrades brokers of release {commit} meets this:\n{''.join(logged) or said}")
    print(f"upgrade: {count} times from {commit} to today's and back, {acked} records acknowledged, none lost, no error")


def main():
    binary, checker, count, seed = seeded.arguments(1)
    for commit in released.releases():
        # Each alone can be repeated.
        random.seed(seed)
        upgrade(commit, binary, checker, count)


if __name__ == "__main__":
    lifeline.main(main)
