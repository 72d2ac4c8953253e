"""A declaration converts the table's rows, or stops the table and says what to do."""

from datetime import UTC, datetime


def test_another_unit_for_converted_numbers_stops_the_table(lake):
    lake.create()
    lake.produce({"at": 1772798400000})
    lake.load("--column", "at=epoch_ms")
    for declared in ("at=epoch_s", "at=long"):
        assert "converted to times as epoch_ms" in lake.load("--column", declared, code=1)
    lake.produce({"at": 1772798400})
    for declared in ("at=timestamptz", "at=epoch_s", "at=epoch_s"):
        lake.load("--column", declared)
    assert lake.rows("at", "_rest") == [(datetime(2026, 3, 6, 12, tzinfo=UTC), None)] * 2


def test_a_partition_column_takes_the_advised_type_and_keeps_it(lake):
    lake.create()
    lake.produce({"at": "2026-03-01"})
    assert "--column at=timestamptz" in lake.load("--partition-by", "at", code=1)
    lake.load("--partition-by", "at", "--column", "at=timestamptz")
    assert "must remain timestamptz" in lake.load("--column", "at=date", code=1)
    assert lake.rows("at") == [(datetime(2026, 3, 1, tzinfo=UTC),)]
    assert "at_2" not in lake.types()


def test_a_declaration_is_advised_only_for_columns_without_one(lake):
    lake.create()
    lake.produce({"n": 1}, {"n": 2}, {"n": "", "p": "", "o": {"m": {"k": "x"}}})
    log = lake.load("--column", "p=decimal(9,2)", "--column", "o.m=map<string,long>")
    [advice] = [line for line in log.splitlines() if "declare its type" in line]
    assert 'column "n"' in advice and 'column "p"' in log and 'column "o.m.k"' in log


def test_a_nested_declaration_is_stored_by_a_run_without_records(lake):
    lake.create()
    lake.load("--column", "customer.id=string")
    lake.produce({"Customer": {"ID": 7}})
    lake.load()
    assert lake.rows("customer") == [({"id": "7"},)]
