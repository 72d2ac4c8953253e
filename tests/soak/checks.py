"""The checks of a view. Each yields violations, whose text begins with their kind and a colon."""

import functools
import itertools
import math
from collections import Counter

from tests.faults import transaction_check
from tests.soak import delayed_load, http_load, key_load, log_load, queue_load


def by_partition(records):
    return {partition: list(found) for partition, found in itertools.groupby(records, key=lambda record: record.partition)}


class Checks:
    """`reference` is the view of a consumer that has followed all topics. It is checked like any other."""

    def __init__(self, writes, log, queue, deleted, reference):
        self.writes, self.log, self.queue, self.transactions = writes, log, queue, log.transactions.transactions
        self.deleted = deleted
        self.reference = {topic: by_partition(records) for topic, records in reference.records.items()}
        self.versions = log.versions({record.value for record in reference.records[log_load.TOPIC]})

    def of(self, view):
        """The checks that apply to a view, by name."""
        checks = {topic: functools.partial(self.topic, topic) for topic in view.records if topic != log_load.TABLE}
        optional = {
            log_load.TABLE: (self.table, log_load.TABLE in view.records),
            "transactions": (self.atomicity, log_load.TOPIC in view.records and view.is_complete),
            "offsets": (self.offsets, view.offsets is not None),
            "queue": (self.unfinished_tasks, view.waiting is not None),
            "deliveries": (self.deliveries, view.deliveries is not None),
            "responses": (self.responses, http_load.TOPIC in view.records),
            "increments": (self.increments, key_load.COUNTERS in view.records),
            "follower fetching": (self.follower_fetching, view.from_followers is not None),
            "objects": (self.repairs, view.objects is not None),
        }
        return checks | {name: check for name, (check, applies) in optional.items() if applies}

    def violations(self, view):
        return [f"{view.name}, {name}: {violation}" for name, check in self.of(view).items() for violation in itertools.islice(check(view), 10)]

    def topic(self, topic, view):
        writes, records = self.writes[topic], view.records[topic]
        counts = Counter(record.value for record in records)
        yield from (f"lost: {value[:40]}" for value in writes.required(view) if value not in counts)
        for value, count in counts.items():
            if count > writes.attempts[value]:
                yield f"{'duplicated' if writes.attempts[value] else 'not written'}: {value[:40]}"
        # Only retention removes a partition's first records, and only an incomplete view lacks its last ones.
        for partition, found in by_partition(records).items():
            expected = self.reference[topic].get(partition, [])
            if writes.retention < math.inf:
                expected = [record for record in expected if record.offset >= found[0].offset]
            if found != (expected if view.is_complete else expected[: len(found)]):
                first = next(pair for pair in itertools.zip_longest(found, expected) if pair[0] != pair[1])
                yield f"misplaced: found {first[0]!s:.120}, where the follower read {first[1]!s:.120}"

    def deliveries(self, view):
        """Each job of the input arrives, and not early. It may arrive again, but every delivery names the same original record."""
        sources = {record.value: f"{delayed_load.TOPIC}:{record.partition}:{record.offset}" for record in view.records[delayed_load.TOPIC]}
        yield from (f"not delivered: {job}" for job in delayed_load.undelivered(sources, view.deliveries))
        for delivery in view.deliveries:
            if delivery.job not in sources:
                # A backup under load may copy the target later than the input.
                if view.is_complete or delivery.job not in self.writes[delayed_load.TOPIC].sent_at:
                    yield f"not written: {delivery}"
                continue
            due = delayed_load.due_ms(delivery.job)
            if delivery.timestamp_ms < due - delayed_load.TIMESTAMP_ERROR_MS or delivery.received_ms < due - delayed_load.CLOCK_ERROR_MS:
                yield f"early: {delivery}"
            if delivery.headers != {"__delay.due": str(due), "__delay.source": sources[delivery.job]}:
                yield f"wrong headers: {delivery}"

    def responses(self, view):
        """Each record is where its HTTP response said, even if a retry has stored it elsewhere too."""
        writes = self.writes[http_load.TOPIC]
        stored = {(record.partition, record.offset): record.value for record in view.records[http_load.TOPIC]}
        for value in writes.required(view):
            if stored.get(writes.positions[value]) != value:
                yield f"wrong response: {value} is not at {writes.positions[value]}"

    @staticmethod
    def increments(view):
        """Each record of a counter directly follows the one that its writer had read."""
        counts = Counter()
        for record in view.records[key_load.COUNTERS]:
            count = key_load.count_of(record.value)
            if count != counts[record.key] + 1:
                yield f"false condition: {record} follows the count {counts[record.key]}"
            counts[record.key] = count

    @staticmethod
    def follower_fetching(view):
        """A fault may send the consumer to the leaders, but not for good."""
        if not any(view.from_followers[len(view.from_followers) // 2 :]):
            yield "only leaders: no follower replica served a record in the second half of the run"

    def repairs(self, view):
        yield from (f"not repaired: {name}" for name, contents in self.deleted.items() if view.objects.get(name) != contents)

    def table(self, view):
        """Each key has its last acknowledged value or a later one, and no value is there twice or without its transaction."""
        records, acknowledged_at = view.records[log_load.TABLE], self.writes[log_load.TOPIC].acknowledged_at
        newest = {record.key: record.value for record in records}
        for key, versions in self.versions.items():
            required = [at for at, (_, write) in enumerate(versions) if view.is_complete or acknowledged_at.get(write, math.inf) < view.began]
            allowed = [value for value, _ in versions[required[-1] :]] if required else ["", *(value for value, _ in versions)]
            if newest.get(key, "") not in allowed:
                yield f"stale: {key} is {newest.get(key)!r}, expected {allowed[0]!r}"
        committed = {(key, value) for key, versions in self.versions.items() for value, _ in versions}
        for (key, value), count in Counter((record.key, record.value) for record in records).items():
            if (key, value) not in committed:
                yield f"not written: {key}={value}"
            elif value and count > 1:
                yield f"duplicated: {key}={value}"

    @staticmethod
    def transactional(view):
        return [(record.partition, record.value) for record in view.records[log_load.TOPIC] if record.partition not in log_load.PLAIN]

    def atomicity(self, view):
        return transaction_check.record_violations(self.transactions, self.transactional(view))

    def offsets(self, view):
        """A transaction sets its group's offset to its own number. An incomplete view may have an earlier one."""
        records = self.transactional(view)
        if view.is_complete:
            groups = dict.fromkeys((transaction.series for transaction in self.transactions), -1)
            yield from transaction_check.offset_violations(self.transactions, records, groups | view.offsets)
            return
        values = {value for _, value in records}
        whole = {(one.series, one.number) for one in self.transactions if one.has_offset and values.issuperset(one.values)}
        yield from (f"wrong offset: {group} is at {offset}, ahead of its records" for group, offset in view.offsets.items() if (group, offset) not in whole)

    def unfinished_tasks(self, view):
        """The queue delivers each task that no worker had finished, and each rejected one whose dead letter is not in the view."""
        dead = {record.value for record in view.records[queue_load.DEAD]}
        for task in (record.value for record in view.records[queue_load.TOPIC]):
            is_finished = task in dead if queue_load.is_poison(task) else self.queue.handled_at.get(task, math.inf) < view.ended
            if not is_finished and task not in view.waiting:
                yield f"skipped: {task}"
