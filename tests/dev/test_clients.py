"""Other vendors' clients, configured only by the variables of `caudal dev`."""

import json
import os
import urllib.request

import boto3
import pytest
from botocore.exceptions import ClientError
from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.cloud import pubsub_v1

ORDER = json.dumps({"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]})


def test_confluent_kafka_exchanges_avro_with_a_webhook(caudal):
    caudal("topic", "create", "orders")
    kafka = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
    registry = SchemaRegistryClient({"url": os.environ["SCHEMA_REGISTRY_URL"]})
    context = SerializationContext("orders", MessageField.VALUE)
    producer = Producer(kafka)
    producer.produce("orders", AvroSerializer(registry, ORDER)({"id": 1}, context))
    assert producer.flush(120) == 0

    url = os.environ["CAUDAL_HTTP_URL"] + "/v1/topics/orders/records"
    urllib.request.urlopen(urllib.request.Request(url, b'{"id": 2}', {"Content-Type": "application/json"}), timeout=120)
    assert [record["value"] for record in json.load(urllib.request.urlopen(url, timeout=120))["records"]] == [{"id": 1}, {"id": 2}]

    consumer = Consumer({**kafka, "group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    assert [AvroDeserializer(registry)(message.value(), context) for message in consumer.consume(2, 120)] == [{"id": 1}, {"id": 2}]
    consumer.close()


def test_pubsub():
    publisher, subscriber, project = pubsub_v1.PublisherClient(), pubsub_v1.SubscriberClient(), os.environ["GOOGLE_CLOUD_PROJECT"]
    topic, subscription = publisher.topic_path(project, "events"), subscriber.subscription_path(project, "audit")
    publisher.create_topic(name=topic)
    subscriber.create_subscription(name=subscription, topic=topic)
    publisher.publish(topic, b"hello").result(120)
    assert [it.message.data for it in subscriber.pull(subscription=subscription, max_messages=1, timeout=120).received_messages] == [b"hello"]


def test_boto3():
    kinesis = boto3.client("kinesis")
    assert kinesis.meta.endpoint_url.startswith("http://127.0.0.1:")
    kinesis.create_stream(StreamName="clicks", ShardCount=1)
    shard = kinesis.put_record(StreamName="clicks", Data=b"hello", PartitionKey="k")["ShardId"]
    iterator = kinesis.get_shard_iterator(StreamName="clicks", ShardId=shard, ShardIteratorType="TRIM_HORIZON")["ShardIterator"]
    assert [record["Data"] for record in kinesis.get_records(ShardIterator=iterator)["Records"]] == [b"hello"]


@pytest.mark.parametrize(("service", "operation", "arguments"), [
    ("s3", "list_buckets", {}),
    ("s3", "put_object", {"Bucket": "photos", "Key": "a", "Body": b"hello"}),
    ("sts", "get_caller_identity", {}),
    ("dynamodb", "list_tables", {}),
    ("lambda", "list_functions", {}),
])
def test_a_call_to_another_aws_service_says_how_to_reach_it(service, operation, arguments):
    client = boto3.client(service)
    assert client.meta.endpoint_url.startswith("http://127.0.0.1:")
    with pytest.raises(ClientError, match="--keep-env AWS_ENDPOINT_URL"):
        getattr(client, operation)(**arguments)
