"""Eight members of a group share 24 partitions while members and brokers are killed, stand still and are restarted.

usage: python3 -m tests.faults.members CAUDAL CHECK_HISTORY [ROUNDS] [SEED]

Three brokers, three replicas of each partition, a producer that never stops. In each round something happens to members
and, meanwhile, to brokers. Every record must be handled, and each partition by one member at a time: a record is handled
again only where its member was killed, or stood still for longer than its session, before it had committed. Needs no root.
"""

import contextlib
import os
import random
import signal
import sys
import tempfile
import time

from tests.testbed import in_folder, lifeline
from tests.faults import clients, seeded
from tests.faults.clients import finish
from tests.faults.group import PARTITIONS, Group, Sheet, stop


def unusable():
    """Why it cannot be done here: that is never so."""
    return None


@contextlib.contextmanager
def members_killed(group):
    killed = group.take_some((1, 1, 2, 4))
    for member in killed:
        member.kill()
    yield f"{len(killed)} members killed"
    group.fill()


@contextlib.contextmanager
def members_standing_still(group):
    still = group.take_some((1, 1, 2, 4))
    group.members += still
    for member in still:
        member.stand_still()
    yield f"{len(still)} members stood still"
    group.wait_until_gone(len(still))
    time.sleep(random.uniform(0, 2))
    for member in still:
        member.go_on()
    group.wait_until_well()
    for member in still:
        member.is_well()


@contextlib.contextmanager
def members_restarted(group):
    stop(group.take_some((1, 2, 4)))
    yield "members restarted in order"
    group.fill()


def broker_killed(cluster):
    broker = random.choice(cluster.brokers)
    broker.kill()
    time.sleep(random.uniform(0, 2))
    cluster.start([broker])
    return f"broker {broker.node} killed"


def broker_standing_still(cluster):
    broker = random.choice(cluster.brokers)
    broker.process.send_signal(signal.SIGSTOP)
    time.sleep(random.uniform(1, 5))
    broker.process.send_signal(signal.SIGCONT)
    return f"broker {broker.node} stood still"


def brokers_restarted(cluster):
    for broker in cluster.brokers:
        broker.stop()
        cluster.start([broker])
        cluster.wait_until_well()
    return "brokers restarted in order"


def in_turn(kinds):
    """Each kind once, at random, and again."""
    while True:
        yield from random.sample(kinds, len(kinds))


def run(cluster, history, sheet, count):
    cluster.start()
    clients.create_topic(cluster, PARTITIONS)
    of_members = in_turn([members_killed, members_standing_still, members_restarted])
    of_brokers = in_turn([broker_killed, broker_standing_still, brokers_restarted])
    producer = clients.Producer(cluster, history, range(PARTITIONS), per_second=500, timeout="10s")
    group = Group(cluster, sheet)
    try:
        for number in range(count):
            group.wait_until_well()
            with next(of_members)(group) as what:
                time.sleep(random.uniform(0, 2))
                meanwhile = next(of_brokers)(cluster)
            print(f"round {number + 1}/{count}: {what}, {meanwhile}", flush=True)
        group.wait_until_well()
        finish(cluster, [producer], [group], history)
    finally:
        group.close()
        producer.kill()
    return producer.acked


def main():
    binary, checker, count, seed = seeded.arguments(3)
    with tempfile.TemporaryDirectory(prefix="caudal-members-") as folder:
        history, sheet = clients.History(os.path.join(folder, "history")), Sheet(os.path.join(folder, "sheet"))
        cluster = in_folder(binary, folder, 3)
        try:
            acked = run(cluster, history, sheet, count)
        finally:
            cluster.close()
        code, said = history.check(checker)
    print(said)
    if code != 0:
        sys.exit(f"FAILED: the group broke its word, or nothing happened to it (seed {seed})")
    print(f"members: {count} rounds, {acked} records acknowledged, each handled, each partition one member's at a time")


if __name__ == "__main__":
    lifeline.main(main)
