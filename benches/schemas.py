"""Measures schema validation, and how a broker loads a large registry.

One Kafka connection sends the same batch of 200-byte Avro records, five requests at a time, so the client takes almost no CPU time.
Each round runs every variant on a new broker, in alternating order. Ratios compare a variant with `none` in the same round, and CPU
time is that of the whole broker. Prints lines of JSON; a triple is the median, the minimum and the maximum.
"""

import argparse
import json
import socket
import struct
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from typing import Any

from benches.figures.measurements.arguments import add_caudal, add_count, program
from benches.figures.measurements.results import Report, report, spread
from testbed import PATIENCE, Broken, Broker, in_folder, lifeline

IN_FLIGHT = 5


def varint(number: int) -> bytes:
    rest, out = (number << 1) ^ (number >> 63), bytearray()
    while rest > 127:
        out.append(rest & 127 | 128)
        rest >>= 7
    return bytes([*out, rest])


def sized(data: bytes) -> bytes:
    return varint(len(data)) + data


# The type and the encoded value of each field.
FIELDS: dict[str, tuple[Any, bytes]] = {
    "id": ("long", varint(123_456_789)),
    "created": ({"type": "long", "logicalType": "timestamp-millis"}, varint(1_700_000_000_000)),
    "customer": ("string", sized(b"c" * 36)),
    "quantity": ("int", varint(3)),
    "price": ("double", struct.pack("<d", 19.99)),
    "paid": ("boolean", b"\1"),
    "status": ({"type": "enum", "name": "Status", "symbols": ["NEW", "SENT"]}, varint(1)),
    "coupon": (["null", "string"], varint(1) + sized(b"x" * 12)),
    "tags": ({"type": "array", "items": "string"}, varint(3) + sized(b"t" * 8) * 3 + varint(0)),
    "address": ("string", sized(b"a" * 92)),
}


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (0x82F63B78 * (crc & 1))
    return crc ^ 0xFFFFFFFF


def produce_request(schema_id: int, count: int) -> bytes:
    """Version 3, for partition 0 of topic t, with acks=all."""
    value = schema_id.to_bytes(5, "big") + b"".join(encoded for _, encoded in FIELDS.values())
    assert len(value) == 200
    records = b"".join(sized(b"\0\0" + varint(at) + varint(-1) + sized(value) + b"\0") for at in range(count))
    checked = struct.pack(">hiqqqhii", 0, count - 1, 0, 0, -1, -1, -1, count) + records
    batch = struct.pack(">qiibI", 0, len(checked) + 9, -1, 2, crc32c(checked)) + checked
    request = struct.pack(">hhih hhi ih1s iii", 0, 3, 0, -1, -1, -1, 60_000, 1, 1, b"t", 1, 0, len(batch)) + batch
    return struct.pack(">i", len(request)) + request


def call(registry: HTTPConnection, path: str, body: Any = None) -> Any:
    registry.request("POST" if body else "GET", path, body and json.dumps(body).encode(), {"Content-Type": "application/json"})
    response = registry.getresponse()
    if response.status != 200:
        raise Broken(f"{path}: {response.read()!r}")
    return json.load(response)


def connect(broker: Broker) -> HTTPConnection:
    return HTTPConnection(broker.ready["registry"], timeout=PATIENCE)


def register(registry: HTTPConnection, topic: str) -> int:
    schema = {"type": "record", "name": topic, "fields": [{"name": name, "type": kind} for name, (kind, _) in FIELDS.items()]}
    return int(call(registry, f"/subjects/{topic}-value/versions", {"schema": json.dumps(schema)})["id"])


@contextmanager
def running(options: argparse.Namespace, is_baseline: bool = False) -> Iterator[Broker]:
    binary, listeners = (options.baseline, ["kafka"]) if is_baseline else (options.caudal, ["kafka", "registry"])
    with tempfile.TemporaryDirectory(dir=options.dir) as directory, closing(in_folder(binary, directory, 1, (), listeners)) as cluster:
        cluster.start()
        yield cluster.brokers[0]


def throughput(options: argparse.Namespace, variant: str) -> tuple[float, float]:
    """Records per second and per CPU second."""
    with running(options, variant == "baseline") as broker:
        validation = ["-c", f"schema.validation.value={variant}"] if variant in ("id", "full") else []
        broker.must("topic", "create", "t", "-c", f"durability={options.durability}", *validation)
        request = produce_request(1 if variant == "baseline" else register(connect(broker), "t"), options.batch)
        host, port = broker.ready["kafka"].rsplit(":", 1)
        batches = max(1, options.records // options.batch)
        with socket.create_connection((host, int(port)), PATIENCE) as connection, connection.makefile("rb") as responses:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            began, cpu = time.monotonic(), broker.cpu_seconds()
            for step in range(batches + IN_FLIGHT):
                if step >= IN_FLIGHT:
                    response = responses.read(int.from_bytes(responses.read(4), "big"))
                    if response[19:21] != b"\0\0":
                        raise Broken(f"the broker rejected a batch: {response.hex()}")
                if step < batches:
                    connection.sendall(request)
            seconds, cpu = time.monotonic() - began, broker.cpu_seconds() - cpu
    if cpu == 0:
        raise Broken("the run was too short to measure; raise --records")
    return batches * options.batch / seconds, batches * options.batch / cpu


def validation(options: argparse.Namespace) -> Iterator[Report]:
    variants = ["baseline"] * bool(options.baseline) + ["none", "id", "full"]
    rounds = [{variant: throughput(options, variant) for variant in variants[:: -1 if at % 2 else 1]} for at in range(options.rounds)]
    for variant in variants:
        yield {
            "validation": variant,
            "records_per_second": spread([round(one[variant][0]) for one in rounds]),
            "throughput_ratio": spread([one[variant][0] / one["none"][0] for one in rounds]),
            "records_per_cpu_second": spread([round(one[variant][1]) for one in rounds]),
        }


def loading(options: argparse.Namespace) -> Iterator[Report]:
    """Restarts a broker with one schema and with many. The time runs from its launch until it serves the last schema."""
    with running(options) as broker:
        for count in (1, options.schemas):
            registry, seconds, memory = connect(broker), [], []
            ids = [register(registry, f"t{number}") for number in range(count)]
            registry.close()
            for _ in range(3):
                broker.stop()
                began = time.monotonic()
                broker.start()
                call(connect(broker), f"/schemas/ids/{ids[-1]}")
                seconds.append(time.monotonic() - began)
                memory.append(broker.memory_kib() / 1024)
            yield {"schemas": count, "start_seconds": spread(seconds), "broker_memory_mib": spread(memory)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_caudal(parser)
    add_count(parser, "--records", 2_000_000, "records per run")
    add_count(parser, "--batch", 300, "records per batch")
    add_count(parser, "--rounds", 5, "runs of each variant")
    add_count(parser, "--schemas", 10_000, "schemas to load")
    parser.add_argument("--durability", choices=["synced", "memory"], default="synced", help="of the topic (default: synced)")
    parser.add_argument("--baseline", type=program, metavar="CAUDAL", help="a release without validation")
    parser.add_argument("--dir", help="a directory for the broker's data (default: TMPDIR)")
    options = parser.parse_args()
    try:
        for measure in (validation, loading):
            for result in measure(options):
                report(result)
    except (Broken, OSError) as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    lifeline.main(main)
