"""Checks what readers of committed records saw against what transactional producers were told."""

from collections import Counter
from dataclasses import dataclass

COMMITTED, ABORTED, UNKNOWN = "committed", "aborted", "unknown"


@dataclass
class Transaction:
    """`series` names one initialization of a producer, and the group whose offset the transaction may set to `number`.
    The outcome is ABORTED until a commit is requested, and UNKNOWN until that succeeds."""

    series: str
    number: int
    partitions: list[int]
    has_offset: bool
    outcome: str = ABORTED

    @property
    def values(self):
        return [f"{partition}:{self.series}:{self.number}:{at}" for at, partition in enumerate(self.partitions)]


def record_violations(transactions, records):
    """`records` are pairs of partition and value, in the order of their offsets within each partition."""
    counts, last = Counter(value for _, value in records), {}
    yield from (f"duplicated: {value}" for value, count in counts.items() if count > 1)
    sent = {value for transaction in transactions for value in transaction.values}
    for partition, value in records:
        if value not in sent or not value.startswith(f"{partition}:"):
            yield f"never sent: {value} in partition {partition}"
            continue
        _, series, number, at = value.split(":")
        position = int(number), int(at)
        if position < last.get((partition, series), position):
            yield f"reordered: {value}"
        last[partition, series] = position
    for transaction in transactions:
        read = sum(value in counts for value in transaction.values)
        if read and transaction.outcome == ABORTED:
            yield f"aborted but read: {transaction}"
        elif 0 < read < len(transaction.partitions):
            yield f"torn: {read} records of {transaction}"
        elif not read and transaction.outcome == COMMITTED:
            yield f"lost: {transaction}"


def offset_violations(transactions, records, offsets):
    """Each group's offset must be that of its last transaction whose records were read."""
    read, expected = {value for _, value in records}, dict.fromkeys(offsets, -1)
    for transaction in transactions:
        if transaction.has_offset and transaction.values[0] in read:
            expected[transaction.series] = max(expected[transaction.series], transaction.number)
    return [f"wrong offset: {group} has {offsets[group]}, expected {offset}" for group, offset in expected.items() if offsets[group] != offset]


def self_test():
    """Each kind of violation is found."""
    transactions = [Transaction("s", number, [0, 1, 0], True, outcome) for number, outcome in enumerate((COMMITTED, ABORTED, UNKNOWN))]
    committed, aborted, unknown = ([*zip(one.partitions, one.values)] for one in transactions)
    samples = [
        ([], committed, 0),
        ([], committed + unknown, 2),
        (["lost"], unknown, 2),
        (["torn"], committed[:2], 0),
        (["torn"], committed + unknown[:1], 2),
        (["aborted but read"], committed + aborted[1:], 0),
        (["duplicated"], committed + committed[2:], 0),
        (["reordered"], committed[::-1], 0),
        (["never sent"], [*committed, (0, "0:s:9:0")], 0),
        (["wrong offset"], committed, 2),
        (["wrong offset"], committed + unknown, 0),
    ]
    for expected, records, offset in samples:
        found = [*record_violations(transactions, records), *offset_violations(transactions, records, {"s": offset})]
        assert [violation.split(":")[0] for violation in found] == expected, (expected, found)
