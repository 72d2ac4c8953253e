"""The same transactions from each client library, on each cluster. run.sh passes the arguments.

usage: python3 -m tests.kafka.transactions.check SCRATCH CLIENTS LABEL=BOOTSTRAP_SERVERS…
"""

import re
import subprocess
import sys
import uuid
from contextlib import closing
from pathlib import Path

from tests.testbed import PATIENCE, Broken, lifeline
from tests.faults.drivers import Driver

HERE = Path(__file__).resolve().parent
LONG_MS = 300_000
FENCED = re.compile("fence|epoch", re.IGNORECASE)


def commands(scratch):
    java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{scratch}/classes:{scratch}/jars/*"]
    return {
        "java": [*java, "Driver"],
        "java-kip-848": [*java, "-Dgroup.protocol=consumer", "Driver"],
        **{name: [f"{scratch}/venv/bin/python", HERE / "driver.py", name] for name in ("librdkafka", "kafka-python", "aiokafka")},
        **{name: [f"{scratch}/go-driver", name] for name in ("franz-go", "sarama")},
        "kafkajs": ["node", HERE / "driver.js"],
    }


def transact(client, topic, values, end):
    client.must("begin")
    client.must("send", topic, *values)
    if end:
        client.must(end)


def expect(client, topic, level, values):
    """The topic has exactly these values at this isolation level, and each partition has them in this order."""
    read = client.must("read", topic, level, *values).split()
    if sorted(read, key=lambda value: value[0]) != sorted(values, key=lambda value: value[0]):
        raise Broken(f"{level} returned {read}, expected {values}")


def commits_and_aborts(client, _other, name):
    client.must("init", name, LONG_MS)
    written, committed = [], []
    # Each end follows each other one, and the last marker is an abort.
    for number, end in enumerate(["abort", "commit", "commit", "abort", "abort", "commit", "abort"] * 2):
        values = [f"{at % 2}:{end}-{number}-{at}" for at in range(4)]
        transact(client, name, values, end)
        written += values
        committed += values if end == "commit" else []
    expect(client, name, "read_committed", committed)
    expect(client, name, "read_uncommitted", written)


def open_transaction(client, other, name):
    client.must("init", name, LONG_MS)
    other.must("init", f"{name}-other", LONG_MS)
    transact(other, name, ["0:before"], "commit")
    transact(client, name, ["0:open"], None)
    transact(other, name, ["0:behind", "1:elsewhere"], "commit")
    expect(other, name, "read_committed", ["0:before", "1:elsewhere"])
    expect(other, name, "read_uncommitted", ["0:before", "0:open", "0:behind", "1:elsewhere"])
    client.must("commit")
    expect(other, name, "read_committed", ["0:before", "0:open", "0:behind", "1:elsewhere"])


def offsets(client, _other, name):
    values = [f"0:{number}" for number in range(9)]
    client.must("init", f"{name}-input", LONG_MS)
    transact(client, name, values, "commit")
    # Each copy is a new member, which starts at the committed offset.
    for count, end in ((4, "commit"), (3, "abort"), (5, "commit")):
        client.must("copy", name, name, f"{name}-copy", count, end)
    expect(client, f"{name}-copy", "read_committed", values)
    expect(client, f"{name}-copy", "read_uncommitted", values[:7] + values[4:])


def fence(client, other, name, *last_command):
    client.must("init", name, LONG_MS)
    transact(client, name, ["0:before"], "commit")
    transact(client, name, ["0:zombie", "1:zombie"], None)
    other.must("init", name, LONG_MS)
    transact(other, name, ["0:successor", "1:successor"], None)
    succeeded, error = client.call(*last_command)
    if succeeded or not FENCED.search(error):
        raise Broken(f"the old producer was not fenced: {error or 'no error'}")
    other.must("commit")
    expect(other, name, "read_committed", ["0:before", "0:successor", "1:successor"])


def fenced_commit(client, other, name):
    fence(client, other, name, "commit")


def fenced_send(client, other, name):
    fence(client, other, name, "send", name, "0:late")


def timeout(client, other, name):
    other.must("init", f"{name}-other", LONG_MS)
    client.must("init", name, 5000)
    transact(client, name, ["0:expired"], None)
    transact(other, name, ["0:behind"], "commit")
    expect(other, name, "read_committed", ["0:behind"])
    if client.call("commit")[0]:
        raise Broken("a transaction was committed after its timeout")


CASES = (commits_and_aborts, open_transaction, offsets, fenced_commit, fenced_send, timeout)
# On Apache Kafka too, kafka-python initializes itself again after a rejected batch, and so fences its successor.
CLIENT_BUGS = {("kafka-python", fenced_send)}


def passes(case, command, brokers, scratch):
    name, log = f"{case.__name__}-{uuid.uuid4().hex[:8]}".replace("_", "-"), Path(scratch, "driver.log")
    subprocess.run([f"{scratch}/go-driver", "create", brokers, name, f"{name}-copy"], check=True, timeout=PATIENCE)
    with closing(Driver([*command, brokers], log)) as client, closing(Driver([*command, brokers], log)) as other:
        try:
            case(client, other, name)
        except Broken as failure:
            print(f"    {case.__name__} FAILED: {failure}", flush=True)
            return False
    return True


def main():
    scratch, wanted, *clusters = sys.argv[1:]
    known, failed = commands(scratch), 0
    if unknown := set(wanted.split()) - set(known):
        sys.exit(f"unknown clients {sorted(unknown)}; choose from {list(known)}")
    for client in wanted.split() or known:
        cases = [case for case in CASES if (client, case) not in CLIENT_BUGS]
        for label, brokers in (cluster.split("=") for cluster in clusters):
            passed = sum(passes(case, known[client], brokers, scratch) for case in cases)
            print(f"{client} on {label}: {passed} of {len(cases)} cases passed", flush=True)
            failed += len(cases) - passed
    sys.exit(f"FAILED: {failed} cases" if failed else 0)


if __name__ == "__main__":
    lifeline.main(main)
