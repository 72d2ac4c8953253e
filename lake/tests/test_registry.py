"""Avro, Protobuf and JSON Schema, with schemas from a mock of a Confluent-compatible registry."""

import io
import json
from datetime import date, datetime, timezone
from decimal import Decimal

import fastavro
import pytest

from lake.tests.mock_server import serving
from tests.engines.checks import wait_until


class Registry:
    def __init__(self):
        self.schemas, self.failure, self.failed, self.url = {}, None, 0, None

    def add(self, kind, text):
        """Returns the prefix of records with this schema."""
        number = len(self.schemas) + 1
        self.schemas[f"/schemas/ids/{number}"] = {"schemaType": kind, "schema": text}
        return b"\0" + number.to_bytes(4, "big")

    def avro(self, fields, record):
        schema, data = {"type": "record", "name": "Sale", "fields": fields}, io.BytesIO()
        fastavro.schemaless_writer(data, schema, record)
        return self.add("AVRO", json.dumps(schema)) + data.getvalue()

    def respond(self, _method, path):
        if self.failure:
            self.failed += 1
            return self.failure, b"{}"
        if schema := self.schemas.get(path.partition("?")[0]):
            return 200, json.dumps(schema).encode()
        return 404, b'{"error_code": 40403, "message": "Schema not found"}'


@pytest.fixture
def registry():
    registry = Registry()
    with serving(registry.respond) as address:
        registry.url = f"http://{address}"
        yield registry


def field(name, kind, **more):
    return {"name": name, "type": kind, **more}


def test_avro_types_become_column_types(lake, registry):
    columns = {
        "units": ("int", -3),
        "weight": ("float", 0.5),
        "photo": ("bytes", b"\0\xff"),
        "note": (["null", "string"], "gift"),
        "size": ({"type": "enum", "name": "Size", "symbols": ["S", "M"]}, "M"),
        "total": ({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}, Decimal("-19.99")),
        "day": ({"type": "int", "logicalType": "date"}, date(2026, 3, 6)),
        "paid": ({"type": "long", "logicalType": "timestamp-millis"}, datetime(2026, 3, 6, 12, tzinfo=timezone.utc)),
        "lines": ({"type": "array", "items": {"type": "record", "name": "Line", "fields": [field("n", "long")]}}, [{"n": 1}, {"n": 2}]),
        "stock": ({"type": "map", "values": "long"}, {"north": 7}),
    }
    record = {name: value for name, (_, value) in columns.items()}
    lake.create()
    lake.produce(registry.avro([field(name, kind) for name, (kind, _) in columns.items()], record))
    lake.load("--registry", registry.url)
    assert lake.rows(*record, "_rest") == [(*(record | {"stock": [("north", 7)]}).values(), None)]


def test_avro_fields_are_promoted_renamed_and_never_dropped(lake, registry):
    lake.create()
    lake.produce(registry.avro([field("units", "int"), field("buyer", "string"), field("old", "boolean")], {"units": 1, "buyer": "a", "old": True}))
    lake.load("--registry", registry.url)
    lake.produce(registry.avro([field("customer", "string", aliases=["buyer"]), field("units", "long")], {"units": 2**40, "customer": "b"}))
    lake.load("--registry", registry.url)
    assert lake.rows("units", "buyer", "old") == [(1, "a", True), (2**40, "b", None)]


def test_protobuf_fields_match_by_number(lake, registry):
    source = 'syntax = "proto3"; message Other {{}} message Sale {{ string {} = 1; uint64 serial = 2; repeated sint32 deltas = 3; }}'
    # The index of the second message, and then "a", 2**64 - 1 and [-1, 1].
    message = b"\x02\x02" + b"\x0a\x01a" + b"\x10" + b"\xff" * 9 + b"\x01" + b"\x1a\x02\x01\x02"
    lake.create()
    for name in ("buyer", "customer"):
        lake.produce(registry.add("PROTOBUF", source.format(name)) + message)
        lake.load("--registry", registry.url)
    assert lake.rows("buyer", "serial", "deltas") == [("a", 2**64 - 1, [-1, 1])] * 2


def test_only_an_unknown_schema_or_a_broken_record_is_an_error(lake, registry):
    lake.create()
    unknown, truncated = b"\0\0\0\0\x63\x02", registry.avro([field("name", "string")], {"name": "abc"})[:-1]
    lake.produce(registry.add("JSON", '{"type": "object"}') + b'{"n": 1}', unknown, truncated, {"n": 2})
    lake.load("--registry", registry.url)
    assert lake.rows("n") == [(1,), (2,)]
    assert lake.sibling("_errors").rows("value") == [(unknown,), (truncated,)]


@pytest.mark.parametrize("status", [401, 503])
def test_the_table_waits_for_a_registry_that_fails(lake, registry, status):
    lake.create()
    lake.produce(registry.avro([field("n", "long")], {"n": 1}))
    registry.failure = status
    lake.start("--registry", registry.url)
    wait_until("it has tried twice", lambda: registry.failed >= 2)
    registry.failure = None
    lake.wait_for("SELECT n FROM t", (1,))


def test_a_batch_job_stops_without_advancing_if_the_registry_denies_access(lake, registry):
    lake.create()
    lake.produce({"n": 1}, registry.avro([field("n", "long")], {"n": 2}))
    registry.failure = 401
    assert "cannot use the schema registry" in lake.load("--registry", registry.url, "--accept-errors", code=1)
    registry.failure = None
    lake.load("--registry", registry.url)
    assert (lake.rows("n"), lake.status()["errors"]) == ([(1,), (2,)], 0)


def test_a_named_registry_takes_precedence_over_that_of_the_cluster(lake, registry, tmp_path):
    lake.create()
    (tmp_path / "schema.avsc").write_text('"boolean"')
    lake.broker.must("schema", "register", f"{lake.topic}-value", str(tmp_path / "schema.avsc"))
    lake.produce(registry.avro([field("external", "long")], {"external": 7}))
    lake.load("--registry", registry.url)
    assert lake.rows("external") == [(7,)]
