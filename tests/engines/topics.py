"""Topics as a Kafka client sees them, through kcat."""

import json
from typing import NamedTuple

from tests.testbed import Broken
from tests.engines.programs import output


class Record(NamedTuple):
    partition: int
    offset: int
    key: bytes
    value: bytes | None


class Topics:
    def __init__(self, bootstrap):
        self.kcat = ["kcat", "-q", "-b", bootstrap]

    def names(self):
        return {topic["topic"] for topic in json.loads(output(*self.kcat, "-L", "-J"))["topics"]}

    def producer(self, topic):
        """The command of an idempotent producer that reads lines of KEY=VALUE. An empty value is a tombstone."""
        return [*self.kcat, "-P", "-t", topic, "-K=", "-Z", "-X", "enable.idempotence=true"]

    def read(self, topic, level="read_committed"):
        """All records, in the order of their offsets within each partition."""
        options = ["-o", "beginning", "-e", "-X", "fetch.wait.max.ms=20", "-X", "check.crcs=true", "-X", f"isolation.level={level}"]
        data = output(*self.kcat, "-C", "-t", topic, *options, "-f", r"%p %o %K %S\n%k%s")
        records, at, last = [], 0, {}
        while at < len(data):
            key = data.index(b"\n", at) + 1
            partition, offset, key_size, value_size = map(int, data[at:key].split())
            if offset <= last.get(partition, -1):
                raise Broken(f"{topic}[{partition}] returned offset {offset} after {last[partition]}")
            last[partition] = offset
            value = key + max(key_size, 0)
            at = value + max(value_size, 0)
            records.append(Record(partition, offset, data[key:value], data[value:at] if value_size >= 0 else None))
        return records

    def state(self, topic):
        """The newest value of each key that is not deleted, as text."""
        values = {record.key: record.value for record in self.read(topic)}
        return {key.decode(): value.decode() for key, value in values.items() if value is not None}

    def ends(self, topic, level="read_committed"):
        """For each partition that has records, the offset after the last one."""
        return {record.partition: record.offset + 1 for record in self.read(topic, level)}


def newest(records):
    """The records that compaction must keep, by partition and key."""
    return {(record.partition, record.key): record for record in records}
