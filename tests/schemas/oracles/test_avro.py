"""Avro validation and compatibility agree with Apache's Python library."""

import io
import json
from random import Random
from typing import Any

import avro.errors
import avro.io
import avro.schema
from avro.compatibility import ReaderWriterCompatibilityChecker, SchemaCompatibilityType

from tests.schemas.oracles.subject import SEEDS, Subject, damaged

FORMAT = "AVRO"
SAMPLES: dict[str, list[Any]] = {
    "boolean": [False, True],
    "int": [0, -(2**31), 2**31 - 1],
    "long": [1, -(2**63), 2**63 - 1],
    "float": [0.5],
    "double": [-1e300],
    "string": ["", "añ😀"],
    "bytes": [b"", b"\xff\x00"],
}


def generate(seed: int, version: int, name: str = "T") -> Any:
    """The versions of a seed share most of their choices."""

    def choose(what: str, options: list[Any]) -> Any:
        own = Random(f"{seed} {name} {what} {version}")
        return (own if own.random() < 0.08 else Random(f"{seed} {name} {what}")).choice(options)

    containers = ["record", "record", "array", "map", "union", "union"] if len(name) < 4 else []
    kind = "record" if name == "T" else choose("kind", ["primitive"] * 4 + ["enum", "fixed"] + containers)
    if kind == "primitive":
        return choose("primitive", list(SAMPLES))
    if kind == "enum":
        return {"type": kind, "name": name, "symbols": list(choose("symbols", ["A", "AB", "CBA"])), **choose("default", [{}, {"default": "A"}])}
    if kind == "fixed":
        return {"type": kind, "name": name, "size": choose("size", [1, 3])}
    if kind == "record":
        fields = [{"name": field, "type": generate(seed, version, name + field)} for field in choose("fields", ["a", "ab", "ba", "abc"])]
        optional = [{"name": "d", "type": "int", "default": 1}, {"name": "e", "type": "long", "aliases": ["d"]}]
        return {"type": kind, "name": name, "fields": fields + choose("more", [[], optional[:1], optional[1:]])}
    inner = generate(seed, version, name + "i")
    if kind == "union":
        return inner if isinstance(inner, list) else choose("branches", [["null", inner], [inner, "null"], [inner]])
    return {"type": kind, "items" if kind == "array" else "values": inner}


def sample(random: Random, schema: Any) -> Any:
    match schema:
        case str():
            return random.choice(SAMPLES.get(schema, [None]))
        case list():
            return sample(random, random.choice(schema))
        case {"symbols": symbols}:
            return random.choice(symbols)
        case {"size": size}:
            return random.randbytes(size)
        case {"items": items}:
            return [sample(random, items) for _ in range(random.randrange(3))]
        case {"values": values}:
            return {str(key): sample(random, values) for key in range(random.randrange(3))}
    return {field["name"]: sample(random, field["type"]) for field in schema["fields"]}


def encode(schema: avro.schema.Schema, value: Any) -> bytes:
    out = io.BytesIO()
    avro.io.DatumWriter(schema).write(value, avro.io.BinaryEncoder(out))
    return out.getvalue()


def verdict(schema: avro.schema.Schema, payload: bytes) -> bool | None:
    """None if Python reads a payload that it would not write: it takes any byte for a boolean, and negative indexes."""
    stream = io.BytesIO(payload)
    try:
        again = encode(schema, avro.io.DatumReader(schema).read(avro.io.BinaryDecoder(stream)))
    except (avro.errors.AvroException, UnicodeDecodeError, IndexError, OverflowError):
        return False
    return False if stream.read() else (again == payload or None)


def test_validation(subject: Subject) -> None:
    for seed in SEEDS:
        random, schema = Random(seed), generate(seed, 0)
        parsed = avro.schema.parse(json.dumps(schema))
        payloads = [encode(parsed, sample(random, schema)) for _ in range(4)]
        payloads += [damaged(random, payload) for payload in payloads * 4]
        subject.expect_validity(json.dumps(schema), {it: valid for it in payloads if (valid := verdict(parsed, it)) is not None})
    subject.assert_agreement()


def test_compatibility(subject: Subject) -> None:
    for seed in SEEDS:
        versions = sorted({json.dumps(generate(seed, version)) for version in range(4)})
        for reader, writer in [*zip(versions, versions[1:]), *zip(versions[1:], versions)]:
            result = ReaderWriterCompatibilityChecker().get_compatibility(avro.schema.parse(reader), avro.schema.parse(writer))
            subject.expect_compatibility(reader, writer, result.compatibility is SchemaCompatibilityType.compatible)
    subject.assert_agreement()
