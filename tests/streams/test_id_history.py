"""The checker of ids and conditions accepts a valid history, and names what is wrong with invalid ones."""

from dataclasses import replace
from typing import Any

from tests.streams.id_history import IdHistory, Receipt, Record, violations

A, B = Record("a", 0, 0), Record("b", 0, 1)
# A is sent again later. The first response for B is lost, and the write of "c" has a conflict.
RECEIPTS = [Receipt(A, False, 1, 2), Receipt(A, True, 3, 4), Receipt(B, True, 5, 6)]


def kinds(**changes: Any) -> set[str]:
    history = replace(IdHistory(RECEIPTS, {"c"}, [A, B], [1, 2]), **changes)
    return {violation.partition(":")[0] for violation in violations(history)}


def test_a_repeat_may_be_answered_before_its_original() -> None:
    assert kinds() == set()
    assert kinds(receipts=[*RECEIPTS, Receipt(B, False, 4, 7)]) == set()


def test_the_log_has_exactly_the_acknowledged_records() -> None:
    assert kinds(final=[A, B, A._replace(offset=2)]) == {"twice"}
    assert kinds(final=[A]) == {"lost", "wrong position"}
    assert kinds(final=[A, B, Record("d", 0, 2)]) == {"no receipt"}
    assert kinds(final=[A, B, Record("c", 0, 2)]) == {"false conflict"}


def test_a_retry_of_a_stored_write_has_no_conflict() -> None:
    assert kinds(conflicts={"a"}) == {"false conflict"}


def test_every_receipt_names_its_record() -> None:
    assert kinds(receipts=[*RECEIPTS, Receipt(A._replace(offset=1), True, 7, 8)]) == {"wrong position"}
    assert kinds(receipts=[*RECEIPTS, Receipt(A._replace(partition=1), True, 7, 8)]) == {"wrong position"}


def test_a_repeat_is_marked() -> None:
    assert kinds(receipts=[*RECEIPTS, Receipt(A, False, 1, 2)]) == {"not marked"}
    assert kinds(receipts=[*RECEIPTS, Receipt(B, False, 7, 8)]) == {"not marked"}


def test_a_counter_rises_by_one() -> None:
    assert kinds(counts=[1, 1]) == {"lost update"}
    assert kinds(counts=[2, 3]) == {"lost update"}
