#!/usr/bin/env python3
"""A client of Caudal written from the .proto files alone: creates a topic, produces, fetches, and checks the answers.

usage: produce_fetch.py HOST:PORT...   with the generated modules on PYTHONPATH; run.sh does all of it
"""

import os
import sys
import uuid

from caudal.v1 import error_pb2, fetch_pb2, produce_pb2, record_pb2
from caudal.v1 import fetch_pb2_grpc, produce_pb2_grpc

import record_batch
from caudal_client import Cluster, Refused, is_tombstone, partition_of, reference, tombstone
from caudal_login import Login

TIMEOUT = 30  # seconds, for each call


def check(what, found, wanted):
    if found != wanted:
        sys.exit(f"{what}: {found!r}, expected {wanted!r}")
    print(f"ok: {what}")


class Client:
    """Calls as they are on the wire, each to the leader of its partition."""

    def __init__(self, cluster):
        self.cluster = cluster

    def produce(self, topic, partition, **data):
        request = produce_pb2.ProduceRequest(
            items=[produce_pb2.ProduceItem(topic=reference(topic), partition=partition, **data)]
        )

        def call(channel):
            return produce_pb2_grpc.ProduceServiceStub(channel).Produce(request, timeout=TIMEOUT).results[0]

        return self.cluster.at_leader(topic, partition, call).receipt

    def fetch(self, topic, partition, offset, form):
        item = fetch_pb2.FetchItem(topic=reference(topic), partition=partition, offset=offset)
        request = fetch_pb2.FetchRequest(items=[item], max_wait_ms=1000, min_bytes=1, format=form)

        def call(channel):
            return fetch_pb2_grpc.FetchServiceStub(channel).Fetch(request, timeout=TIMEOUT).results[0]

        return self.cluster.at_leader(topic, partition, call)

    def end(self, topic, partition):
        item = fetch_pb2.ListOffsetsItem(
            topic=reference(topic), partition=partition, anchor=fetch_pb2.OFFSET_ANCHOR_END
        )
        request = fetch_pb2.ListOffsetsRequest(items=[item])

        def call(channel):
            return fetch_pb2_grpc.FetchServiceStub(channel).ListOffsets(request, timeout=TIMEOUT).results[0]

        return self.cluster.at_leader(topic, partition, call).offset


def header(key, value):
    made = record_pb2.RecordHeader(key=key)
    if value is not None:
        made.value = value
    return made


RECORDS = [
    record_pb2.Record(key=b"k1", value=b"plain", timestamp_ms=1_700_000_000_000),
    record_pb2.Record(value=b"no key"),
    record_pb2.Record(key=b"", value=b"an empty key is not a null one"),
    record_pb2.Record(key=b"k1"),  # a null value: a tombstone
    record_pb2.Record(key=b"k2", value=b"", headers=[header("a", b"1"), header("a", None), header("b", b"")]),
    record_pb2.Record(key="é".encode(), value=bytes(range(256))),
]


def plain_records(client, topic):
    """Records in the plain form, there and back."""
    receipt = client.cluster.produce(topic, 0, RECORDS)
    check("offsets of the receipt", (receipt.base_offset, receipt.last_offset), (0, len(RECORDS) - 1))
    check("synced on a majority of the voters", 2 * len(receipt.synced) > len(receipt.voters), True)

    fetched = client.fetch(topic, 0, 0, fetch_pb2.FETCH_FORMAT_RECORDS)
    check("offsets fetched", [r.offset for r in fetched.records], list(range(len(RECORDS))))
    check("high watermark", fetched.high_watermark, len(RECORDS))
    for sent, got in zip(RECORDS, fetched.records):
        wanted = record_pb2.Record()
        wanted.CopyFrom(sent)
        if not sent.HasField("timestamp_ms"):  # the broker's time
            wanted.timestamp_ms = got.record.timestamp_ms
        check(f"record {got.offset}", got.record, wanted)
    tail = client.fetch(topic, 0, 4, fetch_pb2.FETCH_FORMAT_RECORDS)
    check("a fetch from the middle", [r.offset for r in tail.records], [4, 5])


def raw_batch(client, topic):
    """The bytes that rest on the broker's disk: one record batch, its header parsed here."""
    fetched = client.fetch(topic, 0, 0, fetch_pb2.FETCH_FORMAT_BATCHES)
    batch = fetched.batches[0]
    head = record_batch.parse_header(batch)
    check("the batch is whole", len(batch), head.batch_length + 12)
    check("magic", head.magic, 2)
    check("base offset and count", (head.base_offset, head.count), (0, len(RECORDS)))
    check("checksum", head.crc, record_batch.crc32c(batch[21:]))


