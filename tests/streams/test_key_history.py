"""The checker of reads by key accepts valid results, and names what is wrong with invalid ones."""

from tests.streams.key_history import KeyHistory, Read, Record, Write, violations

A, B, C = Record(0, "1"), Record(3, "2"), Record(7, "3")
# A and B are acknowledged at the times 2 and 4. The write of C begins at 10 and times out.
WRITES = [Write("k", "1", 1, 2, 0), Write("k", "2", 3, 4, 3), Write("k", "3", 10)]


def kinds(*reads: Read, is_compacted: bool = False, final: tuple[Record, ...] = (A, B, C)) -> set[str]:
    return {violation.partition(":")[0] for violation in violations(KeyHistory(is_compacted, WRITES, list(reads), {"k": list(final)}))}


def get(begin: float, *records: Record, key: str = "k") -> Read:
    return Read("get", key, list(records), begin, begin + 0.5)


def test_a_get_during_a_write_may_return_either_record() -> None:
    assert kinds(get(1.5), get(3.4, B), get(3.5, A), get(11, B), get(12, C), get(13, key="other")) == set()


def test_a_get_must_see_an_acknowledged_write() -> None:
    assert kinds(get(5, A)) == {"stale"}
    assert kinds(get(5)) == {"no record"}


def test_a_get_must_see_what_an_earlier_get_returned() -> None:
    assert kinds(get(11, C), get(12, B)) == {"stale"}


def test_a_write_that_timed_out_may_overtake_a_later_one() -> None:
    writes = [Write("k", "1", 1), Write("k", "2", 3, 4, 3)]
    late = Record(4, "1")
    assert violations(KeyHistory(False, writes, [get(5, late)], {"k": [B, late]})) == []


def test_a_record_must_have_been_written_to_its_key_before_the_read_ends() -> None:
    assert "not written" in kinds(get(5, Record(9, "9")))
    assert "not written" in kinds(get(5, B, key="other"))
    assert kinds(get(5, C)) == {"not written"}


def test_values_and_offsets_must_match() -> None:
    assert "conflict" in kinds(get(5, Record(4, "2")))
    assert "conflict" in kinds(get(11, Record(3, "3")), final=(A, B))


def test_a_returned_record_must_stay_in_the_log() -> None:
    assert kinds(get(11, C), final=(A, B)) == {"lost"}
    assert kinds(get(11, C), is_compacted=True, final=(B,)) == {"lost"}
    assert kinds(get(11, C), is_compacted=True, final=(C,)) == set()


def test_a_history_must_be_complete_and_in_order() -> None:
    assert kinds(Read("forward", "k", [A, B], 5, 6), Read("backward", "k", [B, A], 5, 6)) == set()
    for records in ([A], [B], []):
        assert kinds(Read("forward", "k", records, 5, 6)) == {"gap"}
    for records in ([B, A], [A, B, B]):
        assert kinds(Read("forward", "k", records, 5, 6)) == {"order"}


def test_a_compacted_history_may_lack_only_replaced_records() -> None:
    assert kinds(Read("forward", "k", [B], 5, 6), Read("forward", "k", [], 5, 11), is_compacted=True) == set()
    assert kinds(Read("forward", "k", [A], 5, 6), is_compacted=True) == {"gap"}
