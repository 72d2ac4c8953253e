"""Writes through the other protocols, compared with Kafka's. A webhook has 2 kB or 20 kB, and the other calls 1 or 100 records."""

import argparse
import base64
import hmac
import json
from collections.abc import Callable, Iterator
from functools import cache, partial

from benches.figures.measurements.brokers import Cluster

from ..lab import Flags, Lab, Sample, Size
from ..orders import ORDER
from ..row import Load, Metric, Row
from ..servers import file_with, kinesis_headers
from ..writes import checked_writes, write_flags

TOPIC, CALLERS = "events", 16
SECRET = b"a dummy secret for the benchmark"
DATA = base64.b64encode(ORDER).decode()


@cache
def broker(lab: Lab) -> Cluster:
    secrets = lab.file(SECRET)
    secrets.chmod(0o600)
    cluster = lab.cluster("webhook.events.scheme=github", f"webhook.events.secrets_file={secrets}", f"webhook.events.topic={TOPIC}")
    cluster.must("topic", "create", TOPIC, "-p", "1")
    return cluster


def write(listener: str, flags: Callable[[Lab], Flags], lab: Lab) -> Sample:
    return checked_writes(lab, broker(lab), TOPIC, {"load": "request", "address": broker(lab).addresses(listener), "callers": CALLERS} | flags(lab))


def kafka(per_call: int, value: bytes, lab: Lab) -> Flags:
    return write_flags(lab, "kafka", TOPIC, per_call, value)


def webhook(body: bytes, lab: Lab) -> Flags:
    signature = "sha256=" + hmac.digest(SECRET, body, "sha256").hex()
    headers = {"Content-Type": "application/json", "X-GitHub-Event": "push", "X-GitHub-Delivery": "{number}", "X-Hub-Signature-256": signature}
    return {"path": "/v1/webhooks/events", "headers": headers, "value": file_with(lab, body), "unchecked": True}


def pubsub(per_call: int, lab: Lab) -> Flags:
    body = json.dumps({"messages": [{"data": DATA}] * per_call}).encode()
    return {"path": f"/v1/projects/default/topics/{TOPIC}:publish", "value": file_with(lab, body), "per_call": per_call, "unchecked": True}


def kinesis(per_call: int, lab: Lab) -> Flags:
    body = json.dumps({"StreamName": TOPIC, "Records": [{"Data": DATA, "PartitionKey": f"key-{number}"} for number in range(per_call)]}).encode()
    return {"path": "/", "headers": kinesis_headers("PutRecords"), "value": file_with(lab, body), "per_call": per_call, "marker": '"SequenceNumber"'}


def rows(size: Size, options: argparse.Namespace) -> Iterator[Row]:
    per_call, kilobytes = (100, 20) if size.name == "large" else (1, 2)
    floor = Load(f"Kafka's Produce × {per_call}", partial(write, "kafka", partial(kafka, per_call, ORDER)))
    yield Row("pubsub-publish", Metric.SERVER, Load(f"Pub/Sub's REST publish × {per_call}", partial(write, "grpc", partial(pubsub, per_call))), floor)
    yield Row("kinesis-put", Metric.SERVER, Load(f"PutRecords × {per_call}", partial(write, "kinesis", partial(kinesis, per_call))), floor)

    body = b'{"orders":[%s]}' % b",".join([ORDER] * (1000 * kilobytes // len(ORDER)))
    floor = Load(f"Kafka's Produce, {kilobytes} kB", partial(write, "kafka", partial(kafka, 1, body)))
    yield Row("webhook", Metric.SERVER, Load(f"signed webhook, {kilobytes} kB", partial(write, "grpc", partial(webhook, body))), floor)
