"""Confluent's Python serializers and registry client. Writers and readers use different brokers."""

import json
from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import (
    Schema,
    SchemaRegistryError,
    header_schema_id_serializer,
    prefix_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import (
    ProtobufDeserializer,
    ProtobufSerializer,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from google.api.monitored_resource_pb2 import MonitoredResourceDescriptor as Resource


def avro(*fields):
    return json.dumps(
        {
            "type": "record",
            "name": "Order",
            "fields": [{"name": "id", "type": "long"}, *fields],
        }
    )


JSON = json.dumps(
    {"title": "Order", "type": "object", "properties": {"id": {"type": "integer"}}}
)

# A value, its serializer and its deserializer. The Protobuf message imports other files.
# The Avro deserializer rejects fewer than six bytes, even if the id is in a header.
FORMATS = {
    "avro": (
        {"id": 1 << 40},
        lambda client, conf: AvroSerializer(client, avro(), conf=conf),
        AvroDeserializer,
    ),
    "json": (
        {"id": 7},
        lambda client, conf: JSONSerializer(JSON, client, conf=conf),
        lambda client: JSONDeserializer(None, schema_registry_client=client),
    ),
    "protobuf": (
        Resource(name="a", labels=[{"key": "b"}]),
        lambda client, conf: ProtobufSerializer(Resource, client, conf),
        lambda client: ProtobufDeserializer(Resource, schema_registry_client=client),
    ),
}

CONFIGURATIONS = [
    {"schema.id.serializer": prefix_schema_id_serializer},
    {"schema.id.serializer": header_schema_id_serializer},
    {"normalize.schemas": True},
    {"auto.register.schemas": False},
    {"auto.register.schemas": False, "use.latest.version": True},
]


@pytest.mark.parametrize("name", FORMATS)
def test_records_pass_validation_and_are_decoded(site, name):
    (value, serializer, deserializer), topic = FORMATS[name], f"orders-{name}"
    site.cluster.must("topic", "create", topic, "-c", "schema.validation.value=full")
    producer, errors = Producer(site.kafka()), []
    for conf in CONFIGURATIONS:
        context = SerializationContext(topic, MessageField.VALUE, [])
        encoded = serializer(site.registry(0), conf)(value, context)
        producer.produce(
            topic,
            encoded,
            headers=context.headers,
            on_delivery=lambda error, _: errors.append(error),
        )
    producer.flush(60)
    assert errors == [None] * len(CONFIGURATIONS)
    with closing(Consumer(site.kafka() | {"group.id": "readers"})) as consumer:
        consumer.assign([TopicPartition(topic, 0, 0)])
        records, decode = (
            consumer.consume(len(CONFIGURATIONS), 60),
            deserializer(site.registry(-1)),
        )
    decoded = [
        decode(
            record.value(),
            SerializationContext(topic, MessageField.VALUE, record.headers()),
        )
        for record in records
    ]
    assert decoded == [value] * len(CONFIGURATIONS)
    assert site.registry(-1).get_versions(f"{topic}-value") == [1]


def test_a_subject_evolves_and_is_deleted(site):
    client, subject = site.registry(0, "admin"), "evolving-value"
    first, breaking = Schema(avro()), Schema(avro({"name": "price", "type": "int"}))
    first_id = client.register_schema(subject, first)
    assert not client.test_compatibility(subject, breaking)
    with pytest.raises(SchemaRegistryError, match="price") as rejected:
        client.register_schema(subject, breaking)
    assert rejected.value.http_status_code == 409
    client.set_compatibility(subject, "FORWARD")
    assert client.get_compatibility(subject) == "FORWARD"
    assert client.register_schema(subject, breaking) != first_id
    assert site.registry(-1, "admin").lookup_schema(subject, breaking).version == 2
    if site.ca:
        with pytest.raises(SchemaRegistryError, match="may not"):
            site.registry(-1).get_latest_version(subject)
    assert client.delete_subject(subject) == [1, 2]
    assert subject not in client.get_subjects()


@pytest.mark.parametrize("site", ["open"], indirect=True)
def test_the_transaction_after_a_rejected_record_succeeds(site):
    topic = "orders-transactions"
    site.registry(0).register_schema(f"{topic}-value", Schema(JSON, "JSON"))
    settings = ["-c", "schema.validation.value=full", "-c", "schema.encoding=json"]
    site.cluster.must("topic", "create", topic, *settings)
    producer = Producer(site.kafka() | {"transactional.id": topic})
    producer.init_transactions(60)
    for number in range(3):
        producer.begin_transaction()
        producer.produce(topic, '{"id": "text"}', partition=0)
        producer.flush(60)
        producer.abort_transaction(60)
        producer.begin_transaction()
        producer.produce(topic, json.dumps({"id": number}), partition=0)
        producer.commit_transaction(60)
    lines = site.cluster.must("consume", topic, "-e").splitlines()
    assert [json.loads(line)["id"] for line in lines] == [0, 1, 2]
