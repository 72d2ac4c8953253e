"""JSON records become rows, and the schema follows them."""

from datetime import datetime, timezone
from decimal import Decimal

from tests.engines.checks import wait_until

NOON = datetime(2026, 3, 6, 12, tzinfo=timezone.utc)


def test_types_are_inferred(lake):
    lake.create()
    sale = {"id": 2**62, "paid": True, "total": 9.5, "note": "naïve ☃", "buyer": {"tags": ["a", None]}, "lines": [{"units": 2}]}
    lake.produce({**sale, "at": "2026-03-06T13:00:00+01:00", "unknown": None}, {})
    lake.load()
    assert lake.rows(*sale, "at", "_rest") == [(*sale.values(), NOON, None), (None,) * 8]
    types = lake.types()
    assert [types[name] for name in ("id", "paid", "total", "note", "at")] == ["long", "boolean", "double", "string", "timestamptz"]
    assert "unknown" not in types


def test_rows_say_where_they_came_from(lake):
    lake.create(2)
    milliseconds = int(NOON.timestamp()) * 1000
    lines = "".join(f'1 {milliseconds + day * 86_400_000} key{day} {{"day":{day}}}\n' for day in range(3))
    lake.broker.must("topic", "alter", lake.topic, "--set", "retention.ms=-1")
    lake.broker.must("produce", lake.topic, "-f", r"%p %d %k %v\n", "-H", "origin=shop", stdin=lines.encode())
    lake.load()
    headers = [{"key": "origin", "value": b"shop"}]
    expected = [(1, day, NOON.replace(day=6 + day), f"key{day}".encode(), headers) for day in range(3)]
    assert lake.rows("_src_partition", "_src_offset", "_src_time", "_src_key", "_src_headers") == expected
    assert len(lake.table().scan("_src_time >= '2026-03-08T00:00:00+00:00'").plan_files()) == 1


def test_filters_find_every_row_and_skip_other_files(lake):
    """Readers trust the bounds in manifests, so a wrong bound hides rows."""
    lake.create()
    for sign in (-1, 1):
        lake.produce(*({"n": sign * n, "x": sign * n / 2, "text": f"{'é' * 100}{sign * n}", "inner": {"n": sign * n}} for n in range(1, 10)))
        lake.load("--column", "x=decimal(5,1)")
    for condition in ("n = -9", "n = 9", "x = -4.5", "x = 4.5", f"text = '{'é' * 100}9'", "inner.n = -1"):
        assert lake.table().scan(condition).to_arrow().num_rows == 1, condition
        assert lake.query(f"""FROM t WHERE {condition.replace("inner", '"inner"')}""").num_rows == 1, condition
    assert len(lake.table().scan("n > 0").plan_files()) == 1


def test_each_run_continues_where_the_table_ends(lake):
    lake.create(3)
    lake.load()
    for first in (0, 100):
        lake.produce(*({"n": n} for n in range(first, first + 100)), keys=range(100))
        lake.load()
    snapshot = lake.table().current_snapshot()
    # The group's offsets only serve to show the lag.
    lake.broker.must("group", "delete", lake.status()["group"], "--yes")
    lake.load()
    assert sorted(lake.rows("n")) == [(n,) for n in range(200)]
    assert lake.table().current_snapshot() == snapshot


def test_the_schema_evolves_and_old_rows_keep_their_values(lake):
    lake.create()
    steps = [
        {"total": 12, "buyer": {"name": "a"}, "lines": [{"units": 1}]},
        {"total": 13, "buyer": {"name": "b", "age": 40}, "coupon": "x"},
        # Iceberg cannot promote a long to a double, and DuckDB cannot read old files once a struct in a list has grown.
        {"total": 12.5},
        {"lines": [{"units": 2, "colour": "red"}]},
    ]
    for count, step in enumerate(steps, 1):
        lake.produce(step)
        lake.load()
        assert lake.rows("total") == [(one.get("total"),) for one in steps[:count]]
    assert lake.types()["total"] == "double"
    assert lake.rows("buyer", "coupon", "lines", "_rest") == [
        ({"name": "a", "age": None}, None, [{"units": 1, "colour": None}], None),
        ({"name": "b", "age": 40}, "x", None, None),
        (None, None, None, None),
        (None, None, [{"units": 2, "colour": "red"}], None),
    ]


def test_a_value_that_does_not_fit_is_kept_and_reported(lake):
    lake.create()
    lake.produce({"units": 2**53 + 1, "total": "19.99", "lines": [{"code": 7, "price": ""}]})
    lake.load("--column", "total=decimal(12,2)")
    lake.produce({"units": "many", "total": 5, "none": []}, {"units": 0.5, "total": "0.125", "lines": [{"code": "A7", "price": 2.5}]})
    log, status = lake.load(), lake.call("status").stdout
    assert lake.rows("units", "units_2", "units_3", "total", "lines") == [
        (2**53 + 1, None, None, Decimal("19.99"), [{"code": 7, "price": None, "code_2": None}]),
        (None, "many", None, 5, None),
        (None, None, 0.5, None, [{"code": None, "price": 2.5, "code_2": "A7"}]),
    ]
    for line in ['column "total": the value is only in _rest in 1 row', 'column "units": values of other types are in "units_2", "units_3"']:
        assert (log.count(line), status.count(line)) == (2, 1)
    assert lake.status()["only_in_rest"] == {"total": 1, "lines.price": 1}

    lake.load("--column", "total=decimal(12,3)", "--column", "units=string", "--column", "lines.code=string")
    assert lake.rows("units", "total") == [(str(2**53 + 1), Decimal("19.99")), ("many", 5), ("0.5", Decimal("0.125"))]
    assert (lake.status()["only_in_rest"], lake.status()["siblings"]) == ({"lines.price": 1}, {})


def test_awkward_names_get_columns_of_their_own(lake):
    lake.create()
    lake.produce({"id": 1, "ID": 2, "_partition": 3, "_src_offset": 4, "a.b": 5, "unit price (€)": 6, "1st": 7})
    lake.load()
    assert lake.rows("id", "ID_2", "_partition_2", "_src_offset_2", "a_b", "unit price (€)", "1st", "_src_offset") == [(1, 2, 3, 4, 5, 6, 7, 0)]


def test_undecodable_records_go_to_the_error_table_once(lake):
    lake.create()
    bad = [b'{"n": ', b"\xff\xfe{\x00}\x00", b"[" * 10_000]
    lake.produce({"n": 0}, *bad, {"n": 4})
    lake.load()
    lake.produce(b"only an error")
    lake.load()
    lake.load()
    assert lake.rows("n") == [(0,), (4,)]
    errors = lake.sibling("_errors").rows("_src_offset", "value", "reason")
    assert [error[:2] for error in errors] == list(zip((1, 2, 3, 5), [*bad, b"only an error"]))
    for (_, _, reason), cause in zip(errors, ("not JSON", "UTF-16", "nested", "not JSON")):
        assert cause in reason


def test_small_files_are_merged_and_no_row_changes(lake):
    lake.create()
    lake.start()
    commits = 12
    for n in range(commits):
        lake.produce({"n": n})
        lake.wait_for("SELECT max(n) FROM t", (n,))
    wait_until("files are merged", lambda: len(lake.table().scan().plan_files()) < commits)
    assert lake.rows("n") == [(n,) for n in range(commits)]
