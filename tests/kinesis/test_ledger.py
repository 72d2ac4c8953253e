"""The checker finds lost, reordered and altered records."""

import pytest

from tests.kinesis.ledger import Ledger, round_of


def rounds(records):
    ledger = Ledger()
    for record in records:
        ledger.add(record["PartitionKey"], record["Data"])
    return ledger.rounds()


@pytest.mark.parametrize("records", [round_of(2) + round_of(1), round_of(1)[1:] + round_of(2), [{"PartitionKey": "key0", "Data": "key1:1"}]])
def test_a_violation_is_found(records):
    with pytest.raises(AssertionError):
        rounds(records)


def test_duplicates_do_not_complete_a_round():
    assert rounds((round_of(1) + round_of(2)[1:]) * 2) == 1
