"""Writers and readers of two indexed topics behind HAProxy, and the history that they produce."""

import json
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from tests.testbed import Broken, Broker
from tests.streams.key_clients import COLD_KEYS, HOT_KEYS
from tests.streams.key_history import KeyHistory, Read, Record, Write, violations
from tests.streams.processes import Client
from tests.streams.workload import COMPACTED, Workload, summarize

TOPICS = {"counters": (), "compacted-counters": COMPACTED}
PARTITIONS = 3
READERS = 2
# What each reader must complete in every phase.
SUCCESSES = {"get": 40, "get-many": 20, "history": 20}
# Other statuses mean that a fault has left something that a retry does not cure.
STATUSES = {"UNAVAILABLE", "DEADLINE_EXCEEDED"}
# Records of other keys, so that the files of the indexes have many blocks.
FILLER_RECORDS = 30_000


class KeyWorkload:
    def __init__(self, load: Workload) -> None:
        self.load = load
        self.writers: list[Client] = []
        self.readers: list[Client] = []

    def start_client(self, role: str, topic: str, **options: Any) -> Client:
        return self.load.start_thin(role, module="key_clients", topic=topic, **options)

    def start(self) -> None:
        admin = self.load.admin
        for topic, flags in TOPICS.items():
            admin.must("topic", "create", topic, "-p", str(PARTITIONS), "-r", "3", "-c", "key.index=true", *flags)
        for permission in (("produce",), ("consume", "--group", "*")):
            admin.must("access", "allow", "shop", *permission, *TOPICS)
        self.load.cluster.wait_until_well()

        self.writers = [self.start_client("write", topic) for topic in TOPICS]
        self.load.wait_for_more(self.writers, "acknowledged", 2)
        for writer in self.writers:
            if len(writer.events("acknowledged")[0]["positions"]) < len(COLD_KEYS):
                raise Broken(f"the cold keys were not acknowledged:\n{writer.tail()}")
        filler = "".join(f"filler-{number} {number}\n" for number in range(FILLER_RECORDS)).encode()
        for topic in TOPICS:
            admin.must("produce", topic, "-f", r"%k %v\n", "-z", "zstd", stdin=filler)
        self.wait_for_indexes()
        self.readers = [self.start_client("read", topic) for topic in TOPICS for _ in range(READERS)]

    def wait_for_indexes(self) -> None:
        self.load.wait_for_indexes(list(TOPICS))

    def lead_all(self, broker: Broker) -> None:
        """Only leaders use their index for a get."""
        self.load.lead_all(broker, dict.fromkeys(TOPICS, PARTITIONS))

    def hot_keys(self, topic: str, partition: int) -> list[str]:
        [writer] = [writer for writer in self.writers if writer.options["topic"] == topic]
        positions = writer.events("acknowledged")[0]["positions"]
        return [key for key in HOT_KEYS if positions[f"{key}=1"][0] == partition]

    @contextmanager
    def phase(self, name: str) -> Iterator[None]:
        """Ends once writes succeed after its fault, and every reader has then had many successes of each kind."""
        began = time.monotonic()
        yield
        self.load.wait_for_more(self.writers, "acknowledged", 3)
        targets = {(reader, kind): reader.count(kind) + count for reader in self.readers for kind, count in SUCCESSES.items()}
        self.load.wait(f"{name}: reads succeed", lambda: all(reader.count(kind) >= target for (reader, kind), target in targets.items()))

        def recent(kind: str) -> list[Any]:
            return [event for client in self.load.clients for event in client.events(kind) if event["time"] >= began]

        successes = ", ".join(f"{len(recent(kind))} {kind}" for kind in ("acknowledged", *SUCCESSES))
        errors = Counter(event["status"] for event in recent("failed"))
        print(f"{name}: {time.monotonic() - began:.0f} s, {successes}; errors: {dict(errors) or 'none'}", flush=True)

    def collect(self, topic: str) -> KeyHistory:
        history = KeyHistory(is_compacted=TOPICS[topic] == COMPACTED)
        for client in (client for client in self.load.clients if client.options["topic"] == topic):
            acknowledged = {value: (event["time"], offset) for event in client.events("acknowledged") for value, (_, offset) in event["positions"].items()}
            for event in client.events("sent"):
                history.writes += [Write(key, value, event["time"], *acknowledged.get(value, ())) for key, value in event["values"].items()]
            for event in (event for kind in SUCCESSES for event in client.events(kind)):
                for key, records in event["results"].items():
                    history.reads.append(Read(event["kind"], key, [Record(*one) for one in records], event["begin"], event["time"], client.name))
        for line in self.load.admin.must("consume", topic, "-e", "-f", "json").splitlines():
            record = json.loads(line)
            history.final.setdefault(record["key"], []).append(Record(record["offset"], record["value"]))
        return history

    def finish(self) -> None:
        for client in self.writers + self.readers:
            client.stop()
        for topic in TOPICS:
            check(topic, self.collect(topic))
        failures = [(client.name, event) for client in self.load.clients for event in client.events("failed")]
        if unexpected := [f"{event['status']}: {event['details']} ({name})" for name, event in failures if event["status"] not in STATUSES]:
            raise Broken(f"calls have failed with unexpected statuses:\n{summarize(unexpected)}")


def with_stale_get(history: KeyHistory) -> KeyHistory:
    """The last get of a hot key returns the record before the last one that was acknowledged when it began."""
    read = max((read for read in history.reads if read.kind == "get" and read.key in HOT_KEYS), key=lambda read: read.begin)
    earlier = [Record(write.offset, write.value) for write in history.writes if write.key == read.key and write.offset is not None and write.end < read.begin]
    return replace(history, reads=[other._replace(records=[sorted(earlier)[-2]]) if other is read else other for other in history.reads])


def check(topic: str, history: KeyHistory) -> None:
    if found := violations(history):
        raise Broken(f"the history of {topic} is invalid:\n{summarize(found)}")
    planted = violations(with_stale_get(history))
    if [violation.partition(":")[0] for violation in planted] != ["stale"]:
        raise Broken(f"a planted stale result in {topic} was reported as {planted}")
    if history.is_compacted and any(history.final[key][0].value == f"{key}=1" for key in HOT_KEYS):
        raise Broken(f"{topic} was not cleaned")
    print(f"{topic}: {len(history.writes)} writes and {len(history.reads)} results are valid; a planted stale result is detected", flush=True)
