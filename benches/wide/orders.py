"""The records of most rows: orders of about 230 bytes of JSON."""

import random

CITIES = ("Lisbon", "Porto", "Madrid", "Valencia", "Lyon", "Turin", "Ghent", "Leeds")
# Each order has this text once, also if it is embedded in other JSON.
MARKER = '"customer"'


def order(number: int, source: random.Random) -> bytes:
    bits = source.getrandbits(128)
    return (
        f'{{"id":"order-{number:09}","customer":"customer-{bits % 100_000:05}","city":"{CITIES[bits % 8]}","status":"confirmed",'
        f'"quantity":{bits % 9 + 1},"cents":{bits % 90_000 + 10_000},"placed":{1_790_000_000_000 + number},"payment":"{bits:032x}",'
        f'"note":"Leave the parcel at the door"}}'
    ).encode()


ORDER = order(0, random.Random(0))
