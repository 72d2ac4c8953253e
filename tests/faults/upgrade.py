"""Upgrades a cluster from the previous release to today's brokers under load, one broker at a time, and back again.

usage: python3 -m tests.faults.upgrade CAUDAL CHECK_HISTORY [ROUNDS] [SEED]

Three brokers, three replicas of each partition. Producers, a reader that follows and the members of a group are clients of
both releases, and live through all rounds. In a round each broker is stopped, or killed, and started again with the other
binary, until all are new, and then until all are old. Between two of them topics are made, changed and removed, and a member
is killed. Nobody gets an error, and nothing is lost. Needs no root.

`caudal cluster upgrade` must activate nothing while a broker of the release runs. After the last round, all brokers are upgraded
again, that command activates today's format level under the same load, and each broker restarts once more.

The release founds the cluster, because one that only today's brokers found starts at a format level that the release may not support.

`released.py` describes where the release's binary comes from.
"""

import itertools
import os
import random
import re
import subprocess
import sys
import tempfile

from tests.testbed import PATIENCE, Broken, Cluster, Remote, in_folder, lifeline
from tests.faults import clients, released, seeded
from tests.faults.clients import finish
from tests.faults.group import Group, Sheet

PARTITIONS, MEMBERS = 6, 3
RELEASED_LEVEL, NEWEST_LEVEL = 4, 5

# New topics take these settings in turn. The release must support each.
TOPIC_SETTINGS = ("durability=synced", "durability=memory", "cleanup.policy=compact", "schema.encoding=json")

unusable = released.unusable


class Mixed(Cluster):
    """Every second client is of the other release."""

    def __init__(self, brokers, old, new):
        super().__init__(brokers)
        self.topic_settings = itertools.cycle(TOPIC_SETTINGS)
        self.old, self.new = old, new
        self.binaries = itertools.cycle((old, new))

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
        return cluster.must("--timeout", f"{PATIENCE}s", *words, stdin=stdin)

    must("topic", "create", topic, "-p", "3", "-r", "3", "-c", next(cluster.topic_settings))
    must("topic", "alter", "--yes", topic, "--set", "retention.ms=1d")
    must("topic", "add-partitions", topic, "-n", "1")
    must("produce", topic, "-f", r"%k %v\n", stdin=b"1 one\n2 two\n")
    read = must("consume", topic, "-e")
    if sorted(read.split()) != [b"one", b"two"]:
        raise Broken(f"{topic} holds {read!r}")
    must("topic", "delete", topic, "--yes")


def levels(cluster):
    """The format levels that the brokers report as active."""
    return {Remote(cluster.new, broker.address).json("cluster", "info")["format_level"] for broker in cluster.brokers}


def expect_level(cluster, level):
    if (found := levels(cluster)) != {level}:
        raise Broken(f"format level {level} must be active, but the brokers report {found}\n{cluster.tail()}")


def activate_too_early(cluster):
    """The command must fail in a mixed cluster, whichever broker gets it."""
    is_mixed = any(broker.binary == cluster.new for broker in cluster.brokers)
    for broker in cluster.brokers:
        code, out, error = Remote(cluster.new, broker.address).run("cluster", "upgrade", "--yes")
        if is_mixed and (code != 1 or "older release" not in error):
            raise Broken(f"caudal cluster upgrade exited with {code} in a mixed cluster: {out.decode()}{error}")
    expect_level(cluster, RELEASED_LEVEL)


def activate(cluster):
    """Until now, a rollback must have been possible."""
    expect_level(cluster, RELEASED_LEVEL)
    Remote(cluster.new, cluster.address).must("--timeout", f"{PATIENCE}s", "cluster", "upgrade", "--yes")
    cluster.wait_until(f"every broker uses format level {NEWEST_LEVEL}", lambda: levels(cluster) == {NEWEST_LEVEL})


def expect_refusal(cluster):
    """The release must not touch a data directory of the newest level."""
    broker = cluster.brokers[0]
    broker.stop()
    done = subprocess.run([cluster.old, *broker.command()[1:]], capture_output=True, text=True, timeout=PATIENCE)
    if done.returncode == 0 or "reads formats up to" not in done.stderr:
        raise Broken(f"the release did not refuse the data directory, and exited with {done.returncode}: {done.stderr}")
    broker.start()


def turn(cluster, group, producers, binary, numbers):
    """All brokers to this binary, one after the other."""
    for broker in random.sample(cluster.brokers, len(cluster.brokers)):
        replace(cluster, broker, binary)
        clients.wait_for_more_acks(cluster, producers, 50)
        cluster.wait_until_well()
        manage(cluster, next(numbers))
        if any(one.binary == cluster.old for one in cluster.brokers):
            activate_too_early(cluster)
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
    clients.create_topic(cluster, PARTITIONS)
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
        activate(cluster)
        clients.wait_for_more_acks(cluster, producers, 50)
        turn(cluster, group, producers, new, numbers)
        expect_level(cluster, NEWEST_LEVEL)
        expect_refusal(cluster)
        finish(cluster, producers, [reader, group], history)
    finally:
        group.close()
        reader.close()
        for producer in producers:
            producer.kill()
    return sum(producer.acked for producer in producers)


def main():
    new, checker, count, _ = seeded.arguments(1)
    old = released.binary()
    with tempfile.TemporaryDirectory(prefix="caudal-upgrade-") as folder:
        history, sheet = clients.History(os.path.join(folder, "history")), Sheet(os.path.join(folder, "sheet"))
        cluster = Mixed(in_folder(old, folder, 3).brokers, old, new)
        try:
            acked = run(cluster, history, sheet, count, old, new)
        finally:
            cluster.close()
        code, said = history.check(checker)
        logged = errors(cluster)
    print(said)
    if code != 0 or logged:
        sys.exit(f"FAILED: whoever upgrades brokers of release {released.VERSION} meets this:\n{''.join(logged) or said}")
    print(f"upgrade: {count} times from {released.VERSION} to today's and back, then level {NEWEST_LEVEL}; {acked} records acknowledged, none lost, no error")


if __name__ == "__main__":
    lifeline.main(main)
