"""The records of most rows: orders of 232 bytes of JSON, and their schemas."""

import json
import random
from functools import cache

CITIES = ("Lisbon", "Porto", "Madrid", "Valencia", "Lyon", "Turin", "Ghent", "Leeds")
# Each order has this text once, also if it is embedded in other JSON.
MARKER = '"customer"'


def order(number: int, source: random.Random) -> bytes:
    bits = source.getrandbits(128)
    return (
        f'{{"id":"order-{number:09}","customer":"customer-{bits % 100_000:05}","city":"{CITIES[bits % 8]}","status":"confirmed",'
        f'"quantity":{bits % 9 + 1},"cents":{bits % 90_000 + 10_000},"placed":{1_790_000_000_000 + number},"payment":"{bits:032x}",'
        f'"note":"Leave the parcel at the door of flat 12"}}'
    ).encode()


ORDER = order(0, random.Random(0))

# Whether each is a number.
FIELDS = {name: isinstance(value, int) for name, value in json.loads(ORDER).items()}
SCHEMAS = {
    "avro": json.dumps(
        {"type": "record", "name": "Order", "fields": [{"name": name, "type": "long" if is_number else "string"} for name, is_number in FIELDS.items()]}
    ),
    "protobuf": 'syntax = "proto3"; message Order {'
    + "".join(f"{'int64' if is_number else 'string'} {name} = {tag};" for tag, (name, is_number) in enumerate(FIELDS.items(), 1))
    + "}",
    "json": json.dumps(
        {"type": "object", "required": list(FIELDS), "properties": {name: {"type": "integer" if is_number else "string"} for name, is_number in FIELDS.items()}}
    ),
}


@cache
def orders(count: int) -> bytes:
    """One on each line."""
    source = random.Random(0)
    return b"".join(order(number, source) + b"\n" for number in range(count))


@cache
def orders_as_csv(count: int) -> bytes:
    """No value has a comma or a quote."""
    text = orders(count)
    for name in FIELDS:
        text = text.replace(f'"{name}":'.encode(), b"")
    return ",".join(FIELDS).encode() + b"\n" + text.translate(None, b'{}"')


def last_line(text: bytes) -> bytes:
    return text[text.rfind(b"\n", 0, -1) + 1 :].rstrip()
