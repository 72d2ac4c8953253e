"""Schemas from the cluster's own registry."""

import json
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from lake.tests.harness import Lake
from tests.testbed import Broker

Register = Callable[[str, str], bytes]


@pytest.fixture
def register(lake: Lake, tmp_path: Path) -> Register:
    """Registers a schema under the topic's name with a suffix, and returns the prefix of its records."""

    def call(suffix: str, text: str) -> bytes:
        path = tmp_path / ("schema.avsc" if text.startswith("{") else "schema.proto")
        path.write_text(text)
        number: int = lake.broker.json(
            "schema", "register", lake.topic + suffix, str(path)
        )["id"]
        return b"\0" + number.to_bytes(4, "big")

    return call


def longs(*names: str) -> str:
    return json.dumps(
        {
            "type": "record",
            "name": "Row",
            "fields": [{"name": name, "type": "long", "default": 0} for name in names],
        }
    )


def test_ids_are_resolved_only_once_the_topic_has_a_subject(
    lake: Lake, register: Register
) -> None:
    lake.create()
    lake.produce(register("-other", longs("n")) + b"\x02")
    assert "pass --registry" in lake.load(code=1)
    # The second record has no message indexes, like those of KafkaJS.
    prefix = register("-value", 'syntax = "proto3"; message Row { int64 n = 1; }')
    lake.produce(prefix + b"\0\x08\x02", prefix + b"\x08\x03", b"\0\x7f\0\0\0")
    lake.load()
    assert (lake.rows("n"), lake.status()["errors"]) == ([(1,), (2,), (3,)], 1)


def test_a_running_table_notices_new_subjects(lake: Lake, register: Register) -> None:
    lake.create()
    lake.produce({"n": 1}, keys=[{"id": 1}])
    lake.start("--mode", "upsert")
    lake.wait_for("SELECT n FROM t", (1,))
    lake.produce(register("-value", longs("n")) + b"\x04", keys=[{"id": 1}])
    lake.wait_for("SELECT n FROM t", (2,))
    lake.produce({"n": 3}, keys=[register("-key", longs("id")) + b"\x02"])
    lake.wait_for("SELECT n FROM t", (3,))
    assert lake.status()["errors"] == 0


def test_a_subject_for_values_does_not_decode_binary_keys(
    lake: Lake, register: Register
) -> None:
    lake.create()
    prefix = register("-value", longs("n"))
    # Two encodings of the same Avro value.
    lake.produce(
        prefix + b"\x02", prefix + b"\x04", keys=[prefix + b"\x02", prefix + b"\x82\0"]
    )
    lake.load("--mode", "upsert")
    assert lake.rows("n") == [(1,), (2,)]


def test_a_bound_topic_uses_the_newest_version_that_fits(
    lake: Lake, register: Register
) -> None:
    lake.create()
    lake.produce({"n": 1})
    lake.start()
    lake.wait_for("SELECT n FROM t", (1,))
    register(".rows", longs("n"))
    lake.broker.must(
        "topic", "alter", lake.topic, "--set", f"schema.subject={lake.topic}.rows"
    )
    lake.produce(b"\x04")
    lake.wait_for("SELECT max(n) FROM t", (2,))
    register(".rows", longs("n", "m"))
    # The second value is also valid JSON.
    lake.produce(b"\x06\x02", b"2", {"n": 4})
    lake.wait_for(
        "SELECT n, m FROM t ORDER BY _src_offset",
        (1, None),
        (2, None),
        (3, 1),
        (25, None),
        (4, None),
    )


def test_a_value_that_two_versions_read_differently_is_not_guessed(
    lake: Lake, register: Register
) -> None:
    lake.create()
    register(".rows", longs("qty", "cents"))
    register(".rows", longs("cents", "qty"))
    register(".rows", longs("cents", "qty", "tax"))
    lake.broker.must(
        "topic", "alter", lake.topic, "--set", f"schema.subject={lake.topic}.rows"
    )
    lake.produce(b"\x02\x04\x06", b"\x04\x08")
    assert "not decodable: 1" in lake.load()
    assert lake.rows("cents", "qty") == [(1, 2)]


def test_a_bound_topic_stops_until_its_subject_exists(
    lake: Lake, register: Register
) -> None:
    lake.create()
    lake.broker.must(
        "topic", "alter", lake.topic, "--set", f"schema.subject={lake.topic}.rows"
    )
    lake.produce(b"\x02")
    assert "register its schema" in lake.load(code=1)
    register(".rows", longs("n"))
    lake.load()
    assert lake.rows("n") == [(1,)]


def test_a_schema_that_the_user_may_not_read_is_never_skipped(
    lake: Lake, register: Register, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    lake.broker.must("security", "init")
    with closing(
        Broker(lake.broker.binary, tmp_path / "data", tmp_path / "broker.log")
    ) as broker:
        broker.start()
        lake.broker = broker
        lake.create()
        lake.produce(
            register("-value", longs("n")) + b"\x02",
            register(".other-value", longs("n", "m")) + b"\x04\0",
        )
        broker.must("user", "create", "loader", "--save")
        broker.must(
            "access",
            "allow",
            "loader",
            "consume",
            lake.topic,
            "--group",
            "caudal-lake-*",
        )
        assert "cannot use the schema registry of the cluster" in lake.load(
            "--profile", "loader", "--accept-errors", code=1
        )
        broker.must(
            "access",
            "allow",
            "loader",
            "consume",
            f"{lake.topic}.other",
            "--group",
            "caudal-lake-*",
        )
        lake.load("--profile", "loader")
    assert lake.rows("n") == [(1,), (2,)]
