"""Writes with a schema from 32 callers, and the registry's lookups. The large input has 100 records in each call."""

import argparse
import json
from collections.abc import Iterator
from functools import cache, partial

from ..lab import Lab, Sample, Size, expect, pids
from ..orders import ORDER, SCHEMAS
from ..row import Load, Metric, Row
from ..servers import broker, new_topic, request
from ..writes import address, checked_writes, write_flags

CALLERS = 32
# The registry's response to it is always the same.
CONSTANT_PATH = "/schemas/types"


@cache
def encoded_order(lab: Lab, schema: str) -> bytes:
    topic = new_topic(lab, broker(lab), schema=schema)
    broker(lab).must("produce", topic, "--encode", stdin=ORDER)
    return broker(lab).must("consume", topic, "-n", "1", "-f", "%v")


def write(protocol: str, schema: str, per_call: int, lab: Lab) -> Sample:
    """The broker encodes a POST, and validates what Kafka's protocol writes."""
    cluster = broker(lab)
    is_validated = bool(schema) and protocol == "kafka"
    topic = new_topic(lab, cluster, *(["schema.validation.value=full"] if is_validated else []), schema=schema)

    flags = write_flags(lab, protocol, topic, per_call, encoded_order(lab, schema) if is_validated else ORDER)
    sample = checked_writes(lab, cluster, topic, flags | {"address": address(cluster.brokers[0], protocol), "callers": CALLERS})
    expect("the first value", cluster.must("consume", topic, "-n", "1", "-f", "%v"), encoded_order(lab, schema) if schema else ORDER)
    return sample


@cache
def last_subject(lab: Lab) -> tuple[str, int]:
    """Registers many, and returns the name and the schema's id of one."""
    for _ in range(lab.size.of(200)):
        subject = lab.name("subject")
        body = json.dumps({"schema": SCHEMAS["avro"].replace("Order", subject.replace("-", "_"))})
        response = request(broker(lab).addresses("registry"), f"/subjects/{subject}/versions", body, {"Content-Type": "application/json"})
    return subject, json.loads(response)["id"]


def look_up(template: str, lab: Lab) -> Sample:
    subject, schema_id = last_subject(lab)
    path = template.format(subject=subject, id=schema_id)
    name = "PROTOBUF" if path == CONSTANT_PATH else subject.replace("-", "_")
    return lab.calls(pids(broker(lab)), {"load": "request", "address": broker(lab).addresses("registry"), "path": path, "marker": name, "callers": 16})


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    per_call = 100 if size.name == "large" else 1
    for protocol, name, label in (("http", "post", "POST"), ("kafka", "kafka", "validated Produce")):
        floor = Load(f"{name} without a schema", partial(write, protocol, "", per_call))
        for schema in SCHEMAS if protocol == "kafka" else ("avro",):
            load = Load(f"{label} × {per_call}, {schema}", partial(write, protocol, schema, per_call))
            yield Row(f"schema-{name}-{schema}", Metric.SERVER, load, floor, 1.3 if per_call == 1 else None)

    for name, path in (("id", "/schemas/ids/{id}"), ("latest", "/subjects/{subject}/versions/latest")):
        yield Row(f"registry-{name}", Metric.SERVER, Load(f"registry, {name}", partial(look_up, path)), Load("a constant response", partial(look_up, CONSTANT_PATH)))