def idempotent_stream(client, topic):
    """Batches made here, sent on a stream by an idempotent producer; one of them twice."""
    new = produce_pb2.InitProducerRequest()
    producer = client.cluster.ask(produce_pb2_grpc.ProduceServiceStub, "InitProducer", new)
    ids = (producer.producer_id, producer.producer_epoch)
    first = record_batch.build([(b"s", b"one"), (None, b"two")], producer=ids, sequence=0)
    second = record_batch.build([(b"s", b"three")], producer=ids, sequence=2)

    def sends():
        yield produce_pb2.ProduceStreamRequest(open=produce_pb2.ProduceOpen(acks=produce_pb2.ACKS_ALL))
        for sequence, batch in enumerate([first, second, first], 1):
            send = produce_pb2.ProduceSend(sequence=sequence, topic=reference(topic), partition=1, batch=batch)
            yield produce_pb2.ProduceStreamRequest(send=send)

    results = []
    leader = produce_pb2_grpc.ProduceServiceStub(client.cluster.channel(client.cluster.leader(topic, 1)))
    for answer in leader.ProduceStream(sends(), timeout=TIMEOUT):
        if answer.WhichOneof("message") == "result":
            results.append(answer.result)
    check("answers in order", [r.sequence for r in results], [1, 2, 3])
    receipts = [r.receipt for r in results]
    check("no error", [r.error.reason for r in results], [error_pb2.REASON_UNSPECIFIED] * 3)
    check("offsets", [(r.base_offset, r.last_offset) for r in receipts], [(0, 1), (2, 2), (0, 1)])
    check("only the third is a duplicate", [r.duplicate for r in receipts], [False, False, True])
    check("three records, not five", client.end(topic, 1), 3)
    fetched = client.fetch(topic, 1, 0, fetch_pb2.FETCH_FORMAT_RECORDS)
    check("their values", [r.record.value for r in fetched.records], [b"one", b"two", b"three"])


def refusals(client, topic):
    """Errors say why, by name."""

    def refused(what, wanted, call, *arguments, **more):
        try:
            found = call(*arguments, **more)
        except Refused as refused:
            check(what, error_pb2.Reason.Name(refused.error.reason), wanted)
            return refused.error.metadata
        sys.exit(f"{what}: not refused, but {found!r}")

    refused("an unknown topic", "UNKNOWN_TOPIC", client.cluster.produce, "no-such-topic", 0, RECORDS[:1])
    refused("an unknown partition", "UNKNOWN_PARTITION", client.cluster.produce, topic, 99, RECORDS[:1])
    good = record_batch.build([(None, b"x")])
    bad = good[:-1] + bytes([good[-1] ^ 1])
    refused("a batch whose checksum lies", "CORRUPT_BATCH", client.produce, topic, 0, batch=bad)
    beyond = (topic, 0, 1_000_000, fetch_pb2.FETCH_FORMAT_BATCHES)
    metadata = refused("an offset beyond the end", "OFFSET_OUT_OF_RANGE", client.fetch, *beyond)
    check("where the log begins and ends", (metadata["log_start"], metadata["high_watermark"]), ("0", "6"))


def compacted_topic(client: Client, topic: str) -> None:
    """Compaction keeps the latest record of each key, including tombstones, at its original offset."""
    eager = {"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0"}
    client.cluster.create(topic, configs=eager)
    values = [(b"a", b"old"), (b"b", b""), (b"c", b"old"), (b"a", b"new")]
    client.cluster.produce(topic, 0, [record_pb2.Record(key=k, value=v) for k, v in values] + [tombstone(b"c")])

    def cleaned() -> list[fetch_pb2.FetchedRecord] | None:
        records = client.cluster.fetch({(topic, 0): 0}).get((topic, 0), [])
        return records if len(records) == 3 else None

    kept = [(r.offset, is_tombstone(r.record)) for r in client.cluster.until(cleaned)]
    check("offsets and tombstones after compaction", kept, [(1, False), (3, False), (4, True)])
    batch = client.fetch(topic, 0, 0, fetch_pb2.FETCH_FORMAT_BATCHES).batches[0]
    check("a batch with gaps", list(record_batch.records(batch)), [(1, b"b", b""), (3, b"a", b"new"), (4, b"c", None)])


def connections():
    """How many sockets this process has open."""
    folder = "/proc/self/fd"
    files = [f"{folder}/{number}" for number in os.listdir(folder)]
    return len([file for file in files if os.path.exists(file) and os.readlink(file).startswith("socket:")])


def main():
    cluster = Cluster(*sys.argv[1:], login=Login())
    client = Client(cluster)
    name = f"python-{uuid.uuid4().hex[:8]}"
    by_id = cluster.create(name, partitions=2)
    check("a topic that is there stays", cluster.create(name), by_id)
    check("a key's partition is that of Kafka's clients", partition_of(b"foobar", 1 << 31), -790332482 & 0x7FFFFFFF)
    plain_records(client, name)
    raw_batch(client, by_id)
    idempotent_stream(client, by_id)
    refusals(client, name)
    compacted_topic(client, f"{name}-compacted")
    before = connections()
    other = Cluster(*sys.argv[1:], login=Login())  # kept: its connections end with it
    other.create(name, partitions=2)
    check("each Cluster has connections of its own", connections() > before, True)
    print("all good")


if __name__ == "__main__":
    main()
