"""A row is identified by its decoded key, in whichever partition the key's encoding puts it."""

import json
import os
import random
from time import time_ns

import pytest

from lake.tests import test_registry
from lake.tests.harness import as_bytes
from lake.tests.test_upserts import UNCHANGED

registry = test_registry.registry
START_MS = time_ns() // 10**6
UPSERT = ("--mode", "upsert")


def key(number, kind="int32", field="id", name="Key"):
    schema = {"type": "struct", "fields": [{"type": kind, "field": field}], "optional": False, "name": name}
    return {"schema": schema, "payload": {field: number}}


def produce(lake, *records):
    """Each record is a partition, a timestamp, a key and a value."""
    lines = (f"{partition} {START_MS + time} {as_bytes(key).hex()} {as_bytes(value).hex()}\n" for partition, time, key, value in records)
    lake.broker.must("produce", lake.topic, "--tombstone", "-f", r"%p %d %k{hex} %v{hex}\n", stdin="".join(lines).encode())


def forget_key_state(lake):
    table = lake.table()
    with table.io.new_input(table.metadata_location).open() as file:
        metadata = json.loads(file.read())
    metadata["properties"].pop("caudal.keys", None)
    with table.io.new_output(table.metadata_location).create(overwrite=True) as file:
        file.write(json.dumps(metadata).encode())


@pytest.mark.skipif(not os.environ.get("CAUDAL_LONG"), reason="waits for rebalances; set CAUDAL_LONG")
def test_two_writers_follow_keys_through_their_encodings(lake, registry):
    lake.create(4)
    avro = [registry.avro([{"name": "id", "type": kind}], {"id": 0})[:-1] for kind in ("int", "long")]
    protobuf = registry.add("PROTOBUF", "syntax = 'proto3'; message Sale { int64 id = 1; }")
    encodings = [
        lambda n: key(n, name="Sale"),
        lambda n: key(n, "int64", name="Sale"),
        lambda n: {"id": n},
        lambda n: avro[0] + bytes([2 * n]),
        lambda n: avro[1] + bytes([2 * n]),
        lambda n: protobuf + bytes([0, 8, n]),
    ]
    rng, state, options = random.Random(1), {}, (*UPSERT, "--registry", registry.url)
    writers = [lake.start(*options, name=name) for name in "ab"]
    for phase, choices in enumerate([[0], [1], [1], [2, 3], [4], [0, 5], [0]]):
        records = []
        for time in range(40 * phase, 40 * phase + 40):
            number, encoding = rng.randrange(60), rng.choice(choices)
            old, row = state.pop(number, None), None
            if rng.random() < 0.8:
                state[number] = (number, time, old[2] if old else f"text {time}")
                row = {"id": number, "time": time, "body": UNCHANGED if old else f"text {time}"}
            records.append(((number + encoding) % 4, time, encodings[encoding](number), row))
        produce(lake, *records)
        if phase % 3 == 0:
            lake.wait_for("SELECT id, time, body FROM t ORDER BY id", *sorted(state.values()))
    for writer in writers:
        writer.stop()
    lake.to += "-again"
    lake.load(*options)
    assert sorted(lake.rows("id", "time", "body")) == sorted(state.values())


def test_records_that_were_applied_too_early_are_applied_again(lake):
    lake.create(2)
    produce(lake, (0, 5, key(1, "int64"), None), (0, 5, key(2, "int64"), {"n": 2, "body": UNCHANGED}), (0, 6, key(3, "int64"), b"{"))
    assert 'placeholder in "body"' in lake.load(*UPSERT)
    produce(lake, (1, 4, key(1), {"n": 0, "body": "deleted"}), (1, 5, key(2), {"n": 1, "body": "kept"}))
    lake.load(*UPSERT)
    assert lake.rows("n", "body") == [(2, "kept")]
    assert lake.sibling("_errors").rows("_src_offset") == [(2,)]


