"""Protobuf validation agrees with Google's parser. The library has no compatibility check, so its parser judges changes too."""

import base64
import itertools
import re
from random import Random
from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from tests.schemas.oracles.subject import SEEDS, Subject, damaged

FORMAT = "PROTOBUF"
INTEGERS = ["int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64", "sfixed32", "sfixed64"]
SAMPLES: dict[str, list[Any]] = {
    **{name: [1, 2**31 - 1, 0 if name[0] in "uf" else -5] for name in INTEGERS},
    "bool": [True],
    "float": [0.5],
    "double": [0.5],
    "string": ["añ😀", ""],
    "bytes": ["añ😀".encode(), b"\xff"],
}
# Python discards the bits of a varint beyond the 64th. The broker rejects them.
OVERFLOW = re.compile(rb"[\x80-\xff]{9}[\x02-\x7f]")
# The label and the type of each field, by number.
Fields = dict[int, tuple[str, str]]


def build(syntax: str, fields: Fields) -> tuple[str, Any]:
    """A schema as Python's serializer registers it, and its class. Fields of type `message` are recursive."""
    file = descriptor_pb2.FileDescriptorProto(name="t.proto", syntax=syntax)
    message = file.message_type.add(name="T")
    for number, (label, kind) in fields.items():
        type_name = ".T" if kind == "message" else None
        message.field.add(name=f"f{number}", number=number, label=f"LABEL_{label.upper()}", type=f"TYPE_{kind.upper()}", type_name=type_name)
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return base64.b64encode(file.SerializeToString()).decode(), message_factory.GetMessageClass(pool.FindMessageTypeByName("T"))


def sample(random: Random, fields: Fields, depth: int = 0) -> dict[str, Any]:
    values = {}
    for number, (label, kind) in fields.items():
        if random.random() < 0.85 and (kind != "message" or depth < 2):
            value = sample(random, fields, depth + 1) if kind == "message" else random.choice(SAMPLES[kind])
            values[f"f{number}"] = [value, value] if label == "repeated" else value
    return values


def parse(cls: Any, payload: bytes) -> Any:
    """None if the payload is invalid."""
    try:
        message = cls.FromString(payload)
    except DecodeError:
        return None
    return message if message.IsInitialized() else None


def has_mistyped_field(message: Any) -> bool:
    """Parsers set a field with the wrong wire type aside as unknown, and so lose its value. In proto2, they also return a
    string that is not UTF-8 as bytes. The broker rejects both."""
    strings = [value if field.is_repeated else [value] for field, value in message.ListFields() if field.type == field.TYPE_STRING]
    if any(isinstance(value, bytes) for value in itertools.chain(*strings)):
        return True
    nested = [value for field, value in message.ListFields() if field.message_type]
    children = [child for value in nested for child in ([value] if hasattr(value, "ListFields") else value)]
    known = message.DESCRIPTOR.fields_by_number
    return any(field.field_number in known for field in UnknownFieldSet(message)) or any(map(has_mistyped_field, children))


def test_validation(subject: Subject) -> None:
    for seed in SEEDS:
        random, syntax = Random(seed), f"proto{2 + seed % 2}"
        labels = ["optional", "repeated"] + ["required"] * (syntax == "proto2")
        fields = {number: (random.choice(labels), random.choice([*SAMPLES, "string", "message"])) for number in (1, 2, 3, 300)}
        schema, cls = build(syntax, fields)
        payloads = [cls(**sample(random, fields)).SerializePartialToString() for _ in range(4)]
        payloads += [damaged(random, payload) for payload in payloads * 4]
        parsed = {b"\0" + payload: parse(cls, payload) for payload in payloads if not OVERFLOW.search(payload)}
        subject.expect_validity(schema, {payload: it is not None and not has_mistyped_field(it) for payload, it in parsed.items()})
    subject.assert_agreement()


def test_a_type_can_change_if_a_small_value_survives(subject: Subject) -> None:
    for old, new in itertools.permutations(SAMPLES, 2):
        (writer, write), (reader, read) = (build("proto3", {1: ("optional", kind)}) for kind in (old, new))
        value = read.FromString(write(f1=SAMPLES[old][0]).SerializeToString()).f1
        # A boolean reads any other number than 0 as true, so the opposite direction is checked too.
        back = write.FromString(read(f1=SAMPLES[new][0]).SerializeToString()).f1
        subject.expect_compatibility(reader, writer, (value, back) == (SAMPLES[new][0], SAMPLES[old][0]))
    subject.assert_agreement()


def test_fields_can_be_added_and_removed_if_old_records_still_parse(subject: Subject) -> None:
    for seed in SEEDS:
        random = Random(seed)
        fields = {number: (random.choice(["optional", "repeated"]), random.choice(list(SAMPLES))) for number in range(1, 6)}
        old, new = (dict(random.sample(list(fields.items()), 3)) for _ in range(2))
        new[6] = (random.choice(["optional", "required"]), "int32")
        (writer, write), (reader, read) = build("proto2", old), build("proto2", new)
        subject.expect_compatibility(reader, writer, parse(read, write(**sample(random, old)).SerializeToString()) is not None)
    subject.assert_agreement()
