"""Asks a broker for its verdicts. CAUDAL_ORACLE_SEEDS sets the number of schemas per test."""

import functools
import json
import os
from http.client import HTTPConnection
from random import Random
from typing import Any

from confluent_kafka import KafkaError, Producer

from tests.testbed import PATIENCE, Broker

SEEDS = range(int(os.environ.get("CAUDAL_ORACLE_SEEDS", "300")))


class Subject:
    """A topic with full validation, and the verdicts that differed from an oracle's."""

    def __init__(self, broker: Broker, schema_type: str) -> None:
        self.schema_type = schema_type
        self.http = HTTPConnection(broker.ready["registry"], timeout=PATIENCE)
        broker.must("topic", "create", "t", "-c", "schema.validation.value=full", "-c", "durability=memory")
        self.producer = Producer({"bootstrap.servers": broker.ready["kafka"], "batch.num.messages": 1, "linger.ms": 0, "log_level": 2})
        self.call("PUT", "/config/t-value", compatibility="NONE")
        self.pairs = 0
        self.expected: list[bool] = []
        self.differences: list[str] = []

    def call(self, method: str, path: str, **body: str) -> Any:
        self.http.request(method, path, json.dumps(body).encode(), {"Content-Type": "application/json"})
        response = self.http.getresponse()
        document = json.load(response)
        assert response.status == 200, (body, document)
        return document

    def post(self, path: str, schema: str) -> Any:
        return self.call("POST", path, schema=schema, schemaType=self.schema_type)

    def note(self, expected: bool, actual: bool, case: str) -> None:
        self.expected.append(expected)
        if expected != actual:
            self.differences.append(f"expected {expected}: {case}")

    def expect_compatibility(self, reader: str, writer: str, expected: bool) -> None:
        self.pairs += 1
        self.post(f"/subjects/s{self.pairs}/versions", writer)
        result = self.post(f"/compatibility/subjects/s{self.pairs}/versions/latest?verbose=true", reader)
        self.note(expected, result["is_compatible"], f"{reader} reads {writer}: {result}")

    def expect_validity(self, schema: str, payloads: dict[bytes, bool]) -> None:
        def delivered(payload: bytes, error: KafkaError | None, _message: object) -> None:
            assert error is None or error.code() == KafkaError.INVALID_RECORD, error
            self.note(payloads[payload], error is None, f"{payload!r} with {schema}: {error}")

        prefix = self.post("/subjects/t-value/versions", schema)["id"].to_bytes(5, "big")
        for payload in payloads:
            self.producer.produce("t", prefix + payload, on_delivery=functools.partial(delivered, payload))
        assert self.producer.flush(PATIENCE) == 0

    def assert_agreement(self) -> None:
        counts = self.expected.count(True), self.expected.count(False)
        print(f"{self.schema_type}: {counts[0]} cases to accept, {counts[1]} to reject, {len(self.differences)} differences")
        assert not self.differences, "\n".join(sorted(self.differences, key=len)[:10])
        assert min(counts) > sum(counts) / 20, "the cases are one-sided"


def damaged(random: Random, payload: bytes) -> bytes:
    """Truncates a payload, or inserts or replaces a byte."""
    at, byte = random.randint(0, len(payload)), random.randbytes(1)
    return payload[:at] + random.choice([b"", byte + payload[at:], byte + payload[at + 1 :]])
