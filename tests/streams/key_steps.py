"""The faults that reads by key go through. Each leaves three healthy brokers behind."""

import os
import random
import shutil
import signal
from collections.abc import Callable
from pathlib import Path

from tests.testbed import Broken, Broker
from tests.streams.key_clients import PROBE_CALLERS
from tests.streams.key_workload import PARTITIONS, TOPICS, KeyWorkload
from tests.streams.steps import absent
from tests.streams.workload import Workload

PROBE_SUCCESSES = 100


def index_files(directory: Path) -> list[Path]:
    return list(directory.rglob("*.keys"))


def wait_for_files(load: Workload, broker: Broker) -> Path:
    """Returns the directory of the broker's indexes, once a checkpoint has written a file for each."""
    directory = Path(broker.data) / "keys"
    load.wait(f"every index in {directory} has a file", lambda: len({path.parent for path in index_files(directory)}) == len(TOPICS) * PARTITIONS)
    return directory


def corrupt(directory: Path) -> None:
    """Flips a bit in every KiB of each file's second quarter, so that a check of only its ends would accept it."""
    for path in index_files(directory):
        content = bytearray(path.read_bytes())
        for position in range(len(content) // 4, len(content) // 2, 1024):
            content[position] ^= 1 << random.randrange(8)
        path.write_bytes(content)


def truncate(directory: Path) -> None:
    for path in index_files(directory):
        os.truncate(path, random.randrange(path.stat().st_size or 1))


DAMAGE: dict[str, Callable[[Path], None]] = {"deleted": shutil.rmtree, "corrupted": corrupt, "truncated": truncate}


def restart(keys: KeyWorkload, number: int, damage: str) -> None:
    """The broker leads before it is killed, and again as soon as it can."""
    load = keys.load
    broker = load.cluster.brokers[number]
    directory = wait_for_files(load, broker)
    keys.lead_all(broker)
    with absent(load, broker):
        with keys.phase(f"broker {broker.node} is killed"):
            broker.kill()
        DAMAGE[damage](directory)
        with keys.phase(f"it restarts with its index {damage}, and leads"):
            broker.start()
            keys.lead_all(broker)
    keys.wait_for_indexes()


def freeze(keys: KeyWorkload, number: int) -> None:
    """A leader is replaced while it is frozen, and newer writes are acknowledged before the probes send it their gets."""
    load = keys.load
    broker = load.cluster.brokers[number]
    with load.haproxy.preferring(broker):
        probes = [keys.start_client("probe", topic, keys=keys.hot_keys(topic, number % PARTITIONS)) for topic in TOPICS]
        load.wait_for_more(probes, "get")
    for probe in probes:
        probe.signal(signal.SIGUSR1)
    load.wait("the probes pause", lambda: all(probe.count("paused") == PROBE_CALLERS for probe in probes))
    if any(load.haproxy.broker_of(probe.process.pid) is not broker for probe in probes):
        raise Broken(f"a probe is not connected to broker {broker.node}")

    keys.lead_all(broker)
    with absent(load, broker):
        with keys.phase(f"broker {broker.node} is frozen"):
            broker.process.send_signal(signal.SIGSTOP)
        with keys.phase("it continues, with gets waiting"):
            for probe in probes:
                probe.signal(signal.SIGUSR1)
            load.wait("the probes call", lambda: all(probe.count("continued") == PROBE_CALLERS for probe in probes))
            broker.process.send_signal(signal.SIGCONT)
            load.wait_for_more(probes, "get", PROBE_SUCCESSES)
            for probe in probes:
                probe.stop()


def run_keys(load: Workload) -> None:
    keys = KeyWorkload(load)
    with keys.phase("the clients start"):
        keys.start()
    for number, damage in enumerate(DAMAGE):
        freeze(keys, number)
        restart(keys, number, damage)

    directories = [wait_for_files(load, broker) for broker in load.cluster.brokers]
    with keys.phase("all brokers are killed, and restart with their indexes " + ", ".join(DAMAGE)):
        for broker in load.cluster.brokers:
            broker.kill()
        for directory, damage_files in zip(directories, DAMAGE.values()):
            damage_files(directory)
        load.cluster.start()
    load.cluster.wait_until_well()
    keys.wait_for_indexes()
    keys.finish()
