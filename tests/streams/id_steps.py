"""The faults that ids and conditional writes go through. Each has two phases, and leaves three healthy brokers behind."""

import os
import shutil
import signal
from collections import Counter
from collections.abc import Callable
from functools import partial
from pathlib import Path

from tests.testbed import Broken, Broker
from tests.streams.id_history import violations
from tests.streams.id_workload import PAYMENT_PARTITIONS, IdWorkload
from tests.streams.steps import absent
from tests.streams.workload import Workload

DEFAULT_PAYMENTS = 100_000
UNGUARDED_PAYMENTS = 2000


def indexes(broker: Broker) -> Path:
    return Path(broker.data) / "keys"


def wait_for_files(ids: IdWorkload, broker: Broker) -> None:
    """Until a checkpoint has written the indexes of the payments' ids, and of the counter's ids and key."""
    count = PAYMENT_PARTITIONS + 2
    ids.load.wait(f"every index of broker {broker.node} has a file", lambda: len({path.parent for path in indexes(broker).rglob("*.keys")}) == count)


def freeze(ids: IdWorkload, number: int) -> None:
    """When it continues, it receives writes that their clients have since sent to the new leaders."""
    broker = ids.load.cluster.brokers[number]
    ids.lead_all(broker)
    with absent(ids.load, broker):
        with ids.phase(f"broker {broker.node} is frozen"):
            broker.process.send_signal(signal.SIGSTOP)
        with ids.phase("it continues"):
            broker.process.send_signal(signal.SIGCONT)


def restart(ids: IdWorkload, number: int, is_killed: bool = True, loses_indexes: bool = False) -> None:
    """The broker leads before it stops, and again as soon as it can."""
    broker = ids.load.cluster.brokers[number]
    wait_for_files(ids, broker)
    ids.lead_all(broker)
    with absent(ids.load, broker):
        with ids.phase(f"broker {broker.node} {'is killed' if is_killed else 'stops gracefully'}"):
            if is_killed:
                broker.kill()
            else:
                broker.stop()

        if loses_indexes:
            shutil.rmtree(indexes(broker))
        broker.start()
        with ids.phase(f"it has restarted {'without' if loses_indexes else 'with'} keys/, and leads"):
            ids.lead_all(broker)


def restart_all(ids: IdWorkload) -> None:
    cluster = ids.load.cluster
    *losers, _ = cluster.brokers
    for broker in cluster.brokers:
        wait_for_files(ids, broker)
    with ids.phase("all brokers are killed, and two restart without keys/"):
        for broker in cluster.brokers:
            broker.kill()
        for broker in losers:
            shutil.rmtree(indexes(broker))
        cluster.start()

    cluster.wait_until_well()
    with ids.phase("each leads in turn"):
        for broker in cluster.brokers:
            ids.lead_all(broker)


# A restart cannot be the first, because it waits for the files of an index that has payments.
FAULTS: list[Callable[[IdWorkload], None]] = [
    partial(freeze, number=0),
    partial(freeze, number=1),
    partial(restart, number=2, loses_indexes=True),
    partial(restart, number=0),
    partial(freeze, number=2),
    partial(restart, number=1, loses_indexes=True),
    partial(restart, number=0, is_killed=False),
    restart_all,
]


def check_the_checker(load: Workload) -> None:
    """The same clients without ids and conditions must be found to store payments twice, and to lose updates."""
    unguarded = IdWorkload(load, UNGUARDED_PAYMENTS, phases=1, is_guarded=False)
    with unguarded.phase("the clients send no ids and no conditions"):
        pass

    for history, expected in zip(unguarded.stop(), ("twice", "lost update")):
        found = Counter(violation.partition(":")[0] for violation in violations(history))
        if not found[expected]:
            raise Broken(f"without ids and conditions, the checker has reported {dict(found)}, and not {expected!r}")
        print(f"as it must, the checker reports {expected!r} {found[expected]} times", flush=True)


def run_ids(load: Workload) -> None:
    ids = IdWorkload(load, int(os.environ.get("CAUDAL_PAYMENTS", DEFAULT_PAYMENTS)), phases=2 * len(FAULTS))
    for fault in FAULTS:
        fault(ids)
    ids.finish()
    check_the_checker(load)
