"""Avro records in a validated topic with short retention, whose schema keeps changing; and invalid records, which must be rejected."""

import itertools
import json
import time

from confluent_kafka import KafkaError, Producer

from tests.testbed import PATIENCE, Broken, tiered
from tests.soak.site import SMALL_SEGMENTS
from tests.soak.workload import Workload, Writes

TOPIC, RETENTION = "payments", 600


def kafka_producer(site, **settings):
    """It retries for longer than any fault lasts, so every delivery error is a failure. Underscores in `settings` stand for dots."""
    patient = {"message.timeout.ms": 5 * PATIENCE * 1000, "log_level": 0, "error_cb": lambda _: None}
    return Producer(site.kafka_settings | patient | {name.replace("_", "."): value for name, value in settings.items()})


def avro_long(number):
    rest, encoded = number << 1, b""
    while rest > 0x7F:
        rest, encoded = rest >> 7, encoded + bytes([rest & 0x7F | 0x80])
    return encoded + bytes([rest])


class SchemaLoad(Workload):
    def __init__(self, site):
        super().__init__(site)
        self.writes[TOPIC] = Writes(RETENTION)
        # The id of the newest version, and how many optional fields it has.
        self.schema, self.numbers, self.rejected = (0, -1), itertools.count(), 0
        self.evolve()
        settings = ("-c", "schema.validation.value=full", "-c", f"retention.ms={RETENTION}s")
        site.door.must("topic", "create", TOPIC, "-p", "2", *SMALL_SEGMENTS, *settings)
        self.valid, self.invalid = kafka_producer(site, enable_idempotence=True), kafka_producer(site)
        self.repeat(self.produce, 0.1)
        self.repeat(self.produce_invalid, 1)
        self.repeat(self.evolve, 90)

    def evolve(self):
        count = self.schema[1] + 1
        optional = [{"name": f"note{number}", "type": ["null", "string"], "default": None} for number in range(count)]
        schema = {"type": "record", "name": "Payment", "fields": [{"name": "id", "type": "long"}, *optional]}
        code, out, error = self.site.door.run("schema", "register", f"{TOPIC}-value", "-", "--json", stdin=json.dumps(schema).encode())
        if code == 0:
            self.schema = json.loads(out)["id"], count
        elif code != tiered.UNAVAILABLE:
            raise Broken(f"caudal schema register exited with {code}: {error}")

    def encode(self, number):
        schema_id, optional = self.schema
        return b"\0" + schema_id.to_bytes(4, "big") + avro_long(number) + b"\0" * optional

    def produce(self):
        number = next(self.numbers)

        def delivered(error, _):
            if error:
                raise Broken(f"the valid record {number} failed: {error}")
            self.writes[TOPIC].acknowledge(str(number))

        self.writes[TOPIC].send(str(number))
        self.valid.produce(TOPIC, self.encode(number), partition=number % 2, on_delivery=delivered)
        self.valid.poll(0)

    def produce_invalid(self):
        def delivered(error, _):
            if not error or error.code() != KafkaError.INVALID_RECORD:
                raise Broken(f"an invalid record was not rejected as such: {error}")
            self.rejected += 1

        self.invalid.produce(TOPIC, self.encode(1 << 20)[:6], partition=int(time.monotonic()) % 2, on_delivery=delivered)
        self.invalid.poll(0.2)

    def progress(self):
        return {"valid records": len(self.writes[TOPIC].acknowledged_at), "rejected records": self.rejected}

    def finish(self):
        super().finish()
        if self.valid.flush(PATIENCE) or self.invalid.flush(PATIENCE):
            raise Broken(f"records for {TOPIC} are still unacknowledged")