def test_a_key_that_a_producer_writes_to_two_partitions_has_two_rows(lake):
    lake.create(2)
    produce(lake, (0, 1, key(1), {"n": 1}), (1, 2, key(1), {"n": 2}), (0, 3, key(1, "int64"), {"n": 3}))
    lake.load(*UPSERT)
    assert lake.rows("n") == [(3,), (2,)]


def test_binary_integers_are_not_mistaken_for_registered_keys(lake, registry):
    lake.create()
    prefix = registry.add("PROTOBUF", "syntax = 'proto3'; message Sale { int32 a = 1; int32 b = 2; }")
    # As messages, the second and the third would be equal.
    keys = [(1).to_bytes(8, "big"), prefix + b"\0\x08\0", prefix + b"\0\x10\0"]
    for n in range(2):
        lake.produce(*[{"n": n}] * 3, keys=keys)
        lake.load(*UPSERT, "--registry", registry.url)
    assert lake.rows("n") == [(1,)] * 3


@pytest.mark.parametrize("other", [key(1, field="number"), key(1, name="Other")])
def test_other_key_columns_stop_the_table(lake, other):
    lake.create()
    produce(lake, (0, 1, key(1), {"n": 1}), (0, 2, other, {"n": 2}))
    message = lake.load(*UPSERT, code=1)
    assert "the key at offset 1" in message and 'Key("id" number)' in message and "new topic" in message
    assert lake.rows("n") == [(1,)]
    lake.load(*UPSERT, "--accept-gap")
    produce(lake, (0, 3, other, {"n": 3}))
    lake.load(*UPSERT)
    assert (lake.rows("n"), len(lake.status()["gaps"])) == ([(1,), (3,)], 1)


def test_other_fields_of_keys_without_a_schema_stop_the_table(lake):
    lake.create()
    produce(lake, (0, 1, {"id": 1}, {"n": 1}), (0, 2, {"number": 1}, {"n": 2}))
    assert "the key at offset 1" in lake.load(*UPSERT, code=1)
    assert lake.rows("n") == [(1,)]
    lake.load(*UPSERT, "--accept-gap")
    assert lake.rows("n") == [(1,), (2,)]


@pytest.mark.parametrize("mode", ["upsert", "debezium"])
def test_rows_of_release_0_3_0_keep_their_identities(lake, registry, monkeypatch, mode):
    """CAUDAL_LAKE_RELEASED names the release's binary. Without it, the table loses the property that the release does not write."""

    def row(n):
        return {"n": n} if mode == "upsert" else {"op": "u", "after": {"n": n}}

    def avro(number, kind):
        return registry.avro([{"name": "id", "type": kind}], {"id": number})

    lake.create(2)
    options, third = ("--mode", mode, "--registry", registry.url), avro(3, "int")
    produce(lake, (0, 1, key(1, name="Sale"), row(1)), (1, 1, avro(2, "int"), row(2)), (0, 1, third, row(3)), (0, 1, {"id": 4}, row(4)))
    with monkeypatch.context() as patch:
        patch.setenv("CAUDAL_LAKE_BIN", os.environ.get("CAUDAL_LAKE_RELEASED", os.environ["CAUDAL_LAKE_BIN"]))
        lake.load(*options)
    forget_key_state(lake)
    produce(lake, (1, 2, key(1, "int64", name="Sale"), row(10)), (0, 3, avro(2, "long"), None), (0, 4, third, row(30)))
    lake.load(*options)
    assert sorted(lake.rows("n")) == [(4,), (10,), (30,)]


@pytest.mark.parametrize(("kind", "count"), [("int32", 0), ("int64", 1)])
def test_status_shows_that_release_0_3_0_loaded_several_encodings(lake, kind, count):
    lake.create()
    produce(lake, (0, 1, key(1), {"n": 1}), (0, 2, key(2, kind), {"n": 2}))
    lake.load(*UPSERT)
    forget_key_state(lake)
    for _ in range(2):
        lake.load(*UPSERT)
    assert lake.call("status").stdout.count("several encodings") == count
