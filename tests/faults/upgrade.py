"""Upgrades a cluster from each release to today's brokers under load, one broker at a time, and back again.

usage: python3 -m tests.faults.upgrade CAUDAL CHECK_HISTORY [ROUNDS] [SEED]

Three brokers, three replicas of each partition. Producers, a reader that follows and the members of a group are clients of
both releases, and live through all rounds. In a round each broker is stopped, or killed, and started again with the other
binary, until all are new, and then until all are old. Between two of them topics are made, changed and removed, and a member
is killed. Nobody gets an error, and nothing is lost. Needs no root.

The release founds the cluster, because one that only today's brokers found starts at a format level that the release may not support.

For releases before 0.3.0, another cluster rejects compaction while a broker of the release remains, and that attempt does not prevent
a downgrade. After compaction was used, the release rejects the data directory and leaves it unchanged.
Releases before 0.4.0 do the same after `caudal cluster upgrade` and a crash that leaves records in the journal.

Releases are built from the history of this clone. `CAUDAL_FROM=COMMIT` selects one of them, and `CAUDAL_RELEASED` names a
prebuilt binary of it.
"""

import itertools
import os
import random
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.testbed import PATIENCE, Broken, Broker, Cluster, in_folder, lifeline
from tests.testbed.broker import without_listener
from tests.faults import clients, journal, keyed, released, seeded
from tests.faults.clients import finish
from tests.faults.group import Group, Sheet

PARTITIONS, MEMBERS = 6, 3

# The settings of new topics at each format level. One above the release's level would prevent the downgrade.
TOPIC_SETTINGS = {1: "durability=synced", 2: "durability=memory", 3: "cleanup.policy=compact", 4: "schema.encoding=json"}
COMPACTION_LEVEL, JOURNAL_LEVEL = 3, 4

unusable = released.unusable


class Mixed(Cluster):
    """Every second client is of the other release."""

    def __init__(self, brokers, binaries, commit):
        super().__init__(brokers)
        self.topic_settings = itertools.cycle(setting for level, setting in TOPIC_SETTINGS.items() if level <= released.LEVELS[commit])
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
        return cluster.must("--timeout", f"{PATIENCE}s", *words, stdin=stdin)

    must("topic", "create", topic, "-p", "3", "-r", "3", "-c", next(cluster.topic_settings))
    must("topic", "alter", topic, "--set", "retention.ms=1d")
    must("topic", "add-partitions", topic, "-n", "1")
    must("produce", topic, "-f", r"%k %v\n", stdin=b"1 one\n2 two\n")
    read = must("consume", topic, "-e")
    if sorted(read.split()) != [b"one", b"two"]:
        raise Broken(f"{topic} holds {read!r}")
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


def compaction_is_rejected(cluster, old):
    """Whichever broker receives the request. Returns whether each error names an old broker."""
    are_named = []
    commands = (("create", keyed.TOPIC, "-c", "cleanup.policy=compact"), ("alter", clients.TOPIC, "--set", "cleanup.policy=compact"))
    for broker, command in itertools.product(cluster.brokers, commands):
        code, _, error = broker.run("topic", *command)
        are_named.append(any(f"node {one.node} runs an older release" in error for one in cluster.brokers if one.binary == old))
        # An old controller responds with its own message. A new one may still name a broker that was just upgraded.
        if code == 0 or not ("runs an older release" in error or "not supported yet" in error):
            raise Broken(f"compaction with an old broker: `topic {command[0]}` exited with {code}: {error}")
    return all(are_named)


def rejects_directory(broker, old):
    def contents():
        return {path: path.read_bytes() for path in Path(broker.data).rglob("*") if path.is_file()}

    before = contents()
    command = [old, "serve", "--data-dir", broker.data, *without_listener(old, "kafka"), *(f"--set={setting}" for setting in broker.settings)]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE, preexec_fn=lifeline.tie)
    print(f"the release exits with {done.returncode}: {done.stderr.strip()}")
    after = contents()
    changed = [path for path in before.keys() | after.keys() if before.get(path) != after.get(path)]
    if done.returncode <= 0 or "format" not in done.stderr or changed:
        raise Broken(f"the release must reject the format and change nothing; it changed {changed}")


def compact(cluster, old, new):
    cluster.start()
    clients.create_topic(cluster, 1)
    first, *others = cluster.brokers

    def restart(broker, binary):
        replace(cluster, broker, binary)
        cluster.wait_until_well()

    def is_named_after_downgrade():
        restart(first, old)
        # The controller learns of the older version a moment later.
        validate = ("topic", "create", keyed.TOPIC, "-c", "cleanup.policy=compact", "--dry-run")
        cluster.wait_until("the downgrade is noticed", lambda: cluster.run(*validate)[0] != 0)
        return compaction_is_rejected(cluster, old)

    for broker in others:
        restart(broker, new)
        compaction_is_rejected(cluster, old)
    restart(first, new)
    cluster.wait_until("a new controller names the old broker", is_named_after_downgrade)
    restart(first, new)
    # The controller learns of the new version a moment later.
    create = ("topic", "create", keyed.TOPIC, "-r", "3", *(f"--config={name}={value}" for name, value in keyed.SETTINGS.items()))
    cluster.wait_until("a compacted topic is accepted", lambda: cluster.run(*create)[0] == 0)
    table = keyed.Table()
    keyed.Producer(cluster, table, 1000).finish()
    cluster.wait_until("the topic is cleaned", lambda: keyed.files(first, "*.clean"))
    first.stop()
    rejects_directory(first, old)
    cluster.start([first])
    cluster.wait_until_well()
    table.check(keyed.read(cluster))
    cluster.stop()


def compact_after_upgrade(commit, new):
    old = released.binary(commit)
    with tempfile.TemporaryDirectory(prefix="caudal-upgrade-") as directory:
        cluster = in_folder(old, directory, 3)
        cluster.binary = new
        try:
            compact(cluster, old, new)
        finally:
            cluster.close()


def journal_after_upgrade(commit, new, checker):
    old = released.binary(commit)
    with tempfile.TemporaryDirectory(prefix="caudal-upgrade-") as directory:
        broker, history = Broker(old, Path(directory, "data"), Path(directory, "log")), clients.History(Path(directory, "history"))
        try:
            broker.start()
            broker.must("topic", "create", clients.TOPIC, "-p", str(PARTITIONS))
            broker.stop()
            broker.binary = new
            broker.start()
            producers = clients.wide_load(broker, history, PARTITIONS)
            clients.wait_for_acks(broker, producers, 500)
            if journal.metric(broker, "enabled"):
                raise Broken("the journal is enabled before `cluster upgrade`")
            broker.wait_until("level 4 is active", lambda: broker.json("cluster", "upgrade", "--yes")["format_level"] >= 4)
            journal.wait_until_in_use(broker)
            for process in (broker, *producers):
                process.kill()
            rejects_directory(broker, old)
            broker.start()
            journal.check_replayed(broker)
            clients.scan(broker, history)
        finally:
            broker.close()
        code, report = history.check(checker)
    if code != 0:
        sys.exit(f"FAILED: {report}")


def main():
    binary, checker, count, seed = seeded.arguments(1)
    for commit in released.releases():
        # Each alone can be repeated.
        random.seed(seed)
        upgrade(commit, binary, checker, count)
        if released.LEVELS[commit] < JOURNAL_LEVEL:
            journal_after_upgrade(commit, binary, checker)
        if released.LEVELS[commit] < COMPACTION_LEVEL:
            compact_after_upgrade(commit, binary)


if __name__ == "__main__":
    lifeline.main(main)
