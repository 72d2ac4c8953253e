"""Keyed topics and Debezium's change events become tables with one row for each key."""

import base64
import random
from datetime import date
from decimal import Decimal

UNCHANGED = "__debezium_unavailable_value"
ROW = [
    {"field": "id", "type": "int32", "optional": False},
    {"field": "notes", "type": "string", "optional": True},
    {"field": "since", "type": "int32", "optional": True, "name": "io.debezium.time.Date"},
    {
        "field": "price",
        "type": "bytes",
        "optional": True,
        "name": "org.apache.kafka.connect.data.Decimal",
        "parameters": {"scale": "2", "connect.decimal.precision": "6"},
    },
]
IMAGES = [{"field": name, "type": "struct", "optional": True, "fields": ROW} for name in ("before", "after")]
ENVELOPE = {"type": "struct", "optional": False, "fields": [*IMAGES, {"field": "op", "type": "string", "optional": False}]}


def change(lake, operation, key, cents=None, notes=None):
    price = None if cents is None else base64.b64encode(cents.to_bytes(3, "big", signed=True)).decode()
    after = None if operation in "dt" else {"id": key, "notes": notes, "since": 1, "price": price}
    lake.produce({"schema": ENVELOPE, "payload": {"before": None, "after": after, "op": operation}}, keys=[{"id": key}])


def test_the_table_has_the_newest_value_of_each_key(lake):
    lake.create(3)
    rng, state = random.Random(1), {}
    # Each run rebuilds its index of keys from the table. Few changes leave delete files, and many cause rewrites.
    for count in (400, 10, 10, 300, 10):
        keys = [rng.randrange(200) for _ in range(count)]
        values = [None if rng.random() < 0.2 else {"id": key, "units": rng.randrange(10**6)} for key in keys]
        lake.produce(*values, keys=keys)
        state.update(zip(keys, values))
        lake.load("--mode", "upsert")
        assert sorted(lake.rows("id", "units")) == sorted((row["id"], row["units"]) for row in state.values() if row)
    assert any(task.delete_files for task in lake.table().scan().plan_files())


def test_deleted_rows_stay_deleted_when_a_column_is_rewritten(lake):
    lake.create()
    lake.produce(*({"total": n} for n in range(20)), keys=range(20))
    lake.load("--mode", "upsert")
    lake.start("--mode", "upsert")
    lake.produce(None, keys=[0])
    lake.wait_for("SELECT count(*) FROM t", (19,))
    lake.produce({"total": 1.5}, None, keys=[1, 2])
    lake.wait_for("SELECT count(*), min(total) FROM t", (18, 1.5))
    assert sorted(lake.rows("total")) == [(1.5,), *((n,) for n in range(3, 20))]


def test_debezium_events_insert_update_and_delete(lake):
    lake = lake.sibling(".public.products")
    lake.create(2)
    for operation, key in (("r", 1), ("r", 2), ("c", 3)):
        change(lake, operation, key, 100 * key, f"long text {key}")
    lake.load("--mode", "debezium")
    change(lake, "u", 1, -150, UNCHANGED)
    change(lake, "d", 2)
    lake.produce(None, keys=[{"id": 2}])
    change(lake, "c", 4, 1, "new")
    change(lake, "u", 4, 2, UNCHANGED)
    lake.load("--mode", "debezium")
    expected = [(1, Decimal("-1.50"), "long text 1"), (3, Decimal("3.00"), "long text 3"), (4, Decimal("0.02"), "new")]
    assert sorted(lake.rows("id", "price", "notes")) == expected
    assert set(lake.rows("since")) == {(date(1970, 1, 2),)}
    assert lake.types()["price"] == "decimal(6, 2)"


def test_a_truncate_event_stops_the_table(lake):
    lake.create()
    change(lake, "c", 1)
    lake.load("--mode", "debezium")
    change(lake, "t", 0)
    change(lake, "c", 2)
    assert "truncate" in lake.load("--mode", "debezium", code=1).lower()
    assert lake.rows("id") == [(1,)]


def test_what_the_guide_says_of_documents_wide_decimals_and_iso_strings(lake):
    def change(after, value):
        schema = {"type": "struct", "optional": False, "fields": [{"field": "op", "type": "string"}, {"field": "after", **after}]}
        return {"schema": schema, "payload": {"op": "u", "after": value}}

    wide = {"name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "0", "connect.decimal.precision": "50"}}
    fields = [{"field": name, "type": "string", "name": f"io.debezium.time.Iso{name}"} for name in ("Timestamp", "Date", "Time")]
    row = {"Timestamp": "2026-03-06T12:00:00Z", "Date": "2026-03-06Z", "Time": "12:00:00Z"}
    typed = change({"type": "struct", "fields": [*fields, {"field": "wide", **wide}]}, row | {"wide": base64.b64encode((10**45).to_bytes(20, "big")).decode()})
    document, text = {"type": "string", "name": "io.debezium.data.Json"}, '{"_id": {"$oid": "1"}}'
    lake.create()
    lake.produce(typed, change(document, text), change(document, None), keys=[{"id": n} for n in range(3)])
    lake.load("--mode", "debezium")
    assert lake.rows(*row, "wide", "value") == [(*row.values(), str(10**45), None), (None, None, None, None, text)]
    assert lake.status()["errors"] == 1
    lake.load("--mode", "debezium", "--column", "Timestamp=timestamptz", "--column", "Date=date", "--column", "Time=time")
    assert lake.status()["only_in_rest"] == {"Date": 1, "Time": 1}
