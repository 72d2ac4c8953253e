"""An incorrect setup stops a table, stray records go to its error table, and `retry-errors` loads them from there."""

import json
import shutil

import pytest

from lake.tests.harness import Lake
from lake.tests.mock_server import serving

UPSERT = ("--mode", "upsert")
SCHEMAS = {"/schemas/ids/1": {"schemaType": "JSON", "schema": "{}"}, "/schemas/ids/2": {"schemaType": "THRIFT", "schema": ""}}


@pytest.fixture(scope="module")
def registry():
    """The options for it."""
    with serving(lambda _, path: (200, json.dumps(SCHEMAS[path]).encode()) if path in SCHEMAS else (404, b'{"error_code": 40403}')) as address:
        yield "--registry", f"http://{address}"


def framed(n, schema=1):
    return b"\0" + schema.to_bytes(4, "big") + json.dumps({"n": n}).encode()


def counts(lake):
    status = lake.status()
    return status["rows"], status["errors"], status["lag"]


def test_a_missing_registry_stops_the_table_without_advancing(lake, registry):
    lake.create()
    for n in range(2):
        lake.produce(framed(n))
        assert "--registry" in lake.load(code=1)
        assert counts(lake) == (n, 0, 1)
        lake.load(*registry)
    assert counts(lake) == (2, 0, 0)


@pytest.mark.parametrize("schema, count, reason", [(2, 1, "THRIFT"), (3, 3, "has no schema 3")])
def test_a_new_schema_that_cannot_be_used_stops_the_table_before_its_records(lake, registry, schema, count, reason):
    lake.create()
    lake.produce(framed(0), *[framed(1, schema)] * count, framed(2))
    assert reason in lake.call("run", *registry, "--commit-interval", "50ms", code=1).stderr
    assert counts(lake) == (1, 0, count + 1)
    lake.load(*registry, "--accept-errors")
    assert counts(lake) == (2, count, 0)


@pytest.mark.parametrize(
    "lines, options, advice",
    [
        (b'\xef\xbb\xbfOrder ID,Postcode,Note\r\n1001,02134,"At door, please"\r\n1002,90210,"Two\nlines"', (), "caudal produce --input csv"),
        (b"id;total\n1;5", (), "CSV"),
        (b'{"n": 1}', UPSERT, "--mode append"),
    ],
)
def test_a_topic_without_a_decodable_record_is_a_setup_error(lake, lines, options, advice):
    lake.create()
    lake.produce(*lines.split(b"\n"))
    assert advice in lake.load(*options, code=1)
    assert counts(lake) == (0, 0, lines.count(b"\n") + 1)


def test_stray_records_go_to_the_error_table_up_to_the_limit(lake):
    lake.create()
    lake.produce(framed(0), {"n": 1}, b"a,b,c", framed(3), {"n": 4})
    assert "offset 3 of partition 0" in lake.load("--max-errors", "2", code=1)
    assert counts(lake) == (0, 0, 5)
    lake.load("--max-errors", "3")
    lake.produce(framed(5))
    lake.load()
    assert counts(lake) == (2, 4, 0)


def test_a_retry_moves_each_decodable_record_once(lake, registry):
    lake.create()
    assert "no such table" in lake.call("retry-errors", code=1).stderr
    lake.produce(framed(0), {"n": 1}, b"{", framed(3))
    lake.load()
    lake.broker.must("topic", "trim", lake.topic, "--before-offset", "4", "--yes")
    for loaded in (2, 0):
        assert f"loaded: {loaded}; still in the error table: 1" in lake.call("retry-errors", *registry, code=4).stderr
    assert lake.rows("_src_offset", "n") == [(0, 0), (1, 1), (3, 3)]
    assert lake.sibling("_errors").rows("value") == [(b"{",)]


@pytest.mark.parametrize("has_expired", [False, True])
def test_a_retry_neither_overwrites_newer_rows_nor_revives_deleted_ones(lake, registry, has_expired):
    histories = {
        b"older": [{"n": 0}, framed(1)],
        b"newer": [framed(2), {"n": 3}],
        b"deleted": [framed(4), None],
        b"twice": [framed(5), framed(6)],
    }
    keys, values = zip(*((key, value) for key, history in histories.items() for value in history))
    lake.create()
    lake.produce(*values, keys=keys)
    lake.load(*UPSERT, "--accept-errors")
    if has_expired:
        lake.broker.must("topic", "trim", lake.topic, "--before-offset", "8", "--yes")
    lake.call("retry-errors", *UPSERT, *registry, code=4 if has_expired else 0)
    assert lake.rows("_src_key", "n") == [(b"older", 1), (b"newer", 3), (b"twice", 6)]
    assert counts(lake) == (3, int(has_expired), 0)


def test_a_retry_follows_keys_to_other_partitions_and_keeps_a_value_that_was_omitted_later(lake, registry):
    lake.create(2)
    lake.produce(*map(framed, range(3)), keys=[b'{"id":%d}' % n for n in range(3)], options=("-p", "0"))
    values = {"n": 10}, None, framed(3), {"text": "__debezium_unavailable_value", "n": 13}
    lake.produce(*values, keys=[{"id": n} for n in (0, 1, 3, 3)], options=("-p", "1"))
    lake.load(*UPSERT, "--accept-errors")
    assert "omitted" in lake.call("retry-errors", *UPSERT, *registry, code=4).stderr
    assert counts(lake) == (3, 1, 0)
    lake.produce({"n": 12}, keys=[{"id": 2}], options=("-p", "1"))
    lake.load(*UPSERT)
    assert lake.rows("n") == [(10,), (13,), (12,)]


def test_the_advice_for_records_without_keys_works(lake, tmp_path):
    lake = Lake(lake.broker, lake.programs, lake.topic, str(tmp_path / "local"))
    lake.create()
    lake.produce({"n": 1})
    assert "first delete this table and its error table" in lake.load("--mode", "upsert", code=1)
    for suffix in ("", "_errors"):
        shutil.rmtree(lake.location + suffix)
    lake.load("--mode", "append")
    assert lake.rows("n") == [(1,)]
