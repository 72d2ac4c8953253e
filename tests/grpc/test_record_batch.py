"""A broker accepts the batches that examples/python/record_batch.py builds, and that module reads the broker's."""

import contextlib
import os

import grpc
import pytest
import record_batch
from caudal.v1 import fetch_pb2, fetch_pb2_grpc, produce_pb2, produce_pb2_grpc, record_pb2

from tests.testbed import PATIENCE, in_folder

TOPIC = record_pb2.TopicRef(name="prices")


@pytest.fixture
def cluster(tmp_path):
    with contextlib.closing(in_folder(os.environ["CAUDAL_BIN"], tmp_path, 1)) as cluster:
        cluster.start()
        yield cluster


@pytest.fixture
def channel(cluster):
    with grpc.insecure_channel(cluster.brokers[0].address, [("grpc.enable_http_proxy", 0)]) as channel:
        yield channel


def create_topic(cluster, *settings):
    cluster.must("topic", "create", TOPIC.name, *(f"--config={setting}" for setting in settings))
    cluster.wait_until_well()


def produce(channel, batch):
    request = produce_pb2.ProduceRequest(items=[produce_pb2.ProduceItem(topic=TOPIC, partition=0, batch=batch)])
    [result] = produce_pb2_grpc.ProduceServiceStub(channel).Produce(request, timeout=PATIENCE).results
    assert not result.error.reason, result.error
    return result.receipt


def first_batch(channel):
    request = fetch_pb2.FetchRequest(items=[fetch_pb2.FetchItem(topic=TOPIC, partition=0)], format=fetch_pb2.FETCH_FORMAT_BATCHES)
    return fetch_pb2_grpc.FetchServiceStub(channel).Fetch(request, timeout=PATIENCE).results[0].batches[0]


def test_a_batch_of_an_idempotent_producer_is_stored_once(cluster, channel):
    create_topic(cluster)
    producer = produce_pb2_grpc.ProduceServiceStub(channel).InitProducer(produce_pb2.InitProducerRequest(), timeout=PATIENCE)
    batch = record_batch.build([(b"pear", b"1"), (None, b"")], producer=(producer.producer_id, producer.producer_epoch), sequence=0)
    assert [produce(channel, batch).duplicate for _ in range(2)] == [False, True]

    stored = first_batch(channel)
    assert record_batch.parse_header(stored).crc == record_batch.crc32c(stored[record_batch.CRC_FROM :])
    assert list(record_batch.records(stored)) == [(0, b"pear", b"1"), (1, None, b"")]


def test_a_compacted_batch_has_gaps_and_tombstones(cluster, channel):
    create_topic(cluster, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0")
    produce(channel, record_batch.build([(b"a", b"old"), (b"b", b""), (b"c", b"old"), (b"a", b"new"), (b"c", None)]))

    cluster.wait_until("the batch is cleaned", lambda: record_batch.parse_header(first_batch(channel)).count < 5)
    assert list(record_batch.records(first_batch(channel))) == [(1, b"b", b""), (3, b"a", b"new"), (4, b"c", None)]
